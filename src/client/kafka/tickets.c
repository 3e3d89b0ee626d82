// tickets.c - when to ask the KDC for a ticket. The old one stays in use while it is being replaced.
#include "client/kafka/tickets.h"

#include "base/mem.h"

#define RENEW_PERCENT 70
#define USABLE_PERCENT 95 // the rest is for the login itself
#define PAUSE_NS_MIN OX_SEC
#define PAUSE_NS_MAX (10 * OX_SEC)

struct kafka_tickets *kafka_tickets_new(const struct ox_kerberos_identity *give_identity)
{
    struct kafka_tickets *all = ox_malloc(sizeof *all);
    all->identity = *give_identity;
    return all;
}

static void ticket_free(struct kafka_host_ticket *t)
{
    OX_ASSERT(ox_list_empty(&t->waiters));
    ox_kerberos_ticket_unref(t->current);
    ox_str_fini(&t->why);
    ox_free(t->host);
    ox_free(t);
}

void kafka_tickets_free(struct kafka_tickets *all)
{
    if (!all)
        return;
    OX_MAP_EACH_OF(&all->hosts, struct kafka_host_ticket, node, t) {
        ox_map_remove(&all->hosts, &t->node);
        t->orphaned = true;
        if (ox_op_pending(&t->fetch))
            ox_op_cancel(&t->fetch);
        else
            ticket_free(t);
    }
    ox_kerberos_identity_fini(&all->identity);
    ox_free(all);
}

static void ticket_adopt(struct kafka_host_ticket *t, const char *failure)
{
    t->fetched_ns = ox_now_ns(t->fetch.loop);
    ox_str_fini(&t->why);
    if (failure) {
        ox_str_adds(&t->why, failure);
        t->pause_ns = OX_MIN(OX_MAX(2 * t->pause_ns, PAUSE_NS_MIN), PAUSE_NS_MAX);
        t->due_ns = t->fetched_ns + t->pause_ns;
        ox_kerberos_ticket_unref(t->next);
        return;
    }
    uint64_t percent_ns = ox_kerberos_ticket_lifetime_ns(t->next) / 100;
    ox_kerberos_ticket_unref(t->current);
    t->current = t->next;
    t->pause_ns = 0;
    t->due_ns = t->fetched_ns + percent_ns * RENEW_PERCENT;
    t->expiry_ns = t->fetched_ns + percent_ns * USABLE_PERCENT;
}

// After CANCELED, the abandoned thread owns the new ticket.
static void ticket_fetched(struct ox_op *op)
{
    struct kafka_host_ticket *t = CONTAINER_OF(op, struct kafka_host_ticket, fetch);
    if (op->err != OX_E_CANCELED)
        ticket_adopt(t, op->err ? "the broker cannot start a thread" : ox_kerberos_ticket_failure(t->next));
    t->next = NULL;
    ox_op_finish_all(&t->waiters, OX_OK);
    if (t->orphaned)
        ticket_free(t);
}

static void ticket_fetch(void *ticket)
{
    ox_kerberos_ticket_fetch(ticket);
}

static void ticket_drop(void *ticket)
{
    ox_kerberos_ticket_unref(ticket);
}

struct kafka_host_ticket *kafka_tickets_get(struct kafka_tickets *all, const char *host, struct ox_loop *loop,
                                            ox_kafka_detach_fn detach)
{
    struct kafka_host_ticket *t = CONTAINER_OR_NULL(ox_map_find_str(&all->hosts, host), struct kafka_host_ticket, node);
    if (!t) {
        t = ox_malloc(sizeof *t);
        t->host = ox_strdup(host);
        ox_list_init(&t->waiters);
        ox_op_init(&t->fetch, loop, ticket_fetched, "kafka.login.ticket");
        ox_map_put_str(&all->hosts, &t->node, t->host);
    }
    if (!ox_op_pending(&t->fetch) && ox_now_ns(loop) >= t->due_ns) {
        t->next = ox_kerberos_ticket_new(&all->identity, host);
        detach(&t->fetch, t->next, ticket_fetch, ticket_drop);
    }
    return t;
}

struct ox_kerberos_ticket *kafka_ticket_find(const struct kafka_host_ticket *t)
{
    return ox_now_ns(t->fetch.loop) < t->expiry_ns ? t->current : NULL;
}

void kafka_ticket_refused(struct kafka_host_ticket *t)
{
    if (!t->pause_ns)
        t->due_ns = OX_MIN(t->due_ns, t->fetched_ns + PAUSE_NS_MIN);
}
