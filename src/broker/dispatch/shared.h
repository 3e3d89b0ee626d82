// shared.h - the dispatcher for many consumers, for its own files' eyes: dispatcher_shared.c (the body), shared_pending.c (who has what), shared_read.c (reads), shared_deliver.c (who gets what), shared_keys.c (Key_Shared), shared_delayed.c (what is not due).
#ifndef BROKER_DISPATCH_SHARED_H
#define BROKER_DISPATCH_SHARED_H

#include "base/sets/pos_set.h"
#include "broker/dispatch/delayed.h"
#include "broker/keys/draining.h"
#include "broker/dispatch/pending.h"
#include "broker/dispatch/pump.h"
#include "broker/format/key_hash.h"
#include "broker/keys/selector.h"

#define SHARED_WAITING_SLOTS 4096u
#define SHARED_SKIP_ENTRIES 1000u // read at once, whatever the permits, while passing over entries that are not due

// What the dispatcher keeps of a consumer: consumer->pending.
struct shared_consumer {
    struct ox_consumer *consumer;
    struct ox_list held;  // of struct pending, link: delivered to it and not acknowledged
    struct ox_link ready; // in shared->ready while it can take an entry
    struct {
        int32_t held;         // the mixed entries among those that it holds (shared_mixed.c)
        int32_t held_unknown; // those of them whose keys are unknown. They count as having every key
        bool yields;          // a consumer has joined, so no entry follows those here
    } mixed;
};

// Key_Shared: the entries that wait or are with a consumer, and have several keys or keys that are unknown.
struct shared_mixed {
    int32_t entries;
    int32_t waiting_unknown, held_unknown;
    int64_t waiting_keys;
    uint64_t gathers_until_ns; // one has had to wait for two holders, so they are not spread before this time
};

struct shared {
    struct ox_dispatcher base;
    struct pending_table known; // all entries that are with a consumer, wait to be delivered again, or are set aside
    struct ox_pos_set replay;   // those of them that wait
    struct ox_list ready;       // of struct shared_consumer: by priority, then whose turn it is
    struct ox_list chunks;      // of struct shared_chunk: the known entries that are chunks
    struct ox_map incomplete;   // the newest chunk of each message whose last chunk has not been read
    double mean_messages;       // of an entry, lately
    struct pump pump;           // its read gets what comes new; while its converter is busy, all entries wait
    bool discard;               // the cursor went back while the read was in flight: its result is not wanted
    struct shared_again *again; // the read by position while pump.rereading
    uint64_t again_changes;     // `changes` when the last read of what comes again was chosen
    struct ox_pos again_from;   // where it began: nothing that waits before could go then
    bool look;                  // something of the replay set may have become deliverable
    uint64_t changes;           // grows when a consumer or a key may have become free
    uint32_t *waiting; // Key_Shared: how many of the replay set have a hash % SHARED_WAITING_SLOTS; NULL while none has waited
    size_t oversized_count;           // the entries that are marked as oversized
    struct ox_map stopped_keys;       // Key_Shared: the marked entry of each hash that has one
    struct ox_selector *selector;     // Key_Shared: whose a hash is; NULL before the first consumer
    enum ox_key_shared_mode key_mode; // Key_Shared
    struct ox_draining *draining;     // Key_Shared: who holds a hash; NULL where keys may come out of order
    struct shared_mixed mixed;
    struct ox_delayed delayed;        // what is not due
    bool skipping;                    // nothing in the last read was due
    struct ox_timer due;              // when the first of them is
    uint64_t due_ms;                  // what it waits for, UINT64_MAX: nothing
};

