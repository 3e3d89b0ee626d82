// partitions.c - partitioned topics: reading the count, making, growing, deleting.
#include "broker/catalog/partitions.h"

#include <jansson.h>
#include <string.h>

#include "base/mem.h"
#include "broker/catalog/coordinators.h"
#include "broker/catalog/intent_int.h"
#include "broker/catalog/partition_count.h"
#include "broker/catalog/partition_seed.h"
#include "broker/core/grants.h"
#include "broker/core/guard.h"
#include "broker/core/refusal.h"
#include "broker/core/topic_int.h"
#include "broker/format/policy_event.h"
#include "broker/format/protection.h"
#include "broker/model/internal_topic.h"
#include "broker/policy/tier.h"
#include "broker/policy/topic_policies.h"
#include "broker/schema/schemas.h"
#include "broker/trash/trash.h"
#include "metastore/settle.h"

#define CHECKS_A_TURN 128U // partitions, before a deletion

void ox_partition_name(struct ox_topic_name *ret, const struct ox_topic_name *base, uint32_t i)
{
    *ret = (struct ox_topic_name){.domain = base->domain,
                                  .full = ox_asprintf("%s-partition-%u", base->full, (unsigned)i),
                                  .tenant = ox_strdup(base->tenant),
                                  .cluster = base->cluster ? ox_strdup(base->cluster) : NULL,
                                  .ns = ox_strdup(base->ns),
                                  .local = ox_asprintf("%s-partition-%u", base->local, (unsigned)i),
                                  .partition = (int32_t)i};
}

// ---- how many

static ox_step get_plain(struct ox_seq *s);

static struct ox_partitions_get *get_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_partitions_get, seq);
}

// Of a partition's own name: 0 if it is counted, or is a plain topic that looks like one.
static enum ox_err get_answer(struct ox_partitions_get *p)
{
    uint32_t count;
    bool deleted;
    enum ox_err err = ox_partitions_decode(p->get.value, &count, &deleted);
    p->of_kafka = p->name.partition < 0 && ox_partitions_have_kafka_id(p->get.value);
    ox_buf_unref(&p->get.value);
    if (err)
        return err;
    if (deleted || (p->name.partition >= 0 && count && (uint32_t)p->name.partition >= count))
        return OX_E_TOPIC_NOT_FOUND;
    p->partitions = p->name.partition >= 0 ? 0 : count;
    return OX_OK;
}

static ox_step get_got(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return OX_GOTO(s, get_plain);
    return OX_FINISH(s, s->err ? s->err : get_answer(p));
}

static ox_step get_node(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    ox_seq_bind(s, &p->get.op, "partitions.get");
    ox_meta_get_cached(p->shard->meta, &p->get, p->path);
    return OX_WAIT(s, get_got);
}

static bool get_is_loaded(const struct ox_partitions_get *p)
{
    const struct ox_topic *t = ox_topic_find(p->shard, p->name.full);
    return t && t->state == OX_TOPIC_OPEN;
}

static ox_step get_namespace_got(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    if (s->err || (p->shard->meta->session == OX_META_DISCONNECTED && get_is_loaded(p)))
        return OX_FINISH(s, s->err);
    return OX_GOTO(s, get_node);
}

static ox_step get_start(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    ox_seq_bind(s, &p->ns.op, "namespace.get");
    ox_namespace_get(p->shard, &p->ns, p->name.ns);
    return OX_WAIT(s, get_namespace_got);
}

static ox_step get_put(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    ox_topic_room_release(&p->room, !s->err);
    p->is_created = !s->err;
    if (s->err == OX_E_BAD_VERSION)
        return OX_GOTO(s, get_node);
    return OX_FINISH(s, s->err);
}

static ox_step get_room_got(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    struct ox_buf value = ox_partitions_encode(ox_buf_empty(), p->partitions, false);
    ox_seq_bind(&p->seq, &p->put.op, "partitions.put");
    ox_meta_put_settled(p->shard->meta, &p->put, p->path, value, OX_META_ABSENT, 0);
    ox_buf_unref(&value);
    return OX_WAIT(&p->seq, get_put);
}

// Pulsar never partitions these automatically: a client has one for each partition of the topic that it consumes.
static bool name_is_dead_letter_or_retry(const struct ox_topic_name *name)
{
    const char *last = strrchr(name->local, '-');
    return last && (strcmp(last, "-DLQ") == 0 || strcmp(last, "-RETRY") == 0);
}

static ox_step get_uncached_got(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    if (s->err != OX_E_NOT_FOUND)
        return get_got(s);
    p->why = OX_LONE_PARTITION_TEXT;
    return OX_FINISH(s, OX_E_TOPIC_NOT_FOUND);
}

// A partition is never created without its topic. The cache may not show one that another broker has just created.
static ox_step get_uncached(struct ox_partitions_get *p)
{
    ox_seq_bind(&p->seq, &p->get.op, "partitions.get");
    ox_meta_get(p->shard->meta, &p->get, p->path);
    return OX_WAIT(&p->seq, get_uncached_got);
}

