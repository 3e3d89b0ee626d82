// from_bucket.c - the first half of --restore-metadata --from-bucket: plans the restore on a snapshot in memory, and
// writes that snapshot into the empty store once the plan is accepted. The usual restore then goes on from its preview.
#include <string.h>

#include "base/encoding/json.h"
#include "base/text.h"
#include "bucket/retry.h"
#include "bucket/scheme.h"
#include "ledger/bookkeeper/bookkeeper.h"
#include "metastore/settle.h"
#include "metastore/url/metadata_url.h"
#include "move/metadata/record.h"
#include "oxbowd/broker.h"
#include "oxbowd/storage/address.h"
#include "oxbowd/storage/directory.h"
#include "oxbowd/storage/store_settings.h"
#include "recovery/snapshots/fetch.h"

// The nodes that show what a store holds. The first keeps brokers off a half-filled store. It hands its value, which
// names the snapshot and the options, over to the second.
enum sign { SIGN_CLAIM, SIGN_FILLED, SIGN_FIRST_OF_CLUSTER };
static const char *const sign_paths[] = {MOVE_CLAIM_PATH, SNAPSHOTS_RESTORED_PATH, HOME_INSTANCE_PATH,
                                         "/admin",        "/managed-ledgers",      "/schemas"};

struct filler {
    struct ox_seq seq;
    struct backend *backend;
    struct restore_request *request;
    struct ox_op step;
    enum ox_err outcome;
    struct ox_meta_get signs[OX_COUNT(sign_paths)];
    char *uri, *claim;
    struct ox_kv copies;
    struct snapshot_fetch fetch;
    size_t page; // the next one to import
    struct backend preview;
    struct ox_metrics metrics; // of the preview; never served
    struct ox_meta_put put;
    struct ox_meta_step release[2];
    struct ox_meta_multi multi;
};

static ox_step preview_import(struct ox_seq *s);
static ox_step preview_stop(struct ox_seq *s);
static ox_step store_import(struct ox_seq *s);

static struct filler *filler_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct filler, seq);
}

static struct ox_op *filler_step(struct filler *f)
{
    ox_seq_bind(&f->seq, &f->step, f->seq.step);
    return &f->step;
}

static ox_step filler_refuse(struct filler *f, const char *format, ...) __attribute__((format(printf, 2, 3)));
static ox_step filler_refuse(struct filler *f, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    ox_str_addv(f->backend->trouble, format, args);
    va_end(args);
    return OX_FINISH(&f->seq, OX_E_CONFLICT);
}

static bool filler_found(const struct filler *f, size_t sign)
{
    return f->signs[sign].op.err == OX_OK;
}

// ---- writing the store

