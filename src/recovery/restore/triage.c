// triage.c - reads the facts for triage_judge, and carries out its decision.
#include "recovery/restore/triage.h"

#define TRIAGE_REFUSED_PATH "/oxbow/refused"

static ox_step triage_read_refusal(struct ox_seq *s);
static ox_step triage_judge_server(struct ox_seq *s);
static ox_step triage_next_bucket(struct ox_seq *s);
static ox_step triage_judge_bucket(struct ox_seq *s);
static ox_step triage_judge_changes(struct ox_seq *s);
static ox_step triage_act(struct ox_seq *s);
static ox_step triage_acted(struct ox_seq *s);

static struct triage *triage_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct triage, seq);
}

static enum triage_decision triage_reach(struct triage *t, enum triage_stage stage)
{
    t->facts.stage = stage;
    t->facts.doubt = t->server.doubt;
    t->decision = triage_judge(&t->facts);
    return t->decision;
}

static ox_step triage_fail(struct triage *t, enum ox_err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static ox_step triage_fail(struct triage *t, enum ox_err err, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    ox_str_addv(t->trouble, format, args);
    va_end(args);
    return OX_FINISH(&t->seq, err);
}

static ox_step triage_finish(struct triage *t)
{
    switch (t->decision) {
    case TRIAGE_AWAIT_STORAGE: return triage_fail(t, OX_E_PLACE_CLOSED, "%s", t->closed);
    case TRIAGE_AWAIT_BROKER:
        return triage_fail(t, OX_E_BUSY,
                           "a setting or a right may have been changed while the bucket was down, which only these "
                           "brokers can know: %s; start them with their data directories",
                           t->request->changes->missing.data);
    case TRIAGE_DUMP: return triage_fail(t, OX_E_CONFLICT, "the database was loaded from a dump");
    case TRIAGE_OLD_RELEASE:
        return triage_fail(t, OX_E_CONFLICT, "a broker without heartbeats may have been the last to use the bucket");
    case TRIAGE_UNRECORDED: return triage_fail(t, OX_E_CONFLICT, "not every registered storage is a bucket");
    case TRIAGE_FOREIGN:
        return triage_fail(t, OX_E_CONFLICT,
                           "this database is a copy: storage %s belongs to %s at %s. For a second cluster, see "
                           "docs/operate/staging.md. Only if the copy replaces the original, run oxbowd "
                           "--restore-metadata, which takes the storage over",
                           ox_router_name(t->router, t->place),
                           t->users.same_address ? "the cluster that an earlier start found alive" : "the database",
                           t->users.address);
    case TRIAGE_OLD_BUCKET:
        return triage_fail(t, OX_E_CONFLICT, "storage %s comes from a backup", ox_router_name(t->router, t->place));
    case TRIAGE_UNDECIDED:
    case TRIAGE_SETTLED:
    case TRIAGE_COMPLETE:
    case TRIAGE_RESTORE: break;
    }
    return OX_FINISH(&t->seq, OX_OK);
}

static void triage_call_server(struct triage *t, enum ox_recover_action action)
{
    t->server = (struct ox_meta_recovery){.action = action};
    ox_seq_bind(&t->seq, &t->server.op, "triage.server");
    ox_meta_recover(t->store, &t->server);
}

static void triage_done(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    ox_place_users_fini(&t->users);
    ox_free_ptr(&t->closed);
    if (s->err != OX_OK && t->trouble->len == 0)
        ox_str_addf(t->trouble, "the metadata cannot be compared with the storage: %s", ox_err_text(s->err));
}

// ---- refusals

// Leaves the graver one of the stored refusal and t->refusal in both.
static enum ox_err triage_merge_refusal(struct ox_meta_update *u)
{
    struct triage *t = CONTAINER_OF(u, struct triage, node);
    struct generation_range stored = generation_range_parse(u->value);
    uint64_t earlier = stored.current == t->home->generation ? OX_MIN(stored.previous, (uint64_t)TRIAGE_LOSSY) : 0;
    if (t->refusal > earlier)
        return ox_meta_update_put(u, generation_range_encode((struct generation_range){t->refusal, t->home->generation}));
    t->refusal = (enum triage_refusal)earlier;
    return OX_OK;
}

static void triage_update_refusal(struct triage *t)
{
    ox_seq_bind(&t->seq, &t->node.op, "triage.refusal");
    ox_meta_update(t->store, &t->node, TRIAGE_REFUSED_PATH, triage_merge_refusal);
}

static ox_step triage_refusal_stored(struct ox_seq *s)
{
    return OX_FINISH(s, triage_of(s)->err);
}

static ox_step triage_store_refusal(struct ox_seq *s)
{
    triage_update_refusal(triage_of(s));
    return OX_THEN(s, triage_refusal_stored);
}

void triage_refuse(struct triage *t, struct ox_op *op, enum triage_refusal refusal)
{
    t->refusal = refusal;
    t->err = refusal == TRIAGE_COPY ? OX_E_LOCKED : OX_E_CONFLICT;
    ox_seq_start_op(&t->seq, t->store->loop, op, "oxbowd.triage.refuse", triage_store_refusal, NULL);
}

// ---- the server

static ox_step triage_inspect(struct ox_seq *s)
{
    triage_call_server(triage_of(s), OX_RECOVER_INSPECT);
    return OX_THEN(s, triage_read_refusal);
}

static ox_step triage_read_refusal(struct ox_seq *s)
{
    triage_update_refusal(triage_of(s));
    return OX_THEN(s, triage_judge_server);
}

static ox_step triage_judge_server(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    t->facts.restored_since = t->home->restored_ms != t->known_restore_ms;
    t->facts.refused_as_copy = t->refusal == TRIAGE_COPY;
    triage_reach(t, TRIAGE_AT_SERVER);
    return triage_finish(t);
}

void triage_server(struct triage *t, struct ox_op *op, struct ox_meta *store, const struct home *home)
{
    t->store = store;
    t->home = home;
    ox_seq_start_op(&t->seq, store->loop, op, "oxbowd.triage.server", triage_inspect, triage_done);
}

// ---- the buckets

static ox_step triage_judge_registry(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    t->closed = ox_router_closed_dup(t->router);
    t->facts.storage_closed = t->closed != NULL;
    t->facts.unrecorded = !changes_are_recorded(t->request->changes);
    t->facts.metadata_behind = t->request->went_back || t->request->outdated;
    return triage_reach(t, TRIAGE_AT_REGISTRY) == TRIAGE_UNDECIDED ? OX_GOTO(s, triage_next_bucket) : triage_finish(t);
}

static ox_step triage_next_bucket(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    while (t->place < t->router->count && !ox_router_place(t->router, t->place))
        t->place++;
    if (t->place == t->router->count) {
        ox_seq_bind(s, &t->step, "triage.changes");
        changes_review(t->request->changes, &t->step);
        return OX_THEN(s, triage_judge_changes);
    }
    ox_place_users_fini(&t->users);
    ox_seq_bind(s, &t->users.op, "triage.users");
    ox_place_users(ox_router_place(t->router, t->place), &t->users);
    return OX_THEN(s, triage_judge_bucket);
}

static ox_step triage_judge_bucket(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    const char *name = ox_router_name(t->router, t->place);
    t->facts.old_writer = t->users.incomplete || !t->users.address;
    t->facts.other_address = !t->users.same_address;
    t->facts.bucket_behind = generation_findings_get(&t->request->mismatched, name) == GENERATION_BEHIND;
    if (triage_reach(t, TRIAGE_AT_BUCKETS) != TRIAGE_UNDECIDED)
        return triage_finish(t);
    t->place++;
    return OX_GOTO(s, triage_next_bucket);
}

static ox_step triage_judge_changes(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    t->facts.change_lost = t->request->changes->lost.len > 0;
    t->facts.broker_missing = t->request->changes->missing.len > 0;
    if (triage_reach(t, TRIAGE_AT_CHANGES) != TRIAGE_COMPLETE)
        return OX_GOTO(s, triage_act);
    ox_seq_bind(s, &t->step, "triage.settle");
    changes_settle(t->request->changes, &t->step);
    return OX_THEN(s, triage_act);
}

static ox_step triage_act(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    if (t->decision != TRIAGE_COMPLETE && t->decision != TRIAGE_RESTORE)
        return triage_finish(t);
    triage_call_server(t, t->decision == TRIAGE_COMPLETE ? OX_RECOVER_TRUST : OX_RECOVER_EXCLUDE);
    return OX_THEN(s, triage_acted);
}

// The server's answer is a newer fact. For example, a broker that has seen a lost commit may have reconnected meanwhile.
static ox_step triage_acted(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    enum triage_decision done = t->decision;
    return triage_reach(t, TRIAGE_AT_CHANGES) == done ? triage_finish(t) : OX_GOTO(s, triage_act);
}

void triage_buckets(struct triage *t, struct ox_op *op, struct ox_router *router, const struct restore_request *request)
{
    OX_ASSERT(t->store && t->decision == TRIAGE_UNDECIDED);
    t->router = router;
    t->request = request;
    ox_seq_start_op(&t->seq, t->store->loop, op, "oxbowd.triage.buckets", triage_judge_registry, triage_done);
}
