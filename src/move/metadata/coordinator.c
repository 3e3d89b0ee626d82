// coordinator.c - takes a move from its plan to its commit.
//
// Each of its writes checks the source's fence or the target's reservation. A coordinator that was frozen and continues
// after its move was aborted therefore changes nothing. It never writes an abort itself: it calls mover_fail, and the
// follower writes it.
#include "base/sets/search.h"
#include "move/metadata/changes.h"
#include "move/metadata/copier.h"
#include "move/metadata/mover.h"

#define CONNECT_LIMIT_NS (30 * OX_SEC) // for the brokers to open the target
#define SHORT_PASS_NS (200 * OX_MS)    // a pass this short leaves few changes for the hold

struct coordinator {
    struct ox_seq seq;
    struct mover_job job;
    struct ox_mover *mover;
    struct ox_op *request;      // until the move has begun
    struct ox_str *request_why; // likewise
    struct move_plan plan;      // the coordinator updates plan.view after each of its own writes
    struct move_view target;
    struct copier copier;
    struct subtree registry; // of the brokers
    struct subtree watch;    // of the reports
    json_t *reports;         // the state of each broker that has reported on this move
    size_t journals;         // that need their rows
    unsigned passes;
    uint64_t state_ns, pass_ns, progress_ns; // when the state and the pass began, and the progress was stored
    uint64_t last_pass_ns;                   // the length of the pass before
    struct ox_op step;
    struct ox_str why;
};

static ox_step coordinator_await_reports(struct ox_seq *s);
static ox_step coordinator_take_changes(struct ox_seq *s);
static ox_step coordinator_copy(struct ox_seq *s);

static struct coordinator *coordinator_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct coordinator, seq);
}

static json_int_t coordinator_id(const struct coordinator *c)
{
    return ox_json_int(c->plan.record, "id");
}

bool coordinator_runs(const struct ox_mover *m, json_int_t id)
{
    return m->coordinator && coordinator_id(m->coordinator) == id;
}

static bool coordinator_must_stop(struct coordinator *c)
{
    if (c->mover->stopping)
        mover_fail(c->mover, coordinator_id(c), "the broker %s is stopping", c->mover->config.broker);
    return mover_is_over(c->mover, coordinator_id(c));
}

// `what` completes the phrase "cannot ..." in the error of the move.
static struct ox_op *coordinator_bind(struct coordinator *c, const char *what)
{
    ox_seq_bind(&c->seq, &c->step, what);
    return &c->step;
}

// The write fails if a broker has registered since the plan was made. The plan has not checked that broker, and the
// coordinator would not wait for its report.
static void coordinator_write_state(struct coordinator *c, enum move_state state)
{
    struct move_write *w = move_write_new_state(&c->plan.view, c->plan.record, state);
    move_write_add(w, (struct ox_meta_step){OX_META_CHECK, .expected = c->plan.joins_version}, MOVE_JOINS_PATH);
    if (state == MOVE_COPYING)
        move_write_add(w, (struct ox_meta_step){OX_META_PUT, .expected = OX_META_ANY}, MOVE_CHANGES_PATH);
    move_write_send(w, c->plan.source, coordinator_bind(c, "write to the source"));
}

static bool coordinator_state_written(struct coordinator *c, enum move_state state)
{
    if (c->seq.err == OX_E_BAD_VERSION)
        ox_str_adds(&c->why, "a broker has joined the cluster, or has begun or aborted a move; try again");
    if (c->seq.err != OX_OK)
        return false;
    json_object_set_new(c->plan.record, "state", json_string(move_state_name(state)));
    json_decref(c->plan.view.record);
    c->plan.view.record = json_incref(c->plan.record);
    c->plan.view.fence++;
    c->state_ns = ox_now_ns(c->seq.loop);
    ox_info(c->seq.loop->log, "metadata.move", "id=%lld state=%s target=%s nodes=%llu", coordinator_id(c),
            move_state_name(state), c->plan.url, (unsigned long long)c->copier.nodes);
    follower_wake(c->mover);
    return true;
}

