// rebuild.c - after a restore of the metadata: lists the bucket, seals each journal at its true head, and has the node
// of each ledger mended. It deletes nothing, and gives the same results when it is run again.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "ledger/bucket/core/fan.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/scan.h"
#include "ledger/bucket/core/users.h"
#include "ledger/bucket/repair/rebuild_int.h"
#include "ledger/bucket/repair/repair.h"
#include "ledger/bucket/write/journal_int.h"
#include "ledger/bucket/write/rescue.h"
#include "metastore/rows.h"

#define LEDGERS_AT_ONCE 32u
#define QUIET_NS (2 * OX_SEC) // between two listings, which must show the same journal objects
#define LISTINGS_MAX 4u       // a stopped broker's last requests may still change the first ones

struct rebuild;

// One ledger id.
struct mending {
    struct rebuild *rebuild;
    size_t from, count; // its traces
    struct ox_op op;
};

struct rebuild {
    struct bp_job job;
    struct bp_findings found;
    struct ox_bucket_call list;
    struct ox_place_users users;
    bool identity_listed, beats_listed, taken_over;
    bool awaits_consent; // a journal has a hole, or is older than its node
    uint32_t listings;
    uint64_t digest; // of the journal objects in the last one
    struct ox_meta_children pending;
    size_t next; // index of the journal in hand
    struct ox_meta_get get;
    struct bp_journal_node state; // of that journal
    struct ox_rows_call last_row;
    struct ox_rebuild_rows unasked; // for a caller that has passed none
    struct ox_meta_update update;
    struct bp_get note;
    struct ox_op op, preload;
    struct bp_scan scan;
    struct bp_trace *traces; // sorted by ledger
    size_t trace_count, trace_cap;
    struct mending *mendings;
    size_t mending_count, mending_cap;
    struct bp_fan fan;
};

static ox_step journal_read(struct ox_seq *s);
static ox_step rebuild_list(struct ox_seq *s);

static int rebuild_compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static ox_step rebuild_refuse(struct rebuild *r, enum ox_err err, const char *why)
{
    r->found.request->why = why;
    return OX_FINISH(&r->job.seq, err);
}

void bp_findings_add(const struct bp_findings *found, struct ox_kv *list, const char *name, const char *cause)
{
    if (!found->rehearsal || !ox_kv_find(list, name))
        ox_kv_add(list, name, cause);
}

// ---- the ledgers

static int trace_compare(const void *a, const void *b)
{
    return bp_ref_compare(((const struct bp_trace *)a)->ledger, ((const struct bp_trace *)b)->ledger);
}

static void traces_add(struct rebuild *r, struct bp_trace trace)
{
    *OX_APPEND(r->traces, r->trace_count, r->trace_cap) = trace;
}

static void traces_collect(struct rebuild *r)
{
    const struct bp_findings *found = &r->found;
    for (size_t i = 0; i < found->key_count && found->keys[i].journal == 0; i++) {
        const struct bp_key *key = &found->keys[i];
        if (i == 0 || bp_ref_compare(key[-1].ledger, key->ledger) != 0)
            traces_add(r, (struct bp_trace){.ledger = key->ledger, .keys = key});
        struct bp_trace *trace = &r->traces[r->trace_count - 1];
        trace->key_count += key->kind == BP_KEY_CHUNK || key->kind == BP_KEY_END;
        trace->amendment = key->kind == BP_KEY_CUSTOM ? key->object : trace->amendment;
        trace->deleted |= key->kind == BP_KEY_DELETED;
    }
    for (size_t i = 0; i < found->journal_count; i++) {
        const struct bp_found_journal *j = &found->journals[i];
        OX_MAP_EACH_OF(&j->index->trails, const struct bp_trail, node, trail) {
            bool predates = trail->extents.items[0].object <= j->backup_head;
            traces_add(r, (struct bp_trace){.ledger = trail->ledger, .index = j->index, .predates = predates});
        }
    }
    for (size_t i = 0; i < r->scan.count; i++)
        traces_add(r, (struct bp_trace){.ledger.id = r->scan.ids[i]});
}

