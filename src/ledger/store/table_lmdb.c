// table_lmdb.c - the ledger table's key-value store in an LMDB file.
//
// File format 2 keeps the rows in the named table "rows", each with a checksum. Format 1 kept them in the main table without
// one, and is converted when it is opened.
#include <lmdb.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "io/lmdb/checksum.h"
#include "ledger/store/table.h"

#define LMDB_ROWS "rows"
#define LMDB_FORMAT_1_META_BYTES 73u
#define LMDB_MAP_BYTES (UINT64_C(16) << 30) // sparse: the file grows as needed

struct lmdb_kv {
    struct ox_table_kv kv;
    MDB_env *env;
    MDB_dbi dbi;
    MDB_txn *txn;
    int map_rc; // not 0: the map was lost in an attempt to enlarge it
};

static struct lmdb_kv *lmdb_of(struct ox_table_kv *kv)
{
    return CONTAINER_OF(kv, struct lmdb_kv, kv);
}

static enum ox_err lmdb_err(int rc)
{
    switch (rc) {
    case 0: return OX_OK;
    case MDB_NOTFOUND: return OX_E_NOT_FOUND;
    case MDB_MAP_FULL:
    case MDB_TXN_FULL: return OX_E_METADATA_FULL;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_INCOMPATIBLE:
    case MDB_PANIC: return OX_E_CORRUPT;
    case MDB_VERSION_MISMATCH: return OX_E_UNSUPPORTED;
    default: return rc > 0 ? ox_err_from_errno(rc) : OX_E_IO;
    }
}

static MDB_val lmdb_val(struct ox_buf b)
{
    return (MDB_val){.mv_size = b.len, .mv_data = (void *)(uintptr_t)b.data};
}

static enum ox_err lmdb_unseal(MDB_val k, MDB_val v, struct ox_buf *ret_value)
{
    if (!ox_lmdb_intact(k, v))
        return OX_E_CORRUPT;
    *ret_value = ox_buf_static((const uint8_t *)v.mv_data + OX_LMDB_CHECKSUM_BYTES, v.mv_size - OX_LMDB_CHECKSUM_BYTES);
    return OX_OK;
}

static int lmdb_put_sealed(struct lmdb_kv *l, MDB_val k, MDB_val plain)
{
    MDB_val v = {.mv_size = OX_LMDB_CHECKSUM_BYTES + plain.mv_size};
    int rc = mdb_put(l->txn, l->dbi, &k, &v, MDB_RESERVE);
    if (rc != 0)
        return rc;
    memcpy((uint8_t *)v.mv_data + OX_LMDB_CHECKSUM_BYTES, plain.mv_data, plain.mv_size);
    ox_lmdb_seal(k, v);
    return 0;
}

// Leaves room for LMDB_MAP_BYTES of new pages. The table has a row for each ledger in each segment, so with thousands of
// active topics it outgrows any fixed map, and a full one cannot even delete. No transaction may be open.
static int lmdb_grow_map(MDB_env *env)
{
    MDB_envinfo info;
    MDB_stat stat;
    OX_ASSERT(mdb_env_info(env, &info) == 0 && mdb_env_stat(env, &stat) == 0);
    size_t used = (info.me_last_pgno + 1) * stat.ms_psize;
    return used + LMDB_MAP_BYTES <= info.me_mapsize ? 0 : mdb_env_set_mapsize(env, 2 * used + LMDB_MAP_BYTES);
}

static int lmdb_begin_txn(struct lmdb_kv *l, bool write)
{
    if (write && l->map_rc == 0)
        l->map_rc = lmdb_grow_map(l->env);
    return l->map_rc ? l->map_rc : mdb_txn_begin(l->env, NULL, write ? 0 : MDB_RDONLY, &l->txn);
}

static enum ox_err lmdb_begin(struct ox_table_kv *kv, bool write)
{
    return lmdb_err(lmdb_begin_txn(lmdb_of(kv), write));
}

static enum ox_err lmdb_get(struct ox_table_kv *kv, struct ox_buf key, struct ox_buf *ret_value)
{
    MDB_val k = lmdb_val(key), v;
    int rc = mdb_get(lmdb_of(kv)->txn, lmdb_of(kv)->dbi, &k, &v);
    return rc == 0 ? lmdb_unseal(k, v, ret_value) : lmdb_err(rc);
}

static enum ox_err lmdb_seek(struct ox_table_kv *kv, struct ox_buf key, struct ox_buf *ret_key, struct ox_buf *ret_value)
{
    MDB_cursor *cursor;
    MDB_val k = lmdb_val(key), v;
    int rc = mdb_cursor_open(lmdb_of(kv)->txn, lmdb_of(kv)->dbi, &cursor);
    if (rc != 0)
        return lmdb_err(rc);
    rc = mdb_cursor_get(cursor, &k, &v, MDB_SET_RANGE);
    mdb_cursor_close(cursor);
    if (rc != 0)
        return lmdb_err(rc);
    *ret_key = ox_buf_static(k.mv_data, k.mv_size);
    return lmdb_unseal(k, v, ret_value);
}

static enum ox_err lmdb_put(struct ox_table_kv *kv, struct ox_buf key, struct ox_buf value)
{
    return lmdb_err(lmdb_put_sealed(lmdb_of(kv), lmdb_val(key), lmdb_val(value)));
}

