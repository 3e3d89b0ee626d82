// oracle.c - sees every write to every store as it takes effect, and checks that only one store is writable.
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "site.h"

static bool path_begins(const char *path, const char *prefix)
{
    return strncmp(path, prefix, strlen(prefix)) == 0;
}

// False for the nodes through which the brokers agree on a move.
static bool path_is_ordinary(const char *path)
{
    return !path_begins(path, MOVE_RECORD_PATH) && strcmp(path, MOVE_CLAIM_PATH) != 0 && strcmp(path, MOVE_FENCE_PATH) != 0;
}

static json_t *node_describe(const struct ox_meta_get *node)
{
    return json_sprintf("%" PRId64 " %" PRIu64 " %s %08x", node->stat.version, node->stat.created_ms,
                        node->stat.ephemeral_session ? "ephemeral" : "persistent",
                        ox_crc32c(0, node->value.data, node->value.len));
}

static void shadow_violation(const struct shadow *w, const char *path, const char *what)
{
    rig_violation(w->site->rig, "%s, %s: %s", w->store->url, path, what);
}

// A session can end in one store only. A broker does not know the name of a sequential node whose answer was lost.
static bool shadow_may_lack(const struct shadow *w, const char *path, const char *state)
{
    return strstr(state, "ephemeral") &&
           (exempt(EXEMPT_EPHEMERAL, !w->site->calm) || exempt(EXEMPT_COUNTER, path_begins(path, "/counters/")));
}

static void shadow_require_subset(const struct shadow *w, const struct shadow *other)
{
    OX_JSON_MEMBERS(w->nodes, path, state) {
        const char *text = json_string_value(state), *found = ox_json_text(other->nodes, path);
        if (path_is_ordinary(path) && (found ? strcmp(found, text) != 0 : !shadow_may_lack(w, path, text)))
            rig_violation(w->site->rig, "at the commit, %s is \"%s\" in %s and \"%s\" in %s", path, text, w->store->url,
                          found ? found : "missing", other->store->url);
    }
}

static void shadow_commit(struct shadow *source)
{
    struct site *s = source->site;
    struct shadow *target = &s->shadows[stores_find(&s->stores, ox_json_text(source->record, "target")) - s->stores.all];
    if (target->role != STORE_SPARE || !target->claimed)
        shadow_violation(target, MOVE_CLAIM_PATH, "the commit names a store that is not claimed");
    if (rig_needs_rows(source->store->tree))
        shadow_violation(source, MOVE_RECORD_PATH, "the commit leaves rows behind that a journal needs");
    shadow_require_subset(source, target);
    shadow_require_subset(target, source);
    source->role = STORE_LEFT;
    target->role = STORE_HOME;
    s->home = target;
    site_count(s, source->store->embedded ? "moves committed from the embedded store" : "moves committed from a shared store");
}

static void shadow_record_changed(struct shadow *w, struct ox_buf value)
{
    json_decref(w->record);
    w->record = ox_json_parse(value);
    enum move_state state = move_state_of(w->record);
    w->held = state == MOVE_HOLDING && !w->store->embedded;
    if (state != MOVE_NONE && w->role != (state == MOVE_COMPLETED ? STORE_SPARE : STORE_HOME))
        shadow_violation(w, MOVE_RECORD_PATH, "the record was written to the wrong store");
    else if (state == MOVE_MOVED)
        shadow_commit(w);
    else if (state == MOVE_ABORTED)
        site_count(w->site, "moves aborted");
    else if (state == MOVE_COPYING && ox_meta_memory_tree_count_rows(w->store->tree) > 0)
        site_count(w->site, "moves that met rows");
}

static void shadow_protocol_changed(struct shadow *w, const char *path, struct ox_buf value)
{
    if (strcmp(path, MOVE_RECORD_PATH) == 0) {
        shadow_record_changed(w, value);
    } else if (strcmp(path, MOVE_CLAIM_PATH) == 0) {
        w->claimed = value.len > 0 && !ox_buf_equal(value, ox_buf_static(MOVE_NOTICE, strlen(MOVE_NOTICE)));
        if (w->role != (w->claimed ? STORE_SPARE : STORE_HOME))
            shadow_violation(w, path, w->claimed ? "a used store was claimed" : "two stores are open to brokers");
    } else if (path_begins(path, MOVE_REPORTS_PATH "/") && move_state_of(w->record) == MOVE_HOLDING) {
        json_auto_t *report = ox_json_parse(value); // an embedded store has no fence, so its hold begins with this
        w->held |= move_state_of(report) == MOVE_HOLDING;
    }
}

