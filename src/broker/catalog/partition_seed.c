// partition_seed.c - making partitions by their nodes alone: look what is there, read the subscriptions, write all that is missing and the count.
#include "broker/catalog/partition_seed.h"

#include <jansson.h>
#include <string.h>

#include "base/mem.h"
#include "broker/catalog/intent.h"
#include "broker/core/topic_int.h"
#include "broker/subscription/subscription_int.h"
#include "metastore/settle.h"
#include "mledger/format/record.h"
#include "wire/mldata.h"

#define SEED_STEPS_MAX 1000u                            // of one transaction
#define SEED_BYTES_MAX (OX_META_PORTABLE_BYTES_MAX / 2) // of its paths and values; the rest is for framing and chroot
#define SEED_LOOKS_MAX 128u                             // listings in flight
#define SEED_ARENA_BYTES (8u * 1024 * 1024)             // one cursor's node, unpacked

static ox_step seed_look(struct ox_seq *s);
static ox_step seed_read(struct ox_seq *s);
static ox_step seed_check_empty(struct ox_seq *s);
static ox_step seed_unload(struct ox_seq *s);
static ox_step seed_write(struct ox_seq *s);

static struct ox_seed *seed_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_seed, seq);
}

static char *seed_log_path(const struct ox_seed *e, uint32_t part)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_partition_name(&name, e->name, part);
    return ox_topic_name_log_path(&name);
}

// ---- what is there

static bool seed_knows(const struct ox_seed *e, const char *node)
{
    for (size_t i = 0; i < e->subscription_count; i++)
        if (!strcmp(e->subscriptions[i].node, node))
            return true;
    return false;
}

static void seed_note(struct ox_seed *e, const char *node)
{
    if (cursor_is_internal(node) || seed_knows(e, node))
        return;
    *OX_APPEND(e->subscriptions, e->subscription_count, e->subscription_cap) =
        (struct seed_subscription){.node = ox_strdup(node), .part = e->at};
}

static void seed_take_listing(struct ox_seed *e, struct ox_meta_children *children)
{
    struct seed_part *part = &e->parts[e->at];
    part->exists = !children->op.err;
    for (size_t i = 0; i < children->count; i++) {
        if (e->at < e->old)
            seed_note(e, children->names[i]);
        else
            ox_kv_set(&part->have, children->names[i], "");
    }
    ox_meta_names_free(children->names, children->count);
}

static ox_step seed_looked(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    enum ox_err err = OX_OK;
    for (uint32_t i = 0; i < e->look_count; i++, e->at++) {
        struct ox_meta_children *children = &e->looks[i];
        if (children->op.err && children->op.err != OX_E_NOT_FOUND)
            err = children->op.err;
        seed_take_listing(e, children);
    }
    ox_free(e->looks);
    return err ? OX_FINISH(s, err) : OX_GOTO(s, seed_look);
}

// Lists the subscriptions of the next batch of partitions in one round trip.
static ox_step seed_look(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    uint32_t end = e->gathered ? e->old : e->count;
    if (e->name->domain != OX_DOMAIN_PERSISTENT || e->at == end) {
        e->at = 0;
        e->sub_at = e->known;
        return OX_GOTO(s, seed_read);
    }
    e->look_count = OX_MIN(end - e->at, SEED_LOOKS_MAX);
    e->looks = ox_calloc(e->look_count, sizeof *e->looks);
    for (uint32_t i = 0; i < e->look_count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *path = seed_log_path(e, e->at + i);
        ox_seq_fork(s, &e->looks[i].op, "partitions.look");
        ox_meta_children(e->shard->meta, &e->looks[i], path);
    }
    return OX_JOIN(s, seed_looked);
}

// ---- what a new subscription's node says

