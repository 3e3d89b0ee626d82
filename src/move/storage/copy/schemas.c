// schemas.c - BUILD gets a verified copy of each version's ledger. PROMOTE then makes all copies primary in one
// compare-and-set on the locator as it is by then, so that versions registered in between are kept.
//
// A broker that deletes a copy changes the locator and writes an intent atomically, and removes the intent last. So a
// copy is safe to promote if, after the locator was read, it has no intent and still exists.
#include "move/storage/copy/schemas.h"

#include "io/age.h"
#include "move/storage/copy/fetch.h"

#define PROMOTE_TRIES 8                 // in one pass; the next pass adopts the copies and tries again
#define PROMOTE_BACKOFF_NS (20 * OX_MS) // the longest pause after the first lost compare-and-set

struct version {
    struct job *job;
    struct data_ledger ledger;
    struct ox_location to; // to.physical is -1 while there is no verified copy
    int64_t bad_entry;
    char *why;       // of a failed BUILD, or NULL
    char *intent;    // of a new copy in a shared place, or NULL
    bool copied;     // the locator does not reference the copy yet
    bool referenced; // the locator, as last read, still has this primary
    bool usable;     // the copy has passed the check since then
    struct ox_meta_get doomed;
    struct ox_ledger_open open;
};

struct job {
    struct ox_seq seq;
    struct ox_storage *st;
    struct schema_move *result;
    char *log;
    struct ox_kv owner;
    struct data_fetch fetch;
    struct ox_schema_store store;
    struct ox_schema_txn txn;
    struct ox_op op;
    struct ox_meta_del forget;
    struct ox_backoff backoff;
    uint32_t tries;
    enum ox_err refused; // why the locator cannot take the change
    size_t at, checks, count;
    struct version versions[];
};

static ox_step build_copied(struct ox_seq *s);
static ox_step promote_read(struct ox_seq *s);
static ox_step promote_check(struct ox_seq *s);
static ox_step promote_commit(struct ox_seq *s);
static ox_step promote_committed(struct ox_seq *s);
static ox_step settle_next(struct ox_seq *s);

static struct job *job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct job, seq);
}

static bool job_goes_on(void *ctx)
{
    const struct job *j = ctx;
    return storage_may_work(j->st) && !j->st->p.loop->dead;
}

static const char *job_place(const struct job *j, struct ox_location where)
{
    return where.place == OX_PLACE_UNKNOWN ? NULL : ox_router_name(j->st->p.router, where.place);
}

// ---- checking a copy. The sequence resumes after the last check.

static void check_finish(struct version *v, enum ox_err err)
{
    v->usable = err == OX_OK;
    if (--v->job->checks == 0)
        ox_seq_resume(&v->job->seq, err);
}

static void check_opened(struct ox_op *op)
{
    struct version *v = CONTAINER_OF(op, struct version, open.op);
    enum ox_err err = op->err;
    if (err == OX_OK) {
        const struct ox_ledger_info *info = &v->open.ledger->info;
        err = info->state == OX_LEDGER_CLOSED && info->last_entry + 1 >= v->ledger.entries ? OX_OK : OX_E_CORRUPT;
        ox_ledger_release(v->open.ledger);
    }
    check_finish(v, err);
}

static void check_intent_read(struct ox_op *op)
{
    struct version *v = CONTAINER_OF(op, struct version, doomed.op);
    ox_buf_unref(&v->doomed.value);
    if (op->err != OX_E_NOT_FOUND) {
        check_finish(v, OX_E_BUSY);
        return;
    }
    ox_op_init(&v->open.op, op->loop, check_opened, "storage.schema.check");
    ox_router_open(v->job->st->p.router, &v->open, v->to, OX_OPEN_READ_ONLY, &v->job->owner);
}

static void check_start(struct version *v)
{
    struct job *j = v->job;
    char *parent = ox_schema_intents_path(job_place(j, v->to));
    j->checks++;
    ox_op_init(&v->doomed.op, j->st->p.loop, check_intent_read, "storage.schema.intent");
    ox_meta_getf(j->st->p.meta, &v->doomed, "%s/%lld", parent, (long long)v->to.physical);
    ox_free(parent);
}

// ---- BUILD

