// users.c - watches the heartbeats until it is clear whose bucket this is. No clocks of two machines are compared.
#include "ledger/bucket/core/users.h"

#include <inttypes.h>
#include <stdio.h>

#include "ledger/bucket/core/heartbeat.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/roster.h"

#define DEAD_NS (2 * BP_BEAT_NS + OX_SEC) // of silence
#define GRACE_NS (BP_BEAT_NS + OX_SEC)    // for a process to answer or to end; a later beat shows that it goes on

struct monitor {
    struct bp_job job;
    struct ox_place_users *op;
    bool waits;
    uint64_t grace_end_ns; // 0 until the wait begins
    struct ox_op read;
    struct bp_marks marks;
    struct ox_meta_update call;
    struct ox_meta_get get;
    struct ox_meta_watch watch;
};

static ox_step monitor_read(struct ox_seq *s);

static void users_add(struct ox_place_users *users, const struct bp_process *process)
{
    char id[24], heard_ms[24];
    snprintf(id, sizeof id, "%016" PRIx64, process->id);
    snprintf(heard_ms, sizeof heard_ms, "%" PRIu64, process->modified_ms);
    ox_kv_add(&users->unended, id, process->beat.broker ? process->beat.broker : "(unknown)");
    if (!process->beat.restoring)
        ox_kv_add(&users->heard_ms, id, heard_ms);
}

// A process without heartbeats shows in its claim, in its takeover, or in the beats of its peers.
static ox_step monitor_report(struct ox_seq *s)
{
    struct monitor *v = bp_job_of(s);
    struct bp_place *p = v->job.place;
    const struct bp_beat *newest = bp_roster_find_newest(p);
    bool current = newest && newest->takeover >= v->marks.takeover;
    ox_place_users_fini(v->op);
    v->op->incomplete = !current || newest->incomplete || v->marks.untied_claim;
    v->op->address = current && *newest->address ? ox_strdup(newest->address) : NULL;
    v->op->same_address = v->op->roll_call && p->heartbeat.answered; // the answer came through this metadata
    for (size_t i = 0; i < p->roster.count; i++) {
        const struct bp_process *process = &p->roster.items[i];
        if (!process->beat.address)
            v->op->incomplete = true;
        else if (current && process->beat.term == newest->term) // each broker may have a proxy of its own
            v->op->same_address |= bp_addresses_match(process->beat.address, p->heartbeat.beat.address);
        if (process->id != p->heartbeat.process && !process->beat.ended)
            users_add(v->op, process);
    }
    if (p->heartbeat.state == BP_HEARTBEAT_OFF) // its beats pass this on until the broker knows its peers
        p->heartbeat.beat.incomplete = v->op->incomplete && v->marks.mark > 0;
    return OX_FINISH(s, OX_OK);
}

static ox_step monitor_read_marks(struct ox_seq *s)
{
    struct monitor *v = bp_job_of(s);
    v->marks.traffic = OX_BUCKET_READ;
    ox_seq_bind(s, &v->marks.op, "bucket.users.marks");
    bp_marks_read(v->job.place, &v->marks);
    return OX_THEN(s, monitor_report);
}

// A start need not wait for its predecessor, nor for a process that an earlier start has found dead.
static bool monitor_awaits(const struct monitor *v, const struct bp_process *process)
{
    const struct bp_place *p = v->job.place;
    const struct bp_beat *beat = &process->beat, *newest = bp_roster_find_newest(p);
    bool outdated = newest && beat->address && beat->term < newest->term;
    bool predecessor = beat->directory != 0 && beat->directory == p->heartbeat.beat.directory;
    return v->waits && bp_process_may_run(p, process, DEAD_NS) && !(v->op->roll_call && (outdated || predecessor));
}

// The awaited process that was heard last, or NULL.
static const struct bp_process *monitor_find_awaited(const struct monitor *v)
{
    const struct bp_roster *roster = &v->job.place->roster;
    const struct bp_process *last = NULL;
    for (size_t i = 0; i < roster->count; i++)
        if (monitor_awaits(v, &roster->items[i]) && (!last || roster->items[i].heard_ns > last->heard_ns))
            last = &roster->items[i];
    return last;
}

