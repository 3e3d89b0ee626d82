// outdate.c - asks the broker to advance the generation, and repeats that after a passing failure.
#include "ledger/bucket/core/outdate.h"

#include "io/deadline.h"
#include "ledger/bucket/core/touch.h"
#include "ledger/router.h"

#define RETRY_FIRST_NS (20 * OX_MS)
#define RETRY_MAX_NS OX_SEC

struct outdater {
    struct bp_job job;
    bool for_upload;
    uint64_t give_up_ns;
    struct ox_backoff backoff;
    struct ox_op advance;
    struct bp_touch touch;
};

static ox_step outdater_ask(struct ox_seq *s);

bool bp_has_generation(const struct bp_place *p)
{
    return p->place.router && p->place.router->generations;
}

static ox_step outdater_answered(struct ox_seq *s)
{
    struct outdater *o = bp_job_of(s);
    struct bp_place *p = o->job.place;
    bool of_bucket = ox_remote_failed(s->err) || s->err == OX_E_PLACE_CHANGED;
    if (s->err == OX_OK || s->err == OX_E_SHUTDOWN || bp_stopping(p))
        return OX_FINISH(s, s->err == OX_OK ? OX_OK : OX_E_SHUTDOWN);
    bool may_pass = !of_bucket || (o->for_upload && s->err == OX_E_BUCKET_UNAVAILABLE);
    if (!may_pass || ox_now_ns(s->loop) >= o->give_up_ns)
        return OX_FINISH(s, of_bucket ? s->err : OX_E_PLACE_FAILED);
    return OX_PARK(s, &p->sleepers, ox_backoff_next(&o->backoff, s->loop, RETRY_FIRST_NS, RETRY_MAX_NS), outdater_ask);
}

static ox_step outdater_ask(struct ox_seq *s)
{
    struct outdater *o = bp_job_of(s);
    const struct ox_place *place = &o->job.place->place;
    if (!bp_has_generation(o->job.place))
        return OX_FINISH(s, OX_OK);
    struct ox_generations *g = place->router->generations;
    ox_seq_bind(s, &o->advance, "bucket.outdate.advance");
    (o->for_upload ? g->catch_up : g->advance)(g, &o->advance, place->slot);
    return OX_WAIT(s, outdater_answered);
}

static void outdater_fini(struct bp_job *job)
{
    bp_touch_end(job->place, &CONTAINER_OF(job, struct outdater, job)->touch, job->seq.err == OX_OK);
}

static void outdater_start(struct bp_place *p, struct ox_op *op, bool for_upload, struct ox_ranges give_touched)
{
    struct outdater *o = bp_job_start(p, sizeof *o, op, "bucket.outdate", outdater_ask, outdater_fini);
    bp_touch_begin(p, &o->touch, &give_touched);
    ox_ranges_fini(&give_touched);
    o->for_upload = for_upload;
    o->give_up_ns = ox_now_ns(p->place.loop) + p->config.write_timeout_ns;
}

void bp_outdate(struct bp_place *p, struct ox_op *op)
{
    outdater_start(p, op, false, (struct ox_ranges){0});
}

void bp_outdate_touched(struct bp_place *p, struct ox_op *op, struct ox_ranges give_touched)
{
    outdater_start(p, op, false, give_touched);
}

void bp_outdate_note_create(struct bp_place *p)
{
    if (p->place.router)
        p->place.router->slots[p->place.slot].commits++;
}

void bp_outdate_creates(struct bp_place *p, struct ox_op *op)
{
    outdater_start(p, op, true, (struct ox_ranges){0});
}

// The create is counted again, because an advance that has covered it already came without the note.
void bp_outdate_bulk(struct bp_place *p, struct ox_op *op, int64_t id)
{
    struct ox_ranges touched = {0};
    ox_ranges_add(&touched, id, id);
    bp_outdate_note_create(p);
    outdater_start(p, op, true, touched);
}
