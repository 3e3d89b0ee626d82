// mend.c - reads what plan_ledger.c needs: the journals' indexes, and each ledger's node, chunks and name.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/sets/search.h"
#include "io/fan.h"
#include "ledger/bucket/core/edit.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/scan.h"
#include "ledger/bucket/repair/rebuild_int.h"

// ---- one ledger id

struct mender {
    struct bp_job job;
    struct ox_fan *fan;
    struct bp_planned *planned;
    struct ox_buf stored; // its node
    struct bp_draft draft;
    size_t next; // index of the chunk in hand
    struct bp_get get;
    struct ox_op op;
    struct bp_edit edit;
    // In a quick rebuild:
    struct ox_bucket_call list;
    struct bp_key_list keys; // of the id, below c/
    struct bp_traces traces; // of the draft
};

static ox_step mender_node_read(struct ox_seq *s);
static ox_step mender_find_keys(struct ox_seq *s);
static ox_step mender_list(struct ox_seq *s);
static ox_step mender_listed(struct ox_seq *s);
static ox_step mender_add_keys(struct ox_seq *s);
static ox_step mender_begin_draft(struct ox_seq *s);
static ox_step chunk_read_footer(struct ox_seq *s);
static ox_step chunk_footer_read(struct ox_seq *s);
static ox_step chunk_verify(struct ox_seq *s);
static ox_step mender_read_name(struct ox_seq *s);
static ox_step mender_name_read(struct ox_seq *s);
static ox_step mender_read_amendment(struct ox_seq *s);
static ox_step mender_amendment_read(struct ox_seq *s);
static ox_step mender_decide(struct ox_seq *s);

static ox_step mender_read_node(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    m->edit.may_create = true;
    ox_seq_bind(s, &m->edit.op, "bucket.mend.read");
    bp_edit(m->job.place, &m->edit, (struct bp_ref){.id = m->draft.traces->ledger.id}, NULL);
    return OX_WAIT(s, mender_node_read);
}

static ox_step mender_node_read(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    struct bp_draft *d = &m->draft;
    if (s->err == OX_E_CORRUPT)
        losses_add(&d->found->request->losses, (struct loss){.kind = LOSS_NODE_UNDECODABLE, .ledger = d->traces->ledger.id});
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err == OX_E_CORRUPT ? OX_OK : s->err);
    m->planned->stored_nonce = m->edit.node.nonce;
    m->stored = m->edit.exists ? bp_node_encode(&m->edit.node) : ox_buf_empty();
    return d->found->request->is_quick ? OX_GOTO(s, mender_find_keys) : OX_GOTO(s, mender_begin_draft);
}

// True if the node has missed its ledger's delete, or the repack of its tail. A rebuild leaves such a node as it is if no
// entry is left, and the note that has named the ledger as touched does not count for the next rebuild.
static bool mender_node_is_stale(const struct mender *m, const struct bp_found_journal *j)
{
    const struct bp_node *node = &m->edit.node;
    for (size_t i = 0; i < m->draft.trace_count; i++)
        if (m->draft.traces[i].deleted && m->draft.traces[i].ledger.nonce == node->nonce)
            return true;
    return node->tail.count > 0 && (!j || node->tail.items[0].object <= j->index->trimmed);
}

// True if the ledger may have other objects than its node says. A bulk or compacted ledger is finished without a further
// note. A lost repack has its note, but missing it would cut the ledger short, so the journal's trim counts too.
static bool mender_must_list(const struct mender *m)
{
    const struct bp_draft *d = &m->draft;
    const struct bp_node *node = &m->edit.node;
    const struct bp_found_journal *j = bp_findings_find_journal(d->found, node->journal);
    if (ox_ranges_has(&d->found->touched, d->traces->ledger.id))
        return true;
    for (size_t i = 0; i < d->trace_count; i++)
        if (d->traces[i].index && d->traces[i].ledger.nonce != node->nonce)
            return true;
    if (!m->edit.exists || node->state == BP_DELETING)
        return false;
    if (mender_node_is_stale(m, j))
        return true;
    if (node->state == BP_CLOSED && node->tail.count == 0)
        return false;
    return node->journal == 0 || bp_end_is_noted(&node->custom) || (j && ox_ranges_has(&j->written, d->traces->ledger.id));
}

