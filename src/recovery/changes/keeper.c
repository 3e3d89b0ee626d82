// keeper.c - learns of all brokers' deferred records, saves them in the data directory, and tells the others that it has.
#include <string.h>

#include "recovery/changes/changes_int.h"

#define KEEPER_TICK_NS OX_SEC // for retries, and for buckets that have been opened

struct keeper {
    struct changes_job job;
    json_t *saved;     // `known`, when this round began
    json_t *published; // what this broker's node has, or NULL
    struct ox_op step;
    struct ox_meta_put put;
    struct ox_meta_del del;
};

static ox_step keeper_save(struct ox_seq *s);

static void shared_changed(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    struct changes_state *c = CONTAINER_OF(t, struct changes_state, shared);
    const char *series = strchr(key, '/') + 1;
    bool is_broker = strncmp(key, SHARED_BROKERS, strlen(SHARED_BROKERS)) == 0;
    json_auto_t *value = node ? ox_json_parse(node->value) : NULL;
    if (!value) {
        json_object_del(is_broker ? c->brokers : c->versions, series);
    } else if (is_broker) {
        json_object_set(c->brokers, series, value);
    } else {
        json_object_set_new(c->versions, series, json_integer(node->stat.version));
        changes_defer(c, series, value);
    }
    changes_notify(c);
}

static ox_step keeper_rest(struct ox_seq *s)
{
    struct keeper *k = changes_job_of(s);
    struct changes_state *c = k->job.state;
    if (c->closing || s->loop->dead)
        return OX_FINISH(s, OX_OK);
    if (ox_now_ns(s->loop) >= c->audit_due_ns && changes_on_postgres(c) && !c->owner->meta->stale)
        comparison_audit(c, NULL);
    changes_mark_buckets(c);
    return json_equal(k->saved, c->known) ? OX_PARK(s, &c->progress, KEEPER_TICK_NS, keeper_save) : OX_GOTO(s, keeper_save);
}

// A live broker removes its own node, because it may still wait for others to read it.
static ox_step keeper_remove_uploaded(struct ox_seq *s)
{
    struct keeper *k = changes_job_of(s);
    struct changes_state *c = k->job.state;
    c->joined |= s->err == OX_OK;
    OX_JSON_MEMBERS(c->versions, series, version) {
        if (json_object_get(c->deferred, series) || (json_object_get(c->brokers, series) && strcmp(series, c->series) != 0))
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf(SHARED_PATH "/" SHARED_RECORDS "%s", series);
        ox_seq_bind(s, &k->del.op, "changes.remove");
        ox_meta_del(c->owner->meta, &k->del, path, json_integer_value(version));
        return OX_WAIT(s, keeper_rest);
    }
    return OX_GOTO(s, keeper_rest);
}

static ox_step keeper_published(struct ox_seq *s)
{
    struct keeper *k = changes_job_of(s);
    if (s->err != OX_OK)
        return OX_GOTO(s, keeper_rest);
    json_decref(k->published);
    k->published = json_incref(k->saved);
    if (k->job.state->joined)
        return OX_GOTO(s, keeper_remove_uploaded);
    ox_seq_bind(s, &k->step, "changes.join");
    subtree_sync(&k->job.state->shared, &k->step, "");
    return OX_WAIT(s, keeper_remove_uploaded);
}

static ox_step keeper_publish(struct ox_seq *s)
{
    struct keeper *k = changes_job_of(s);
    const struct changes_state *c = k->job.state;
    if (s->err != OX_OK || !c->file || c->closing || c->owner->meta->session != OX_META_CONNECTED)
        return OX_GOTO(s, keeper_rest);
    if (json_equal(k->saved, k->published))
        return keeper_published(s);
    changes_put(&k->job, &k->put, ox_asprintf(SHARED_PATH "/" SHARED_BROKERS "%s", c->series), k->saved, OX_META_EPHEMERAL);
    return OX_WAIT(s, keeper_published);
}

static ox_step keeper_save(struct ox_seq *s)
{
    struct keeper *k = changes_job_of(s);
    json_decref(k->saved);
    k->saved = json_copy(k->job.state->known);
    ox_seq_bind(s, &k->step, "changes.save");
    saved_store(k->job.state, &k->step);
    return OX_WAIT(s, keeper_publish);
}

static void keeper_fini(void *job)
{
    struct keeper *k = job;
    subtree_close(&k->job.state->shared, NULL);
    json_decref(k->saved);
    json_decref(k->published);
}

void keeper_start(struct changes_state *c)
{
    c->shared = (struct subtree){.meta = c->owner->meta, .path = SHARED_PATH, .depth = 2, .changed = shared_changed};
    changes_job_start(c, sizeof(struct keeper), NULL, keeper_save, keeper_fini);
}
