// heartbeat.c - stores this process's beats, and answers roll calls.
#include "ledger/bucket/core/heartbeat.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/roster.h"

#define TICK_NS OX_SEC
#define FRESH_NS (BP_BEAT_NS + 2 * TICK_NS)
#define STORE_TIMEOUT_NS (10 * OX_SEC)
#define PRUNE_TICKS 60u
#define SECOND_PRUNE_TICK 20u // by which the processes that were dead at the start have been silent for long enough

bool bp_heartbeat_describe(struct bp_place *p)
{
    struct bp_beat *beat = &p->heartbeat.beat;
    struct ox_bucket_user_info info = {.broker = "", .address = ""};
    if (p->user)
        p->user->describe(p->user, &info);
    ox_free(beat->broker);
    ox_free(beat->address);
    beat->broker = ox_strdup(info.broker);
    beat->address = ox_strdup(info.address);
    beat->restoring = info.restoring;
    beat->notes_touches = true;
    beat->directory = info.directory;
    beat->takeover = OX_MAX(beat->takeover, p->takeover);
    if (info.serving) // on PostgreSQL every broker has heartbeats, and after a move from it those that restart have none
        beat->incomplete = !*info.address;
    p->heartbeat.serving = info.serving;
    if (*info.address && !p->heartbeat.process) {
        p->heartbeat.process = bp_random(p);
        snprintf(p->place.process, sizeof p->place.process, "%016" PRIx64, p->heartbeat.process);
    }
    return *info.address;
}

bool bp_heartbeat_is_fresh(const struct bp_place *p)
{
    return bp_expiry_is_after(p, p->heartbeat.expiry, BP_LEASE_NS - FRESH_NS);
}

// ---- one beat

struct sender {
    struct bp_job job;
    struct bp_expiry expiry;
    char key[BP_KEY_BYTES];
    struct ox_buf contents;
    struct ox_bucket_call own, *call;
};

static ox_step sender_stored(struct ox_seq *s)
{
    struct sender *d = bp_job_of(s);
    struct bp_heartbeat *h = &d->job.place->heartbeat;
    if (s->err == OX_OK && d->expiry.ns >= h->expiry.ns)
        h->expiry = d->expiry;
    if (s->err != OX_OK)
        h->due_ns = 0;
    ox_buf_unref(&d->contents);
    return OX_FINISH(s, s->err);
}

static ox_step sender_put(struct ox_seq *s)
{
    struct sender *d = bp_job_of(s);
    d->call->key = d->key;
    ox_seq_bind(s, &d->call->op, "bucket.beat.put");
    ox_bucket_put(d->job.place->bucket, d->call, &d->contents, 1);
    return OX_WAIT(s, sender_stored);
}

void bp_heartbeat_store(struct bp_place *p, struct ox_op *op, struct ox_bucket_call *call)
{
    struct bp_heartbeat *h = &p->heartbeat;
    OX_ASSERT(h->state != BP_HEARTBEAT_OFF);
    struct sender *d = bp_job_start(p, sizeof *d, op, "bucket.beat", sender_put, NULL);
    d->own = (struct ox_bucket_call){.traffic = OX_BUCKET_CONTROL, .timeout_ns = STORE_TIMEOUT_NS};
    d->call = call ? call : &d->own;
    d->expiry = bp_expiry_from_now(p);
    d->contents = bp_beat_encode(&h->beat);
    bp_beat_key(d->key, h->process, ++h->sequence);
    ox_buf_unref(&h->sent);
    h->sent = ox_buf_ref(d->contents);
    h->due_ns = ox_now_ns(p->place.loop) + BP_BEAT_NS - TICK_NS / 2;
}

// ---- the roll call

static uint64_t roll_call_term(struct ox_buf value)
{
    char text[19] = "";
    if (value.len > 0)
        memcpy(text, value.data, OX_MIN(value.len, sizeof text - 1));
    return strtoull(text, NULL, 10);
}

static enum ox_err roll_call_put(struct ox_meta_update *u, uint64_t term, const char *suffix)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64 "%s", term, suffix);
    return ox_meta_update_put(u, ox_buf_copy(text, strlen(text)));
}

bool bp_roll_call_is_open(struct ox_buf value)
{
    return value.len == 0 || value.data[value.len - 1] == '?';
}

enum ox_err bp_roll_call_open(struct ox_meta_update *u)
{
    return roll_call_put(u, roll_call_term(u->value), "?");
}

struct bp_beater {
    struct bp_job job;
    uint32_t ticks; // since the broker began to serve
    bool called;    // the node may have changed since it was last read
    char *path;
    struct ox_meta_watch watch;
    struct ox_meta_listener listener;
    struct ox_meta_update answer;
    struct ox_op last;
};

// All processes on this metadata take the highest term, so that none of them counts as outdated.
static enum ox_err answer_change(struct ox_meta_update *u)
{
    struct bp_beat *beat = &CONTAINER_OF(u, struct bp_beater, answer)->job.place->heartbeat.beat;
    uint64_t term = roll_call_term(u->value);
    beat->term = OX_MAX(beat->term, term);
    return term < beat->term || bp_roll_call_is_open(u->value) ? roll_call_put(u, beat->term, "") : OX_OK;
}

static void answer_done(struct ox_op *op);

static void answer_start(struct bp_beater *b)
{
    struct bp_place *p = b->job.place;
    if (!b->called || ox_op_pending(&b->answer.op) || p->meta->session != OX_META_CONNECTED)
        return;
    b->called = false;
    ox_op_init(&b->answer.op, p->place.loop, answer_done, "bucket.heartbeat.answer");
    ox_meta_update(p->meta, &b->answer, b->path, answer_change);
}