static enum ox_err lmdb_del(struct ox_table_kv *kv, struct ox_buf key)
{
    MDB_val k = lmdb_val(key);
    int rc = mdb_del(lmdb_of(kv)->txn, lmdb_of(kv)->dbi, &k, NULL);
    return rc == MDB_NOTFOUND ? OX_OK : lmdb_err(rc);
}

static enum ox_err lmdb_commit(struct ox_table_kv *kv)
{
    MDB_txn *txn = lmdb_of(kv)->txn;
    lmdb_of(kv)->txn = NULL;
    return lmdb_err(mdb_txn_commit(txn));
}

static void lmdb_abort(struct ox_table_kv *kv)
{
    mdb_txn_abort(lmdb_of(kv)->txn);
    lmdb_of(kv)->txn = NULL;
}

static void lmdb_close(struct ox_table_kv *kv)
{
    mdb_env_close(lmdb_of(kv)->env);
    ox_free(lmdb_of(kv));
}

static const struct ox_table_kv_body lmdb_body = {
    .begin = lmdb_begin,
    .get = lmdb_get,
    .seek = lmdb_seek,
    .put = lmdb_put,
    .del = lmdb_del,
    .commit = lmdb_commit,
    .abort = lmdb_abort,
    .close = lmdb_close,
};

// Moves the rows of format 1. Their keys start with a capital letter, so they sort before the name of the new table.
static int lmdb_move_rows(struct lmdb_kv *l, MDB_dbi from)
{
    MDB_cursor *cursor;
    MDB_val k, v;
    int rc = mdb_cursor_open(l->txn, from, &cursor);
    if (rc != 0)
        return rc;
    while (rc == 0 && (rc = mdb_cursor_get(cursor, &k, &v, MDB_FIRST)) == 0 && *(const uint8_t *)k.mv_data <= 'Z') {
        rc = lmdb_put_sealed(l, k, v);
        if (rc == 0)
            rc = mdb_cursor_del(cursor, 0);
    }
    mdb_cursor_close(cursor);
    return rc;
}

// Brings a new file, or one of format 1, to format 2. The "M" row left in the main table makes older programs refuse it.
static int lmdb_convert(struct lmdb_kv *l)
{
    uint8_t format_2[LMDB_FORMAT_1_META_BYTES] = {2};
    MDB_val k = lmdb_val(ox_buf_static("M", 1)), v;
    MDB_dbi main_table;
    int rc = mdb_dbi_open(l->txn, NULL, 0, &main_table);
    if (rc == 0 && mdb_get(l->txn, main_table, &k, &v) == 0 && (v.mv_size == 0 || *(const uint8_t *)v.mv_data != 1))
        return MDB_CORRUPTED; // it was converted before, and the name of its table is damaged
    if (rc == 0)
        rc = mdb_dbi_open(l->txn, LMDB_ROWS, MDB_CREATE, &l->dbi);
    if (rc == 0)
        rc = lmdb_move_rows(l, main_table);
    return rc == 0 ? mdb_put(l->txn, main_table, &k, &(MDB_val){sizeof format_2, format_2}, 0) : rc;
}

// The directory's lock and the one thread of the metadata lane stand for LMDB's own locks, whose file would be written through a map: on a full disk that kills.
static int lmdb_open_env(struct lmdb_kv *l, const char *path)
{
    int rc = mdb_env_create(&l->env);
    if (rc == 0)
        rc = mdb_env_set_maxdbs(l->env, 1);
    if (rc == 0)
        rc = mdb_env_set_mapsize(l->env, LMDB_MAP_BYTES);
    if (rc == 0)
        rc = mdb_env_open(l->env, path, MDB_NOSUBDIR | MDB_NOTLS | MDB_NOLOCK | MDB_NORDAHEAD, 0600);
    if (rc == 0)
        rc = lmdb_begin_txn(l, true);
    if (rc != 0)
        return rc;
    rc = mdb_dbi_open(l->txn, LMDB_ROWS, 0, &l->dbi);
    if (rc == MDB_NOTFOUND)
        rc = lmdb_convert(l);
    if (rc == 0)
        return mdb_txn_commit(l->txn);
    mdb_txn_abort(l->txn);
    return rc;
}

static enum ox_err lmdb_open(void *ctx, const char *dir, struct ox_lmdb_report *report, struct ox_table_kv **ret)
{
    (void)ctx;
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/table.mdb", dir);
    enum ox_err err = ox_lmdb_verify(path, LMDB_ROWS, false, report);
    if (err != OX_OK || report->damaged > 0)
        return err != OX_OK ? err : OX_E_CORRUPT;
    struct lmdb_kv *l = ox_malloc(sizeof *l);
    l->kv.body = &lmdb_body;
    int rc = lmdb_open_env(l, path);
    if (lmdb_err(rc) == OX_E_CORRUPT)
        snprintf(report->why, sizeof report->why, "its rows cannot be found");
    if (rc != 0) {
        if (l->env)
            mdb_env_close(l->env);
        ox_free(l);
        return lmdb_err(rc);
    }
    *ret = &l->kv;
    return OX_OK;
}

struct ox_table_source ox_table_lmdb(void)
{
    return (struct ox_table_source){lmdb_open, NULL};
}