// At the beginning of a log without ledgers, with the user's properties of the other one.
static struct ox_buf seed_cursor(const struct ox_seed *e, const Mldata__ManagedCursorInfo *from)
{
    Mldata__ManagedCursorInfo info = MLDATA__MANAGED_CURSOR_INFO__INIT;
    info.cursors_ledger_id = -1;
    info.has_mark_delete_ledger_id = info.has_mark_delete_entry_id = info.has_last_active = 1;
    info.mark_delete_ledger_id = info.mark_delete_entry_id = -1;
    info.last_active = (int64_t)ox_wall_ms(e->shard->loop);
    OX_CLEANUP(ox_free_ptr)
    void *properties = ox_calloc(from->n_cursor_properties + 1, sizeof *info.cursor_properties);
    info.cursor_properties = properties;
    for (size_t i = 0; i < from->n_cursor_properties; i++)
        if (!ox_cursor_key_is_reserved(from->cursor_properties[i]->name))
            info.cursor_properties[info.n_cursor_properties++] = from->cursor_properties[i];
    return ox_cursor_encode(&info, OX_RECORD_PLAIN);
}

static void seed_forget(struct ox_seed *e, size_t i)
{
    ox_free(e->subscriptions[i].node);
    ox_buf_unref(&e->subscriptions[i].value);
    e->subscriptions[i] = e->subscriptions[--e->subscription_count];
}

static ox_step seed_read_got(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    struct ox_arena arena;
    Mldata__ManagedCursorInfo *info = NULL;
    if (s->err == OX_E_NOT_FOUND) { // unsubscribed meanwhile
        seed_forget(e, e->sub_at);
        return OX_GOTO(s, seed_read);
    }
    if (s->err)
        return OX_FINISH(s, s->err);
    ox_arena_init(&arena, SEED_ARENA_BYTES);
    enum ox_err err = ox_cursor_decode(&arena, e->get.value, &info, NULL);
    if (!err)
        e->subscriptions[e->sub_at++].value = seed_cursor(e, info);
    ox_arena_fini(&arena);
    ox_buf_unref(&e->get.value);
    return err ? OX_FINISH(s, err) : OX_GOTO(s, seed_read);
}

// All subscriptions that were found; then they are looked for once more, since looking takes a while.
static ox_step seed_read(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    if (e->sub_at < e->subscription_count) {
        const struct seed_subscription *sub = &e->subscriptions[e->sub_at];
        OX_CLEANUP(ox_free_ptr)
        char *log = seed_log_path(e, sub->part);
        ox_seq_bind(s, &e->get.op, "partitions.subscription");
        ox_meta_getf(e->shard->meta, &e->get, "%s/%s", log, sub->node);
        return OX_WAIT(s, seed_read_got);
    }
    bool again = !e->gathered || e->subscription_count > e->known;
    e->gathered = true;
    e->known = e->subscription_count;
    if (again && e->old)
        return OX_GOTO(s, seed_look);
    return !e->takes_over && ox_partitions_have_kafka_id(e->node) ? OX_GOTO(s, seed_check_empty) : OX_GOTO(s, seed_unload);
}

// ---- the new partitions of a Kafka topic start empty: its retention would delete the messages of a topic that it takes over

#define TAKEN "a non-partitioned topic with the name of a new partition (TOPIC-partition-N) may hold messages: "
static const char taken_without_a_topic[] =
    TAKEN "find it with `oxbowctl topics list public/default`, read what you need, and `oxbowctl topics delete` it";
// A topic beyond the count cannot be loaded, so it can be neither read nor deleted.
static const char taken_beyond_the_count[] =
    TAKEN "to make it that partition, with its messages, run `oxbowctl topics update-partitioned-topic`";

// The metadata does not count the entries of an open ledger, so only a log without ledgers is known to be empty.
static bool record_may_have_entries(struct ox_buf node)
{
    struct ox_record *record = ox_record_new();
    bool found = ox_record_decode(record, node) != OX_OK || ox_record_count(record) > 0;
    ox_record_free(record);
    return found;
}

