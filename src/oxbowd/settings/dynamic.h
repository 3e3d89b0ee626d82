// dynamic.h - settings that were set over REST: the metadata node /admin/configuration, followed and changed by compare-and-set.
#ifndef OXBOWD_SETTINGS_DYNAMIC_H
#define OXBOWD_SETTINGS_DYNAMIC_H

#include "admin/admin.h"
#include "metastore/subtree.h"
#include "oxbowd/settings/live.h"

// Pulsar's node: a JSON object of texts, key to value. Names that Oxbow does not have stay in it.
#define DYNAMIC_PATH "/admin/configuration"

// Zero it, set the public members, then dynamic_open.
struct dynamic {
    struct ox_loop *loop; // public
    struct ox_log *log;   // public
    struct ox_meta *meta; // public
    struct live *live;    // public
    struct subtree node;  // private
    bool failing;         // private: the last read of the node failed
};

// Reads the node, then follows it. What cannot be understood is logged, and the settings stay as given.
// Errors: those of the first read. The node may hold a retention, so the broker must not start without it.
void dynamic_open(struct dynamic *d, struct ox_op *op);
// Ends that; calls of the port must have ended.
void dynamic_close(struct dynamic *d);
// What REST is given.
struct ox_admin_settings dynamic_port(struct dynamic *d);

#endif