// Leaves one trace for each ledger.
static void traces_merge(struct rebuild *r)
{
    size_t count = 0;
    if (r->trace_count > 0)
        qsort(r->traces, r->trace_count, sizeof *r->traces, trace_compare);
    for (size_t i = 0; i < r->trace_count; i++) {
        const struct bp_trace *trace = &r->traces[i];
        struct bp_trace *last = count > 0 ? &r->traces[count - 1] : NULL;
        if (!last || trace_compare(last, trace) != 0) {
            r->traces[count++] = *trace;
            continue;
        }
        last->keys = trace->keys ? trace->keys : last->keys;
        last->key_count += trace->key_count;
        last->index = trace->index ? trace->index : last->index;
        last->amendment = OX_MAX(last->amendment, trace->amendment);
        last->deleted |= trace->deleted;
        last->predates |= trace->predates;
    }
    r->trace_count = count;
}

static void mending_done(struct ox_op *op)
{
    bp_fan_done(&CONTAINER_OF(op, struct mending, op)->rebuild->fan, op->err);
}

static void mending_start(struct bp_fan *fan, size_t item)
{
    struct rebuild *r = CONTAINER_OF(fan, struct rebuild, fan);
    struct mending *m = &r->mendings[item];
    ox_op_init(&m->op, fan->op.loop, mending_done, "bucket.rebuild.ledger");
    bp_mend(r->job.place, &m->op, &r->found, r->traces + m->from, m->count);
}

static int short_compare(const void *left, const void *right)
{
    const struct ox_short_ledger *a = left, *b = right;
    return rebuild_compare((uint64_t)a->id, (uint64_t)b->id);
}

// The operator must see all that consent would give up. So the same steps run again as if it were given, without writing.
static ox_step rebuild_rehearse(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    struct ox_rebuild_rows *rows = r->found.rows;
    if (rows->count > 0)
        qsort(rows->ledgers, rows->count, sizeof *rows->ledgers, short_compare);
    if (r->found.accept_loss || !r->awaits_consent)
        return OX_FINISH(s, OX_OK);
    r->found.accept_loss = r->found.rehearsal = true;
    r->next = r->trace_count = r->mending_count = 0;
    return OX_GOTO(s, journal_read);
}

static ox_step rebuild_mend(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    traces_collect(r);
    traces_merge(r);
    for (size_t i = 0; i < r->trace_count; i++) {
        if (i == 0 || r->traces[i].ledger.id != r->traces[i - 1].ledger.id)
            *OX_APPEND(r->mendings, r->mending_count, r->mending_cap) = (struct mending){.rebuild = r, .from = i};
        r->mendings[r->mending_count - 1].count++;
    }
    ox_seq_bind(s, &r->fan.op, "bucket.rebuild.ledgers");
    bp_fan_start(&r->fan, r->mending_count, LEDGERS_AT_ONCE, mending_start);
    return OX_THEN(s, rebuild_rehearse);
}

static ox_step rebuild_scan(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    ox_seq_bind(s, &r->scan.op, "bucket.rebuild.scan");
    bp_scan(r->job.place, &r->scan, -1, SIZE_MAX);
    return OX_THEN(s, rebuild_mend);
}

// ---- the journals

static ox_step journal_note_read(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    bp_written_decode(r->note.data, &r->found.journals[r->next++].written);
    ox_buf_unref(&r->note.data);
    return OX_GOTO(s, journal_read);
}

// Chunks are recorded before a trim, so the backup's nodes account for all objects that it has as trimmed.
static ox_step journal_loaded(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    const struct bp_found_journal *j = &r->found.journals[r->next];
    for (uint32_t hole = 0; (hole = bp_index_hole(j->index, hole)) != 0;) {
        char key[BP_KEY_BYTES];
        bp_journal_key(key, j->id, hole);
        bp_findings_add(&r->found, &r->found.request->hidden, key, "this journal object is missing, or its footer is damaged");
        r->awaits_consent = true;
    }
    if (j->index->trimmed <= j->backup_trimmed) {
        r->next++;
        return OX_GOTO(s, journal_read);
    }
    ox_seq_bind(s, &r->note.op, "bucket.rebuild.note");
    bp_get_note(r->job.place, &r->note, (struct bp_key){BP_KEY_TRIMMED, j->index->trimmed, .journal = j->id});
    return OX_THEN(s, journal_note_read);
}

