// touch.c - stores and prunes the notes of touched ledgers.
#include "ledger/bucket/core/touch.h"

#include <stdlib.h>

#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/outdate.h"

#define PRUNE_KEYS_MAX 20000u // in memory

static void ids_add_all(struct ox_ranges *to, const struct ox_ranges *from)
{
    for (size_t i = 0; i < from->count; i++)
        ox_ranges_add(to, from->items[i].first, from->items[i].last);
}

static struct bp_key touch_new_key(struct bp_place *p, int64_t mark)
{
    return (struct bp_key){BP_KEY_TOUCHED, (uint32_t)ox_loop_random(p->place.loop), .entry = mark};
}

void bp_touch_begin(struct bp_place *p, struct bp_touch *touch, const struct ox_ranges *ids)
{
    ids_add_all(&touch->ids, ids);
    ox_list_push_back(&p->touches, &touch->link);
}

void bp_touch_end(struct bp_place *p, struct bp_touch *touch, bool advanced)
{
    if (!advanced || !bp_has_generation(p))
        ids_add_all(&p->unnoted, &touch->ids);
    ox_list_remove(&p->touches, &touch->link);
    ox_ranges_fini(&touch->ids);
}

// ---- storing

struct storer {
    struct bp_job job;
    int64_t mark;
    struct ox_ranges ids;
    char key[BP_KEY_BYTES];
    struct ox_buf contents;
    struct ox_bucket_call put;
};

static ox_step storer_put(struct ox_seq *s)
{
    struct storer *t = bp_job_of(s);
    struct bp_place *p = t->job.place;
    t->ids = p->unnoted;
    p->unnoted = (struct ox_ranges){0};
    OX_LIST_EACH_OF(&p->touches, const struct bp_touch, link, touch)
        ids_add_all(&t->ids, &touch->ids);
    if (t->ids.count == 0 || p->heartbeat.state == BP_HEARTBEAT_OFF)
        return OX_FINISH(s, OX_OK);
    bp_key_format(t->key, touch_new_key(p, t->mark));
    t->contents = bp_written_encode(&t->ids);
    t->put = (struct ox_bucket_call){.traffic = OX_BUCKET_CONTROL, .key = t->key, .timeout_ns = p->config.write_timeout_ns};
    ox_seq_bind(s, &t->put.op, "bucket.touches.put");
    ox_bucket_put(p->bucket, &t->put, &t->contents, 1);
    return OX_WAIT(s, ox_seq_end);
}

static void storer_fini(struct bp_job *job)
{
    struct storer *t = CONTAINER_OF(job, struct storer, job);
    if (job->seq.err != OX_OK)
        ids_add_all(&job->place->unnoted, &t->ids);
    ox_ranges_fini(&t->ids);
    ox_bucket_call_fini(&t->put);
    ox_buf_unref(&t->contents);
}

void bp_touches_store(struct bp_place *p, struct ox_op *op, uint64_t mark)
{
    struct storer *t = bp_job_start(p, sizeof *t, op, "bucket.touches", storer_put, storer_fini);
    t->mark = (int64_t)mark;
}

// ---- pruning

struct pruner {
    struct bp_job job;
    struct ox_bucket_call list;
    struct bp_key *notes;
    size_t count, cap;
    struct bp_keys garbage;
    struct ox_op step;
};

static ox_step pruner_listed(struct ox_seq *s);
static ox_step pruner_replace(struct ox_seq *s);
static ox_step pruner_delete(struct ox_seq *s);

static ox_step pruner_list(struct ox_seq *s)
{
    struct pruner *r = bp_job_of(s);
    r->list.key = BP_TOUCHED_PREFIX;
    ox_seq_bind(s, &r->list.op, "bucket.touches.list");
    ox_bucket_list(r->job.place->bucket, &r->list, r->list.next);
    return OX_THEN(s, pruner_listed);
}

static ox_step pruner_listed(struct ox_seq *s)
{
    struct pruner *r = bp_job_of(s);
    for (size_t i = 0; i < r->list.object_count; i++) {
        struct bp_key key = bp_key_parse(r->list.objects[i].key);
        if (key.kind == BP_KEY_TOUCHED)
            *OX_APPEND(r->notes, r->count, r->cap) = key;
    }
    if (r->list.next && r->count < PRUNE_KEYS_MAX)
        return OX_GOTO(s, pruner_list);
    return r->count > BP_TOUCH_NOTES_KEPT + 1 ? OX_GOTO(s, pruner_replace) : OX_FINISH(s, OX_OK);
}

static int note_compare(const void *left, const void *right)
{
    const struct bp_key *a = left, *b = right;
    return (a->entry > b->entry) - (a->entry < b->entry);
}

// The new note is empty, and has the highest mark of those that it replaces.
static ox_step pruner_replace(struct ox_seq *s)
{
    struct pruner *r = bp_job_of(s);
    size_t old = r->count - BP_TOUCH_NOTES_KEPT;
    qsort(r->notes, r->count, sizeof *r->notes, note_compare);
    for (size_t i = 0; i < old; i++)
        bp_keys_add_note(&r->garbage, r->notes[i]);
    ox_seq_bind(s, &r->step, "bucket.touches.replace");
    bp_note(r->job.place, &r->step, touch_new_key(r->job.place, r->notes[old - 1].entry));
    return OX_THEN(s, pruner_delete);
}

static ox_step pruner_delete(struct ox_seq *s)
{
    struct pruner *r = bp_job_of(s);
    r->garbage.is_final = true;
    ox_seq_bind(s, &r->step, "bucket.touches.delete");
    bp_delete_objects(r->job.place, &r->step, &r->garbage);
    return OX_WAIT(s, ox_seq_end);
}

static void pruner_fini(struct bp_job *job)
{
    struct pruner *r = CONTAINER_OF(job, struct pruner, job);
    ox_bucket_call_fini(&r->list);
    bp_keys_fini(&r->garbage);
    ox_free(r->notes);
}

void bp_touches_prune(struct bp_place *p)
{
    if (p->heartbeat.state == BP_HEARTBEAT_RUNNING)
        (void)bp_job_start(p, sizeof(struct pruner), NULL, "bucket.touches.prune", pruner_list, pruner_fini);
}
