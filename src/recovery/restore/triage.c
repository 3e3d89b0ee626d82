// triage.c - the conditions of an automatic restore, in the order in which they are checked.
#include "recovery/restore/triage.h"

#define TRIAGE_REFUSED_PATH "/oxbow/refused"
#define TRIAGE_OLD_RELEASE "a broker of release 0.3.0, which leaves no evidence in the bucket, may have been running"

static ox_step triage_next_bucket(struct ox_seq *s);
static ox_step triage_decide(struct ox_seq *s);

static struct triage *triage_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct triage, seq);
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

static void triage_call_server(struct triage *t, enum ox_pg_action action)
{
    t->server = (struct ox_pg_recovery){.action = action};
    ox_seq_bind(&t->seq, &t->server.op, "triage.server");
    ox_meta_pg_recover(t->store, &t->server);
}

static void triage_done(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    ox_place_users_fini(&t->users);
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

static bool triage_finds_new_restore(const struct triage *t)
{
    return t->home->restored_ms != t->known_restore_ms;
}

static ox_step triage_inspected(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    if (t->server.doubt == OX_PG_DUMP)
        return triage_fail(t, OX_E_CONFLICT, "the database was loaded from a dump");
    if (t->server.doubt == OX_PG_TRUSTED && (!t->has_connected || triage_finds_new_restore(t)))
        t->verdict = TRIAGE_SETTLED;
    else if (!t->server.upgraded)
        return triage_fail(t, OX_E_CONFLICT, TRIAGE_OLD_RELEASE);
    triage_update_refusal(t);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step triage_inspect(struct ox_seq *s)
{
    triage_call_server(triage_of(s), OX_PG_INSPECT);
    return OX_THEN(s, triage_inspected);
}

// A wrong SETTLED is harmless, because the next start makes all checks again.
void triage_server(struct triage *t, struct ox_op *op, struct ox_meta *store, const struct home *home)
{
    t->store = store;
    t->home = home;
    ox_seq_start_op(&t->seq, store->loop, op, "oxbowd.triage.server", triage_inspect, triage_done);
}

// ---- the buckets

// A broker that has seen a lost commit may have reconnected meanwhile.
static ox_step triage_trusted(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    if (t->server.doubt != OX_PG_TRUSTED)
        return OX_GOTO(s, triage_decide);
    t->verdict = TRIAGE_COMPLETE;
    return OX_FINISH(s, OX_OK);
}

static ox_step triage_trust(struct ox_seq *s)
{
    triage_call_server(triage_of(s), OX_PG_TRUST);
    return OX_THEN(s, triage_trusted);
}

static ox_step triage_excluded(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    t->verdict = TRIAGE_RESTORE;
    return t->server.upgraded ? OX_FINISH(s, OX_OK) : triage_fail(t, OX_E_CONFLICT, TRIAGE_OLD_RELEASE);
}

// A lost change leads to a restore too, which shows its plan and refuses.
static ox_step triage_decide(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    const struct restore_request *q = t->request;
    if (q->changes->lost.len == 0 && q->changes->missing.len > 0)
        return triage_fail(t, OX_E_BUSY,
                           "a setting or a right may have been changed while the bucket was down, which only these "
                           "brokers can know: %s; start them with their data directories",
                           q->changes->missing.data);
    bool has_seen_loss = t->was_stale && !triage_finds_new_restore(t);
    if (has_seen_loss || t->server.doubt > OX_PG_PROMOTED || q->went_back || q->outdated || q->changes->lost.len > 0) {
        triage_call_server(t, OX_PG_EXCLUDE);
        return OX_THEN(s, triage_excluded);
    }
    ox_seq_bind(s, &t->step, "triage.settle");
    changes_settle(q->changes, &t->step);
    return OX_THEN(s, triage_trust);
}

static ox_step triage_users_read(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    const char *name = ox_router_name(t->router, t->place++);
    if (t->users.incomplete || !t->users.address)
        return triage_fail(t, OX_E_CONFLICT, TRIAGE_OLD_RELEASE);
    if (!t->users.same_address || (t->refusal == TRIAGE_COPY && !t->has_served)) {
        t->verdict = TRIAGE_FOREIGN;
        return triage_fail(t, OX_E_CONFLICT,
                           "this database is a copy: storage %s belongs to %s at %s. For a second cluster, see "
                           "docs/staging.md. Only if the copy replaces the original, run oxbowd --restore-metadata, "
                           "which takes the storage over",
                           name, t->users.same_address ? "the cluster that an earlier start found alive" : "the database",
                           t->users.address);
    }
    if (generation_verdicts_get(&t->request->mismatched, name) == GENERATION_BEHIND)
        return triage_fail(t, OX_E_CONFLICT, "storage %s comes from a backup", name);
    return OX_GOTO(s, triage_next_bucket);
}

static ox_step triage_next_bucket(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    while (t->place < t->router->count && !ox_router_place(t->router, t->place))
        t->place++;
    if (t->place == t->router->count) {
        ox_seq_bind(s, &t->step, "triage.changes");
        changes_review(t->request->changes, &t->step);
        return OX_THEN(s, triage_decide);
    }
    ox_place_users_fini(&t->users);
    ox_seq_bind(s, &t->users.op, "triage.users");
    ox_place_users(ox_router_place(t->router, t->place), &t->users);
    return OX_THEN(s, triage_users_read);
}

static ox_step triage_storages(struct ox_seq *s)
{
    struct triage *t = triage_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *closed = ox_router_closed_dup(t->router);
    if (closed)
        return triage_fail(t, OX_E_PLACE_CLOSED, "%s", closed);
    if (!changes_are_recorded(t->request->changes))
        return triage_fail(t, OX_E_CONFLICT, "not every registered storage is a bucket");
    return OX_GOTO(s, triage_next_bucket);
}

void triage_buckets(struct triage *t, struct ox_op *op, struct ox_router *router, const struct restore_request *request)
{
    OX_ASSERT(t->store && t->verdict == TRIAGE_UNDECIDED);
    t->router = router;
    t->request = request;
    ox_seq_start_op(&t->seq, t->store->loop, op, "oxbowd.triage.buckets", triage_storages, triage_done);
}
