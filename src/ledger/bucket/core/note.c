// note.c - writes notes, and keeps those that are owed.
#include "ledger/bucket/core/note.h"

#include <string.h>

#include "io/fan.h"
#include "ledger/bucket/core/index.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/outdate.h"
#include "metastore/settle.h"

#define NOTE_TIMEOUT_NS (10 * OX_SEC)
#define NOTES_AT_ONCE 32u

struct noter {
    struct bp_job job;
    struct bp_key note;
    char key[BP_KEY_BYTES];
    struct ox_buf contents;
    char *path;             // of its node, if it is owed
    struct bp_index *index; // whose seal is being owed, or NULL
    struct ox_op outdate, lease;
    struct ox_bucket_call put;
    struct ox_meta_put owe;
    struct ox_meta_del forget;
};

static void text_replace(char *text, char from, char to)
{
    while ((text = strchr(text, from)) != NULL)
        *text = to;
}

static void noter_fini(struct bp_job *job)
{
    struct noter *n = CONTAINER_OF(job, struct noter, job);
    if (n->index) {
        n->index->seal_noted = job->seq.err == OX_OK;
        ox_op_finish_all(&n->index->noters, job->seq.err);
    }
    bp_index_unref(&n->index);
    ox_bucket_call_fini(&n->put);
    ox_buf_unref(&n->contents);
    ox_free(n->path);
}

static struct noter *noter_start(struct bp_place *p, struct ox_op *op, struct bp_key note, ox_step_fn first)
{
    struct noter *n = bp_job_start(p, sizeof *n, op, "bucket.note", first, noter_fini);
    n->note = note;
    bp_key_format(n->key, note);
    return n;
}

static struct noter *noter_start_owed(struct bp_place *p, struct ox_op *op, struct bp_key note, ox_step_fn first)
{
    struct noter *n = noter_start(p, op, note, first);
    n->path = ox_asprintf("%s/owed/%s", p->root, n->key);
    text_replace(n->path + strlen(n->path) - strlen(n->key), '/', '.');
    return n;
}

// ---- storing a note

static ox_step noter_forgotten(struct ox_seq *s)
{
    return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

static ox_step noter_forget(struct ox_seq *s)
{
    struct noter *n = bp_job_of(s);
    n->job.place->leased_requests--;
    if (s->err != OX_OK && n->path)
        bp_trouble(n->job.place, s->err, n->put.why);
    if (s->err != OX_OK || !n->path)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &n->forget.op, "bucket.note.forget");
    ox_meta_del_settled(n->job.place->meta, &n->forget, n->path, OX_META_ANY);
    return OX_WAIT(s, noter_forgotten);
}

// Creates wait for a note that is owed, so it must not queue up behind a repack.
static ox_step noter_put(struct ox_seq *s)
{
    struct noter *n = bp_job_of(s);
    if (!bp_lease_lasts(n->job.place, 0)) {
        ox_seq_bind(s, &n->lease, "bucket.note.lease");
        bp_lease_await(n->job.place, &n->lease);
        return OX_THEN(s, noter_put);
    }
    n->put = (struct ox_bucket_call){
        .traffic = n->path ? OX_BUCKET_READ : OX_BUCKET_BACKGROUND, .key = n->key, .timeout_ns = NOTE_TIMEOUT_NS};
    ox_seq_bind(s, &n->put.op, "bucket.note.put");
    ox_bucket_put(n->job.place->bucket, &n->put, &n->contents, n->contents.len > 0);
    n->job.place->leased_requests++;
    return OX_WAIT(s, noter_forget);
}

static ox_step noter_outdated(struct ox_seq *s)
{
    struct noter *n = bp_job_of(s);
    if (n->path && ox_remote_failed(s->err))
        bp_trouble(n->job.place, s->err, ox_err_text(s->err));
    return s->err == OX_OK ? OX_GOTO(s, noter_put) : OX_FINISH(s, s->err);
}

// A restore believes a note, so the metadata must not forget the decision and then take another.
static ox_step noter_outdate(struct ox_seq *s)
{
    struct noter *n = bp_job_of(s);
    struct ox_ranges touched = {0};
    if (bp_key_is_of_ledger(n->note))
        ox_ranges_add(&touched, n->note.ledger.id, n->note.ledger.id);
    ox_seq_bind(s, &n->outdate, "bucket.note.outdate");
    bp_outdate_touched(n->job.place, &n->outdate, touched);
    return OX_WAIT(s, noter_outdated);
}

void bp_note(struct bp_place *p, struct ox_op *op, struct bp_key note)
{
    (void)noter_start(p, op, note, noter_outdate);
}

void bp_note_with(struct bp_place *p, struct ox_op *op, struct bp_key note, struct ox_buf give_contents)
{
    noter_start(p, op, note, noter_outdate)->contents = give_contents;
}

// ---- owing a note

