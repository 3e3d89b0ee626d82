// kafka_client.h - the Kafka client of all modes: its connections, the common requests, and their answers.
//
// A client has one request under way at a time. The mode chooses the broker, and decides what to do after an error.
//
//     kafka_open(c, rig, 5 * OX_SEC);
//     kafka_fetch(c, &reader);
//     if (kafka_wait(c) == 0)
//         while (kafka_next_batch(c, &reader))
//             ...
//     kafka_close(c);
#ifndef TESTS_SIM_KAFKA_CLIENT_H
#define TESTS_SIM_KAFKA_CLIENT_H

#include "client/kafka/client.h"
#include "cluster/rig.h"
#include "wire/records/batch.h"

#define KAFKA_TIMEOUT_MS 30000 // that a request allows the broker
#define KAFKA_LATEST (-1)
#define KAFKA_EARLIEST (-2)

// Zero it before its first use. Outside a rig, set `node`, `hosts` and `call.op` instead of opening it.
struct kafka_client {
    size_t broker;                                       // public: the index of the one that gets the next request
    uint64_t timeout_ns;                                 // public: of a request
    void (*act)(struct kafka_client *c);                 // public, or NULL: is called at the start, and after `pause`
    void (*answered)(struct kafka_client *c, int error); // public, or NULL: gets the kafka_error of each request
    struct ox_timer pause;                               // public
    struct kafka_client *parent;                         // public, or NULL: the client whose connections this one uses
    bool separates_produce;                              // public: Produce has connections of its own
    bool sends_timeout;                                  // public: Produce allows the broker only `timeout_ns`

    struct ox_kafka_call call; // read-only: the last request
    uint64_t asked_ns;         // read-only: when it began
    struct rig *rig;           // read-only
    struct ox_sim_node *node;  // on which the client runs
    const char *const *hosts;  // of the brokers, borrowed; NULL: the rig's

    struct ox_kafka_client *connections[2 * RIG_BROKERS_MAX]; // private
    bool is_closed;                                           // private
};

// Starts a client on the rig's outside node. It connects to a broker with its first request there.
void kafka_open(struct kafka_client *c, struct rig *r, uint64_t timeout_ns);
// Makes the rig's next broker the one that gets requests.
void kafka_next_broker(struct kafka_client *c);
// Starts to close one connection, that to c->broker if there is one. False if none is open; `op` then stays idle.
bool kafka_disconnect(struct kafka_client *c, struct ox_op *op);
// Closes all connections, and waits for that. The last response stays valid.
void kafka_disconnect_all(struct kafka_client *c);
// Disconnects without calling back, and frees the response. Close a parent first. Does nothing to a zeroed client.
void kafka_close(struct kafka_client *c);

// ---- requests: each function starts one, and has encoded its arguments when it returns

// Any request.
void kafka_send(struct kafka_client *c, enum ox_kafka_api_key key, int version, const void *request);
// CreateTopics.
void kafka_create(struct kafka_client *c, struct oxk_create_topics_request_topic *topics, size_t count);
// A topic for kafka_create, which may be compacted as soon as it has records.
struct oxk_create_topics_request_topic kafka_topic(const char *name, int32_t partitions, bool is_compacted);
// Metadata of one topic.
void kafka_describe(struct kafka_client *c, int version, const char *topic, bool creates);
// FindCoordinator, for a group or a transactional id.
void kafka_find_coordinator(struct kafka_client *c, const char *key, bool is_transactional);
// ListOffsets for partition 0, with KAFKA_LATEST or KAFKA_EARLIEST.
void kafka_list_offset(struct kafka_client *c, const char *topic, int64_t which);

struct kafka_offset {
    const char *group, *topic;
    int32_t partition;
    int64_t offset;       // to commit
    const char *metadata; // to commit; NULL: empty
};

// OffsetCommit. Without a membership, the generation is -1 and the member "".
void kafka_commit_offset(struct kafka_client *c, struct kafka_offset o, int32_t generation, const char *member);
// OffsetFetch. A stable offset is one that no open transaction may replace.
void kafka_fetch_offset(struct kafka_client *c, struct kafka_offset o, bool requires_stable);

struct kafka_producer {
    int64_t id; // -1: none
    int16_t epoch;
    const char *transactional_id; // or NULL
    int32_t transaction_timeout_ms;
    bool version_2; // of the transaction protocol
};

struct kafka_batch {
    const char *topic;
    int32_t partition;
    int32_t sequence;      // of its first record, if the producer has an id
    int32_t count;         // of records; 0: one
    struct ox_span key;    // of each record
    struct ox_span values; // of all records, which have equal lengths
    int64_t timestamp;     // 0: now
};

// Produce, with batches that are grouped by topic. `p` may be NULL.
void kafka_produce(struct kafka_client *c, const struct kafka_producer *p, const struct kafka_batch *batches, size_t count);
// InitProducerId. A producer that has an id asks for its next epoch.
void kafka_init_producer(struct kafka_client *c, const struct kafka_producer *p);
// AddPartitionsToTxn, for the first `partitions` of each topic.
void kafka_add_partitions(struct kafka_client *c, const struct kafka_producer *p, const char *const *topics,
                          size_t count, size_t partitions);
// AddOffsetsToTxn.
void kafka_add_offsets(struct kafka_client *c, const struct kafka_producer *p, const char *group);
// TxnOffsetCommit.
void kafka_commit_in_transaction(struct kafka_client *c, const struct kafka_producer *p, struct kafka_offset o);
// EndTxn.
void kafka_end_transaction(struct kafka_client *c, const struct kafka_producer *p, bool commits);

struct kafka_reader {
    const char *topic;
    int32_t partition;
    int64_t offset;      // of the next fetch
    bool read_committed; // the isolation level
    int32_t bytes_max;   // of a partition's response; 0: 1 MiB
    size_t followers;    // this many further partitions are fetched too, from the same offset
    const char *rack;    // or NULL

    struct ox_kbatch batch; // result of kafka_next_batch; its records are borrowed from the response
    bool is_aborted;        // result of kafka_next_batch
    size_t read_bytes;      // private
};

// Fetch.
void kafka_fetch(struct kafka_client *c, struct kafka_reader *r);

// ---- answers, which are borrowed until the next request

// The response to the last request, such as KAFKA_RESPONSE(c, produce). NULL if there was none.
#define KAFKA_RESPONSE(c, api) ((const struct oxk_##api##_response *)(c)->call.response)

// The error code of the response, for its first topic or partition. NETWORK_EXCEPTION stands for no response.
int kafka_error(const struct kafka_client *c);
// Runs the rig until the request ends, or until a violation. Returns kafka_error.
int kafka_wait(struct kafka_client *c);
// True for the errors after which Kafka's clients send the same request again.
bool kafka_error_is_retriable(int error);
// Takes the id and the epoch from a successful InitProducerId, or from an EndTxn of protocol 2.
void kafka_take_id(const struct kafka_client *c, struct kafka_producer *p);
// The offset in the response to Produce, ListOffsets or OffsetFetch.
int64_t kafka_offset(const struct kafka_client *c);
// The first partition of the response to Fetch, or NULL.
const struct oxk_fetch_response_partition *kafka_fetched(const struct kafka_client *c);
// Takes that partition's next batch, and moves the reader's offset past it. False if there is none.
bool kafka_next_batch(const struct kafka_client *c, struct kafka_reader *r);
// Parses the batch at byte *at of any response's records, and advances *at. False at the end.
bool kafka_parse_batch(const struct ox_kafka_records *records, size_t *at, struct ox_kbatch *ret);

#endif
