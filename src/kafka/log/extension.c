// extension.c - record batches as the broker's Pulsar side sees them, and the table of the extension.
#include "kafka/log/extension.h"

#include "kafka/log/partition_int.h"
#include "wire/records/budget.h"

#define SMALLER_LEVEL 3
#define SMALLEST_LEVEL 16 // zstd's first level with optimal parsing; lower ones can lose to gzip

// Any producer can set the property that names the format, so the entry need not be a record batch.
static bool format_to_pulsar(struct ox_buf data, size_t *budget, struct ox_buf *ret)
{
    struct ox_entry_view view;
    struct ox_kentry e;
    ox_entry_parse(data, &view);
    ox_kentry_parse(view.parts.entry, &e);
    if (e.is_batch)
        return ox_kentry_to_pulsar_within(&e, budget, ret);
    *ret = ox_buf_ref(view.parts.entry);
    return true;
}

static bool format_to_pulsar_tightly(struct ox_buf data, size_t *budget, int level, struct ox_buf *ret)
{
    struct ox_entry_view view;
    struct ox_kentry e;
    if (*budget != SIZE_MAX)
        return false;
    ox_entry_parse(data, &view);
    ox_kentry_parse(view.parts.entry, &e);
    if (!e.is_batch)
        return format_to_pulsar(data, budget, ret);
    *ret = ox_kentry_to_pulsar_tightly(&e, level);
    return true;
}

static bool format_to_pulsar_smaller(struct ox_buf data, size_t *budget, struct ox_buf *ret)
{
    return format_to_pulsar_tightly(data, budget, SMALLER_LEVEL, ret);
}

static bool format_to_pulsar_smallest(struct ox_buf data, size_t *budget, struct ox_buf *ret)
{
    return format_to_pulsar_tightly(data, budget, SMALLEST_LEVEL, ret);
}

static bool format_is_reserved(struct ox_buf data)
{
    struct ox_kentry e;
    ox_kentry_parse(data, &e);
    return e.is_batch;
}

static const struct ox_entry_format format = {.to_pulsar = format_to_pulsar,
                                              .to_pulsar_smaller = format_to_pulsar_smaller,
                                              .to_pulsar_smallest = format_to_pulsar_smallest,
                                              .is_reserved = format_is_reserved};

const struct ox_log_extension ox_kafka_log_extension = {
    .format = &format,
    .init = partition_feature_init,
    .fini = partition_feature_fini,
    .load_later = partition_load_later,
    .service = &log_config_service,
};