static ox_step store_release(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    OX_CRASHPOINT(s->loop, "from_bucket.imported");
    f->release[0] = (struct ox_meta_step){OX_META_PUT, SNAPSHOTS_RESTORED_PATH,
                                          ox_buf_static(f->claim, strlen(f->claim)), .expected = OX_META_ANY};
    f->release[1] = (struct ox_meta_step){OX_META_DELETE, MOVE_CLAIM_PATH, .expected = OX_META_ANY};
    f->multi = (struct ox_meta_multi){.steps = f->release, .count = OX_COUNT(f->release)};
    ox_seq_bind(s, &f->multi.op, "from_bucket.release");
    ox_meta_multi(f->backend->meta, &f->multi);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step store_import(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    if (f->backend->stopping)
        return OX_FINISH(s, OX_E_CANCELED);
    if (f->page == f->fetch.page_count)
        return OX_GOTO(s, store_release);
    ox_meta_import(f->backend->meta, filler_step(f), f->fetch.pages[f->page++]);
    return OX_THEN(s, store_import);
}

static ox_step store_claim(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    backend_fini(&f->preview);
    f->request->ends_with_preview = false;
    if (f->outcome != OX_OK || f->request->dry_run) {
        f->backend->has_restored = f->outcome == OX_OK;
        return OX_FINISH(s, f->outcome);
    }
    f->page = 0;
    ox_seq_bind(s, &f->put.op, "from_bucket.claim");
    ox_meta_put_settled(f->backend->meta, &f->put, MOVE_CLAIM_PATH, ox_buf_static(f->claim, strlen(f->claim)),
                        filler_found(f, SIGN_CLAIM) ? OX_META_ANY : OX_META_ABSENT, 0);
    return OX_THEN(s, store_import);
}

// ---- the preview

static ox_step preview_close_metadata(struct ox_seq *s)
{
    backend_close_metadata(&filler_of(s)->preview, filler_step(filler_of(s)));
    return OX_WAIT(s, store_claim);
}

static ox_step preview_close_storages(struct ox_seq *s)
{
    backend_close_storages(&filler_of(s)->preview, filler_step(filler_of(s)));
    return OX_WAIT(s, preview_close_metadata);
}

static ox_step preview_stop(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    f->outcome = s->err;
    backend_cancel(&f->preview);
    backend_stop(&f->preview, filler_step(f));
    return OX_WAIT(s, preview_close_storages);
}

static ox_step preview_plan(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    if (s->err != OX_OK)
        return preview_stop(s);
    f->request->ends_with_preview = true;
    backend_restore(&f->preview, filler_step(f));
    return OX_WAIT(s, preview_stop);
}

// The pause lets the loop renew the session in the real store.
static ox_step preview_imported(struct ox_seq *s)
{
    return s->err == OX_OK ? OX_SLEEP(s, 0, preview_import) : preview_stop(s);
}

static ox_step preview_import(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    if (f->page == f->fetch.page_count) {
        backend_open_metadata(&f->preview, filler_step(f));
        return OX_WAIT(s, preview_plan);
    }
    ox_meta_import(f->preview.meta, filler_step(f), f->fetch.pages[f->page++]);
    return OX_WAIT(s, preview_imported);
}

static ox_step preview_open(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    const struct backend *be = f->backend;
    ox_metrics_init(&f->metrics);
    f->preview = (struct backend){
        .broker = be->broker, .metrics = &f->metrics, .trouble = be->trouble, .restore = f->request, .is_preview = true};
    backend_init(&f->preview);
    ox_meta_open(s->loop, filler_step(f), "memory:", &f->preview.meta);
    return OX_WAIT(s, preview_imported);
}

// ---- the snapshot

// The original's record of what storageUrl means could lead to the original's server. A later page replaces it.
static void filler_add_address(struct filler *f)
{
    const struct backend *be = f->backend;
    OX_CLEANUP(ox_free_ptr)
    char *setting = settings_storage_uri(be->config, be->broker->data_dir);
    json_auto_t *addresses = json_pack("{s:s}", setting, f->uri);
    if (!f->request->replaces_original)
        address_forbid(addresses, f->fetch.original);
    struct ox_view_node node = {.path = ADDRESSES_PATH, .value = ox_json_encode(addresses, 0)};
    struct ox_str page = {0};
    ox_view_node_append(&page, &node);
    *OX_APPEND(f->fetch.pages, f->fetch.page_count, f->fetch.page_cap) = ox_buf_copy(page.data, page.len);
    ox_buf_unref(&node.value);
    ox_str_fini(&page);
}

static void filler_print_plan(const struct filler *f)
{
    for (struct ox_word line = {.at = f->fetch.plan.data}; f->request->say && ox_word_next(&line, "\n");) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_strndup(line.at, line.len);
        f->request->say(f->request->ctx, text);
    }
}

// A storage that the original may still use, or NULL. A bucket on the same server is a copy if this one is.
static const char *filler_find_foreign_storage(const struct filler *f)
{
    for (size_t i = 0; f->fetch.may_be_copy && i < f->fetch.registered.count; i++) {
        const char *uri = f->fetch.registered.pairs[i].value, *dir = owner_dir(uri);
        if (dir ? directory_is_foreign_store(dir, f->backend->data_path)
                : !ox_starts_with(uri, OX_STORAGE_DETACHED) && !ox_bucket_uri_shares_endpoint(uri, f->uri))
            return uri;
    }
    return NULL;
}

