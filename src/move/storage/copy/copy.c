// copy.c - one ledger from one place to another: the same entries under the same ids, closed, read again and compared before anybody is told.
//
// What an earlier run left under the same id is told apart by its marker. A finished copy is compared and taken over.
// Any other is replaced, but only if the source has at least as many entries and has been read whole. A stranger's
// ledger under the id is left alone; the copy gets another physical id.
//
// In a place of several brokers an intent is written first (intents.c), and a deleted id is never used again. So an
// unfinished copy stays there, and the next attempt writes it again in place.
#include <string.h>

#include "mledger/format/chain.h"
#include "move/storage/copy/proof.h"
#include "move/storage/mask.h"

struct copy_batch;
struct copy_append {
    struct ox_append append;
    struct copy_batch *batch;
    struct ox_buf masked; // empty without a mask
};
// The appends of one range.
struct copy_batch {
    struct data_copy *copy;
    struct data_range *range;
    size_t left;
    struct copy_append items[];
};

static ox_step copy_mask_open(struct ox_seq *q);
static ox_step copy_source_open(struct ox_seq *q);
static ox_step copy_source_opened(struct ox_seq *q);
static ox_step copy_source_probed(struct ox_seq *q);
static ox_step copy_source_counted(struct ox_seq *q);
static ox_step copy_surplus_read(struct ox_seq *q);
static ox_step copy_find(struct ox_seq *q);
static ox_step copy_found_opened(struct ox_seq *q);
static ox_step copy_found_digested(struct ox_seq *q);
static ox_step copy_found_compared(struct ox_seq *q);
static ox_step copy_rewrite(struct ox_seq *q);
static ox_step copy_rewrite_opened(struct ox_seq *q);
static ox_step copy_redo(struct ox_seq *q);
static ox_step copy_redone(struct ox_seq *q);
static ox_step copy_choose_id(struct ox_seq *q);
static ox_step copy_retired_read(struct ox_seq *q);
static ox_step copy_id_taken(struct ox_seq *q);
static ox_step copy_intend(struct ox_seq *q);
static ox_step copy_intended(struct ox_seq *q);
static ox_step copy_create(struct ox_seq *q);
static ox_step copy_created(struct ox_seq *q);
static ox_step copy_write(struct ox_seq *q);
static ox_step copy_stored(struct ox_seq *q);
static ox_step copy_reopened(struct ox_seq *q);
static ox_step copy_verified(struct ox_seq *q);
static ox_step copy_undo(struct ox_seq *q);
static ox_step copy_undone(struct ox_seq *q);
static ox_step copy_failed(struct ox_seq *q);

static struct data_copy *copy_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct data_copy, seq);
}

static struct ox_router *copy_router(const struct data_copy *c)
{
    return c->d->st->p.router;
}

static const char *copy_place(const struct data_copy *c, bool at_target)
{
    return ox_router_name(copy_router(c), at_target ? c->to : c->from.place);
}

static struct storage_progress *copy_progress(const struct data_copy *c)
{
    if (c->tiering)
        return &c->d->tiered;
    return storage_schema_id(c->log) ? &c->d->st->schemas : &c->d->st->data;
}

static void copy_release(struct ox_ledger **l)
{
    if (*l)
        ox_ledger_release(*l);
    *l = NULL;
}

static void copy_done(struct ox_seq *q, enum ox_err err)
{
    struct data_copy *c = copy_of(q);
    copy_release(&c->source);
    copy_release(&c->target);
    ox_kv_fini(&c->custom);
    ox_kv_fini(&c->owner);
    if (c->mask) {
        c->mask->free(c->mask);
        ox_digest_fini(&c->written);
    }
    if (err != OX_OK && err != OX_E_CANCELED && err != OX_E_SHUTDOWN)
        ox_warn(c->d->st->p.log, "storage.copy.failed", "log=\"%s\" ledger=%lld error=%s why=\"%s\"", c->log,
                (long long)c->from.id, ox_err_name(err), ox_str_get(&c->why));
    ox_op_finish(&c->op, err);
}

void data_copy_fini(struct data_copy *c)
{
    ox_str_fini(&c->why);
    ox_free(c->intents);
}

