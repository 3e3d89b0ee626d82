// watch_ack.c - acknowledges this broker's epoch, and notes which other brokers have.
#include "move/storage/switch/watch_int.h"

static ox_step look_ack_written(struct ox_seq *s);
static ox_step look_ack_old(struct ox_seq *s);
static ox_step look_brokers_asked(struct ox_seq *s);

static char *look_ack_path(const struct ox_storage *st, int64_t epoch)
{
    return storage_path(st, "acks/%lld/%s", (long long)epoch, st->p.config.broker);
}

static enum ox_err look_ack_change(struct ox_meta_update *u)
{
    struct storage_watch *w = CONTAINER_OF(u, struct storage_watch, ack);
    w->ack_read = true;
    if (!u->exists)
        return ox_meta_update_put(u, ox_buf_empty());
    bool ours = u->stat.ephemeral_session == w->st->p.meta->session_id;
    return ours ? OX_OK : ox_meta_update_delete(u); // of a former session of this broker
}

ox_step look_ack(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    if (!st->activated || !st->watching)
        return OX_GOTO(s, look_names);
    w->acking = st->directive.epoch;
    w->ack_read = false;
    w->ack.flags = OX_META_EPHEMERAL;
    OX_CLEANUP(ox_free_ptr)
    char *path = look_ack_path(st, w->acking);
    ox_seq_bind(s, &w->ack.op, "storage.watch.ack");
    ox_meta_update(st->p.meta, &w->ack, path, look_ack_change);
    return OX_WAIT(s, look_ack_written);
}

static ox_step look_ack_written(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct ox_storage *st = w->st;
    int64_t old = w->acked;
    if (s->err == OX_E_UNKNOWN_OUTCOME)
        storage_reread(st);
    if (s->err != OX_OK)
        return w->ack_read ? OX_GOTO(s, look_names) : OX_FINISH(s, s->err);
    if (w->ack.written && w->ack.exists) // the node has been deleted
        return OX_GOTO(s, look_ack);
    w->acked = w->acking;
    if (!w->ack.written)
        return OX_GOTO(s, look_names);
    OX_CRASHPOINT(s->loop, "switch.after_ack");
    if (old < 0 || old == w->acked)
        return OX_GOTO(s, look_names);
    w->acked_before = old;
    storage_remove(st, s, &w->del, look_ack_path(st, old)); // that of the epoch before is not needed any more
    return OX_WAIT(s, look_ack_old);
}

// The epoch's node stays while other brokers' nodes are in it.
static ox_step look_ack_old(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    storage_remove(w->st, s, &w->del, storage_path(w->st, "acks/%lld", (long long)w->acked_before));
    return OX_WAIT(s, look_names);
}

// ---- who follows ----------------------------------------------------------------------------------------------------

ox_step look_brokers(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    if (!w->st->watching || !w->st->activated)
        return OX_FINISH(s, OX_OK);
    w->asked = w->st->directive.epoch;
    ox_seq_bind(s, &w->brokers.op, "storage.watch.brokers");
    storage_brokers_ask(w->st, &w->brokers);
    return OX_WAIT(s, look_brokers_asked);
}

static ox_step look_brokers_asked(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    if (s->err == OX_OK && w->asked == w->st->directive.epoch)
        storage_brokers_note(w->st, &w->brokers);
    storage_brokers_fini(&w->brokers);
    if (s->err != OX_OK || !w->st->watching || !w->st->peers)
        return OX_FINISH(s, s->err);
    return OX_GOTO(s, look_copy_reads);
}
