// give_up.c - lists the lost and damaged objects of sealed journals, and lets recovery and repacking pass those that the
// operator accepts.
//
// Lost chunks need nothing here: their entries read as damaged, and the topic's record lists them as a gap.
#include <stdlib.h>

#include "ledger/bucket/core/edit.h"
#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/scan.h"
#include "ledger/bucket/pack/group.h"
#include "ledger/bucket/pack/repack.h"
#include "ledger/bucket/repair/evidence.h"
#include "ledger/bucket/repair/repair.h"
#include "ledger/bucket/write/fence.h"

struct hole {
    uint32_t object;
    bool indexed; // the index has its footer, but some of its entries are missing or damaged
    bool exists;
    struct bp_group group; // the records in it that closed ledgers locate without the footer
};

struct surrender {
    struct bp_job job;
    struct ox_place_give_up *request;
    struct ox_meta_children journals;
    size_t journal; // index of the next one
    struct bp_index *index;
    struct ox_ranges damaged; // the objects of that journal whose entries have failed the check
    struct hole *holes;       // of that journal: those objects, then the holes of the index in order
    size_t hole_count, hole_cap;
    bool accepted; // all of them
    size_t next;   // index of the hole or ledger in hand
    struct ox_op op;
    struct bp_get get;
    struct bp_scan scan;
    struct bp_edit edit;
    struct ox_meta_update update;
};

static ox_step surrender_journal(struct ox_seq *s);
static ox_step hole_check(struct ox_seq *s);
static ox_step hole_repack(struct ox_seq *s);
static ox_step ledger_edit(struct ox_seq *s);

// ---- passing the holes, one after another

static ox_step hole_marked(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    char key[BP_KEY_BYTES];
    bp_journal_key(key, u->index->journal, u->holes[u->next++].object);
    ox_kv_add(&u->request->given_up, key, "");
    ox_error(s->loop->log, "bucket.given_up", "place=%s object=%s", u->job.place->place.name, key);
    return u->next < u->hole_count ? OX_GOTO(s, hole_repack) : OX_GOTO(s, surrender_journal);
}

static enum ox_err hole_mark_change(struct ox_meta_update *update)
{
    const struct surrender *u = CONTAINER_OF(update, struct surrender, update);
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(update->value, &node);
    if (err != OX_OK || bp_journal_node_is_lost(&node, u->holes[u->next].object))
        return err;
    *OX_APPEND(node.lost, node.lost_count, node.lost_cap) = u->holes[u->next].object;
    return ox_meta_update_put(update, bp_journal_node_encode(&node));
}

static ox_step hole_mark(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    bp_journal_update(&u->job, &u->update, u->index->journal, hole_mark_change);
    return OX_THEN(s, hole_marked);
}

// The repack will delete the object, so what can be read of it goes into chunks first.
static ox_step hole_salvage(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    struct bp_group *group = &u->holes[u->next].group;
    if (s->err != OX_OK && s->err != OX_E_CORRUPT)
        return OX_FINISH(s, s->err);
    if (group->count == 0) // the repack of the group has taken its pieces
        return OX_GOTO(s, hole_mark);
    ox_seq_bind(s, &group->op, "bucket.give_up.salvage");
    bp_group_repack(u->index, group);
    return OX_WAIT(s, hole_salvage);
}

// A ledger's chunks are made in order, so the objects before the hole come first.
static ox_step hole_repack(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    if (u->holes[u->next].group.count == 0)
        return OX_GOTO(s, hole_mark);
    ox_seq_bind(s, &u->op, "bucket.give_up.repack");
    bp_repack(u->index, &u->op);
    return OX_WAIT(s, hole_salvage);
}

// ---- the journal's ledgers

static bool ledger_is_damaged(const struct surrender *u, const struct bp_node *node)
{
    for (size_t i = 0; i < node->tail.count; i++)
        if (ox_ranges_has(&u->damaged, node->tail.items[i].object))
            return true;
    return false;
}

