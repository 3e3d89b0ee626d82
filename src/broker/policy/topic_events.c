// topic_events.c - reading the log of topics' own policies: all of it when the namespace is first used, then what is added.
#include "broker/policy/topic_events.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "broker/compaction/compaction.h"
#include "broker/core/topic_int.h"
#include "broker/format/policy_event.h"
#include "broker/policy/replica.h"
#include "broker/policy/topic_policies.h"

#define READ_ENTRIES 100u
#define READ_BYTES (UINT64_C(1024) * 1024)

static struct topic_events *events_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct topic_events, seq);
}

// ---- applying

// The entry whose events are being applied.
struct events_source {
    struct policy_scope *scope;
    struct ox_pos pos;
};

static void events_apply(void *ctx, const struct policy_event *event)
{
    const struct events_source *from = ctx;
    struct policy_scope *scope = from->scope;
    enum ox_err err = event->err;
    if (event->policies && event->global)
        err = OX_E_UNSUPPORTED;
    else if (event->policies && !scope_own(scope, event->topic) && ox_map_count(&scope->own) >= OX_TOPIC_POLICIES_MAX)
        err = OX_E_LIMIT;
    if (err)
        ox_warn(scope->shard->log, "topic.policies.ignored", "namespace=%s ledger=%lld entry=%lld error=%s%s%s",
                scope->ns, (long long)from->pos.ledger, (long long)from->pos.entry, ox_err_name(err),
                event->topic ? " deletion_suspended_for=" : "", event->topic ? event->topic : "");
    else if (!event->global)
        scope_set_own(scope, event->topic, event->policies);
    if (event->topic && !scope->events->loading)
        replica_note(scope->events, event->topic);
    if (event->topic)
        scope_doubt_topic(scope, event->topic, event->global ? DOUBT_GLOBAL_EVENT : DOUBT_EVENT, err != OX_OK);
}

static void events_tell(struct topic_events *e, enum ox_err err)
{
    OX_LIST_EACH(&e->applied, l) {
        struct events_wait *w = CONTAINER_OF(l, struct events_wait, link);
        if (!err && ox_pos_cmp(w->pos, e->next) >= 0)
            continue;
        ox_list_remove(&e->applied, l);
        ox_op_finish(w->op, err);
        ox_free(w);
    }
}

void topic_events_wait(struct topic_events *e, struct ox_op *op, struct ox_pos pos)
{
    struct events_wait *w = ox_malloc(sizeof *w);
    *w = (struct events_wait){.op = op, .pos = pos};
    ox_op_begin(op);
    ox_list_push_back(&e->applied, &w->link);
    if (e->topic)
        events_tell(e, OX_OK);
    else
        events_tell(e, OX_E_TOPIC_FENCED);
}

// ---- reading up to the end

static ox_step events_read(struct ox_seq *s);
static ox_step load_start(struct ox_seq *s);

static void events_start_over(struct topic_events *e)
{
    scope_clear_own(e->scope);
    e->next = OX_POS_EARLIEST;
}

// The first reading takes the last event of each topic up to the horizon; who has read single events must see those that take them back, and compaction leaves these out.
static struct ox_cursor_view *events_view(struct topic_events *e)
{
    struct ox_cursor_view *view = e->loading && !e->plain ? ox_compaction_view(e->topic) : NULL;
    if (view && ox_pos_cmp(e->next, e->horizon) <= 0 && !ox_pos_equal(view->upto, e->horizon))
        events_start_over(e); // compacted anew meanwhile
    if (ox_pos_equal(e->next, OX_POS_EARLIEST))
        e->horizon = view ? view->upto : OX_POS_EARLIEST;
    return ox_pos_cmp(e->next, e->horizon) <= 0 ? view : NULL;
}

static bool events_read_again(struct topic_events *e)
{
    if (!e->read_view)
        return false;
    ox_warn(e->scope->shard->log, "topic.policies.compacted.failed", "namespace=%s error=%s", e->scope->ns,
            ox_err_name(e->seq.err));
    e->plain = true;
    events_start_over(e);
    return true;
}

static ox_step events_read_done(struct ox_seq *s)
{
    struct topic_events *e = events_of(s);
    if (s->err && events_read_again(e))
        return OX_GOTO(s, events_read);
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NO_ENTRY ? OX_OK : s->err);
    for (size_t i = 0; i < e->read.count; i++)
        policy_event_parse(&e->read.entries[i], events_apply, &(struct events_source){e->scope, e->read.entries[i].pos});
    e->next = e->read.next;
    ox_ml_read_fini(&e->read);
    return OX_GOTO(s, events_read);
}

// Tells the other brokers about events that a client wrote. If the running update has signalled, their fetches are
// queued behind it and will see these events too.
static void events_announce(struct topic_events *e)
{
    struct ox_link *head = ox_list_first(&e->updates);
    bool covered = e->loading || (head && CONTAINER_OF(head, struct ox_topic_policies_update, link)->signalled);
    if (!covered && ox_pos_cmp(e->topic->ml->last, e->signalled) > 0 && ox_peers_exist(e->scope->shard))
        replica_signal_late(e->scope);
    e->signalled = e->topic->ml->last;
}