// If a concurrent request has added the partition, the messages are the topic's own.
static ox_step seed_refuse(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    if (!s->err)
        ox_buf_unref(&e->get.value);
    if ((s->err ? OX_META_ABSENT : e->get.stat.version) != e->expected)
        return OX_FINISH(s, OX_E_BAD_VERSION);
    e->why = e->old ? taken_beyond_the_count : taken_without_a_topic;
    ox_warn(e->shard->log, "partitions.name_taken", "topic=%s-partition-%u hint=" OX_LOG_Q, e->name->full,
            (unsigned)e->at, e->why);
    return OX_FINISH(s, OX_E_NOT_ALLOWED);
}

static ox_step seed_record_got(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    bool taken = !s->err && record_may_have_entries(e->get.value);
    if (!s->err)
        ox_buf_unref(&e->get.value);
    if (!taken) {
        e->at++;
        return OX_GOTO(s, seed_check_empty);
    }
    ox_seq_bind(s, &e->get.op, "partitions.recheck");
    ox_meta_get(e->shard->meta, &e->get, e->path);
    return OX_WAIT(s, seed_refuse);
}

static ox_step seed_check_empty(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    e->at = OX_MAX(e->at, e->old);
    while (e->at < e->count && !e->parts[e->at].exists)
        e->at++;
    if (e->at == e->count) {
        e->at = 0;
        return OX_GOTO(s, seed_unload);
    }
    OX_CLEANUP(ox_free_ptr)
    char *path = seed_log_path(e, e->at);
    ox_seq_bind(s, &e->get.op, "partitions.record");
    ox_meta_get(e->shard->meta, &e->get, path);
    return OX_WAIT(s, seed_record_got);
}

// ---- writing

static ox_step seed_unload_elsewhere(struct ox_seed *e, uint32_t part)
{
    struct ox_topic_name name;
    ox_partition_name(&name, e->name, part);
    ox_seq_bind(&e->seq, &e->peers.op, "partitions.unload.peers");
    ox_peer_call_all(e->shard, &e->peers, "unload-topic", json_pack("{s:s}", "topic", name.full));
    ox_topic_name_fini(&name);
    return OX_THEN(&e->seq, seed_unload);
}

// The estimate ignores the nodes that exist, so that a repetition ends the intent of an interrupted attempt.
static bool seed_may_need_transactions(const struct ox_seed *e)
{
    OX_CLEANUP(ox_free_ptr)
    char *log = seed_log_path(e, e->count);
    uint64_t parts = e->count > e->old ? e->count - e->old : e->count;
    uint64_t bytes = strlen(log);
    for (size_t i = 0; i < e->subscription_count; i++)
        bytes += strlen(log) + 1 + strlen(e->subscriptions[i].node) + e->subscriptions[i].value.len;
    return parts * (1 + e->subscription_count) >= SEED_STEPS_MAX || parts * bytes + e->node.len > SEED_BYTES_MAX / 2;
}

static ox_step seed_begin(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    if (e->name->domain != OX_DOMAIN_PERSISTENT || !seed_may_need_transactions(e))
        return OX_GOTO(s, seed_write);
    ox_seq_bind(s, &e->step, "partitions.intent");
    ox_intent_begin(e->shard, &e->step, &e->intent, "the creation of partitions for %s", e->name->full);
    return OX_THEN(s, seed_write);
}

// A plain topic of a new partition's name may be loaded: it would not see the subscriptions that are made behind its back.
static ox_step seed_unload(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    e->at = OX_MAX(e->at, e->old);
    for (; e->at < e->count && e->subscription_count; e->at++) {
        struct ox_topic_name name;
        if (!e->parts[e->at].exists)
            continue;
        ox_partition_name(&name, e->name, e->at);
        struct ox_topic *t = ox_topic_find(e->shard, name.full);
        ox_topic_name_fini(&name);
        if (!t && ox_peers_exist(e->shard))
            return seed_unload_elsewhere(e, e->at++);
        if (!t)
            continue;
        ox_seq_bind(s, &e->step, "partitions.unload");
        topic_close(t, &e->step);
        return OX_THEN(s, seed_unload);
    }
    e->at = 0;
    e->sub_at = 0;
    return OX_GOTO(s, seed_begin);
}

