// phase.c - the phases in which a journal writes rows: opens one, writes its rows one at a time, and closes it.
//
// Within a phase, each row is committed before the next is built. Any doubt about a row closes the phase, and the next
// one opens only when committed objects cover all rows. So a ledger's rows never overlap or leave a gap.
#include "base/stats/token_bucket.h"
#include "ledger/bucket/core/note.h"
#include "ledger/bucket/write/journal_int.h"
#include "metastore/rows.h"

#define TICK_NS (500 * OX_MS)
#define ROW_BYTES (1u << 20)
#define ROWS_PER_S_MIN 32u // a row takes at most this part of a second's budget, so that the next need not wait long
#define REOPEN_FIRST_NS OX_SEC
#define REOPEN_MAX_NS (30 * OX_SEC)

struct bp_phases {
    struct bp_job job;
    struct bp_journal *journal;
    int64_t number;      // of the last phase whose opening note may be stored
    bool is_recorded;    // the journal's node may say BP_ROWS_OPEN; counted in ox_fast_writes.journals
    bool is_noted;       // that phase still needs its closing note; counted in bp_place.open_phases
    bool is_stalled;     // counted in ox_fast_writes.stalled
    bool is_late;        // counted in ox_fast_writes.late
    bool is_interrupted; // the session has changed its state during this phase, so a failover may have lost rows
    uint32_t table_id;   // when this phase began
    uint64_t opened_ns, retry_ns, prolong_ns;
    struct ox_backoff backoff;
    struct ox_meta_listener listener;
    struct ox_meta_get fence;
    struct ox_meta_update update;
    struct ox_op opening_note;
    char closing_key[BP_KEY_BYTES];
    struct ox_bucket_call closing_note;

    struct ox_token_bucket budget;
    uint64_t budget_per_s, throttled_until_ns;
    struct bp_row row;
    uint64_t sent_ns; // of that row
    struct ox_rows_call append, trim;
    uint32_t trimmed; // no row of the objects up to this one is left, once `trim` has succeeded
};

static ox_step phase_await(struct ox_seq *s);
static ox_step phase_read_fence(struct ox_seq *s);
static ox_step phase_write(struct ox_seq *s);
static ox_step phase_close(struct ox_seq *s);

// Sets a flag, and keeps the count of such flags right.
static void flag_set(bool *flag, bool value, uint32_t *count)
{
    *count = *count - *flag + value;
    *flag = value;
}

static bool phase_is_wanted(const struct bp_phases *f)
{
    const struct bp_place *p = f->job.place;
    struct ox_rows_advice advice = ox_meta_rows_advice(p->meta);
    return p->fast->enabled && f->journal->state == BP_JOURNAL_RUNNING && !bp_stopping(p) &&
           f->journal->session_id == p->meta->session_id && !advice.obstacle && advice.table_id == f->table_id;
}

// The phase's note was stored under the lease. A restore that takes the bucket over after that has found the note, and
// lists the rows as a possible loss, however many follow.
static bool phase_may_acknowledge(const struct bp_phases *f)
{
    return bp_lease_was_held(f->job.place, bp_pending_grace_ns(f->journal));
}

static void phase_note_lateness(struct bp_phases *f)
{
    flag_set(&f->is_late, (f->is_noted || f->is_recorded) && bp_pending_is_late(f->journal), &f->job.place->fast->late);
}

// ---- trimming

static void trim_done(struct ox_op *op)
{
    struct bp_phases *f = CONTAINER_OF(op, struct bp_phases, trim.op);
    if (op->err != OX_OK && op->err != OX_E_UNSUPPORTED)
        f->trimmed = 0;
    if (f->journal->state == BP_JOURNAL_ENDING)
        ox_seq_wake(&f->job.seq, OX_OK);
}

// What is left when the journal ends is trimmed after its last repack.
static void trim_start(struct bp_phases *f)
{
    const struct bp_journal *j = f->journal;
    if (ox_op_pending(&f->trim.op) || f->trimmed >= OX_MIN(j->head, j->needed))
        return;
    f->trimmed = j->head;
    f->trim = (struct ox_rows_call){.kind = OX_ROWS_TRIM, .journal = j->index->journal, .object = j->head};
    ox_op_init(&f->trim.op, f->job.seq.loop, trim_done, "bucket.rows.trim");
    ox_meta_rows(f->job.place->meta, &f->trim);
}

// ---- the journal's node