void data_copy_start(struct data_copy *c)
{
    struct ox_storage *st = c->d->st;
    ox_op_begin(&c->op);
    c->made = (struct ox_location){c->to, c->from.id, c->from.id};
    c->bad_entry = -1;
    c->rank = c->d->ranks++;
    storage_ledger_owner(st->factory, c->log, c->kind, NULL, &c->owner);
    ox_seq_start(&c->seq, st->p.loop, "storage.copy", copy_mask_open, copy_done);
}

void data_copy_delete(struct data_copy *c, struct ox_ledger_delete *del)
{
    struct ox_kv expected = {0};
    data_marker_of(c->d->st, &expected, c->log, c->kind, c->from, -1);
    if (c->d->st->peers) // a newer leader may have adopted it
        data_drop(c->d->st, &del->op, c->log, c->kind, c->made, ox_kv_find(&expected, OX_COPY_OF));
    else
        ox_router_delete(copy_router(c), del, c->made, &expected);
    ox_kv_fini(&expected);
}

static void copy_open_target(struct data_copy *c, enum ox_open_mode mode, const char *name)
{
    struct ox_kv expected = {0};
    data_marker_of(c->d->st, &expected, c->log, c->kind, c->from, -1);
    ox_seq_bind(&c->seq, &c->open.op, name);
    ox_router_open(copy_router(c), &c->open, c->made, mode, &expected);
    ox_kv_fini(&expected);
}

// If this fails, the intent is removed by a listing once the ledger is gone.
ox_step data_copy_forget(struct data_copy *c, struct ox_seq *q, ox_step_fn then)
{
    if (!c->intents)
        return ox_seq_goto(q, then, "storage.copy.forget", OX_STEP_NEXT);
    storage_remove(c->d->st, q, &c->forget, data_intent_path(c->intents, c->made.physical));
    return ox_seq_goto(q, then, "storage.copy.forget", OX_STEP_WAIT);
}

// The sentence of a failure, and the way out of the sequence. What was made is deleted, unless the work is only interrupted: the next run does that.
static ox_step copy_fail(struct data_copy *c, enum ox_err err, bool at_target, const char *what)
{
    c->err = err;
    c->at_target = at_target;
    ox_str_addf(&c->why, "%s in storage %s: %s", what, copy_place(c, at_target), ox_err_text(err));
    if (at_target && err == OX_E_TOO_BIG)
        ox_str_adds(&c->why, "; the ledger has a larger entry than that storage takes. For BookKeeper, raise "
                             "maxMessageSize and the bookies' nettyMaxFrameSizeBytes, and otherwise storeSegmentSizeMB");
    return OX_GOTO(&c->seq, copy_undo);
}

// ---- secrets

static ox_step copy_mask_opened(struct ox_seq *q)
{
    if (q->err != OX_OK)
        return copy_fail(copy_of(q), q->err, false, "the schema that shows the log's secrets cannot be read");
    return OX_GOTO(q, copy_source_open);
}

static ox_step copy_mask_open(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    struct ox_entry_masks *masks = c->d->st->p.masks;
    const struct ox_place *target = ox_router_place(copy_router(c), c->to);
    bool has_messages = c->kind == OX_ML_KIND_DATA || c->kind == OX_ML_KIND_COMPACTED;
    if (!masks || !has_messages || !target || !ox_storage_uri_is_bucket(target->uri) || !masks->applies(c->log))
        return OX_GOTO(q, copy_source_open);
    ox_digest_init(&c->written);
    ox_seq_bind(q, &c->mask_open, "storage.copy.mask");
    c->mask = masks->open(masks, &c->mask_open, c->log);
    return OX_WAIT(q, copy_mask_opened);
}

// The range's own entries are still being hashed, so the result is a new buffer.
static struct ox_buf copy_mask_entry(struct data_copy *c, int64_t id, struct ox_buf entry)
{
    struct ox_buf masked = ox_buf_copy(entry.data, entry.len);
    c->has_masked |= c->mask->apply(c->mask, masked, c->kind == OX_ML_KIND_COMPACTED);
    ox_digest_add_entry(&c->written, id, masked.data, masked.len);
    return masked;
}

// ---- the source

static ox_step copy_source_open(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    ox_seq_bind(q, &c->open.op, "storage.copy.open");
    ox_router_open(copy_router(c), &c->open, c->from, c->mode, &c->owner);
    return OX_WAIT(q, copy_source_opened);
}

