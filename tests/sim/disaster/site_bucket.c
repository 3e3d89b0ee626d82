// site_bucket.c - a bucket as a site. A scan decodes the ledgers' nodes and the objects itself, without the place.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "ledger/bucket/core/place_int.h"
#include "site.h"

// A scan with the nodes of one metadata tree.
struct scan {
    const struct ox_sim_bucket *bucket;
    struct stored_ledgers *found;
    bool replaced;  // the tree is no longer the metadata, so its rows are lost
    bool went_back; // the tree is a backup that has not been restored yet
    struct scanned_journal {
        uint64_t id;
        struct bp_journal_node node;
        uint32_t committed; // its highest head in any metadata. Objects replace the rows up to it, also in a backup
        long long trimmed;  // as the bucket's note says. An object up to it is no copy, even if its delete has failed
    } *journals;
    size_t journal_count, journal_cap;
    struct ox_buf *rows; // borrowed
    size_t row_count, row_cap;
};

// ---- scanning

static void ledger_extend(struct stored_ledger *ledger, int64_t count)
{
    while ((int64_t)ledger->count < count)
        stored_add_entry(ledger, ox_buf_empty());
}

// An entry is a slice of its object, which is how bucket_damage finds it again.
static void ledger_take(struct stored_ledger *ledger, const struct ox_buf *object, const struct bp_extent *extent)
{
    size_t offset = extent->offset;
    ledger_extend(ledger, bp_extent_end(extent));
    for (int64_t entry = extent->first; object && offset <= object->len && entry < bp_extent_end(extent); entry++) {
        size_t bytes = bp_record_bytes(*object, offset);
        if (bytes > 0 && ledger->entries[entry].len == 0 && bp_record_valid(object->data + offset, ledger->nonce, entry))
            ledger->entries[entry] = ox_buf_sub(*object, offset + BP_RECORD_HEAD_BYTES, bytes - BP_RECORD_HEAD_BYTES);
        offset += bytes;
    }
}

// Takes a ledger's entries from a journal object or a row, if its sequence number is above `after`.
static void ledger_take_sections(struct stored_ledger *ledger, const struct bp_node *node, const struct ox_buf *object,
                                 uint32_t after)
{
    OX_CLEANUP(bp_footer_fini)
    struct bp_footer footer = {0};
    if (bp_footer_decode(*object, &footer) != OX_OK || footer.object <= after)
        return;
    for (const struct bp_section *s = footer.sections; s && s < footer.sections + footer.count; s++)
        if (s->ledger.nonce == node->nonce && bp_extent_end(&s->extent) > bp_extents_end(&node->packed))
            ledger_take(ledger, object, &s->extent);
}

static struct scanned_journal *scan_find_journal(const struct scan *scan, uint64_t id)
{
    for (size_t i = 0; i < scan->journal_count; i++)
        if (scan->journals[i].id == id)
            return &scan->journals[i];
    return NULL;
}

// The entries of a ledger that is not closed are in the committed objects of its journal, up to its cut. Without a
// cut, the rows after the head count too. If those are lost, the objects that directly follow the head replace them.
static void scan_journal(const struct scan *scan, const struct bp_node *node, struct stored_ledger *ledger)
{
    const struct scanned_journal *scanned = scan_find_journal(scan, node->journal);
    if (!scanned)
        return;
    const struct bp_journal_node *journal = &scanned->node;
    bool has_rows = node->state == BP_OPEN && bp_journal_node_needs_rows(journal);
    uint32_t last = node->state == BP_FENCED ? node->cut : journal->head;
    char prefix[BP_KEY_BYTES];
    snprintf(prefix, sizeof prefix, "j/%016llx/", (unsigned long long)node->journal);
    const char *key;
    for (size_t i = 0; (key = ox_sim_bucket_key(scan->bucket, prefix, i)); i++) {
        uint32_t sequence = (uint32_t)strtoul(key + strlen(prefix), NULL, 10);
        last += has_rows && scan->replaced && sequence == last + 1;
        if (sequence > node->after && sequence > scanned->trimmed && sequence <= last &&
            !bp_journal_node_is_skipped(journal, sequence))
            ledger_take_sections(ledger, node, ox_sim_bucket_find(scan->bucket, key), 0);
    }
    size_t in_objects = ledger->count;
    for (size_t i = 0; has_rows && i < scan->row_count; i++)
        ledger_take_sections(ledger, node, &scan->rows[i], scanned->committed);
    ledger->in_rows += ledger->count - in_objects;
}