static ox_step monitor_refuse(struct monitor *v, const struct bp_beat *beat)
{
    struct bp_roster *roster = &v->job.place->roster;
    ox_free(roster->why);
    v->op->why = roster->why = ox_asprintf(
        "it is in use by the live broker %s, whose metadata is at %s. A copy of the metadata needs a bucket of its "
        "own: see docs/operate/staging.md. If this is no copy, or replaces the original, %s",
        beat->broker ? beat->broker : "(unknown)", beat->address && *beat->address ? beat->address : "an unknown address",
        v->op->roll_call ? "let that broker reach this database, or stop it" : "stop all brokers");
    return OX_FINISH(&v->job.seq, OX_E_LOCKED);
}

static void monitor_woken(struct ox_meta_watch *w, enum ox_meta_event event)
{
    (void)event;
    ox_seq_wake(&CONTAINER_OF(w, struct monitor, watch)->job.seq, OX_OK);
}

static ox_step monitor_call(struct ox_seq *s)
{
    struct monitor *v = bp_job_of(s);
    struct bp_place *p = v->job.place;
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(BP_ROLL_CALL_PATH, p->root);
    v->watch.fired = monitor_woken;
    ox_meta_watch(p->meta, &v->watch, path);
    ox_seq_bind(s, &v->call.op, "bucket.users.call");
    ox_meta_update(p->meta, &v->call, path, bp_roll_call_open);
    return OX_THEN(s, monitor_read);
}

static ox_step monitor_judge(struct ox_seq *s)
{
    struct monitor *v = bp_job_of(s);
    const struct bp_process *awaited = monitor_find_awaited(v);
    if (!awaited)
        return OX_GOTO(s, monitor_read_marks);
    if (v->op->roll_call && !v->watch.fired)
        return OX_GOTO(s, monitor_call);
    if (v->grace_end_ns == 0)
        v->grace_end_ns = ox_now_ns(s->loop) + GRACE_NS;
    if (awaited->heard_ns > v->grace_end_ns)
        return monitor_refuse(v, &awaited->beat);
    return OX_SLEEP(s, BP_ROSTER_POLL_NS, monitor_read);
}

// A higher version that is open again shows nothing: two brokers may be starting on the same copy.
static ox_step monitor_answer_read(struct ox_seq *s)
{
    struct monitor *v = bp_job_of(s);
    bool answered = v->get.stat.version > v->call.stat.version && !bp_roll_call_is_open(v->get.value);
    ox_buf_unref(&v->get.value);
    v->job.place->heartbeat.answered = answered;
    return answered ? OX_GOTO(s, monitor_read_marks) : OX_GOTO(s, monitor_judge);
}

static ox_step monitor_read_answer(struct ox_seq *s)
{
    struct monitor *v = bp_job_of(s);
    ox_seq_bind(s, &v->get.op, "bucket.users.answer");
    ox_meta_getf(v->job.place->meta, &v->get, BP_ROLL_CALL_PATH, v->job.place->root);
    return OX_THEN(s, monitor_answer_read);
}

static ox_step monitor_read(struct ox_seq *s)
{
    struct monitor *v = bp_job_of(s);
    ox_seq_bind(s, &v->read, "bucket.users.roster");
    bp_roster_read(v->job.place, &v->read);
    return v->watch.fired ? OX_THEN(s, monitor_read_answer) : OX_THEN(s, monitor_judge);
}

static void monitor_fini(struct bp_job *job)
{
    struct monitor *v = CONTAINER_OF(job, struct monitor, job);
    if (v->watch.fired)
        ox_meta_unwatch(&v->watch);
}

static void monitor_start(struct bp_place *p, struct ox_place_users *op, bool waits)
{
    bool needless = !bp_heartbeat_describe(p) && op->roll_call; // nobody would answer in this kind of store
    struct monitor *v =
        bp_job_start(p, sizeof *v, &op->op, "bucket.users", needless ? ox_seq_end : monitor_read, monitor_fini);
    v->op = op;
    v->waits = waits;
}

void bp_users(struct ox_place *place, struct ox_place_users *op)
{
    monitor_start(bp_place_of(place), op, op->roll_call);
}

void bp_users_await_none(struct bp_place *p, struct ox_place_users *op)
{
    OX_ASSERT(!op->roll_call);
    monitor_start(p, op, true);
}
