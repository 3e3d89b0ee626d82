// decide.h - the registry's rules: what a request means for a given history. No I/O.
#ifndef SCHEMA_DECIDE_H
#define SCHEMA_DECIDE_H

#include "schema/history.h"

struct decision {
    enum {
        DECISION_ANSWER,  // finish the request with `err`; its results are filled in
        DECISION_LOAD,    // read the versions that are now wanted, then decide again
        DECISION_PAUSE,   // let the event loop run, then decide again
        DECISION_APPEND,  // add a version or a deletion marker
        DECISION_RESTORE, // give the lost version at index `lost` a new ledger
        DECISION_REPLACE, // add a version and remove the lost one at index `lost`
        DECISION_PURGE,   // remove versions, then decide again
    } kind;
    enum ox_err err;
    size_t lost;
};

// Decides the next step of a request.
struct decision schema_decide(struct history *h, struct ox_schema_request *q);

#endif
