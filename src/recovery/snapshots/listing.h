// listing.h - the keys of snapshots, and which of them are kept. No I/O.
//
//     s/NAME/part-00000   and so on; see format.h
//     s/NAME/manifest
//
// NAME is NUMBER-TIME-RANDOM, with 10 and 13 decimal and 16 hexadecimal digits. The number is one more than the highest
// that its writer has listed, so the order does not depend on clocks. TIME is when the writer began, in ms since 1970.
#ifndef OX_RECOVERY_SNAPSHOTS_LISTING_H
#define OX_RECOVERY_SNAPSHOTS_LISTING_H

#include <stdint.h>

#include "base/kv.h"

#define SNAPSHOT_NAME_BYTES 42u
#define SNAPSHOT_MANIFEST_KEY "%s/manifest"
#define SNAPSHOT_PART_KEY "%s/part-%05zu"
#define SNAPSHOT_TAKE_MS_MAX (UINT64_C(3600) * 1000) // a writer gives up after this time

struct snapshot_info {
    char name[SNAPSHOT_NAME_BYTES];
    uint64_t number, taken_ms;
    uint64_t bytes; // of its objects
    size_t parts;
    bool is_complete; // it has a manifest
};

// Newest first. Zeroed memory is an empty list.
struct snapshot_list {
    struct snapshot_info *items;
    size_t count, cap;
};
// Adds an object, whose key is given without "s/". It ignores keys of any other form.
void snapshot_list_add(struct snapshot_list *list, const char *key, uint64_t bytes);
// Frees the items; the list is then empty.
void snapshot_list_fini(struct snapshot_list *list);
// The newest complete snapshot that is older than `than`, which may be NULL. NULL if there is none.
const struct snapshot_info *snapshot_list_find_complete(const struct snapshot_list *list, const struct snapshot_info *than);
// The snapshot of a name, or NULL.
const struct snapshot_info *snapshot_list_find(const struct snapshot_list *list, const char *name);
// The name for the next snapshot.
struct snapshot_info snapshot_list_next(const struct snapshot_list *list, uint64_t now_ms, uint64_t random);

// Adds the keys that the writer of `own` may delete to `manifests` and `parts`. `own` must be complete, and `keys` are
// those of the list. The newest three snapshots stay. So does the last one of each of two earlier hours, and of each of
// two earlier days, so that a burst of changes cannot replace them all. An unfinished one stays while it may be in work.
void snapshot_list_prune(const struct snapshot_list *list, const struct snapshot_info *own, const struct ox_kv *keys,
                         struct ox_kv *manifests, struct ox_kv *parts);

#endif