static struct stored_ledger *scan_find_ledger(const struct scan *scan, int64_t id, const struct bp_node *node)
{
    for (size_t i = 0; i < scan->found->count; i++)
        if (scan->found->items[i].nonce == node->nonce)
            return &scan->found->items[i];
    struct stored_ledger *ledger = stored_add_ledger(scan->found, id);
    ledger->nonce = node->nonce;
    ox_kv_copy(&ledger->custom, &node->custom);
    return ledger;
}

// NULL if it is missing. Without its node, only its footer says what an object holds.
static const struct ox_buf *scan_find_object(const struct scan *scan, const char *key)
{
    const struct ox_buf *object = ox_sim_bucket_find(scan->bucket, key);
    struct bp_footer footer = {0};
    if (object && scan->replaced && bp_footer_decode(*object, &footer) != OX_OK)
        return NULL;
    bp_footer_fini(&footer);
    return object;
}

static void scan_ledger(const struct scan *scan, int64_t id, const struct bp_node *node)
{
    struct stored_ledger *ledger = scan_find_ledger(scan, id, node);
    char key[BP_KEY_BYTES];
    for (size_t i = 0; i < node->packed.count; i++) {
        bp_node_chunk_key(key, node, id, i);
        ledger_take(ledger, scan_find_object(scan, key), &node->packed.items[i]);
    }
    for (size_t i = 0; i < node->tail.count; i++) {
        bp_journal_key(key, node->journal, node->tail.items[i].object);
        ledger_take(ledger, scan_find_object(scan, key), &node->tail.items[i]);
    }
    if (node->state == BP_CLOSED)
        ledger_extend(ledger, node->last_entry + 1);
    else if (node->journal)
        scan_journal(scan, node, ledger);
}

// What follows `folder` in the path of one of the place's nodes that has a value, or NULL.
static const char *node_name(const char *path, struct ox_buf value, const char *folder)
{
    const char *at = value.len > 0 && ox_starts_with(path, BP_ROOT "/") ? strstr(path, folder) : NULL;
    return at ? at + strlen(folder) : NULL;
}

static void scan_journal_node(void *ctx, const char *path, struct ox_buf value)
{
    struct scan *scan = ctx;
    const char *name = node_name(path, value, "/journals/");
    if (!name)
        return;
    struct scanned_journal *journal = OX_APPEND(scan->journals, scan->journal_count, scan->journal_cap);
    *journal = (struct scanned_journal){.id = strtoull(name, NULL, 16)};
    OX_ASSERT(bp_journal_node_decode(value, &journal->node) == OX_OK);
    long long sealed = scan->went_back ? rig_find_note(scan->bucket, name, "sealed") : -1; // outlives the node
    journal->committed = (uint32_t)OX_MAX(sealed, (long long)journal->node.head);
    journal->trimmed = rig_find_note(scan->bucket, name, "trimmed");
    if (!scan->replaced && !scan->found->needs_rows)
        scan->found->needs_rows =
            bp_journal_node_needs_rows(&journal->node) || rig_notes_show_open_phase(scan->bucket, name);
}

static void scan_replaced_journal_node(void *ctx, const char *path, struct ox_buf value)
{
    const char *name = node_name(path, value, "/journals/");
    struct scanned_journal *journal = name ? scan_find_journal(ctx, strtoull(name, NULL, 16)) : NULL;
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    if (journal && bp_journal_node_decode(value, &node) == OX_OK)
        journal->committed = OX_MAX(journal->committed, node.head);
}

static void scan_row(void *ctx, struct ox_buf value)
{
    struct scan *scan = ctx;
    *OX_APPEND(scan->rows, scan->row_count, scan->row_cap) = value;
}

static void scan_ledger_node(void *ctx, const char *path, struct ox_buf value)
{
    const char *name = node_name(path, value, "/ledgers/");
    struct bp_node node = {0};
    char *low;
    if (!name)
        return;
    int64_t high = strtoll(name, &low, 10);
    OX_ASSERT(*low == '/' && bp_node_decode(value, &node) == OX_OK);
    if (node.state != BP_DELETING)
        scan_ledger(ctx, high * BP_GROUP_IDS + strtoll(low + 1, NULL, 10), &node);
    bp_node_fini(&node);
}