// Nowhere: made, if that is wanted and allowed. Its partitions are made by their first users.
static ox_step get_make(struct ox_partitions_get *p)
{
    const struct ox_namespace_policies *ns = &p->ns.policies;
    const struct ox_broker_config *c = &p->shard->config;
    bool own = ns->auto_topic_creation >= 0;
    bool allowed = own ? ns->auto_topic_creation == 1 : c->auto_topic_creation;
    allowed |= p->shard->owners.guest && ox_topic_name_is_snapshots(&p->name); // the other brokers are its clients
    allowed |= policy_events_is_log(&p->name); // so are the replicators of global policies
    if (!p->create || !allowed || ox_guard_reserves(p->shard, &p->name))
        return OX_FINISH(&p->seq, OX_E_TOPIC_NOT_FOUND);
    if (p->name.partition >= 0)
        return get_uncached(p);
    bool partitioned = own ? ns->auto_topic_partitioned : c->auto_topic_partitioned;
    if (!partitioned || name_is_dead_letter_or_retry(&p->name) || policy_events_is_log(&p->name))
        return OX_FINISH(&p->seq, OX_OK);
    uint32_t count = own ? ns->default_partitions : c->default_partitions;
    p->partitions = count && count <= OX_PARTITIONS_MAX ? count : 1;
    p->room.partitions = p->partitions;
    ox_seq_bind(&p->seq, &p->room.op, "topic.room");
    ox_topic_room(p->shard, &p->room, &p->name);
    return OX_THEN(&p->seq, get_room_got);
}

static ox_step get_plain_got(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return get_make(p);
    if (!s->err)
        ox_buf_unref(&p->get.value);
    return OX_FINISH(s, s->err);
}

static ox_step get_owner_asked(struct ox_seq *s)
{
    return s->err == OX_E_TOPIC_NOT_FOUND || s->err == OX_E_EXISTS ? get_make(get_of(s)) : OX_FINISH(s, s->err);
}

static ox_step get_ask_owner(struct ox_partitions_get *p)
{
    ox_seq_bind(&p->seq, &p->owner.op, "partitions.owner");
    ox_peer_call_owner(p->shard, &p->owner, &p->name, "find-topic", json_pack("{s:s}", "topic", p->name.full));
    return OX_WAIT(&p->seq, get_owner_asked);
}

static ox_step get_pulsar_asked(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    if (s->err == OX_E_EXISTS)
        return get_ask_owner(p);
    json_decref(p->owner.result);
    if (!s->err && p->owner.status == 404)
        return get_make(p);
    return OX_FINISH(s, !s->err && p->owner.status == 200 ? OX_OK : OX_E_TOPIC_FENCED);
}

// A non-persistent topic exists while its owner has it loaded.
static ox_step get_non_persistent(struct ox_partitions_get *p)
{
    if (!ox_pulsar_may_serve(p->shard, &p->name))
        return ox_owner_check(&p->shard->owners, &p->name).state == OX_OWNER_REMOTE ? get_ask_owner(p) : get_make(p);
    ox_seq_bind(&p->seq, &p->owner.op, "partitions.pulsar");
    ox_peer_call_pulsar(p->shard, &p->owner, &p->name, "GET", "/partitions?checkAllowAutoCreation=false");
    return OX_WAIT(&p->seq, get_pulsar_asked);
}

// Not a partitioned topic: is there a plain one?
static ox_step get_plain(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    if (get_is_loaded(p))
        return OX_FINISH(s, OX_OK);
    if (p->name.domain == OX_DOMAIN_NON_PERSISTENT)
        return get_non_persistent(p);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_log_path(&p->name);
    ox_seq_bind(s, &p->get.op, "partitions.plain");
    ox_meta_get(p->shard->meta, &p->get, path);
    return OX_WAIT(s, get_plain_got);
}

static void get_done(struct ox_seq *s)
{
    struct ox_partitions_get *p = get_of(s);
    p->why = p->why ? p->why : p->room.why;
    ox_free(p->path);
    ox_topic_name_fini(&p->name);
}

void ox_partitions_get(struct ox_shard *sh, struct ox_partitions_get *p, const struct ox_topic_name *name)
{
    p->shard = sh;
    p->partitions = 0;
    p->of_kafka = p->is_created = false;
    p->why = NULL;
    p->room = (struct ox_topic_room){0};
    ox_topic_name_copy(&p->name, name);
    p->path = ox_topic_name_partitions_path(name);
    ox_seq_start_op(&p->seq, sh->loop, &p->op, "partitions.get", get_start, get_done);
}

// ---- making

static struct ox_partitions_create *create_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_partitions_create, seq);
}

static ox_step create_seeded(struct ox_seq *s)
{
    return OX_FINISH(s, s->err == OX_E_BAD_VERSION ? OX_E_EXISTS : s->err);
}

static ox_step create_seed(struct ox_partitions_create *p)
{
    p->seed = ox_malloc(sizeof *p->seed);
    *p->seed = (struct ox_seed){
        .shard = p->shard, .name = &p->name, .path = p->path, .count = p->partitions, .expected = OX_META_ABSENT, .node = p->node};
    ox_seq_bind(&p->seq, &p->seed->op, "partitions.seed");
    partition_seed(p->seed);
    return OX_WAIT(&p->seq, create_seeded);
}

static ox_step create_plain_got(struct ox_seq *s)
{
    struct ox_partitions_create *p = create_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return create_seed(p);
    if (!s->err)
        ox_buf_unref(&p->get.value);
    return OX_FINISH(s, s->err ? s->err : OX_E_EXISTS);
}

