// topic_close.c - closing and deleting a topic: drain appends, close the features, then close or delete the log.
#include "base/mem.h"
#include "broker/core/lifecycle_int.h"

static struct topic_impl *close_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct topic_impl, seq);
}

static ox_step close_log_closed(struct ox_seq *s)
{
    return OX_FINISH(s, close_of(s)->close_err ? close_of(s)->close_err : s->err);
}

static ox_step close_log(struct topic_impl *impl)
{
    struct ox_mledger *ml = impl->emptied ? impl->emptied : impl->topic->ml;
    if (!ml)
        return OX_FINISH(&impl->seq, impl->close_err);
    impl->topic->ml = NULL;
    bool delete = impl->topic->state == OX_TOPIC_DELETING && !impl->close_err;
    ox_seq_bind(&impl->seq, &impl->op, delete ? "mledger.delete" : "mledger.close");
    if (delete)
        ox_mledger_delete(ml, &impl->op);
    else
        ox_mledger_close(ml, &impl->op);
    return OX_WAIT(&impl->seq, close_log_closed);
}

static ox_step close_purge(struct ox_seq *s)
{
    struct topic_impl *impl = close_of(s);
    impl->close_err = s->err;
    return !s->err && hooks_wait(impl, HOOK(purge)) ? OX_WAIT(s, close_purge) : close_log(impl);
}

static ox_step close_set_aside(struct ox_seq *s)
{
    return !s->err && hooks_wait(close_of(s), HOOK(set_aside)) ? OX_WAIT(s, close_set_aside) : OX_GOTO(s, close_purge);
}

// A close that has failed leaves the log as a crash would, so only the loss of its ownership keeps it from the trash.
static ox_step close_kept_closed(struct ox_seq *s)
{
    if (ox_err_class(s->err) != OX_CLASS_FENCED)
        s->err = OX_OK;
    return OX_GOTO(s, close_set_aside);
}

static ox_step close_kept(struct topic_impl *impl)
{
    struct ox_mledger *ml = impl->topic->ml;
    impl->topic->ml = NULL;
    ox_seq_bind(&impl->seq, &impl->op, "mledger.close");
    ox_mledger_close(ml, &impl->op);
    return OX_WAIT(&impl->seq, close_kept_closed);
}

// No message may outlive its schema or its policies, and no new topic may inherit them. They are therefore purged after
// the messages, and before the node that makes the topic exist.
static ox_step close_delete(struct ox_seq *s)
{
    struct topic_impl *impl = close_of(s);
    if (!s->err && hooks_wait(impl, HOOK(delete)))
        return OX_WAIT(s, close_delete);
    if (s->err || !impl->topic->ml)
        return OX_GOTO(s, close_purge);
    if (impl->topic->is_kept)
        return close_kept(impl);
    impl->emptied = impl->topic->ml;
    impl->emptied->delete_purpose = impl->topic->delete_purpose;
    impl->topic->ml = NULL;
    ox_seq_bind(s, &impl->op, "mledger.empty");
    ox_mledger_empty(impl->emptied, &impl->op);
    return OX_THEN(s, close_purge);
}

static ox_step close_keep(struct ox_seq *s)
{
    struct topic_impl *impl = close_of(s);
    bool may_keep = !s->err && impl->topic->deleter && impl->topic->ml;
    return may_keep && hooks_wait(impl, HOOK(keep)) ? OX_WAIT(s, close_keep) : OX_GOTO(s, close_delete);
}

static ox_step close_features(struct ox_seq *s)
{
    struct topic_impl *impl = close_of(s);
    struct ox_topic *t = impl->topic;
    if (s->err)
        ox_warn(t->shard->log, "topic.close.hook.failed", "topic=%s error=%s", t->name.full, ox_err_name(s->err));
    if (hooks_wait(impl, HOOK(close)))
        return OX_WAIT(s, close_features);
    s->err = OX_OK;
    return t->state == OX_TOPIC_DELETING ? OX_GOTO(s, close_keep) : close_log(impl);
}

// Attaching clients see the state and give up. The receipts of appends in flight leave before producers are closed.
static ox_step close_drain(struct ox_seq *s)
{
    struct topic_impl *impl = close_of(s);
    bool is_quiet = !impl->topic->inflight && !impl->topic->pins;
    return is_quiet && topic_pass_gate(impl) ? OX_GOTO(s, close_features) : OX_SLEEP(s, OX_FOREVER, close_drain);
}

static ox_step close_start(struct ox_seq *s)
{
    struct ox_topic *t = close_of(s)->topic;
    if (t->ml)
        ox_mledger_stop_waiting(t->ml);
    hooks_notify(t, HOOK(closing));
    return OX_GOTO(s, close_drain);
}

static void close_done(struct ox_seq *s, enum ox_err err)
{
    struct topic_impl *impl = close_of(s);
    struct ox_topic *t = impl->topic;
    impl->close_err = err;
    if (err)
        ox_warn(t->shard->log, "topic.close.failed", "topic=%s step=%s error=%s", t->name.full, s->step, ox_err_name(err));
    else
        ox_debug(t->shard->log, "topic.closed", "topic=%s", t->name.full);
    t->shard->topics_count.value -= !impl->load_err;
    topic_gone(t, impl->load_err);
}

enum ox_err topic_close_reason(const struct ox_topic *t)
{
    return t->state == OX_TOPIC_DELETING ? OX_E_TOPIC_NOT_FOUND : OX_E_TOPIC_FENCED;
}

void topic_close_begin(struct ox_topic *t, enum ox_topic_state state)
{
    struct topic_impl *impl = topic_impl_get(t);
    impl->hooks_run = 0;
    topic_set_state(t, state, t->failed || impl->load_err ? "failed" : "requested");
    ox_seq_start(&impl->seq, t->shard->loop, "topic.close", close_start, close_done);
}

static void close_enqueue(struct ox_topic *t, struct ox_op *op)
{
    if (!op)
        return;
    struct topic_impl *impl = t->impl;
    ox_op_begin(op);
    ox_list_push_back(&impl->closers, &op->link);
}

void topic_close(struct ox_topic *t, struct ox_op *op)
{
    struct topic_impl *impl = t->impl;
    if (t->state == OX_TOPIC_LOADING)
        impl->close_wanted = true;
    if (t->state == OX_TOPIC_OPEN)
        topic_close_begin(t, OX_TOPIC_CLOSING);
    close_enqueue(t, op);
}

void topic_delete(struct ox_topic *t, struct ox_op *op)
{
    if (t->state == OX_TOPIC_OPEN)
        topic_close_begin(t, OX_TOPIC_DELETING);
    close_enqueue(t, op);
}

void ox_topic_fail(struct ox_topic *t, enum ox_err err)
{
    if (t->state != OX_TOPIC_OPEN)
        return;
    ox_warn(t->shard->log, "topic.failed", "topic=%s error=%s next=reload", t->name.full, ox_err_name(err));
    t->failed = true;
    topic_close(t, NULL);
}

void ox_topic_unload(struct ox_shard *sh, struct ox_op *op, const char *full_name)
{
    struct ox_topic *t = ox_topic_find(sh, full_name);
    if (t)
        topic_close(t, op);
    else
        ox_op_complete(op, OX_E_TOPIC_NOT_FOUND);
}