static void answer_done(struct ox_op *op)
{
    struct bp_beater *b = CONTAINER_OF(op, struct bp_beater, answer.op);
    if (b->job.place->heartbeat.state != BP_HEARTBEAT_RUNNING)
        ox_seq_wake(&b->job.seq, OX_OK);
    else if (op->err == OX_OK)
        answer_start(b);
    else
        b->called = true;
}

static void answer_called(struct ox_meta_watch *w, enum ox_meta_event event)
{
    (void)event;
    struct bp_beater *b = CONTAINER_OF(w, struct bp_beater, watch);
    b->called = true;
    answer_start(b);
}

// ---- the heartbeat

static ox_step beater_end(struct ox_seq *s);

static ox_step beater_drain(struct ox_seq *s)
{
    struct bp_beater *b = bp_job_of(s);
    return ox_op_pending(&b->answer.op) ? OX_SLEEP(s, OX_FOREVER, beater_drain) : OX_FINISH(s, OX_OK);
}

static ox_step beater_ended(struct ox_seq *s)
{
    struct bp_place *p = ((struct bp_job *)bp_job_of(s))->place;
    if (s->err != OX_OK && !bp_stopping(p))
        return OX_PARK(s, &p->sleepers, TICK_NS, beater_end);
    return OX_GOTO(s, beater_drain);
}

// A restore lists the bucket as soon as it sees the last beat, so no delete or note may still be under way, and the
// entries of all rows must be in the bucket.
static ox_step beater_end(struct ox_seq *s)
{
    struct bp_beater *b = bp_job_of(s);
    struct bp_place *p = b->job.place;
    if (p->trouble == OX_E_PLACE_CHANGED || (p->place.owes_records && bp_stopping(p)))
        return OX_GOTO(s, beater_drain);
    if (p->leased_requests > 0 || p->open_phases > 0 || p->place.owes_records)
        return OX_PARK(s, &p->idle, TICK_NS, beater_end);
    (void)bp_heartbeat_describe(p);
    p->heartbeat.beat.ended = true;
    ox_seq_bind(s, &b->last, "bucket.heartbeat.end");
    bp_heartbeat_store(p, &b->last, NULL);
    return OX_WAIT(s, beater_ended);
}

static ox_step beater_tick(struct ox_seq *s)
{
    struct bp_beater *b = bp_job_of(s);
    struct bp_place *p = b->job.place;
    struct bp_heartbeat *h = &p->heartbeat;
    if (s->err == OX_E_SHUTDOWN || s->loop->dead || p->meta->stale)
        bp_heartbeat_end(p);
    if (h->state != BP_HEARTBEAT_RUNNING)
        return OX_GOTO(s, beater_end);
    if (p->trouble == OX_E_PLACE_CHANGED) // the prefix was emptied, or is another cluster's now
        return OX_PARK(s, &p->sleepers, TICK_NS, beater_tick);
    (void)bp_heartbeat_describe(p);
    struct ox_buf contents = bp_beat_encode(&h->beat);
    if (ox_now_ns(s->loop) >= h->due_ns || !ox_buf_equal(contents, h->sent))
        bp_heartbeat_store(p, NULL, NULL);
    ox_buf_unref(&contents);
    if (h->serving && (++b->ticks == 1 || b->ticks % PRUNE_TICKS == SECOND_PRUNE_TICK))
        bp_roster_prune(p);
    answer_start(b);
    return OX_PARK(s, &p->sleepers, TICK_NS, beater_tick);
}

static void beater_session_changed(struct ox_meta_listener *l, enum ox_meta_session state)
{
    if (state == OX_META_STALE)
        bp_heartbeat_end(CONTAINER_OF(l, struct bp_beater, listener)->job.place);
}

static void beater_fini(struct bp_job *job)
{
    struct bp_beater *b = CONTAINER_OF(job, struct bp_beater, job);
    job->place->heartbeat.beater = NULL;
    ox_meta_unwatch(&b->watch);
    ox_meta_unlisten(job->place->meta, &b->listener);
    ox_free(b->path);
}

bool bp_heartbeat_begin(struct bp_place *p)
{
    struct bp_heartbeat *h = &p->heartbeat;
    if (h->state != BP_HEARTBEAT_OFF || bp_stopping(p) || p->meta->stale || !bp_heartbeat_describe(p))
        return false;
    const struct bp_beat *newest = bp_roster_find_newest(p);
    h->state = BP_HEARTBEAT_RUNNING;
    h->beat.term = (newest ? newest->term : 0) + !h->answered;
    struct bp_beater *b = h->beater = bp_job_start(p, sizeof *b, NULL, "bucket.heartbeat", beater_tick, beater_fini);
    b->path = ox_asprintf(BP_ROLL_CALL_PATH, p->root);
    b->called = true;
    b->watch.fired = answer_called;
    b->listener.session = beater_session_changed;
    ox_meta_watch(p->meta, &b->watch, b->path);
    ox_meta_listen(p->meta, &b->listener);
    return true;
}

void bp_heartbeat_end(struct bp_place *p)
{
    if (p->heartbeat.state != BP_HEARTBEAT_RUNNING)
        return;
    p->heartbeat.state = BP_HEARTBEAT_ENDED;
    ox_seq_wake(&p->heartbeat.beater->job.seq, OX_OK);
}
