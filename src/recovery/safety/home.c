// home.c - reads, checks and replaces the file that ties a data directory to its cluster.
#include "recovery/safety/home.h"

#include <inttypes.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "base/mem.h"
#include "metastore/url/metadata_url.h"
#include "move/metadata/record.h"
#include "recovery/safety/generation.h"

#define HOME_FILE "cluster"
#define HOME_GENERATION_PATH "/oxbow/generation" // its value is a range of one generation
#define HOME_READ_BYTES_MAX 65536u
#define HOME_GENERATIONS_PER_MS 1000u // far more than a cluster uses

// ---- the record

// Returns the line at *text, or NULL if it is empty, and moves on to the next one.
static char *record_take_line(const char **text)
{
    size_t len = strcspn(*text, "\n");
    char *line = len ? ox_strndup(*text, len) : NULL;
    *text += len + ((*text)[len] == '\n');
    return line;
}

enum ox_err home_record_parse(struct home_record *record, const char *text)
{
    const char *start = text;
    int64_t generation = 0, checksum = 0;
    record->instance = record_take_line(&text);
    OX_CLEANUP(ox_free_ptr)
    char *number = record_take_line(&text);
    record->url = record_take_line(&text);
    record->clusters = record_take_line(&text);
    uint32_t expected = ox_crc32c(0, start, (size_t)(text - start));
    OX_CLEANUP(ox_free_ptr)
    char *sum = record_take_line(&text);
    record->former_url = record_take_line(&text);
    bool blank = start[strspn(start, " \t\r\n")] == 0;
    bool intact = sum && ox_parse_i64(sum, 0, UINT32_MAX, &checksum) == OX_OK && checksum == expected;
    if (blank) {
        home_record_fini(record);
        return OX_OK;
    }
    if (!intact || (number && ox_parse_i64(number, 0, INT64_MAX, &generation) != OX_OK) ||
        (record->instance && !record->url)) {
        home_record_fini(record);
        return OX_E_CORRUPT;
    }
    record->generation = (uint64_t)generation;
    return OX_OK;
}

void home_record_fini(struct home_record *record)
{
    ox_free(record->instance);
    ox_free(record->url);
    ox_free(record->clusters);
    ox_free(record->former_url);
    *record = (struct home_record){0};
}

// ---- files

static struct home *home_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct home, seq);
}

static void home_begin(struct home *h, struct ox_op *op, ox_step_fn first)
{
    ox_seq_start_op(&h->seq, h->fs->loop, op, "oxbowd.home", first, NULL);
}

static void file_open(struct home *h, const char *name, int flags)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/%s", h->dir, name);
    ox_seq_bind(&h->seq, &h->step, "home.open");
    ox_file_open(h->fs, &h->step, OX_LANE_POOL, path, flags, &h->file, &h->file_bytes);
}

static void file_close(struct home *h)
{
    if (h->file)
        ox_file_close(h->file);
    h->file = NULL;
}

static ox_step file_loaded(struct ox_seq *s)
{
    struct home *h = home_of(s);
    file_close(h);
    if (s->err == OX_OK)
        ox_str_grew(&h->text, h->text_len);
    return h->then(s);
}

static ox_step file_read(struct ox_seq *s)
{
    struct home *h = home_of(s);
    size_t len = OX_MIN(h->file_bytes, HOME_READ_BYTES_MAX);
    char *room = ox_str_reserve(&h->text, len + 1);
    h->text_len = 0;
    if (s->err != OX_OK || len == 0)
        return file_loaded(s);
    ox_seq_bind(s, &h->step, "home.read");
    ox_file_read(h->file, &h->step, room, len, 0, &h->text_len);
    return OX_WAIT(s, file_loaded);
}

// Reads the beginning of a file into `text`; `then` sees the outcome.
static ox_step file_load(struct home *h, const char *name, ox_step_fn then)
{
    ox_str_fini(&h->text);
    h->then = then;
    file_open(h, name, OX_OPEN_READ);
    return OX_WAIT(&h->seq, file_read);
}

