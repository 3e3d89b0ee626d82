// watch_header.c - takes over the state of the switch, because another broker may lead its stages.
#include <string.h>

#include "move/storage/switch/watch_int.h"

static ox_step look_header_read(struct ox_seq *s);

static ox_step look_throttle_read(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    if (s->err == OX_OK && !w->st->directive.switch_id)
        storage_throttle_load(w->st, &w->get.value);
    else if (s->err == OX_OK)
        ox_buf_unref(&w->get.value);
    return OX_GOTO(s, look_brokers);
}

ox_step look_header(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    if (w->st->watching && st->peers && !st->directive.switch_id) // this broker may be the one that makes the first switch
        return look_read(s, storage_path(st, "throttle"), look_throttle_read);
    if (!w->st->watching || !st->directive.switch_id || st->control->saver.seq.active)
        return OX_GOTO(s, look_brokers);
    char *path = storage_path(st, "orchestrator/%s/header", st->directive.switch_id);
    if (st->peers && w->header_epoch != st->directive.epoch) {
        w->header_epoch = st->directive.epoch;
        storage_trigger_start(st, &w->header, ox_strdup(path), storage_reread);
    }
    return look_read(s, path, look_header_read);
}

// True if another broker has run the stages and this one has not read its failures yet.
static bool look_lacks_failures(const struct ox_storage *st)
{
    return st->state == STORAGE_DONE_WITH_FAILURES && ox_list_empty(&st->failures);
}

static ox_step look_failures_read(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    if (s->err != OX_OK)
        return OX_GOTO(s, look_brokers);
    if (look_lacks_failures(w->st) && storage_failures_read(w->get.value, &w->st->failures) != OX_OK)
        storage_failures_clear(w->st);
    ox_buf_unref(&w->get.value);
    return OX_GOTO(s, look_brokers);
}

static ox_step look_header_read(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    struct storage_header h;
    if (s->err == OX_E_NOT_FOUND && st->header_version >= 0 && w->st->watching)
        storage_header_save(st); // removed by hand
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, look_brokers) : OX_FINISH(s, s->err);
    bool newer = !st->control->saver.seq.active && w->get.stat.version > st->header_version &&
                 storage_header_read(w->get.value, &h) == OX_OK;
    ox_buf_unref(&w->get.value);
    if (newer && !strcmp(h.switch_id, st->directive.switch_id)) {
        storage_header_take(st, &h);
        st->header_version = w->get.stat.version;
        storage_failures_clear(st);
        ox_ml_follow_pause(st->factory, st->state == STORAGE_PAUSED);
        storage_orchestrate(st);
    }
    if (newer)
        storage_header_fini(&h);
    if (!look_lacks_failures(st))
        return OX_GOTO(s, look_brokers);
    return look_read(s, storage_path(st, "orchestrator/%s/failures", st->directive.switch_id), look_failures_read);
}
