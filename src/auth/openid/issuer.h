// issuer.h - one issuer's keys, and when they are fetched. For this folder only.
#ifndef AUTH_OPENID_ISSUER_H
#define AUTH_OPENID_ISSUER_H

#include "auth/credentials/jwks.h"
#include "auth/openid/openid.h"
#include "io/seq.h"

// Times are monotonic.
struct issuer {
    const char *url;     // read-only
    struct ox_jwks keys; // read-only: of the last successful fetch, until they expire
    bool fetching;       // read-only

    const struct ox_openid_config *config;
    struct ox_seq seq; // runs until the close
    struct ox_op *closed;
    struct ox_fetch fetch;
    char *fetch_url;
    struct ox_backoff backoff;
    struct ox_timer expiry;
    struct ox_list waits; // struct ox_key_wait
    bool for_miss;        // the fetch in progress was started for a login
    uint64_t due_ns;      // of the next fetch, unless a login asks for it earlier
    uint64_t asked_ns;    // the earliest time for a fetch that a login asks for
    uint64_t quiet_ns;    // the same while there are keys, after a fetch for a key id that did not exist
    struct ox_metric key_count, fetched, expires, successes, failures;
};

// Prepares zeroed memory and starts the first fetch. `url` and `config` are borrowed.
void issuer_open(struct issuer *i, struct ox_loop *loop, struct ox_metrics *metrics, const char *url,
                 const struct ox_openid_config *config);
// Finishes `op` once the memory may be freed. No login may be waiting.
void issuer_close(struct issuer *i, struct ox_op *op);
// Begins a wait for a key that is not in `keys`. False if no fetch is under way or allowed within a second.
bool issuer_await(struct issuer *i, struct ox_key_wait *wait, const char *key_id) OX_CHECKED;

#endif