static ox_step mender_find_keys(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    const struct bp_node *node = &m->edit.node;
    struct bp_ref ledger = {m->draft.traces->ledger.id, node->nonce};
    if (mender_must_list(m))
        return OX_GOTO(s, mender_list);
    for (size_t i = 0; i < node->packed.count; i++) {
        const struct bp_extent *block = &node->packed.items[i];
        if (block->offset == 0)
            *OX_APPEND(m->keys.items, m->keys.count, m->keys.cap) =
                (struct bp_key){BP_KEY_CHUNK, block->object, .ledger = ledger, .entry = block->first};
    }
    if (node->state == BP_CLOSED && node->tail.count == 0)
        ox_ranges_add(&m->draft.found->request->believed, ledger.id, ledger.id);
    return OX_GOTO(s, mender_add_keys);
}

static ox_step mender_list(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    snprintf(m->get.key, sizeof m->get.key, "c/%" PRId64 "-", m->draft.traces->ledger.id);
    m->list.key = m->get.key;
    ox_seq_bind(s, &m->list.op, "bucket.mend.list");
    ox_bucket_list(m->job.place->bucket, &m->list, m->list.next);
    return OX_THEN(s, mender_listed);
}

static ox_step mender_listed(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    for (size_t i = 0; i < m->list.object_count; i++) {
        struct bp_key key = bp_key_parse(m->list.objects[i].key);
        if (bp_key_is_of_ledger(key))
            *OX_APPEND(m->keys.items, m->keys.count, m->keys.cap) = key;
    }
    return m->list.next ? OX_GOTO(s, mender_list) : OX_GOTO(s, mender_add_keys);
}

static ox_step mender_add_keys(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    if (m->keys.count > 0)
        qsort(m->keys.items, m->keys.count, sizeof *m->keys.items, bp_key_compare);
    for (size_t i = 0; i < m->draft.trace_count; i++)
        bp_traces_add(&m->traces, m->draft.traces[i]);
    bp_traces_add_keys(&m->traces, m->keys.items, m->keys.count);
    bp_traces_join(&m->traces);
    m->draft.traces = m->traces.items;
    m->draft.trace_count = m->traces.count;
    return OX_GOTO(s, mender_begin_draft);
}

static ox_step mender_begin_draft(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    return bp_draft_begin(&m->draft, &m->edit.node) ? OX_GOTO(s, chunk_read_footer) : OX_FINISH(s, OX_OK);
}

static ox_step chunk_read_footer(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    while (m->next < m->draft.count && m->draft.chunks[m->next].is_recorded)
        m->next++;
    if (m->next == m->draft.count) {
        m->next = 0;
        return OX_GOTO(s, chunk_verify);
    }
    bp_key_format(m->get.key, m->draft.chunks[m->next].key);
    ox_seq_bind(s, &m->get.op, "bucket.mend.footer");
    bp_get_footer(m->job.place, &m->get);
    return OX_WAIT(s, chunk_footer_read);
}

static bool footer_is_of(const struct bp_footer *footer, const struct bp_key *key)
{
    int64_t entry = key->entry;
    for (size_t i = 0; i < footer->count; entry = bp_extent_end(&footer->sections[i++].extent))
        if (bp_ref_compare(footer->sections[i].ledger, key->ledger) != 0 || footer->sections[i].extent.first != entry)
            return false;
    return footer->count > 0 && footer->journal == 0 && footer->object == key->object;
}

static ox_step chunk_footer_read(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    struct bp_candidate *c = &m->draft.chunks[m->next++];
    struct bp_footer *footer = &m->get.footer;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND && s->err != OX_E_CORRUPT)
        return OX_FINISH(s, s->err);
    if (footer_is_of(footer, &c->key)) {
        for (size_t i = 0; i < footer->count; i++)
            bp_extents_add(&c->blocks.packed, footer->sections[i].extent);
        c->end = bp_extents_end(&c->blocks.packed);
        if (!m->draft.named)
            ox_kv_copy(&m->draft.node.custom, &footer->sections[0].custom);
        m->draft.named = true;
    }
    bp_footer_fini(footer);
    return OX_GOTO(s, chunk_read_footer);
}

// True if the journal or another chunk has some of the same entries.
static bool chunk_has_rival(const struct bp_draft *d, const struct bp_candidate *c)
{
    const struct bp_extent *in_journal = bp_draft_find_extent(d, c->key.entry);
    bool rival = in_journal && in_journal->first < c->end;
    for (size_t i = 0; i < d->count && !rival; i++)
        rival = &d->chunks[i] != c && !d->chunks[i].is_missing && d->chunks[i].key.entry < c->end &&
                c->key.entry < d->chunks[i].end;
    return rival && !c->is_missing;
}

