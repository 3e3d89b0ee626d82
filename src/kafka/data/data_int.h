// data_int.h - the service's state and its handlers.
#ifndef KAFKA_DATA_DATA_INT_H
#define KAFKA_DATA_DATA_INT_H

#include "io/gate.h"
#include "kafka/data/siblings.h"
#include "kafka/server/request.h"

// Reads from the cache follow each other within one loop iteration. After so many, a request waits for its turn.
#define KAFKA_READS_A_TURN 512U
#define KAFKA_READS_WORK (KAFKA_READS_A_TURN * UINT64_C(8)) // see io/gate.h
#define KAFKA_ITEMS_AT_ONCE 1000U // more partitions start in turns, and the connection's next request waits for that

struct ox_kafka_data {
    struct siblings siblings;
    struct ox_map loads;        // partitions that targets wait for, by the broker's name
    struct ox_gate load_starts; // one request can name many thousands
    struct ox_map sessions;     // of struct fetch_session, by id
    struct ox_list kept;        // the fetch sessions that connections keep, oldest first
    size_t session_parts;       // partitions in both
    struct ox_map refusals;     // see refusals.h
    uint64_t produces;          // Produce requests so far
    // See ox_kafka_watch_racks; or NULL.
    void (*note_rack)(struct ox_shard *sh, const char *rack);
};

// Fills in a partition's current_leader and the response's node_endpoints, for Produce and Fetch (KIP-951).
// Without the rack, a Java consumer would take the endpoint for another broker, and fetch the same records from both.
#define KAFKA_HINT_LEADER(r, response, out, target)                                                                  \
    do {                                                                                                             \
        struct ox_kafka_leader hint;                                                                                 \
        if (!ox_kafka_target_hint(target, &hint))                                                                    \
            break;                                                                                                   \
        hint.node = ox_kafka_node_find((r)->server, hint.node.id, (r)->listener);                                    \
        if (hint.node.id < 0)                                                                                        \
            break;                                                                                                   \
        (out)->current_leader.leader_id = hint.node.id;                                                              \
        (out)->current_leader.leader_epoch = hint.epoch;                                                             \
        size_t at = 0;                                                                                               \
        while (at < (response)->n_node_endpoints && (response)->node_endpoints[at].node_id != hint.node.id)          \
            at++;                                                                                                    \
        if (at == (response)->n_node_endpoints)                                                                      \
            *OX_KAFKA_APPEND(&(r)->arena, response, node_endpoints) = (__typeof__(*(response)->node_endpoints)){     \
                hint.node.id, ox_kafka_node_host(r, &hint.node), hint.node.port, ox_kafka_node_rack(r, &hint.node)}; \
    } while (0)

// One partition of a request that answers each partition by itself.
struct kafka_item {
    struct ox_kafka_target target;
    struct ox_kafka_request *r;
    const void *in; // its part of the request
    void *out;      // its part of the response
};
// Allocates `size` bytes that start with a copy of `item`, defers the reply, and opens the target.
void kafka_item_start(const struct kafka_item *item, size_t size);
// Releases the target and replies.
void kafka_item_finish(struct kafka_item *item);

// Starts the loads that wait for their turn, for a server that stops.
void kafka_loads_hurry(struct ox_kafka *k);

// The handlers.
void kafka_handle_produce(struct ox_kafka_request *r);
void kafka_handle_fetch(struct ox_kafka_request *r);
void kafka_handle_list_offsets(struct ox_kafka_request *r);
void kafka_handle_offset_for_leader_epoch(struct ox_kafka_request *r);
void kafka_handle_delete_records(struct ox_kafka_request *r);
void kafka_handle_describe_producers(struct ox_kafka_request *r);

#endif
