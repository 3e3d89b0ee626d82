// reports.c - asks for a few partitions at a time, so that a distant source does not cost a round trip for each.
#include "kafka/mirror/readiness/reports.h"

#define LANE_ROWS_AT_ONCE 4 // a leader on this broker answers without any I/O

struct polling {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct reports *reports;
    struct ox_op sync;
    size_t next;
    bool leaders_silent, proofs_fail; // the rest is passed over, because each could wait for the same timeout
    struct lane {
        struct ox_seq seq;
        struct ox_op op;
        struct polling *polling;
        unsigned asked; // since its last pause
        struct oxk_mirror_record_row *row;
        struct mirror_request request;
        struct ox_mirror_verify verify;
    } lanes[16];
};

static ox_step lane_ask(struct ox_seq *s);

// The source lacks the offset if its retention has just passed it, or if its log is shorter than the copy.
static ox_step lane_compared(struct ox_seq *s)
{
    struct lane *l = CONTAINER_OF(s, struct lane, seq);
    const struct ox_mirror_verification *v = l->verify.verification;
    l->polling->proofs_fail |= v->error && s->err != OX_E_TOPIC_NOT_FOUND && !ox_mirror_verification_is_out_of_range(v);
    return OX_GOTO(s, lane_ask);
}

static ox_step lane_compare(struct ox_seq *s)
{
    struct lane *l = CONTAINER_OF(s, struct lane, seq);
    struct reports *r = l->polling->reports;
    struct oxk_mirror_record_row *row = l->row;
    l->polling->leaders_silent |= s->err == OX_E_TIMEOUT;
    row->fenced = s->err || l->request.reply->n_rows != 1;
    if (!row->fenced)
        mirror_request_replace(&r->listed, row, l->request.reply->rows);
    int64_t source_end = r->ends ? source_offsets_find(r->ends, row->topic, row->partition) : -1;
    if (row->fenced || source_end < 0 || row->end < OX_MAX(source_end, 1))
        return OX_GOTO(s, lane_ask);
    struct ox_mirror_verification *v = l->verify.verification = &r->proofs[row - r->listed.reply->rows];
    *v = (struct ox_mirror_verification){r->mirror,         ox_strdup(row->topic), row->partition, .batches_only = true,
                                         .probe = r->probe, .next = row->end - 1,  .to = row->end};
    if (l->polling->proofs_fail) {
        v->error = ox_strdup("another partition failed");
        return OX_GOTO(s, lane_ask);
    }
    ox_seq_bind(s, &l->verify.op, "mirror.reports.last_batch");
    ox_mirror_verify(l->polling->all->server, &l->verify);
    return OX_WAIT(s, lane_compared);
}

static ox_step lane_ask(struct ox_seq *s)
{
    struct lane *l = CONTAINER_OF(s, struct lane, seq);
    struct polling *p = l->polling;
    const struct reports *r = p->reports;
    if (l->asked++ == LANE_ROWS_AT_ONCE) {
        l->asked = 0;
        return OX_SLEEP(s, 0, lane_ask);
    }
    const struct mirror *mirror = registry_find(p->all, r->mirror);
    while (p->next < r->listed.reply->n_rows) {
        l->row = &r->listed.reply->rows[p->next++];
        const struct planned_topic *t = mirror ? plan_find(&mirror->plan, l->row->topic) : NULL;
        l->row->fenced = p->leaders_silent || !t || t->run != l->row->run || t->phase == PHASE_STOPPED ||
                         (r->topics && !notes_last(r->topics, t->name) && strcmp(t->name, SCHEMAS_TOPIC) != 0);
        if (l->row->fenced)
            continue;
        ox_seq_bind(s, &l->request.op, "mirror.reports.row");
        mirror_request(p->all, &l->request, REQUEST_END, &(struct oxk_mirror_record){r->mirror, l->row, 1});
        return OX_WAIT(s, lane_compare);
    }
    return OX_FINISH(s, OX_OK);
}

static void lane_done(struct ox_seq *s)
{
    mirror_request_fini(&CONTAINER_OF(s, struct lane, seq)->request);
}

static ox_step polling_ask_leaders(struct ox_seq *s)
{
    struct polling *p = CONTAINER_OF(s, struct polling, seq);
    p->reports->proofs = ox_calloc(p->reports->listed.reply->n_rows + 1, sizeof *p->reports->proofs);
    for (struct lane *l = p->lanes; l < p->lanes + OX_COUNT(p->lanes); l++) {
        l->polling = p;
        ox_seq_fork(s, &l->op, "mirror.reports.lane");
        ox_seq_start_op(&l->seq, s->loop, &l->op, "mirror.reports.lane", lane_ask, lane_done);
    }
    return OX_JOIN(s, ox_seq_end);
}

static ox_step polling_list(struct ox_seq *s)
{
    struct polling *p = CONTAINER_OF(s, struct polling, seq);
    struct reports *r = p->reports;
    ox_seq_bind(s, &r->listed.op, "mirror.reports.list");
    mirror_request(p->all, &r->listed, r->synced ? REQUEST_SYNC : REQUEST_LIST,
                   &(struct oxk_mirror_record){.mirror_name = r->mirror});
    return OX_THEN(s, polling_ask_leaders);
}

static ox_step polling_start(struct ox_seq *s)
{
    struct polling *p = CONTAINER_OF(s, struct polling, seq);
    ox_seq_bind(s, &p->sync, "mirror.reports.read");
    registry_sync(p->all, &p->sync);
    return OX_THEN(s, polling_list);
}

static void polling_done(struct ox_seq *s)
{
    ox_free(CONTAINER_OF(s, struct polling, seq));
}

void reports_start(struct ox_mirrors *m, struct reports *r)
{
    struct polling *p = ox_malloc(sizeof *p);
    p->all = m;
    p->reports = r;
    reports_fini(r);
    ox_seq_start_op(&p->seq, m->loop, &r->op, "mirror.reports", polling_start, polling_done);
}

void reports_fini(struct reports *r)
{
    for (size_t i = 0; r->proofs && i < r->listed.reply->n_rows; i++)
        ox_mirror_verification_fini(&r->proofs[i]);
    ox_free_ptr((void *)&r->proofs);
    mirror_request_fini(&r->listed);
}