// ---- the hold and the commit

static ox_step coordinator_committed(struct ox_seq *s)
{
    if (coordinator_state_written(coordinator_of(s), MOVE_MOVED))
        OX_CRASHPOINT(s->loop, "metadata_move.committed");
    return OX_FINISH(s, s->err);
}

static ox_step coordinator_commit(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    OX_CRASHPOINT(s->loop, "metadata_move.sealed");
    if (coordinator_must_stop(c) || !move_plan_check_warnings(&c->plan, &c->why))
        return OX_FINISH(s, OX_E_CANCELED);
    coordinator_write_state(c, MOVE_MOVED);
    return OX_WAIT(s, coordinator_committed);
}

// Stores the record in the target, provided that every broker has created its node below MOVE_SWITCHING_PATH there.
// That proves that all have reached the same store, even if the URL's host names resolve differently on their machines.
static ox_step coordinator_seal_target(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    OX_CRASHPOINT(s->loop, "metadata_move.verified");
    json_object_set_new(c->plan.record, "holdMs", json_integer((json_int_t)((ox_now_ns(s->loop) - c->state_ns) / OX_MS)));
    json_t *record = json_deep_copy(c->plan.record);
    json_object_set_new(record, "state", json_string(move_state_name(MOVE_COMPLETED)));
    struct move_write *w = move_write_new(MOVE_CLAIM_PATH, c->copier.claim_version);
    move_write_add(w, move_step_put(record, 0), MOVE_RECORD_PATH);
    OX_JSON_EACH(c->plan.brokers, broker)
        move_write_add(w, (struct ox_meta_step){OX_META_CHECK, .expected = 0}, MOVE_SWITCHING_PATH "/%s",
                       json_string_value(broker));
    move_write_send(w, c->plan.target, coordinator_bind(c, "confirm the brokers' sessions in the target"));
    return OX_THEN(s, coordinator_commit);
}

static ox_step coordinator_holding(struct ox_seq *s)
{
    if (!coordinator_state_written(coordinator_of(s), MOVE_HOLDING))
        return OX_FINISH(s, s->err);
    OX_CRASHPOINT(s->loop, "metadata_move.holding");
    return OX_GOTO(s, coordinator_await_reports);
}

static ox_step coordinator_hold(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    OX_CRASHPOINT(s->loop, "metadata_move.caught_up");
    json_object_set_new(c->plan.record, "claim", json_integer(c->copier.claim_version));
    json_object_set_new(c->plan.record, "nodes", json_integer((json_int_t)c->copier.nodes));
    coordinator_write_state(c, MOVE_HOLDING);
    return OX_WAIT(s, coordinator_holding);
}

// ---- the passes of the copy

static bool coordinator_holds(const struct coordinator *c)
{
    return move_state_of(c->plan.record) == MOVE_HOLDING;
}

static ox_step coordinator_pass_done(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    if (coordinator_holds(c))
        return OX_GOTO(s, coordinator_seal_target);
    // Once the passes stop getting shorter, another one would not shorten the hold.
    uint64_t took_ns = ox_now_ns(s->loop) - c->pass_ns;
    bool is_short = c->passes > 0 && took_ns < SHORT_PASS_NS;
    bool is_steady = c->passes > 1 && took_ns > c->last_pass_ns / 4 * 3;
    c->last_pass_ns = took_ns;
    return is_short || is_steady ? OX_GOTO(s, coordinator_hold) : OX_GOTO(s, coordinator_take_changes);
}

static ox_step coordinator_copy_batch(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    copier_step(&c->copier, coordinator_bind(c, "copy"));
    return OX_THEN(s, coordinator_copy);
}

