// pulsar.c - a producer, a reader and a consumer, each of which lives for one attempt.
#include <stdio.h>
#include <string.h>

#include "client/client.h"
#include "disaster_int.h"

#define QUIET_NS (OX_SEC / 2) // without a message, after which a read ends

struct session {
    struct run *run;
    enum item_kind kind;
    char topic[64];
    struct ox_client *client;
    struct ox_client_consumer_open open;
    uint64_t heard_ns;
    struct ox_message_id ids[ITEMS_MAX]; // as delivered
    bool subscribed;
};

static struct ox_op *session_op(const struct session *s, struct ox_op *op)
{
    ox_op_init(op, ox_sim_loop(s->run->rig->outside), ox_sim_done, "pulsar");
    return op;
}

// NULL if no broker serves.
static struct session *session_new(struct run *run, enum item_kind kind)
{
    const struct rig_broker *b = run_broker(run);
    if (!b)
        return NULL;
    struct session *s = ox_malloc(sizeof *s);
    s->run = run;
    s->kind = kind;
    snprintf(s->topic, sizeof s->topic, "persistent://" RIG_NS "/%s%s", item_topic(kind),
             kind == ITEM_RECORD || kind == ITEM_COMPACTED_RECORD ? "-partition-0" : "");
    struct ox_client_config config = {.net = ox_sim_net(run->rig->outside),
                                      .service_url = ox_sim_node_name(b->node),
                                      .timeout_ns = run->client_timeout_ns};
    OX_ASSERT(ox_client_new(&config, &s->client) == OX_OK);
    return s;
}

static void session_free(struct session *s)
{
    struct ox_op op;
    if (s->open.consumer) {
        ox_client_consumer_close(s->open.consumer, session_op(s, &op));
        run_wait(s->run, &op);
    }
    ox_client_close(s->client, session_op(s, &op));
    run_wait(s->run, &op);
    ox_free(s);
}

static bool session_send(struct session *s, struct ox_client_producer *producer, struct item *item)
{
    struct ox_client_send send = {.payload = ox_buf_static(item->marker, strlen(item->marker)), .key = item->marker};
    session_op(s, &send.op);
    ox_client_producer_send(producer, &send);
    item->acknowledged = run_wait(s->run, &send.op) == OX_OK;
    item->position[0] = item->acknowledged ? send.id.ledger : -1;
    item->position[1] = send.id.entry;
    return item->acknowledged;
}

void pulsar_write(struct run *run, struct item *items, size_t count)
{
    struct session *s = session_new(run, items->kind);
    struct ox_client_producer_open open = {0};
    if (!s)
        return;
    session_op(s, &open.call.op);
    ox_client_producer_open(
        s->client, &open, &(struct ox_client_producer_config){.topic = s->topic, .send_timeout_ns = run->client_timeout_ns});
    if (run_wait(run, &open.call.op) == OX_OK) {
        for (size_t i = 0; i < count && session_send(s, open.producer, &items[i]); i++) {}
        ox_client_producer_close(open.producer, session_op(s, &open.call.op));
        run_wait(run, &open.call.op);
    }
    session_free(s);
}

static void session_received(struct ox_client_consumer *c, const struct ox_received *m)
{
    struct session *s = ox_client_consumer_owner(c);
    const int64_t position[2] = {m->id.ledger, m->id.entry};
    const struct item *item = clients_saw(s->run, s->kind, m->payload.data, m->payload.len, position);
    s->heard_ns = ox_sim_now(s->run->rig->sim);
    if (!item)
        return;
    s->ids[item - s->run->model.items] = (struct ox_message_id){m->id.ledger, m->id.entry, -1, -1, 0, NULL, 0, 0};
    if (s->subscribed && memcmp(position, item->position, sizeof position) == 0 &&
        !exempt(EXEMPT_REDELIVERY, item->ack == ACK_STRUCK) && item->ack == ACK_CONFIRMED)
        rig_violation(s->run->rig, "%s was delivered again after a confirmed acknowledgement", item->marker);
}

// Receives until the topic is quiet. False if the consumer could not attach.
static bool session_receive(struct session *s)
{
    static const struct ox_client_consumer_events events = {.message = session_received};
    struct rig *r = s->run->rig;
    struct ox_client_consumer_config config = {.topic = s->topic,
                                               .subscription = s->subscribed ? "s" : "reader",
                                               .non_durable = !s->subscribed,
                                               .earliest = true,
                                               .read_compacted = s->kind == ITEM_KEYED_MESSAGE,
                                               .events = &events,
                                               .owner = s};
    session_op(s, &s->open.call.op);
    ox_client_consumer_open(s->client, &s->open, &config);
    if (run_wait(s->run, &s->open.call.op) != OX_OK)
        return false;
    s->heard_ns = ox_sim_now(r->sim);
    uint64_t quiet_ns = s->run->calm ? 30 * QUIET_NS : QUIET_NS;
    RIG_UNTIL(r, !clients_missing(s->run, s->kind) || ox_sim_now(r->sim) > s->heard_ns + quiet_ns)
    {
    }
    return true;
}

void pulsar_read(struct run *run, enum item_kind kind)
{
    struct session *s = session_new(run, kind);
    if (!s)
        return;
    session_receive(s);
    session_free(s);
}

static bool session_ack(struct session *s, struct item *item, const struct ox_message_id *id)
{
    struct ox_client_call call = {0};
    session_op(s, &call.op);
    ox_client_consumer_ack(s->open.consumer, &call, id, false);
    bool confirmed = run_wait(s->run, &call.op) == OX_OK;
    item->ack = confirmed && id->ledger == item->position[0] && id->entry == item->position[1] ? ACK_CONFIRMED : ACK_IN_DOUBT;
    return confirmed;
}

bool pulsar_consume(struct run *run)
{
    struct session *s = session_new(run, ITEM_MESSAGE);
    struct item *items = run->model.items;
    if (!s)
        return false;
    s->subscribed = true;
    for (size_t i = 0; i < run->model.count; i++)
        run->seen[i] = items[i].ack != ACK_NONE;
    bool attached = session_receive(s), complete = attached && !clients_missing(run, ITEM_MESSAGE);
    for (size_t i = 0; attached && !run->calm && i < run->model.count; i++)
        if (run->seen[i] && items[i].ack == ACK_NONE && rig_roll(run->rig, 3) == 0)
            attached = session_ack(s, &items[i], &s->ids[i]);
    session_free(s);
    return complete;
}
