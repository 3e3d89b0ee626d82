// failover.c - a consumer that takes its replicated subscription from cluster to cluster.
#include "mesh.h"

struct delivery {
    struct ox_link link;
    struct message *message;
    struct ox_message_id id;
};

static void failover_begin_visit(struct failover *f)
{
    OX_LIST_DRAIN(&f->deliveries, struct delivery, link, delivery)
        ox_free(delivery);
    f->visit++;
    f->has_hole = false;
}

// The first of a producer's first `count` messages that the present visit has yet to deliver.
static const struct message *failover_find_owed(const struct failover *f, const struct producer *p, uint32_t count)
{
    if (!f->site || !producer_reaches(p, f->site))
        return NULL;
    for (const struct message *message = p->messages; message < p->messages + count; message++)
        if (message->has_receipt && !message->processed && message->visit != f->visit &&
            !backup_may_have_erased(message, f->site))
            return message;
    return NULL;
}

static void failover_receive(struct ox_client_consumer *c, const struct ox_received *r)
{
    struct site *s = ox_client_consumer_owner(c);
    struct failover *f = &s->mesh->failover;
    struct delivery delivery = {.message = message_find(s, r->payload), .id = r->id};
    if (!delivery.message)
        return;
    const struct message *skipped = failover_find_owed(f, delivery.message->producer, delivery.message->number);
    if (skipped && !exempt(EXEMPT_EXPIRED, f->site == s->mesh->expired) &&
        !exempt(EXEMPT_ERASED_ORDER, skipped->is_erased[f->site->index]))
        message_violation(skipped, s, "was skipped by the replicated subscription");
    delivery.message->visit = f->visit;
    struct delivery *queued = ox_memdup(&delivery, sizeof delivery);
    ox_list_push_back(&f->deliveries, &queued->link);
}

static void failover_reattached(struct ox_client_consumer *c)
{
    struct site *s = ox_client_consumer_owner(c);
    failover_begin_visit(&s->mesh->failover);
}

static void failover_process(struct mesh *m, struct ox_client_consumer *c)
{
    struct failover *f = &m->failover;
    struct delivery *delivery = CONTAINER_OF(ox_list_pop_front(&f->deliveries), struct delivery, link);
    if (f->leaves_holes && mesh_roll(m, 60) == 0) {
        f->has_hole = true;
    } else {
        delivery->message->processed = true;
        ox_client_consumer_ack(c, NULL, &delivery->id, !f->has_hole && mesh_roll(m, 4) == 0);
    }
    ox_free(delivery);
}

void failover_tick(struct mesh *m)
{
    static const struct ox_client_consumer_events events = {.message = failover_receive, .attached = failover_reattached};
    struct ox_client_consumer_config config = {.subscription = "failover", .replicated = true, .events = &events};
    struct failover *f = &m->failover;
    if (f->site != f->wanted)
        f->site = NULL;
    if (!f->site && attachment_close(&f->attachment, m)) {
        failover_begin_visit(f);
        f->site = f->wanted;
    }
    if (!f->site)
        return;
    attachment_open(&f->attachment, f->site, config);
    struct ox_client_consumer *c = attachment_find(&f->attachment);
    for (uint32_t i = 0; c && i < f->pace && !ox_list_empty(&f->deliveries); i++)
        failover_process(m, c);
}

const struct message *failover_find_missing(const struct site *s)
{
    const struct message *owed = NULL;
    if (s == s->mesh->expired)
        return NULL;
    for (const struct producer *p = s->mesh->producers; !owed && p < s->mesh->producers + MESH_PRODUCERS; p++)
        owed = failover_find_owed(&s->mesh->failover, p, p->sent);
    return owed;
}

void failover_check_position(const struct site *s)
{
    OX_LIST_EACH_OF(&s->mesh->failover.deliveries, struct delivery, link, delivery) {
        const struct message *message = delivery->message;
        if (!message->producer->only_to && message->number + 1 < message->producer->sent &&
            !exempt(EXEMPT_EXPIRED_POSITION, s->mesh->expired != NULL) &&
            !exempt(EXEMPT_RESTORED_POSITION, message->precedes_restore) &&
            !exempt(EXEMPT_GAP_POSITION, message->precedes_gap))
            message_violation(message, s, "is delivered long after it was acknowledged in another cluster");
    }
}
