// topic_room.c - the checks before a creation, cheapest first. Topics are counted only where there is a limit.
#include "broker/catalog/topic_room.h"

#include <string.h>

#include "base/sets/search.h"
#include "broker/catalog/partition_count.h"
#include "broker/core/lifecycle_int.h"
#include "broker/model/internal_topic.h"

#define ROOM_LONG_LIST 256u // a shorter one is read for each creation
#define ROOM_FRESH_NS OX_SEC
#define ROOM_SHARES 16u // a broker gives away one such part of the room before it lists again

static struct ox_topic_room *room_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_topic_room, seq);
}

static ox_step room_refuse(struct ox_topic_room *o, const char *why)
{
    o->why = why;
    return OX_FINISH(&o->seq, OX_E_NOT_ALLOWED);
}

const char *ox_request_partitions_refusal(struct ox_shard *sh, uint64_t partitions)
{
    uint64_t max = sh->config.request_partitions_max;
    if (!max || partitions <= max)
        return NULL;
    ox_log_limit(sh->log, "maxPartitionsPerRequest", max, "wanted=%llu", (unsigned long long)partitions);
    return "The request would create more partitions than maxPartitionsPerRequest allows. Send smaller requests, or "
           "raise that setting.";
}

static ox_step room_reserve(struct ox_seq *s)
{
    struct ox_topic_room *o = room_of(s);
    if (!partition_count_reserve(o->shard, o->partitions, o->name.full))
        return room_refuse(o, "The cluster would have more partitions than maxPartitionsPerCluster allows. Delete "
                              "topics, or raise that setting.");
    o->reserved = o->partitions;
    return OX_FINISH(s, OX_OK);
}

static ox_step room_count_cluster(struct ox_seq *s)
{
    struct ox_topic_room *o = room_of(s);
    if (!o->partitions)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &o->census, "partitions.census");
    partition_count_refresh(o->shard, &o->census);
    return OX_THEN(s, room_reserve);
}

void topic_room_fini(struct ox_shard *sh)
{
    ox_free_ptr(&sh->room.ns);
}

static void room_remember(const struct ox_topic_room *o)
{
    topic_room_fini(o->shard);
    o->shard->room =
        (struct shard_room_part){ox_strdup(o->name.ns), o->list.count, ox_now_ns(o->seq.loop), OX_MAX(o->partitions, 1u)};
}

// A listing for each creation would make filling a namespace quadratic. Near the limit, each still gets its own.
static bool room_take_remembered(const struct ox_topic_room *o)
{
    struct shard_room_part *last = &o->shard->room;
    uint64_t admitted = last->admitted + OX_MAX(o->partitions, 1u);
    if (last->listed < ROOM_LONG_LIST || strcmp(last->ns, o->name.ns) != 0 ||
        ox_now_ns(o->seq.loop) - last->listed_ns >= ROOM_FRESH_NS || last->listed + admitted * ROOM_SHARES > o->max)
        return false;
    last->admitted = admitted;
    return true;
}

static ox_step room_listed(struct ox_seq *s)
{
    struct ox_topic_room *o = room_of(s);
    uint64_t more = OX_MAX(o->partitions, 1u);
    bool room = o->list.count + more <= o->max ||
                (!o->partitions && ox_strings_have(o->list.names, o->list.count, o->name.full));
    if (!room)
        ox_log_limit(o->shard->log, "maxTopicsPerNamespace", o->max, "topic=%s", o->name.full);
    room_remember(o);
    ox_topics_list_fini(&o->list);
    return room ? OX_GOTO(s, room_count_cluster) : room_refuse(o, "Exceed maximum number of topics in namespace.");
}

static ox_step room_scoped(struct ox_seq *s)
{
    struct ox_topic_room *o = room_of(s);
    o->max = scope_base(o->scope.scope)->max_topics;
    scope_put(o->scope.scope);
    if (!o->max || room_take_remembered(o))
        return OX_GOTO(s, room_count_cluster);
    o->list = (struct ox_topics_list){.mode = OX_TOPICS_ALL};
    ox_seq_bind(s, &o->list.op, "topics.list");
    ox_topics_list(o->shard, &o->list, o->name.ns);
    return OX_THEN(s, room_listed);
}

