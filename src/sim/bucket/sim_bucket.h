// sim_bucket.h - a bucket in memory with faults on demand. It outlives the processes that share it.
//
//     struct ox_sim_bucket *server = ox_sim_bucket_new(sim, "s3");
//     struct ox_bucket *bucket = ox_bucket_retry_new(ox_sim_bucket_connect(server, loop), "cloud", NULL);
#ifndef SIM_BUCKET_SIM_BUCKET_H
#define SIM_BUCKET_SIM_BUCKET_H

#include "bucket/bucket.h"
#include "sim/sim.h"

struct ox_sim_bucket;

// What becomes of one request.
struct ox_sim_bucket_fate {
    uint64_t effect_ns; // from its start until it takes effect; later than answer_ns only with an error: a late request
    uint64_t answer_ns; // from its start until the answer; OX_SIM_BUCKET_SILENT: no answer for ten minutes
    enum ox_err err;    // not OK: answered instead of the outcome
    bool effect;        // with an error: it takes effect all the same
    bool flip;          // a get returns one wrong bit
    const char *why;    // static: the cause that goes with the error, or NULL
    bool expires;       // a success says that a rule will delete the object
};
#define OX_SIM_BUCKET_SILENT (600 * OX_SEC)

// The faults, which are all off at first. Chances are in parts per million, and are drawn for each request.
struct ox_sim_bucket_faults {
    bool down;           // every request fails at once with BUCKET_UNAVAILABLE
    bool silent;         // no request arrives or is answered
    enum ox_err refusal; // not OK: the answer to every request, such as BUCKET_DENIED (403) or NO_BUCKET
    uint32_t throttle;   // 503, without effect
    uint32_t lost;       // it takes effect, and the connection breaks before the answer
    uint32_t late;       // a put or delete fails, and takes effect up to late_ns later
    uint32_t short_body; // the answer to a get or listing ends early, which gives BUCKET_UNAVAILABLE
    uint32_t slow;       // it takes up to 5 s longer
    uint32_t flip;       // a get returns one wrong bit, and the object stays intact
    uint64_t late_ns;    // 60 s at first
    uint64_t put_ns;     // the usual time of a put, which varies by a quarter; 2 ms at first
    uint64_t other_ns;   // likewise for other requests; 1 ms at first
    size_t page_keys;    // the most keys in a page of a listing; OX_BUCKET_KEYS_MAX at first
    bool shows_expiry;   // of later connections
    // If set, it may change the fate that was drawn. call->request and call->key say what is asked, and
    // call->op.loop who asks. It may inspect and change the bucket, and crash or freeze nodes.
    void (*choose)(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate);
    void *ctx;
};

// What clients have sent, including requests that failed. A test may zero it.
struct ox_sim_bucket_counts {
    uint64_t requests[OX_BUCKET_VERBS];
    uint64_t put_bytes, get_bytes;
    uint64_t overwrites; // puts that gave an existing key other bytes
};

// An empty bucket on a new node of that name, which the test must not crash.
struct ox_sim_bucket *ox_sim_bucket_new(struct ox_sim *sim, const char *name);
// Frees it, before ox_sim_free. Every connection must be closed (asserted). Late requests are dropped.
void ox_sim_bucket_free(struct ox_sim_bucket *server);
// A connection for the process of `loop`, to be closed by ox_bucket_close. A request that has been sent still takes
// effect if its call is canceled, or if the process crashes or freezes.
struct ox_bucket *ox_sim_bucket_connect(struct ox_sim_bucket *server, struct ox_loop *loop);
// The faults, to be changed in place at any time.
struct ox_sim_bucket_faults *ox_sim_bucket_faults(struct ox_sim_bucket *server);
// Turns all faults off. The latencies, the page size and the hook stay.
void ox_sim_bucket_heal(struct ox_sim_bucket *server);
// The counters.
struct ox_sim_bucket_counts *ox_sim_bucket_counts(struct ox_sim_bucket *server);

// The functions below bypass the faults and the counters.

// How many keys begin with `prefix`.
size_t ox_sim_bucket_count(const struct ox_sim_bucket *server, const char *prefix);
// The key at `index` among the sorted keys that begin with `prefix`, or NULL. Borrowed until that object is deleted.
const char *ox_sim_bucket_key(const struct ox_sim_bucket *server, const char *prefix, size_t index);
// An object's bytes, or NULL. Borrowed until the bucket changes.
const struct ox_buf *ox_sim_bucket_find(const struct ox_sim_bucket *server, const char *key);
// Stores a copy of the bytes as an object.
void ox_sim_bucket_store(struct ox_sim_bucket *server, const char *key, struct ox_buf bytes);
// Flips one bit of the byte at `offset` in an object. Both must exist (asserted). Doing it again repairs the object.
void ox_sim_bucket_damage(struct ox_sim_bucket *server, const char *key, size_t offset);
// Loses one object. False if it did not exist.
bool ox_sim_bucket_lose(struct ox_sim_bucket *server, const char *key);
// Loses all objects.
void ox_sim_bucket_empty(struct ox_sim_bucket *server);
// Replaces all objects of `to` by those of `from`: a backup, or its restoration.
void ox_sim_bucket_copy(struct ox_sim_bucket *to, const struct ox_sim_bucket *from);

#endif
