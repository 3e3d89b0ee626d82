// targets.c - places of their own for namespaces and topics: which ones are on record, what belongs where, and the verbs that change them.
#include <string.h>

#include "mledger/rename.h"
#include "mledger/retarget.h"
#include "move/storage/registry/registry_int.h"
#include "move/storage/registry/tier_rules.h"

#define TARGET_NAME_MAX 1024 // bytes of a name

// ---- names -------------------------------------------------------------------------------------------------------------

static bool target_part_valid(const char *part, size_t len)
{
    static const char allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-=:._";
    for (size_t i = 0; i < len; i++)
        if (!strchr(allowed, part[i]))
            return false;
    return len > 0;
}

char *storage_target_key(const char *name)
{
    static const char scheme[] = "persistent://";
    bool topic = strncmp(name, scheme, sizeof scheme - 1) == 0;
    const char *tenant = topic ? name + sizeof scheme - 1 : name, *ns = strchr(tenant, '/');
    const char *local = ns && topic ? strchr(ns + 1, '/') : NULL;
    if (!ns || (topic && !local) || strlen(name) > TARGET_NAME_MAX)
        return NULL;
    size_t ns_len = local ? (size_t)(local - ns - 1) : strlen(ns + 1);
    if (!target_part_valid(tenant, (size_t)(ns - tenant)) || !target_part_valid(ns + 1, ns_len))
        return NULL;
    if (!topic)
        return ox_strdup(name);
    if (!local[1] || !ox_utf8_valid(local + 1, strlen(local + 1)))
        return NULL;
    struct ox_str key = {0};
    ox_str_addf(&key, "%.*s/persistent/", (int)(local - tenant), tenant);
    ox_name_encode(&key, local + 1);
    return ox_str_take(&key);
}

// The node that stores the target of a key, to be freed.
static char *target_path(const struct ox_storage *st, const char *key)
{
    struct ox_str path = {0};
    ox_str_addf(&path, "%s/targets/", st->p.config.root);
    ox_name_encode(&path, key);
    return ox_str_take(&path);
}

// Bytes of a log's name in front of its last `parts` slashes; 0: there are not so many.
static size_t target_cut(const char *log, size_t len, int parts)
{
    while (len > 0 && parts > 0)
        parts -= log[--len] == '/';
    return parts == 0 ? len : 0;
}

// Bytes of a log's name without "-partition-N", or 0.
static size_t target_base(const char *log, size_t len)
{
    static const char mark[] = "-partition-";
    size_t end = len;
    while (end > 0 && log[end - 1] >= '0' && log[end - 1] <= '9')
        end--;
    bool marked = end < len && end > sizeof mark - 1 && memcmp(log + end - (sizeof mark - 1), mark, sizeof mark - 1) == 0;
    return marked ? end - (sizeof mark - 1) : 0;
}

size_t storage_namespace_len(const char *key)
{
    return target_cut(key, strlen(key), 2);
}

size_t storage_base_len(const char *key)
{
    return target_base(key, strlen(key));
}

// ---- what belongs where ------------------------------------------------------------------------------------------------

static struct storage_target *target_at(const struct ox_map *map, const char *key, size_t len)
{
    return CONTAINER_OR_NULL(len ? ox_map_find(map, key, len) : NULL, struct storage_target, by_key);
}

// The topic's own one, that of the topic whose partition it is, or its namespace's.
static struct storage_target *target_of_log(const struct ox_storage *st, const char *log)
{
    if (ox_map_count(&st->targets) == 0)
        return NULL;
    size_t len = strlen(log);
    struct storage_target *t = target_at(&st->targets, log, len);
    if (!t)
        t = target_at(&st->targets, log, target_base(log, len));
    return t ? t : target_at(&st->targets, log, target_cut(log, len, 2));
}

static bool target_is_slow(const struct ox_storage *st, uint32_t place)
{
    const struct storage_place *p = storage_place_find(st, ox_router_name(st->p.router, place));
    return p && storage_caps(st, p).append_delay_ns > 0;
}

// Where a state log goes instead of a slow place. Only places that take new ledgers anyway count, so that a switch of
// everything leaves nothing behind. Indexes differ between brokers, so names decide between several.
static uint32_t target_fastest(const struct ox_storage *st, uint32_t slow, uint32_t active)
{
    const struct ox_router *router = st->p.router;
    if (!target_is_slow(st, active))
        return active;
    uint32_t best = slow;
    OX_MAP_EACH_OF(&st->targets, const struct storage_target, by_key, t) {
        bool is_first = best == slow || strcmp(ox_router_name(router, t->place), ox_router_name(router, best)) < 0;
        if (is_first && !target_is_slow(st, t->place))
            best = t->place;
    }
    return best;
}