// Its record is sealed, so nobody writes it any more: where the close was lost it is recovered.
static ox_step copy_source_opened(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err != OX_OK)
        return copy_fail(c, q->err, false, "the ledger cannot be opened");
    c->source = c->open.ledger;
    if (c->source->info.state != OX_LEDGER_CLOSED && c->mode != OX_OPEN_RECOVER) {
        c->mode = data_next_open_mode(c->source->place, c->mode);
        copy_release(&c->source);
        return OX_GOTO(q, copy_source_open);
    }
    if (!c->source->place->caps.remote || c->source->info.last_entry < 0)
        return OX_GOTO(q, copy_source_counted);
    c->scan.read = (struct ox_read){.bytes_max = 1};
    ox_seq_bind(q, &c->scan.read.op, "storage.copy.probe");
    ox_ledger_read(c->source, &c->scan.read);
    return OX_WAIT(q, copy_source_probed);
}

// A closed ledger opens without its bookies. If they are dead, the target must not fill up with empty copies.
static ox_step copy_source_probed(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    ox_read_fini(&c->scan.read);
    if (ox_err_class(q->err) == OX_CLASS_RETRY)
        return copy_fail(c, q->err, false, "the ledger cannot be read");
    return OX_GOTO(q, copy_source_counted);
}

static ox_step copy_read_surplus(struct data_copy *c, int64_t entry)
{
    if (entry == c->real_entries || (c->go_on && !c->go_on(c->ctx)))
        return OX_GOTO(&c->seq, copy_find);
    c->scan.read = (struct ox_read){.first = entry, .last = entry, .bytes_max = 1};
    ox_seq_bind(&c->seq, &c->scan.read.op, "storage.copy.surplus");
    ox_ledger_read(c->source, &c->scan.read);
    return OX_WAIT(&c->seq, copy_surplus_read);
}

// Damage beyond the count on record is no loss, so it cannot be given up. The copy ends before it.
static ox_step copy_surplus_read(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    int64_t entry = c->scan.read.first;
    ox_read_fini(&c->scan.read);
    if (q->err == OX_E_CORRUPT)
        c->real_entries = entry;
    return q->err == OX_OK ? copy_read_surplus(c, entry + 1) : OX_GOTO(q, copy_find);
}

// Intact entries beyond the count on record are copied too, though no reader sees them. Fewer than on record is a loss.
static ox_step copy_source_counted(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    c->real_entries = c->source->info.last_entry + 1;
    if (c->real_entries < c->entries) {
        c->bad_entry = c->real_entries;
        return copy_fail(c, OX_E_NO_ENTRY, false, "the ledger has fewer entries than its metadata records");
    }
    if (c->real_entries > c->entries)
        ox_info(c->d->st->p.log, "storage.copy.longer", "log=\"%s\" ledger=%lld recorded=%lld entries=%lld", c->log,
                (long long)c->from.id, (long long)c->entries, (long long)c->real_entries);
    bool may_shorten = data_has_count(c->kind, c->entries) && !c->expected; // a digest covers the surplus
    return may_shorten ? copy_read_surplus(c, c->entries) : OX_GOTO(q, copy_find);
}

static ox_step copy_find(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    const struct ox_kv *original = &c->source->info.custom;
    for (size_t i = 0; i < original->count; i++)
        if (strncmp(original->pairs[i].key, "oxbow/", strlen("oxbow/")) != 0) // those describe one ledger, not its data
            ox_kv_set(&c->custom, original->pairs[i].key, original->pairs[i].value);
    struct ox_chain_link link = ox_chain_decode(original, c->from.id);
    ox_chain_encode(&link, &c->custom);
    data_marker_of(c->d->st, &c->custom, c->log, c->kind, c->from, c->real_entries);
    if (c->tiering)
        ox_kv_set(&c->custom, OX_COPY_SWITCH, DATA_TIER_MARK);
    const struct ox_place *place = ox_router_place(copy_router(c), c->to);
    c->intents = place && place->caps.multi_broker ? data_intents_path(place) : NULL;
    if (c->physical >= 0)
        c->made.physical = c->physical;
    copy_open_target(c, OX_OPEN_READ_ONLY, "storage.copy.find");
    return OX_WAIT(q, copy_found_opened);
}

