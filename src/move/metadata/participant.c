// participant.c - opens this broker's session in the target, carries its ephemeral nodes over, and leaves the source.
//
// The nodes exist in the target before the commit, so no broker ever sees another one as dead because of a move.
#include "move/metadata/mover.h"

#define RETRY_FIRST_NS (50 * OX_MS)
#define RETRY_MAX_NS (5 * OX_SEC)

enum participant_state {
    PARTICIPANT_PREPARING, // for the commit
    PARTICIPANT_PREPARED,  // the target has the ephemeral nodes
    PARTICIPANT_COMMITTED, // the target has shown that the move is committed
    PARTICIPANT_SWITCHED,  // the gate uses the target
};

struct participant_node {
    char *path;
    struct ox_meta_get get;
};

struct participant {
    struct ox_seq seq;
    struct mover_job job; // on the source; on the target once the participant is dismissed after a switch
    struct ox_mover *mover;
    json_t *record;
    enum participant_state state;
    struct ox_meta *spare;   // the store that the gate does not use, or NULL
    struct ox_meta *target;  // or NULL
    uint64_t target_session; // the owner of the nodes
    struct participant_node *nodes;
    size_t node_count;
    struct ox_op step;
    struct ox_meta_get get;
    struct ox_str why;
    struct ox_backoff backoff;
    uint64_t started_ns;
};

static struct participant *participant_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct participant, seq);
}

json_int_t participant_id(const struct participant *p)
{
    return ox_json_int(p->record, "id");
}

// ---- after the decision

static ox_step participant_announce(struct ox_seq *s);

static ox_step participant_announced(struct ox_seq *s)
{
    if (s->err == OX_OK || s->err == OX_E_NOT_FOUND)
        return OX_FINISH(s, OX_OK);
    return OX_PARK(s, &participant_of(s)->mover->waiters, OX_SEC, participant_announce);
}

static bool participant_may_continue(const struct participant *p)
{
    return p->state == PARTICIPANT_SWITCHED && !p->mover->closing && !p->mover->loop->dead && !p->target->stale;
}

static ox_step participant_announce(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    if (!participant_may_continue(p))
        return OX_FINISH(s, OX_OK);
    struct move_write *w = move_write_new(MOVE_FENCE_PATH, OX_META_ANY);
    move_write_add(w, (struct ox_meta_step){OX_META_DELETE, .expected = OX_META_ANY}, MOVE_SWITCHING_PATH "/%s",
                   p->mover->config.broker);
    ox_seq_bind(s, &p->step, "participant.announce");
    move_write_send(w, p->target, &p->step);
    return OX_WAIT(s, participant_announced);
}

static ox_step participant_close(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    if (!p->spare)
        return OX_FINISH(s, OX_OK);
    if (mover_store_is_used(p->mover, p->spare))
        return OX_PARK(s, &p->mover->waiters, OX_FOREVER, participant_close);
    ox_seq_bind(s, &p->step, "participant.close");
    ox_meta_close(p->spare, &p->step);
    return OX_WAIT(s, participant_announce);
}

static ox_step participant_retired(struct ox_seq *s)
{
    if (s->err != OX_OK)
        ox_warn(s->loop->log, "metadata.move.source_writable", "url=%s error=%s hint=" OX_LOG_Q,
                ox_json_text(participant_of(s)->record, "source"), ox_err_name(s->err),
                "Oxbow no longer writes to the old store, but Pulsar could; do not start it there");
    return OX_GOTO(s, participant_close);
}

static ox_step participant_retire(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    struct ox_mover *m = p->mover;
    if (!participant_may_continue(p))
        return OX_GOTO(s, participant_close);
    if (!m->config.remember(m->config.ctx))
        return OX_PARK(s, &m->waiters, ox_backoff_next(&p->backoff, m->loop, RETRY_FIRST_NS, RETRY_MAX_NS),
                       participant_retire);
    OX_CRASHPOINT(m->loop, "metadata_move.remembered");
    ox_seq_bind(s, &p->step, "participant.retire");
    move_trees_retire(p->spare, &p->step, ox_json_text_is(p->record, "coordinator", m->config.broker), &m->closing);
    return OX_WAIT(s, participant_retired);
}

static ox_step participant_await_decision(struct ox_seq *s);

static ox_step participant_target_answered(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    json_auto_t *record = ox_json_parse_take(&p->get.value);
    if (p->state == PARTICIPANT_PREPARED && ox_json_int(record, "id") == participant_id(p)) {
        p->state = PARTICIPANT_COMMITTED;
        follower_wake(p->mover);
    }
    s->err = OX_OK;
    return OX_GOTO(s, participant_await_decision);
}