// Once a missing object is given up, a recovery would end the ledger before it as if nothing were lost.
static enum ox_err ledger_close_change(struct bp_edit *e)
{
    const struct surrender *u = CONTAINER_OF(e, struct surrender, edit);
    if (e->node.journal != u->index->journal || e->node.state >= BP_CLOSED)
        return OX_OK;
    bool end_lost = bp_node_find_tail(&e->node, u->index);
    if (!end_lost && !ledger_is_damaged(u, &e->node))
        return OX_OK;
    bp_node_close(&e->node, end_lost);
    e->action = BP_PUT;
    return OX_OK;
}

static void ledger_offer(struct hole *hole, struct bp_ref ledger, const struct bp_extents *tail)
{
    struct bp_piece piece = {.ledger = ledger};
    for (size_t i = 0; hole->exists && !hole->indexed && i < tail->count; i++)
        if (tail->items[i].object == hole->object)
            bp_extents_add(&piece.extents, tail->items[i]);
    if (piece.extents.count > 0)
        *OX_APPEND(hole->group.pieces, hole->group.count, hole->group.cap) = piece;
}

static ox_step ledger_edited(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    const struct bp_node *node = &u->edit.node;
    struct bp_ref ledger = {u->scan.ids[u->next++], node->nonce};
    if (s->err != OX_OK && s->err != OX_E_NO_LEDGER && s->err != OX_E_CORRUPT)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; s->err == OX_OK && node->journal == u->index->journal && i < u->hole_count; i++)
        ledger_offer(&u->holes[i], ledger, &node->tail);
    return OX_GOTO(s, ledger_edit);
}

static ox_step ledger_edit(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    if (u->next == u->scan.count) {
        u->next = 0;
        return OX_GOTO(s, hole_repack);
    }
    ox_seq_bind(s, &u->edit.op, "bucket.give_up.ledger");
    bp_edit(u->job.place, &u->edit, (struct bp_ref){.id = u->scan.ids[u->next]}, ledger_close_change);
    return OX_WAIT(s, ledger_edited);
}

static ox_step ledger_scan(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    u->next = 0;
    ox_seq_bind(s, &u->scan.op, "bucket.give_up.scan");
    bp_scan(u->job.place, &u->scan, -1, SIZE_MAX);
    return OX_THEN(s, ledger_edit);
}

// ---- listing the holes

static const char *hole_cause(const struct hole *hole)
{
    if (!hole->exists)
        return "this journal object is missing";
    return hole->indexed ? "this journal object has damaged entries" : "the footer of this journal object is damaged";
}

// The index may be a minute old, so each hole is read again. If an object is back, the index is of no use.
static ox_step hole_checked(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    struct hole *hole = &u->holes[u->next++];
    bool back = s->err == OX_OK && !hole->indexed && u->get.footer.journal == u->index->journal &&
                u->get.footer.object == hole->object;
    bp_footer_fini(&u->get.footer);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND && s->err != OX_E_CORRUPT)
        return OX_FINISH(s, s->err);
    hole->exists = s->err != OX_E_NOT_FOUND;
    u->accepted &= !back && ox_kv_find(&u->request->accepted, u->get.key) != NULL;
    if (!back)
        ox_kv_add(&u->request->lost, u->get.key, hole_cause(hole));
    return OX_GOTO(s, hole_check);
}

static ox_step hole_check(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    if (u->next < u->hole_count) {
        bp_journal_key(u->get.key, u->index->journal, u->holes[u->next].object);
        ox_seq_bind(s, &u->get.op, "bucket.give_up.footer");
        bp_get_footer(u->job.place, &u->get);
        return OX_WAIT(s, hole_checked);
    }
    if (!u->accepted)
        return OX_GOTO(s, surrender_journal);
    ox_seq_bind(s, &u->op, "bucket.give_up.note");
    bp_note_owe(u->job.place, &u->op, (struct bp_key){BP_KEY_SEALED, u->index->state.head, .journal = u->index->journal});
    return OX_THEN(s, ledger_scan);
}

