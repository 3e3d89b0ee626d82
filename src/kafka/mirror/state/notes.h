// notes.h - a map from names to lists of texts, such as the errors of each topic. A zeroed struct ox_map is empty.
//
// Where a comment calls a struct ox_map "a set of names", it is such a map whose texts are not used.
#ifndef KAFKA_MIRROR_STATE_NOTES_H
#define KAFKA_MIRROR_STATE_NOTES_H

#include "base/encoding/json.h"
#include "base/map.h"
#include "base/mem.h"

// All members are read-only.
struct note {
    struct ox_map_node node;
    char *name;
    char **texts; // oldest first
    size_t count, cap;
};
#define NOTE_OF(n) CONTAINER_OF(n, struct note, node)

// Adds a text under a name, unless it repeats the last one. Both are copied.
void notes_add(struct ox_map *notes, const char *name, const char *text);
// The texts of a name. Their count is 0 if it has none.
const struct note *notes_get(const struct ox_map *notes, const char *name);
// The last text of a name, or NULL.
const char *notes_last(const struct ox_map *notes, const char *name);
// Replaces the notes of `to` by those of `from`, which is left empty.
void notes_move(struct ox_map *to, struct ox_map *from);
// The names alone, as an array.
json_t *notes_encode_names(const struct ox_map *notes);
// Removes the texts of a name, if it has any.
void notes_remove(struct ox_map *notes, const char *name);
// Frees all notes.
void notes_fini(struct ox_map *notes);

#endif