static ox_step save_over(struct ox_seq *s)
{
    struct home *h = home_of(s);
    file_close(h);
    h->saved = s->err == OX_OK;
    if (!h->saved && !h->warned && s->err != OX_E_SHUTDOWN)
        ox_warn(s->loop->log, "oxbowd.home.unsaved", "file=%s/" HOME_FILE " error=%s hint=" OX_LOG_Q, h->dir,
                ox_err_name(s->err), "the next start may not notice a wrong or restored metadata store");
    h->warned = !h->saved;
    return OX_FINISH(s, OX_OK);
}

static ox_step save_sync(struct ox_seq *s)
{
    struct home *h = home_of(s);
    if (s->err != OX_OK)
        return save_over(s);
    ox_seq_bind(s, &h->step, "home.sync");
    ox_fs_sync_dir(h->fs, &h->step, h->dir);
    return OX_WAIT(s, save_over);
}

static ox_step save_rename(struct ox_seq *s)
{
    struct home *h = home_of(s);
    if (s->err != OX_OK)
        return save_over(s);
    file_close(h);
    OX_CLEANUP(ox_free_ptr)
    char *from = ox_asprintf("%s/" HOME_FILE ".new", h->dir);
    OX_CLEANUP(ox_free_ptr)
    char *to = ox_asprintf("%s/" HOME_FILE, h->dir);
    ox_seq_bind(s, &h->step, "home.rename");
    ox_fs_rename(h->fs, &h->step, from, to);
    return OX_WAIT(s, save_sync);
}

static ox_step save_write(struct ox_seq *s)
{
    struct home *h = home_of(s);
    if (s->err != OX_OK)
        return save_over(s);
    ox_str_fini(&h->text);
    ox_str_addf(&h->text, "%s\n%" PRIu64 "\n%s\n%s\n", h->record.instance ? h->record.instance : "",
                h->record.generation, h->record.url ? h->record.url : "", h->record.clusters ? h->record.clusters : "");
    ox_str_addf(&h->text, "%" PRIu32 "\n", ox_crc32c(0, h->text.data, h->text.len));
    if (h->record.former_url)
        ox_str_addf(&h->text, "%s\n", h->record.former_url);
    h->part = (struct iovec){h->text.data, h->text.len};
    ox_seq_bind(s, &h->step, "home.write");
    ox_file_write(h->file, &h->step, &h->part, 1, 0, true);
    return OX_WAIT(s, save_rename);
}

static ox_step save_truncate(struct ox_seq *s)
{
    struct home *h = home_of(s);
    if (s->err != OX_OK || h->file_bytes == 0)
        return save_write(s);
    ox_seq_bind(s, &h->step, "home.truncate");
    ox_file_truncate(h->file, &h->step, 0);
    return OX_WAIT(s, save_write);
}

static ox_step save_begin(struct ox_seq *s)
{
    file_open(home_of(s), HOME_FILE ".new", OX_OPEN_WRITE | OX_OPEN_CREATE);
    return OX_WAIT(s, save_truncate);
}

// ---- before the metadata store is opened

void home_explain_return(const struct home *h)
{
    ox_str_addf(
        h->trouble,
        ". If the metadata is back in the configured store, empty the file %s/" HOME_FILE ", which remembers moves. "
        "If the new store is lost and has no backup, put a backup from before the move into the configured store, "
        "empty that file, and run oxbowd --restore-metadata",
        h->dir);
}