static ox_step create_node_got(struct ox_seq *s)
{
    struct ox_partitions_create *p = create_of(s);
    if (!s->err)
        ox_buf_unref(&p->get.value);
    if (s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err ? s->err : OX_E_EXISTS);
    if (p->name.domain == OX_DOMAIN_NON_PERSISTENT)
        return ox_topic_find(p->shard, p->name.full) ? OX_FINISH(s, OX_E_EXISTS) : create_seed(p);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_log_path(&p->name);
    ox_seq_bind(s, &p->get.op, "partitions.plain");
    ox_meta_get(p->shard->meta, &p->get, path);
    return OX_WAIT(s, create_plain_got);
}

static ox_step create_room_got(struct ox_seq *s)
{
    struct ox_partitions_create *p = create_of(s);
    ox_seq_bind(s, &p->get.op, "partitions.get");
    ox_meta_get(p->shard->meta, &p->get, p->path);
    return OX_WAIT(s, create_node_got);
}

static ox_step create_namespace_got(struct ox_seq *s)
{
    struct ox_partitions_create *p = create_of(s);
    p->room.partitions = p->partitions;
    ox_seq_bind(s, &p->room.op, "topic.room");
    ox_topic_room(p->shard, &p->room, &p->name);
    return OX_THEN(s, create_room_got);
}

static ox_step create_start(struct ox_seq *s)
{
    struct ox_partitions_create *p = create_of(s);
    if (p->partitions == 0 || p->partitions > OX_PARTITIONS_MAX || p->name.partition >= 0 || policy_events_is_log(&p->name))
        return OX_FINISH(s, OX_E_INVALID);
    ox_seq_bind(s, &p->ns.op, "namespace.get");
    ox_namespace_get(p->shard, &p->ns, p->name.ns);
    return OX_THEN(s, create_namespace_got);
}

static void create_done(struct ox_seq *s)
{
    struct ox_partitions_create *p = create_of(s);
    p->why = p->seed && p->seed->why ? p->seed->why : p->room.why;
    ox_topic_room_release(&p->room, !s->err);
    ox_free(p->seed);
    ox_free(p->path);
    ox_topic_name_fini(&p->name);
}

void ox_partitions_create(struct ox_shard *sh, struct ox_partitions_create *p, const struct ox_topic_name *name)
{
    p->shard = sh;
    p->seed = NULL;
    p->room = (struct ox_topic_room){.by_broker = p->by_broker};
    ox_topic_name_copy(&p->name, name);
    p->path = ox_topic_name_partitions_path(name);
    ox_seq_start_op(&p->seq, sh->loop, &p->op, "partitions.create", create_start, create_done);
}

// ---- growing

static struct ox_partitions_update *update_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_partitions_update, seq);
}

static ox_step update_fail(struct ox_partitions_update *p, enum ox_err err, const char *why)
{
    p->why = why;
    return OX_FINISH(&p->seq, err);
}

// Keys map by the new count even if no new partition is ever used, so a restore must find it in an old one's ledger.
static void update_tell_loaded(const struct ox_partitions_update *p)
{
    for (uint32_t i = 0; i < p->had; i++) {
        const struct ox_topic *t = ox_topic_find_partition(p->shard, &p->name, i);
        if (t && t->state == OX_TOPIC_OPEN && t->ml)
            ox_mledger_note_partitions(t->ml, p->partitions);
    }
}

static ox_step update_seeded(struct ox_seq *s)
{
    if (s->err == OX_OK)
        update_tell_loaded(update_of(s));
    if (s->err == OX_E_BAD_VERSION)
        return update_fail(update_of(s), OX_E_BUSY, "the topic was modified concurrently: try again");
    update_of(s)->why = update_of(s)->seed->why;
    return OX_FINISH(s, s->err);
}

static ox_step update_seed(struct ox_partitions_update *p)
{
    p->seed = ox_malloc(sizeof *p->seed);
    *p->seed = (struct ox_seed){.shard = p->shard,
                                .name = &p->name,
                                .path = p->path,
                                .old = p->had,
                                .count = p->partitions ? p->partitions : p->had,
                                .expected = p->get.stat.version,
                                .node = p->get.value,
                                .takes_over = p->takes_over};
    ox_seq_bind(&p->seq, &p->seed->op, "partitions.seed");
    partition_seed(p->seed);
    return OX_WAIT(&p->seq, update_seeded);
}

static ox_step update_roomed(struct ox_seq *s)
{
    struct ox_partitions_update *p = update_of(s);
    if (s->err)
        return update_fail(p, s->err, p->room.why);
    return update_seed(p);
}

static ox_step update_room(struct ox_partitions_update *p)
{
    p->room.partitions = p->partitions - p->had;
    p->room.grows = true;
    ox_seq_bind(&p->seq, &p->room.op, "topic.room");
    ox_topic_room(p->shard, &p->room, &p->name);
    return OX_WAIT(&p->seq, update_roomed);
}

