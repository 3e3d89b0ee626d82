// handle_offsets.c - ListOffsets, OffsetForLeaderEpoch and DeleteRecords.
#include "kafka/data/rewind.h"
#include "kafka/log/mirrored.h"
#include "kafka/server/audit.h"
#include "kafka/server/pacing.h"
#include "kafka/server/relay.h"

// The three requests have the same shape, but name the topic and the partition number differently. A partition's
// result says that it has timed out until it is known.
#define START_ITEMS(r, request, response, topic_member, index_member, on_ready, type, only_looks, start)        \
    do {                                                                                                        \
        OX_KAFKA_ARRAY(&(r)->arena, response, topics, (request)->n_topics);                                     \
        for (size_t i = 0; i < (request)->n_topics; i++) {                                                      \
            __typeof__((request)->topics) in = &(request)->topics[i];                                           \
            __typeof__((response)->topics) out = &(response)->topics[i];                                        \
            struct ox_kafka_target target = {.name = in->topic_member, .looks = only_looks, .ready = on_ready}; \
            out->topic_member = in->topic_member;                                                               \
            OX_KAFKA_ARRAY(&(r)->arena, out, partitions, in->n_partitions);                                     \
            for (size_t j = 0; j < in->n_partitions; j++) {                                                     \
                out->partitions[j].error_code = OX_KAFKA_REQUEST_TIMED_OUT;                                     \
                out->partitions[j].index_member = target.index = in->partitions[j].index_member;                \
                start(&(struct kafka_item){target, r, &in->partitions[j], &out->partitions[j]}, sizeof(type));  \
            }                                                                                                   \
        }                                                                                                       \
    } while (0)

// The partitions of a request, for starting them in turns. One that has to wait holds up no other.
struct partitions {
    struct kafka_item *items;
    size_t n_items;
};

// The request's state must begin with its struct partitions.
static void partitions_add(const struct kafka_item *item, size_t)
{
    struct partitions *all = item->r->state;
    *OX_KAFKA_APPEND(&item->r->arena, all, items) = *item;
}

// ---- ListOffsets

#define SEARCHES_MAX 32 // of one request at a time, because each holds a read buffer

enum {
    LATEST = -1,
    EARLIEST = -2,
    EARLIEST_LOCAL = -4,
    LATEST_TIERED = -5
}; // -6 is the earliest offset that waits to be tiered

struct listing {
    struct kafka_item item;
    struct ox_partition_search search;
    struct ox_link link;
};

struct searches {
    struct partitions partitions;
    struct ox_list waiting;
    size_t running;
    size_t begun; // since the request's last turn at the gate
    struct ox_kafka_pace pace;
    bool is_paced; // it waits for its next turn
};

// Such a partition blocks the connection's next request, so that SEARCHES_MAX also holds for the connection.
static bool listing_may_search(const struct oxk_list_offsets_request_partition *in)
{
    return in->timestamp != LATEST && in->timestamp != EARLIEST;
}

static void listing_finish(struct listing *l, int64_t offset, int64_t timestamp)
{
    struct oxk_list_offsets_response_partition *out = l->item.out;
    out->error_code = l->item.target.error;
    out->offset = offset;
    out->timestamp = timestamp;
    const struct ox_partition *p = l->item.target.partition;
    out->leader_epoch = offset < 0 || !p ? -1 : ox_partition_epoch_at(p, offset);
    if (listing_may_search(l->item.in))
        ox_kafka_unblock(l->item.r);
    kafka_item_finish(&l->item);
}

static void searches_advance(struct ox_kafka_request *r);

static void searches_admitted(struct ox_kafka_request *r)
{
    struct searches *all = r->state;
    all->is_paced = false;
    all->begun = 0;
    ox_kafka_spend(r, KAFKA_READS_WORK);
    searches_advance(r);
}

