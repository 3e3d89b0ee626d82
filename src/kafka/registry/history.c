// history.c - notices restores and copies of the metadata, and a topic that was deleted and created again.
//
// `oxbowd --restore-metadata` and the automatic recovery leave a node. A copy of a whole data directory leaves none, and
// neither does a staging copy. So OX_REGISTRY_HOME_PATH has {"instance", "file", "topic", "copiedMs"}: the cluster and
// the file in which that node was last seen, the id that `_schemas` had, and when one of them last differed. It also has
// "unseenIds", a running total, and "openedMs", the last start that it includes.
#include "kafka/registry/history.h"

#include <string.h>

#include "base/encoding/crc32c.h"
#include "base/encoding/json.h"
#include "base/mem.h"

#define INSTANCE_PATH "/oxbow/instance"
#define RESTORED_PATH "/oxbow/restored"

#define LEAP_WINDOW (1 << 22)
#define LEAP_TICK_MS 10
#define LEAP_SHARE 64 // of the remaining ids, for each of the leap's two parts
#define LEAP_SHRUNK_MIN 10000

#define PAUSE_MS_MAX 120000 // a running broker writes its metadata every minute
#define UNSEEN_IDS_MIN 1000

// One backup can be restored twice, and neither result knows the other's ids. The clock keeps them apart: a leap lands
// 100 ids further for each second, and starts over after 11 hours, so that 31 bits last for hundreds of leaps.
int32_t history_leap(int32_t highest_id, uint64_t wall_ms)
{
    int32_t share = (INT32_MAX - highest_id) / LEAP_SHARE;
    if (share < LEAP_SHRUNK_MIN)
        return INT32_MAX;
    uint64_t window = (uint64_t)OX_MIN(share, LEAP_WINDOW);
    return highest_id + OX_MIN(share, LEAP_MIN) + (int32_t)(wall_ms / LEAP_TICK_MS % window);
}

// A backup may be older than the node. Its file is then known as a copy by being younger than the cluster.
static bool history_is_copy(const struct history *h, const json_t *home, const char *instance)
{
    if (!h->home.exists)
        return h->file.born_ms > h->instance.stat.created_ms;
    return !ox_json_text_is(home, "instance", instance) || (h->file.id && h->file.id != ox_json_int(home, "file"));
}

// A snapshot that is rolled back looks like a stop that has lasted since it was taken, and a file that is overwritten
// in place looks like a chown. Both are too common for a leap. One id for each second lasts for 68 years of stops.
static int64_t history_count_unseen(struct ox_registry_file file)
{
    uint64_t pause_ms = file.opened_ms - OX_MIN(file.written_ms, file.opened_ms);
    if (!file.id || !file.written_ms || (pause_ms <= PAUSE_MS_MAX && file.changed_ms <= file.written_ms))
        return 0;
    return (int64_t)OX_MIN(UNSEEN_IDS_MIN + pause_ms / 1000, (uint64_t)LEAP_MIN);
}

static enum ox_err history_update_home(struct ox_meta_update *u)
{
    struct history *h = CONTAINER_OF(u, struct history, home);
    json_auto_t *home = ox_json_parse(u->value);
    OX_CLEANUP(ox_str_fini)
    struct ox_str instance = {0};
    ox_str_add(&instance, h->instance.value.data, h->instance.value.len);
    const char *known = ox_json_text_or(home, "topic", ""), *topic = *h->topic ? h->topic : known;
    bool is_same_topic = strcmp(known, topic) == 0;
    bool is_broken = history_is_copy(h, home, ox_str_get(&instance)) || (*known && !is_same_topic);
    json_int_t copied_ms = is_broken ? (json_int_t)ox_wall_ms(u->op.loop) : ox_json_int(home, "copiedMs");
    h->token = (uint64_t)copied_ms + ox_crc32c(0, h->restored.value.data, h->restored.value.len);
    bool is_counted = ox_json_int(home, "openedMs") == (json_int_t)h->file.opened_ms;
    int64_t unseen = *known && !is_counted ? history_count_unseen(h->file) : 0;
    h->unseen_ids = ox_json_int(home, "unseenIds") + unseen;
    if (u->exists && !is_broken && is_same_topic && unseen == 0)
        return OX_OK;
    json_auto_t *now = json_pack("{s:o, s:I, s:s, s:I, s:I, s:I}", "instance", ox_json_string(ox_str_get(&instance)),
                                 "file", (json_int_t)h->file.id, "topic", topic, "copiedMs", copied_ms, "unseenIds",
                                 (json_int_t)h->unseen_ids, "openedMs", (json_int_t)h->file.opened_ms);
    return ox_meta_update_put(u, ox_json_encode(now, 0));
}

static ox_step history_compare(struct ox_seq *s)
{
    struct history *h = CONTAINER_OF(s, struct history, seq);
    const enum ox_err errors[] = {h->instance.op.err, h->restored.op.err};
    for (size_t i = 0; i < OX_COUNT(errors); i++)
        if (errors[i] && errors[i] != OX_E_NOT_FOUND)
            return OX_FINISH(s, errors[i]);
    ox_seq_bind(s, &h->home.op, "registry.history.home");
    ox_meta_update(h->meta, &h->home, OX_REGISTRY_HOME_PATH, history_update_home);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step history_begin(struct ox_seq *s)
{
    struct history *h = CONTAINER_OF(s, struct history, seq);
    ox_seq_fork(s, &h->instance.op, "registry.history.instance");
    ox_meta_get(h->meta, &h->instance, INSTANCE_PATH);
    ox_seq_fork(s, &h->restored.op, "registry.history.restored");
    ox_meta_get(h->meta, &h->restored, RESTORED_PATH);
    return OX_JOIN(s, history_compare);
}

static void history_done(struct ox_seq *s)
{
    struct history *h = CONTAINER_OF(s, struct history, seq);
    ox_buf_unref(&h->instance.value);
    ox_buf_unref(&h->restored.value);
}

void history_read(struct history *h, struct ox_meta *meta, struct ox_registry_file file, const char *topic)
{
    *h = (struct history){.op = h->op, .meta = meta, .file = file, .topic = topic};
    ox_seq_start_op(&h->seq, meta->loop, &h->op, "registry.history", history_begin, history_done);
}
