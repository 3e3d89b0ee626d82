// edit.c - the loop of read, change and compare-and-set on a ledger's node.
#include "ledger/bucket/core/edit.h"

#include <inttypes.h>
#include <string.h>

#include "metastore/settle.h"

#define EDIT_ATTEMPTS_MAX 100u

struct editor {
    struct bp_job job;
    struct bp_edit *edit;
    struct bp_ref ledger;
    bp_change_fn change;
    char *path, *nonce_path;
    unsigned attempts;
    struct ox_meta_get get;
    struct ox_meta_step steps[3];
    struct ox_meta_multi multi;
    struct ox_meta_del prune;
};

static ox_step editor_read(struct ox_seq *s);

static ox_step editor_pruned(struct ox_seq *s)
{
    return OX_FINISH(s, OX_OK);
}

// The parent stays if it has other children.
static ox_step editor_prune(struct ox_seq *s)
{
    struct editor *e = bp_job_of(s);
    *strrchr(e->path, '/') = 0;
    ox_seq_bind(s, &e->prune.op, "bucket.edit.prune");
    ox_meta_del(e->job.place->meta, &e->prune, e->path, OX_META_ANY);
    return OX_WAIT(s, editor_pruned);
}

static ox_step editor_written(struct ox_seq *s)
{
    struct editor *e = bp_job_of(s);
    ox_buf_unref(&e->steps[0].value);
    ox_buf_unref(&e->steps[1].value);
    if (s->err == OX_OK && e->edit->action == BP_PUT)
        e->job.place->node_stored(e->job.place, e->ledger.id, &e->edit->node);
    if (s->err == OX_OK && e->edit->action == BP_REMOVE)
        return OX_GOTO(s, editor_prune);
    if ((s->err != OX_E_BAD_VERSION && s->err != OX_E_NOT_FOUND) || e->multi.failed == 2)
        return OX_FINISH(s, s->err);
    return ++e->attempts < EDIT_ATTEMPTS_MAX ? OX_GOTO(s, editor_read) : OX_FINISH(s, OX_E_BUSY);
}

// A parent is created before its child, and deleted after it.
static void editor_plan(struct editor *e)
{
    const struct bp_edit *edit = e->edit;
    ox_free(e->nonce_path);
    e->nonce_path = ox_asprintf("%s/%016" PRIx64, e->path, edit->node.nonce);
    struct ox_meta_step nonce = {OX_META_CHECK, e->nonce_path, .expected = 0};
    struct ox_meta_step node = {OX_META_CHECK, e->path, .expected = e->get.stat.version};
    if (edit->action == BP_PUT) {
        node.kind = OX_META_PUT;
        node.value = bp_node_encode(&edit->node);
    } else if (edit->action == BP_REMOVE) {
        nonce.kind = node.kind = OX_META_DELETE;
    }
    if (!edit->exists) {
        OX_ASSERT(edit->action == BP_PUT);
        nonce.kind = OX_META_PUT;
        nonce.expected = node.expected = OX_META_ABSENT;
    }
    e->steps[0] = edit->exists ? nonce : node;
    e->steps[1] = edit->exists ? node : nonce;
    e->steps[2] = edit->extra;
    e->multi = (struct ox_meta_multi){.steps = e->steps, .count = edit->extra.path ? 3 : 2};
}

static enum ox_err editor_decide(struct editor *e, enum ox_err read_err)
{
    struct bp_edit *edit = e->edit;
    bp_node_fini(&edit->node);
    edit->exists = read_err == OX_OK;
    edit->version = e->get.stat.version;
    edit->action = BP_KEEP;
    edit->extra = (struct ox_meta_step){0};
    enum ox_err err = edit->exists ? bp_node_decode(e->get.value, &edit->node) : read_err;
    ox_buf_unref(&e->get.value);
    if (err == OX_E_NOT_FOUND)
        err = edit->may_create ? OX_OK : OX_E_NO_LEDGER;
    else if (err == OX_OK && e->ledger.nonce != 0 && edit->node.nonce != e->ledger.nonce)
        err = OX_E_NO_LEDGER;
    return err == OX_OK && e->change ? e->change(edit) : err;
}

static ox_step editor_write(struct ox_seq *s)
{
    struct editor *e = bp_job_of(s);
    enum ox_err err = editor_decide(e, s->err);
    if (err != OX_OK || e->edit->action == BP_KEEP)
        return OX_FINISH(s, err);
    if (e->job.place->planned_ledgers.count > 0) {
        OX_ASSERT(e->edit->action == BP_CONFIRM);
        return OX_FINISH(s, OX_OK);
    }
    editor_plan(e);
    ox_seq_bind(s, &e->multi.op, "bucket.edit.write");
    if (e->edit->action == BP_CONFIRM) // settling would take a check that has failed for one that has passed
        ox_meta_multi(e->job.place->meta, &e->multi);
    else
        ox_meta_multi_settled(e->job.place->meta, &e->multi);
    return OX_WAIT(s, editor_written);
}

static ox_step editor_read(struct ox_seq *s)
{
    struct editor *e = bp_job_of(s);
    if (e->edit->is_new && e->attempts == 0) {
        s->err = OX_E_NOT_FOUND;
        return editor_write(s);
    }
    ox_seq_bind(s, &e->get.op, "bucket.edit.read");
    bp_node_get(e->job.place, &e->job.place->planned_ledgers, (uint64_t)e->ledger.id, &e->get, e->path);
    return OX_WAIT(s, editor_write);
}

static void editor_fini(struct bp_job *job)
{
    struct editor *e = CONTAINER_OF(job, struct editor, job);
    ox_free(e->path);
    ox_free(e->nonce_path);
}

void bp_edit(struct bp_place *p, struct bp_edit *edit, struct bp_ref ledger, bp_change_fn change)
{
    struct editor *e = bp_job_start(p, sizeof *e, &edit->op, "bucket.edit", editor_read, editor_fini);
    e->edit = edit;
    e->ledger = ledger;
    e->change = change;
    e->path =
        ox_asprintf("%s/ledgers/%015" PRId64 "/%04" PRId64, p->root, ledger.id / BP_GROUP_IDS, ledger.id % BP_GROUP_IDS);
}
