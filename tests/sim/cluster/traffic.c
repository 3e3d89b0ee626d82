// traffic.c - each topic gets the messages 0, 1, 2, ... from one producer, and has one consumer.
#include "traffic.h"

#include <stdio.h>
#include <string.h>

#define WINDOW 40U // sends without a receipt, per topic

struct message {
    struct ox_client_send send;
    struct ox_client_call ack;
    struct traffic_topic *topic;
    uint32_t number;
    uint64_t sent_ns, stored_ns, confirmed_ns;
    bool delivered, may_be_lost, may_move;
    struct ox_message_id delivered_id;
};

struct traffic_topic {
    struct traffic *traffic;
    char name[64];
    Oxpb__CommandSubscribe__SubType type;
    struct ox_client *client;
    struct ox_client_producer_open producer;
    struct ox_client_consumer_open consumer, reader;
    struct ox_op close;
    struct message **messages;
    uint32_t sent, receipts, delivered, reread, goal;
};

static void topic_violation(const struct traffic_topic *topic, uint32_t number, const char *what)
{
    rig_violation(topic->traffic->rig, "%s, message %u: %s", topic->name, number, what);
}

static struct ox_op *topic_op(const struct traffic_topic *topic, struct ox_op *op, ox_op_fn done)
{
    ox_op_init(op, ox_sim_loop(topic->traffic->rig->outside), done, "traffic");
    return op;
}

static bool same_entry(const struct ox_message_id *a, const struct ox_message_id *b)
{
    return a->ledger == b->ledger && a->entry == b->entry;
}

// ---- producing

static void message_stored(struct ox_op *op)
{
    struct message *m = CONTAINER_OF(op, struct message, send.op);
    struct traffic *t = m->topic->traffic;
    if (op->err != OX_OK)
        topic_violation(m->topic, m->number, ox_err_text(op->err));
    if (m->number != m->topic->receipts++)
        topic_violation(m->topic, m->number, "its receipt is out of order");
    t->receipts++;
    m->stored_ns = ox_now_ns(op->loop);
    t->longest_send_ns = OX_MAX(t->longest_send_ns, ox_now_ns(op->loop) - m->sent_ns);
}

static void traffic_send(struct ox_timer *timer)
{
    struct traffic *t = CONTAINER_OF(timer, struct traffic, pace);
    struct traffic_topic *topic = &t->topics[rig_roll(t->rig, t->count)];
    ox_timer_start(timer, t->pace_ns);
    if (topic->sent - topic->receipts >= WINDOW)
        return;
    struct message *m = ox_malloc(sizeof *m);
    *m = (struct message){.topic = topic, .number = topic->sent++, .sent_ns = ox_now_ns(timer->loop)};
    topic->messages = ox_realloc(topic->messages, topic->sent, sizeof(struct message *));
    topic->messages[m->number] = m;
    m->send.payload = ox_buf_static(&m->number, sizeof m->number);
    m->send.key = "key";
    topic_op(topic, &m->send.op, message_stored);
    ox_client_producer_send(topic->producer.producer, &m->send);
}

// ---- consuming

static struct message *message_find(const struct traffic_topic *topic, const struct ox_received *received)
{
    uint32_t number = UINT32_MAX;
    if (received->payload.len == sizeof number)
        memcpy(&number, received->payload.data, sizeof number);
    if (number < topic->sent)
        return topic->messages[number];
    topic_violation(topic, number, "it was never sent");
    return NULL;
}

static void message_confirmed(struct ox_op *op)
{
    struct message *m = CONTAINER_OF(op, struct message, ack.op);
    if (op->err == OX_OK && !m->confirmed_ns)
        m->confirmed_ns = ox_now_ns(op->loop);
}

