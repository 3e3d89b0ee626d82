// intent.c - resolves one intent, and sweeps all intents of a place.
#include "schema/store/intent.h"

#include "base/limits.h"
#include "base/str.h"

char *ox_schema_intents_path(const char *place)
{
    struct ox_str path = {0};
    ox_str_adds(&path, "/oxbow/schemas/intents/");
    ox_name_encode(&path, place);
    return ox_str_take(&path);
}

struct intent *intent_new(const char *id, const char *place, int64_t physical, const char *token)
{
    OX_CLEANUP(ox_free_ptr)
    char *parent = ox_schema_intents_path(place);
    struct intent *i = ox_malloc(sizeof *i);
    Schemapb__Intent m = SCHEMAPB__INTENT__INIT;
    m.schema_id = i->id = ox_strdup(id);
    m.token = i->token = token ? ox_strdup(token) : NULL;
    i->place = ox_strdup(place);
    i->physical = physical;
    i->path = ox_asprintf("%s/%lld", parent, (long long)physical);
    i->value = ox_proto_pack(&m.base);
    i->version = OX_META_ANY;
    return i;
}

void intent_free(struct intent *i)
{
    ox_free(i->id);
    ox_free(i->place);
    ox_free(i->token);
    ox_free(i->path);
    ox_buf_unref(&i->value);
    ox_free(i);
}

void ox_schema_owner(const char *id, const char *token, struct ox_kv *ret)
{
    ox_kv_set(ret, "application", "pulsar");
    ox_kv_set(ret, "component", OX_SCHEMA_COMPONENT);
    ox_kv_set(ret, OX_SCHEMA_ID_KEY, id);
    if (token)
        ox_kv_set(ret, "oxbow/intent", token);
}

// ---- resolving

struct resolve {
    struct ox_seq seq;
    const struct ox_schema_store *store;
    struct intent *intent;
    struct ox_meta_put put;
    struct ox_meta_get get;
    struct ox_ledger_delete del;
    struct ox_meta_del forget;
};

static ox_step resolve_read(struct ox_seq *s);
static ox_step resolve_delete(struct ox_seq *s);
static ox_step resolve_forget(struct ox_seq *s);
static ox_step resolve_forgotten(struct ox_seq *s);

static struct resolve *resolve_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct resolve, seq);
}

static ox_step resolve_fence(struct ox_seq *s)
{
    struct resolve *r = resolve_of(s);
    ox_seq_bind(s, &r->put.op, "schema.intent.fence");
    ox_meta_put(r->store->meta, &r->put, r->intent->path, r->intent->value, r->intent->version, 0);
    return OX_WAIT(s, resolve_read);
}

static ox_step resolve_read(struct ox_seq *s)
{
    struct resolve *r = resolve_of(s);
    if (s->err)
        return OX_GOTO(s, resolve_forgotten);
    r->intent->version = r->put.stat.version;
    if (r->intent->version == 0) // a commit or a sweep had removed the node, and the put has created it again
        return OX_GOTO(s, resolve_fence);
    OX_CRASHPOINT(s->loop, "schema.after_fence");
    ox_seq_bind(s, &r->get.op, "schema.intent.locator");
    ox_meta_getf(r->store->meta, &r->get, OX_SCHEMAS_ROOT "/%s", r->intent->id);
    return OX_WAIT(s, resolve_delete);
}

static ox_step resolve_delete(struct ox_seq *s)
{
    struct resolve *r = resolve_of(s);
    const struct intent *i = r->intent;
    struct ox_router *router = r->store->router;
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    OX_CLEANUP(ox_locator_fini)
    struct ox_locator locator = {0};
    struct ox_location where = ox_router_locate(router, i->place, i->physical, i->physical);
    enum ox_err err = ox_locator_decode(&locator, r->get.value);
    if (err || where.place == OX_PLACE_UNKNOWN)
        return OX_FINISH(s, err ? err : OX_E_NO_PLACE);
    if (ox_locator_references(&locator, ox_router_name(router, 0), i->place, i->physical))
        return OX_GOTO(s, resolve_forget);
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv owner = {0};
    ox_schema_owner(i->id, i->token, &owner);
    ox_seq_bind(s, &r->del.op, "schema.intent.ledger");
    ox_router_delete(router, &r->del, where, &owner);
    return OX_WAIT(s, resolve_forget);
}

static ox_step resolve_forget(struct ox_seq *s)
{
    struct resolve *r = resolve_of(s);
    if (s->err && s->err != OX_E_NO_LEDGER && s->err != OX_E_IDENTITY_MISMATCH)
        return OX_FINISH(s, s->err);
    OX_CRASHPOINT(s->loop, "schema.after_delete");
    ox_seq_bind(s, &r->forget.op, "schema.intent.forget");
    ox_meta_del(r->store->meta, &r->forget, r->intent->path, r->intent->version);
    return OX_WAIT(s, resolve_forgotten);
}

