// report.h - what a pass has counted and what has failed in it. Failures also tell later passes what to skip.
#ifndef MOVE_STORAGE_TIER_REPORT_H
#define MOVE_STORAGE_TIER_REPORT_H

#include "move/storage/tier/tier_int.h"

#define TIER_FAILURES_MAX 1000u // that are listed and remembered

// When a ledger that has failed is tried again. A change of the rules ends any pause.
enum tier_retry {
    TIER_RETRY_NEXT_PASS,
    TIER_RETRY_SOON,   // after a minute
    TIER_RETRY_SELDOM, // it is damaged, and each try reads it: after 10 minutes, doubling up to 6 hours
};

struct tier_count {
    uint64_t ledgers, bytes;
};

struct tier_report {
    struct storage_tier *tier;                            // read-only
    struct tier_count cold, pending, returning, retained; // public
    json_t *usable;         // public, by storage: true, or the reason why it takes no copies in this pass
    json_t *offload_errors; // read-only, by log
    json_t *failures;       // private, by "log ledger": {topic, ledger, reason, retry: {atNs, pauseNs, version}}
};

// Adds a ledger.
static inline void tier_count_add(struct tier_count *c, uint64_t bytes)
{
    c->ledgers++;
    c->bytes += bytes;
}
// Takes away a ledger that was added.
static inline void tier_count_remove(struct tier_count *c, uint64_t bytes)
{
    OX_ASSERT(c->ledgers > 0 && c->bytes >= bytes);
    c->ledgers--;
    c->bytes -= bytes;
}

// Begins an empty report.
void tier_report_init(struct tier_report *r, struct storage_tier *t);
// Frees its members.
void tier_report_fini(struct tier_report *r);
// Lists a failure. Strings are copied. The ledger -1 stands for the whole log.
void tier_report_fail(struct tier_report *r, const char *log, int64_t ledger, const char *reason, enum tier_retry retry);
// Notes why the log's offload request cannot be carried out, unless a reason is stored already.
void tier_report_fail_request(struct tier_report *r, const char *log, const char *reason);
// True if the last complete pass has listed the ledger.
bool tier_report_has_failed(const struct tier_report *r, const char *log, int64_t ledger);
// True if the pause after the ledger's failure goes on. It then stays on the list.
bool tier_report_skips(struct tier_report *r, const char *log, int64_t ledger);
// Makes the report of a complete pass the tier's progress, and sets the metrics.
void tier_report_publish(const struct tier_report *r);

#endif