static enum ox_err phase_change(struct ox_meta_update *u, enum bp_rows rows)
{
    struct bp_journal *j = CONTAINER_OF(u, struct bp_phases, update)->journal;
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(u->value, &node);
    if (err != OX_OK)
        return err;
    if (!bp_journal_node_takes_commits(&node))
        bp_journal_end(j, OX_E_FENCED, BP_SEALED_WHY);
    if (j->state == BP_JOURNAL_ENDING)
        return OX_E_FENCED;
    bp_journal_stop_fenced(j, &node);
    if (node.rows == rows)
        return OX_OK;
    if (node.head < j->needed)
        return bp_journal_went_back(j->job.place);
    node.rows = rows;
    node.table_id = j->phases->table_id;
    return ox_meta_update_put(u, bp_journal_node_encode(&node));
}

static enum ox_err phase_open_change(struct ox_meta_update *u)
{
    return phase_change(u, BP_ROWS_OPEN);
}

static enum ox_err phase_close_change(struct ox_meta_update *u)
{
    return phase_change(u, BP_ROWS_NONE);
}

// ---- closing: the note needs no metadata, and the node needs no bucket, because either of them may be down

static void closing_note_done(struct ox_op *op)
{
    struct bp_phases *f = CONTAINER_OF(op, struct bp_phases, closing_note.op);
    ox_bucket_call_fini(&f->closing_note);
    if (op->err != OX_OK && (f->journal->state != BP_JOURNAL_ENDING || bp_pending_needs_upload(f->journal, op->err)))
        return;
    flag_set(&f->is_noted, false, &f->job.place->open_phases);
    ox_op_finish_all(&f->job.place->idle, OX_OK);
    ox_seq_wake(&f->job.seq, OX_OK);
}

// The note states a fact about the bucket alone, so it needs neither the generation nor the lease.
static void closing_note_start(struct bp_phases *f)
{
    struct bp_journal *j = f->journal;
    struct bp_place *p = f->job.place;
    if (bp_flush_stored(j) < j->needed || bp_is_wrong_bucket(p)) {
        if (j->state == BP_JOURNAL_ENDING && !bp_flush_is_uploading(j))
            flag_set(&f->is_noted, false, &p->open_phases); // the note of its seal will follow the rescue
        return;
    }
    bp_key_format(f->closing_key, (struct bp_key){BP_KEY_WHOLE, j->needed, .journal = j->index->journal, .entry = f->number});
    f->closing_note = (struct ox_bucket_call){
        .traffic = OX_BUCKET_APPEND, .key = f->closing_key, .timeout_ns = p->config.write_timeout_ns};
    ox_op_init(&f->closing_note.op, p->place.loop, closing_note_done, "bucket.rows.whole");
    ox_bucket_put(p->bucket, &f->closing_note, NULL, 0);
}

static ox_step phase_closed(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    if (s->err != OX_OK && f->journal->state != BP_JOURNAL_ENDING)
        return OX_SLEEP(s, TICK_NS, phase_close);
    OX_CRASHPOINT(s->loop, "bucket.rows.after_close");
    flag_set(&f->is_recorded, false, &f->job.place->fast->journals);
    return OX_GOTO(s, phase_close);
}

static ox_step phase_close(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    const struct bp_journal *j = f->journal;
    if (f->is_noted && !ox_op_pending(&f->closing_note.op))
        closing_note_start(f);
    if (j->state == BP_JOURNAL_ENDING) // its seal changes the node
        flag_set(&f->is_recorded, false, &f->job.place->fast->journals);
    if (f->is_recorded && j->head >= j->needed) {
        bp_journal_update(&f->job, &f->update, j->index->journal, phase_close_change);
        return OX_WAIT(s, phase_closed);
    }
    phase_note_lateness(f);
    return f->is_noted || f->is_recorded ? OX_SLEEP(s, TICK_NS, phase_close) : OX_GOTO(s, phase_await);
}

static ox_step phase_stop(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    uint64_t now_ns = ox_now_ns(s->loop);
    if (now_ns - f->opened_ns > REOPEN_MAX_NS || s->err == OX_OK)
        f->backoff = (struct ox_backoff){0};
    f->retry_ns = now_ns + ox_backoff_next(&f->backoff, s->loop, REOPEN_FIRST_NS, REOPEN_MAX_NS);
    flag_set(&f->is_stalled, false, &f->job.place->fast->stalled);
    bp_row_clear(&f->row);
    f->journal->writes_rows = false;
    bp_flush_urge(f->journal, f->journal->staged.count > 0 ? BP_PACE_URGENT : BP_PACE_USUAL);
    bp_flush_schedule(f->journal); // the last object need not stay open any more
    return OX_GOTO(s, phase_close);
}