static ox_step update_got(struct ox_seq *s)
{
    struct ox_partitions_update *p = update_of(s);
    bool deleted = false;
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_E_TOPIC_NOT_FOUND : s->err);
    enum ox_err err = ox_partitions_decode(p->get.value, &p->had, &deleted);
    if (err)
        return OX_FINISH(s, err);
    if (deleted)
        return update_fail(p, OX_E_TOPIC_NOT_FOUND, "the topic is being deleted");
    if (p->partitions && p->partitions < p->had)
        return update_fail(p, OX_E_INVALID, "the number of partitions cannot be less than the current number");
    if (p->partitions > p->had && !p->by_mirror && ox_partitions_mark(p->get.value).read_only)
        return update_fail(p, OX_E_NOT_ALLOWED, OX_MIRRORED_TEXT);
    if (p->partitions > p->had && ox_guard_keeps(p->shard, &p->name, p->get.value))
        return update_fail(p, OX_E_NOT_ALLOWED, OX_GUARDED_SHAPE_TEXT);
    return p->partitions > p->had ? update_room(p) : update_seed(p);
}

static ox_step update_namespace_got(struct ox_seq *s)
{
    struct ox_partitions_update *p = update_of(s);
    ox_seq_bind(s, &p->get.op, "partitions.get");
    ox_meta_get(p->shard->meta, &p->get, p->path);
    return OX_WAIT(s, update_got);
}

static ox_step update_start(struct ox_seq *s)
{
    struct ox_partitions_update *p = update_of(s);
    if (p->partitions > OX_PARTITIONS_MAX || p->name.partition >= 0)
        return update_fail(p, OX_E_INVALID,
                           "the number of partitions exceeds the limit, or the topic name is that of a partition");
    if (p->partitions && policy_events_is_log(&p->name))
        return update_fail(p, OX_E_INVALID,
                           "the partition count of __change_events cannot change, because it determines where each "
                           "topic's policies are stored");
    ox_seq_bind(s, &p->ns.op, "namespace.get");
    ox_namespace_get(p->shard, &p->ns, p->name.ns);
    return OX_THEN(s, update_namespace_got);
}

static void update_done(struct ox_seq *s)
{
    struct ox_partitions_update *p = update_of(s);
    if (s->err)
        ox_warn(p->shard->log, "partitions.update.failed", "topic=%s had=%u wanted=%u step=%s error=%s", p->name.full,
                (unsigned)p->had, (unsigned)p->partitions, s->step, ox_err_name(s->err));
    ox_topic_room_release(&p->room, !s->err);
    ox_free(p->seed);
    ox_buf_unref(&p->get.value);
    ox_free(p->path);
    ox_topic_name_fini(&p->name);
}

void ox_partitions_update(struct ox_shard *sh, struct ox_partitions_update *p, const struct ox_topic_name *name)
{
    p->shard = sh;
    p->seed = NULL;
    p->get.value = ox_buf_empty();
    p->why = NULL;
    p->had = 0;
    p->room = (struct ox_topic_room){.by_broker = p->by_broker};
    ox_topic_name_copy(&p->name, name);
    p->path = ox_topic_name_partitions_path(name);
    ox_seq_start_op(&p->seq, sh->loop, &p->op, "partitions.update", update_start, update_done);
}

// ---- deleting

static ox_step delete_part(struct ox_seq *s);
static ox_step delete_policies(struct ox_seq *s);
static ox_step delete_check(struct ox_partitions_delete *p);

static struct ox_partitions_delete *delete_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_partitions_delete, seq);
}

// While the intent says that the deletion is decided, the brokers may finish it, so the caller must not hear a refusal.
static ox_step delete_withdrawn(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    bool may_go_on = s->err && p->intent && p->intent->record.deletion.decided;
    return OX_FINISH(s, may_go_on ? OX_E_UNKNOWN_OUTCOME : p->err);
}

// Only the deletion of inactive topics sets `only_empty`.
static int delete_purpose(const struct ox_partitions_delete *p)
{
    return p->only_empty ? OX_META_HOUSEKEEPING : 0;
}

// Removing the mark is no housekeeping: if that write is lost, a topic that is in use stays marked.
static ox_step delete_mark(struct ox_partitions_delete *p, bool deleted, ox_step_fn next, const char *step)
{
    struct ox_buf value = ox_partitions_encode(p->get.value, p->count, deleted);
    ox_seq_bind(&p->seq, &p->put.op, "partitions.mark");
    ox_meta_put_settled(p->shard->meta, &p->put, p->path, value, p->version, deleted ? delete_purpose(p) : 0);
    ox_buf_unref(&value);
    return ox_seq_goto(&p->seq, next, step, OX_STEP_WAIT);
}

// The versions of a new node begin again, so they do not tell it from its predecessor.
static ox_step delete_confirmed(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    bool has_other_mark = !s->err && p->marked && p->intent && ox_partitions_deletion(p->again.value) != p->intent->id;
    if (!s->err)
        ox_buf_unref(&p->again.value);
    if (s->err || p->again.stat.created_ms != p->get.stat.created_ms)
        return OX_FINISH(s, p->marked ? OX_OK : OX_E_TOPIC_NOT_FOUND);
    return has_other_mark ? OX_FINISH(s, OX_E_BAD_VERSION) : p->confirmed(s);
}

// Ends the deletion if another one has completed it, since the name may then belong to a new topic. It must
// directly precede every step that removes something by the topic's name.
static ox_step delete_confirm(struct ox_partitions_delete *p, ox_step_fn next)
{
    p->confirmed = next;
    ox_seq_bind(&p->seq, &p->again.op, "partitions.confirm");
    ox_meta_get(p->shard->meta, &p->again, p->path);
    return OX_WAIT(&p->seq, delete_confirmed);
}