// If the intent has changed, the broker that changed it is responsible for it.
static ox_step resolve_forgotten(struct ox_seq *s)
{
    return OX_FINISH(s, s->err == OX_E_BAD_VERSION || s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

static void resolve_done(struct ox_seq *s)
{
    struct resolve *r = resolve_of(s);
    if (s->err && s->err != OX_E_SHUTDOWN)
        ox_warn(r->store->log, "schema.delete_postponed", "schema=%s intent=%s error=%s", r->intent->id,
                r->intent->path, ox_err_name(s->err));
    ox_buf_unref(&r->get.value);
    intent_free(r->intent);
    ox_free(r);
}

void intent_resolve(const struct ox_schema_store *store, struct ox_op *op, struct intent *give_intent)
{
    struct resolve *r = ox_malloc(sizeof *r);
    *r = (struct resolve){.store = store, .intent = give_intent};
    ox_seq_start_op(&r->seq, store->loop, op, "schema.intent", resolve_fence, resolve_done);
}

// ---- sweeping

#define SWEEP_FAILURES_MAX 16 // after so many temporary errors the place is probably down

struct sweep {
    struct ox_seq seq;
    const struct ox_schema_store *store;
    uint32_t place, failures;
    uint64_t before_ms;
    const bool *stop;
    char *path;
    struct ox_meta_children list;
    size_t taken; // from the list
    struct ox_meta_get get;
    struct ox_op resolve;
    enum ox_err first;
};

static ox_step sweep_next(struct ox_seq *s);
static ox_step sweep_resolve(struct ox_seq *s);

static struct sweep *sweep_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct sweep, seq);
}

static ox_step sweep_list(struct ox_seq *s)
{
    struct sweep *w = sweep_of(s);
    ox_seq_bind(s, &w->list.op, "schema.sweep.list");
    ox_meta_children(w->store->meta, &w->list, w->path);
    return OX_WAIT(s, sweep_next);
}

static ox_step sweep_next(struct ox_seq *s)
{
    struct sweep *w = sweep_of(s);
    if (!w->first && s->err != OX_E_NOT_FOUND)
        w->first = s->err;
    w->failures += ox_err_class(s->err) == OX_CLASS_RETRY;
    if (w->taken == w->list.count || w->failures >= SWEEP_FAILURES_MAX || (w->stop && *w->stop))
        return OX_FINISH(s, w->first);
    ox_seq_bind(s, &w->get.op, "schema.sweep.get");
    ox_meta_getf(w->store->meta, &w->get, "%s/%s", w->path, w->list.names[w->taken++]);
    return OX_WAIT(s, sweep_resolve);
}

static ox_step sweep_resolve(struct ox_seq *s)
{
    struct sweep *w = sweep_of(s);
    if (s->err)
        return OX_GOTO(s, sweep_next);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf value = w->get.value;
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, OX_NODE_VALUE_BYTES_MAX);
    const char *name = w->list.names[w->taken - 1];
    Schemapb__Intent *m = NULL;
    int64_t physical = 0;
    if (ox_parse_i64(name, 0, INT64_MAX, &physical) ||
        ox_proto_unpack(&schemapb__intent__descriptor, &arena, value.data, value.len, &m)) {
        ox_error(w->store->log, "schema.intent_corrupt", "path=%s/%s hint=" OX_LOG_Q, w->path, name,
                 "inspect the ledger with this id, then remove the node");
        return OX_GOTO(s, sweep_next);
    }
    if (m->token && w->get.stat.version == 0 && w->get.stat.created_ms > w->before_ms)
        return OX_GOTO(s, sweep_next);
    struct intent *i = intent_new(m->schema_id, ox_router_name(w->store->router, w->place), physical, m->token);
    ox_info(w->store->log, "schema.sweeping", "schema=%s intent=%s", i->id, i->path);
    i->version = w->get.stat.version;
    ox_seq_bind(s, &w->resolve, "schema.sweep.resolve");
    intent_resolve(w->store, &w->resolve, i);
    return OX_WAIT(s, sweep_next);
}

static void sweep_done(struct ox_seq *s)
{
    struct sweep *w = sweep_of(s);
    ox_meta_names_free(w->list.names, w->list.count);
    ox_free(w->path);
    ox_free(w);
}

void ox_schema_sweep(const struct ox_schema_store *store, struct ox_op *op, uint32_t place, uint64_t before_ms,
                     const bool *stop)
{
    struct sweep *w = ox_malloc(sizeof *w);
    *w = (struct sweep){.store = store, .place = place, .before_ms = before_ms, .stop = stop};
    w->path = ox_schema_intents_path(ox_router_name(store->router, place));
    ox_seq_start_op(&w->seq, store->loop, op, "schema.sweep", sweep_list, sweep_done);
}