static void consumer_received(struct ox_client_consumer *c, const struct ox_received *received)
{
    struct traffic_topic *topic = ox_client_consumer_owner(c);
    struct message *m = message_find(topic, received);
    if (!m)
        return;
    while (topic->delivered < m->number && topic->messages[topic->delivered]->may_be_lost)
        topic->delivered++; // if it is stored after all, the last reader finds that it was never delivered
    if (m->number > topic->delivered && topic->type != OXPB__COMMAND_SUBSCRIBE__SUB_TYPE__Shared)
        topic_violation(topic, m->number, "it was delivered before its predecessor");
    if (m->delivered && !m->may_move && !same_entry(&m->delivered_id, &received->id))
        topic_violation(topic, m->number, "it was delivered under two ids");
    if (m->confirmed_ns && m->confirmed_ns < ox_client_consumer_since_ns(c))
        topic_violation(topic, m->number, "it was delivered again after a confirmed acknowledgement");
    topic->traffic->redeliveries += m->delivered;
    topic->delivered += !m->delivered;
    m->delivered = true;
    m->delivered_id = received->id;
    bool confirm = m->number % 2 && !topic->traffic->skips_confirmations && !ox_op_pending(&m->ack.op);
    if (confirm)
        topic_op(topic, &m->ack.op, message_confirmed);
    ox_client_consumer_ack(c, confirm ? &m->ack : NULL, &received->id, false);
}

static void consumer_attached(struct ox_client_consumer *c)
{
    struct traffic_topic *topic = ox_client_consumer_owner(c);
    topic->traffic->reattachments++;
}

static void consumer_failed(struct ox_client_consumer *c, enum ox_err err, const char *text)
{
    struct traffic_topic *topic = ox_client_consumer_owner(c);
    rig_violation(topic->traffic->rig, "%s: the consumer gave up: %s: %s", topic->name, ox_err_name(err), text);
}

// The receipt for a duplicate has no id.
static void reader_received(struct ox_client_consumer *c, const struct ox_received *received)
{
    struct traffic_topic *topic = ox_client_consumer_owner(c);
    const struct message *m = message_find(topic, received);
    if (!m)
        return;
    while (topic->reread < m->number && exempt(EXEMPT_ROW_LOST, topic->messages[topic->reread]->may_be_lost))
        topic->reread++;
    if (m->number != topic->reread++)
        topic_violation(topic, topic->reread - 1, "another message is stored in its position");
    if (!same_entry(&m->delivered_id, &received->id) || (m->send.id.entry >= 0 && !same_entry(&m->send.id, &received->id)))
        topic_violation(topic, m->number, "it is stored under another id than that of its receipt or its delivery");
}

// ---- starting and finishing

static bool topic_wait(struct traffic_topic *topic, struct ox_client_call *call)
{
    struct rig *r = topic->traffic->rig;
    if (rig_wait(r, &call->op) != OX_OK)
        rig_violation(r, "%s: %s: %s", topic->name, ox_err_name(call->op.err), call->text);
    return !r->violation[0];
}

static bool topic_subscribe(struct traffic_topic *topic, struct ox_client_consumer_open *open,
                            struct ox_client_consumer_config config)
{
    config.topic = topic->name;
    config.earliest = true;
    config.owner = topic;
    topic_op(topic, &open->call.op, ox_sim_done);
    ox_client_consumer_open(topic->client, open, &config);
    return topic_wait(topic, &open->call);
}

static void topic_start(struct traffic_topic *topic, const struct rig_broker *entry)
{
    static const struct ox_client_consumer_events events = {
        .message = consumer_received, .attached = consumer_attached, .failed = consumer_failed};
    struct ox_client_config config = {.net = ox_sim_net(entry->rig->outside),
                                      .service_url = ox_sim_node_name(entry->node),
                                      .timeout_ns = 5 * OX_SEC,
                                      .patient = true};
    enum ox_err err = ox_client_new(&config, &topic->client);
    OX_ASSERT(err == OX_OK);
    topic_subscribe(topic, &topic->consumer,
                    (struct ox_client_consumer_config){.subscription = "s", .type = topic->type, .events = &events});
    topic_op(topic, &topic->producer.call.op, ox_sim_done);
    ox_client_producer_open(topic->client, &topic->producer, &(struct ox_client_producer_config){.topic = topic->name});
    topic_wait(topic, &topic->producer.call);
}