static void scan_tree(const struct site *s, const struct ox_meta_memory_tree *tree, struct stored_ledgers *ret)
{
    struct scan scan = {.bucket = s->bucket, .found = ret, .replaced = tree != s->rig->tree};
    scan.went_back = !scan.replaced && s->replaced_count > 0;
    if (!scan.replaced)
        ox_meta_memory_tree_visit_rows(tree, scan_row, &scan);
    ox_meta_memory_tree_visit(tree, scan_journal_node, &scan);
    for (size_t i = 0; scan.row_count > 0 && i < s->replaced_count; i++)
        ox_meta_memory_tree_visit(s->replaced[i], scan_replaced_journal_node, &scan);
    ox_meta_memory_tree_visit(tree, scan_ledger_node, &scan);
    for (size_t i = 0; i < scan.journal_count; i++)
        bp_journal_node_fini(&scan.journals[i].node);
    ox_free(scan.journals);
    ox_free(scan.rows);
}

static void bucket_scan(struct site *s, struct stored_ledgers *ret)
{
    scan_tree(s, s->rig->tree, ret);
    for (size_t i = 0; i < s->replaced_count; i++)
        scan_tree(s, s->replaced[i], ret);
}

void site_remember_metadata(struct site *s)
{
    if (!s->bucket)
        return;
    OX_ASSERT(s->replaced_count < OX_COUNT(s->replaced));
    s->replaced[s->replaced_count] = ox_meta_memory_tree_new();
    ox_meta_memory_tree_copy(s->replaced[s->replaced_count++], s->rig->tree);
}

void site_forget_metadata(struct site *s, size_t keep)
{
    while (s->replaced_count > keep)
        ox_meta_memory_tree_free(s->replaced[--s->replaced_count]);
}

// ---- disasters

bool site_is_repacking(const struct site *s, const struct rig_broker *b)
{
    struct oxbowd *oxbowd = s->bucket && s->state == SITE_UP ? rig_serving(b) : NULL;
    uint32_t index;
    if (!oxbowd || ox_router_find(&oxbowd->backend.router, s->name, &index) != OX_OK ||
        !ox_router_place(&oxbowd->backend.router, index))
        return false;
    return bp_place_of(ox_router_place(&oxbowd->backend.router, index))->repacking;
}

static void bucket_set_down(struct site *s, bool down)
{
    struct ox_sim_bucket_faults *f = ox_sim_bucket_faults(s->bucket);
    uint32_t how = rig_roll(s->rig, 3);
    f->down = down && how == 0;
    f->silent = down && how == 1;
    f->refusal = OX_OK;
    if (down && how == 2)
        f->refusal = s->state == SITE_GONE ? OX_E_NO_BUCKET : OX_E_BUCKET_DENIED;
}

// Damages the entry or its object's footer, or loses the object. An entry that only a row has is out of its reach.
static void bucket_damage(struct site *s, const struct stored_ledger *ledger, size_t entry)
{
    uintptr_t last = (uintptr_t)ledger->entries[entry].data + ledger->entries[entry].len - 1;
    const char *key;
    for (size_t i = 0; (key = ox_sim_bucket_key(s->bucket, "", i)); i++) {
        const struct ox_buf *object = ox_sim_bucket_find(s->bucket, key);
        size_t offset = last - (uintptr_t)object->data;
        if (offset >= object->len)
            continue;
        uint32_t how = rig_roll(s->rig, 4);
        if (s->rig->verbose)
            fprintf(stderr, "=== %s %s\n", how == 0 ? "lose" : how == 1 ? "damage the footer of" : "damage", key);
        if (how == 0)
            ox_sim_bucket_lose(s->bucket, key);
        else
            ox_sim_bucket_damage(s->bucket, key, how == 1 ? object->len - 1 : offset);
        return;
    }
    OX_ASSERT(ledger->in_rows > 0);
}

static void bucket_save(struct site *s)
{
    ox_sim_bucket_copy(s->saved_bucket, s->bucket);
}

static void bucket_restore(struct site *s)
{
    ox_sim_bucket_copy(s->bucket, s->saved_bucket);
}

static void bucket_fini(struct site *s)
{
    site_forget_metadata(s, 0);
    ox_sim_bucket_free(s->saved_bucket);
}

void site_init_bucket(struct site *s, struct rig *r, const char *name)
{
    static const struct site_ops ops = {bucket_scan, bucket_set_down, bucket_damage,
                                        bucket_save, bucket_restore,  bucket_fini};
    rig_add_bucket(r);
    *s = (struct site){.ops = &ops, .rig = r, .name = name, .uri = RIG_BUCKET_URI, .bucket = r->bucket};
    s->saved_bucket = ox_sim_bucket_new(r->sim, "saved-s3");
}