static void copy_scan_prepare(struct data_copy *c, struct ox_ledger *l, struct throttle *t)
{
    c->scan = (struct data_scan){.d = c->d,
                                 .ledger = l,
                                 .count = c->real_entries,
                                 .throttle = storage_schema_id(c->log) ? &c->d->unlimited : t,
                                 .go_on = c->go_on,
                                 .ctx = c->ctx,
                                 .wait.rank = c->rank};
}

static ox_step copy_scan(struct data_copy *c, struct ox_ledger *l, struct throttle *t, ox_step_fn then, const char *name)
{
    copy_scan_prepare(c, l, t);
    ox_seq_bind(&c->seq, &c->scan.op, name);
    data_scan_start(&c->scan);
    return ox_seq_goto(&c->seq, then, name, OX_STEP_WAIT);
}

// ---- what an earlier run left

// The source may have been put back from an older backup, and then only the copy has the later entries.
static ox_step copy_refuse_longer(struct data_copy *c)
{
    c->bad_entry = c->real_entries;
    c->err = OX_E_NO_ENTRY;
    ox_str_addf(&c->why,
                "its copy %lld in storage %s has %lld entries, but the ledger in %s has only %lld and may come "
                "from an older backup; the copy is kept until `cleanup --accept-loss` gives it up",
                (long long)c->made.physical, copy_place(c, true), (long long)c->target->info.last_entry + 1,
                copy_place(c, false), (long long)c->real_entries);
    return OX_GOTO(&c->seq, copy_undo);
}

static bool copy_found_is_adoptable(const struct data_copy *c)
{
    bool complete;
    int64_t id;
    return c->target && data_marker_read(c->d->st, &c->target->info, &complete, &id) && complete &&
           c->target->info.last_entry + 1 == c->real_entries && c->target->info.length == c->source->info.length;
}

static ox_step copy_replace(struct ox_seq *q)
{
    return copy_of(q)->intents ? OX_GOTO(q, copy_rewrite) : OX_GOTO(q, copy_redo);
}

// Even an unfinished copy may be all that is left of some entries, so the source is read before the copy is touched.
static ox_step copy_digest_source(struct data_copy *c)
{
    return copy_scan(c, c->source, &c->d->copy, copy_found_digested, "storage.copy.digest");
}

static ox_step copy_found_opened(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    bool taken = q->err == OX_E_IDENTITY_MISMATCH || q->err == OX_E_CORRUPT; // somebody else's, or ours and no copy of this one
    c->d->st->conflicts.value += taken;
    if (q->err != OX_E_NO_LEDGER && c->rejected && ox_copies_find(c->rejected, copy_place(c, true), c->made.physical)) {
        if (q->err == OX_OK)
            ox_ledger_release(c->open.ledger);
        taken = true; // a damaged copy stays until a cleanup, since its other entries may still be needed
    }
    c->remap = taken || c->made.physical != c->from.id;
    if (taken || q->err == OX_E_NO_LEDGER)
        return OX_GOTO(q, copy_choose_id);
    if (ox_remote_failed(q->err) && c->intents) // a writer can replace the bookies of an unfinished copy
        return copy_digest_source(c);
    if (q->err != OX_OK)
        return copy_fail(c, q->err, true, "the copy's id cannot be looked up");
    c->target = c->open.ledger;
    if (c->target->info.last_entry + 1 > c->real_entries)
        return copy_refuse_longer(c);
    if (c->target->info.last_entry < 0 && !copy_found_is_adoptable(c))
        return OX_GOTO(q, copy_replace);
    return copy_digest_source(c);
}

// Reading the source failed: what that means is the same as in a copy.
static ox_step copy_source_failed(struct data_copy *c, enum ox_err err)
{
    c->bad_entry = c->scan.entry;
    if (c->scan.where[0])
        ox_str_addf(&c->why, "%s: ", c->scan.where);
    return copy_fail(c, err, false, "an entry cannot be read");
}

// What was computed when the ledger came here. If the source isn't that any more, whoever has the right bytes (a copy on record, say) is left alone.
static bool copy_is_other_than_recorded(const struct data_copy *c)
{
    return c->expected && strcmp(c->expected, c->digest) != 0;
}

#define COPY_NOT_AS_RECORDED "the entries do not match the recorded digest"

