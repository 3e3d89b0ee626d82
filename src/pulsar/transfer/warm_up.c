// warm_up.c - the new owner reads, before the fence, what it will need to load the topics.
//
// It reads the namespace's and the topics' policies and fills the metadata cache. It creates nothing and opens no log.
#include <string.h>

#include "broker/core/policy_scope.h"
#include "pulsar/transfer/transfer_int.h"

struct warm_up {
    struct session *session; // NULL once the warm-up is no longer wanted
    uint64_t request_id;
    uint32_t hash;  // of one topic
    size_t pending; // reads
    struct scope_get policies;
    struct ox_shard_listener listener;
    struct warm_node {
        struct ox_meta_get get;
        struct warm_up *warm_up;
    } nodes[];
};

static void warm_up_free(struct warm_up *w)
{
    if (w->policies.scope)
        scope_put(w->policies.scope);
    ox_free(w);
}

// A failed read is no error: the load repeats it.
static void warm_up_read_done(struct warm_up *w)
{
    if (--w->pending)
        return;
    if (w->session)
        session_success(w->session, w->request_id);
    else
        warm_up_free(w);
}

static void warm_up_got_policies(struct ox_op *op)
{
    warm_up_read_done(CONTAINER_OF(op, struct warm_up, policies.op));
}

static void warm_up_got_node(struct ox_op *op)
{
    struct warm_node *node = CONTAINER_OF(op, struct warm_node, get.op);
    if (!op->err)
        ox_buf_unref(&node->get.value);
    warm_up_read_done(node->warm_up);
}

static void warm_up_read(struct warm_up *w, char *give_path)
{
    struct ox_shard *sh = w->session->server->shard;
    struct warm_node *node = &w->nodes[w->pending++];
    node->warm_up = w;
    ox_op_init(&node->get.op, sh->loop, warm_up_got_node, "transfer.warm_up");
    ox_meta_get_cached(sh->meta, &node->get, give_path);
    ox_free(give_path);
}

// A stopping shard waits for the policies to be released.
static void warm_up_shard_changed(struct ox_shard_listener *listener)
{
    struct session *s = CONTAINER_OF(listener, struct warm_up, listener)->session;
    if (s->server->shard->state != OX_SHARD_RUNNING)
        warm_up_end(s);
}

void warm_up_start(struct session *s, const struct ox_topic_name *first, const Oxpb__CommandOxbowTransfer *c)
{
    const char *ns = first->ns;
    struct ox_shard *sh = s->server->shard;
    if (s->warm_up || sh->state != OX_SHARD_RUNNING) {
        session_error(s, c->request_id, s->warm_up ? OX_E_BUSY : OX_E_SHUTDOWN, ns, NULL);
        return;
    }
    size_t count = OX_MIN(c->n_topics, (size_t)WARM_UP_TOPICS_MAX);
    struct warm_up *w = s->warm_up = ox_malloc(sizeof *w + (count + 1) * sizeof w->nodes[0]);
    w->session = s;
    w->hash = ox_topic_name_hash(first);
    w->request_id = c->request_id;
    warm_up_read(w, ox_asprintf("/admin/policies/%s", ns));
    for (size_t i = 0; i < count; i++) {
        struct ox_topic_name name;
        if (ox_topic_name_parse(&name, c->topics[i]) != OX_OK)
            continue;
        warm_up_read(w, ox_topic_name_partitions_path(&name));
        ox_topic_name_fini(&name);
    }
    w->pending++;
    ox_op_init(&w->policies.op, sh->loop, warm_up_got_policies, "transfer.policies");
    scope_get(sh, &w->policies, ns);
    w->listener.changed = warm_up_shard_changed;
    ox_list_push_back(&sh->listeners, &w->listener.link);
}

bool warm_up_is_in_use(const struct transfer *x)
{
    OX_LIST_EACH_OF(&x->server->sessions, struct session, link, session) {
        const struct warm_up *w = session->warm_up;
        if (w && w->policies.scope && ox_bundle_holds(x->handover->bundle, w->hash) &&
            strcmp(w->policies.scope->ns, x->handover->ns) == 0)
            return true;
    }
    return false;
}

void warm_up_end(struct session *s)
{
    struct warm_up *w = s->warm_up;
    if (!w)
        return;
    s->warm_up = NULL;
    w->session = NULL;
    ox_list_remove(&s->server->shard->listeners, &w->listener.link);
    OX_LIST_EACH(&s->server->transfers, l) // one of them may be waiting because of warm_up_is_in_use
        transfer_wake(CONTAINER_OF(l, struct transfer, in_server));
    if (!w->pending)
        warm_up_free(w);
}