static ox_step build_next(struct ox_seq *s)
{
    struct job *j = job_of(s);
    if (j->at == j->count || !job_goes_on(j)) {
        OX_CRASHPOINT(s->loop, "schemas.after_build");
        j->st->building--;
        j->st->promoting++;
        return OX_GOTO(s, promote_read);
    }
    struct version *v = &j->versions[j->at];
    if (v->why) {
        j->at++;
        return OX_GOTO(s, build_next);
    }
    j->fetch = (struct data_fetch){
        .st = j->st, .log = j->log, .ledger = &v->ledger, .to = v->to.place, .physical = -1, .go_on = job_goes_on, .ctx = j};
    ox_seq_bind(s, &j->fetch.op, "storage.schema.fetch");
    data_fetch_start(&j->fetch);
    return OX_WAIT(s, build_copied);
}

// Each further attempt on a bookie cluster that does not answer would take a whole timeout. A version with a retained
// copy may not need that cluster.
static void build_skip_unreachable(struct job *j, const struct version *failed)
{
    for (struct version *v = j->versions + j->at; v < j->versions + j->count; v++)
        if (!v->why && v->ledger.copies.count == 0 && v->ledger.primary.place == failed->ledger.primary.place)
            v->why = ox_asprintf("skipped after ledger %lld failed: %s", (long long)failed->ledger.primary.id, failed->why);
}

static ox_step build_copied(struct ox_seq *s)
{
    struct job *j = job_of(s);
    struct version *v = &j->versions[j->at++];
    v->copied = j->fetch.copied;
    v->to.physical = s->err == OX_OK ? j->fetch.made.physical : -1;
    if (v->copied) {
        ox_free(v->ledger.digest);
        v->ledger.digest = ox_strdup(j->fetch.digest);
        v->intent = j->fetch.copy.intents ? data_intent_path(j->fetch.copy.intents, v->to.physical) : NULL;
    } else if (s->err != OX_OK && s->err != OX_E_CANCELED) {
        v->why = ox_strdup(ox_str_get(&j->fetch.why));
        v->bad_entry = j->fetch.bad_entry;
        data_count_error(data_get(j->st), s->err);
        if (ox_err_class(s->err) == OX_CLASS_RETRY)
            build_skip_unreachable(j, v);
    }
    data_fetch_fini(&j->fetch);
    return OX_GOTO(s, build_next);
}

// ---- PROMOTE

// The item whose primary is the version's source, or NULL.
static struct ox_locator_item *promote_find(const struct job *j, const struct version *v)
{
    for (size_t i = 0; i < j->txn.locator.count; i++) {
        struct ox_locator_item *item = &j->txn.locator.items[i];
        if (item->physical == v->ledger.primary.physical && ox_schema_locate(&j->store, item).place == v->ledger.primary.place)
            return item;
    }
    return NULL;
}

static ox_step promote_read(struct ox_seq *s)
{
    struct job *j = job_of(s);
    if (!job_goes_on(j) || j->tries++ == PROMOTE_TRIES)
        return OX_FINISH(s, OX_E_BUSY);
    ox_seq_bind(s, &j->op, "storage.schema.read");
    ox_schema_txn_begin(&j->store, &j->txn, &j->op, storage_schema_id(j->log));
    return OX_THEN(s, promote_check);
}

static ox_step promote_check(struct ox_seq *s)
{
    struct job *j = job_of(s);
    for (struct version *v = j->versions; v < j->versions + j->count; v++) {
        v->usable = false;
        v->referenced = promote_find(j, v) != NULL;
        if (v->referenced && !v->why && v->to.physical >= 0)
            check_start(v);
    }
    return j->checks > 0 ? OX_WAIT(s, promote_commit) : OX_GOTO(s, promote_commit);
}

// The version number, the ledger and entry ids and the hash stay as they are.
static void promote_item(struct job *j, const struct version *v, struct ox_locator_item *item)
{
    ox_copies_remove(&item->copies, job_place(j, v->to), v->to.physical);
    if (item->copies.count >= OX_COPIES_MAX)
        j->refused = OX_E_LIMIT;
    else if (!ox_copies_find(&item->copies, job_place(j, v->ledger.primary), v->ledger.primary.physical))
        ox_copies_add(&item->copies, job_place(j, v->ledger.primary), v->ledger.primary.physical,
                      ox_age_stamp_ms(j->st->p.loop));
    ox_free(item->place);
    item->place = ox_strdup(job_place(j, v->to));
    item->physical = v->to.physical;
    ox_kv_set(&item->properties, OX_STAMP_DIGEST, v->ledger.digest);
}