static ox_step journal_load(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    struct bp_found_journal *j = &r->found.journals[r->next];
    ox_seq_bind(s, &r->op, "bucket.rebuild.load");
    bp_index_load(j->index, &r->op, OX_BUCKET_BACKGROUND);
    return OX_THEN(s, journal_loaded);
}

// A trim is noted before it is recorded, so such objects show that the bucket is older than the metadata.
static bool journal_is_older(const struct bp_found_journal *j, const struct bp_journal_node *node)
{
    return j->first != 0 && j->first <= node->trimmed;
}

// The ledgers' nodes account for the entries in trimmed objects. One hole stands for all later objects that are missing.
static void journal_rewind(const struct bp_found_journal *j, struct bp_journal_node *node)
{
    if (j->last < node->trimmed) {
        uint32_t last = j->last;
        while (last >= j->first && bp_journal_node_is_skipped(node, last))
            last--;
        node->head = last + (node->head > node->trimmed);
        node->rows = node->sealed ? BP_ROWS_NONE : node->rows;
    }
    node->trimmed = j->first - 1;
}

// True if the journal has gone on after a seal, which takes two metadata stores.
static bool journal_has_forked(const struct bp_found_journal *j, const struct bp_journal_node *node)
{
    return j->sealed && (OX_MAX(node->head, j->sealed->object) > j->first_seal ||
                         j->last > (uint64_t)j->first_seal + BP_UNCOMMITTED_MAX);
}

static void journal_report(struct rebuild *r, struct ox_kv *list, const char *cause)
{
    char name[32];
    snprintf(name, sizeof name, "journal %016" PRIx64, r->found.journals[r->next].id);
    bp_findings_add(&r->found, list, name, cause);
}

static void journal_report_short(struct rebuild *r)
{
    r->found.rows->is_new_loss = true;
    journal_report(
        r, &r->found.request->hidden,
        "its broker ended during fast writes, and the database may lack their last rows or has a damaged "
        "one; the last seconds of acknowledged messages may be lost, also in topics that neither the "
        "database nor the bucket knows. If the database that it wrote to is intact, first start a broker on that, "
        "which saves them");
}

// Makes r->state what the journal's node is to be.
static void journal_apply_ending(struct rebuild *r, enum bp_rows rows)
{
    const struct bp_found_journal *j = &r->found.journals[r->next];
    struct bp_journal_node *node = &r->state;
    if (!node->sealed) {
        node->head = j->ending.head;
        node->rows = rows;
        node->sealed = rows != BP_ROWS_STRANDED;
    }
    node->trimmed = OX_MAX(node->trimmed, j->trimmed);
    node->head = OX_MAX(node->head, node->trimmed);
    if (journal_is_older(j, node) && r->found.accept_loss)
        journal_rewind(j, node);
}

static enum ox_err journal_seal_change(struct ox_meta_update *u)
{
    return ox_meta_update_put(u, bp_journal_node_encode(&CONTAINER_OF(u, struct rebuild, update)->state));
}

// True if the journal in hand was wholly repacked, and stays so.
static bool journal_is_finished(const struct rebuild *r)
{
    bool rewinds = r->found.accept_loss && journal_is_older(&r->found.journals[r->next], &r->state);
    return r->state.sealed && r->state.trimmed == r->state.head && !rewinds;
}

static ox_step journal_rescue(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    const struct bp_found_journal *j = &r->found.journals[r->next];
    if (r->state.trimmed < j->index->trimmed)
        bp_index_reset(j->index, NULL);
    if (r->state.sealed)
        return OX_GOTO(s, journal_load);
    ox_seq_bind(s, &r->op, "bucket.rebuild.rescue");
    bp_salvage(j->index, &r->op);
    return OX_THEN(s, journal_load);
}