static ox_step copy_found_digested(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err != OX_OK)
        return copy_source_failed(c, q->err);
    memcpy(c->digest, c->scan.digest, sizeof c->digest);
    if (copy_is_other_than_recorded(c))
        return copy_fail(c, OX_E_CHECKSUM, false, COPY_NOT_AS_RECORDED);
    if (!copy_found_is_adoptable(c))
        return OX_GOTO(q, copy_replace);
    return copy_scan(c, c->target, &c->d->verify, copy_found_compared, "storage.copy.compare");
}

static ox_step copy_found_compared(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err == OX_E_CANCELED || q->err == OX_E_SHUTDOWN)
        return copy_fail(c, q->err, true, "the copy cannot be read");
    if (q->err != OX_OK || strcmp(c->digest, c->scan.digest) != 0)
        return OX_GOTO(q, copy_redo);
    c->adopted = true;
    c->d->st->conflicts.value++;
    ox_info(c->d->st->p.log, "storage.copy.adopted", "log=\"%s\" ledger=%lld physical=%lld entries=%lld", c->log,
            (long long)c->from.id, (long long)c->made.physical, (long long)c->real_entries);
    return OX_FINISH(q, OX_OK);
}

static ox_step copy_rewrite(struct ox_seq *q)
{
    copy_release(&copy_of(q)->target);
    copy_open_target(copy_of(q), OX_OPEN_REWRITE, "storage.copy.rewrite");
    return OX_WAIT(q, copy_rewrite_opened);
}

static ox_step copy_rewrite_opened(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err == OX_E_CONFLICT)
        return OX_GOTO(q, copy_redo);
    if (q->err != OX_OK)
        return copy_fail(c, q->err, true, "an unfinished copy cannot be opened");
    c->target = c->open.ledger;
    return OX_GOTO(q, copy_write);
}

static ox_step copy_redo(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    copy_release(&c->target);
    ox_info(c->d->st->p.log, "storage.copy.redone", "log=\"%s\" ledger=%lld physical=%lld", c->log,
            (long long)c->from.id, (long long)c->made.physical);
    ox_seq_bind(q, &c->del.op, "storage.copy.redo");
    data_copy_delete(c, &c->del);
    return OX_WAIT(q, copy_redone);
}

static ox_step copy_redone(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    c->have_target = false;
    c->remap = true;
    if (q->err != OX_OK && q->err != OX_E_NO_LEDGER && !c->intents) // with an intent, a cleanup finds it later
        return copy_fail(c, q->err, true, "an unfinished copy cannot be deleted");
    return OX_GOTO(q, copy_choose_id);
}

// ---- the id in a place of several brokers

static ox_step copy_choose_id(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    c->made.physical = c->from.id;
    if (!c->intents)
        return OX_GOTO(q, copy_create);
    ox_seq_bind(q, &c->retired.op, "storage.copy.retired");
    ox_meta_get(c->d->st->p.meta, &c->retired, c->intents);
    return OX_WAIT(q, copy_retired_read);
}

static ox_step copy_retired_read(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    struct ox_place *place = ox_router_place(copy_router(c), c->to);
    c->remap |= c->from.id <= data_retired_id(c->retired.value);
    ox_buf_unref(&c->retired.value);
    if (!place || (q->err != OX_OK && q->err != OX_E_NOT_FOUND))
        return copy_fail(c, place ? q->err : OX_E_PLACE_CLOSED, true, "the copy's id cannot be checked");
    if (!c->remap)
        return OX_GOTO(q, copy_intend);
    ox_seq_bind(q, &c->next.op, "storage.copy.id");
    ox_place_next_id(place, &c->next);
    return OX_WAIT(q, copy_id_taken);
}

static ox_step copy_id_taken(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err != OX_OK)
        return copy_fail(c, q->err, true, "no ledger id could be allocated for the copy");
    c->made.physical = c->next.id;
    return OX_GOTO(q, copy_intend);
}

static ox_step copy_intend(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    OX_CLEANUP(ox_free_ptr)
    char *path = data_intent_path(c->intents, c->made.physical);
    ox_seq_bind(q, &c->intend.op, "storage.copy.intent");
    ox_meta_put(c->d->st->p.meta, &c->intend, path, ox_buf_empty(), OX_META_ABSENT, 0);
    return OX_WAIT(q, copy_intended);
}

static ox_step copy_intended(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err != OX_OK && q->err != OX_E_BAD_VERSION)
        return copy_fail(c, q->err, true, "the copy cannot be recorded in the metadata store");
    return OX_GOTO(q, copy_create);
}