// The name of an added store or BookKeeper cluster that the original may still use, or NULL. A copy has the original's
// instance id, so its ledgers prove nothing. A bucket has heartbeats.
static const char *filler_find_foreign_addition(const struct filler *f)
{
    bool is_beside_original = f->fetch.may_be_copy || (f->fetch.original && !f->request->replaces_original);
    for (size_t i = 0; is_beside_original && i < f->request->added.count; i++) {
        const char *uri = f->request->added.pairs[i].value, *dir = owner_dir(uri);
        if (dir ? directory_is_foreign_store(dir, f->backend->data_path) : ox_bk_uri_matches(uri))
            return f->request->added.pairs[i].key;
    }
    return NULL;
}

static ox_step filler_judge(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    const struct backend *be = f->backend;
    if (f->fetch.op.err != OX_OK)
        return OX_FINISH(s, f->fetch.op.err);
    f->claim = ox_asprintf("snapshot %s from %s%s%s", f->fetch.snapshot.name, f->uri,
                           f->fetch.key->is_set ? ", with a key" : "",
                           f->request->replaces_original ? ", with --replace-original" : "");
    struct ox_buf earlier = f->signs[filler_found(f, SIGN_CLAIM) ? SIGN_CLAIM : SIGN_FILLED].value;
    if (earlier.len > 0 && !ox_buf_equal(earlier, ox_buf_static(f->claim, strlen(f->claim))))
        return filler_refuse(
            f, "%s holds an unfinished copy of other metadata (%.*s); repeat the command that began it, or use an empty store",
            be->metadata_url, (int)earlier.len, (const char *)earlier.data);
    if (f->fetch.original && strcmp(f->uri, be->store_uri) != 0)
        return filler_refuse(
            f, "%s is a copy of a bucket, so set storageUrl to it: brokers would otherwise open the original's storage",
            f->uri);
    const char *foreign = filler_find_foreign_storage(f);
    if (foreign)
        return filler_refuse(f,
                             "%s may be a copy on another server of the same name, and the restore would take the "
                             "storage %s from the original cluster. If that is gone for good, add --replace-original. "
                             "To run a copy beside it, put the copy under another bucket name or prefix",
                             f->uri, foreign);
    const char *addition = filler_find_foreign_addition(f);
    if (addition)
        return filler_refuse(
            f,
            "%s may be a copy, and --register-storage would take the storage %s from the original "
            "cluster. If that is gone for good, add --replace-original; otherwise leave the storage out",
            f->uri, addition);
    if (f->fetch.original)
        filler_add_address(f);
    for (size_t i = 0; f->fetch.original && i < f->fetch.registered.count; i++)
        if (ox_kv_find(&f->copies, f->fetch.registered.pairs[i].key))
            ox_kv_remove(&f->request->added, f->fetch.registered.pairs[i].key);
    ox_str_adds(&f->request->omitted, ox_str_get(&f->fetch.omitted));
    f->request->lacks_records = !f->fetch.records_changes;
    filler_print_plan(f);
    bool is_filled = earlier.len > 0 && !filler_found(f, SIGN_CLAIM); // by a run that was interrupted later
    return is_filled ? OX_FINISH(s, OX_OK) : OX_GOTO(s, preview_open);
}

static ox_step filler_disconnect(struct ox_seq *s)
{
    ox_bucket_close(filler_of(s)->fetch.bucket, filler_step(filler_of(s)));
    return OX_WAIT(s, filler_judge);
}

// The canonical URI of a bucket, which the caller frees, or NULL after a sentence in `trouble`.
static char *filler_dup_uri(const struct filler *f, const char *uri)
{
    struct ox_place_opener *opener = &f->backend->opener.opener;
    const char *why = "set storageUrl to the cluster's bucket, or name it with --from-bucket=URI";
    char *canonical = ox_storage_uri_is_bucket(uri) ? opener->canonical(opener, uri, &why) : NULL;
    if (!canonical)
        ox_str_addf(f->backend->trouble, "%s is no usable bucket: %s", ox_storage_uri_shown(uri), why);
    return canonical;
}

