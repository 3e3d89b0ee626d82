// homes.h - the part of a plan that says which groups and transactional ids the source still coordinates, and how far
// a promotion has come. The cluster that coordinates one is called its home. No I/O.
#ifndef KAFKA_MIRROR_STATE_HOMES_H
#define KAFKA_MIRROR_STATE_HOMES_H

#include "base/encoding/json.h"
#include "kafka/mirror/source/pattern.h"
#include "kafka/mirror/state/notes.h"

#define OUR_PRODUCER_IDS (INT64_C(1) << 62) // Oxbow's ids are above it, and Kafka's below

struct plan;

// A group, or the transactional ids that match one pattern.
struct relayed {
    struct ox_map_node node;
    char *name;
    struct ox_map topics, groups; // sets of names: those that it has used. `groups` is only for a pattern
    struct ox_patterns pattern;   // of transactional ids
    bool promoting, demoting;
    // It is no longer relayed. The entry stays while any topic is forwarded, so that a group is not relayed again for
    // another topic, nor an id for a later pattern. A pattern also stays while a topic of it is written back.
    bool promoted;
};

// The numbers are stored. Each step holds the requests that the steps before it hold, too.
enum promotion_step {
    PROMOTION_NONE,
    PROMOTION_OFFSETS,   // holds offset commits in transactions, and waits for the transactions that have some
    PROMOTION_GROUPS,    // holds the requests of groups, and copies their state
    PROMOTION_WRITES,    // holds batches and the requests of transactional ids, and seals the partitions
    PROMOTION_COMMITTED, // cannot be undone; waits for the transactional ids to be stored and the topics to be writable
    // A demotion takes the place of a promotion. The write that commits it also ends it.
    DEMOTION_GROUPS,       // makes the members of groups commit and join again, and holds their joins
    DEMOTION_TRANSACTIONS, // defers new transactions, and waits for the open ones
    DEMOTION_WRITES,       // holds batches and all requests of groups, makes the topics read-only, and copies offsets
    DEMOTION_UNDOING,      // cannot be committed; holds only batches, and waits for the topics to be writable
};

struct homes {
    struct ox_map groups, patterns; // of struct relayed, by name
    int16_t transaction_version;    // of the source
    bool from_oxbow;          // the source's producer ids look like those of this cluster, and it checks them itself
    int64_t old_producer_ids; // Stored by release 0.1.0: the producer ids below this one, which the source uses too
    struct promotion {
        int64_t id; // of the last promotion that began; it only rises
        enum promotion_step step;
        int64_t timeout_ms;
        char *transactions;   // once it is committed: see promote/transactions.h. May be NULL
        bool writes_back;     // its first step then holds the answers to EndTxn instead, and waits for all transactions
        int64_t run;          // the run that the last demotion chose for its topics; it only rises
        bool joins_producers; // its write-back sends all records under the mirror's producer ids
    } promotion;
};

// The entry of a name in `groups` or `patterns`, or NULL.
struct relayed *relayed_find(const struct ox_map *all, const char *name);
// The entry of a group, which is added if necessary.
struct relayed *homes_add_group(struct homes *h, const char *group);
// Likewise for a pattern. NULL if it is not a regular expression.
struct relayed *homes_add_pattern(struct homes *h, const char *pattern);
// The first pattern that matches a transactional id, or NULL.
struct relayed *homes_find_pattern(const struct homes *h, const char *id);
// Likewise, but NULL if that has been promoted.
struct relayed *homes_match(const struct homes *h, const char *id);

// Like homes_match, but NULL if the source cannot have assigned this producer id, so that the producer started here.
struct relayed *homes_match_producer(const struct homes *h, const char *id, int64_t producer_id);
// The entry of a name if it is still relayed, else NULL.
struct relayed *relayed_find_active(const struct ox_map *all, const char *name);
// How many entries are still relayed.
size_t relayed_count_active(const struct ox_map *all);

// True if any topic of the plan is forwarded, or will be when the source creates it again.
bool homes_are_split(const struct plan *p);
// Extends the set that is being promoted by all that must move with it: the groups that read its topics, and the topics
// and groups of the transactional ids that use any part of it.
void homes_connect(struct plan *p);
// Ends the promotion. If it is committed, everything that it marks is now at home here.
void homes_end_promotion(struct plan *p, int64_t now_ms);
// Marks the patterns that have used a topic that is marked as demoting, and their other written-back topics.
void homes_connect_demotion(struct plan *p);
// Ends the demotion. If it is committed, its topics are forwarded, and the groups and patterns that it marks are relayed.
void homes_end_demotion(struct plan *p, bool committed);
// True if a transactional id is relayed together with a demoted topic. A producer that has begun here is then fenced.
bool homes_have_returned(const struct plan *p, const char *id);
// Restores the invariants after any change of a plan: a failover ends a promotion of its topic unless that is committed,
// nothing is relayed that uses no forwarded topic, and a relayed pattern has only forwarded topics.
void homes_tidy(struct plan *p);

// The stored form, or NULL if nothing has ever been forwarded.
json_t *homes_encode(const struct homes *h);
// Fills zeroed homes, which must be freed even after a failure. `in` may be NULL. False if it is malformed.
bool homes_decode(struct homes *h, const json_t *in);
// Makes zeroed homes a copy.
void homes_copy(struct homes *to, const struct homes *from);
// Frees and zeroes them.
void homes_fini(struct homes *h);

#endif