// ---- the copy

static void copy_count_bookie(void *ctx, const struct ox_bookie *bookie)
{
    *(uint32_t *)ctx += bookie->writable;
}

// For a topic without a persistence policy: the target's defaults, unless the source has more replicas and the target
// has enough bookies for them.
static struct ox_placement copy_placement(const struct data_copy *c)
{
    struct ox_place *place = ox_router_place(copy_router(c), c->to);
    struct ox_quorums quorums = c->source->info.quorums;
    uint32_t writable = 0;
    if (!place || quorums.write <= place->quorums.write)
        return (struct ox_placement){0};
    ox_place_bookies(place, copy_count_bookie, &writable);
    quorums.ensemble = OX_MIN(quorums.ensemble, writable);
    return (struct ox_placement){.quorums = writable >= quorums.write ? quorums : (struct ox_quorums){0}};
}

static ox_step copy_create(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    ox_seq_bind(q, &c->create.op, "storage.copy.create");
    struct ox_placement placement = copy_placement(c);
    placement.bulk = true;
    ox_router_create_copy_placed(copy_router(c), &c->create, c->to, c->made.physical, &c->custom, &placement);
    return OX_WAIT(q, copy_created);
}

// The close goes right behind the last append, so that both wait for one sync.
static void copy_close(struct data_copy *c)
{
    ox_seq_fork(&c->seq, &c->close.op, "storage.copy.close");
    ox_ledger_close(c->target, &c->close);
}

// A bucket completes the appends of a copy when it has buffered them, so only the ledger's length says what is stored.
static void copy_count_stored(struct data_copy *c, uint64_t length)
{
    uint64_t stored = OX_MAX(OX_MIN(length, c->scan.bytes), c->bytes);
    copy_progress(c)->bytes += stored - c->bytes;
    c->bytes = stored;
}

static void copy_appended(struct ox_op *op)
{
    struct copy_append *a = CONTAINER_OF(op, struct copy_append, append.op);
    struct copy_batch *b = a->batch;
    struct data_copy *c = b->copy;
    ox_buf_unref(&a->masked);
    if (op->err != OX_OK) {
        c->at_target = true;
        data_scan_fail(&c->scan, op->err);
    }
    if (--b->left > 0)
        return;
    struct data_range *r = b->range;
    if (op->err == OX_OK) {
        copy_count_stored(c, c->target->info.length);
        OX_CRASHPOINT(c->seq.loop, "copy.after_range");
    }
    ox_free(b);
    data_range_unref(r);
}

static void copy_sink(struct data_scan *s, struct data_range *r)
{
    struct data_copy *c = CONTAINER_OF(s, struct data_copy, scan);
    struct copy_batch *b = ox_malloc(sizeof *b + r->count * sizeof b->items[0]);
    b->copy = c;
    b->range = r;
    b->left = r->count;
    for (size_t i = 0; i < r->count; i++) {
        struct copy_append *a = &b->items[i];
        a->batch = b;
        a->append.entry = c->appended++;
        if (c->mask)
            a->masked = copy_mask_entry(c, a->append.entry, r->entries[i]);
        a->append.parts[0] = c->mask ? a->masked : r->entries[i];
        a->append.part_count = r->entries[i].len > 0 ? 1 : 0;
        ox_op_init(&a->append.op, c->seq.loop, copy_appended, "storage.copy.append");
        ox_ledger_append(c->target, &a->append);
    }
    if (c->appended == c->real_entries)
        copy_close(c);
}

static ox_step copy_created(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err == OX_E_LEDGER_EXISTS && c->intents && c->go_on(c->ctx)) {
        c->remap = true;
        return data_copy_forget(c, q, copy_choose_id);
    }
    if (q->err != OX_OK)
        return copy_fail(c, q->err, true, "the copy cannot be created");
    c->target = c->create.ledger;
    c->made.physical = c->create.location.physical;
    return OX_GOTO(q, copy_write);
}

static ox_step copy_write(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    c->have_target = true;
    OX_CRASHPOINT(q->loop, "copy.after_create");
    copy_scan_prepare(c, c->source, &c->d->copy);
    c->scan.sink = copy_sink;
    c->appended = 0;
    if (c->mask) { // an earlier attempt may have had its id refused
        ox_digest_fini(&c->written);
        ox_digest_init(&c->written);
    }
    ox_seq_fork(q, &c->scan.op, "storage.copy.scan");
    data_scan_start(&c->scan);
    if (c->real_entries == 0)
        copy_close(c);
    return OX_JOIN(q, copy_stored);
}

