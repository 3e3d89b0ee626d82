// answer.h - turns a server's answer into the outcome of a call. It does no I/O.
#ifndef BUCKET_CLOUD_ANSWER_H
#define BUCKET_CLOUD_ANSWER_H

#include "bucket/cloud/document.h"
#include "bucket/cloud/source.h"

#define HEADER_BYTES 80

enum cloud_cause {
    CAUSE_UNKNOWN,
    CAUSE_TRANSIENT,
    CAUSE_THROTTLED,
    CAUSE_NO_KEY,
    CAUSE_NO_BUCKET,
    CAUSE_ACCESS_KEY,
    CAUSE_SECRET,
    CAUSE_TOKEN,
    CAUSE_REGION,
    CAUSE_CLOCK,
    CAUSE_ARCHIVED,
    CAUSE_DENIED,
    CAUSE_BEARER,
    CAUSE_ACCOUNT_KEY,
    CAUSE_NETWORK,
    CAUSE_PROTECTED,
};

// The meaning of some space-separated error codes, if the server's message contains `message`.
struct cloud_error {
    const char *codes, *message;
    enum cloud_cause cause;
};

// An <Error> element.
struct cloud_refusal {
    struct ox_str code, message;
};

// A page of a listing, which the provider's visitor fills in.
struct cloud_listing {
    struct ox_bucket_call *call;
    const char *prefix;
    size_t object_cap;
    struct ox_str key, token;
    int64_t bytes;        // -1 until the current object has them
    uint64_t modified_ms; // 0 likewise
    bool more, last;      // what IsTruncated or NextMarker says
    bool skipped;         // the current entry is not one of our objects
    bool malformed;
};

// A finished exchange, and what it was sent with. All is borrowed.
struct cloud_answer {
    const struct ox_http_exchange *exchange;
    const struct cloud_uri *uri;
    const struct cloud_keys *keys; // no cause quotes them
    uint64_t now_ms;               // since 1970
};

// Fills in the call's results or its `why`, and returns its outcome. An answer that is not exactly what the request
// asked for is never a success.
enum ox_err cloud_answer_read(const struct cloud_answer *answer, struct ox_bucket_call *call) OX_CHECKED;

// Copies a header's value, cut to fit. False if it is missing.
bool cloud_answer_header(const struct cloud_answer *a, const char *name, char ret[HEADER_BYTES]);
// Like cloud_answer_read for an answer that is an error.
enum ox_err cloud_answer_read_error(const struct cloud_answer *a, struct ox_bucket_call *call);
// Likewise for one error within an answer.
enum ox_err cloud_answer_refuse(const struct cloud_answer *a, const struct cloud_refusal *r, struct ox_bucket_call *call);
// Likewise for an answer that is incomplete.
enum ox_err cloud_answer_malformed(const struct cloud_answer *a, struct ox_bucket_call *call);
// Likewise for a listing, whose `visit` gets a struct cloud_listing.
enum ox_err cloud_answer_read_listing(const struct cloud_answer *a, struct ox_bucket_call *call, cloud_xml_fn visit);
// Ends the listing's current object.
void cloud_listing_add(struct cloud_listing *l);
// Frees the texts, and leaves them empty.
void cloud_refusal_fini(struct cloud_refusal *r);

#endif
