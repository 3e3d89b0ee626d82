// history.c - lets ledgers grow with their log, and tracks how full the log's node is.
#include "mledger/history.h"

#include "mledger/log/mledger_int.h"
#include "mledger/observer.h"

#define GROWTH_LEDGERS_MIN 1024U
#define GROWTH_DIVISOR 256U
// A bucket lists a ledger's blocks in one node: one for each 2 MiB, and at least one for each repack.
#define GROWN_BYTES_MAX (UINT64_C(64) << 30U)
#define GROWN_AGE_MS_MAX (UINT64_C(7) * 24 * 3600 * 1000)
#define GROWN_ENTRIES_MAX (UINT64_C(1) << 26U)

#define PLAIN_BYTES_LIMIT (OX_LEDGERS_PLAIN_BYTES_MAX - 1024U * 1024U)

// ---- growth

// Retention, Kafka's compaction and the cold tier wait for a ledger to close. Their logs therefore keep the configured
// sizes until the node is at risk. The tier adds to each ledger's entry later, and stops at three quarters.
static bool history_is_long(const struct ox_mledger *ml)
{
    if (ml->ledger_count < GROWTH_LEDGERS_MIN)
        return false;
    size_t bytes = ml_impl(ml)->node.plain_bytes, bytes_max = ml->factory->meta->write_bytes_max;
    if (ox_ml_cold_place(ml->factory, ml->name))
        return bytes > bytes_max / 4;
    return bytes > bytes_max / 2 || (ml_keeps_everything(ml) && !ox_ml_needs_keys(ml));
}

static uint64_t limit_grow(uint64_t limit, uint64_t total, uint64_t max)
{
    return OX_MAX(limit, OX_MIN(total / GROWTH_DIVISOR, max));
}

struct ox_ml_limits ox_ml_grow_limits(const struct ox_mledger *ml, struct ox_ml_limits limits)
{
    if (!history_is_long(ml))
        return limits;
    uint64_t first_ms = ml->ledgers[0]->closed_ms, last_ms = ml->ledgers[ml->ledger_count - 2]->closed_ms;
    uint64_t age_ms = first_ms && last_ms > first_ms ? last_ms - first_ms : 0;
    return (struct ox_ml_limits){limit_grow(limits.entries, ml->total_entries, GROWN_ENTRIES_MAX),
                                 limit_grow(limits.bytes, ml->total_bytes, GROWN_BYTES_MAX),
                                 limit_grow(limits.age_ms, age_ms, GROWN_AGE_MS_MAX)};
}

struct ox_ml_limits ml_limits(const struct ox_mledger *ml)
{
    const struct ox_ml_settings *set = &ml->factory->settings;
    struct ox_ml_limits defaults = {OX_ML_DEFAULT_ENTRIES, OX_ML_DEFAULT_BYTES, OX_ML_DEFAULT_AGE_NS / OX_MS};
    // A state log has its own retention too, but no offsets.
    bool has_segments = ml->observer && ml->observer->owns_retention && ml->observer->first_offset;
    struct ox_ml_limits wide = has_segments ? (struct ox_ml_limits){GROWN_ENTRIES_MAX, GROWN_BYTES_MAX, GROWN_AGE_MS_MAX}
                                            : ox_ml_grow_limits(ml, defaults);
    return (struct ox_ml_limits){set->ledger_entries_max ? set->ledger_entries_max : wide.entries,
                                 set->ledger_bytes_max ? set->ledger_bytes_max : wide.bytes,
                                 set->rollover_ns_max ? set->rollover_ns_max / OX_MS : wide.age_ms};
}

// ---- usage

static double usage_of_store(const struct ox_mledger *ml, size_t bytes)
{
    size_t limit = ml->factory->meta->write_bytes_max / 8 * 7;
    return (double)bytes / (double)limit;
}

void ml_note_node(struct ox_mledger *ml, struct ox_buf value)
{
    struct ml_node_size *node = &ml_impl(ml)->node;
    double before = ox_ml_usage(ml);
    node->plain_bytes = ox_record_plain_bytes(value);
    node->usage = (double)node->plain_bytes / PLAIN_BYTES_LIMIT;
    if (value.len < node->plain_bytes)
        node->usage = OX_MAX(node->usage, usage_of_store(ml, value.len));
    double after = ox_ml_usage(ml);
    if (before < OX_ML_USAGE_WARNING && after >= OX_ML_USAGE_WARNING)
        ox_warn(ml->factory->log, "mledger.list.long", "log=%s percent=%.0f hint=" OX_LOG_Q, ml->name, after * 100,
                "at 100 percent the topic refuses messages: " OX_ML_USAGE_REMEDY);
    if (before < 1 && after >= 1)
        ox_log_limit(ml->factory->log, "ledgerListBytes", PLAIN_BYTES_LIMIT, "log=%s bytes=%zu compressed=%zu",
                     ml->name, node->plain_bytes, value.len);
}

// Pulsar writes the node uncompressed, and may get a guest's log back at any time.
double ox_ml_usage(const struct ox_mledger *ml)
{
    const struct ml_node_size *node = &ml_impl(ml)->node;
    return ox_ml_is_guest(ml->factory) ? OX_MAX(node->usage, usage_of_store(ml, node->plain_bytes)) : node->usage;
}

const struct ox_mledger *ox_ml_find_fullest(const struct ox_ml_factory *f)
{
    const struct ox_mledger *fullest = NULL;
    OX_MAP_EACH_OF(&f->open, const struct ox_mledger, by_name, ml)
        if (!fullest || ox_ml_usage(ml) > ox_ml_usage(fullest))
            fullest = ml;
    return fullest;
}