static ox_step home_refuse(struct home *h, const char *finding)
{
    if (strcmp(h->url, h->configured_url) != 0) {
        ox_str_addf(h->trouble, "%s: the broker is configured for %s, and has followed a move to %s", finding,
                    h->configured_url, h->url);
        home_explain_return(h);
        return OX_FINISH(&h->seq, OX_E_CONFLICT);
    }
    if (h->record.url && strcmp(h->url, h->record.url) == 0) {
        ox_str_addf(
            h->trouble,
            "%s: %s no longer holds the cluster that %s belongs to; restore a backup of the metadata, or with a "
            "bucket run oxbowd --restore-metadata --from-bucket. "
            "To change clusters on purpose, empty the file %s/" HOME_FILE,
            finding, h->url, h->dir, h->dir);
        return OX_FINISH(&h->seq, OX_E_CONFLICT);
    }
    bool needs_copy = !metadata_url_is_shared(h->record.url) && metadata_url_is_shared(h->url);
    ox_str_addf(
        h->trouble,
        "%s: %s belongs to the cluster at %s, but the broker is configured for %s; correct metadataStoreUrl%s. "
        "%sTo change clusters on purpose, empty the file %s/" HOME_FILE " (create it if it is missing)",
        finding, h->dir, h->record.url, h->url,
        needs_copy ? ", and move the metadata with oxbowctl metadata move or oxbowd --copy-metadata-to" : "",
        h->meta && !h->instance
            ? "If that store is lost, and the cluster has a bucket, run oxbowd --restore-metadata --from-bucket. "
            : "",
        h->dir);
    return OX_FINISH(&h->seq, OX_E_CONFLICT);
}

// The URL of an embedded store depends on how the data directory is spelled.
const char *home_find_successor(const struct home *h)
{
    const char *former = h->record.former_url;
    bool both_embedded =
        metadata_url_kind(former) == METADATA_EMBEDDED && metadata_url_kind(h->configured_url) == METADATA_EMBEDDED;
    return former && (both_embedded || strcmp(former, h->configured_url) == 0) ? h->record.url : NULL;
}

bool home_is_current(const struct home *h)
{
    return h->saved && h->record.url && strcmp(h->record.url, h->url) == 0;
}

// Opening an embedded store creates it, so this cannot wait for home_check.
static ox_step open_compare_kinds(struct ox_seq *s)
{
    struct home *h = home_of(s);
    if (metadata_url_is_shared(h->record.url) && !metadata_url_is_shared(h->url) && !home_find_successor(h))
        return home_refuse(h, "the metadata is not in ZooKeeper or PostgreSQL");
    return OX_FINISH(s, OX_OK);
}

// The session file is about to be overwritten, so what it said is saved first.
static ox_step legacy_database_read(struct ox_seq *s)
{
    struct home *h = home_of(s);
    bool embedded = s->err == OX_OK && h->text.len > 0;
    if (!metadata_url_is_shared(h->url)) {
        if (embedded)
            home_record_fini(&h->record);
        return OX_GOTO(s, open_compare_kinds);
    }
    if (h->record.url || !embedded)
        return OX_GOTO(s, save_begin);
    h->record.url = ox_asprintf("lmdb:%s/metadata", h->dir);
    return home_refuse(h, "the metadata has not been copied");
}

static ox_step legacy_marker_read(struct ox_seq *s)
{
    struct home *h = home_of(s);
    const char *text = ox_str_get(&h->text);
    if (!h->record.url)
        h->record.url = record_take_line(&text);
    return file_load(h, "metadata/data.mdb", legacy_database_read);
}

// The file begins with a string that ends with the URL (session_file.h).
static ox_step legacy_session_read(struct ox_seq *s)
{
    struct home *h = home_of(s);
    const char *url = strstr(ox_str_get(&h->text), " zk:");
    url = url ? url : strrchr(ox_str_get(&h->text), ' '); // a PostgreSQL URL has no space
    h->record.url = url && metadata_url_is_shared(url + 1) ? ox_strdup(url + 1) : NULL;
    return file_load(h, "metadata/copied-to-zookeeper", legacy_marker_read);
}

