// check.h - tests that a bucket grants all that a broker needs.
#ifndef BUCKET_CHECK_H
#define BUCKET_CHECK_H

#include "base/str.h"
#include "bucket/bucket.h"

// Writes an object with a random name under "probe/", reads it, lists it, deletes it, and expects NOT_FOUND for it
// then. Each call has 5 s. After a failure it appends the cause to `why`, which is borrowed until `op` is done.
// Errors: those of bucket.h, and BUCKET_MISCONFIGURED if the server's answers contradict each other.
void ox_bucket_check(struct ox_bucket *bucket, struct ox_op *op, struct ox_str *why);

#endif