static ox_step coordinator_copy(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    OX_CRASHPOINT(s->loop, "metadata_move.batch");
    if (coordinator_must_stop(c))
        return OX_FINISH(s, OX_E_CANCELED);
    if (copier_is_done(&c->copier))
        return OX_GOTO(s, coordinator_pass_done);
    if (coordinator_holds(c) || ox_now_ns(s->loop) - c->progress_ns < OX_SEC)
        return OX_GOTO(s, coordinator_copy_batch);
    c->progress_ns = ox_now_ns(s->loop);
    json_t *progress = json_pack("{s:I, s:I}", "id", coordinator_id(c), "nodes", (json_int_t)c->copier.nodes);
    struct move_write *w = move_write_new(MOVE_FENCE_PATH, c->plan.view.fence);
    move_write_add(w, move_step_put(progress, 0), MOVE_PROGRESS_PATH);
    move_write_send(w, c->plan.source, coordinator_bind(c, "store the progress in the source"));
    return OX_THEN(s, coordinator_copy_batch);
}

static ox_step coordinator_take_changes(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    c->passes++;
    c->pass_ns = ox_now_ns(s->loop);
    copier_begin(&c->copier, coordinator_holds(c) ? COPIER_FINAL : COPIER_CHANGES);
    changes_take(c->plan.source, coordinator_bind(c, "read the changes from the source"), c->plan.view.fence,
                 &c->copier.pending);
    return OX_THEN(s, coordinator_copy);
}

// Starts the first pass. It includes MOVE_SWITCHING_PATH, below which the source has no nodes, so that the pass removes
// those that an earlier attempt has left in the target.
static ox_step coordinator_copy_trees(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    OX_CRASHPOINT(s->loop, "metadata_move.claimed");
    for (size_t i = 0; i < c->mover->trees.count; i++)
        move_paths_push(&c->copier.pending, ox_strdup(c->mover->trees.items[i]));
    move_paths_push(&c->copier.pending, ox_strdup(MOVE_SWITCHING_PATH));
    copier_begin(&c->copier, COPIER_TREES);
    copier_skip_sequence(&c->copier, coordinator_bind(c, "write to the target"), MOVE_PRODUCER_NAMES_PATH,
                         c->plan.producer_names);
    return OX_THEN(s, coordinator_copy);
}

// Reserves the target. The copy may then overwrite and delete nodes there, so a first reservation requires that the
// target has none of the cluster's trees.
//
// A first reservation is written twice, which raises its version to 1. If the metadata later moves away from this
// target, the same path is created again for MOVE_NOTICE, with version 0. Without the second write, a delayed write of
// this copy would expect version 0, and would then succeed.
static ox_step coordinator_claim(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    int64_t version = c->target.is_claimed ? c->target.claim_version : OX_META_ABSENT;
    struct move_write *w = move_write_new(MOVE_FENCE_PATH, c->target.fence);
    for (size_t i = 0; i < c->mover->trees.count && !c->target.is_claimed; i++)
        move_write_add(w, (struct ox_meta_step){OX_META_CHECK, .expected = OX_META_ABSENT}, "%s", c->mover->trees.items[i]);
    json_t *claim = json_pack("{s:s, s:I, s:s}", "instance", ox_json_text(c->plan.record, "instance"), "id",
                              coordinator_id(c), "source", ox_json_text(c->plan.record, "source"));
    struct ox_meta_step put = move_step_put(claim, 0);
    put.expected = version;
    move_write_add(w, put, MOVE_CLAIM_PATH);
    c->copier = (struct copier){.source = c->plan.source,
                                .target = c->plan.target,
                                .id = coordinator_id(c),
                                .claim_version = version + 1,
                                .why = &c->why};
    move_write_send(w, c->plan.target, coordinator_bind(c, "reserve the target"));
    c->target.is_claimed = true;
    c->target.claim_version = c->copier.claim_version;
    return version == OX_META_ABSENT ? OX_THEN(s, coordinator_claim) : OX_THEN(s, coordinator_copy_trees);
}