static ox_step journal_seal(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    const struct bp_found_journal *j = &r->found.journals[r->next];
    if (journal_is_finished(r))
        return OX_GOTO(s, journal_load);
    journal_apply_ending(r, j->ending.rows);
    bp_journal_update(&r->job, &r->update, j->id, journal_seal_change);
    return OX_THEN(s, journal_rescue);
}

// A seal or a rescue object says that nothing is missing, and a database with all rows may yet be found. So without
// consent, only the index gets the ending.
static ox_step journal_pretend(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    journal_apply_ending(r, BP_ROWS_NONE);
    bp_index_reset(r->found.journals[r->next].index, &r->state);
    return OX_GOTO(s, journal_load);
}

// A restore that is interrupted after the short note must list the loss again. One that has finished has made the
// metadata current, and only the brokers that follow it note the seal.
static ox_step journal_end(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    const struct bp_found_journal *j = &r->found.journals[r->next];
    bool has_finished = j->sealed || (r->state.sealed && r->found.rows->age == OX_REBUILD_CURRENT);
    if (j->ending.is_short || (j->short_noted && !has_finished))
        journal_report_short(r);
    if (!j->ending.is_short)
        return OX_GOTO(s, journal_seal);
    if (!r->found.accept_loss)
        return OX_GOTO(s, journal_pretend);
    ox_seq_bind(s, &r->op, "bucket.rebuild.short");
    bp_note(r->job.place, &r->op, (struct bp_key){BP_KEY_SHORT, .journal = j->id});
    return OX_THEN(s, journal_seal);
}

static ox_step journal_decide(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    struct bp_found_journal *j = &r->found.journals[r->next];
    struct bp_ending_facts facts = {r->found.rows->age, r->note.footer, r->last_row.object};
    if (journal_is_older(j, &r->state))
        facts.age = OX_REBUILD_OLD_BUCKET;
    j->ending = bp_ending_decide(j, &r->state, &facts);
    bp_footer_fini(&r->note.footer);
    return OX_GOTO(s, journal_end);
}

static ox_step journal_witness_read(struct ox_seq *s)
{
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND && s->err != OX_E_CORRUPT)
        return OX_FINISH(s, s->err);
    return OX_GOTO(s, journal_decide);
}

static ox_step journal_read_witness(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    const struct bp_found_journal *j = &r->found.journals[r->next];
    uint32_t witness = bp_ending_witness(j, &r->state);
    if (witness == 0)
        return OX_GOTO(s, journal_decide);
    bp_journal_key(r->note.key, j->id, witness);
    ox_seq_bind(s, &r->note.op, "bucket.rebuild.witness");
    bp_get_footer(r->job.place, &r->note);
    return OX_WAIT(s, journal_witness_read);
}

static ox_step journal_rows_found(struct ox_seq *s)
{
    return s->err == OX_OK || s->err == OX_E_UNSUPPORTED ? OX_GOTO(s, journal_read_witness) : OX_FINISH(s, s->err);
}

static ox_step journal_find_rows(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    if (r->state.sealed)
        return OX_GOTO(s, journal_end);
    r->last_row = (struct ox_rows_call){.kind = OX_ROWS_LAST, .journal = r->found.journals[r->next].id};
    if (!bp_journal_node_needs_rows(&r->state))
        return OX_GOTO(s, journal_read_witness);
    ox_seq_bind(s, &r->last_row.op, "bucket.rebuild.rows");
    ox_meta_rows(r->job.place->meta, &r->last_row);
    return OX_WAIT(s, journal_rows_found);
}