// Nothing shows that a chunk was ever read back, and its rivals are deleted once it is recorded.
static ox_step chunk_verify(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    while (m->next < m->draft.count && !chunk_has_rival(&m->draft, &m->draft.chunks[m->next]))
        m->next++;
    if (m->next == m->draft.count)
        return OX_GOTO(s, mender_read_name);
    struct bp_candidate *c = &m->draft.chunks[m->next++];
    ox_seq_bind(s, &m->op, "bucket.mend.verify");
    bp_blocks_verify(m->job.place, &m->op, c->key.ledger.id, &c->blocks, 0, c->blocks.packed.count, &c->damaged);
    return OX_THEN(s, chunk_verify);
}

static ox_step mender_read_name(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    const struct bp_extent *first = bp_draft_find_extent(&m->draft, 0);
    if (m->draft.named || !first || first->first > 0)
        return OX_GOTO(s, mender_read_amendment);
    bp_journal_key(m->get.key, m->draft.node.journal, first->object);
    ox_seq_bind(s, &m->get.op, "bucket.mend.name");
    bp_get_footer(m->job.place, &m->get);
    return OX_THEN(s, mender_name_read);
}

static ox_step mender_name_read(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    for (size_t i = 0; i < m->get.footer.count; i++) {
        const struct bp_section *section = &m->get.footer.sections[i];
        if (section->ledger.nonce == m->draft.node.nonce && section->extent.first == 0) {
            ox_kv_copy(&m->draft.node.custom, &section->custom);
            m->draft.named = true;
        }
    }
    return OX_GOTO(s, mender_read_amendment);
}

static ox_step mender_read_amendment(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    if (m->draft.trace.amendment <= bp_amendment_number(&m->draft.node.custom))
        return OX_GOTO(s, mender_decide);
    ox_seq_bind(s, &m->get.op, "bucket.mend.amendment");
    bp_get_note(m->job.place, &m->get,
                (struct bp_key){BP_KEY_CUSTOM, m->draft.trace.amendment, .ledger = m->draft.trace.ledger});
    return OX_THEN(s, mender_amendment_read);
}

// A damaged one is ignored, like one whose upload has failed.
static ox_step mender_amendment_read(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    OX_CLEANUP(bp_node_fini)
    struct bp_node amended = {0};
    if (bp_node_decode(m->get.data, &amended) == OX_OK && amended.nonce == m->draft.node.nonce) {
        ox_kv_copy(&m->draft.node.custom, &amended.custom);
        m->draft.node.journal = amended.journal;
        m->draft.node.after = amended.after;
        m->draft.named = true;
    }
    ox_buf_unref(&m->get.data);
    return OX_GOTO(s, mender_decide);
}

static ox_step mender_decide(struct ox_seq *s)
{
    struct mender *m = bp_job_of(s);
    if (bp_plan_ledger(&m->draft))
        m->planned->value = bp_node_encode(&m->draft.node);
    if (ox_buf_equal(m->planned->value, m->stored))
        ox_buf_unref(&m->planned->value);
    return OX_FINISH(s, OX_OK);
}

static void mender_fini(struct bp_job *job)
{
    struct mender *m = CONTAINER_OF(job, struct mender, job);
    bp_draft_fini(&m->draft);
    ox_bucket_call_fini(&m->list);
    ox_free(m->keys.items);
    ox_free(m->traces.items);
    ox_buf_unref(&m->stored);
    bp_node_fini(&m->edit.node);
    bp_footer_fini(&m->get.footer);
    ox_fan_done(m->fan, job->seq.err);
}

// ---- all ledgers

struct pass {
    struct bp_job job;
    struct bp_findings *found;
    size_t next; // index of the journal in hand
    struct ox_op load;
    struct bp_get note;
    struct bp_scan scan;
    struct bp_traces traces; // sorted by ledger
    struct ox_fan fan;
};

static ox_step pass_journal_loaded(struct ox_seq *s);
static ox_step pass_note_read(struct ox_seq *s);
static ox_step pass_mend(struct ox_seq *s);

static ox_step pass_load_journal(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    if (pass->next == pass->found->journal_count) {
        ox_seq_bind(s, &pass->scan.op, "bucket.rebuild.scan");
        bp_scan(pass->job.place, &pass->scan, -1, SIZE_MAX);
        return OX_THEN(s, pass_mend);
    }
    ox_seq_bind(s, &pass->load, "bucket.rebuild.load");
    bp_index_load(pass->found->journals[pass->next].index, &pass->load, OX_BUCKET_BACKGROUND);
    return OX_THEN(s, pass_journal_loaded);
}