static ox_step coordinator_check_target(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    if (move_plan_may_claim(&c->plan, &c->target))
        return OX_GOTO(s, coordinator_claim);
    ox_str_adds(&c->why, "another move has reserved the target");
    return OX_FINISH(s, OX_E_CONFLICT);
}

static ox_step coordinator_read_target(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    move_view_read(c->plan.target, coordinator_bind(c, "read the target"), &c->target);
    return OX_THEN(s, coordinator_check_target);
}

// ---- the rows of fast writes, which are not copied

static ox_step coordinator_count_rows(struct ox_seq *s);

static ox_step coordinator_judge_rows(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    if (c->journals == 0)
        return coordinator_holds(c) ? OX_GOTO(s, coordinator_take_changes) : OX_GOTO(s, coordinator_read_target);
    if (!coordinator_holds(c) && ox_now_ns(s->loop) - c->state_ns < MOVE_ROWS_LIMIT_NS)
        return OX_SLEEP(s, MOVE_ROWS_POLL_NS, coordinator_count_rows);
    ox_str_adds(&c->why, MOVE_ROWS_WHY);
    return OX_FINISH(s, OX_E_BUSY);
}

// Before the copy, this waits for the leader to rescue the rows of dead brokers. In the hold, when no node can change,
// it proves that the source has no row that is needed.
static ox_step coordinator_count_rows(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    struct ox_mover *m = c->mover;
    if (coordinator_must_stop(c))
        return OX_FINISH(s, OX_E_CANCELED);
    if (!gate_has_rows(&m->gate))
        return OX_GOTO(s, coordinator_judge_rows);
    m->config.count_rows(m->config.ctx, coordinator_bind(c, "read the journals in the source"), c->plan.source, &c->journals);
    return OX_THEN(s, coordinator_judge_rows);
}

// ---- the brokers' reports

static void coordinator_report_changed(struct subtree *t, const char *broker, const struct ox_meta_get *node)
{
    struct coordinator *c = CONTAINER_OF(t, struct coordinator, watch);
    json_auto_t *report = node ? ox_json_parse(node->value) : NULL;
    if (ox_json_int(report, "id") == coordinator_id(c))
        json_object_set(c->reports, broker, report);
    mover_notify(c->mover);
}

// Fails the move as soon as a broker joins or leaves. The commit's checks would notice too, but only after the whole
// copy.
static void coordinator_brokers_listed(struct subtree *t, char *const *names, size_t count)
{
    struct coordinator *c = CONTAINER_OF(t, struct coordinator, registry);
    OX_JSON_EACH(c->plan.brokers, broker)
        if (!ox_strings_have(names, count, json_string_value(broker)))
            mover_fail(c->mover, coordinator_id(c), "the broker %s has left the cluster; try again",
                       json_string_value(broker));
    if (count > json_array_size(c->plan.brokers))
        mover_fail(c->mover, coordinator_id(c), "a broker has joined the cluster; try again");
}

static const char *coordinator_find_silent(const struct coordinator *c)
{
    OX_JSON_EACH(c->plan.brokers, broker)
        if (move_state_of(json_object_get(c->reports, json_string_value(broker))) != move_state_of(c->plan.record))
            return json_string_value(broker);
    return NULL;
}

static ox_step coordinator_await_reports(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    const char *silent = coordinator_find_silent(c);
    if (coordinator_must_stop(c))
        return OX_FINISH(s, OX_E_CANCELED);
    if (!silent)
        return OX_GOTO(s, coordinator_count_rows);
    uint64_t limit_ns = coordinator_holds(c) ? c->plan.options.hold_ms * OX_MS : CONNECT_LIMIT_NS;
    uint64_t waited_ns = ox_now_ns(s->loop) - c->state_ns;
    if (waited_ns < limit_ns)
        return OX_PARK(s, &c->mover->waiters, limit_ns - waited_ns, coordinator_await_reports);
    ox_str_addf(&c->why, "the broker %s has not answered within %llu ms; check that it runs and reaches the target",
                silent, (unsigned long long)(limit_ns / OX_MS));
    return OX_FINISH(s, OX_E_TIMEOUT);
}