static ox_step noter_owed(struct ox_seq *s)
{
    struct noter *n = bp_job_of(s);
    struct bp_place *p = n->job.place;
    if (s->err != OX_OK && s->err != OX_E_BAD_VERSION)
        return OX_FINISH(s, s->err);
    if (!bp_stopping(p) && bp_writable(p, NULL) == OX_OK)
        bp_notes_settle(p, NULL);
    return OX_FINISH(s, OX_OK);
}

static ox_step noter_owe(struct ox_seq *s)
{
    struct noter *n = bp_job_of(s);
    ox_seq_bind(s, &n->owe.op, "bucket.note.owe");
    ox_meta_put_settled(n->job.place->meta, &n->owe, n->path, ox_buf_empty(), OX_META_ABSENT, 0);
    return OX_WAIT(s, noter_owed);
}

// The recoveries of all the journal's ledgers share one write.
static void note_owe_seal(struct bp_place *p, struct ox_op *op, struct bp_key note)
{
    OX_CLEANUP(bp_index_unref)
    struct bp_index *index = bp_index_ref(p, note.journal);
    if (index->seal_noted) {
        ox_op_complete(op, OX_OK);
        return;
    }
    if (ox_list_empty(&index->noters))
        noter_start_owed(p, NULL, note, noter_owe)->index = bp_index_ref(p, note.journal);
    ox_op_begin(op);
    ox_list_push_back(&index->noters, &op->link);
}

void bp_note_owe(struct bp_place *p, struct ox_op *op, struct bp_key note)
{
    OX_ASSERT(note.kind == BP_KEY_SEALED || note.kind == BP_KEY_CUT);
    if (note.kind == BP_KEY_SEALED)
        note_owe_seal(p, op, note);
    else
        (void)noter_start_owed(p, op, note, noter_owe);
}

// ---- settling: one listing serves all calls that are waiting

struct debt {
    struct bp_settler *settler;
    struct ox_op op;
};

struct bp_settler {
    struct bp_job job;
    bool again;             // a call has come since the listing began
    struct ox_list waiting; // struct ox_op, for the next listing
    struct ox_list served;  // struct ox_op, for the notes of this one
    struct ox_meta_children owed;
    struct debt *debts;
    struct ox_fan fan;
};

static ox_step settler_list(struct ox_seq *s);

static void debt_done(struct ox_op *op)
{
    ox_fan_done(&CONTAINER_OF(op, struct debt, op)->settler->fan, op->err);
}

// A name that is not understood is left to the release that wrote it.
static void debt_start(struct ox_fan *fan, size_t item)
{
    struct bp_settler *t = CONTAINER_OF(fan, struct bp_settler, fan);
    struct debt *d = &t->debts[item];
    text_replace(t->owed.names[item], '.', '/');
    struct bp_key note = bp_key_parse(t->owed.names[item]);
    d->settler = t;
    ox_op_init(&d->op, fan->op.loop, debt_done, "bucket.notes.note");
    if (note.kind == BP_KEY_SEALED || note.kind == BP_KEY_CUT)
        (void)noter_start_owed(t->job.place, &d->op, note, noter_outdate);
    else
        ox_op_complete(&d->op, OX_OK);
}

static ox_step settler_answer(struct ox_seq *s)
{
    struct bp_settler *t = bp_job_of(s);
    ox_meta_children_fini(&t->owed);
    ox_free_ptr(&t->debts);
    ox_op_finish_all(&t->served, s->err == OX_E_UNKNOWN_OUTCOME ? OX_E_DISCONNECTED : s->err);
    if (t->again)
        return OX_GOTO(s, settler_list);
    t->job.place->settler = NULL;
    return OX_FINISH(s, OX_OK);
}

static ox_step settler_store(struct ox_seq *s)
{
    struct bp_settler *t = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return settler_answer(s);
    t->debts = ox_calloc(t->owed.count + 1, sizeof *t->debts);
    ox_seq_bind(s, &t->fan.op, "bucket.notes.store");
    ox_fan_start(&t->fan, t->owed.count, NOTES_AT_ONCE, OX_FAN_STOP, debt_start);
    return OX_WAIT(s, settler_answer);
}

// The listing cannot lag behind the close of a ledger that this broker has seen, because the note was owed before.
static ox_step settler_list(struct ox_seq *s)
{
    struct bp_settler *t = bp_job_of(s);
    t->again = false;
    ox_list_splice(&t->served, &t->waiting);
    ox_seq_bind(s, &t->owed.op, "bucket.notes.list");
    ox_meta_childrenf(t->job.place->meta, &t->owed, "%s/owed", t->job.place->root);
    return OX_WAIT(s, settler_store);
}

void bp_notes_settle(struct bp_place *p, struct ox_op *op)
{
    if (!p->settler) {
        p->settler = bp_job_start(p, sizeof *p->settler, NULL, "bucket.notes", settler_list, NULL);
        ox_list_init(&p->settler->waiting);
        ox_list_init(&p->settler->served);
    }
    p->settler->again = true;
    if (op) {
        ox_op_begin(op);
        ox_list_push_back(&p->settler->waiting, &op->link);
    }
}