static ox_step surrender_loaded(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    (void)ox_ranges_remove(&u->damaged, 0, u->index->trimmed);
    for (size_t i = 0; i < u->damaged.count; i++)
        for (int64_t object = u->damaged.items[i].first; object <= u->damaged.items[i].last; object++)
            *OX_APPEND(u->holes, u->hole_count, u->hole_cap) = (struct hole){.object = (uint32_t)object, .indexed = true};
    for (uint32_t object = 0; (object = bp_index_hole(u->index, object)) != 0;)
        *OX_APPEND(u->holes, u->hole_count, u->hole_cap) = (struct hole){.object = object};
    u->accepted = u->hole_count > 0;
    u->next = 0;
    return OX_GOTO(s, hole_check);
}

// A repack may have deleted objects during the check.
static ox_step surrender_reload(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    ox_seq_bind(s, &u->op, "bucket.give_up.reload");
    bp_index_load(u->index, &u->op, OX_BUCKET_READ);
    return OX_THEN(s, surrender_loaded);
}

static ox_step surrender_check(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    if (!u->index->state.sealed)
        return OX_GOTO(s, surrender_journal);
    ox_seq_bind(s, &u->op, "bucket.give_up.check");
    bp_repack_check(u->index, &u->op, &u->damaged);
    return OX_THEN(s, surrender_reload);
}

// A writer that is at work knows what its objects held, and seals its journal when it finds one missing.
static ox_step surrender_load(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    if (s->err != OX_OK)
        return s->err == OX_E_BUSY ? OX_GOTO(s, surrender_journal) : OX_FINISH(s, s->err);
    ox_seq_bind(s, &u->op, "bucket.give_up.load");
    bp_index_load(u->index, &u->op, OX_BUCKET_READ);
    return OX_THEN(s, surrender_check);
}

static void surrender_forget_journal(struct surrender *u)
{
    for (; u->hole_count > 0; u->hole_count--) {
        struct bp_group *group = &u->holes[u->hole_count - 1].group;
        for (size_t i = 0; i < group->count; i++)
            bp_extents_fini(&group->pieces[i].extents);
        ox_free(group->pieces);
    }
    ox_ranges_fini(&u->damaged);
    bp_index_unref(&u->index);
}

static ox_step surrender_journal(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    surrender_forget_journal(u);
    if (u->journal == u->journals.count)
        return OX_FINISH(s, u->journals.op.err == OX_E_NOT_FOUND ? OX_OK : u->journals.op.err);
    u->index = bp_index_ref(u->job.place, strtoull(u->journals.names[u->journal++], NULL, 16));
    ox_seq_bind(s, &u->op, "bucket.give_up.seal");
    bp_seal_abandoned(u->index, &u->op);
    return OX_WAIT(s, surrender_load);
}

static ox_step surrender_begin(struct ox_seq *s)
{
    struct surrender *u = bp_job_of(s);
    ox_seq_bind(s, &u->journals.op, "bucket.give_up.journals");
    ox_meta_childrenf(u->job.place->meta, &u->journals, "%s/pending", u->job.place->root);
    return OX_WAIT(s, surrender_journal);
}

static void surrender_fini(struct bp_job *job)
{
    struct surrender *u = CONTAINER_OF(job, struct surrender, job);
    surrender_forget_journal(u);
    ox_meta_children_fini(&u->journals);
    bp_node_fini(&u->edit.node);
    ox_free(u->scan.ids);
    ox_free(u->holes);
}

void bp_give_up(struct ox_place *place, struct ox_place_give_up *op)
{
    struct surrender *u = bp_job_busy(
        bp_job_start(bp_place_of(place), sizeof *u, &op->op, "bucket.give_up", surrender_begin, surrender_fini));
    u->request = op;
    u->get.traffic = OX_BUCKET_READ;
}