static bool target_is_of_topic(const struct storage_target *t)
{
    return t && strncmp(t->name, "persistent://", strlen("persistent://")) == 0;
}

uint32_t storage_home_if(const struct ox_storage *st, const char *log, uint32_t active)
{
    const char *schema = storage_schema_id(log), *local = strrchr(log, '/');
    char *topic = schema ? ox_asprintf("%.*s/persistent%s", (int)(local - schema), schema, local) : NULL;
    if (ox_ml_is_trash(log))
        topic = ox_ml_live_name_dup(log);
    const struct storage_target *t = target_of_log(st, topic ? topic : log);
    ox_free(topic);
    uint32_t home = t ? t->place : active;
    if (ox_map_count(&st->targets) == 0 || target_is_of_topic(t) || !st->p.is_state_log || !st->p.is_state_log(log))
        return home;
    return target_is_slow(st, home) ? target_fastest(st, home, active) : home;
}

uint32_t storage_home(const struct ox_storage *st, const char *log)
{
    return storage_home_if(st, log, st->p.router->active);
}

uint32_t storage_home_hook(void *ctx, const char *log)
{
    return storage_home(ctx, log);
}

const char *storage_home_name(const struct ox_storage *st, const char *log)
{
    return ox_router_name(st->p.router, storage_home(st, log));
}

const char *storage_target_user(const struct ox_storage *st, uint32_t place)
{
    OX_MAP_EACH_OF(&st->targets, const struct storage_target, by_key, t)
        if (t->place == place)
            return t->name;
    return NULL;
}

const char *storage_tier_user(const struct ox_storage *st, uint32_t place)
{
    return st->tiers ? tier_rule_user(tier_rules(st), ox_router_name(st->p.router, place)) : NULL;
}

bool storage_is_home(const struct ox_storage *st, uint32_t place)
{
    return place == st->p.router->active || storage_target_user(st, place) || storage_tier_user(st, place);
}

bool storage_call_check_unused(struct ox_storage *st, struct ox_storage_call *c, uint32_t place)
{
    const char *name = ox_router_name(st->p.router, place), *user = storage_target_user(st, place);
    if (place == st->p.router->active)
        storage_call_fail(st, c, OX_E_CONFLICT, "%s is active: switch to another storage first", name);
    else if (user)
        storage_call_fail(st, c, OX_E_CONFLICT, "%s is the target of %s: change or remove that target first", name, user);
    else if (storage_tier_user(st, place))
        storage_call_fail(st, c, OX_E_CONFLICT, STORAGE_COLD_WHY, name, storage_tier_user(st, place));
    return !storage_is_home(st, place);
}

// ---- the map -------------------------------------------------------------------------------------------------------------

static void target_put(struct ox_map *map, char *take_key, const char *name, uint32_t place, int64_t version)
{
    struct storage_target *t = ox_malloc(sizeof *t);
    t->key = take_key;
    t->name = ox_strdup(name);
    t->place = place;
    t->version = version;
    ox_map_put_str(map, &t->by_key, t->key);
}

static void target_drop(struct ox_map *map, struct storage_target *t)
{
    ox_map_remove(map, &t->by_key);
    ox_free(t->key);
    ox_free(t->name);
    ox_free(t);
}

static void targets_clear(struct ox_map *map)
{
    OX_MAP_EACH_OF(map, struct storage_target, by_key, target)
        target_drop(map, target);
}

void storage_targets_fini(struct ox_storage *st)
{
    targets_clear(&st->targets);
    json_decref(st->tiers);
    st->tiers = NULL;
}

void storage_tiers_take(struct ox_storage *st, json_t *give_node, int64_t version)
{
    json_decref(st->tiers);
    st->tiers = give_node;
    st->tiers_version = version;
    if (st->tiers_read)
        st->tiers_read(st);
}

static bool targets_equal(const struct ox_map *a, const struct ox_map *b)
{
    if (ox_map_count(a) != ox_map_count(b))
        return false;
    OX_MAP_EACH_OF(a, const struct storage_target, by_key, t) {
        const struct storage_target *other = target_at(b, t->key, strlen(t->key));
        if (!other || other->place != t->place || other->version != t->version)
            return false;
    }
    return true;
}

// Open logs go where they belong now. `key` is that of the only target that has changed, or NULL. Any target can move
// the state logs (target_fastest).
static void targets_changed(struct ox_storage *st, const char *key)
{
    st->targets_changes++;
    if (st->factory && key)
        ox_ml_follow_some(st->factory, key, st->p.is_state_log);
    else if (st->factory)
        ox_ml_follow(st->factory);
}

