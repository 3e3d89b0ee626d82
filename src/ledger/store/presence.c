// presence.c - notices that segment files were removed while the store runs.
//
// An open file can still be read and written after its name is gone, so neither tells that its data ends with the process.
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

void presence_lost(struct store *s, const char *path)
{
    if (!s->vanished)
        ox_error(s->log, "store.vanished", "place=%s path=" OX_LOG_Q " hint=" OX_LOG_Q, s->place.name, path,
                 "it was removed or renamed while the broker was running; switch to another bookie cluster and run "
                 "move-data before you stop the broker, which can still read the files that it has open");
    s->vanished = true;
    journal_fail(s, OX_E_NOT_FOUND);
}

bool presence_note_absent(struct store *s, const struct segment *seg)
{
    if (!segment_is_written(seg))
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *path = segment_file_path(s, seg);
    presence_lost(s, path);
    return true;
}

enum ox_err presence_check(struct store *s, enum ox_err list_err, const struct ox_dirlist *files, uint64_t begun)
{
    if (list_err == OX_E_NOT_FOUND)
        presence_lost(s, s->dir);
    for (size_t i = 0; list_err == OX_OK && !s->vanished && i < s->seg_count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *path = segment_file_path(s, s->segs[i]);
        bool listed = files->count > 0 &&
                      bsearch(strrchr(path, '/') + 1, files->items, files->count, sizeof *files->items, dirent_compare);
        if (!listed && segment_is_written(s->segs[i]) && s->segs[i]->begun <= begun)
            presence_lost(s, path);
    }
    return s->vanished ? OX_E_PLACE_FAILED : list_err;
}
