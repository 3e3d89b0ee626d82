// watch_directive.c - follows the stored directive, or puts ours back if that was removed or is older.
#include <string.h>

#include "move/storage/switch/watch_int.h"

static ox_step look_directive_written(struct ox_seq *s);
static ox_step look_directive_read(struct ox_seq *s);
static ox_step look_target(struct ox_seq *s);
static ox_step look_target_entry(struct ox_seq *s);
static ox_step look_target_opened(struct ox_seq *s);

ox_step look_directive(struct ox_seq *s)
{
    return look_read(s, storage_path(look_watch(s)->st, "switch-target"), look_directive_read);
}

// Ours is written over what is there (version, or absent).
static ox_step look_put_back(struct ox_seq *s, int64_t version)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    storage_put(st, s, &w->save, storage_path(st, "switch-target"), storage_directive_text(&st->directive), version);
    return OX_WAIT(s, look_directive_written);
}

static ox_step look_directive_written(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    if (s->err == OX_OK) {
        st->directive.version = w->save.version;
        st->directive.partial = false;
        st->control->restore = false;
    } else if (s->err == OX_E_BAD_VERSION) {
        storage_reread(st); // somebody was quicker: look again
    }
    return OX_GOTO(s, look_ack);
}

static ox_step look_directive_gone(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    if (!st->directive.target)
        return OX_GOTO(s, look_ack);
    if (!st->control->restore && look_alarm(w, &w->deleted_alarm))
        ox_error(st->p.log, "storage.directive.missing", "target=%s epoch=%lld hint=" OX_LOG_Q, st->directive.target,
                 (long long)st->directive.epoch,
                 "switch-target was removed outside Oxbow; it is restored, and the active storage does not change");
    return look_put_back(s, OX_META_ABSENT);
}

// True if the record is an older one than what is followed here. A directive of epoch 0 was derived from the registry
// at start-up, and yields to any that is stored.
static bool look_went_back(const struct ox_storage *st, const struct storage_directive *d)
{
    return st->directive.epoch > 0 && !d->partial && d->epoch <= st->directive.epoch;
}

// What another program wrote without an epoch counts as newer than what is known.
static void look_complete(const struct ox_storage *st, struct storage_directive *d)
{
    if (!d->partial)
        return;
    d->epoch = OX_MAX(d->epoch, st->directive.epoch + 1);
    if (!strncmp(d->switch_id, "epoch-", 6)) {
        ox_free(d->switch_id);
        d->switch_id = ox_asprintf("epoch-%lld", (long long)d->epoch);
    }
    if (!d->previous)
        d->previous = ox_strdup(storage_active(st));
}

static ox_step look_directive_new(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    if (look_went_back(st, &w->next)) {
        if (look_alarm(w, &w->stale_alarm))
            ox_error(st->p.log, "storage.directive.stale", "found=%s epoch=%lld here=%s epoch_here=%lld hint=" OX_LOG_Q,
                     w->next.target, (long long)w->next.epoch, st->directive.target, (long long)st->directive.epoch,
                     "switch-target was reverted outside Oxbow; it is restored, and the active storage does "
                     "not change");
        return look_put_back(s, w->next.version);
    }
    if (!st->activated) { // the record that was read before is older than this one
        storage_reread(st);
        return OX_GOTO(s, look_ack);
    }
    look_complete(st, &w->next);
    return OX_GOTO(s, look_target);
}

