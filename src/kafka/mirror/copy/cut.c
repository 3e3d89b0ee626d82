// cut.c - decides where a copy is truncated, and takes the steps that must come before that.
#include "kafka/mirror/copy/copy.h"
#include "kafka/mirror/sync/group_rewind.h"

void cut_set_state(struct copy *c, enum cut_state state)
{
    OX_ASSERT(state == CUT_DECIDED || c->cut.state != CUT_NONE);
    if (state == CUT_NONE || c->cut.state == CUT_NONE)
        c->cut = (struct copy_cut){0};
    c->cut.state = state;
}

bool copy_is_asked_to_truncate(const struct copy *c)
{
    return c->recopies || (c->planned->truncates && c->row.stage == STAGE_ALIGNED);
}

bool copy_may_truncate(const struct copy *c)
{
    return c->worker->mirror->plan.unclean || copy_is_asked_to_truncate(c);
}

// What was known about the source's log start may not hold for the records that follow the cut.
static void copy_cut(struct copy *c, int64_t offset, bool rewinds)
{
    fetcher_leave(c);
    check_abandon(c);
    cut_set_state(c, CUT_DECIDED);
    c->cut.offset = c->cut.from = offset;
    c->proof.recent_to = 0;
    c->cut.rewinds = rewinds;
    c->recopies &= offset > 0; // a second copy that fails too waits for the operator
    c->row.source_start = OX_MIN(c->row.source_start, offset);
    c->row.skipped_to = OX_MIN(c->row.skipped_to, offset);
    copy_store_row(c);
}

void copy_start_over(struct copy *c)
{
    copy_cut(c, 0, false);
}

// Only the offsets that both logs have can be compared. Unless they begin with equal records, everything is copied again.
// So it is if compaction has passed the offset. An earlier difference is then never found, so all records count as
// divergent, both for the report and for the groups.
void copy_diverged(struct copy *c, int64_t offset)
{
    bool shares_records = offset > c->fetch.seen_start && c->partition->start <= c->fetch.seen_start;
    if (offset < c->fetch.tail ? copy_may_truncate(c) : c->fetch.tail > 0 && copy_is_asked_to_truncate(c))
        copy_cut(c, shares_records && offset < c->fetch.tail ? ox_partition_truncation_point(c->partition, offset) : 0, true);
    else
        copy_fail_diverged(c, offset);
}

static void copy_rewound(struct copy *c)
{
    c->cut.rewinds = false;
}

// Below the source's log start, a group would be out of range, and its consumers might go to the end.
static void copy_rewind_groups(struct copy *c)
{
    int64_t offset = OX_MAX(c->cut.from, c->fetch.seen_start);
    struct ox_op *op = copy_wait(c, "lower the offsets of the groups", copy_rewound);
    ox_kafka_rewind_groups(c->worker->all->server, op, c->row.topic, c->key.id, c->key.partition, offset);
}

int64_t copy_truncation_point(const struct copy *c)
{
    return c->cut.all ? 0 : ox_partition_truncation_point(c->partition, c->cut.offset);
}

// The groups come before the truncation, because nothing would show after a crash that they are still due.
void copy_align(struct copy *c)
{
    if (c->cut.state == CUT_NONE) {
        cut_set_state(c, CUT_DECIDED);
        c->cut.offset = c->cut.from = plan_keep(c->planned, c->row.partition);
        c->fetch.seen_start = 0; // no fetch of this run has shown it
        c->cut.rewinds = true;
    }
    if (c->partition->end <= c->cut.offset) {
        cut_set_state(c, CUT_NONE);
        if (c->row.stage == STAGE_NEW)
            copy_set_stage(c, STAGE_ALIGNED);
        else
            copy_store_row(c);
    } else if (c->row.stage != STAGE_NEW && c->cut.offset > 0 && copy_truncation_point(c) == 0) {
        copy_cut(c, 0, true); // as copy_diverged does, which did not know it yet
    } else if (c->cut.state != CUT_KEPT || c->cut.kept_from != copy_truncation_point(c)) {
        if (copy_need_last_batch(c))
            copy_keep_aside(c, copy_wait(c, "move the divergent records aside", NULL));
    } else if (c->cut.rewinds) {
        copy_rewind_groups(c);
    } else {
        OX_CRASHPOINT(c->op.loop, "mirror.after_aside");
        OX_ASSERT(c->cut.state == CUT_KEPT && !c->fetch.fetcher && !c->fetch.appends); // rule 5
        cut_set_state(c, CUT_DECIDED); // if it fails, compaction may have changed what has to be set aside
        ox_partition_truncate(c->partition, copy_wait(c, "truncate the partition", NULL), copy_truncation_point(c));
    }
}
