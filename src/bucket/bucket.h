// bucket.h - the bucket port: put, get a range, delete and list the objects under one prefix.
//
//     struct ox_bucket_call call = {.traffic = OX_BUCKET_READ, .key = "c/7/0"};   // zeroed apart from its inputs
//     ox_seq_bind(s, &call.op, "read a footer");
//     ox_bucket_get_suffix(bucket, &call, 65536);
//     ...                                                                         // done: call.data, or call.why
//     ox_bucket_call_fini(&call);
//
// An implementation (cloud.h, sim/bucket) makes one attempt at each call. retry.h wraps it in the same interface.
//
// Every call can be canceled, and then ends promptly. A put or delete that fails or is canceled may still take effect,
// at any later time. So may a repetition of one that has succeeded. Never give a key other bytes, and never use a key
// again after deleting it.
//
// Any call can fail with these errors, which say nothing about the object:
//
//   BUCKET_UNAVAILABLE     no answer, throttling, a server's failure, or an incomplete answer
//   BUCKET_DENIED          the credentials lack a permission
//   BUCKET_MISCONFIGURED   the access key, its secret, the region, the endpoint or this machine's clock is wrong
//   NO_BUCKET              the bucket does not exist
//   INVALID                a key is not valid (see ox_bucket_key_valid)
//   CANCELED, SHUTDOWN
#ifndef BUCKET_BUCKET_H
#define BUCKET_BUCKET_H

#include "base/buf.h"
#include "io/deadline.h"

#define OX_BUCKET_KEY_BYTES_MAX 255u
#define OX_BUCKET_KEYS_MAX 1000u // in one delete, and in one page of a listing
#define OX_BUCKET_WHY_BYTES 1200u
#define OX_BUCKET_RULE_BYTES 64u

enum ox_bucket_verb { OX_BUCKET_PUT, OX_BUCKET_GET, OX_BUCKET_DELETE, OX_BUCKET_LIST };
#define OX_BUCKET_VERBS 4

// Who waits for a call. Each class has its own limit on concurrent requests, and its own patience (see retry.h).
enum ox_bucket_traffic {
    OX_BUCKET_BACKGROUND, // copying, repacking, deleting, checks
    OX_BUCKET_READ,       // a consumer
    OX_BUCKET_APPEND,     // a producer
    OX_BUCKET_CONTROL,    // many producers, for one small request that must not queue behind data
};
#define OX_BUCKET_TRAFFICS 4

// An object in a listing.
struct ox_bucket_object {
    char *key;
    uint64_t bytes;
    uint64_t modified_ms; // since 1970, by the server's clock
};

// What the server has said about the objects that it deletes.
enum ox_bucket_deletion {
    OX_DELETION_UNKNOWN,
    OX_DELETION_PERMANENT,
    OX_DELETION_SOFT, // it keeps them for some days, and bills them
};

// What the server says about the life of objects. False means only that it has not said so.
struct ox_bucket_signs {
    bool expires;                    // a rule will delete the object; of the rules: some objects that were asked about
    bool versioned;                  // the object has a version, which a delete leaves behind
    bool never_versioned;            // of the versioning: it has never been switched on
    bool rules_known;                // of the rules: the server has shown them
    bool archives;                   // of the rules: one moves such objects to a class that cannot be read at once
    bool prunes_versions;            // of the rules: one deletes all old versions under the prefix
    char rule[OX_BUCKET_RULE_BYTES]; // of the rules: the ID of one that expires objects, cut to fit, or ""
    uint64_t token_end_ms;           // when the SAS token of the request expires; 0: it has none, or does not say
    enum ox_bucket_deletion deletion;
};

// What a call asks for, apart from its key. The functions below fill it in.
struct ox_bucket_request {
    enum ox_bucket_verb verb;
    const struct ox_buf *parts; // put
    const char *const *keys;    // delete: NULL for the call's own key
    size_t count;               // of parts or keys
    uint64_t offset;            // get
    size_t length;              // get: the most bytes to return; put: the sum of the parts
    bool suffix;                // get: the range ends with the object
    const char *token;          // list
    const char *rules;          // get: not NULL if it asks for the bucket's rules, or for one of the two settings below
    bool soft_delete;           // get: ox_bucket_get_soft_delete
    bool versioning;            // get: ox_bucket_get_versioning
    // With `keys`, NULL or a flag for each, which all attempts at a call share. An implementation may set the flags of
    // the keys that it has deleted, and leave out those keys the next time.
    bool *deleted;
};

// One call. Zero it, set the inputs and initialize `op`. All that the inputs and arguments point to is borrowed until
// the call is done. It may be started again, which first frees its results.
struct ox_bucket_call {
    struct ox_op op;
    enum ox_bucket_traffic traffic; // in
    const char *key;                // in: relative to the bucket's prefix; for a listing, how the keys begin, or ""
    uint64_t timeout_ns;            // in: for all attempts together (retry.h); 0: the default of its traffic class

