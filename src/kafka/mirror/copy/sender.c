// sender.c - one connection to a source broker, which carries forwarded batches in Produce requests.
//
// Kafka works on one request of a connection at a time, so each broker gets several connections. A client connection
// always uses the same one, which keeps its batches in order.
#include <string.h>

#include "base/encoding/crc32c.h"
#include "kafka/mirror/copy/alias.h"
#include "kafka/mirror/copy/forward.h"

#define FLIGHT_BYTES_MAX 5000000u // no request leaves while those in flight have this many
#define SHARE_AFTER_CALLS 5u      // see sender_is_due
#define PROMPT_NS OX_SEC          // see sender_adapt
// Batches share a request only up to this size. Azure Event Hubs closes the connection above 1,046,528 bytes.
#define REQUEST_BYTES_MAX 1000000u
#define BATCH_OVERHEAD_BYTES 20u // in a request, besides the name of its topic
#define SCAN_MAX 4096u           // queued batches that are considered for one request
#define SOURCE_TIMEOUT_MS 25000

struct sender {
    struct ox_map_node node;
    struct worker *worker;
    int32_t broker;
    unsigned lane, calls;
    unsigned window; // the most calls at once
    size_t bytes;    // of the calls
    struct ox_list queue;
};

struct sending {
    struct ox_source_call call;
    struct sender *sender;
    struct oxk_produce_request request;
    struct ox_arena arena;
    struct sent {
        struct forward *forward;
        struct ox_buf batch;
        const char *topic;
        int32_t partition;
    } *items;
    size_t count, cap, bytes;
    uint64_t sent_ns;
};

static const struct oxk_produce_request *forward_request(const struct forward *f)
{
    return f->client->r->body;
}

static const char *forward_transaction(const struct forward *f)
{
    return f->batch.attributes & OX_KBATCH_TRANSACTIONAL ? forward_request(f)->transactional_id : NULL;
}

// The version decides whether a transactional batch adds its partition to the transaction, and which errors come back.
static int16_t forward_version(const struct forward *f)
{
    int16_t version = f->client->r->version;
    return OX_MIN(version, forward_transaction(f) ? WITH_IMPLICIT_ADD : WITH_ABORTABLE - 1);
}

