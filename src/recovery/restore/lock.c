// lock.c - the lock is an ephemeral node.
#include "recovery/restore/lock.h"

#define LOCK_PATH "/oxbow/restoring"
#define LOCK_YIELD_NS OX_SEC

static ox_step lock_try(struct ox_seq *s);

static void lock_wake(struct restore_lock *l)
{
    l->changed = true;
    ox_seq_wake(&l->seq, OX_OK);
}

static void lock_node_changed(struct ox_meta_watch *w, enum ox_meta_event event)
{
    (void)event;
    lock_wake(CONTAINER_OF(w, struct restore_lock, watch));
}

static void lock_session_changed(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    struct restore_lock *l = CONTAINER_OF(listener, struct restore_lock, listener);
    if (state == OX_META_EXPIRED)
        ox_meta_declare_stale(l->meta, "the restore's metadata session has expired, so its plan may be out of date");
    lock_wake(l);
}

// The value differs between sessions, so that a write whose answer was lost is not mistaken for another session's.
static enum ox_err lock_create(struct ox_meta_update *u)
{
    const struct ox_meta *meta = CONTAINER_OF(u, struct restore_lock, update)->meta;
    if (u->exists)
        return u->stat.ephemeral_session == meta->session_id ? OX_OK : OX_E_LOCKED;
    return ox_meta_update_put(u, ox_buf_copy(&meta->session_id, sizeof meta->session_id));
}

static ox_step lock_yield(struct ox_seq *s)
{
    const struct restore_lock *l = CONTAINER_OF(s, struct restore_lock, seq);
    return l->yields && !l->canceled ? OX_SLEEP(s, LOCK_YIELD_NS, lock_try) : OX_GOTO(s, lock_try);
}

static ox_step lock_tried(struct ox_seq *s)
{
    const struct restore_lock *l = CONTAINER_OF(s, struct restore_lock, seq);
    if (s->err != OX_E_LOCKED)
        return OX_FINISH(s, s->err);
    ox_warn(s->loop->log, "oxbowd.restore.waiting", "hint=" OX_LOG_Q, "another process is checking or restoring the metadata");
    return OX_SLEEP(s, l->changed ? 0 : OX_FOREVER, lock_yield);
}

static ox_step lock_try(struct ox_seq *s)
{
    struct restore_lock *l = CONTAINER_OF(s, struct restore_lock, seq);
    if (l->canceled)
        return OX_FINISH(s, OX_E_CANCELED);
    l->changed = false;
    l->update.flags = OX_META_EPHEMERAL;
    ox_seq_bind(s, &l->update.op, "restore.lock");
    ox_meta_update(l->meta, &l->update, LOCK_PATH, lock_create);
    return OX_WAIT(s, lock_tried);
}

void restore_lock_take(struct restore_lock *l, struct ox_op *op, struct ox_meta *meta)
{
    l->meta = meta;
    l->watch.fired = lock_node_changed;
    l->listener.session = lock_session_changed;
    ox_meta_watch(meta, &l->watch, LOCK_PATH);
    ox_meta_listen(meta, &l->listener);
    ox_seq_start_op(&l->seq, meta->loop, op, "oxbowd.restore.lock", lock_try, NULL);
}

void restore_lock_cancel(struct restore_lock *l)
{
    l->canceled = true;
    lock_wake(l);
}

void restore_lock_fini(struct restore_lock *l)
{
    if (!l->meta)
        return;
    ox_meta_unwatch(&l->watch);
    ox_meta_unlisten(l->meta, &l->listener);
    l->meta = NULL;
}
