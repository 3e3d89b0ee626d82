// ties.c - finds the groups that may commit in transactions although no such commit has been relayed yet.
//
// Kafka does not tell which groups an idle id has used. But Kafka Streams names its ids GROUP-..., and so do others.
#include <string.h>

#include "kafka/mirror/promote/driver.h"

static ox_step ties_fetch(struct ox_seq *s);

static void ties_match(struct driver *d, const char *id)
{
    const struct relayed *pattern = homes_match(&d->plan.homes, id);
    for (const char *dash = id; (dash = strchr(dash, '-')); dash++) {
        OX_CLEANUP(ox_free_ptr)
        char *group = ox_strndup(id, (size_t)(dash - id));
        if (notes_last(&d->clients.groups, group) && !notes_last(&pattern->groups, group) && !notes_last(&d->tied_ids, group))
            notes_add(&d->tied_ids, group, id);
    }
}

static ox_step ties_fetched(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    const struct oxk_offset_fetch_response *response = d->tie.call.call.response;
    if (s->err || response->error_code) {
        route_note_error(&d->tie, s->err ? 0 : response->error_code);
        return driver_fail(d, s->err ? s->err : OX_E_DISCONNECTED, "group '%.200s' cannot be read at the source: %s",
                           d->tie.key, s->err ? d->tie.call.why : ox_kafka_error_name(response->error_code));
    }
    notes_add(&d->tied_topics, d->tie.key, "");
    for (size_t i = 0; i < response->n_topics; i++)
        notes_add(&d->tied_topics, d->tie.key, response->topics[i].name);
    return OX_GOTO(s, ties_fetch);
}

static ox_step ties_fetch(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    OX_MAP_EACH_OF(&d->tied_ids, const struct note, node, group) {
        if (notes_last(&d->tied_topics, group->name))
            continue;
        ox_kafka_call_fini(&d->tie.call.call);
        d->tie_request = (struct oxk_offset_fetch_request){.group_id = group->name};
        d->tie = (struct routed_call){.mirror = d->promote->mirror,
                                      .key = group->name,
                                      .call = {.key = OX_KAFKA_API_OFFSET_FETCH, .version_min = 2, .version_max = 7},
                                      .request = &d->tie_request};
        ox_seq_bind(s, &d->tie.op, "mirror.promotion.ties.offsets");
        route_call(d->all, &d->tie);
        return OX_WAIT(s, ties_fetched);
    }
    return d->next(s);
}

static ox_step ties_listed(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    if (s->err)
        return driver_fail(d, s->err, "%s", d->transactions.why);
    for (size_t i = 0; i < d->transactions.all.n_transaction_states; i++)
        ties_match(d, d->transactions.all.transaction_states[i].transactional_id);
    transactions_fini(&d->transactions);
    return OX_GOTO(s, ties_fetch);
}

ox_step ties_start(struct driver *d, ox_step_fn next)
{
    bool partial = false;
    PLAN_EACH(&d->plan, t)
        partial |= plan_forwards(t) && t->state != TOPIC_PROMOTING;
    if (!partial || d->promote->force)
        return next(&d->seq);
    d->next = next;
    ox_seq_bind(&d->seq, &d->transactions.op, "mirror.promotion.ties");
    transactions_read(&d->transactions, d->source, &d->plan.homes, IDS_RELAYED);
    return OX_WAIT(&d->seq, ties_listed);
}