static ox_step room_start(struct ox_seq *s)
{
    struct ox_topic_room *o = room_of(s);
    if (o->by_broker)
        return OX_FINISH(s, OX_OK);
    if (o->partitions && (ox_topic_name_is_internal(&o->name) || (!o->grows && ox_topic_name_is_record_log(&o->name))))
        return room_refuse(o, OX_INTERNAL_TEXT("create or grow"));
    const char *why = ox_request_partitions_refusal(o->shard, o->partitions);
    if (why)
        return room_refuse(o, why);
    if (ox_topic_name_is_system(&o->name))
        return OX_GOTO(s, room_count_cluster);
    o->scope.system = true; // the namespace's own policies are enough
    ox_seq_bind(s, &o->scope.op, "policies.get");
    scope_get(o->shard, &o->scope, o->name.ns);
    return OX_THEN(s, room_scoped);
}

static void room_done(struct ox_seq *s)
{
    struct ox_topic_room *o = room_of(s);
    ox_topic_name_fini(&o->name);
}

void ox_topic_room(struct ox_shard *sh, struct ox_topic_room *o, const struct ox_topic_name *name)
{
    o->shard = sh;
    o->why = NULL;
    ox_topic_name_copy(&o->name, name);
    ox_seq_start_op(&o->seq, sh->loop, &o->op, "topic.room", room_start, room_done);
}

void ox_topic_room_release(struct ox_topic_room *room, bool created)
{
    if (room->reserved)
        partition_count_settle(room->shard, room->reserved, created);
    room->reserved = 0;
}

// ---- a topic that is loading

struct admission {
    struct ox_topic_room room;
    struct ox_meta_get node;
    struct ox_topic *topic;
    struct ox_op *op;
};

static void admission_done(struct ox_op *op)
{
    struct admission *a = CONTAINER_OF(op, struct admission, room.op);
    if (op->err == OX_E_NOT_ALLOWED)
        ox_topic_load_explain(a->topic, a->room.why);
    ox_op_finish(a->op, op->err);
    ox_free(a);
}

// A load may create a counted partition of an internal topic, or a __change_events without partitions. For any caller,
// the result is the empty log that the broker would create itself.
static bool admission_is_reserved(const struct ox_topic *t)
{
    if (t->name.partition < 0)
        return ox_topic_name_is_state_log(&t->name);
    return ox_topic_name_is_internal(&t->name) && !t->impl->partitions;
}

// A topic that exists always loads, which spares a listing of its namespace.
// Stored by earlier releases: topics that no client could create today. They can still be read and deleted.
static void admission_found(struct ox_op *op)
{
    struct admission *a = CONTAINER_OF(op, struct admission, node.op);
    struct ox_topic *t = a->topic;
    ox_buf_unref(&a->node.value);
    if (op->err == OX_E_NOT_FOUND && !admission_is_reserved(t)) {
        ox_op_init(&a->room.op, t->shard->loop, admission_done, "topic.room");
        ox_topic_room(t->shard, &a->room, &t->name);
        return;
    }
    if (op->err == OX_E_NOT_FOUND)
        ox_topic_load_explain(t, OX_INTERNAL_TEXT("create"));
    ox_op_finish(a->op, op->err == OX_E_NOT_FOUND ? OX_E_NOT_ALLOWED : op->err);
    ox_free(a);
}

static void admission_start(struct ox_topic *t, struct ox_op *op)
{
    if (!admission_is_reserved(t) && !t->policies.max_topics)
        return;
    struct admission *a = ox_malloc(sizeof *a);
    *a = (struct admission){.topic = t, .op = op};
    ox_op_begin(op);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_log_path(&t->name);
    ox_op_init(&a->node.op, t->shard->loop, admission_found, "topic.exists");
    ox_meta_get(t->shard->meta, &a->node, path);
}

const struct ox_topic_hooks topic_room_hooks = {.rank = OX_RANK_ROOM, .admit = admission_start};
