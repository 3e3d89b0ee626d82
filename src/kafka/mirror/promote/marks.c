// marks.c - one compare-and-set for each topic of a demotion.
#include "kafka/mirror/promote/marks.h"

#define MARKS_AT_ONCE 64u

struct marking {
    struct ox_seq seq;
    struct ox_kafka *server;
    const struct plan *plan;
    int64_t run;
    const json_t *epochs;             // NULL while undoing
    const struct planned_topic *last; // that has been dealt with
    struct marked {
        struct ox_mirror_topic_edit edit;
        const struct marking *marking;
        const struct planned_topic *topic;
    } topics[MARKS_AT_ONCE];
    size_t count;
};

static bool marked_edit(struct ox_mirror_topic_edit *e)
{
    const struct marked *m = CONTAINER_OF(e, struct marked, edit);
    const struct marking *k = m->marking;
    struct ox_mirror_mark old = e->mark;
    e->mark = (struct ox_mirror_mark){k->epochs ? k->run : m->topic->run, k->epochs != NULL, old.epoch + 1};
    if (k->epochs)
        return !old.read_only && old.epoch == ox_json_int(k->epochs, e->name);
    return old.read_only ? old.run == k->run : old.run <= m->topic->run;
}

// A topic that has been deleted or belongs to a later run needs no undoing.
static enum ox_err marked_outcome(const struct marked *m)
{
    enum ox_err err = m->edit.op.err;
    if (m->marking->epochs)
        return !err && m->edit.partitions != m->topic->partitions ? OX_E_CANCELED : err;
    return err == OX_E_CANCELED || err == OX_E_TOPIC_NOT_FOUND || err == OX_E_IDENTITY_MISMATCH || err == OX_E_EXISTS
               ? OX_OK
               : err;
}

static ox_step marking_next(struct ox_seq *s)
{
    struct marking *k = CONTAINER_OF(s, struct marking, seq);
    for (; k->count; k->count--)
        if (marked_outcome(&k->topics[k->count - 1]))
            return OX_FINISH(s, marked_outcome(&k->topics[k->count - 1]));
    for (const struct planned_topic *t; k->count < MARKS_AT_ONCE && (t = plan_next(k->plan, k->last)); k->last = t) {
        if (t->state != TOPIC_DEMOTING)
            continue;
        struct marked *m = &k->topics[k->count++];
        *m = (struct marked){{.name = t->name, .id = t->id, .edit = marked_edit}, k, t};
        ox_seq_fork(s, &m->edit.op, "mirror.demotion.mark");
        ox_mirror_topic_edit(k->server, &m->edit);
    }
    return k->count ? OX_JOIN(s, marking_next) : OX_FINISH(s, OX_OK);
}

static void marking_done(struct ox_seq *s)
{
    ox_free(CONTAINER_OF(s, struct marking, seq));
}

void marks_set(struct ox_kafka *k, struct ox_op *op, const struct plan *plan, int64_t run, const json_t *epochs)
{
    struct marking *marking = ox_malloc(sizeof *marking);
    marking->server = k;
    marking->plan = plan;
    marking->run = run;
    marking->epochs = epochs;
    ox_seq_start_op(&marking->seq, op->loop, op, "mirror.marks", marking_next, marking_done);
}

void marks_undo(struct ox_kafka *k, struct ox_op *op, const struct plan *plan, int64_t run)
{
    marks_set(k, op, plan, run, NULL);
}
