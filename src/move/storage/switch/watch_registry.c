// watch_registry.c - learns of places that other brokers have registered or unregistered, and repairs statuses.
#include <string.h>

#include "move/storage/switch/watch_int.h"

static ox_step look_names_read(struct ox_seq *s);
static ox_step look_entry(struct ox_seq *s);
static ox_step look_entry_read(struct ox_seq *s);
static ox_step look_entry_written(struct ox_seq *s);

struct storage_place *look_learn(struct ox_storage *st, const char *name, struct storage_entry *take_entry, int64_t version)
{
    struct storage_place *p = storage_place_new(st, name, NULL, "");
    storage_place_take(p, take_entry, version);
    p->index = ox_router_reserve(st->p.router, name, OX_E_PLACE_CLOSED);
    st->reopen_ns = 0;
    storage_refresh(st);
    return p;
}

ox_step look_names(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    if (!look_may_touch(w) || !w->st->activated)
        return OX_GOTO(s, look_header);
    storage_list(w->st, s, &w->entries, ox_strdup(w->st->p.config.root));
    return OX_THEN(s, look_names_read);
}

// A place that is known here and no longer listed is checked too: another broker may have unregistered it.
static void look_add_unlisted(struct storage_watch *w)
{
    OX_MAP_EACH_OF(&w->st->places, const struct storage_place, by_name, p) {
        size_t i = 0;
        while (i < w->entries.count && strcmp(w->entries.names[i], p->name) != 0)
            i++;
        if (i < w->entries.count)
            continue;
        w->entries.names = ox_realloc(w->entries.names, w->entries.count + 1, sizeof *w->entries.names);
        w->entries.names[w->entries.count++] = ox_strdup(p->name);
    }
}

static ox_step look_names_read(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    w->entry_at = 0;
    if (w->st->peers)
        look_add_unlisted(w);
    return OX_GOTO(s, look_entry);
}

static ox_step look_entry(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    const char *why;
    while (w->entry_at < w->entries.count && !storage_name_valid(w->entries.names[w->entry_at], &why))
        w->entry_at++;
    if (w->entry_at == w->entries.count || !look_may_touch(w)) {
        w->place_at = 0;
        return OX_GOTO(s, look_closed);
    }
    return look_read(s, storage_path(w->st, "%s", w->entries.names[w->entry_at]), look_entry_read);
}

static ox_step look_repair(struct ox_seq *s, struct storage_place *p)
{
    struct storage_watch *w = look_watch(s);
    const char *status = storage_status(w->st, p);
    bool moved = w->moved && !strcmp(p->name, w->st->bootstrap);
    if (p->status && !strcmp(p->status, status) && !moved)
        return OX_GOTO(s, look_entry);
    ox_info(w->st->p.log, "storage.status", "place=%s from=%s to=%s", p->name, p->status ? p->status : "-", status);
    ox_free(p->status);
    p->status = ox_strdup(status);
    w->moved = w->moved && !moved;
    storage_put(w->st, s, &w->save, storage_path(w->st, "%s", p->name), storage_entry_text(p), p->version);
    return OX_WAIT(s, look_entry_written);
}

static ox_step look_unregistered_closed(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct storage_place *p = storage_place_find(w->st, w->entries.names[w->entry_at - 1]);
    if (p && look_may_touch(w) && !ox_router_place(w->st->p.router, p->index)) {
        ox_info(w->st->p.log, "storage.unregistered_elsewhere", "place=%s", p->name);
        ox_router_forget(w->st->p.router, p->index);
        storage_place_free(w->st, p);
        w->entry_at--; // the name may belong to another bookie cluster by now
    }
    return OX_GOTO(s, look_entry);
}

static ox_step look_unregistered(struct ox_seq *s, const struct storage_place *p)
{
    struct storage_watch *w = look_watch(s);
    if (!p || !w->st->peers || !look_may_touch(w) || storage_is_home(w->st, p->index))
        return OX_GOTO(s, look_entry);
    ox_seq_bind(s, &w->close, "storage.watch.unregistered");
    ox_router_detach(w->st->p.router, &w->close, p->index, OX_E_PLACE_CLOSED);
    return OX_WAIT(s, look_unregistered_closed);
}

// The view is repaired; whoever wins a race for it, it is looked at again.
static ox_step look_entry_read(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    const char *name = w->entries.names[w->entry_at++];
    struct storage_place *p = storage_place_find(st, name);
    struct storage_entry entry;
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? look_unregistered(s, p) : OX_FINISH(s, s->err);
    bool good = look_may_touch(w) && storage_entry_read(w->get.value, &entry) == OX_OK;
    ox_buf_unref(&w->get.value);
    if (!good)
        return OX_GOTO(s, look_entry);
    if (p && st->peers && entry.identity && *p->identity && strcmp(entry.identity, p->identity) != 0) {
        storage_entry_fini(&entry);
        return look_unregistered(s, p);
    }
    bool moved_here = w->moved && !strcmp(name, st->bootstrap); // and not recorded yet
    if (p && !moved_here && w->get.stat.version > p->version && entry.uri && storage_place_may_move(p, entry.uri))
        storage_place_move(st, p, entry.uri);
    if (p)
        storage_place_take(p, &entry, w->get.stat.version);
    else
        p = look_learn(st, name, &entry, w->get.stat.version);
    return look_repair(s, p);
}

static ox_step look_entry_written(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct storage_place *p = storage_place_find(w->st, w->entries.names[w->entry_at - 1]);
    if (s->err == OX_OK && p)
        p->version = w->save.version;
    return OX_GOTO(s, look_entry);
}