// The target's reservation is removed only after a commit. If it is gone, the target's record says which move
// committed.
static ox_step participant_read_record(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    ox_buf_unref(&p->get.value);
    if (s->err != OX_E_NOT_FOUND)
        return OX_GOTO(s, participant_target_answered);
    ox_seq_bind(s, &p->get.op, "participant.record");
    ox_meta_get(p->target, &p->get, MOVE_RECORD_PATH);
    return OX_WAIT(s, participant_target_answered);
}

// While the source is unreachable, asks the target whether the move was committed. If this broker only waited for the
// source, its ephemeral nodes would keep its bundles owned in the target, and no broker would serve them.
static ox_step participant_ask_target(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    if (p->state != PARTICIPANT_PREPARED || p->job.store->session == OX_META_CONNECTED)
        return OX_GOTO(s, participant_await_decision);
    ox_seq_bind(s, &p->get.op, "participant.claim");
    ox_meta_get(p->target, &p->get, MOVE_CLAIM_PATH);
    return OX_WAIT(s, participant_read_record);
}

// The session in the target stays open even after an error. A report that seemed to fail may have been stored, and the
// coordinator can then still commit.
static ox_step participant_await_decision(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    struct ox_mover *m = p->mover;
    if (s->err != OX_OK)
        mover_fail(m, participant_id(p), "the broker %s cannot take part: %s", m->config.broker,
                   p->why.len ? p->why.data : ox_err_text(s->err));
    if (m->participant == p)
        return OX_PARK(s, &m->waiters, OX_FOREVER, participant_ask_target);
    p->job.store = p->state == PARTICIPANT_SWITCHED ? p->target : NULL;
    mover_notify(m);
    return OX_GOTO(s, participant_retire);
}

// ---- before the decision

static bool participant_has_stopped(const struct participant *p)
{
    return p->seq.err != OX_OK || mover_is_over(p->mover, participant_id(p));
}

static void participant_report(struct participant *p, enum move_state state)
{
    json_t *report = json_pack("{s:I, s:s}", "id", participant_id(p), "state", move_state_name(state));
    struct move_write *w = move_write_new(MOVE_FENCE_PATH, OX_META_ANY);
    move_write_add(w, move_step_put(report, OX_META_EPHEMERAL), MOVE_REPORTS_PATH "/%s", p->mover->config.broker);
    ox_seq_bind(&p->seq, &p->step, "participant.report");
    move_write_send(w, p->job.store, &p->step);
}

static ox_step participant_report_holding(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    if (s->err == OX_E_BAD_VERSION)
        ox_str_adds(&p->why,
                    "it does not find this move's copy in the target; check that the URL leads every broker to "
                    "the same database or ensemble, and that nothing else writes there");
    if (participant_has_stopped(p))
        return OX_GOTO(s, participant_await_decision);
    OX_ASSERT(p->mover->gate.mode == GATE_PAUSED);
    OX_CRASHPOINT(s->loop, "metadata_move.prepared");
    p->state = PARTICIPANT_PREPARED;
    participant_report(p, MOVE_HOLDING);
    return OX_WAIT(s, participant_await_decision);
}

static ox_step participant_copy_nodes(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    s->err = OX_OK;
    for (size_t i = 0; i < p->node_count && s->err == OX_OK; i++)
        s->err = p->nodes[i].get.op.err == OX_E_NOT_FOUND ? OX_OK : p->nodes[i].get.op.err;
    if (participant_has_stopped(p))
        return OX_GOTO(s, participant_await_decision);
    struct ox_meta_step put = {OX_META_PUT, .expected = OX_META_ABSENT, .flags = OX_META_EPHEMERAL};
    struct move_write *w = move_write_new(MOVE_CLAIM_PATH, ox_json_int(p->mover->view.record, "claim"));
    move_write_add(w, put, MOVE_SWITCHING_PATH "/%s", p->mover->config.broker);
    for (const struct participant_node *n = p->nodes; n < p->nodes + p->node_count; n++) {
        if (n->get.stat.ephemeral_session != p->job.store->session_id)
            continue;
        put.value = ox_buf_ref(n->get.value);
        put.import = &n->get.stat;
        move_write_add(w, put, "%s", n->path);
    }
    p->target_session = p->target->session_id;
    ox_seq_bind(s, &p->step, "participant.copy");
    move_write_send(w, p->target, &p->step);
    return OX_WAIT(s, participant_report_holding);
}