static ox_step open_loaded(struct ox_seq *s)
{
    struct home *h = home_of(s);
    enum ox_err err = s->err == OX_OK ? home_record_parse(&h->record, ox_str_get(&h->text)) : s->err;
    if (err == OX_E_CORRUPT)
        ox_warn(s->loop->log, "oxbowd.home.damaged", "file=%s/" HOME_FILE " hint=" OX_LOG_Q, h->dir,
                "the other files of the data directory decide which cluster it belongs to, and it is written again");
    if (err == OX_E_NOT_FOUND || err == OX_E_CORRUPT)
        return file_load(h, "zookeeper-session", legacy_session_read);
    h->saved = err == OX_OK;
    if (err == OX_OK)
        return OX_GOTO(s, open_compare_kinds);
    ox_str_addf(h->trouble, "cannot read %s/" HOME_FILE ": %s; check metadataStoreUrl, then empty that file", h->dir,
                ox_err_text(err));
    return OX_FINISH(s, err);
}

static ox_step open_load(struct ox_seq *s)
{
    return file_load(home_of(s), HOME_FILE, open_loaded);
}

void home_open(struct home *h, struct ox_op *op)
{
    home_begin(h, op, open_load);
}

// ---- the check of the metadata

static ox_step home_get(struct home *h, const char *path, ox_step_fn then)
{
    ox_seq_bind(&h->seq, &h->get.op, "home.get");
    ox_meta_get(h->meta, &h->get, path);
    return ox_seq_goto(&h->seq, then, path, OX_STEP_WAIT);
}

const char *home_advice(const struct home *h, enum ox_err err, const char *otherwise)
{
    return err == OX_E_CORRUPT && !h->shared ? "move that directory away, " HOME_METADATA_REMEDY : otherwise;
}

static ox_step check_unreadable(struct ox_seq *s)
{
    struct home *h = home_of(s);
    ox_str_addf(h->trouble, "cannot read %s: %s; %s", h->url, ox_err_text(s->err), home_advice(h, s->err, "start again"));
    return OX_FINISH(s, s->err);
}

static ox_step check_generation_read(struct ox_seq *s)
{
    struct home *h = home_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return check_unreadable(s);
    h->generation = s->err == OX_OK ? generation_range_take(&h->get.value).current : 0;
    h->went_back = h->generation < h->record.generation;
    if (!h->went_back || h->restoring)
        return OX_FINISH(s, OX_OK);
    ox_str_addf(h->trouble,
                "the metadata at %s is older than this broker has seen it (%s/" HOME_FILE "), so it comes from "
                "a backup; " GENERATION_REMEDY,
                h->url, h->dir);
    return OX_FINISH(s, OX_E_CONFLICT);
}

static ox_step check_restored_read(struct ox_seq *s)
{
    struct home *h = home_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return check_unreadable(s);
    h->restored_ms = s->err == OX_OK ? generation_range_take(&h->get.value).current : 0;
    return home_get(h, HOME_GENERATION_PATH, check_generation_read);
}

