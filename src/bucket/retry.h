// retry.h - a bucket that adds retries, hedging, limits, outage detection and counters to another.
//
//   traffic      requests at once   default timeout   hedged   retries refusals   while the bucket is down
//   APPEND       16                 30 s              yes      yes                keeps trying
//   READ         64                 15 s              yes      no                 fails at once
//   CONTROL      4                  30 s              yes      no                 fails at once
//   BACKGROUND   32                 60 s              no       no                 keeps trying
//
// Calls beyond the limit wait in order, and the timeout includes that wait. It may be OX_FOREVER. BUCKET_UNAVAILABLE
// is always retried, with back-off. The refusals are BUCKET_DENIED, BUCKET_MISCONFIGURED and NO_BUCKET. A call that
// runs out of time fails with the error and cause of its last attempt, or else with BUCKET_UNAVAILABLE.
// A delete of several keys is repeated only for those that are not known to be gone.
// A timeout starts again after a wait for credentials or for the first look-up of the server's name.
// Except for control traffic, it grows by a second for each MiB beyond 16, so that a slow link can carry a large object.
//
// Hedging repeats a put or get on a new connection once it has taken three times as long as is usual for its size.
// The first answer wins. Hedging adds at most a tenth to the requests.
#ifndef BUCKET_RETRY_H
#define BUCKET_RETRY_H

#include "base/stats/metrics.h"
#include "bucket/bucket.h"

// Wraps a bucket, which it closes when it is closed. `name` (copied) is the storage's name in logs and metrics.
// `metrics` is borrowed, and may be NULL.
struct ox_bucket *ox_bucket_retry_new(struct ox_bucket *give_inner, const char *name, struct ox_metrics *metrics);

// The functions below take only a bucket from ox_bucket_retry_new.

// The cause while the bucket is down, otherwise NULL. Borrowed until the loop runs again. A bucket is down when it has
// answered no request for 3 s and a probe has then failed. Probes continue until it answers, also without any calls.
// A refusal counts as an answer.
const char *ox_bucket_retry_outage(const struct ox_bucket *bucket);
// What the layer has sent since it was created, including repeated requests and probes.
struct ox_bucket_counts {
    uint64_t requests[OX_BUCKET_VERBS];
    uint64_t failures; // requests that were refused, throttled or not answered
    uint64_t put_bytes, get_bytes;
};
// The present counts.
struct ox_bucket_counts ox_bucket_retry_counts(const struct ox_bucket *bucket);
// What the answers have said.
struct ox_bucket_seen {
    char expiring[OX_BUCKET_KEY_BYTES_MAX + 1]; // the last key that a rule will delete, or ""; the owner may clear it
    bool versioned;                             // the last put has created a version
    enum ox_bucket_deletion deletion;           // by the last answer that has said so
    uint64_t token_end_ms;                      // as in the signs of the last put
    char refusals[OX_BUCKET_VERBS][OX_BUCKET_WHY_BYTES]; // by verb: the cause, until a request succeeds; otherwise ""
    enum ox_bucket_verb last_refused;
};
// Borrowed for the life of the bucket.
struct ox_bucket_seen *ox_bucket_retry_seen(struct ox_bucket *bucket);
// Ends all pending calls with BUCKET_UNAVAILABLE, as if their time had run out.
void ox_bucket_retry_time_out(struct ox_bucket *bucket);
// Ends all pending and later calls with SHUTDOWN, so that the owner need not wait for a bucket that is down.
void ox_bucket_retry_stop(struct ox_bucket *bucket);

#endif