static ox_step participant_read_nodes(struct ox_seq *s);

// Loads the original versions of the nodes that have been copied so far. A ZooKeeper target keeps them in extra nodes,
// which each session must load. During the copy, this step runs each time that mover_notify wakes the participant,
// unless the gate is paused. That leaves few versions to load at the switch, when the broker's calls wait.
static ox_step participant_load_imports(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    if (participant_has_stopped(p) || p->mover->gate.mode == GATE_PAUSED)
        return OX_GOTO(s, participant_read_nodes);
    ox_seq_bind(s, &p->step, "participant.imports");
    ox_meta_load_imports(p->target, &p->step);
    return OX_WAIT(s, participant_read_nodes);
}

static ox_step participant_read_nodes(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    struct ox_mover *m = p->mover;
    if (participant_has_stopped(p))
        return OX_GOTO(s, participant_await_decision);
    if (m->follower.held_id != participant_id(p))
        return OX_PARK(s, &m->waiters, OX_FOREVER, participant_load_imports);
    p->nodes = ox_calloc(json_object_size(m->gate.ephemerals), sizeof *p->nodes);
    OX_JSON_MEMBERS(m->gate.ephemerals, path, unused) {
        struct participant_node *n = &p->nodes[p->node_count++];
        n->path = ox_strdup(path);
        ox_seq_fork(s, &n->get.op, "participant.read");
        ox_meta_get(p->job.store, &n->get, path);
    }
    return OX_JOIN(s, participant_copy_nodes);
}

static ox_step participant_report_copying(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    p->spare = p->target;
    if (participant_has_stopped(p))
        return OX_GOTO(s, participant_await_decision);
    OX_CRASHPOINT(s->loop, "metadata_move.connected");
    participant_report(p, MOVE_COPYING);
    return OX_WAIT(s, participant_read_nodes);
}

// A journal may have decided to use rows just before the gate advised against them, and may not have written its node
// yet. The coordinator can therefore trust the nodes only after this broker's report.
static ox_step participant_await_rows(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    if (participant_has_stopped(p) || !p->mover->config.uses_rows(p->mover->config.ctx))
        return OX_GOTO(s, participant_report_copying);
    if (ox_now_ns(s->loop) - p->started_ns < MOVE_ROWS_LIMIT_NS)
        return OX_SLEEP(s, MOVE_ROWS_POLL_NS, participant_await_rows);
    ox_str_adds(&p->why, MOVE_ROWS_WHY);
    s->err = OX_E_TIMEOUT;
    return OX_GOTO(s, participant_report_copying);
}

static ox_step participant_connect(struct ox_seq *s)
{
    struct participant *p = participant_of(s);
    ox_seq_bind(s, &p->step, "participant.connect");
    p->mover->config.opener->open(p->mover->config.opener, &p->step, ox_json_text(p->record, "target"), &p->why, &p->target);
    return OX_WAIT(s, participant_await_rows);
}

static void participant_free(struct ox_seq *s, enum ox_err err)
{
    (void)err;
    struct participant *p = participant_of(s);
    mover_job_end(p->mover, &p->job);
    for (size_t i = 0; i < p->node_count; i++) {
        ox_free(p->nodes[i].path);
        ox_buf_unref(&p->nodes[i].get.value);
    }
    ox_free(p->nodes);
    ox_str_fini(&p->why);
    json_decref(p->record);
    ox_free(p);
}

void participant_start(struct ox_mover *m)
{
    OX_ASSERT(!m->participant && m->gate.mode == GATE_RECORDING);
    struct participant *p = m->participant = ox_malloc(sizeof *p);
    p->mover = m;
    p->started_ns = ox_now_ns(m->loop);
    p->record = json_incref(m->view.record);
    mover_job_begin(m, &p->job);
    ox_seq_start(&p->seq, m->loop, "metadata_move.participant", participant_connect, participant_free);
}

bool participant_has_seen_commit(const struct participant *p)
{
    return p && p->state == PARTICIPANT_COMMITTED;
}

bool participant_switch(struct participant *p)
{
    if (p->state == PARTICIPANT_PREPARING || p->target->session_id != p->target_session)
        return false;
    p->state = PARTICIPANT_SWITCHED;
    p->spare = p->job.store;
    gate_switch(&p->mover->gate, p->target);
    return true;
}

void participant_dismiss(struct ox_mover *m)
{
    m->participant = NULL;
    mover_notify(m);
}