// ---- writing

static ox_step phase_appended(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    struct bp_place *p = f->job.place;
    if (s->err == OX_E_BAD_VERSION) // a ledger was fenced; the row is sent again once that one's writer has stopped
        return OX_GOTO(s, phase_read_fence);
    f->trimmed = OX_MIN(f->trimmed, f->row.object - 1);
    p->fast->failures += s->err != OX_OK;
    if (s->err != OX_OK || f->is_interrupted || !phase_may_acknowledge(f))
        return OX_GOTO(s, phase_stop);
    OX_CRASHPOINT(s->loop, "bucket.rows.after_append");
    bp_pending_add(f->journal, &f->row);
    p->fast->rows++;
    p->fast->row_bytes += f->row.value.len;
    uint64_t now_ns = ox_now_ns(s->loop);
    bp_gather_answered(&f->journal->gather, bp_row_acknowledge(&f->row, p), now_ns - f->sent_ns, now_ns);
    bp_row_clear(&f->row);
    return OX_SLEEP(s, 0, phase_write); // the answers leave first
}

static ox_step phase_append(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    f->append = (struct ox_rows_call){.kind = OX_ROWS_APPEND,
                                      .journal = f->journal->index->journal,
                                      .object = f->row.object,
                                      .number = f->row.number,
                                      .value = f->row.value,
                                      .fence = f->journal->paths[BP_PATH_WRITER],
                                      .fence_version = f->fence.stat.version};
    f->sent_ns = ox_now_ns(s->loop);
    ox_seq_bind(s, &f->append.op, "bucket.rows.append");
    ox_meta_rows(f->job.place->meta, &f->append);
    return OX_WAIT(s, phase_appended);
}

// Returns for how long the next row must wait for the budget.
static uint64_t phase_throttle_ns(struct bp_phases *f)
{
    struct bp_place *p = f->job.place;
    uint64_t now_ns = ox_now_ns(p->place.loop);
    uint64_t per_s = OX_MAX(p->fast->bytes_per_s * ox_meta_rows_advice(p->meta).budget_percent / 100, UINT64_C(1));
    if (per_s != f->budget_per_s)
        ox_token_bucket_set(&f->budget, (double)per_s, 0, now_ns);
    f->budget_per_s = per_s;
    if (ox_token_bucket_ready(&f->budget, now_ns))
        return 0;
    if (now_ns >= f->throttled_until_ns) {
        f->throttled_until_ns = now_ns + OX_MIN(ox_token_bucket_wait_ns(&f->budget, now_ns) + 1, TICK_NS);
        p->fast->throttled_ns += f->throttled_until_ns - now_ns;
    }
    return f->throttled_until_ns - now_ns;
}

static ox_step phase_write(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    struct bp_journal *j = f->journal;
    struct bp_place *p = f->job.place;
    if (s->err != OX_OK || f->is_interrupted || !phase_is_wanted(f))
        return OX_GOTO(s, phase_stop);
    if (f->row.value.len > 0)
        return OX_GOTO(s, phase_append);
    j->writes_rows = true;
    if (bp_writable(p, NULL) == OX_OK && ox_map_count(&p->writers) > 0 && ox_now_ns(s->loop) >= f->prolong_ns) {
        f->prolong_ns = ox_now_ns(s->loop) + TICK_NS;
        bp_journal_prolong(j); // also while it is idle, or the next append would wait for the lease
    }
    trim_start(f);
    phase_note_lateness(f);
    flag_set(&f->is_stalled, bp_pending_is_full(j) || bp_window_pause_ns(j) > 0, &p->fast->stalled);
    if (ox_list_empty(&j->unanswered))
        return OX_SLEEP(s, TICK_NS, phase_write);
    uint64_t wait_ns = f->is_stalled || !phase_may_acknowledge(f) ? TICK_NS : phase_throttle_ns(f);
    uint64_t gather_ns = wait_ns > 0 ? 0 : bp_gather_wait_ns(&j->gather, j->waiting_bytes, ox_now_ns(s->loop));
    if (gather_ns > 0)
        return OX_SLEEP(s, gather_ns, phase_write);
    if (wait_ns > 0 || !bp_row_build(&f->row, j, OX_MIN(f->budget_per_s / ROWS_PER_S_MIN, (uint64_t)ROW_BYTES))) {
        bp_flush_urge(j, BP_PACE_USUAL);
        return OX_SLEEP(s, wait_ns > 0 ? wait_ns : TICK_NS, phase_write);
    }
    ox_token_bucket_take(&f->budget, (double)f->row.value.len, ox_now_ns(s->loop));
    return OX_GOTO(s, phase_append);
}

