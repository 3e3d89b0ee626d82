// membership.h - makes this process the only broker of a cluster whose metadata is in ZooKeeper.
//
// Start-up calls open, claim and register in this order. Each adds a sentence to `trouble` when it fails. The reasons
// are in docs/design/0014-one-broker-on-zookeeper.md.
#ifndef OXBOWD_MEMBERSHIP_H
#define OXBOWD_MEMBERSHIP_H

#include "io/seq.h"
#include "io/stream.h"
#include "oxbowd/config/config.h"
#include "oxbowd/session_file.h"

// Zero it and set the public members, which are borrowed until membership_fini.
struct membership {
    struct ox_net *net;             // public
    const struct ox_config *config; // public
    const char *data_dir;           // public
    const char *broker_id;          // public: "host:port"; the port may be 0 until membership_register
    struct ox_str *trouble;         // public
    // Public: the broker is no longer registered, or no longer alone. The process must stop inside this call.
    void (*lost)(struct membership *m);
    bool canceled;        // public: set it to end a wait for an old registration
    struct ox_meta *meta; // read-only: set by membership_open, even if that fails later; the caller closes it

    // private
    struct session_file file;
    bool empty; // the store held no cluster
    uint64_t wait_until_ns;
    struct ox_seq seq;
    struct ox_op *op;
    struct ox_op step;
    struct ox_timer pause;
    struct ox_meta_get get;
    struct ox_meta_put put;
    struct ox_meta_children children;
    struct ox_buf registration;
    struct ox_meta_listener listener;
    struct ox_meta_watch watch;
    bool check_again; // the list of brokers changed while it was being read
};

// Connects, ends the session of a crashed predecessor, and checks that the cluster has the configured name and no live
// broker. It writes no node. Errors: those of ox_meta_zk_open, LOCKED, CONFLICT, CANCELED.
void membership_open(struct membership *m, struct ox_op *op);
// Takes the lock node, which only one of several starting brokers gets. From now on `lost` may be called.
// Errors: CONFLICT, those of the store.
void membership_claim(struct membership *m, struct ox_op *op);
// Registers under /loadbalance/brokers, and from then on watches for other brokers. The URLs are copied.
// Errors: CONFLICT, those of the store.
void membership_register(struct membership *m, struct ox_op *op, const char *service_url, const char *web_url);
// Releases the data directory, after the store has been closed. Has no effect on a zeroed struct.
void membership_fini(struct membership *m);

#endif