// Returns what is wrong with a write, or NULL. `key` stands for the node's new state in the history.
static const char *shadow_judge(const struct shadow *w, const char *path, const struct ox_meta_get *node, const char *key)
{
    if (w->role == STORE_LEFT)
        return "the source was written after the commit";
    if (w->role == STORE_SPARE) {
        bool is_blank = !node || (node->value.len == 0 && node->stat.version == 0); // such as a missing parent
        bool is_copy = is_blank || json_object_get(w->site->history, key);
        return w->claimed && is_copy ? NULL : "the target was written before the commit";
    }
    if (w->claimed)
        return "the target was written before its release";
    if (w->held)
        return "the source was written during the hold";
    const char *before = ox_json_text_or(w->nodes, path, "-1");
    return node && node->stat.version != strtoll(before, NULL, 10) + 1 ? "a late copy has overwritten it" : NULL;
}

static void site_note_balancing(struct site *s, const char *path, struct ox_buf value)
{
    struct bundle_record record = {0};
    if (!path_begins(path, "/service_unit_state/" RIG_NS "/") || bundle_record_decode(value, &record) != OX_OK)
        return;
    if ((s->rig->variant & VARIANT_BALANCER) && variant_is_balancing(record.reason))
        s->balanced_ns = ox_sim_now(s->rig->sim);
    bundle_record_fini(&record);
}

static void shadow_changed(void *ctx, const char *path, const struct ox_meta_get *node, uint64_t writer)
{
    struct shadow *w = ctx;
    json_auto_t *state = node ? node_describe(node) : NULL;
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf("%s %s", path, node ? json_string_value(state) : "");
    const char *wrong = writer && path_is_ordinary(path) ? shadow_judge(w, path, node, key) : NULL;
    if (wrong)
        shadow_violation(w, path, wrong);
    if (w->role == STORE_HOME)
        json_object_set_new(w->site->history, key, json_null());
    if (node && w->role == STORE_HOME)
        site_note_balancing(w->site, path, node->value);
    if (node)
        json_object_set(w->nodes, path, state);
    else
        json_object_del(w->nodes, path);
    shadow_protocol_changed(w, path, node ? node->value : ox_buf_empty());
}

// The epoch is a sequence number of the store. If one came back, deduplication would drop a new producer's messages.
void oracle_tick(struct site *s)
{
    for (size_t i = 0; i < s->rig->count; i++) {
        const struct rig_broker *b = &s->rig->brokers[i];
        if (b->process && b->process->oxbowd.halted)
            rig_violation(s->rig, "%s takes the metadata for stale: %s", b->id, b->process->oxbowd.backend.meta->stale);
        if (strstr(ox_str_get(&b->trouble), "backup"))
            rig_violation(s->rig, "%s takes the metadata for a backup: %s", b->id, ox_str_get(&b->trouble));
        if (!rig_serving(b) || s->served[i] == b->starts)
            continue;
        s->served[i] = b->starts;
        OX_CLEANUP(ox_free_ptr)
        char *key = ox_asprintf("producer epoch %" PRIu64, rig_serving(b)->shard.producer_epoch);
        if (json_object_get(s->history, key))
            rig_violation(s->rig, "%s uses the %s again", b->id, key);
        json_object_set_new(s->history, key, json_null());
    }
}

size_t oracle_count_nodes(const struct site *s, const char *prefix)
{
    size_t count = 0;
    OX_JSON_MEMBERS(s->home->nodes, path, state)
        count += path_begins(path, prefix);
    return count;
}

void oracle_init(struct site *s)
{
    for (size_t i = 0; i < STORES_MAX; i++) {
        s->shadows[i] = (struct shadow){.site = s, .store = &s->stores.all[i], .nodes = json_object()};
        ox_meta_memory_tree_observe(s->stores.all[i].tree, shadow_changed, &s->shadows[i]);
    }
    s->history = json_object();
    s->home = s->shadows;
    s->home->role = STORE_HOME;
}

void oracle_fini(struct site *s)
{
    for (struct shadow *w = s->shadows; w < s->shadows + STORES_MAX; w++) {
        ox_meta_memory_tree_observe(w->store->tree, NULL, NULL);
        json_decref(w->nodes);
        json_decref(w->record);
    }
    json_decref(s->history);
}
