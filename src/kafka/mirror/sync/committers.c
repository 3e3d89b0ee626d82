// committers.c - compares the offsets of two runs. A reading is named "RUN TOPIC PARTITION GROUP", and its text is the
// offset, or empty if the group had members. "RUN TOPIC" says that a group without a reading had no offset.
#include "kafka/mirror/sync/committers.h"

#include <string.h>

#define COMMITTERS_MAX 1000u

void committers_compare(const struct ox_mirror_sync *sync, struct group_offsets *offsets, struct ox_map *readings)
{
    const struct ox_map *earlier = &sync->status->readings;
    for (struct group_offset *o = offsets->items; o < offsets->items + offsets->count; o++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str name = {0}, text = {0};
        ox_str_addf(&name, "%lld %s", (long long)o->run, o->topic);
        bool complete = notes_last(earlier, name.data) != NULL;
        ox_str_addf(&name, " %d %s", o->partition, o->group);
        if (!o->active)
            ox_str_addf(&text, "%lld", (long long)o->offset);
        const char *before = notes_last(earlier, name.data);
        o->changed = !o->active && (before ? *before && strcmp(before, ox_str_get(&text)) != 0 : complete);
        notes_add(readings, name.data, ox_str_get(&text));
    }
}

// A relayed commit shows that the consumer has moved, unless this run has found a direct one in another partition.
void committers_note(const struct ox_mirror_sync *sync, const struct imported_offset *o, int64_t at_ms)
{
    struct ox_map *all = &sync->status->committers;
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_asprintf("%s %s", o->topic->name, o->group), *time = ox_asprintf("%lld", (long long)at_ms);
    const char *last = notes_last(all, name);
    if (!last || strcmp(last, time) != 0)
        notes_remove(all, name);
    if (o->unrelayed)
        notes_add(all, name, time);
    if (ox_map_count(all) > COMMITTERS_MAX)
        notes_remove(all, NOTE_OF(ox_map_first(all))->name);
}

void committers_end_run(const struct ox_mirror_sync *sync, struct ox_map *readings, bool complete)
{
    OX_MAP_EACH_OF(&sync->topics, const struct ox_mirror_sync_topic, node, t) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("%lld %s", (long long)t->run, t->name);
        if (complete)
            notes_add(readings, name, "");
    }
    notes_move(&sync->status->readings, readings);
}
