// opener_store.c - opens an embedded store that a restore adds, once its ledgers have shown that it is this cluster's.
//
// Opening a store replays its journal and deletes unused files, which must not happen to another cluster's. So the
// proof only reads: first the ledger table, and then the segments that the table does not cover yet.
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "ledger/store/format/scan.h"
#include "oxbowd/storage/opener.h"

#define PROOF_PAGE 64u // rows of the table
#define SEGMENT_PREFIX "seg-"

// A store serves one cluster, so the first ledger that names one decides.
enum proof_owner { PROOF_UNKNOWN, PROOF_OURS, PROOF_FOREIGN };

struct proof {
    struct ox_seq seq;
    struct ox_op op;
    const struct opener *opener;
    struct ox_store_config config; // with the next two strings
    char *dir, *name;
    struct ox_str *why;
    struct ox_place **ret;
    enum proof_owner owner;
    enum ox_err err; // of the reading
    struct ox_dirlist list;
    size_t listed; // the next of its items
    struct ox_file *lock;
    struct ox_table *table;
    struct ox_table_image image;
    struct ox_table_row *rows;
    size_t row_count;
    struct {
        struct ox_file *file;
        uint64_t number, size;
        uint8_t *bytes;
        size_t len;
    } segment;
};

static ox_step proof_next_segment(struct ox_seq *s);

static struct proof *proof_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct proof, seq);
}

static struct ox_op *proof_step(struct proof *p, const char *name)
{
    ox_seq_bind(&p->seq, &p->op, name);
    return &p->op;
}

static void proof_note_ledger(struct proof *p, const struct ox_kv *custom)
{
    const char *instance = ox_kv_find(custom, OX_INSTANCE_KEY);
    if (instance && p->owner == PROOF_UNKNOWN)
        p->owner = strcmp(instance, p->opener->instance) == 0 ? PROOF_OURS : PROOF_FOREIGN;
}

// ---- the end

static ox_step proof_refuse(struct proof *p, enum ox_err err, const char *why)
{
    ox_str_adds(p->why, why);
    return OX_FINISH(&p->seq, err);
}

