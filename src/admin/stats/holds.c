// holds.c - walks over all logs, and looks for the hold's cursor below each.
#include "admin/stats/holds.h"

#include <string.h>

#include "broker/core/restore_hold.h"
#include "mledger/places.h"

#define HOLDS_RESTORED_PATH "/oxbow/restored" // every restore writes it
#define HOLDS_BATCH 128U
#define HOLDS_RESCAN_NS (60 * OX_SEC)
#define HOLDS_RESCAN_EMPTY_NS (3600 * OX_SEC) // a restore adds holds only while the brokers are stopped

struct holds_probe {
    struct ox_topic_name topic;
    struct ox_meta_get cursor;
};

struct holds_scan {
    struct ox_seq seq;
    struct ox_admin *admin;
    struct admin_request *request; // NULL: only for the metric
    struct ox_meta_get restored;
    struct ox_ml_walk walk;
    struct holds_probe probes[HOLDS_BATCH];
    size_t probe_count;
    json_t *held;
    int64_t held_count;
};

static ox_step holds_walk(struct ox_seq *s);

static struct holds_scan *holds_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct holds_scan, seq);
}

static void holds_clear_probes(struct holds_scan *h)
{
    while (h->probe_count > 0) {
        struct holds_probe *p = &h->probes[--h->probe_count];
        ox_topic_name_fini(&p->topic);
        ox_buf_unref(&p->cursor.value);
    }
}

static ox_step holds_probed(struct ox_seq *s)
{
    struct holds_scan *h = holds_of(s);
    for (const struct holds_probe *p = h->probes; p < h->probes + h->probe_count; p++) {
        if (p->cursor.op.err == OX_E_NOT_FOUND)
            continue;
        if (p->cursor.op.err != OX_OK)
            return OX_FINISH(s, p->cursor.op.err);
        if (!json_object_get(h->held, p->topic.ns))
            json_object_set_new(h->held, p->topic.ns, json_array());
        json_array_append_new(json_object_get(h->held, p->topic.ns), ox_json_string(p->topic.full));
        h->held_count++;
    }
    holds_clear_probes(h);
    return h->walk.log ? OX_SLEEP(s, 0, holds_walk) : OX_FINISH(s, OX_OK);
}

static ox_step holds_walked(struct ox_seq *s)
{
    struct holds_scan *h = holds_of(s);
    if (h->walk.log)
        h->probe_count += ox_topic_name_from_storage(&h->probes[h->probe_count].topic, h->walk.log) == OX_OK;
    if (h->walk.log && h->probe_count < HOLDS_BATCH)
        return OX_GOTO(s, holds_walk);
    for (struct holds_probe *p = h->probes; p < h->probes + h->probe_count; p++) {
        OX_CLEANUP(ox_free_ptr)
        char *log = ox_topic_name_storage(&p->topic);
        ox_seq_fork(s, &p->cursor.op, "admin.holds.cursor");
        ox_meta_getf(h->admin->shard->meta, &p->cursor, "/managed-ledgers/%s/" RESTORE_SUBSCRIPTION, log);
    }
    return OX_JOIN(s, holds_probed);
}

static ox_step holds_walk(struct ox_seq *s)
{
    struct holds_scan *h = holds_of(s);
    if (h->admin->shard->state != OX_SHARD_RUNNING)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    ox_seq_bind(s, &h->walk.op, "admin.holds.walk");
    ox_ml_walk_next(&h->walk);
    return OX_THEN(s, holds_walked);
}

// A cluster that was never restored has no holds.
static ox_step holds_restored_read(struct ox_seq *s)
{
    ox_buf_unref(&holds_of(s)->restored.value);
    return s->err == OX_OK ? OX_GOTO(s, holds_walk) : OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

static ox_step holds_read_restored(struct ox_seq *s)
{
    struct holds_scan *h = holds_of(s);
    ox_seq_bind(s, &h->restored.op, "admin.holds.restored");
    ox_meta_get(h->admin->shard->meta, &h->restored, HOLDS_RESTORED_PATH);
    return OX_WAIT(s, holds_restored_read);
}

static void holds_done(struct ox_seq *s, enum ox_err err)
{
    struct holds_scan *h = holds_of(s);
    struct ox_admin *admin = h->admin;
    admin->holds_due_ns =
        ox_now_ns(s->loop) + (err == OX_OK && h->held_count == 0 ? HOLDS_RESCAN_EMPTY_NS : HOLDS_RESCAN_NS);
    if (err == OX_OK)
        admin->held_topics.value = h->held_count;
    if (h->request && err == OX_OK)
        admin_json(h->request, HTTP_OK, json_incref(h->held));
    else if (h->request)
        admin_error(h->request, err, "the list of held topics", NULL);
    holds_clear_probes(h);
    ox_ml_walk_end(&h->walk);
    json_decref(h->held);
    ox_free(h);
    shard_work_end(admin->shard);
}

static void holds_start(struct ox_admin *admin, struct admin_request *r)
{
    struct holds_scan *h = ox_malloc(sizeof *h);
    h->admin = admin;
    h->request = r;
    h->held = json_object();
    admin->holds_due_ns = UINT64_MAX;
    shard_work_begin(admin->shard);
    ox_ml_walk_begin(admin->shard->mledgers, &h->walk, false);
    ox_ml_walk_restrict(&h->walk, NULL);
    ox_seq_start(&h->seq, admin->shard->loop, "admin.holds", holds_read_restored, holds_done);
}

void admin_holds_show(struct admin_request *r)
{
    if (r->admin->shard->state == OX_SHARD_RUNNING)
        holds_start(r->admin, r);
    else
        admin_error(r, OX_E_SHUTDOWN, "the list of held topics", NULL);
}

void admin_holds_refresh(struct ox_admin *admin)
{
    struct ox_shard *sh = admin->shard;
    struct ox_broker_info leader;
    if (sh->state != OX_SHARD_RUNNING || !sh->mledgers || !ox_owners_leader(&sh->owners, &leader))
        return;
    if (strcmp(leader.id, ox_owners_self(&sh->owners).id) != 0) {
        admin->held_topics.value = 0;
        admin->holds_due_ns = 0;
    } else if (ox_now_ns(sh->loop) >= admin->holds_due_ns) {
        holds_start(admin, NULL);
    }
}