// ---- reading all records ---------------------------------------------------------------------------------------------------

static ox_step load_listed(struct ox_seq *s);
static ox_step load_next(struct ox_seq *s);
static ox_step load_read(struct ox_seq *s);

static struct storage_targets_load *load_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct storage_targets_load, seq);
}

static void load_done(struct ox_seq *s, enum ox_err err)
{
    struct storage_targets_load *l = load_of(s);
    struct ox_storage *st = l->st;
    // Whatever was set or removed while the records were read is newer than what was read.
    if (err == OX_OK && l->changes == st->targets_changes && !targets_equal(&l->fresh, &st->targets)) {
        struct ox_map before = st->targets;
        st->targets = l->fresh;
        l->fresh = before;
        targets_changed(st, NULL);
    }
    targets_clear(&l->fresh);
    ox_meta_children_fini(&l->children);
    ox_op_finish(&l->op, err);
}

static ox_step load_tiers_read(struct ox_seq *s)
{
    struct storage_targets_load *l = load_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    json_auto_t *node = s->err == OX_OK ? tier_node_parse(l->get.value) : NULL;
    ox_buf_unref(&l->get.value);
    if (s->err == OX_OK && !node) {
        ox_str_truncate(&l->why, 0);
        ox_str_adds(&l->why, TIER_RULES_PATH " cannot be parsed: correct or remove that record");
        return OX_FINISH(s, OX_E_CORRUPT);
    }
    if (l->tiers_changes == l->st->tiers_changes)
        storage_tiers_take(l->st, json_incref(node), node ? l->get.stat.version : -1);
    return OX_FINISH(s, OX_OK);
}

static ox_step load_tiers(struct ox_seq *s)
{
    struct storage_targets_load *l = load_of(s);
    if (!l->st->activated)
        return OX_FINISH(s, OX_OK);
    l->tiers_changes = l->st->tiers_changes;
    storage_read(l->st, s, &l->get, ox_strdup(TIER_RULES_PATH));
    return OX_WAIT(s, load_tiers_read);
}

static ox_step load_start(struct ox_seq *s)
{
    struct storage_targets_load *l = load_of(s);
    storage_list(l->st, s, &l->children, storage_path(l->st, "targets"));
    return OX_WAIT(s, load_listed);
}

void storage_targets_load(struct ox_storage *st, struct storage_targets_load *l)
{
    ox_op_begin(&l->op);
    l->st = st;
    l->changes = st->targets_changes;
    l->at = 0;
    l->children = (struct ox_meta_children){0};
    ox_seq_start(&l->seq, st->p.loop, "storage.targets", load_start, load_done);
}

static ox_step load_listed(struct ox_seq *s)
{
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, load_tiers) : OX_FINISH(s, s->err);
    return OX_GOTO(s, load_next);
}

static ox_step load_next(struct ox_seq *s)
{
    struct storage_targets_load *l = load_of(s);
    if (l->at == l->children.count)
        return OX_GOTO(s, load_tiers);
    storage_read(l->st, s, &l->get, storage_path(l->st, "targets/%s", l->children.names[l->at]));
    return OX_WAIT(s, load_read);
}

static ox_step load_refuse(struct ox_seq *s, enum ox_err err, const char *why, const char *what)
{
    struct storage_targets_load *l = load_of(s);
    ox_str_truncate(&l->why, 0);
    ox_str_addf(&l->why, "%s/targets/%s %s%s: correct or remove that record", l->st->p.config.root,
                l->children.names[l->at], why, what);
    return OX_FINISH(s, err);
}

// Takes one record over.
static ox_step load_take(struct ox_seq *s, const json_t *record)
{
    struct storage_targets_load *l = load_of(s);
    const char *name = ox_json_text(record, "name");
    const char *place = ox_json_text(record, "target");
    char *key = name && place ? storage_target_key(name) : NULL;
    OX_CLEANUP(ox_free_ptr)
    char *path = key ? target_path(l->st, key) : NULL;
    bool right = path && strcmp(strrchr(path, '/') + 1, l->children.names[l->at]) == 0;
    const struct storage_place *p = right ? storage_place_find(l->st, place) : NULL;
    if (!p || p->index >= l->st->p.router->count) {
        ox_free(key);
        return right ? load_refuse(s, OX_E_CONFLICT, "names a storage that is not registered here: ", place)
                     : load_refuse(s, OX_E_CORRUPT, "cannot be parsed", "");
    }
    target_put(&l->fresh, key, name, p->index, l->get.stat.version);
    l->at++;
    return OX_GOTO(s, load_next);
}