static ox_step proof_judge(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    ox_file_close(p->lock);
    if (p->err != OX_OK)
        return OX_FINISH(s, p->err);
    if (p->owner == PROOF_FOREIGN)
        return proof_refuse(p, OX_E_CONFLICT,
                            "its ledgers belong to another cluster; name the directory that this one has used");
    if (p->owner == PROOF_UNKNOWN)
        return proof_refuse(p, OX_E_CONFLICT,
                            "it holds no ledger of this cluster, so there is nothing to recover; name the directory "
                            "that this cluster has used, or restore without it");
    ox_store_open(s->loop, p->opener->fs, proof_step(p, "opener.store.open"), &p->config, p->ret);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step proof_close(struct proof *p, enum ox_err err)
{
    p->err = err;
    if (!p->table)
        return OX_GOTO(&p->seq, proof_judge);
    ox_table_close(p->table, proof_step(p, "opener.store.close"));
    return OX_WAIT(&p->seq, proof_judge);
}

// ---- the journal

static void proof_scan_segment(struct proof *p)
{
    struct ox_scan scan = {};
    ox_scan_segment(p->segment.bytes, p->segment.len, ox_format_salt(p->image.meta.identity), p->segment.number, 0, &scan);
    for (size_t i = 0; i < scan.record_count; i++) {
        const struct ox_scan_record *r = &scan.records[i];
        struct ox_kv custom = {};
        if (r->record.type == OX_REC_CREATE && !r->damaged &&
            ox_custom_decode(p->segment.bytes + r->offset + OX_RECORD_HEADER_BYTES, r->record.length, &custom) == OX_OK)
            proof_note_ledger(p, &custom);
        ox_kv_fini(&custom);
    }
    ox_scan_fini(&scan);
}

static ox_step proof_segment_read(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    if (s->err == OX_OK)
        proof_scan_segment(p);
    ox_file_close(p->segment.file);
    ox_free(p->segment.bytes);
    return s->err == OX_OK ? OX_GOTO(s, proof_next_segment) : proof_close(p, s->err);
}

static ox_step proof_read_segment(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    if (s->err != OX_OK)
        return proof_close(p, s->err);
    size_t len = OX_MIN(p->segment.size, (uint64_t)UINT32_MAX);
    p->segment.bytes = ox_malloc(ox_align_block(len));
    ox_file_read(p->segment.file, proof_step(p, "opener.store.read"), p->segment.bytes, len, 0, &p->segment.len);
    return OX_WAIT(s, proof_segment_read);
}

static ox_step proof_next_segment(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    while (p->owner == PROOF_UNKNOWN && p->listed < p->list.count) {
        const char *name = p->list.items[p->listed++].name;
        if (!ox_starts_with(name, SEGMENT_PREFIX))
            continue;
        p->segment.number = strtoull(name + strlen(SEGMENT_PREFIX), nullptr, 16);
        if (p->segment.number < p->image.meta.covered)
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf("%s/%s", p->dir, name);
        ox_file_open(p->opener->fs, proof_step(p, "opener.store.segment"), OX_LANE_POOL, path, OX_OPEN_READ,
                     &p->segment.file, &p->segment.size);
        return OX_WAIT(s, proof_read_segment);
    }
    return proof_close(p, OX_OK);
}

// ---- the table

static ox_step proof_rows_listed(struct ox_seq *s);

static ox_step proof_list_rows(struct proof *p, int64_t after)
{
    p->rows = nullptr;
    p->row_count = 0;
    ox_table_list(p->table, proof_step(p, "opener.store.rows"), after, PROOF_PAGE, &p->rows, &p->row_count);
    return OX_WAIT(&p->seq, proof_rows_listed);
}

static ox_step proof_rows_listed(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    int64_t last = -1;
    for (size_t i = 0; i < p->row_count; i++) {
        last = p->rows[i].id;
        proof_note_ledger(p, &p->rows[i].custom);
        ox_table_row_fini(&p->rows[i]);
    }
    ox_free(p->rows);
    if (s->err != OX_OK)
        return proof_close(p, s->err);
    return p->owner == PROOF_UNKNOWN && p->row_count == PROOF_PAGE ? proof_list_rows(p, last)
                                                                   : OX_GOTO(s, proof_next_segment);
}

static ox_step proof_table_loaded(struct ox_seq *s)
{
    return s->err == OX_OK ? proof_list_rows(proof_of(s), -1) : proof_close(proof_of(s), s->err);
}

static ox_step proof_load_table(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    if (s->err != OX_OK)
        return proof_close(p, s->err);
    ox_table_load(p->table, proof_step(p, "opener.store.load"), &p->image);
    return OX_WAIT(s, proof_table_loaded);
}

static ox_step proof_open_table(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    ox_table_open(s->loop, proof_step(p, "opener.store.table"), p->config.table, p->dir, &p->table);
    return OX_WAIT(s, proof_load_table);
}

// ---- the directory

// The lock and the table would be created if they were missing.
static ox_step proof_lock(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    bool has_table = false;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; i < p->list.count; i++)
        has_table |= strcmp(p->list.items[i].name, "table.mdb") == 0 && p->list.items[i].size > 0;
    if (!has_table)
        return proof_refuse(
            p, OX_E_NOT_FOUND, "there is no store, or it lacks its table.mdb; check the path, and that its disk is mounted");
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/lock", p->dir);
    ox_fs_lock(p->opener->fs, proof_step(p, "opener.store.lock"), path, &p->lock);
    return OX_THEN(s, proof_open_table);
}

static ox_step proof_list_files(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    ox_fs_list(p->opener->fs, proof_step(p, "opener.store.list"), p->dir, &p->list);
    return OX_WAIT(s, proof_lock);
}

static void proof_free(struct ox_seq *s)
{
    struct proof *p = proof_of(s);
    ox_dirlist_fini(&p->list);
    ox_free(p->image.segments);
    ox_free(p->dir);
    ox_free(p->name);
    ox_free(p);
}

void opener_adopt_store(const struct opener *o, struct ox_op *op, const struct ox_store_config *config,
                        struct ox_str *why, struct ox_place **ret)
{
    OX_ASSERT(o->instance);
    struct proof *p = ox_malloc(sizeof *p);
    *p = (struct proof){.opener = o, .config = *config, .why = why, .ret = ret};
    p->config.dir = p->dir = ox_strdup(config->dir);
    p->config.name = p->name = ox_strdup(config->name);
    p->config.existing = true;
    ox_seq_start_op(&p->seq, o->loop, op, "opener.store", proof_list_files, proof_free);
}