static void searches_advance(struct ox_kafka_request *r)
{
    struct searches *all = r->state;
    while (!all->is_paced && all->running < SEARCHES_MAX && !ox_list_empty(&all->waiting)) {
        if (all->begun == KAFKA_READS_A_TURN) {
            all->is_paced = true;
            ox_kafka_pace(r, &all->pace, searches_admitted);
            return;
        }
        all->begun++;
        all->running++;
        struct listing *l = CONTAINER_OF(ox_list_pop_front(&all->waiting), struct listing, link);
        ox_partition_search(l->item.target.partition, &l->search);
    }
}

static void listing_searched(struct ox_op *op)
{
    struct listing *l = CONTAINER_OF(op, struct listing, search.op);
    struct searches *all = l->item.r->state;
    all->running--;
    searches_advance(l->item.r);
    l->item.target.error = ox_kafka_partition_error(op->err);
    listing_finish(l, l->search.offset, l->search.timestamp);
}

static bool listing_knows(int64_t timestamp, int version)
{
    static const int first_version[] = {0, 0, 0, 7, 8, 9, 11}; // of the timestamps 0, -1, -2 and so on
    return timestamp >= 0 || (timestamp > -(int64_t)OX_COUNT(first_version) && version >= first_version[-timestamp]);
}

static int64_t listing_tier_offset(const struct ox_partition *p, int64_t which)
{
    struct ox_partition_tiers tiers = ox_partition_tiers(p);
    return which == EARLIEST_LOCAL  ? tiers.local_start
           : which == LATEST_TIERED ? tiers.last_tiered
                                    : tiers.next_to_tier;
}

static void listing_ready(struct ox_kafka_target *t)
{
    struct listing *l = CONTAINER_OF(t, struct listing, item.target);
    struct ox_kafka_request *r = l->item.r;
    const struct oxk_list_offsets_request *request = r->body;
    const struct oxk_list_offsets_request_partition *in = l->item.in;
    if (!listing_knows(in->timestamp, r->version))
        t->error = OX_KAFKA_UNSUPPORTED_VERSION;
    bool wants_bound = in->timestamp == LATEST || in->timestamp == EARLIEST || in->timestamp == EARLIEST_LOCAL;
    if (ox_kafka_target_is_internal(t)) {
        t->error = OX_KAFKA_NONE;
        listing_finish(l, wants_bound ? 0 : -1, -1);
        return;
    }
    if (!t->error && in->timestamp != EARLIEST && ox_owners_may_be_stale(&r->server->shard->owners))
        t->error = OX_KAFKA_NOT_LEADER_OR_FOLLOWER; // only a stale start makes nobody skip or stop
    if (!ox_kafka_target_check_epoch(t, in->current_leader_epoch)) {
        listing_finish(l, -1, -1);
        return;
    }
    if (in->timestamp <= EARLIEST_LOCAL) {
        listing_finish(l, listing_tier_offset(t->partition, in->timestamp), -1);
        return;
    }
    int64_t limit = request->isolation_level ? t->partition->stable : t->partition->high;
    if (wants_bound) {
        // Acknowledged records may wait behind an open Pulsar transaction. A mirror must not take over without them.
        if (!request->isolation_level && strcmp(r->client_id, OX_MIRROR_CLIENT_ID) == 0)
            limit = t->partition->end;
        listing_finish(
            l, in->timestamp == LATEST ? rewind_latest(r, t->partition, limit) : ox_partition_earliest(t->partition), -1);
        return;
    }
    struct searches *all = r->state;
    l->search = (struct ox_partition_search){.timestamp = in->timestamp, .limit = limit};
    ox_op_init(&l->search.op, r->loop, listing_searched, "kafka.list_offsets");
    if (all->running == SEARCHES_MAX || all->is_paced)
        ox_partition_expect_search(t->partition, in->timestamp);
    ox_list_push_back(&all->waiting, &l->link);
    searches_advance(r);
}

