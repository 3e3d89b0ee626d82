// pace.c - measures a writer that is behind, and stores the commit interval with which it would keep up.
#include "kafka/mirror/back/pace.h"

#include "kafka/mirror/back/back_int.h"

#define WINDOW_NS (2 * OX_SEC)
#define BEHIND_MS 1000
#define BATCHES_PER_RUN_MAX 2 // with more, the records take most of the time

struct alignment {
    struct registry_update update;
    struct back *back;
    char *topic;
    int64_t interval_ms;
};

// A stored interval stays unless a measurement differs by half, so that the partitions do not change it in turns.
static bool interval_is_close(int64_t stored_ms, int64_t measured_ms)
{
    return 2 * OX_MAX(stored_ms, measured_ms) <= 3 * OX_MIN(stored_ms, measured_ms);
}

static enum ox_err alignment_edit(struct registry_update *u, struct plan *plan)
{
    struct alignment *a = CONTAINER_OF(u, struct alignment, update);
    struct planned_topic *t = plan_find(plan, a->topic);
    if (!t || t->state != TOPIC_WRITTEN_BACK)
        return OX_E_CONFLICT;
    if (interval_is_close(plan->measured_interval_ms, a->interval_ms))
        a->interval_ms = plan->measured_interval_ms;
    plan->measured_interval_ms = a->interval_ms;
    t->aligns_commits = true;
    return OX_OK;
}

// After a failure, the next window tries again.
static void alignment_done(struct ox_op *op)
{
    struct alignment *a = CONTAINER_OF(op, struct alignment, update.op);
    struct worker *w = a->back->worker;
    if (!op->err)
        ox_warn(w->all->log, "mirror.write_back.aligned", "mirror=%s topic=%s interval_ms=%lld hint=" OX_LOG_Q,
                w->mirror->name, a->topic, (long long)a->interval_ms,
                "commits wait so that the write-back keeps up; " OX_MIRROR_COMMIT_INTERVAL "=0 ends that");
    a->back->is_aligning = false;
    ox_free(a->topic);
    ox_free(a);
    worker_release(w);
}

static void copy_align_commits(struct copy *c, int64_t interval_ms)
{
    struct worker *w = c->worker;
    const struct plan *plan = &w->mirror->plan;
    if (plan->commit_interval_ms >= 0 || interval_ms > OX_MIRROR_COMMIT_INTERVAL_MAX || w->back->is_aligning ||
        interval_is_close(plan_commit_interval_ms(plan, c->planned), interval_ms))
        return;
    struct alignment *a = ox_malloc_raw(sizeof *a);
    *a = (struct alignment){{.name = w->mirror->name, .edit = alignment_edit}, w->back, ox_strdup(c->row.topic), interval_ms};
    w->back->is_aligning = true;
    worker_hold(w);
    ox_op_init(&a->update.op, w->all->loop, alignment_done, "mirror.back.align");
    registry_update(w->all, &a->update);
}

void pace_count_run(struct pace *pace, struct copy *c)
{
    struct ox_loop *loop = c->worker->all->loop;
    uint64_t elapsed_ns = ox_now_ns(loop) - pace->began_ns;
    int64_t backlog = c->partition->stable - c->row.end;
    pace->runs++;
    if (pace->began_ns && elapsed_ns < WINDOW_NS)
        return;
    int64_t interval_ms = 0;
    if (pace->began_ns && backlog > pace->backlog && pace->batches <= BATCHES_PER_RUN_MAX * pace->runs &&
        back_lag_ms(&c->row, (int64_t)ox_wall_ms(loop)) >= BEHIND_MS)
        interval_ms = (int64_t)(2 * elapsed_ns / pace->runs / OX_MS) + 1;
    // A pause of the source makes one window slow, so two in a row must ask for an interval.
    if (interval_ms && pace->interval_ms)
        copy_align_commits(c, OX_MIN(interval_ms, pace->interval_ms));
    *pace = (struct pace){.began_ns = ox_now_ns(loop), .backlog = backlog, .interval_ms = interval_ms};
}
