// presence.c - notices that the store's files were removed or replaced while it runs.
//
// An open file can still be read and written after its name is gone, so neither tells that its data ends with the process.
// The invariant: the path of each open segment and of the table names the file that is open, by device and inode. The
// journal checks its segment after each write (OX_OPEN_IN_PLACE), before it acknowledges, and a listing checks all files.
// A probe checks a segment before it is closed, and the table whenever the free space is measured by the timer.
#include <stdlib.h>
#include <string.h>

#include "ledger/store/store_int.h"

static int dirent_compare(const void *name, const void *item)
{
    return strcmp(name, ((const struct ox_dirent *)item)->name);
}

static bool segment_is_written(const struct segment *seg)
{
    return !seg->missing && seg->state != SEGMENT_READY && seg->state != SEGMENT_FREEING;
}

static bool table_has_file(const struct store *s)
{
    return !ox_file_id_equal(s->table_id, (struct ox_file_id){0});
}

static char *table_file_path(const struct store *s)
{
    return ox_asprintf("%s/" STORE_TABLE_FILE, s->dir);
}

static void presence_note(struct store *s, const char *path)
{
    if (s->vanished)
        return;
    s->vanished = ox_strdup(path);
    ox_error(s->log, "store.vanished", "place=%s path=" OX_LOG_Q " hint=" OX_LOG_Q, s->place.name, path,
             "it was removed or replaced while the broker was running; switch to another storage and run "
             "move-data before you stop the broker, which can still read the files that it has open");
}

void presence_lost(struct store *s, const char *path)
{
    presence_note(s, path);
    journal_fail(s, OX_E_NOT_FOUND);
}

void presence_note_segment(struct store *s, const struct segment *seg)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = segment_file_path(s, seg);
    presence_note(s, path);
}

bool presence_note_absent(struct store *s, const struct segment *seg)
{
    if (!segment_is_written(seg))
        return false;
    presence_note_segment(s, seg);
    journal_fail(s, OX_E_NOT_FOUND);
    return true;
}

// ---- all files

// `id` is NULL for a file that is not open. Any file of that name will do, because it is the one that a read will open.
static void presence_expect(struct store *s, const struct ox_dirlist *files, char *give_path, const struct ox_file_id *id)
{
    const char *name = strrchr(give_path, '/') + 1;
    const struct ox_dirent *found =
        files->count > 0 ? bsearch(name, files->items, files->count, sizeof *files->items, dirent_compare) : NULL;
    if (!found || (id && !ox_file_id_equal(found->id, *id)))
        presence_lost(s, give_path);
    ox_free(give_path);
}

enum ox_err presence_check(struct store *s, enum ox_err list_err, const struct ox_dirlist *files, uint64_t begun)
{
    if (list_err == OX_E_NOT_FOUND)
        presence_lost(s, s->dir);
    for (size_t i = 0; list_err == OX_OK && !s->vanished && i < s->seg_count; i++) {
        const struct segment *seg = s->segs[i];
        if (segment_is_written(seg) && seg->begun <= begun)
            presence_expect(s, files, segment_file_path(s, seg), seg->file ? &seg->file->id : NULL);
    }
    if (list_err == OX_OK && table_has_file(s))
        presence_expect(s, files, table_file_path(s), &s->table_id);
    return s->vanished ? OX_E_PLACE_FAILED : list_err;
}

// ---- one file

// Opens a path a second time, to see which file it names.
struct probe {
    struct ox_op op;
    struct store *store;
    char *path;
    struct ox_file_id expected;
    struct segment *seg; // pinned, to be closed; NULL for the table
    struct ox_file *file;
};

static void probe_close_segment(struct store *s, struct segment *seg)
{
    if (seg->pins == 1)
        segment_close_file(s, seg);
    else if (!s->closing)
        segment_limit_files(s); // a read has come meanwhile
}

static void probe_done(struct ox_op *op)
{
    struct probe *p = CONTAINER_OF(op, struct probe, op);
    struct store *s = p->store;
    bool gone = op->err == OX_E_NOT_FOUND || (op->err == OX_OK && !ox_file_id_equal(p->file->id, p->expected));
    if (op->err == OX_OK)
        ox_file_close(p->file);
    if (gone)
        presence_lost(s, p->path);
    else if (p->seg)
        probe_close_segment(s, p->seg); // also after an error, which may be a lack of descriptors
    if (p->seg)
        segment_unpin(s, p->seg);
    ox_free(p->path);
    ox_free(p);
    s->probes--;
    store_woken(s);
}

static void probe_start(struct store *s, char *give_path, struct ox_file_id expected, struct segment *seg)
{
    struct probe *p = ox_malloc(sizeof *p);
    *p = (struct probe){.store = s, .path = give_path, .expected = expected, .seg = seg};
    s->probes++;
    ox_op_init(&p->op, s->loop, probe_done, "probe file");
    ox_file_open(s->fs, &p->op, OX_LANE_POOL, p->path, OX_OPEN_READ, &p->file, NULL);
}

void presence_probe_table(struct store *s)
{
    if (table_has_file(s) && !s->vanished)
        probe_start(s, table_file_path(s), s->table_id, NULL);
}

void presence_probe_and_close(struct store *s, struct segment *seg)
{
    segment_pin(s, seg);
    probe_start(s, segment_file_path(s, seg), seg->file->id, seg);
}