static ox_step events_read(struct ox_seq *s)
{
    struct topic_events *e = events_of(s);
    events_announce(e);
    if (ox_pos_cmp(e->next, e->topic->ml->last) > 0)
        return OX_FINISH(s, OX_OK);
    e->read_view = events_view(e);
    e->read = (struct ox_ml_read){.from = e->next, .entries_max = READ_ENTRIES, .bytes_max = READ_BYTES};
    ox_seq_bind(s, &e->read.op, "topic.policies.read");
    if (e->read_view)
        e->read_view->read(e->read_view, &e->read);
    else
        ox_mledger_read(e->topic->ml, &e->read);
    return OX_WAIT(s, events_read_done);
}

static void events_release(struct topic_events *e)
{
    e->topic = NULL;
    events_tell(e, OX_E_TOPIC_FENCED);
}

static void events_finish_all(struct ox_list *ops, enum ox_err err)
{
    for (struct ox_link *l = ox_list_pop_front(ops); l; l = ox_list_pop_front(ops))
        ox_op_finish(CONTAINER_OF(l, struct ox_op, link), err);
}

static void events_read_over(struct ox_seq *s, enum ox_err err)
{
    struct topic_events *e = events_of(s);
    struct policy_scope *scope = e->scope;
    struct ox_topic *t = e->topic;
    bool loading = e->loading;
    e->loading = false;
    if (err && !loading)
        ox_warn(scope->shard->log, "topic.policies.read.failed", "namespace=%s error=%s", scope->ns, ox_err_name(err));
    if (!err)
        events_tell(e, OX_OK);
    if (t && !err && t->state == OX_TOPIC_OPEN)
        ox_mledger_wait(t->ml, &e->waiter, ox_ml_prev(t->ml, e->next));
    else
        events_release(e);
    if (t)
        ox_topic_unpin(t);
    events_finish_all(&e->refreshing, err);
    if (loading) {
        replica_forget(e);
        scope_loaded(scope, err);
    }
    if (scope->state == SCOPE_READY)
        scope_doubt(scope, DOUBT_LOG, err || (e->again && !e->topic));
    if (e->again)
        topic_events_refresh(scope, NULL);
    scope_put(scope);
}

static void events_follow(struct topic_events *e, struct ox_topic *t)
{
    e->topic = t;
    ox_topic_pin(t);
    e->scope->refs++;
    ox_seq_start(&e->seq, e->scope->shard->loop, "topic.policies.follow", events_read, events_read_over);
}

static void events_woken(struct ox_ml_waiter *w)
{
    struct topic_events *e = CONTAINER_OF(w, struct topic_events, waiter);
    events_announce(e);
    if (e->topic->state == OX_TOPIC_OPEN)
        events_follow(e, e->topic);
}

// ---- the first reading

static ox_step load_fetched(struct ox_seq *s)
{
    struct topic_events *e = events_of(s);
    if (s->err == OX_E_EXISTS) // this broker has become the owner
        return OX_GOTO(s, load_start);
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_TOPIC_NOT_FOUND || s->err == OX_E_NAMESPACE_NOT_FOUND ? OX_OK : s->err);
    enum ox_err err = replica_import(e, e->fetch.result);
    json_decref(e->fetch.result);
    return OX_FINISH(s, err);
}

static ox_step load_fetch(struct ox_seq *s)
{
    struct topic_events *e = events_of(s);
    ox_seq_bind(s, &e->fetch.op, "topic.policies.fetch");
    ox_peer_call_owner(e->scope->shard, &e->fetch, &e->name, "fetch-topic-policies", replica_request(e));
    return OX_WAIT(s, load_fetched);
}

static ox_step load_got(struct ox_seq *s)
{
    struct topic_events *e = events_of(s);
    if (s->err == OX_E_NOT_OWNER)
        return OX_GOTO(s, load_fetch);
    bool nothing = s->err == OX_E_TOPIC_NOT_FOUND || s->err == OX_E_NAMESPACE_NOT_FOUND; // the latter: it is being deleted
    if (s->err)
        return OX_FINISH(s, nothing ? OX_OK : s->err);
    struct ox_topic *t = e->get.topic;
    if (t->state != OX_TOPIC_OPEN) {
        ox_topic_put(t);
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    }
    e->topic = t;
    ox_topic_pin(t);
    ox_topic_put(t);
    return OX_GOTO(s, events_read);
}

static ox_step load_topic(struct ox_seq *s)
{
    struct topic_events *e = events_of(s);
    e->get = (struct ox_topic_get){0};
    ox_seq_bind(s, &e->get.op, "topic.policies.topic");
    ox_topic_get(e->scope->shard, &e->get, &e->name);
    return OX_WAIT(s, load_got);
}

static ox_step load_node_read(struct ox_seq *s)
{
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    ox_buf_unref(&events_of(s)->log_node.value);
    return OX_GOTO(s, load_topic);
}