static ox_step load_read(struct ox_seq *s)
{
    struct storage_targets_load *l = load_of(s);
    if (s->err == OX_E_NOT_FOUND) {
        l->at++;
        return OX_GOTO(s, load_next);
    }
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    json_auto_t *record = json_loadb((const char *)l->get.value.data, l->get.value.len, JSON_REJECT_DUPLICATES, NULL);
    ox_buf_unref(&l->get.value);
    return load_take(s, record);
}

// ---- verbs -----------------------------------------------------------------------------------------------------------------

// A change of one record.
struct targeting {
    struct ox_seq seq;
    struct ox_storage *st;
    struct ox_storage_call *call;
    char *key, *name;
    const char *place; // of the call's: NULL: to be removed
    uint32_t index;
    struct storage_poll poll;
    struct storage_put put;
};

static struct targeting *targeting_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct targeting, seq);
}

static json_t *target_json(const struct ox_storage *st, const char *name, const char *key)
{
    const struct storage_target *own = target_of_log(st, key);
    bool topic = strncmp(name, "persistent://", 13) == 0;
    if (!topic)
        own = target_at(&st->targets, key, strlen(key));
    uint32_t place = topic ? storage_home(st, key) : own ? own->place : st->p.router->active;
    const char *source = !own || own->place != place ? "cluster" : target_is_of_topic(own) ? "topic" : "namespace";
    return json_pack("{s:s,s:s,s:s}", "name", name, "target", ox_router_name(st->p.router, place), "source", source);
}

char *storage_call_begin_named(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    if (!storage_call_begin(st, c))
        return NULL;
    char *key = storage_target_key(name);
    if (!key)
        storage_call_fail(st, c, OX_E_INVALID,
                          "\"%s\" is neither TENANT/NAMESPACE nor persistent://TENANT/NAMESPACE/TOPIC", name);
    return key;
}

void ox_storage_target_get(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    char *key = storage_call_begin_named(st, c, name);
    if (!key)
        return;
    json_t *answer = target_json(st, name, key);
    ox_free(key);
    storage_call_answer(st, c, answer);
}

static void targeting_free(struct targeting *t)
{
    ox_free(t->key);
    ox_free(t->name);
    ox_free(t);
}

// The record says so: it holds from now on.
static void targeting_apply(struct targeting *t)
{
    struct ox_storage *st = t->st;
    struct storage_target *old = target_at(&st->targets, t->key, strlen(t->key));
    if (old)
        target_drop(&st->targets, old);
    if (t->place)
        target_put(&st->targets, ox_strdup(t->key), t->name, t->index, t->put.version);
    ox_info(st->p.log, "storage.target", "name=\"%s\" target=%s", t->name,
            t->place ? ox_router_name(st->p.router, t->index) : "-");
    targets_changed(st, t->key);
}

static void targeting_done(struct ox_seq *s, enum ox_err err)
{
    struct targeting *t = targeting_of(s);
    struct ox_storage *st = t->st;
    storage_turn_give(st);
    if (err == OX_OK) {
        storage_call_answer(st, t->call, t->place ? target_json(st, t->name, t->key) : NULL);
    } else if (err == OX_E_CONFLICT) {
        storage_call_fail(st, t->call, err, "%s", *t->poll.why ? t->poll.why : STORAGE_JOINED_WHY);
    } else if (err == OX_E_BAD_VERSION) {
        storage_call_fail(st, t->call, OX_E_CONFLICT,
                          "the target of %s was changed concurrently: check it, then try again", t->name);
    } else {
        storage_call_fail(st, t->call, err,
                          "it is not known whether the target of %s was changed (%s): check the target, then try again",
                          t->name, ox_err_text(err));
    }
    targeting_free(t);
    if (err != OX_OK)
        storage_reread(st); // reads what holds now
}

static ox_step targeting_put(struct ox_seq *s);
static ox_step targeting_written(struct ox_seq *s);
static ox_step targeting_del(struct ox_seq *s);
static ox_step targeting_removed(struct ox_seq *s);

static ox_step targeting_check(struct ox_seq *s)
{
    struct targeting *t = targeting_of(s);
    t->poll = (struct storage_poll){.reread = true, .writable = t->place};
    ox_seq_bind(s, &t->poll.op, "storage.target.poll");
    storage_poll(t->st, &t->poll);
    return OX_THEN(s, targeting_put);
}

// A broker that was not reached reads the change within STORAGE_REREAD_NS.
static ox_step targeting_announced(struct ox_seq *s)
{
    return OX_FINISH(s, OX_OK);
}

