// producer_quota.c - whether the backlog quota allows publishing.
#include "broker/producer/producer_int.h"
#include "broker/subscription/expire.h"

uint64_t quota_bytes(const struct ox_topic *t)
{
    struct ox_pos oldest = topic_oldest(t, NULL, true);
    return ox_pos_equal(oldest, OX_POS_LATEST) ? 0 : ox_ml_bytes_between(t->ml, oldest, t->ml->last);
}

bool quota_is_large(const struct ox_topic *t)
{
    return t->policies.quota_bytes >= 0 && t->ml && quota_bytes(t) > (uint64_t)t->policies.quota_bytes;
}

static enum ox_quota_state quota_state(enum ox_quota_policy policy)
{
    switch (policy) {
    case OX_QUOTA_HOLD: return OX_QUOTA_HELD;
    case OX_QUOTA_EXCEPTION: return OX_QUOTA_REFUSED;
    case OX_QUOTA_EVICT: break;
    }
    return OX_QUOTA_OK;
}

// The size goes before the age, as in Pulsar.
void quota_refresh(struct ox_topic *t)
{
    bool watched = t->shard->config.quota_check_ns && t->ml && !ox_topic_name_is_system(&t->name);
    t->producer.is_backlog_old &=
        watched && t->policies.quota_s > 0 && topic_oldest(t, NULL, true).ledger != OX_POS_LATEST.ledger;
    t->producer.quota_exceeded = OX_QUOTA_OK;
    if (watched && quota_is_large(t))
        t->producer.quota_exceeded = quota_state(t->policies.quota_bytes_policy);
    else if (watched && t->producer.is_backlog_old)
        t->producer.quota_exceeded = quota_state(t->policies.quota_s_policy);
}

enum ox_err producers_quota_error(const struct ox_topic *t)
{
    switch (t->producer.quota_exceeded) {
    case OX_QUOTA_HELD: return OX_E_QUOTA_HOLD;
    case OX_QUOTA_REFUSED: return OX_E_QUOTA_EXCEPTION;
    case OX_QUOTA_OK: break;
    }
    return OX_OK;
}

void producers_quota(struct ox_topic *t)
{
    enum ox_err err = producers_quota_error(t);
    if (err && t->state == OX_TOPIC_OPEN)
        producers_disconnect(t, err);
}