struct traffic *traffic_start(struct rig *r, size_t topics, uint64_t pace_ns, const struct rig_broker *entry)
{
    struct traffic *t = ox_malloc(sizeof *t);
    *t = (struct traffic){.rig = r, .topics = ox_calloc(topics, sizeof *t->topics), .count = topics, .pace_ns = pace_ns};
    for (size_t i = 0; i < topics; i++) {
        t->topics[i].traffic = t;
        t->topics[i].type = (Oxpb__CommandSubscribe__SubType)(i % 4);
        snprintf(t->topics[i].name, sizeof t->topics[i].name, "persistent://" RIG_NS "/t%zu", i);
        topic_start(&t->topics[i], entry ? entry : &r->brokers[i % r->count]);
    }
    ox_timer_init(&t->pace, ox_sim_loop(r->outside), traffic_send);
    if (!r->violation[0])
        ox_timer_start(&t->pace, 0);
    return t;
}

static void traffic_await(struct traffic *t, uint32_t more)
{
    for (size_t i = 0; i < t->count; i++)
        t->topics[i].goal = t->topics[i].sent + more;
    for (const struct traffic_topic *topic = t->topics; topic < t->topics + t->count; topic++) {
        uint64_t deadline_ns = ox_sim_now(t->rig->sim) + RIG_LIMIT_NS;
        while (OX_MIN(topic->receipts, topic->delivered) < topic->goal && rig_step(t->rig, UINT64_MAX, ""))
            if (ox_sim_now(t->rig->sim) > deadline_ns)
                rig_violation(t->rig, "%s is stuck: %u sent, %u receipts, %u delivered", topic->name, topic->sent,
                              topic->receipts, topic->delivered);
    }
}

void traffic_allow_loss(struct traffic *t, uint64_t since_ns)
{
    for (const struct traffic_topic *topic = t->topics; topic < t->topics + t->count; topic++) {
        for (uint32_t i = 0; i < topic->sent; i++) {
            topic->messages[i]->may_be_lost |= topic->messages[i]->stored_ns >= since_ns;
            topic->messages[i]->may_move |= i >= topic->receipts;
        }
    }
}

void traffic_await_progress(struct traffic *t)
{
    traffic_await(t, 1);
}

static bool topic_closed(struct traffic_topic *topic)
{
    rig_wait(topic->traffic->rig, &topic->close);
    return !topic->traffic->rig->violation[0];
}

static bool topic_finish(struct traffic_topic *topic)
{
    static const struct ox_client_consumer_events events = {.message = reader_received, .failed = consumer_failed};
    if (!topic_subscribe(topic, &topic->reader,
                         (struct ox_client_consumer_config){.subscription = "reader", .non_durable = true, .events = &events}))
        return false;
    RIG_UNTIL(topic->traffic->rig, topic->reread == topic->sent)
    {
    }
    ox_client_consumer_close(topic->reader.consumer, topic_op(topic, &topic->close, ox_sim_done));
    if (topic_closed(topic))
        ox_client_consumer_close(topic->consumer.consumer, &topic->close);
    if (topic_closed(topic))
        ox_client_producer_close(topic->producer.producer, &topic->close);
    if (topic_closed(topic))
        ox_client_close(topic->client, &topic->close);
    return topic_closed(topic);
}

void traffic_finish(struct traffic *t)
{
    ox_timer_stop(&t->pace);
    traffic_await(t, 0);
    for (struct traffic_topic *topic = t->topics; topic < t->topics + t->count; topic++) {
        if (!topic_finish(topic))
            return;
        for (uint32_t i = 0; i < topic->sent; i++)
            ox_free(topic->messages[i]);
        ox_free(topic->messages);
    }
    ox_free(t->topics);
    ox_free(t);
}