static ox_step targeting_announce(struct ox_seq *s)
{
    struct targeting *t = targeting_of(s);
    targeting_apply(t);
    t->poll = (struct storage_poll){.reread = true};
    ox_seq_bind(s, &t->poll.op, "storage.announce.poll");
    storage_poll(t->st, &t->poll);
    return OX_WAIT(s, targeting_announced);
}

static void targeting_start(struct ox_storage *st, struct ox_storage_call *c, const char *name, char *take_key,
                            const struct storage_place *p)
{
    struct targeting *t = ox_malloc(sizeof *t);
    t->st = st;
    t->call = c;
    t->key = take_key;
    t->name = ox_strdup(name);
    t->place = p ? p->name : NULL;
    t->index = p ? p->index : 0;
    ox_seq_start(&t->seq, st->p.loop, "storage.target", p ? targeting_check : targeting_del, targeting_done);
}

static ox_step targeting_put(struct ox_seq *s)
{
    struct targeting *t = targeting_of(s);
    const struct storage_target *now = target_at(&t->st->targets, t->key, strlen(t->key));
    json_auto_t *record = json_pack("{s:s,s:s}", "name", t->name, "target", t->place);
    t->put.guard = t->poll.alone;
    storage_put(t->st, s, &t->put, target_path(t->st, t->key), ox_json_encode(record, 0), now ? now->version : OX_META_ABSENT);
    return OX_THEN(s, targeting_written);
}

static ox_step targeting_written(struct ox_seq *s)
{
    OX_CRASHPOINT(s->loop, "target.after_record");
    return OX_GOTO(s, targeting_announce);
}

// False (and answered CONFLICT) if the place takes no writes. The poll asks only the other brokers.
static bool target_check_writable(struct ox_storage *st, struct ox_storage_call *c, const struct storage_place *p)
{
    struct ox_capacity capacity;
    ox_place_capacity(ox_router_place(st->p.router, p->index), &capacity);
    if (!capacity.writable)
        storage_call_fail(st, c, OX_E_CONFLICT, "%s rejects writes: %s", p->name, storage_capacity_reason(&capacity));
    return capacity.writable;
}

const struct storage_place *storage_call_writable(struct ox_storage *st, struct ox_storage_call *c, const char *place)
{
    const struct storage_place *p = storage_place_find(st, place);
    if (!p || p->index >= st->p.router->count)
        storage_call_fail(st, c, OX_E_NO_PLACE, "no storage is registered as %s: register it first", place);
    else if (!st->activated)
        storage_call_fail(st, c, OX_E_CONFLICT, "%s is the only storage: register a second one first", place);
    else if (!ox_router_place(st->p.router, p->index))
        storage_call_fail(st, c, OX_E_PLACE_CLOSED, "storage %s is not open on this broker: see the log for the reason",
                          place);
    else if (target_check_writable(st, c, p))
        return p;
    return NULL;
}

void ox_storage_target_set(struct ox_storage *st, struct ox_storage_call *c, const char *name, const char *place)
{
    char *key = storage_call_begin_named(st, c, name);
    const struct storage_place *p = key ? storage_call_writable(st, c, place) : NULL;
    if (p && storage_turn_take(st, c, "target change")) {
        targeting_start(st, c, name, key, p);
        return;
    }
    ox_free(key);
}

static ox_step targeting_del(struct ox_seq *s)
{
    struct targeting *t = targeting_of(s);
    const struct storage_target *now = target_at(&t->st->targets, t->key, strlen(t->key));
    if (!now) // the watch has seen that somebody else has removed it
        return OX_FINISH(s, OX_OK);
    storage_delete(t->st, s, &t->put, target_path(t->st, t->key), now->version);
    return OX_WAIT(s, targeting_removed);
}

static ox_step targeting_removed(struct ox_seq *s)
{
    if (s->err == OX_OK)
        OX_CRASHPOINT(s->loop, "target.after_remove");
    return s->err == OX_OK || s->err == OX_E_NOT_FOUND ? OX_GOTO(s, targeting_announce) : OX_FINISH(s, s->err);
}

void ox_storage_target_remove(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    char *key = storage_call_begin_named(st, c, name);
    if (!key)
        return;
    if (!target_at(&st->targets, key, strlen(key)))
        storage_call_fail(st, c, OX_E_NOT_FOUND, "%s has no target of its own", name);
    else if (storage_turn_take(st, c, "target change")) {
        targeting_start(st, c, name, key, NULL);
        return;
    }
    ox_free(key);
}
