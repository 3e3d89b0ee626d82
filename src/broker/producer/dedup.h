// dedup.h - deduplication: which sequence id of each producer of a topic was stored last, kept in the cursor pulsar.dedup and learned anew from the log behind it.
//
// What is known is what the log holds: an id counts as stored when its append has been acknowledged, or when it was read from the log. The cursor's position
// carries the ids as long properties (Pulsar's format), so that everything up to the position is in them and only what lies behind it is read at the next load.
#ifndef BROKER_PRODUCER_DEDUP_H
#define BROKER_PRODUCER_DEDUP_H

#include "broker/core/topic.h"

#define OX_DEDUP_CURSOR "pulsar.dedup"

// Whether the client may have given the ids of its pending messages to new ones too (dedup_restart.c).
struct dedup_restart {
    enum {
        RESTART_NONE,
        RESTART_UNKNOWN,  // until its first send
        RESTART_POSSIBLE, // until its ids have passed those that it has resent
    } state;
    int64_t told; // the last stored id, as it was told to the client
};

// What is known of one producer's name. Referenced by connected producers and sends in flight; without references it goes after a time.
struct dedup_name {
    struct ox_map_node by_name; // private: in ox_dedup.names
    struct ox_link link;        // private: in ox_dedup.idle or .used
    int64_t pushed;             // read-only: highest sequence id that was handed to the log; -1: none
    int64_t stored;             // read-only: highest one that is in the log
    uint32_t refs;              // read-only
    bool is_dispensable;        // public: no resend will need it, so it goes at once if the topic has too many
    uint64_t left_ns;           // private: when the last reference went
    struct dedup_restart restart; // private
    char name[];                // read-only
};

enum dedup_answer {
    DEDUP_NEW,     // not seen: store it
    DEDUP_STORED,  // it is in the log
    DEDUP_PENDING, // it is being stored: its fate is the original's
    DEDUP_PARTLY,  // a batch that begins with what was seen and goes on with what was not
};

// One send, as deduplication sees it.
struct dedup_send {
    uint64_t first, last; // sequence ids of its first and last message
    bool open_chunk;      // a part of a chunked message, not the last one: the message's id counts with the last
};

// Begins deduplication of an open (or loading) topic: opens the cursor and reads the log behind it. op may be NULL. No effect where it is on. Errors: TOPIC_FENCED,
// those of the log (damaged entries are passed, with a warning).
void ox_dedup_start(struct ox_topic *t, struct ox_op *op);
// Ends it; the cursor goes, so that nothing is kept for it. Also where it was never on but the log has the cursor.
void ox_dedup_stop(struct ox_topic *t);
// True if duplicates are recognised now.
bool ox_dedup_is_on(const struct ox_topic *t);
// Writes what is known with the position of the newest entry, before the log closes.
void ox_dedup_save(struct ox_topic *t);
// The hooks `checkpoint_due` and `checkpoint` (core/hooks.h).
bool ox_dedup_checkpoint_due(const struct ox_topic *t);
void ox_dedup_checkpoint(struct ox_topic *t, struct ox_op *op);
// Frees everything; no reference is left.
void ox_dedup_free(struct ox_topic *t);

#define DEDUP_FULL_TEXT                                                                                            \
    "too many producers have used the topic in the last ten minutes for deduplication to remember another; use each " \
    "for longer, or raise brokerDeduplicationMaxNumberOfProducers"
// True if the name is known, or if there is room for it. `len` is 0 for one that is yet to be generated.
bool dedup_admits(struct ox_topic *t, const void *name, size_t len);
// What is known of a name, made if it is not there; with a reference. The topic's dedup must not be NULL.
struct dedup_name *ox_dedup_name(struct ox_topic *t, const void *name, size_t len);
// Gives a reference back.
void ox_dedup_unref(struct ox_topic *t, struct dedup_name *n);
// Looks at a send; DEDUP_NEW: it counts as handed to the log.
enum dedup_answer ox_dedup_check(const struct ox_topic *t, struct dedup_name *n, const struct dedup_send *send);
// Notes that a send of this name is in the log. It must come before ox_dedup_pass for its entry.
void ox_dedup_stored(struct ox_topic *t, struct dedup_name *n, const struct dedup_send *send);
// Lets the next snapshot move the cursor past an entry. Call it for every entry, whoever wrote it, in the order of the
// log. The topic's dedup must not be NULL.
void ox_dedup_pass(struct ox_topic *t, struct ox_pos pos);

#endif
