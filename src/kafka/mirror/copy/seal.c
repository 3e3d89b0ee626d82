// seal.c - stops a copy for a promotion. It writes no marker and forgets no producer, so it can be undone.
//
// The row says durably that the copy has stopped, so a later leader appends nothing until it knows the outcome.
#include "kafka/mirror/copy/seal.h"

#include "kafka/log/mirrored.h"
#include "kafka/mirror/copy/copy.h"

static struct copy *copy_led(const struct mirror *mirror, const struct planned_topic *t, int32_t partition)
{
    struct copy *c = mirror->worker ? worker_find(mirror->worker, t->id, partition) : NULL;
    bool led = c && c->planned == t && c->partition && c->row.claim && !c->claim.fenced;
    return led && c->partition->topic->state == OX_TOPIC_OPEN ? c : NULL;
}

static bool promotion_is_running(const struct copy *c, int64_t id)
{
    return c->planned->state == TOPIC_PROMOTING && c->worker->mirror->plan.homes.promotion.id == id;
}

static void seal_set_state(struct copy *c, enum seal_state state)
{
    OX_ASSERT(state != SEAL_STOPPED || (c->seal.state == SEAL_ASKED && copy_is_proven(c)));
    if (state == SEAL_NONE)
        c->seal = (struct copy_seal){0};
    c->seal.state = state;
}

// ---- the copy's steps

static void seal_store(struct copy *c)
{
    if (!c->planned || c->seal.state != SEAL_STOPPED || !promotion_is_running(c, c->seal.promotion))
        return;
    copy_measure(c);
    c->row.promotion = c->seal.promotion;
    bool direct = c->partition->stable < c->partition->end && c->partition->stable <= arrivals_direct_transaction(c);
    c->row.markers = direct ? 0 : c->seal.markers; // the marker of a direct producer may be a commit that is left behind
    c->row.last_mirrored_offset = c->row.end;
    c->row.last_mirrored_epoch = ox_partition_epoch_at(c->partition, c->row.end - 1);
    copy_store_row(c);
}

// The view of the plan is current now.
static void seal_undo(struct copy *c)
{
    if (!c->planned || plan_is_promoted(c->planned) || promotion_is_running(c, c->row.promotion))
        return;
    c->row.promotion = c->row.markers = 0;
    c->row.last_mirrored_offset = c->row.last_mirrored_epoch = -1;
    copy_store_row(c);
}

// The log may have local records already.
static void seal_conclude(struct copy *c)
{
    struct oxk_mirror_record_row *row = &c->row;
    row->start = OX_MIN(c->partition->start, row->last_mirrored_offset);
    row->end = row->last_mirrored_offset;
    row->source_end = OX_MAX(row->source_end, row->end);
    row->open_transactions = 0;
    copy_recovered(c);
    copy_set_stage(c, STAGE_STOPPED);
}

static void seal_await_outcome(struct copy *c)
{
    if (promotion_is_running(c, c->row.promotion))
        return;
    if (!plan_is_promoted(c->planned))
        registry_sync(c->worker->all, copy_wait(c, "read the mirror's plan", seal_undo));
    else if (ox_partition_mark(c->partition).read_only)
        ox_partition_refresh(c->partition, copy_wait(c, "read the topic's properties", copy_refreshed));
    else
        seal_conclude(c);
}

// Only a copy that the source has just shown to continue may stop.
bool seal_advance(struct copy *c)
{
    if (c->row.stage >= STAGE_STOPPING)
        return plan_is_promoted(c->planned);
    if (c->row.promotion) {
        seal_await_outcome(c);
        return true;
    }
    if (!promotion_is_running(c, c->seal.promotion))
        seal_set_state(c, SEAL_NONE);
    if (c->seal.state == SEAL_ASKED && copy_is_proven(c) && c->fetch.tail >= c->seal.end) {
        seal_set_state(c, SEAL_STOPPED);
        fetcher_leave(c);
        check_abandon(c);
    }
    if (c->seal.state != SEAL_STOPPED || c->fetch.appends)
        return c->seal.state == SEAL_STOPPED;
    if (c->partition->end < c->seal.end) // an append has been refused
        seal_set_state(c, SEAL_ASKED);
    else
        ox_partition_adopt_producers(c->partition, copy_wait(c, "store the producers", seal_store));
    return c->seal.state == SEAL_STOPPED;
}

// ---- questions

bool seal_is_drained(const struct mirror *mirror)
{
    if (mirror->worker)
        OX_MAP_EACH_OF(&mirror->worker->copies, struct copy, node, c)
            if (c->planned && c->planned->state == TOPIC_PROMOTING && !forwards_are_drained(c))
                return false;
    return true;
}

bool seal_partition(const struct mirror *mirror, const struct planned_topic *t, int32_t partition, int64_t end,
                    int32_t markers, struct sealed *ret)
{
    struct copy *c = copy_led(mirror, t, partition);
    int64_t id = mirror->plan.homes.promotion.id;
    *ret = (struct sealed){c ? &c->row : NULL, NULL, c ? arrivals_direct_transaction(c) : -1};
    if (!c || c->row.failed)
        return true;
    if (c->row.promotion == id) {
        ret->partition = copy_is_stored(c) ? c->partition : NULL;
    } else if (c->seal.promotion != id) {
        c->seal = (struct copy_seal){c->seal.state, id, end, markers};
        seal_set_state(c, SEAL_ASKED);
        copy_advance(c);
    }
    return ret->partition != NULL;
}

struct led seal_find_led(const struct mirror *mirror, const struct planned_topic *t, int32_t partition)
{
    const struct ox_mirrors *m = mirror->all;
    const struct copy *c = mirror->worker ? worker_find(mirror->worker, t->id, partition) : NULL;
    bool is_local = c && ox_owner_check_hash(&m->shard->owners, m->logs.base.ns, c->hash).state == OX_OWNER_LOCAL;
    bool is_led = is_local && copy_led(mirror, t, partition);
    return (struct led){is_led ? c->partition : NULL, is_led ? worker_row(mirror, t, partition) : NULL,
                        is_local && plan_forwards(t) && !copy_is_proven(c)};
}

bool seal_has_markers(const struct mirror *mirror, const struct planned_topic *t, int64_t producer_id, int64_t *count)
{
    for (int32_t i = 0; i < t->partitions; i++) {
        const struct copy *c = copy_led(mirror, t, i);
        if (!c || c->row.promotion)
            continue;
        const struct ox_partition_producer *producer = ox_partition_find_producer(c->partition, producer_id);
        if (producer && producer->transaction_start >= 0)
            return false;
        ++*count;
    }
    return true;
}