// Changes the intent, provided that the node is still as it was marked. An empty `value` leaves the node unchanged.
static void delete_write(struct ox_partitions_delete *p, struct ox_buf give_value, int purpose, enum ox_meta_kind kind,
                         int64_t expected)
{
    struct ox_meta_step node = {.kind = give_value.len ? OX_META_PUT : OX_META_CHECK,
                                .path = p->path,
                                .value = give_value,
                                .expected = p->version,
                                .flags = purpose};
    ox_seq_bind(&p->seq, &p->put.op, "partitions.intent");
    intent_write_with(p->intent, &p->put.op, node, kind, expected);
}

static ox_step delete_unmark(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (!p->intent)
        return delete_mark(p, false, delete_withdrawn, "delete_withdrawn");
    delete_write(p, ox_partitions_encode(p->get.value, p->count, false), 0, OX_META_DELETE, p->intent->version);
    return OX_WAIT(s, delete_withdrawn);
}

// The mark stays, since partitions may be gone, but only another request may go on. The node is written too, because
// a failover must not lose the refusal unnoticed.
static ox_step delete_refuse(struct ox_partitions_delete *p)
{
    p->intent->record.problem = ox_strdup(p->err == OX_E_NOT_EMPTY ? "it was refused because messages had not been replicated"
                                                                   : "a partition has refused it");
    p->intent->record.deletion.version = p->version + 1;
    delete_write(p, ox_partitions_encode_deletion(p->get.value, p->intent->id), 0, OX_META_PUT, p->intent->version);
    return OX_WAIT(&p->seq, delete_withdrawn);
}

static ox_step delete_node_gone(struct ox_seq *s)
{
    if (!s->err)
        partition_count_subtract(delete_of(s)->shard, delete_of(s)->count);
    return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

struct partition_delete {
    struct ox_topic_delete delete_;
    struct ox_partitions_delete *whole;
};

// The deletion of an inactive topic removes no partition. A deletion without an intent may meet clients that its check
// could not see, such as Pulsar's, and must not hide their topic. Any other keeps its mark, and a review tries again.
static ox_step delete_part_busy(struct ox_partitions_delete *p)
{
    if (p->only_empty || (!p->intent && !p->force && !p->resumed))
        return delete_confirm(p, delete_unmark);
    return OX_FINISH(&p->seq, p->intent ? OX_E_UNKNOWN_OUTCOME : OX_E_BUSY);
}

static ox_step delete_part_gone(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (s->err == OX_E_BUSY)
        return delete_part_busy(p);
    if (p->intent && ox_err_class(s->err) == OX_CLASS_CLIENT)
        return delete_refuse(p);
    return s->err ? OX_FINISH(s, s->err) : OX_GOTO(s, delete_part);
}

// Those that were never made are no error.
static void delete_part_done(struct ox_op *op)
{
    struct ox_partitions_delete *p = CONTAINER_OF(op, struct partition_delete, delete_.op)->whole;
    if (op->err && op->err != OX_E_TOPIC_NOT_FOUND && !p->err)
        p->err = op->err;
    OX_CRASHPOINT(p->shard->loop, "partitions.after_delete");
    if (--p->running == 0)
        ox_seq_resume(&p->seq, p->err);
}

static void delete_part_start(struct ox_partitions_delete *p, struct partition_delete *one)
{
    struct ox_topic_name name;
    ox_partition_name(&name, &p->name, p->at++);
    *one = (struct partition_delete){
        .delete_ = {.force = p->force, .marked = true, .of_marked = true, .absent = p->only_empty}, .whole = p};
    ox_op_init(&one->delete_.op, p->shard->loop, delete_part_done, "partition.delete");
    p->running++;
    one->delete_.accept_loss = p->accept_loss;
    one->delete_.by = p->by;
    one->delete_.is_permitted = true;
    one->delete_.intent = p->intent ? p->intent->id : 0;
    ox_topic_delete(p->shard, &one->delete_, &name);
    ox_topic_name_fini(&name);
}

static ox_step delete_node(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    ox_seq_bind(s, &p->del.op, "partitions.remove");
    ox_meta_del_settled_for(p->shard->meta, &p->del, p->path, p->version, delete_purpose(p));
    return OX_WAIT(s, delete_node_gone);
}

static ox_step delete_revoke(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    ox_seq_bind(s, &p->del.op, "partitions.revoke");
    grants_remove(p->shard, &p->del.op, &p->name);
    return OX_THEN(s, delete_policies);
}

// A topic that was merely inactive keeps its permissions for when its clients return.
static ox_step delete_grants(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    return !p->shard->auth || p->only_empty ? OX_GOTO(s, delete_policies) : delete_confirm(p, delete_revoke);
}

static ox_step delete_schema(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    ox_seq_bind(s, &p->del.op, "partitions.schema");
    schemas_delete_topic(p->shard, &p->del.op, &p->name, delete_purpose(p));
    return OX_THEN(s, delete_grants);
}

static void delete_recorded(struct ox_op *op)
{
    struct ox_partitions_delete *p = CONTAINER_OF(op, struct ox_partitions_delete, keep);
    p->err = p->err ? p->err : op->err;
    if (--p->running == 0)
        ox_seq_resume(&p->seq, p->err);
}

// What this records is removed only after the partitions, so they need not wait for it.
static void delete_record(struct ox_partitions_delete *p)
{
    p->is_recorded = true;
    p->running++;
    ox_op_init(&p->keep, p->shard->loop, delete_recorded, "partitions.keep");
    trash_keep_partitioned(p->shard, &p->keep, &p->name, &p->by);
}

static ox_step delete_part(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (!p->is_recorded && !p->only_empty && !p->by.is_final)
        delete_record(p);
    if (p->at == p->count && !p->running)
        return delete_confirm(p, delete_schema);
    if (!p->parts)
        p->parts = ox_calloc(OX_PARTITION_DELETES_AT_ONCE, sizeof *p->parts);
    for (uint32_t i = 0; i < OX_PARTITION_DELETES_AT_ONCE && p->at < p->count; i++)
        delete_part_start(p, &p->parts[i]);
    return OX_WAIT(s, delete_part_gone);
}

// The topic's own policies go when its partitions have: one that stays keeps its retention. Where there can be none, that is no error.
struct partitions_forget {
    struct ox_topic_policies_get get;
    struct ox_topic_policies_update update;
    struct ox_op tier;
};

static bool forget_is_needless(enum ox_err err)
{
    return err == OX_E_UNSUPPORTED || err == OX_E_NAMESPACE_NOT_FOUND || err == OX_E_NOT_ALLOWED;
}

static ox_step delete_policies_get(struct ox_seq *s);

static ox_step delete_forgotten(struct ox_seq *s)
{
    struct partitions_forget *f = delete_of(s)->forget;
    if (s->err && !forget_is_needless(s->err))
        return OX_FINISH(s, s->err);
    if (s->err || f->get.global)
        return delete_confirm(delete_of(s), delete_node);
    f->get.global = f->update.global = true;
    return OX_GOTO(s, delete_policies_get);
}

static ox_step delete_policies_remove(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    ox_seq_bind(s, &p->forget->update.op, "partitions.forget");
    ox_topic_policies_update(p->shard, &p->forget->update, &p->name);
    return OX_WAIT(s, delete_forgotten);
}

static ox_step delete_policies_got(struct ox_seq *s)
{
    struct partitions_forget *f = delete_of(s)->forget;
    if (s->err || !f->get.own)
        return delete_forgotten(s);
    json_decref(f->get.own);
    return delete_confirm(delete_of(s), delete_policies_remove);
}

static ox_step delete_policies_get(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    ox_seq_bind(s, &p->forget->get.op, "partitions.policies");
    ox_topic_policies_get(p->shard, &p->forget->get, &p->name);
    return OX_WAIT(s, delete_policies_got);
}

static ox_step delete_tier_rules(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    ox_seq_bind(s, &p->forget->tier, "partitions.tier_rules");
    topic_tier_forget(p->shard, &p->forget->tier, &p->name);
    return OX_THEN(s, delete_policies_get);
}

static ox_step delete_policies(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    p->forget = ox_malloc(sizeof(struct partitions_forget));
    return p->shard->mledgers->forget_tier ? delete_confirm(p, delete_tier_rules) : delete_policies_get(s);
}

static ox_step delete_marked(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (p->intent && (s->err == OX_E_METADATA_FULL || s->err == OX_E_NO_SPACE)) { // the mark alone may fit
        ox_intent_end(&p->intent, OX_INTENT_PARTIAL);
        return delete_mark(p, true, delete_marked, "delete_marked");
    }
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_BAD_VERSION ? OX_E_BUSY : s->err);
    p->version++;
    OX_CRASHPOINT(s->loop, "partitions.after_mark");
    p->marked = true;
    return delete_check(p);
}

