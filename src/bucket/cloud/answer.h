// answer.h - turns a server's answer into the outcome of a call. It does no I/O.
#ifndef BUCKET_CLOUD_ANSWER_H
#define BUCKET_CLOUD_ANSWER_H

#include "bucket/bucket.h"
#include "bucket/cloud/uri.h"
#include "bucket/s3/sign.h"
#include "io/http.h"

// A finished exchange, and what it was sent with. All is borrowed.
struct s3_answer {
    const struct ox_http_exchange *exchange;
    const struct s3_uri *uri;
    const struct s3_keys *keys; // no cause quotes them
    uint64_t now_ms;            // since 1970
};

// Fills in the call's results or its `why`, and returns its outcome. An answer that is not exactly what the request
// asked for is never a success.
enum ox_err s3_answer_read(const struct s3_answer *answer, struct ox_bucket_call *call) OX_CHECKED;

#endif