static ox_step filler_fetch(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    struct backend *be = f->backend;
    f->uri = filler_dup_uri(f, *f->request->from_bucket ? f->request->from_bucket : be->store_uri);
    for (size_t i = 0; f->uri && i < f->request->added.count; i++) {
        if (!ox_storage_uri_is_bucket(f->request->added.pairs[i].value)) // only a bucket's copy replaces its original
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *uri = filler_dup_uri(f, f->request->added.pairs[i].value);
        if (!uri)
            return OX_FINISH(s, OX_E_INVALID);
        ox_kv_set(&f->copies, f->request->added.pairs[i].key, uri);
    }
    struct ox_bucket *connection = NULL;
    enum ox_err err = f->uri ? opener_connect_bucket(&be->opener, f->uri, be->trouble, &connection) : OX_E_INVALID;
    if (err != OX_OK)
        return OX_FINISH(s, err);
    f->fetch = (struct snapshot_fetch){.bucket = ox_bucket_retry_new(connection, "snapshots", NULL),
                                       .uri = f->uri,
                                       .number = f->request->snapshot,
                                       .key = &be->broker->snapshot_key,
                                       .cluster = be->config->clusterName,
                                       .storage_root = be->config->bookieClusterSwitch_configPath,
                                       .copies = &f->copies,
                                       .replaces_original = f->request->replaces_original,
                                       .stopping = &be->stopping,
                                       .trouble = be->trouble};
    ox_seq_bind(s, &f->fetch.op, "from_bucket.fetch");
    snapshot_fetch_start(&f->fetch);
    return OX_WAIT(s, filler_disconnect);
}

// ---- what the store holds

static ox_step filler_check_empty(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    bool has_cluster = false;
    for (size_t i = 0; i < OX_COUNT(sign_paths); i++) {
        if (!filler_found(f, i) && f->signs[i].op.err != OX_E_NOT_FOUND)
            return OX_FINISH(s, f->signs[i].op.err);
        has_cluster |= i >= SIGN_FIRST_OF_CLUSTER && filler_found(f, i);
    }
    if (filler_found(f, SIGN_CLAIM) || f->signs[SIGN_FILLED].value.len > 0 || !has_cluster)
        return OX_GOTO(s, filler_fetch);
    return filler_refuse(f,
                         "%s is not empty, and --from-bucket replaces nothing; give it an empty database, schema or "
                         "data directory, or leave the option out to bring this metadata up to date",
                         f->backend->metadata_url);
}

static ox_step filler_read_signs(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    for (size_t i = 0; i < OX_COUNT(sign_paths); i++) {
        ox_seq_fork(s, &f->signs[i].op, "from_bucket.sign");
        ox_meta_get(f->backend->meta, &f->signs[i], sign_paths[i]);
    }
    return OX_JOIN(s, filler_check_empty);
}

static ox_step filler_lock(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    struct backend *be = f->backend;
    if (!ox_meta_has_views(be->meta))
        return filler_refuse(f, "--from-bucket restores into PostgreSQL or the embedded store, not into ZooKeeper");
    if (metadata_url_kind(be->metadata_url) != METADATA_POSTGRES)
        return OX_GOTO(s, filler_read_signs);
    restore_lock_take(&be->lock, filler_step(f), be->meta);
    return OX_THEN(s, filler_read_signs);
}

// The session keeps the lock's node, so the restore gets it again at once.
static void filler_free(struct ox_seq *s)
{
    struct filler *f = filler_of(s);
    backend_explain(f->backend, s->err, "cannot write the snapshot into the metadata store", "run the command again");
    restore_lock_fini(&f->backend->lock);
    for (size_t i = 0; i < OX_COUNT(sign_paths); i++)
        ox_buf_unref(&f->signs[i].value);
    snapshot_fetch_fini(&f->fetch);
    ox_kv_fini(&f->copies);
    ox_free(f->uri);
    ox_free(f->claim);
    ox_free(f);
}

void backend_fill_from_bucket(struct backend *be, struct ox_op *op)
{
    struct filler *f = ox_malloc(sizeof *f);
    f->backend = be;
    f->request = be->restore;
    ox_seq_start_op(&f->seq, op->loop, op, "oxbowd.from_bucket", filler_lock, filler_free);
}