static const void *listing_overdue(struct ox_kafka_request *r)
{
    return r->response;
}

static void listings_start(struct ox_kafka_spread *s, size_t index)
{
    const struct partitions *all = s->request->state;
    kafka_item_start(&all->items[index], sizeof(struct listing));
}

void kafka_handle_list_offsets(struct ox_kafka_request *r)
{
    const struct oxk_list_offsets_request *request = r->body;
    struct oxk_list_offsets_response *response = r->response;
    struct searches *all = r->state = ox_kafka_alloc(r, 1, sizeof *all);
    ox_list_init(&all->waiting);
    for (size_t i = 0; i < request->n_topics; i++)
        for (size_t j = 0; j < request->topics[i].n_partitions; j++)
            if (listing_may_search(&request->topics[i].partitions[j]))
                ox_kafka_block(r);
    START_ITEMS(r, request, response, name, partition_index, listing_ready, struct listing, true, partitions_add);
    ox_kafka_set_timeout(r, request->timeout_ms, listing_overdue);
    if (all->partitions.n_items > KAFKA_ITEMS_AT_ONCE) {
        ox_kafka_spread(r, (struct ox_kafka_spread){.count = all->partitions.n_items, .start = listings_start});
        return;
    }
    for (size_t i = 0; i < all->partitions.n_items; i++)
        kafka_item_start(&all->partitions.items[i], sizeof(struct listing));
    ox_kafka_reply(r);
}

// ---- OffsetForLeaderEpoch

static void epoch_ready(struct ox_kafka_target *t)
{
    struct kafka_item *item = CONTAINER_OF(t, struct kafka_item, target);
    const struct oxk_offset_for_leader_epoch_request_partition *in = item->in;
    struct oxk_offset_for_leader_epoch_response_partition *out = item->out;
    if (!t->error && ox_owners_may_be_stale(&t->server->shard->owners))
        t->error = OX_KAFKA_NOT_LEADER_OR_FOLLOWER; // a stale end would look like a truncation
    if (ox_kafka_target_check_epoch(t, in->current_leader_epoch)) {
        out->leader_epoch = in->leader_epoch;
        out->end_offset = ox_partition_epoch_end(t->partition, &out->leader_epoch);
        out->end_offset = rewind_epoch_end(t->partition, in->leader_epoch, out->end_offset);
        if (out->end_offset >= 0 && ox_partition_end_is_open(t->partition, out->end_offset))
            out->end_offset = INT64_MAX; // an error would also stop the consumers that are within the copy
    }
    out->error_code = t->error;
    kafka_item_finish(item);
}

void kafka_handle_offset_for_leader_epoch(struct ox_kafka_request *r)
{
    const struct oxk_offset_for_leader_epoch_request *request = r->body;
    struct oxk_offset_for_leader_epoch_response *response = r->response;
    START_ITEMS(r, request, response, topic, partition, epoch_ready, struct kafka_item, true, kafka_item_start);
    ox_kafka_reply(r);
}

// ---- DeleteRecords

struct deletion {
    struct kafka_item item;
    struct ox_op op;
    struct ox_kafka_errand errand;
    int64_t old_start; // or -1
};

static void deletion_audit(struct deletion *d)
{
    const struct oxk_delete_records_response_partition *out = d->item.out;
    const struct ox_kafka_target *t = &d->item.target;
    struct ox_kafka_request *r = d->item.r;
    struct ox_audit_values values = {};
    r->audit.is_handled = true;
    if (!out->error_code && ox_partition_is_streams_purge(t->partition, r->client_id))
        return;
    if (!out->error_code)
        ox_audit_note_offset(&values, t->name, t->index, d->old_start, out->low_watermark);
    ox_kafka_audit(r, t->name, out->error_code, &values);
}

