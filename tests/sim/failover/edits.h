// edits.h - an operator's changes over REST, and their oracle, which reads the metadata and not the brokers' records.
#ifndef TESTS_SIM_FAILOVER_EDITS_H
#define TESTS_SIM_FAILOVER_EDITS_H

#include "../cluster/rig.h"
#include "client/http/call.h"

#define EDITS_MAX 64

// A recovery must repeat the creations by itself. The later kinds are decisions, whose loss needs the operator.
enum edit_kind { EDIT_NEW_TOPIC, EDIT_NEW_SUBSCRIPTION, EDIT_NAMESPACE, EDIT_PROPERTY, EDIT_DELETION, EDIT_KINDS };

struct edit {
    enum edit_kind kind;
    char resource[96];       // below /admin/v2/
    char node[96], text[16]; // it is in effect if the node has this text, or for a deletion if there is no node
    bool is_owed;            // it was acknowledged, and has been neither undone nor reported as lost
};

// Zero it and set `rig`.
struct edits {
    struct rig *rig;
    struct edit all[EDITS_MAX];
    size_t count;
    size_t replicated; // the standby has all that these first ones have written
    struct ox_http_call call;
};

// Sends a random change to the broker, unless one is under way.
void edits_send(struct edits *e, const struct rig_broker *via, bool may_decide);
// Notes that the standby has caught up.
void edits_note_replication(struct edits *e);
// True if a decision has been under way since then.
bool edits_risk_a_decision(const struct edits *e);
// Returns an acknowledged decision, or else creation, that the primary lacks; or NULL.
const struct edit *edits_find_missing(const struct edits *e, bool decision);
// Takes a line of a restore's plan. The changes that it names are no longer owed.
void edits_excuse(struct edits *e, const char *line);

#endif