static ox_step promote_commit(struct ox_seq *s)
{
    struct job *j = job_of(s);
    bool changed = false;
    j->at = 0;
    for (const struct version *v = j->versions; v < j->versions + j->count; v++) {
        struct ox_locator_item *item = v->usable ? promote_find(j, v) : NULL;
        if (item)
            promote_item(j, v, item);
        changed |= item != NULL;
    }
    if (!changed || j->refused != OX_OK)
        return OX_GOTO(s, settle_next);
    ox_seq_bind(s, &j->op, "storage.schema.promote");
    ox_schema_txn_commit(&j->txn, &j->op);
    return OX_WAIT(s, promote_committed);
}

static ox_step promote_committed(struct ox_seq *s)
{
    struct job *j = job_of(s);
    if (s->err == OX_OK)
        OX_CRASHPOINT(s->loop, "schemas.after_promote");
    if (s->err == OX_OK || s->err == OX_E_TOO_BIG || s->err == OX_E_ACCESS) {
        j->refused = s->err;
        return OX_GOTO(s, settle_next);
    }
    return OX_SLEEP(s, ox_backoff_next(&j->backoff, s->loop, PROMOTE_BACKOFF_NS, 4 * PROMOTE_BACKOFF_NS), promote_read);
}

// ---- the outcome of each version

// CONFLICT from a drop means that the locator references the copy.
static ox_step settle_forget(struct ox_seq *s)
{
    struct job *j = job_of(s);
    const struct version *v = &j->versions[j->at - 1];
    if (!v->intent || (s->err != OX_OK && s->err != OX_E_CONFLICT))
        return OX_GOTO(s, settle_next);
    ox_seq_bind(s, &j->forget.op, "storage.schema.forget");
    ox_meta_del(j->st->p.meta, &j->forget, v->intent, OX_META_ANY);
    return OX_WAIT(s, settle_next);
}

static ox_step settle_next(struct ox_seq *s)
{
    struct job *j = job_of(s);
    if (j->at == j->count)
        return OX_FINISH(s, OX_OK);
    struct version *v = &j->versions[j->at++];
    if (j->refused != OX_OK && !v->why)
        v->why = ox_asprintf("the schema locator cannot be stored: %s; clean up older copies", ox_err_text(j->refused));
    if (v->referenced && v->why && !j->st->superseded) {
        j->result->failed++;
        storage_failure_note(j->st, j->log, NULL, job_place(j, v->ledger.primary), v->ledger.primary.id, v->bad_entry,
                             v->why);
    }
    if (v->referenced && (v->why || !v->usable))
        return OX_GOTO(s, settle_next);
    j->result->moved++;
    storage_failure_clear(j->st, j->log, NULL, v->ledger.primary.id);
    if (v->referenced || !v->copied)
        return OX_GOTO(s, settle_forget);
    ox_seq_bind(s, &j->op, "storage.schema.drop"); // the version was deleted, or an earlier attempt has promoted it
    schema_drop(j->st, &j->op, j->log, v->to, false);
    return OX_WAIT(s, settle_forget);
}

// ---- the job

static void job_done(struct ox_seq *s, enum ox_err err)
{
    struct job *j = job_of(s);
    (void)err;
    j->st->promoting--;
    j->result->later = j->count - j->result->moved - j->result->failed;
    ox_op_finish(&j->result->op, OX_OK);
    for (size_t i = 0; i < j->count; i++) {
        data_ledger_fini(&j->versions[i].ledger);
        ox_free(j->versions[i].why);
        ox_free(j->versions[i].intent);
    }
    ox_schema_txn_fini(&j->txn);
    ox_kv_fini(&j->owner);
    ox_free(j->log);
    ox_free(j);
}

static void job_add(struct job *j, const struct ox_ml_found *f, uint32_t home)
{
    j->versions[j->count++] = (struct version){
        .job = j,
        .ledger = data_ledger_of(f),
        .to = {home, f->where.id, -1},
        .bad_entry = -1,
        .why = f->known ? NULL : ox_asprintf("storage %s is not registered", f->place),
    };
}

size_t schema_move_start(struct ox_storage *st, struct schema_move *m, const struct ox_ml_walk *step)
{
    uint32_t home = storage_home(st, step->log);
    struct job *j = ox_malloc(sizeof *j + step->count * sizeof *j->versions);
    j->st = st;
    j->result = m;
    j->log = ox_strdup(step->log);
    j->store = storage_schema_store(st->factory);
    storage_owner(st->factory, j->log, &j->owner);
    for (size_t i = 0; i < step->count; i++)
        if (step->found[i].where.place != home)
            job_add(j, &step->found[i], home);
    st->building++;
    ox_op_begin(&m->op);
    ox_seq_start(&j->seq, st->p.loop, "storage.schema", build_next, job_done);
    return j->count;
}