// No client can stand in the way of a forced deletion, so that is decided with its mark.
static ox_step delete_begin(struct ox_partitions_delete *p)
{
    if (!p->intent)
        return delete_mark(p, true, delete_marked, "delete_marked");
    p->intent->record.deletion.version = p->version + 1;
    p->intent->record.deletion.decided = p->force;
    delete_write(p, ox_partitions_encode_deletion(p->get.value, p->intent->id), delete_purpose(p), OX_META_PUT, OX_META_ABSENT);
    return OX_WAIT(&p->seq, delete_marked);
}

static ox_step delete_decided(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (s->err == OX_E_NOT_FOUND) // another deletion has completed it
        return OX_FINISH(s, p->is_reviewed ? OX_E_TOPIC_NOT_FOUND : OX_OK);
    return s->err ? OX_FINISH(s, s->err) : OX_GOTO(s, delete_part);
}

// No partition goes before the intent says so. A request takes the intent over from anyone, but a review only as it has
// read it, so one broker wins and a refusal holds.
static ox_step delete_decide(struct ox_partitions_delete *p)
{
    if (!p->intent || (!p->resumed && p->force))
        return OX_GOTO(&p->seq, delete_part);
    p->intent->record.deletion.version = p->version;
    p->intent->record.deletion.decided = true;
    delete_write(p, ox_buf_empty(), 0, OX_META_PUT, p->is_reviewed ? p->intent->version : OX_META_ANY);
    return OX_WAIT(&p->seq, delete_decided);
}

struct checking {
    struct ox_seq seq;
    struct ox_shard *shard;
    const struct ox_topic_name *base;
    struct partitions_check check;
    uint32_t at;
};