static int sent_compare(const void *left, const void *right)
{
    const struct sent *a = left, *b = right;
    int order = strcmp(a->topic, b->topic);
    return order ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

static void sending_take(struct sending *s, const struct oxk_produce_response_topic *topic)
{
    for (size_t i = 0; i < topic->n_partition_responses; i++) {
        struct sent key = {.topic = topic->name, .partition = topic->partition_responses[i].index};
        struct sent *item = bsearch(&key, s->items, s->count, sizeof key, sent_compare);
        if (!item || !item->forward)
            continue;
        forward_answered(item->forward, &topic->partition_responses[i], "the source sent no offset");
        item->forward = NULL;
    }
}

// A distant source needs many requests in flight. At an overloaded one they only queue, and a partition cannot move until
// they are answered. So the window doubles with each round trip while batches wait, and shrinks while answers are late.
static void sender_adapt(struct sender *sender, bool is_prompt)
{
    if (is_prompt && sender->calls + sender->queue.count > sender->window)
        sender->window++;
    else if (!is_prompt && sender->window > SHARE_AFTER_CALLS)
        sender->window--;
}

static void sending_answered(struct ox_op *op)
{
    struct sending *s = CONTAINER_OF(op, struct sending, call.op);
    const struct oxk_produce_response *response = s->call.call.response;
    struct worker *w = s->sender->worker;
    for (size_t i = 0; !op->err && i < response->n_responses; i++)
        sending_take(s, &response->responses[i]);
    for (size_t i = 0; i < s->count; i++) {
        if (s->items[i].forward)
            forward_answered(s->items[i].forward, NULL, op->err ? s->call.why : "the source left the partition out");
        ox_buf_unref(&s->items[i].batch);
    }
    sender_adapt(s->sender, !op->err && ox_now_ns(op->loop) - s->sent_ns < PROMPT_NS);
    s->sender->calls--;
    s->sender->bytes -= s->bytes;
    if (!ox_timer_started(&w->forwarding))
        ox_timer_start(&w->forwarding, 0);
    ox_kafka_call_fini(&s->call.call);
    ox_arena_fini(&s->arena);
    ox_free(s->items);
    ox_free(s);
    worker_release(w);
}

static void sending_add(struct sending *s, struct forward *f)
{
    const char *topic = f->copy->row.topic;
    bool repeats = s->count && strcmp(s->items[s->count - 1].topic, topic) == 0;
    topic = repeats ? s->items[s->count - 1].topic : ox_arena_strndup(&s->arena, topic, strlen(topic));
    *OX_APPEND(s->items, s->count, s->cap) =
        (struct sent){f, alias_apply(f->client->batch, &f->batch, f->alias), topic, f->copy->key.partition};
    sender_remove(f);
    forward_set_state(f, FORWARD_SENT);
    f->copy->sent[f->lane]++;
}

// A request has at most one batch of a partition, which must be its oldest.
static void sending_fill(struct sending *s)
{
    struct sender *sender = s->sender;
    const char *id = s->request.transactional_id;
    uint64_t number = ++sender->worker->sendings;
    size_t scanned = 0;
    OX_LIST_EACH_OF(&sender->queue, struct forward, in_sender, f) {
        const char *its = forward_transaction(f);
        bool oldest = f->copy->forwarding.sending != number, same_id = id && its ? strcmp(id, its) == 0 : id == its;
        f->copy->forwarding.sending = number;
        if (++scanned > SCAN_MAX)
            break;
        if (!oldest || !same_id || forward_version(f) != s->call.version_max)
            continue;
        size_t bytes = s->bytes + f->client->batch.len + strlen(f->copy->row.topic) + BATCH_OVERHEAD_BYTES;
        if (s->count && bytes > REQUEST_BYTES_MAX)
            break;
        s->bytes = bytes;
        sending_add(s, f);
    }
}

static void sending_list(struct sending *s)
{
    struct oxk_produce_request_topic *topic = NULL;
    qsort(s->items, s->count, sizeof *s->items, sent_compare);
    for (struct sent *item = s->items; item < s->items + s->count; item++) {
        if (!topic || strcmp(topic->name, item->topic) != 0) {
            topic = OX_KAFKA_APPEND(&s->arena, &s->request, topic_data);
            topic->name = item->topic;
        }
        *OX_KAFKA_APPEND(&s->arena, topic, partition_data) =
            (struct oxk_produce_request_partition){item->partition, {&item->batch, 1}};
    }
}

static void sender_send(struct sender *sender)
{
    const struct forward *first = CONTAINER_OF(ox_list_first(&sender->queue), struct forward, in_sender);
    const char *id = forward_transaction(first);
    int16_t version = forward_version(first);
    struct sending *s = ox_malloc_raw(sizeof *s);
    *s = (struct sending){.call = {.key = OX_KAFKA_API_PRODUCE,
                                   .version_min = version >= WITH_IMPLICIT_ADD ? WITH_IMPLICIT_ADD : 3,
                                   .version_max = version,
                                   .node = sender->broker,
                                   .lane = LANE_PRODUCE + sender->lane},
                          .sender = sender,
                          .request = {.acks = -1, .timeout_ms = SOURCE_TIMEOUT_MS}};
    ox_arena_init(&s->arena, SIZE_MAX);
    s->request.transactional_id = id ? ox_arena_strndup(&s->arena, id, strlen(id)) : NULL;
    sending_fill(s);
    sending_list(s);
    s->sent_ns = ox_now_ns(sender->worker->all->loop);
    sender->calls++;
    sender->bytes += s->bytes;
    worker_hold(sender->worker);
    ox_op_init(&s->call.op, sender->worker->all->loop, sending_answered, "mirror.forward");
    ox_source_call(sender->worker->mirror->source, &s->call, &s->request);
}

// Behind a few requests, batches wait and then share one, which saves the source a replication for each. But the batches
// of one partition can never share, so the requests that carry that partition do not count. For example, 100 batches for
// one partition can be in flight together, and 100 batches for 100 partitions need at most 6.
static bool sender_is_due(struct sender *sender)
{
    size_t scanned = 0;
    if (sender->bytes >= FLIGHT_BYTES_MAX || sender->calls >= sender->window)
        return false;
    OX_LIST_EACH_OF(&sender->queue, const struct forward, in_sender, f)
        if (sender->calls < SHARE_AFTER_CALLS + f->copy->sent[f->lane] || ++scanned == SCAN_MAX)
            return true;
    return false;
}

void senders_flush(struct worker *w)
{
    OX_MAP_EACH_OF(&w->senders, struct sender, node, sender)
        while (w->mirror->source && sender_is_due(sender))
            sender_send(sender);
}

void sender_add(struct forward *f)
{
    struct worker *w = f->copy->worker;
    const char *peer = f->client->r->peer;
    int32_t broker = f->copy->fetch.leader.node;
    unsigned lane = f->lane = ox_crc32c(0, peer, strlen(peer)) % PRODUCE_LANES;
    uint64_t key = (uint64_t)broker * PRODUCE_LANES + lane;
    f->sender = CONTAINER_OR_NULL(ox_map_find_u64(&w->senders, key), struct sender, node);
    if (!f->sender) {
        f->sender = ox_malloc_raw(sizeof *f->sender);
        *f->sender = (struct sender){.worker = w, .broker = broker, .lane = lane, .window = SHARE_AFTER_CALLS};
        ox_list_init(&f->sender->queue);
        ox_map_put_u64(&w->senders, &f->sender->node, key);
    }
    forward_set_state(f, FORWARD_QUEUED);
    ox_list_push_back(&f->sender->queue, &f->in_sender);
}

void sender_remove(struct forward *f)
{
    ox_list_remove(&f->sender->queue, &f->in_sender);
    f->sender = NULL;
}

void senders_free(struct worker *w)
{
    OX_MAP_EACH_OF(&w->senders, struct sender, node, sender) {
        ox_map_remove(&w->senders, &sender->node);
        ox_free(sender);
    }
}