static ox_step look_directive_read(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    if (s->err == OX_E_NOT_FOUND)
        return look_directive_gone(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    w->deleted_alarm = false;
    enum ox_err err = storage_directive_read(w->get.value, w->get.stat.version, &w->next);
    ox_buf_unref(&w->get.value);
    if (err != OX_OK) {
        if (look_alarm(w, &w->corrupt_alarm))
            ox_error(st->p.log, "storage.directive.corrupt", "root=%s version=%lld hint=" OX_LOG_Q, st->p.config.root,
                     (long long)w->get.stat.version, "switch-target cannot be parsed; the active storage does not change");
        return st->directive.target ? look_put_back(s, w->get.stat.version) : OX_GOTO(s, look_ack);
    }
    w->corrupt_alarm = false;
    const struct storage_directive *d = &st->directive;
    bool same = d->target && !w->next.partial && !strcmp(d->switch_id, w->next.switch_id) &&
                d->epoch == w->next.epoch && !strcmp(d->target, w->next.target);
    if (same) {
        st->directive.version = w->next.version;
        st->control->restore = w->stale_alarm = false;
        return OX_GOTO(s, look_ack);
    }
    if (d->target && d->partial && w->next.version == d->version)
        return look_put_back(s, d->version); // what start-up read: written again with its epoch
    return look_directive_new(s);
}

// ---- its target -----------------------------------------------------------------------------------------------------

static ox_step look_follow_failed(struct ox_seq *s, const char *why)
{
    struct storage_watch *w = look_watch(s);
    if (look_alarm(w, &w->follow_alarm))
        ox_error(w->st->p.log, "storage.follow.failed", "target=%s epoch=%lld reason=" OX_LOG_Q, w->next.target,
                 (long long)w->next.epoch, why);
    return OX_GOTO(s, look_ack);
}

static ox_step look_adopt(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    w->follow_alarm = false;
    storage_adopt(st, &w->next);
    if (st->directive.partial)
        return look_put_back(s, st->directive.version);
    return OX_GOTO(s, look_ack);
}

static ox_step look_target_open(struct ox_seq *s, const struct storage_place *p)
{
    struct storage_watch *w = look_watch(s);
    ox_seq_bind(s, &w->opening.op, "storage.watch.open");
    storage_opening_start(&w->st->p, &w->opening, p->name, p->uri, p->identity);
    return OX_WAIT(s, look_target_opened);
}

static ox_step look_target(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    const struct storage_place *p = storage_place_find(st, w->next.target);
    if (st->busy) { // a verb of ours is at work; it kicks when it is over
        return OX_GOTO(s, look_ack);
    }
    if (!p)
        return look_read(s, storage_path(st, "%s", w->next.target), look_target_entry);
    return ox_router_place(st->p.router, p->index) ? look_adopt(s) : look_target_open(s, p);
}

static ox_step look_target_entry(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct storage_entry entry;
    if (s->err != OX_OK)
        return look_follow_failed(s, s->err == OX_E_NOT_FOUND ? "it is not registered" : ox_err_text(s->err));
    enum ox_err err = storage_entry_read(w->get.value, &entry);
    ox_buf_unref(&w->get.value);
    if (err != OX_OK)
        return look_follow_failed(s, "its registration cannot be parsed");
    const struct storage_place *known = storage_place_find(w->st, w->next.target);
    if (known)
        storage_entry_fini(&entry);
    return look_target_open(s, known ? known : look_learn(w->st, w->next.target, &entry, w->get.stat.version));
}

static ox_step look_target_opened(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    if (s->err != OX_OK)
        return look_follow_failed(s, ox_str_get(&w->opening.why));
    return look_attach(s, w->next.target, look_adopt);
}

// ---- following ------------------------------------------------------------------------------------------------------

void storage_adopt(struct ox_storage *st, const struct storage_directive *d)
{
    const struct storage_place *p = storage_place_find(st, d->target);
    OX_ASSERT(p && ox_router_place(st->p.router, p->index));
    storage_directive_copy(&st->directive, d);
    st->superseded = st->control->stages.seq.active && st->control->stages.epoch != d->epoch;
    ox_router_activate(st->p.router, p->index);
    OX_CRASHPOINT(st->p.loop, "switch.after_activate");
    st->state = STORAGE_RUNNING;
    st->move_data = false;
    st->started_ms = d->ts_ms ? d->ts_ms : ox_wall_ms(st->p.loop);
    st->finished_ms = 0;
    st->header_version = -1;
    st->writes = st->metadata = st->schemas = st->data = (struct storage_progress){0};
    st->control->swapped = false;
    st->control->guarded = st->control->elsewhere = -1;
    storage_failures_clear(st);
    storage_refresh(st);
    ox_info(st->p.log, "storage.switched", "active=%s epoch=%lld switch=%s previous=%s origin=%s", d->target,
            (long long)d->epoch, d->switch_id, d->previous ? d->previous : "-", d->origin ? d->origin : "-");
    ox_ml_follow(st->factory);
    OX_CRASHPOINT(st->p.loop, "switch.after_follow");
    storage_reread(st);
    storage_orchestrate(st);
}