// ---- the beginning and the end

static ox_step coordinator_begun(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    if (!coordinator_state_written(c, MOVE_COPYING))
        return OX_FINISH(s, s->err == OX_E_BAD_VERSION ? OX_E_CONFLICT : s->err);
    OX_CRASHPOINT(s->loop, "metadata_move.begun");
    ox_op_finish(c->request, OX_OK);
    c->request = NULL;
    c->watch = (struct subtree){
        .meta = c->plan.source, .path = MOVE_REPORTS_PATH, .depth = 1, .changed = coordinator_report_changed};
    subtree_sync(&c->watch, NULL, "");
    c->registry = (struct subtree){.meta = c->plan.source, .path = MOVE_BROKERS_PATH, .listed = coordinator_brokers_listed};
    subtree_sync(&c->registry, NULL, "");
    return OX_GOTO(s, coordinator_await_reports);
}

static ox_step coordinator_begin(struct ox_seq *s)
{
    coordinator_write_state(coordinator_of(s), MOVE_COPYING);
    return OX_WAIT(s, coordinator_begun);
}

static ox_step coordinator_plan(struct ox_seq *s)
{
    struct coordinator *c = coordinator_of(s);
    move_plan_make(c->mover, coordinator_bind(c, "check the stores and the brokers"), &c->plan, &c->why);
    return OX_THEN(s, coordinator_begin);
}

static void coordinator_free(struct ox_op *op)
{
    struct coordinator *c = CONTAINER_OF(op, struct coordinator, step);
    mover_job_end(c->mover, &c->job);
    move_plan_fini(&c->plan);
    move_view_fini(&c->target);
    copier_fini(&c->copier);
    json_decref(c->reports);
    ox_str_fini(&c->why);
    ox_free(c);
}

static void coordinator_ended(struct ox_seq *s, enum ox_err err)
{
    struct coordinator *c = coordinator_of(s);
    if (err != OX_OK && c->why.len == 0)
        ox_str_addf(&c->why, "cannot %s: %s", c->step.name, ox_err_text(err));
    if (c->request) {
        ox_str_adds(c->request_why, ox_str_get(&c->why));
        ox_op_finish(c->request, err);
    } else if (err != OX_OK) {
        mover_fail(c->mover, coordinator_id(c), "%s", ox_str_get(&c->why));
    }
    if (c->mover->coordinator == c)
        c->mover->coordinator = NULL;
    c->job.store = NULL;
    follower_wake(c->mover);
    subtree_close(&c->watch, NULL);
    subtree_close(&c->registry, NULL);
    ox_op_init(&c->step, s->loop, coordinator_free, "coordinator.close");
    if (c->plan.target)
        ox_meta_close(c->plan.target, &c->step);
    else
        ox_op_complete(&c->step, OX_OK);
}

// The coordinator of a move that is over may still be waiting for a frozen target. It does not hold up the next one.
void coordinator_start(struct ox_mover *m, struct ox_op *op, const char *url, struct ox_mover_options options,
                       struct ox_str *why)
{
    if (m->coordinator && (m->coordinator->request || !mover_is_over(m, coordinator_id(m->coordinator)))) {
        ox_str_adds(why, "another move is under way; see oxbowctl metadata status");
        ox_op_complete(op, OX_E_CONFLICT);
        return;
    }
    struct coordinator *c = m->coordinator = ox_malloc(sizeof *c);
    *c = (struct coordinator){.mover = m, .request = op, .request_why = why, .reports = json_object()};
    mover_job_begin(m, &c->job);
    c->plan = (struct move_plan){.source = c->job.store, .url = ox_strdup(url), .options = options};
    ox_op_begin(op);
    ox_seq_start(&c->seq, m->loop, "metadata_move.coordinator", coordinator_plan, coordinator_ended);
}