static inline struct shared *shared_of(struct ox_dispatcher *d)
{
    return CONTAINER_OF(d, struct shared, base);
}
static inline struct ox_subscription *shared_sub(const struct shared *d)
{
    return d->base.subscription;
}
static inline bool shared_by_key(const struct shared *d)
{
    return d->base.body->type == OX_SUB_KEY_SHARED;
}
// True until the payload of a batch has been searched for its keys.
static inline bool shared_lacks_keys(const struct shared *d, const struct pending *p)
{
    return shared_by_key(d) && p->hash == 0;
}
// True if the entry has several keys, or may have.
static inline bool shared_is_mixed(const struct shared *d, const struct pending *p)
{
    return p->keys || shared_lacks_keys(d, p);
}
// Warns that the subscription has reached a limit.
static inline void shared_log_limit(const struct shared *d, const char *limit, uint64_t max)
{
    const struct ox_subscription *s = shared_sub(d);
    ox_log_limit(s->topic->shard->log, limit, max, "topic=%s subscription=%s", s->topic->name.full, s->name);
}

// ---- who has what (shared_pending.c)

// The consumer's state has changed: puts it among those that are ready, or takes it out.
void shared_refresh(struct shared *d, struct ox_consumer *c);
// It has had its turn: the others of its priority come first now.
void shared_turn(struct shared *d, struct ox_consumer *c);
// Its acknowledgements or the policies have changed: lets the consumer and the subscription go on where they were held back and half of what is allowed is free.
void shared_release(struct shared *d, struct ox_consumer *c);
// The entry (that nobody has) is with c now, so many messages of it.
void shared_hold(struct shared *d, struct pending *p, struct ox_consumer *c, uint32_t messages);
// The entry (that nobody has) waits to be delivered again.
void shared_wait(struct shared *d, struct pending *p);
// Gives an entry that nobody has its keys.
void shared_set_keys(struct shared *d, struct pending *p, uint32_t hash, struct ox_key_set *give_keys);
// The entry was too large for its consumer. It is passed over from now on; in Key_Shared, so are later ones of its hash.
void shared_withhold(struct shared *d, struct pending *p);
// True if the entry is passed over for that reason.
bool shared_is_withheld(const struct shared *d, const struct pending *p);
// The consumers have changed: oversized entries are tried again.
void shared_retry_oversized(struct shared *d);
// Transactions hold all that is left of the entry. It stays known, but has no holder and does not wait.
void shared_set_aside(struct shared *d, struct pending *p);
// It leaves its holder, if it has one, and waits to be delivered again.
void shared_give_back(struct shared *d, struct pending *p);
// All that a consumer has.
void shared_give_back_all(struct shared *d, struct ox_consumer *c, bool count);
// Forgets an entry, wherever it is.
void shared_forget(struct shared *d, struct pending *p);
// Forgets all entries up to a position.
void shared_forget_upto(struct shared *d, struct ox_pos upto);
// Forgets everything; no consumer has anything.
void shared_clear(struct shared *d);
// Of an entry that waits, or is with a consumer, only so many messages are left.
void shared_left(struct shared *d, struct pending *p, uint32_t left);

// ---- who gets what (shared_deliver.c)

// Which consumer gets this entry now; NULL: nobody can, it waits.
struct ox_consumer *shared_pick(struct shared *d, const struct pending *p);
// Might this entry go now? Cheaper than shared_pick, and right about "no".
bool shared_might_go(struct shared *d, const struct pending *p);
// Delivers what was read from the cursor; what cannot go waits, as a position.
void shared_deliver_new(struct shared *d, const struct ox_entry *entries, size_t count);
// Delivers what was read again: those that still wait and can go.
void shared_deliver_again(struct shared *d, const struct ox_entry *entries, size_t count);

// Key_Shared: the key hashes of entries that wait. No later entry with one of them may go first. Zeroed memory is empty.
struct waiting_keys {
    bool has_all; // the keys of one entry are unknown
    uint64_t bits[OX_KEY_HASHES / 64];
};
// Adds the hashes of an entry that waits.
void waiting_keys_add(struct waiting_keys *keys, const struct pending *p);
// True if a later entry has to wait behind those.
bool waiting_keys_block(const struct waiting_keys *keys, const struct pending *p);

// ---- chunked messages (shared_chunks.c)