// Most namespaces have no topic policies. Their topics must not depend on another broker.
static ox_step load_start(struct ox_seq *s)
{
    struct topic_events *e = events_of(s);
    if (!e->name.full)
        return OX_FINISH(s, OX_OK);
    if (!ox_owners_clustered(&e->scope->shard->owners))
        return OX_GOTO(s, load_topic);
    char *path = ox_asprintf("/managed-ledgers/%s/persistent/" POLICY_EVENTS_LOCAL, e->scope->ns);
    ox_seq_bind(s, &e->log_node.op, "topic.policies.node");
    ox_meta_get(e->scope->shard->meta, &e->log_node, path);
    ox_free(path);
    return OX_WAIT(s, load_node_read);
}

static void topic_events_load(struct policy_scope *scope)
{
    struct topic_events *e = topic_events_of(scope);
    events_start_over(e);
    e->loading = true;
    e->plain = false;
    scope->refs++;
    ox_seq_start(&e->seq, scope->shard->loop, "topic.policies.load", load_start, events_read_over);
}

static void topic_events_resume(struct policy_scope *scope)
{
    struct topic_events *e = topic_events_of(scope);
    if (e->topic || e->seq.active)
        return;
    scope->refs++;
    ox_seq_start(&e->seq, scope->shard->loop, "topic.policies.resume", load_start, events_read_over);
}

static void topic_events_closing(struct ox_topic *t)
{
    struct topic_events *e = t->scope ? t->scope->events : NULL;
    if (!e || e->topic != t || e->seq.active)
        return;
    ox_mledger_unwait(t->ml, &e->waiter);
    events_release(e);
}

void topic_events_refresh(struct policy_scope *scope, struct ox_op *op)
{
    struct topic_events *e = topic_events_of(scope);
    bool in_use = scope->state == SCOPE_READY && scope->shard->config.topic_policies;
    if (op) {
        ox_op_begin(op);
        ox_list_push_back(&e->waiting, &op->link);
    }
    if (e->topic && e->topic->state != OX_TOPIC_OPEN)
        topic_events_closing(e->topic);
    if (in_use && !e->topic)
        scope_doubt(scope, DOUBT_LOG, true);
    e->again = e->seq.active;
    if (e->again)
        return;
    ox_list_splice(&e->refreshing, &e->waiting);
    if (!in_use) {
        events_finish_all(&e->refreshing, OX_OK);
    } else if (e->topic) {
        ox_mledger_unwait(e->topic->ml, &e->waiter);
        events_follow(e, e->topic);
    } else {
        topic_events_resume(scope);
    }
}

static void events_signalled(struct ox_meta_watch *w, enum ox_meta_event event)
{
    (void)event;
    topic_events_refresh(CONTAINER_OF(w, struct topic_events, signal)->scope, NULL);
}

// ---- life

enum ox_err topic_events_name(const char *ns, struct ox_topic_name *ret)
{
    OX_CLEANUP(ox_free_ptr)
    char *full = ox_asprintf("persistent://%s/" POLICY_EVENTS_LOCAL, ns);
    return ox_topic_name_parse(ret, full);
}

struct topic_events *topic_events_of(struct policy_scope *scope)
{
    if (scope->events)
        return scope->events;
    struct topic_events *e = ox_malloc(sizeof *e);
    e->scope = scope;
    e->next = OX_POS_EARLIEST;
    e->waiter.wake = events_woken;
    ox_list_init(&e->applied);
    ox_list_init(&e->updates);
    ox_list_init(&e->refreshing);
    ox_list_init(&e->waiting);
    e->recent = json_object();
    if (topic_events_name(scope->ns, &e->name) == OX_OK && ox_owners_clustered(&scope->shard->owners)) {
        char *path = ox_asprintf(OX_POLICY_SIGNAL_PATH "/%s", scope->ns);
        e->signal.fired = events_signalled;
        ox_meta_watch(scope->shard->meta, &e->signal, path);
        ox_free(path);
    }
    scope->events = e;
    return e;
}

static void topic_events_free(struct policy_scope *scope)
{
    struct topic_events *e = scope->events;
    if (!e)
        return;
    OX_ASSERT(!e->seq.active && !e->topic && ox_list_empty(&e->updates));
    if (e->signal.fired)
        ox_meta_unwatch(&e->signal);
    json_decref(e->recent);
    ox_topic_name_fini(&e->name);
    ox_free(e);
    scope->events = NULL;
}

void topic_events_opened(struct ox_topic *t)
{
    struct policy_scope *scope = t->scope;
    if (!scope || scope->state != SCOPE_READY || !scope->shard->config.topic_policies ||
        strcmp(t->name.local, POLICY_EVENTS_LOCAL) != 0)
        return;
    struct topic_events *e = topic_events_of(scope);
    if (!e->topic && !e->seq.active)
        events_follow(e, t);
}

const struct scope_source topic_events_source = {topic_events_load, topic_events_resume, topic_events_free};

const struct ox_topic_hooks policy_hooks = {
    .opened = topic_events_opened,
    .closing = topic_events_closing,
    .purge = topic_policies_forget,
};