// Returns false if the transaction is full. A step that is too large by itself is left for the store to judge.
static bool seed_add(struct ox_seed *e, char *take_path, struct ox_buf take_value, int64_t expected)
{
    size_t bytes = e->step_bytes + strlen(take_path) + take_value.len;
    if (e->step_count == SEED_STEPS_MAX || (e->step_count > 0 && bytes > SEED_BYTES_MAX)) {
        ox_free(take_path);
        ox_buf_unref(&take_value);
        return false;
    }
    e->step_bytes = bytes;
    e->steps[e->step_count++] =
        (struct ox_meta_step){.kind = OX_META_PUT, .path = take_path, .value = take_value, .expected = expected};
    return true;
}

static bool seed_add_subscription(struct ox_seed *e, const char *log, const struct seed_subscription *sub)
{
    return ox_kv_find(&e->parts[e->at].have, sub->node) ||
           seed_add(e, ox_asprintf("%s/%s", log, sub->node), ox_buf_ref(sub->value), OX_META_ABSENT);
}

// As much of the partition as fits; true if all of it.
static bool seed_add_part(struct ox_seed *e)
{
    struct seed_part *part = &e->parts[e->at];
    if (e->at < e->old && part->exists)
        return true;
    OX_CLEANUP(ox_free_ptr)
    char *log = seed_log_path(e, e->at);
    if (!part->exists && !part->begun && !seed_add(e, ox_strdup(log), ox_buf_empty(), OX_META_ABSENT))
        return false;
    part->begun = true;
    while (e->sub_at < e->subscription_count && seed_add_subscription(e, log, &e->subscriptions[e->sub_at]))
        e->sub_at++;
    return e->sub_at == e->subscription_count;
}

static void seed_steps_free(struct ox_seed *e)
{
    for (size_t i = 0; i < e->step_count; i++) {
        ox_free((char *)(uintptr_t)e->steps[i].path);
        ox_buf_unref(&e->steps[i].value);
    }
    ox_free(e->steps);
    e->steps = NULL;
    e->step_count = e->step_bytes = 0;
}

static ox_step seed_written(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    bool last = e->at > e->count;
    seed_steps_free(e);
    if (s->err || last)
        return OX_FINISH(s, s->err);
    OX_CRASHPOINT(s->loop, "partitions.after_part");
    return OX_GOTO(s, seed_write);
}

static ox_step seed_write(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    e->steps = ox_calloc(SEED_STEPS_MAX, sizeof *e->steps);
    bool persistent = e->name->domain == OX_DOMAIN_PERSISTENT;
    for (e->at = persistent ? e->at : e->count; e->at < e->count && seed_add_part(e); e->at++)
        e->sub_at = 0;
    if (e->at == e->count && seed_add(e, ox_strdup(e->path), ox_partitions_encode(e->node, e->count, false), e->expected))
        e->at++;
    e->multi.steps = e->steps;
    e->multi.count = e->step_count;
    ox_seq_bind(s, &e->multi.op, "partitions.put");
    ox_meta_multi_settled(e->shard->meta, &e->multi);
    return OX_WAIT(s, seed_written);
}

static void seed_done(struct ox_seq *s)
{
    struct ox_seed *e = seed_of(s);
    ox_intent_end(&e->intent, s->err ? OX_INTENT_PARTIAL : OX_INTENT_WHOLE);
    for (uint32_t i = 0; i < e->count; i++)
        ox_kv_fini(&e->parts[i].have);
    ox_free(e->parts);
    while (e->subscription_count)
        seed_forget(e, e->subscription_count - 1);
    ox_free(e->subscriptions);
}

void partition_seed(struct ox_seed *e)
{
    e->parts = ox_calloc(e->count, sizeof *e->parts);
    ox_seq_start_op(&e->seq, e->shard->loop, &e->op, "partitions.seed", seed_look, seed_done);
}