// The URL alone decides nothing: ZooKeeper's servers can change, and the metadata can be copied.
static ox_step check_instance_read(struct ox_seq *s)
{
    struct home *h = home_of(s);
    const struct home_record *r = &h->record;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return check_unreadable(s);
    if (s->err == OX_OK) {
        h->instance = ox_strndup((const char *)h->get.value.data, h->get.value.len);
        ox_buf_unref(&h->get.value);
    }
    if (h->instance && strcmp(h->instance, MOVE_FENCE_MOVED) == 0) {
        ox_str_adds(h->trouble, "the metadata has moved while this broker was starting; start it again");
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    if (!h->instance && (r->instance || (r->url && strcmp(r->url, h->url) != 0)))
        return home_refuse(h, "the metadata is missing");
    if (r->instance && strcmp(r->instance, h->instance) != 0)
        return home_refuse(h, "the metadata is that of another cluster");
    if (metadata_url_kind(h->url) == METADATA_POSTGRES)
        return home_get(h, GENERATION_RESTORED_PATH, check_restored_read);
    return h->shared ? home_get(h, HOME_GENERATION_PATH, check_generation_read) : OX_FINISH(s, OX_OK);
}

static ox_step check_read_instance(struct ox_seq *s)
{
    return home_get(home_of(s), HOME_INSTANCE_PATH, check_instance_read);
}

void home_check(struct home *h, struct ox_op *op, struct ox_meta *meta, bool restoring)
{
    h->meta = meta;
    h->restoring = restoring;
    home_begin(h, op, check_read_instance);
}

// ---- advancing

// Above every generation that counting can have reached, since the last such leap was no later than now.
static uint64_t home_leap(const struct home *h)
{
    return OX_MAX(ox_wall_ms(h->fs->loop) * HOME_GENERATIONS_PER_MS, OX_MAX(h->record.generation, h->generation) + 1);
}

static ox_step advance_save(struct ox_seq *s)
{
    struct home *h = home_of(s);
    h->saved = h->saved && h->record.generation == h->generation;
    h->record.generation = h->generation;
    return h->saved ? OX_FINISH(s, OX_OK) : OX_GOTO(s, save_begin);
}

static ox_step advance_node_written(struct ox_seq *s)
{
    const struct home *h = home_of(s);
    if (!h->trails)
        return OX_GOTO(s, advance_save);
    return h->saved ? OX_FINISH(s, OX_OK) : OX_GOTO(s, save_begin);
}

// After a lost race, the other broker's generation is as good as a new one.
static enum ox_err advance_change(struct ox_meta_update *u)
{
    struct home *h = CONTAINER_OF(u, struct home, update);
    h->generation = generation_range_parse(u->value).current;
    if (h->generation < h->record.generation && !h->restoring) {
        ox_meta_declare_stale(h->meta, "the metadata has gone back in time: it is older than this broker has seen it");
        return OX_E_CONFLICT;
    }
    if (h->tried)
        return OX_OK;
    h->tried = true;
    h->generation = h->restoring ? home_leap(h) : h->generation + 1;
    return ox_meta_update_put(u, generation_range_encode((struct generation_range){h->generation, h->generation}));
}

static ox_step advance_node(struct ox_seq *s)
{
    struct home *h = home_of(s);
    h->update.attempts_max = h->restoring ? 1 : 0;
    ox_seq_bind(s, &h->update.op, "home.advance");
    ox_meta_update(h->meta, &h->update, HOME_GENERATION_PATH, advance_change);
    return OX_THEN(s, advance_node_written);
}

void home_advance(struct home *h, struct ox_op *op, struct ox_meta *meta, const char *instance, bool restoring)
{
    struct home_record *r = &h->record;
    if (!r->instance || strcmp(r->url, h->url) != 0) {
        ox_free(r->instance);
        ox_free(r->url);
        r->instance = ox_strdup(instance);
        r->url = ox_strdup(h->url);
        h->saved = false;
    }
    if (strcmp(h->url, h->configured_url) != 0 && !home_find_successor(h)) {
        ox_free(r->former_url);
        r->former_url = ox_strdup(h->configured_url);
        h->saved = false;
    }
    h->meta = meta;
    h->restoring = restoring;
    h->tried = false;
    home_begin(h, op, h->shared ? advance_node : advance_save);
}

void home_confirm(struct home *h, struct ox_op *op)
{
    home_begin(h, op, advance_save);
}

void home_set_clusters(struct home *h, const char *names)
{
    h->saved = h->saved && h->record.clusters && strcmp(h->record.clusters, names) == 0;
    ox_free(h->record.clusters);
    h->record.clusters = ox_strdup(names);
}

const char *home_clusters(const struct home *h)
{
    return h->record.clusters;
}

// PostgreSQL's tables record a loss themselves. After a short one, a leap would make the storage look restored too.
void home_distrust(struct home *h, struct ox_op *op)
{
    if (metadata_url_kind(h->url) == METADATA_POSTGRES)
        h->generation = h->record.generation;
    else if (h->shared)
        h->generation = home_leap(h);
    home_begin(h, op, advance_save);
}

void home_fini(struct home *h)
{
    home_record_fini(&h->record);
    ox_str_fini(&h->text);
    ox_free(h->instance);
    h->instance = NULL;
}