static void deletion_finish(struct deletion *d, int error)
{
    struct oxk_delete_records_response_partition *out = d->item.out;
    out->error_code = (int16_t)error;
    out->low_watermark = error ? -1 : d->item.target.partition->start;
    deletion_audit(d);
    kafka_item_finish(&d->item);
}

static void deletion_stored(struct ox_op *op)
{
    struct deletion *d = CONTAINER_OF(op, struct deletion, op);
    if (op->err == OX_E_BUSY) // as Kafka answers when a replica is behind
        deletion_finish(d, OX_KAFKA_REQUEST_TIMED_OUT);
    else
        deletion_finish(d, op->err == OX_E_INVALID ? OX_KAFKA_OFFSET_OUT_OF_RANGE : ox_kafka_partition_error(op->err));
}

static void deletion_serve(struct deletion *d)
{
    struct ox_kafka_target *t = &d->item.target;
    const struct oxk_delete_records_request_partition *in = d->item.in;
    if (d->item.r->answered)
        t->error = OX_KAFKA_REQUEST_TIMED_OUT;
    if (t->error || !ox_partition_may_delete(t->partition)) {
        deletion_finish(d, t->error ? t->error : OX_KAFKA_POLICY_VIOLATION);
        return;
    }
    ox_op_init(&d->op, d->item.r->loop, deletion_stored, "kafka.delete_records");
    struct ox_records_deletion request = {.offset = in->offset == LATEST ? t->partition->high : in->offset,
                                          .who = d->item.r->who,
                                          .client_id = d->item.r->client_id};
    ox_partition_delete_records(t->partition, &d->op, &request);
}

static void deletion_relayed(struct ox_op *op)
{
    struct deletion *d = CONTAINER_OF(op, struct deletion, errand.op);
    struct oxk_delete_records_response_partition *out = d->item.out;
    if (op->err) {
        deletion_serve(d);
        return;
    }
    out->error_code = d->errand.error;
    out->low_watermark = d->errand.error ? -1 : d->errand.offset;
    deletion_audit(d);
    kafka_item_finish(&d->item);
}

static void deletion_ready(struct ox_kafka_target *t)
{
    struct deletion *d = CONTAINER_OF(t, struct deletion, item.target);
    const struct oxk_delete_records_request_partition *in = d->item.in;
    d->old_start = t->error ? -1 : t->partition->start;
    d->errand = (struct ox_kafka_errand){
        .r = d->item.r, .topic = t->name, .partition = t->partition, .index = t->index, .offset = in->offset};
    ox_op_init(&d->errand.op, d->item.r->loop, deletion_relayed, "kafka.delete_records.relay");
    if (t->error || !t->server->relay || !t->server->relay->administer(&d->errand))
        deletion_serve(d);
}

static const void *deletion_overdue(struct ox_kafka_request *r)
{
    struct oxk_delete_records_response *response = r->response;
    for (size_t i = 0; i < response->n_topics; i++)
        for (size_t j = 0; j < response->topics[i].n_partitions; j++)
            if (response->topics[i].partitions[j].error_code)
                response->topics[i].partitions[j].low_watermark = -1;
    return response;
}

// Those that have not begun keep their timeout as the result.
static void deletions_start(struct ox_kafka_spread *s, size_t index)
{
    const struct partitions *all = s->request->state;
    if (!s->request->answered)
        kafka_item_start(&all->items[index], sizeof(struct deletion));
}

void kafka_handle_delete_records(struct ox_kafka_request *r)
{
    const struct oxk_delete_records_request *request = r->body;
    struct oxk_delete_records_response *response = r->response;
    struct partitions *all = r->state = ox_kafka_alloc(r, 1, sizeof *all);
    START_ITEMS(r, request, response, name, partition_index, deletion_ready, struct deletion, false, partitions_add);
    ox_kafka_set_timeout(r, request->timeout_ms, deletion_overdue);
    ox_kafka_spread(r, (struct ox_kafka_spread){.count = all->n_items, .start = deletions_start});
}