// A partition that has been closed stays so, because of the mark. If a later one is busy, it has merely been unloaded.
static ox_step checking_go(struct ox_seq *s)
{
    struct checking *c = CONTAINER_OF(s, struct checking, seq);
    uint32_t end = OX_MIN(c->at + CHECKS_A_TURN, c->check.count);
    if (c->check.force && !c->check.only_empty)
        return OX_FINISH(s, OX_OK);
    for (uint32_t i = c->at; i < end; i++) {
        const struct ox_topic *t = ox_topic_find_partition(c->shard, c->base, i);
        if (t && (c->check.only_empty || ox_topic_is_used(t)))
            return OX_FINISH(s, OX_E_BUSY);
    }
    for (uint32_t i = c->at; i < end && c->check.close; i++) {
        struct ox_topic *t = ox_topic_find_partition(c->shard, c->base, i);
        if (t)
            topic_close(t, NULL);
    }
    c->at = end;
    return end == c->check.count ? OX_FINISH(s, OX_OK) : OX_SLEEP(s, OX_AFTER_POLL_NS, checking_go);
}

static void checking_done(struct ox_seq *s)
{
    ox_free(CONTAINER_OF(s, struct checking, seq));
}

void partitions_check(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *base, struct partitions_check check)
{
    struct checking *c = ox_malloc(sizeof *c);
    *c = (struct checking){.shard = sh, .base = base, .check = check};
    ox_seq_start_op(&c->seq, sh->loop, op, "partitions.check", checking_go, checking_done);
}

// A mark that an earlier deletion has left stays: some partitions may be gone already.
static ox_step delete_checked(struct ox_partitions_delete *p, enum ox_err err)
{
    p->err = err;
    if (err && p->version != p->get.stat.version)
        return delete_unmark(&p->seq);
    if (err)
        return OX_FINISH(&p->seq, err);
    return p->marked ? delete_decide(p) : delete_begin(p);
}

static ox_step delete_peers_confirmed(struct ox_seq *s)
{
    return delete_checked(delete_of(s), delete_of(s)->err);
}

static ox_step delete_peers_checked(struct ox_seq *s)
{
    delete_of(s)->err = s->err;
    return delete_confirm(delete_of(s), delete_peers_confirmed);
}

// Pulsar has no call that deletes a partition only if it does not exist. It may have created one again at any moment.
static bool delete_needs_pulsar(const struct ox_partitions_delete *p)
{
    bool found = false;
    for (uint32_t i = 0; p->only_empty && p->shard->owners.guest && i < p->count && !found; i++) {
        struct ox_topic_name name;
        ox_partition_name(&name, &p->name, i);
        found = ox_pulsar_may_serve(p->shard, &name);
        ox_topic_name_fini(&name);
    }
    return found;
}

// A check of several slices takes time, like that of the peers.
static ox_step delete_checked_here(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (s->err || !ox_peers_exist(p->shard))
        return p->count > CHECKS_A_TURN ? delete_peers_checked(s) : delete_checked(p, s->err);
    json_t *args = json_pack("{s:s, s:i, s:b, s:b, s:b}", "topic", p->name.full, "count", (int)p->count, "force",
                             p->force, "onlyEmpty", p->only_empty, "close", p->marked);
    ox_seq_bind(&p->seq, &p->peers.op, "partitions.peers");
    ox_peer_call_all(p->shard, &p->peers, "check-partitions", ox_peer_after(args, p->path, p->version));
    return OX_WAIT(&p->seq, delete_peers_checked);
}

// Runs before and after the mark is written. A broker that has seen the mark loads no partition, so the second check
// decides for all partitions.
static ox_step delete_check(struct ox_partitions_delete *p)
{
    if (delete_needs_pulsar(p))
        return delete_checked(p, OX_E_TOPIC_FENCED);
    ox_seq_bind(&p->seq, &p->del.op, "partitions.check");
    partitions_check(p->shard, &p->del.op, &p->name, (struct partitions_check){p->count, p->force, p->only_empty, p->marked});
    return OX_WAIT(&p->seq, delete_checked_here);
}

static ox_step delete_survey_confirmed(struct ox_seq *s)
{
    return delete_of(s)->backlog.found ? OX_FINISH(s, OX_E_NOT_EMPTY) : delete_check(delete_of(s));
}

static ox_step delete_surveyed(struct ox_seq *s)
{
    return delete_confirm(delete_of(s), delete_survey_confirmed);
}

// Each partition would refuse to lose a replicator's backlog, but by then the others might be gone.
static ox_step delete_survey(struct ox_partitions_delete *p)
{
    if (p->accept_loss || p->marked || p->only_empty || p->with_namespace)
        return delete_check(p);
    ox_seq_bind(&p->seq, &p->backlog.op, "partitions.backlog");
    ox_unreplicated_scan(p->shard, &p->backlog, p->name.ns, &p->name);
    return OX_THEN(&p->seq, delete_surveyed);
}

static ox_step delete_coordinators_checked(struct ox_seq *s)
{
    return delete_survey(delete_of(s));
}

// A guest stores no intent, because Pulsar's brokers would not respect it.
static void delete_prepare_intent(struct ox_partitions_delete *p, const char *restored)
{
    struct ox_shard *sh = p->shard;
    uint64_t id = p->marked ? ox_partitions_deletion(p->get.value) : ox_loop_random(sh->loop) >> 1;
    if (!id || sh->owners.guest)
        return;
    p->intent = intent_alloc(sh, id);
    p->intent->record = (struct intent_record){.change = ox_asprintf("the deletion of %s", p->name.full),
                                               .began_ms = ox_wall_ms(sh->loop),
                                               .deletion = {.topic = ox_strdup(p->name.full),
                                                            .restored = ox_strdup(restored),
                                                            .by = p->by,
                                                            .force = p->force,
                                                            .accept_loss = p->accept_loss,
                                                            .only_empty = p->only_empty,
                                                            .with_namespace = p->with_namespace}};
    intent_run(p->intent);
}