// ---- opening

// The note waits for the generation, so metadata that does not know of the phase no longer matches the bucket.
static ox_step phase_note(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    if (s->err != OX_OK || f->is_noted || !phase_is_wanted(f))
        return OX_GOTO(s, phase_write);
    OX_CRASHPOINT(s->loop, "bucket.rows.after_open");
    flag_set(&f->is_noted, true, &f->job.place->open_phases);
    ox_seq_bind(s, &f->opening_note, "bucket.rows.note");
    bp_note(f->job.place, &f->opening_note,
            (struct bp_key){BP_KEY_FAST, .journal = f->journal->index->journal, .entry = ++f->number});
    return OX_WAIT(s, phase_write);
}

static ox_step phase_record(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    ox_buf_unref(&f->fence.value);
    if (s->err != OX_OK || !phase_is_wanted(f))
        return OX_GOTO(s, phase_stop);
    flag_set(&f->is_recorded, true, &f->job.place->fast->journals);
    bp_journal_update(&f->job, &f->update, f->journal->index->journal, phase_open_change);
    return OX_WAIT(s, phase_note);
}

// A fence lists its ledger in the journal's node, and then raises this version. The writer reads them in the other
// order, so it either finds the ledger listed, or has a version with which no row is accepted.
static ox_step phase_read_fence(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    ox_seq_bind(s, &f->fence.op, "bucket.rows.fence");
    ox_meta_get(f->job.place->meta, &f->fence, f->journal->paths[BP_PATH_WRITER]);
    return OX_WAIT(s, phase_record);
}

static ox_step phase_await(struct ox_seq *s)
{
    struct bp_phases *f = bp_job_of(s);
    if (f->journal->state == BP_JOURNAL_ENDING)
        return ox_op_pending(&f->trim.op) ? OX_SLEEP(s, OX_FOREVER, phase_await) : OX_FINISH(s, OX_OK);
    trim_start(f);
    f->table_id = ox_meta_rows_advice(f->job.place->meta).table_id;
    if (!phase_is_wanted(f) || ox_now_ns(s->loop) < f->retry_ns || bp_writable(f->job.place, NULL) != OX_OK)
        return OX_SLEEP(s, TICK_NS, phase_await);
    OX_ASSERT(f->journal->head >= f->journal->needed);
    f->is_interrupted = false;
    f->opened_ns = ox_now_ns(s->loop);
    return OX_GOTO(s, phase_read_fence);
}

// ---- for the journal

static void phases_session_changed(struct ox_meta_listener *l, enum ox_meta_session state)
{
    (void)state;
    struct bp_phases *f = CONTAINER_OF(l, struct bp_phases, listener);
    f->is_interrupted = true;
    ox_seq_wake(&f->job.seq, OX_OK);
}

static void phases_fini(struct bp_job *job)
{
    struct bp_phases *f = CONTAINER_OF(job, struct bp_phases, job);
    OX_ASSERT(!f->is_recorded && !f->is_noted && !f->is_stalled && !f->is_late);
    if (bp_flush_stored(f->journal) < f->journal->needed)
        ox_warn(job->seq.loop->log, "bucket.rows.left", "place=%s hint=" OX_LOG_Q,
                job->place->place.name, "acknowledged records are only in PostgreSQL until a broker reaches the bucket; do not replace the database");
    ox_meta_unlisten(job->place->meta, &f->listener);
    f->journal->phases = NULL;
    ox_seq_wake(&f->journal->job.seq, OX_OK);
}

void bp_phases_start(struct bp_journal *j)
{
    j->phases = bp_job_start(j->job.place, sizeof *j->phases, NULL, "bucket.rows", phase_await, phases_fini);
    j->phases->journal = j;
    j->phases->listener.session = phases_session_changed;
    ox_meta_listen(j->job.place->meta, &j->phases->listener);
}

void bp_phases_wake(struct bp_journal *j)
{
    if (j->phases)
        ox_seq_wake(&j->phases->job.seq, OX_OK);
}