// Chunks are recorded before a trim, so the backup's nodes account for all objects that it has as trimmed.
static ox_step pass_journal_loaded(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    const struct bp_found_journal *j = &pass->found->journals[pass->next++];
    for (uint32_t hole = 0; (hole = bp_index_hole(j->index, hole)) != 0;)
        losses_add(&pass->found->request->losses,
                   (struct loss){.kind = LOSS_JOURNAL_OBJECT, .journal = j->id, .object = hole});
    if (j->index->trimmed <= j->backup_trimmed)
        return OX_GOTO(s, pass_load_journal);
    ox_seq_bind(s, &pass->note.op, "bucket.rebuild.note");
    bp_get_note(pass->job.place, &pass->note, (struct bp_key){BP_KEY_TRIMMED, j->index->trimmed, .journal = j->id});
    return OX_THEN(s, pass_note_read);
}

static ox_step pass_note_read(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    bp_written_decode(pass->note.data, &pass->found->journals[pass->next - 1].written);
    ox_buf_unref(&pass->note.data);
    return OX_GOTO(s, pass_load_journal);
}

static void traces_collect(struct pass *pass)
{
    const struct bp_findings *found = pass->found;
    bp_traces_add_keys(&pass->traces, found->keys.items, found->keys.count);
    for (size_t i = 0; i < found->touched.count; i++)
        for (int64_t id = found->touched.items[i].first; id <= found->touched.items[i].last; id++)
            bp_traces_add(&pass->traces, (struct bp_trace){.ledger.id = id});
    for (size_t i = 0; i < found->journal_count; i++) {
        const struct bp_found_journal *j = &found->journals[i];
        OX_MAP_EACH_OF(&j->index->trails, const struct bp_trail, node, trail) {
            bool predates = trail->extents.items[0].object <= j->backup_head;
            bp_traces_add(&pass->traces, (struct bp_trace){.ledger = trail->ledger, .index = j->index, .predates = predates});
        }
    }
    for (size_t i = 0; i < pass->scan.count; i++)
        bp_traces_add(&pass->traces, (struct bp_trace){.ledger.id = pass->scan.ids[i]});
}

static void pass_start_mender(struct ox_fan *fan, size_t item)
{
    const struct pass *pass = CONTAINER_OF(fan, struct pass, fan);
    struct mender *m = bp_job_start(pass->job.place, sizeof *m, NULL, "bucket.mend", mender_read_node, mender_fini);
    m->fan = fan;
    m->planned = &pass->job.place->planned_ledgers.items[item];
    size_t from = OX_LOWER_BOUND(i, pass->traces.count, pass->traces.items[i].ledger.id < (int64_t)m->planned->id);
    size_t to = OX_LOWER_BOUND(i, pass->traces.count, pass->traces.items[i].ledger.id <= (int64_t)m->planned->id);
    m->draft = (struct bp_draft){.found = pass->found, .traces = pass->traces.items + from, .trace_count = to - from};
}

static ox_step pass_mend(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    struct bp_overlay *all = &pass->job.place->planned_ledgers;
    traces_collect(pass);
    bp_traces_join(&pass->traces);
    for (size_t i = 0; i < pass->traces.count; i++)
        if (i == 0 || pass->traces.items[i].ledger.id != pass->traces.items[i - 1].ledger.id)
            *OX_APPEND(all->items, all->count, all->cap) =
                (struct bp_planned){.id = (uint64_t)pass->traces.items[i].ledger.id};
    ox_seq_bind(s, &pass->fan.op, "bucket.rebuild.ledgers");
    ox_fan_start(&pass->fan, all->count, BP_LEDGERS_AT_ONCE, OX_FAN_STOP, pass_start_mender);
    return OX_WAIT(s, ox_seq_end);
}

static int loss_compare(const void *left, const void *right)
{
    const struct loss *a = left, *b = right;
    return a->ledger != b->ledger ? (a->ledger > b->ledger) - (a->ledger < b->ledger) : (int)a->kind - (int)b->kind;
}

// The ledgers finish in any order, but the operator's consent names a list.
static void pass_fini(struct bp_job *job)
{
    struct pass *pass = CONTAINER_OF(job, struct pass, job);
    struct losses *losses = &pass->found->request->losses;
    size_t first = OX_LOWER_BOUND(i, losses->count, losses->items[i].journal != 0);
    if (first < losses->count)
        qsort(losses->items + first, losses->count - first, sizeof *losses->items, loss_compare);
    ox_free(pass->scan.ids);
    ox_free(pass->traces.items);
}

void bp_findings_mend(struct bp_findings *found, struct ox_op *op)
{
    OX_ASSERT(found->place->planned_ledgers.count == 0);
    struct pass *pass = bp_job_start(found->place, sizeof *pass, op, "bucket.mend.all", pass_load_journal, pass_fini);
    pass->found = found;
}