// If the entry is a chunk, links it to the earlier chunks of its message. Call it in log order; repeats have no effect.
void shared_chunk_link(struct shared *d, struct pending *p, const struct dispatch_view *view);
// Takes an entry out of its message's chain, if it is in one.
void shared_chunk_unlink(struct shared *d, struct pending *p);
// Unlinks all chunks.
void shared_chunks_clear(struct shared *d);
// The previous unacknowledged chunk of the entry's message, or NULL.
struct pending *shared_chunk_prev(const struct pending *p);
// The next chunk of the entry's message that has been read, or NULL.
struct pending *shared_chunk_next(const struct pending *p);

// ---- keys (shared_keys.c); without effect for Shared

// May this consumer join? As ox_dispatcher_body.admit.
enum ox_err shared_keys_admit(struct shared *d, struct ox_subscribe *o, struct ox_consumer **ret_holder) OX_CHECKED;
// It has joined; it leaves.
void shared_keys_joined(struct shared *d, struct ox_consumer *c, const struct ox_key_shared *want);
void shared_keys_left(struct shared *d, const struct ox_consumer *c);
// Frees what is known of keys; no consumer is there.
void shared_keys_fini(struct shared *d);
// Hashes have other owners or holders now, so waiting entries may be able to go.
void shared_keys_moved(struct shared *d);
// The hash of an entry; 0 for Shared, and for an entry whose keys only shared_learn_keys can find.
uint32_t shared_hash(const struct shared *d, const struct dispatch_view *view);
// Key_Shared: the consumer that can get the entry now, or NULL: nobody has it, it takes nothing, or the former owner is not through.
struct ox_consumer *shared_owner(struct shared *d, const struct pending *p);
// The entry went to its holder; it leaves it.
void shared_keys_sent(struct shared *d, const struct pending *p);
void shared_keys_done(struct shared *d, const struct pending *p);

// ---- batches with several keys (shared_mixed.c)

// Finds the keys of an entry that lacks them. False if it has to wait for the converter.
bool shared_learn_keys(struct shared *d, struct pending *p, const struct dispatch_view *view);
// The only consumer that may get the entry now, whether or not it is ready, or NULL. `owner` owns its first key, or is NULL.
struct ox_consumer *shared_mixed_choose(struct shared *d, const struct pending *p, struct ox_consumer *owner);
// A hash has been taken or released beside mixed entries, which can change who may get any waiting entry.
void shared_mixed_changed(struct shared *d);
// A mixed entry has gone to its holder (by = 1), or leaves it (-1).
void shared_mixed_count_held(struct shared *d, const struct pending *p, int by);
// A mixed entry has begun to wait (by = 1), or has stopped (-1).
void shared_mixed_count_waiting(struct shared *d, const struct pending *p, int by);
// Lets the other consumers' mixed batches drain, so that the new consumer can get its share.
void shared_mixed_make_room(struct shared *d, const struct ox_consumer *joined);

// ---- what is not due (shared_delayed.c)

// True if the entry is not due: it is remembered, and comes when it is.
bool shared_delay(struct shared *d, const struct dispatch_view *view, uint32_t hash);
// How many entries from *ret_from on must be read again to learn their delivery times; 0: none.
uint32_t shared_delay_reload_next(struct shared *d, struct ox_pos *ret_from);
// Takes the result of that read, which ended with OK or NO_ENTRY.
void shared_delay_reload(struct shared *d, const struct ox_ml_read *read);
// What is due waits to be delivered from here on.
void shared_take_due(struct shared *d);
// Prepares the timer.
void shared_delay_init(struct shared *d);
// Forgets those up to a position; all.
void shared_delay_forget(struct shared *d, struct ox_pos upto);
void shared_delay_clear(struct shared *d);

// ---- reads (shared_read.c)

// Is there room to wait for more? So far the dispatcher looks ahead while what it has read waits for certain consumers.
bool shared_may_look_ahead(const struct shared *d);

// Starts what can be read now.
void shared_go(struct pump *pump);
// Ends a read by position that is waiting for memory or for its turn at a store.
void shared_again_cancel(struct shared *d);
// What is being read is not wanted any more.
void shared_read_discard(struct shared *d);
static inline bool shared_reading(const struct shared *d)
{
    return ox_op_pending(&d->pump.read.op);
}
static inline bool shared_rereading(const struct shared *d)
{
    return d->pump.rereading;
}

#endif