static enum ox_err delete_take_reads(struct ox_partitions_delete *p)
{
    OX_CLEANUP(ox_free_ptr)
    char *restored = intent_take_restored(&p->again);
    if (p->get.op.err)
        return p->get.op.err == OX_E_NOT_FOUND ? OX_E_TOPIC_NOT_FOUND : p->get.op.err;
    if (p->again.op.err && p->again.op.err != OX_E_NOT_FOUND)
        return p->again.op.err;
    enum ox_err err = ox_partitions_decode(p->get.value, &p->count, &p->marked);
    if (err)
        return err;
    if (!p->is_reviewed) {
        delete_prepare_intent(p, restored);
        return OX_OK;
    }
    bool is_same = p->marked && ox_partitions_deletion(p->get.value) == p->intent->id &&
                   p->get.stat.version == p->intent->record.deletion.version;
    return is_same ? OX_OK : OX_E_TOPIC_NOT_FOUND;
}

// Why a topic may not be deleted, or NULL. A deletion that has begun, also with its namespace, has passed these checks.
static const char *delete_find_ban(const struct ox_partitions_delete *p)
{
    if (p->marked || p->with_namespace)
        return NULL;
    if (!p->shard->config.topic_deletion && !p->only_empty && !p->mirror_run)
        return OX_DELETION_DISABLED_TEXT;
    return ox_node_is_protected(p->get.value) ? OX_PROTECTED_TEXT : NULL;
}

static ox_step delete_got(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    enum ox_err err = delete_take_reads(p);
    if (err)
        return OX_FINISH(s, err);
    if (!p->by.is_final && ox_partitions_are_restoring(p->get.value, NULL))
        return OX_FINISH(s, p->with_namespace ? OX_E_BUSY : OX_E_TOPIC_NOT_FOUND);
    // Stored by earlier releases: an internal topic that is marked as deleted. That deletion may be completed.
    if (!p->marked && !p->with_namespace && ox_topic_name_is_internal(&p->name))
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    if (!p->with_namespace && refusal_keeps_snapshots(p->shard, &p->name))
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    if (!p->force && ox_partitions_mark(p->get.value).read_only)
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    struct ox_mirror_mark mark = ox_partitions_mark(p->get.value);
    if (p->mirror_run && !(mark.read_only && mark.run == p->mirror_run))
        return OX_FINISH(s, OX_E_TOPIC_NOT_FOUND);
    if (!p->marked && !p->with_namespace && ox_guard_keeps(p->shard, &p->name, p->get.value))
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    p->why = delete_find_ban(p);
    if (p->why)
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    p->version = p->get.stat.version;
    p->resumed = p->marked;
    if (p->marked || p->with_namespace || strcmp(p->name.full, OX_TXN_COORDINATORS) != 0)
        return delete_survey(p);
    ox_seq_bind(s, &p->del.op, "partitions.coordinators");
    coordinators_check_unused(p->shard, &p->del.op);
    return OX_THEN(s, delete_coordinators_checked);
}

static ox_step delete_start(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (p->name.partition >= 0)
        return OX_FINISH(s, OX_E_TOPIC_NOT_FOUND);
    ox_seq_fork(s, &p->get.op, "partitions.get");
    ox_meta_get(p->shard->meta, &p->get, p->path);
    ox_seq_fork(s, &p->again.op, "partitions.restored");
    ox_meta_get(p->shard->meta, &p->again, INTENT_RESTORED_PATH);
    return OX_JOIN(s, delete_got);
}

static void delete_done(struct ox_seq *s)
{
    struct ox_partitions_delete *p = delete_of(s);
    if (s->err)
        ox_warn(p->shard->log, "partitions.delete.failed", "topic=%s partition=%u of=%u step=%s error=%s", p->name.full,
                (unsigned)p->at, (unsigned)p->count, s->step, ox_err_name(s->err));
    ox_intent_end(&p->intent, s->err ? OX_INTENT_PARTIAL : OX_INTENT_WHOLE);
    ox_free(p->forget);
    ox_free(p->parts);
    ox_buf_unref(&p->get.value);
    ox_free(p->path);
    ox_topic_name_fini(&p->name);
}

void ox_partitions_delete(struct ox_shard *sh, struct ox_partitions_delete *p, const struct ox_topic_name *name)
{
    p->shard = sh;
    p->at = p->count = p->running = 0;
    p->err = OX_OK;
    p->parts = NULL;
    p->get.value = ox_buf_empty();
    p->forget = NULL;
    p->why = NULL;
    p->is_recorded = false;
    p->is_reviewed = p->intent != NULL;
    if (p->is_reviewed)
        intent_run(p->intent);
    p->backlog = (struct ox_unreplicated){.mode = OX_UNREPLICATED_ALL};
    ox_topic_name_copy(&p->name, name);
    p->path = ox_topic_name_partitions_path(name);
    ox_seq_start_op(&p->seq, sh->loop, &p->op, "partitions.delete", delete_start, delete_done);
}