// The pending node keeps the backup's numbers for a later run, because the journal's own node is about to lose them.
static enum ox_err journal_pending_change(struct ox_meta_update *u)
{
    struct rebuild *r = CONTAINER_OF(u, struct rebuild, update);
    struct bp_found_journal *j = &r->found.journals[r->next];
    char text[24] = "", *rest = NULL;
    if (u->value.len > 0) {
        memcpy(text, u->value.data, OX_MIN(u->value.len, sizeof text - 1));
        j->backup_head = (uint32_t)strtoul(text, &rest, 10);
        j->backup_trimmed = (uint32_t)strtoul(rest, NULL, 10);
        return OX_OK;
    }
    j->backup_head = r->state.head;
    j->backup_trimmed = r->state.trimmed;
    snprintf(text, sizeof text, "%" PRIu32 " %" PRIu32, j->backup_head, j->backup_trimmed);
    return journal_is_finished(r) ? OX_OK : ox_meta_update_put(u, ox_buf_copy(text, strlen(text)));
}

static ox_step journal_node_read(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    bp_journal_node_fini(&r->state);
    enum ox_err err = s->err == OX_OK ? bp_journal_node_decode(r->get.value, &r->state) : s->err;
    ox_buf_unref(&r->get.value);
    if (err != OX_OK && err != OX_E_NOT_FOUND)
        return OX_FINISH(s, err);
    struct bp_found_journal *j = &r->found.journals[r->next];
    struct ox_kv *lost = &r->found.request->lost;
    if (!j->index)
        j->index = bp_index_ref(r->job.place, j->id);
    if (journal_has_forked(j, &r->state))
        journal_report(r, lost,
                       "its writer went on after a broker with other metadata had taken over; messages of one of "
                       "them may be missing, or hidden behind the same Kafka offsets");
    // Until the operator consents, the nodes must still fit the current bucket, which may yet be put back.
    bool older = journal_is_older(j, &r->state);
    r->awaits_consent |= older;
    if (older && !r->found.accept_loss)
        journal_report(r, lost,
                       "the bucket is older than the metadata; --accept-loss takes the entries of missing chunks "
                       "from this journal, which can save ledgers that are listed here");
    if (r->found.rehearsal && !r->state.sealed)
        return OX_GOTO(s, journal_pretend);
    if (older && r->found.rehearsal)
        journal_rewind(j, &r->state);
    if (r->found.rehearsal && r->state.trimmed < j->index->trimmed)
        bp_index_reset(j->index, &r->state);
    if (r->found.rehearsal)
        return OX_GOTO(s, journal_load);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(r->job.place, "pending", r->found.journals[r->next].id);
    ox_seq_bind(s, &r->update.op, "bucket.rebuild.pending");
    ox_meta_update(r->job.place->meta, &r->update, path, journal_pending_change);
    return OX_THEN(s, journal_find_rows);
}

static ox_step journal_read(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    if (r->next == r->found.journal_count)
        return OX_GOTO(s, rebuild_scan);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(r->job.place, "journals", r->found.journals[r->next].id);
    ox_seq_bind(s, &r->get.op, "bucket.rebuild.journal");
    ox_meta_get(r->job.place->meta, &r->get, path);
    return OX_WAIT(s, journal_node_read);
}

// ---- the listing

static int key_compare(const void *left, const void *right)
{
    const struct bp_key *a = left, *b = right;
    int order = a->journal != b->journal ? rebuild_compare(a->journal, b->journal) : bp_ref_compare(a->ledger, b->ledger);
    if (order == 0)
        order = a->kind != b->kind ? rebuild_compare(a->kind, b->kind)
                                   : rebuild_compare((uint64_t)a->entry, (uint64_t)b->entry);
    return order != 0 ? order : rebuild_compare(a->object, b->object);
}

