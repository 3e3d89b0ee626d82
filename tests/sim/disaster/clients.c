// clients.c - writes and reads items of every kind, each through its own protocol.
#include <inttypes.h>
#include <string.h>

#include "disaster_int.h"

#define TOPICS "persistent/" RIG_NS "/"

static bool is_pulsar(enum item_kind kind)
{
    return kind == ITEM_MESSAGE || kind == ITEM_KEYED_MESSAGE;
}

static bool is_rest(enum item_kind kind)
{
    return kind == ITEM_SCHEMA || kind == ITEM_POLICY;
}

void clients_prepare(struct run *run)
{
    static const char *const requests[][3] = {
        {"PUT", TOPICS "messages/subscription/s", NULL},
        {"PUT", TOPICS "typed", NULL},
        {"PUT", TOPICS "keyed", NULL},
        {"POST", TOPICS "keyed/compactionThreshold", "1000000"}, // so that nothing is trimmed before it is compacted
        {"POST", TOPICS "keyed/retention", "{\"retentionTimeInMinutes\":0,\"retentionSizeInMB\":0}"},
    };
    for (size_t i = 0; i < OX_COUNT(requests); i++)
        if (!rest_call(run, requests[i][0], requests[i][1], requests[i][2], NULL))
            rig_violation(run->rig, "%s %s fails", requests[i][0], requests[i][1]);
    kafka_create_topics(run);
    rig_run(run->rig, 3 * OX_SEC); // the monitor creates the compaction cursor
}

static bool clients_have_record(const struct run *run)
{
    for (size_t i = 0; i < run->model.count; i++)
        if (run->model.items[i].kind == ITEM_RECORD && item_is_due(&run->model.items[i]))
            return true;
    return false;
}

static bool clients_write_items(struct run *run, enum item_kind kind)
{
    size_t count = is_rest(kind) || kind == ITEM_OFFSET ? 1 : 1 + rig_roll(run->rig, 7);
    struct item *items = model_add(&run->model, kind);
    for (size_t i = 1; i < count; i++)
        model_add(&run->model, kind);
    if (is_rest(kind))
        rest_write(run, items);
    else
        (is_pulsar(kind) ? pulsar_write : kafka_write)(run, items, count);
    if (kind == ITEM_KEYED_MESSAGE && rig_roll(run->rig, 2))
        rest_call(run, "PUT", TOPICS "keyed/compaction", NULL, NULL);
    run_note(run, "write %s: %s", item_topic(kind), items[count - 1].acknowledged ? "done" : "failed");
    model_audit(&run->model, CAUSE_BROKER, "a write");
    return items[count - 1].acknowledged;
}

// A new topic gets a record first, because an empty one that the backup lacks leaves no trace for a restore.
bool clients_write(struct run *run, enum item_kind kind)
{
    bool needs_record = kind == ITEM_OFFSET && run->model.was_deleted[ITEM_RECORD] && !clients_have_record(run);
    return (!needs_record || clients_write_items(run, ITEM_RECORD)) && clients_write_items(run, kind);
}

const struct item *clients_missing(const struct run *run, enum item_kind kind)
{
    for (size_t i = 0; i < run->model.count; i++)
        if (run->model.items[i].kind == kind && !run->seen[i] && item_is_due(&run->model.items[i]))
            return &run->model.items[i];
    return NULL;
}

const struct item *clients_read(struct run *run, enum item_kind kind)
{
    memset(run->seen, 0, sizeof run->seen);
    if (is_rest(kind))
        rest_read(run, kind);
    else
        (is_pulsar(kind) ? pulsar_read : kafka_read)(run, kind);
    run_note(run, "read %s: %s", item_topic(kind), clients_missing(run, kind) ? "incomplete" : "done");
    return clients_missing(run, kind);
}

// A write that was repeated may be stored twice, so an item can also be at a position that was never confirmed.
static void clients_check_position(struct run *run, const struct item *item, const int64_t position[2])
{
    for (const struct item *other = run->model.items; other < run->model.items + run->model.count; other++)
        if (other != item && other->kind == item->kind && item_is_due(other) && item_is_due(item) &&
            memcmp(other->position, position, sizeof other->position) == 0)
            rig_violation(run->rig, "%s of %s is at %" PRId64 ":%" PRId64 ", which was confirmed for %s", item->marker,
                          item_topic(item->kind), position[0], position[1], other->marker);
}

struct item *clients_saw(struct run *run, enum item_kind kind, const void *bytes, size_t len, const int64_t position[2])
{
    struct item *item = model_find(&run->model, bytes, len);
    if (!item || item->kind != kind || len != strlen(item->marker)) {
        rig_violation(run->rig, "%s delivers \"%.*s\", which was never written there", item_topic(kind), (int)len,
                      (const char *)bytes);
        return NULL;
    }
    if (item->partner && !item->may_commit)
        rig_violation(run->rig, "%s delivers %s, whose transaction was never committed", item_topic(kind), item->marker);
    else if (item->partner)
        item_commit(item);
    if (position)
        clients_check_position(run, item, position);
    run->seen[item - run->model.items] = true;
    return item;
}
