// reset.h - the plan of an offset reset. Each function that returns false has answered the request with the reason.
#ifndef ADMIN_KAFKA_RESET_H
#define ADMIN_KAFKA_RESET_H

#include "admin/kafka/bounds.h"
#include "admin/rest/request.h"

// Zero it first.
struct admin_reset {
    enum { RESET_TO_OFFSET, RESET_SHIFT, RESET_TO_TIME } kind;
    int64_t value;
    bool execute;
    json_t *rows; // {"topic", "partition", "offset", "newOffset"}; the caller releases it
};

// Reads the request's body.
bool admin_reset_parse(struct admin_request *r, struct admin_reset *reset) OX_CHECKED;
// Fills `rows` with the partitions that the body selects. `group` is its report, or NULL if it does not exist.
bool admin_reset_select(struct admin_request *r, struct admin_reset *reset, const json_t *group) OX_CHECKED;
// Computes the new offsets, each between the start and the end of its log.
bool admin_reset_compute(struct admin_request *r, struct admin_reset *reset, const struct admin_bounds *bounds) OX_CHECKED;

#endif