static void journals_note(struct bp_findings *found, const struct bp_key *key)
{
    if (found->journal_count == 0 || found->journals[found->journal_count - 1].id != key->journal)
        *OX_APPEND(found->journals, found->journal_count, found->journal_cap) =
            (struct bp_found_journal){.id = key->journal};
    struct bp_found_journal *j = &found->journals[found->journal_count - 1];
    if (key->kind == BP_KEY_SEALED) {
        j->first_seal = j->sealed ? j->first_seal : key->object;
        j->sealed = key;
    } else if (key->kind == BP_KEY_TRIMMED) {
        j->trimmed = OX_MAX(j->trimmed, key->object);
    } else if (key->kind == BP_KEY_FAST) {
        j->fast_phase = key->entry;
    } else if (key->kind == BP_KEY_WHOLE) {
        j->whole_phase = key->entry;
        j->whole = OX_MAX(j->whole, key->object);
    } else if (key->kind == BP_KEY_SHORT) {
        j->short_noted = true;
    } else {
        j->last = OX_MAX(j->last, key->object);
        j->last_cut = OX_MAX(j->last_cut, key->kind == BP_KEY_CUT ? key->object : 0);
    }
}

static void journals_find_objects(struct bp_findings *found)
{
    struct bp_found_journal *j = found->journals;
    for (size_t i = 0; i < found->key_count; i++) {
        const struct bp_key *key = &found->keys[i];
        if (key->kind != BP_KEY_JOURNAL || key->journal == 0)
            continue;
        while (j->id != key->journal)
            j++;
        if (j->object_count++ == 0)
            j->objects = key;
        if (j->first == 0 && key->object > j->trimmed)
            j->first = key->object;
    }
}

// A journal of the backup counts even if the bucket has nothing of it.
static ox_step rebuild_pending_listed(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    struct bp_findings *found = &r->found;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; i < r->pending.count; i++) {
        struct bp_key key = {BP_KEY_TRIMMED, .journal = strtoull(r->pending.names[i], NULL, 16)};
        if (key.journal != 0)
            *OX_APPEND(found->keys, found->key_count, found->key_cap) = key;
    }
    if (found->key_count > 0)
        qsort(found->keys, found->key_count, sizeof *found->keys, key_compare);
    for (size_t i = 0; i < found->key_count; i++)
        if (found->keys[i].journal != 0)
            journals_note(found, &found->keys[i]);
    journals_find_objects(found);
    return OX_GOTO(s, journal_read);
}

static ox_step rebuild_list_pending(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    ox_seq_bind(s, &r->pending.op, "bucket.rebuild.journals");
    ox_meta_childrenf(r->job.place->meta, &r->pending, "%s/pending", r->job.place->root);
    return OX_WAIT(s, rebuild_pending_listed);
}

static uint64_t journals_digest(const struct bp_findings *found)
{
    uint64_t digest = 0;
    for (size_t i = 0; i < found->key_count; i++)
        if (found->keys[i].kind == BP_KEY_JOURNAL)
            digest += found->keys[i].journal + found->keys[i].object;
    return digest;
}

static ox_step rebuild_list_again(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    r->found.key_count = 0;
    r->identity_listed = false;
    return OX_GOTO(s, rebuild_list);
}

static ox_step rebuild_taken_over(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    return r->op.err == OX_OK ? OX_GOTO(s, rebuild_list_again) : OX_FINISH(s, r->op.err);
}

// Committed objects never change, so their footers are read during the wait. If that fails, they are read again later.
static ox_step rebuild_take_over(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    r->taken_over = true;
    ox_seq_fork(s, &r->preload, "bucket.rebuild.preload");
    bp_indexes_preload(r->job.place, &r->preload);
    ox_seq_fork(s, &r->op, "bucket.rebuild.takeover");
    bp_take_over(r->job.place, &r->op);
    return OX_JOIN(s, rebuild_taken_over);
}

// A broker on another copy of the metadata is not registered in this one. The takeover would halt it, so one that shows
// itself by its writes is left to the operator.
static ox_step rebuild_await_quiet(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    uint64_t digest = journals_digest(&r->found);
    if (r->taken_over)
        return OX_GOTO(s, rebuild_list_pending);
    if (digest == r->digest)
        return OX_GOTO(s, rebuild_take_over);
    if (++r->listings == LISTINGS_MAX)
        return rebuild_refuse(r, OX_E_CONFLICT, "a broker is writing to it; stop all brokers");
    r->digest = digest;
    return OX_SLEEP(s, QUIET_NS, rebuild_list_again);
}