    struct ox_buf data;               // result of a get; the caller may take it and leave the empty slice
    uint64_t object_bytes;            // result of a get: the size of the whole object
    struct ox_bucket_object *objects; // result of a listing, in no particular order
    size_t object_count;              // result of a listing; a page may be empty although more follow
    char *next;                       // result of a listing: the token of the next page, or NULL after the last
    struct ox_bucket_signs signs;     // result of a put, get or delete
    char why[OX_BUCKET_WHY_BYTES];    // result of a failure: a sentence with the cause, and without secrets

    struct ox_bucket_request request; // read-only
    char *token;                      // private: the bytes of request.token
    bool fresh;                       // private: the attempt must use a new connection
    void *state;                      // private to the implementation
};

struct ox_bucket;

// What an implementation supplies.
struct ox_bucket_body {
    // Runs a call whose operation has begun, whose keys are valid and whose results are empty.
    void (*start)(struct ox_bucket *bucket, struct ox_bucket_call *call);
    // Frees the bucket and finishes `op`, which has begun.
    void (*close)(struct ox_bucket *bucket, struct ox_op *op);
    // May be NULL. The last time, up to now, at which calls had to wait for credentials or for the first look-up of the
    // server's name. Time limits count from then. The implementation bounds these waits.
    uint64_t (*setup_ns)(const struct ox_bucket *bucket);
};

// Implementations embed it.
struct ox_bucket {
    const struct ox_bucket_body *body; // read-only
    struct ox_loop *loop;              // read-only
    bool is_external;                  // read-only: a real server, on which others can delete objects
    bool shows_expiry;                 // read-only: puts and gets can set signs.expires
    bool has_rules;                    // read-only: ox_bucket_get_rules may be called
    bool shows_soft_delete;            // read-only: ox_bucket_get_soft_delete may be called
    bool shows_versioning;             // read-only: ox_bucket_get_versioning may be called
    const char *warning;               // read-only: a sentence about the connection's settings, or NULL
};

// Stores the concatenation of `count` parts, which may be 0, as call->key. The object appears whole or not at all.
void ox_bucket_put(struct ox_bucket *bucket, struct ox_bucket_call *call, const struct ox_buf *parts, size_t count);
// Reads `length` bytes (at least 1) of call->key from `offset`. It returns fewer only where the object ends.
// Errors: NOT_FOUND (the server said that this bucket has no such key), END_OF_FILE (the object has no byte at
// `offset`).
void ox_bucket_get(struct ox_bucket *bucket, struct ox_bucket_call *call, uint64_t offset, size_t length);
// Like ox_bucket_get for the last `length` bytes, or all of a shorter object. An empty object gives END_OF_FILE.
void ox_bucket_get_suffix(struct ox_bucket *bucket, struct ox_bucket_call *call, size_t length);
// Reads the lifecycle rules into call->signs. `beginnings` says how the keys of interest begin, as in "c/ identity".
// It also succeeds if the server refuses to show the rules. call->key must be valid, but has no meaning.
void ox_bucket_get_rules(struct ox_bucket *bucket, struct ox_bucket_call *call, const char *beginnings);
// Like ox_bucket_get_rules for the setting that gives signs.deletion.
void ox_bucket_get_soft_delete(struct ox_bucket *bucket, struct ox_bucket_call *call);
// Like ox_bucket_get_rules for the setting that gives signs.never_versioned.
void ox_bucket_get_versioning(struct ox_bucket *bucket, struct ox_bucket_call *call);
// Deletes call->key. A missing key is a success.
void ox_bucket_delete(struct ox_bucket *bucket, struct ox_bucket_call *call);
// Deletes 1 to OX_BUCKET_KEYS_MAX keys in one request, and ignores call->key. After a failure, any of them may be gone.
void ox_bucket_delete_many(struct ox_bucket *bucket, struct ox_bucket_call *call, const char *const *keys, size_t count);
// Lists one page of the objects whose keys begin with call->key. `token` is NULL for the first page, and then the
// `next` of the previous page, which may be this call's own. Objects with keys that are not valid are left out.
void ox_bucket_list(struct ox_bucket *bucket, struct ox_bucket_call *call, const char *token);
// Frees the results of a call that is not pending. A zeroed call is allowed.
void ox_bucket_call_fini(struct ox_bucket_call *call);
// Frees the bucket, on which no call may be pending. It sends no request, and always succeeds.
void ox_bucket_close(struct ox_bucket *bucket, struct ox_op *op);

// True for 1 to OX_BUCKET_KEY_BYTES_MAX characters of [0-9a-z/-] in which every '/' is between two other characters.
// The caller must also see to it that no key is the directory of another, because some servers then hide one of them.
bool ox_bucket_key_valid(const char *key);
// "PUT", "GET", "DELETE" or "LIST".
const char *ox_bucket_verb_name(enum ox_bucket_verb verb);

// For implementations: starts a call with a request, whose token it copies.
void ox_bucket_start(struct ox_bucket *bucket, struct ox_bucket_call *call, struct ox_bucket_request request);
// For implementations: which bytes of an object of this size a get asks for. False if there are none.
bool ox_bucket_range(const struct ox_bucket_request *request, uint64_t object_bytes, uint64_t *ret_offset, size_t *ret_length);
// For implementations: frees the results, writes `why` and returns `err`. It does not finish the operation.
enum ox_err ox_bucket_explain(struct ox_bucket_call *call, enum ox_err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
