// validation.h - checks the records of produced batches, on the loop or on worker threads.
#ifndef KAFKA_LOG_VALIDATION_VALIDATION_H
#define KAFKA_LOG_VALIDATION_VALIDATION_H

#include "broker/core/decoding.h"
#include "wire/records/check.h"

struct ox_validator;

// The check of one batch. A worker thread may use all of it until it has ended.
struct ox_validation {
    struct ox_op op;                      // finishes only if ox_validate returns false. Errors: SHUTDOWN
    const struct ox_kbatch *batch;        // in: it has passed ox_kbatch_check_frame
    struct ox_krules rules;               // in, except plain_bytes_max
    struct ox_krecord_errors *errors;     // in: collects the records at fault; may be NULL
    struct ox_kcheck_result check_result; // result
    struct ox_buf rewritten;              // result: the form to store, if that differs; the caller owns it
    bool is_reported;                     // read-only, on the loop: a shared job has finished `op`
    struct ox_decoding decoding;          // private
    struct ox_validator *validator;       // private
    bool is_done;                         // private
};

// One for a shard.
struct ox_validator *ox_validator_new(struct ox_shard *sh);
// Frees a validator that has no validation under way.
void ox_validator_free(struct ox_validator *all);
// True if the results are ready. Otherwise v->op, which must be initialized, finishes when they are.
bool ox_validate(struct ox_validator *all, struct ox_validation *v);

#endif