static ox_step rebuild_users_gone(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    return r->users.incomplete ? OX_GOTO(s, rebuild_await_quiet) : OX_GOTO(s, rebuild_take_over);
}

static ox_step rebuild_await_users(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    if (r->taken_over || !r->beats_listed)
        return rebuild_await_quiet(s);
    ox_seq_bind(s, &r->users.op, "bucket.rebuild.users");
    bp_users_await_none(r->job.place, &r->users);
    return OX_THEN(s, rebuild_users_gone);
}

// Footers do not say whose journal they are from, and a journal that is adopted is later deleted.
static ox_step rebuild_page_listed(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    for (size_t i = 0; i < r->list.object_count; i++) {
        const char *text = r->list.objects[i].key;
        struct bp_key key = bp_key_parse(text);
        if (bp_mark_value(r->job.place, text) < 0)
            return rebuild_refuse(r, OX_E_CONFLICT,
                                  "its folder m/ has a mark of another Oxbow cluster; remove that "
                                  "cluster's data and its mark");
        r->identity_listed |= strcmp(text, BP_IDENTITY_KEY) == 0;
        r->beats_listed |= ox_starts_with(text, BP_BEATS_PREFIX);
        if (key.kind != BP_KEY_OTHER)
            *OX_APPEND(r->found.keys, r->found.key_count, r->found.key_cap) = key;
    }
    if (r->list.next)
        return OX_GOTO(s, rebuild_list);
    if (!r->identity_listed)
        return rebuild_refuse(r, OX_E_PLACE_CHANGED, "its listing lacks the object `identity`, so it is incomplete");
    ox_seq_bind(s, &r->op, "bucket.rebuild.identity");
    bp_identity_check(r->job.place, &r->op, OX_BUCKET_BACKGROUND, 0);
    return OX_THEN(s, rebuild_await_users);
}

static ox_step rebuild_list(struct ox_seq *s)
{
    struct rebuild *r = bp_job_of(s);
    r->list.key = "";
    ox_seq_bind(s, &r->list.op, "bucket.rebuild.list");
    ox_bucket_list(r->job.place->bucket, &r->list, r->list.next);
    return OX_THEN(s, rebuild_page_listed);
}

static void rebuild_fini(struct bp_job *job)
{
    struct rebuild *r = CONTAINER_OF(job, struct rebuild, job);
    for (size_t i = 0; i < r->found.journal_count; i++) {
        struct bp_found_journal *j = &r->found.journals[i];
        if (j->index && j->index->rehearsing)
            bp_index_reset(j->index, NULL);
        bp_index_unref(&j->index);
        ox_ranges_fini(&j->written);
    }
    if (job->seq.err == OX_E_LOCKED)
        r->found.request->why = job->place->roster.why;
    ox_place_users_fini(&r->users);
    ox_bucket_call_fini(&r->list);
    ox_meta_children_fini(&r->pending);
    bp_journal_node_fini(&r->state);
    ox_free(r->unasked.ledgers);
    ox_free(r->found.keys);
    ox_free(r->found.journals);
    ox_free(r->scan.ids);
    ox_free(r->traces);
    ox_free(r->mendings);
}

void ox_bucket_place_rebuild(struct ox_place *place, struct ox_place_rebuild *op, struct ox_rebuild_rows *rows)
{
    struct bp_place *p = bp_place_of(place);
    ox_step_fn first = p->own_takeover ? rebuild_take_over : rebuild_list;
    struct rebuild *r = bp_job_busy(bp_job_start(p, sizeof *r, &op->op, "bucket.rebuild", first, rebuild_fini));
    r->found.accept_loss = op->accept_loss;
    r->found.request = op;
    r->found.rows = rows ? rows : &r->unasked;
}

void bp_rebuild(struct ox_place *place, struct ox_place_rebuild *op)
{
    ox_bucket_place_rebuild(place, op, NULL);
}
