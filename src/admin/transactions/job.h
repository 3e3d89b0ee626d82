// job.h - one request about transactions. Private to this folder.
#ifndef ADMIN_TRANSACTIONS_JOB_H
#define ADMIN_TRANSACTIONS_JOB_H

#include "admin/transactions/services.h"
#include "broker/catalog/partitions.h"
#include "mledger/format/txn_id.h"

// A step that finishes without an error has answered the request. The job frees its members.
struct txn_job {
    struct ox_seq seq;
    struct admin_request *r;
    struct ox_shard *shard;
    json_t *args;            // for the services; `most` selects one coordinator
    json_t *coordinators;    // the answers of those that gave one, in order
    json_t *rows, *warnings; // arrays for the steps
    json_t *by_id;           // an object for the steps
    size_t total;            // for the steps
    uint64_t started_ns;
    struct ox_peer_call call;
    struct ox_peer_call *calls; // to the coordinators, in order
    size_t call_count;
    size_t visited;                      // private
    ox_step_fn next;                     // private
    struct ox_partitions_get partitions; // private
};

// The job, in a step.
static inline struct txn_job *txn_job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct txn_job, seq);
}

// Starts a job.
void txn_job_start(struct admin_request *r, json_t *give_args, ox_step_fn first);
// Asks Pulsar's coordinators at once, and then runs `next`, also after an error. Errors: NOT_ALLOWED (this is a guest),
// NO_COORDINATOR (there is none with that number), TXN_NOT_FOUND (they are off and have no logs), those of the service.
ox_step txn_job_ask_coordinators(struct txn_job *job, ox_step_fn next);
// Asks all brokers, and then runs `next`, also after an error. It finds their rows in job->call.result.
ox_step txn_job_ask_brokers(struct txn_job *job, const struct ox_peer_service *service, void *context, ox_step_fn next);
// Visits the next items of an array, and replaces each with null, so that the release is divided too. False if items are
// left: then sleep, and repeat the call. One array is visited at a time.
bool txn_job_consume(struct txn_job *job, json_t *items, void (*visit)(struct txn_job *job, json_t *item)) OX_CHECKED;
// Takes the transactions out of the coordinators' answers, into job->call.result.
void txn_job_gather(struct txn_job *job);
// Reads an id from the last two segments of the path. False: the request has been answered.
bool txn_path_id(struct admin_request *r, struct ox_txn_id *ret) OX_CHECKED;

// The handlers in pulsar.c and open.c.
void admin_txn_coordinators(struct admin_request *r);
void admin_txn_coordinator_stats(struct admin_request *r);
void admin_txn_slow(struct admin_request *r);
void admin_txn_metadata(struct admin_request *r);
void admin_txn_abort_pulsar(struct admin_request *r);
void admin_txn_list(struct admin_request *r);
void admin_txn_abort(struct admin_request *r);

#endif
