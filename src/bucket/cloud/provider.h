// provider.h - the ops table of a provider, and the bucket that runs on one.
#ifndef BUCKET_CLOUD_PROVIDER_H
#define BUCKET_CLOUD_PROVIDER_H

#include "bucket/cloud/answer.h"
#include "bucket/cloud/credentials.h"

#define CLOUD_MD5_BYTES 16

// What a request asks for. Keys and prefixes need no escaping in a path or in XML.
struct cloud_target {
    struct ox_str path, query, body; // the query as in cloud_signed; a body makes the request a POST
};

// A request in canonical form.
struct cloud_signed {
    const struct cloud_uri *uri;
    const char *method, *path;
    const char *query;   // sorted and percent-encoded, without '?'
    const char *headers; // sorted lines "name:value\n" with lower-case names, all before "x-"
    const char *payload; // the body's SHA-256 in hexadecimal, or NULL if Content-MD5 covers the body
    size_t body_bytes;   // of a put
    uint64_t now_ms;     // since 1970
};

// All that differs between providers. The functions do no I/O, and the texts that they return are static.
struct cloud_provider {
    struct {
        const char *start, *example, *parameters, *credentials; // of a URI, as an error message names them
    } syntax;
    // May be NULL. Fills in the values that a URI lacks. Returns NULL, or a note on their origin if there were any.
    const char *(*uri_complete)(const struct cloud_uri *uri, const char *const *environment,
                                struct ox_str values[PARAMETERS]);
    // Takes the values, except the profile, and sets the origin. Returns NULL, or what is wrong.
    const char *(*uri_set)(struct cloud_uri *uri, struct ox_str values[PARAMETERS]);
    // May be NULL. Appends a sentence if the environment asks for another endpoint or region.
    void (*uri_compare)(const struct cloud_uri *uri, const char *const *environment, struct ox_str *out);
    // Implements cloud_source_select for a source that has its URI. Returns NULL, or what is wrong.
    const char *(*select)(const struct ox_s3_options *options, struct cloud_source *source, struct cloud_keys *keys);
    const char *trust_variable; // names a file of authorities; or NULL
    struct {
        bool delete_many, get_suffix, get_rules, get_soft_delete, get_versioning; // each in one request
    } can;
    // Describes a call that concerns no single object, such as a listing. The path is that of the bucket so far.
    void (*describe)(const struct cloud_uri *uri, const struct ox_bucket_call *call, struct cloud_target *t);
    // Appends all header lines of a request, and may append a secret to its URL.
    void (*sign)(const struct cloud_signed *request, const struct cloud_keys *keys, struct ox_str *url,
                 struct ox_str *headers);
    // Implements cloud_answer_read for the calls of `describe`. It sees a refusal only for a get of settings.
    enum ox_err (*read)(const struct cloud_answer *a, struct ox_bucket_call *call);
    // Notes what an answer's headers say about the life of objects.
    void (*read_signs)(const struct cloud_answer *a, struct ox_bucket_signs *signs);
    struct {
        const char *api;                  // its name in a sentence
        int put_status, delete_status;    // of a success; 0: any from 200 to 299
        const struct cloud_error *errors; // the first match counts; the last entry is zeroed
        bool appends_request_id;          // to an error's message, on further lines
    } dialect;
    const char *permissions[OX_BUCKET_VERBS]; // which a denied request lacks
    const char *put_denial;                   // NULL, or another cause of a denied put
};

// Like ox_cloud_open for a parsed URI, which it copies.
enum ox_err cloud_open(struct ox_loop *loop, const struct cloud_uri *uri, const struct ox_s3_options *options,
                       struct ox_str *why, struct ox_bucket **ret_bucket) OX_CHECKED;
// Runs and finishes a delete of several keys, or a get of a suffix, whose operation has begun. Keys are deleted one by
// one, 32 at a time. A suffix takes one get that learns the object's size, and a second unless the object is small.
void cloud_split_start(struct ox_bucket *bucket, struct ox_bucket_call *call);
// The MD5 of the concatenated parts. It may run in a job.
void cloud_md5(const struct ox_buf *parts, size_t count, uint8_t ret[CLOUD_MD5_BYTES]);

#endif