// Bookies remember the fence and the password of a deleted ledger, and refuse entries under its id.
static ox_step copy_id_refused(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    c->d->st->conflicts.value++;
    copy_progress(c)->bytes -= OX_MIN(c->bytes, copy_progress(c)->bytes);
    c->bytes = 0;
    c->at_target = false;
    return OX_GOTO(q, copy_redo);
}

static ox_step copy_stored(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    c->err = c->scan.op.err;
    if (c->at_target && c->intents && !c->remap && (c->err == OX_E_FENCED || c->err == OX_E_ACCESS))
        return OX_GOTO(q, copy_id_refused);
    if (c->err != OX_OK && c->at_target)
        return copy_fail(c, c->err, true, "an entry cannot be stored");
    if (c->err != OX_OK)
        return copy_source_failed(c, c->err);
    OX_CRASHPOINT(q->loop, "copy.after_entries");
    if (q->err != OX_OK) // the scan has succeeded, so this is the outcome of the close
        return copy_fail(c, q->err, true, "the copy cannot be closed");
    OX_CRASHPOINT(q->loop, "copy.after_close");
    if (c->close.last_entry + 1 != c->real_entries || c->close.length != c->scan.bytes)
        return copy_fail(c, OX_E_CONFLICT, true, "the copy was closed at the wrong last entry");
    copy_count_stored(c, c->close.length);
    memcpy(c->digest, c->scan.digest, sizeof c->digest);
    if (copy_is_other_than_recorded(c))
        return copy_fail(c, OX_E_CHECKSUM, false, COPY_NOT_AS_RECORDED);
    if (c->has_masked)
        ox_digest_text(&c->written, c->digest);
    copy_release(&c->target);
    copy_open_target(c, OX_OPEN_READ_ONLY, "storage.copy.reopen");
    return OX_WAIT(q, copy_reopened);
}

static ox_step copy_reopened(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err != OX_OK)
        return copy_fail(c, q->err, true, "the copy cannot be opened");
    c->target = c->open.ledger;
    if (c->target->info.state != OX_LEDGER_CLOSED || c->target->info.last_entry + 1 != c->real_entries)
        return copy_fail(c, OX_E_CONFLICT, true, "the copy is not closed at its last entry");
    return copy_scan(c, c->target, &c->d->verify, copy_verified, "storage.copy.verify");
}

static ox_step copy_verified(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    if (q->err == OX_OK && strcmp(c->digest, c->scan.digest) != 0)
        q->err = OX_E_CHECKSUM;
    if (q->err != OX_OK)
        return copy_fail(c, q->err, true, "the copy differs from what was written");
    OX_CRASHPOINT(q->loop, "copy.after_verify");
    c->d->m_entries.value += c->real_entries;
    if (c->has_masked) {
        c->digest[0] = 0;
        ox_info(c->d->st->p.log, "storage.copy.masked", "log=\"%s\" ledger=%lld", c->log, (long long)c->from.id);
    }
    return OX_FINISH(q, OX_OK);
}

// ---- failure

static ox_step copy_undo(struct ox_seq *q)
{
    struct data_copy *c = copy_of(q);
    copy_release(&c->target);
    copy_progress(c)->bytes -= OX_MIN(c->bytes, copy_progress(c)->bytes);
    bool holds_id = c->intents && !c->remap;
    if (!c->have_target || holds_id || c->err == OX_E_CANCELED || c->err == OX_E_SHUTDOWN)
        return OX_FINISH(q, c->err);
    ox_seq_bind(q, &c->del.op, "storage.copy.undo");
    data_copy_delete(c, &c->del);
    return OX_WAIT(q, copy_undone);
}

// Whether that worked or not: what is left is found by its marker.
static ox_step copy_undone(struct ox_seq *q)
{
    return q->err == OX_OK ? data_copy_forget(copy_of(q), q, copy_failed) : OX_GOTO(q, copy_failed);
}

static ox_step copy_failed(struct ox_seq *q)
{
    return OX_FINISH(q, copy_of(q)->err);
}
