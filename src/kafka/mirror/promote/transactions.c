// transactions.c - ListTransactions and DescribeTransactions, at each broker of the source.
#include "kafka/mirror/promote/transactions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/sets/search.h"
#include "kafka/topics/names.h"

#define DESCRIBED_AT_ONCE 5000u
#define OPEN_STATES "Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"

bool transaction_is_ongoing(const struct oxk_describe_transactions_response_transaction *t)
{
    return strcmp(t->transaction_state, "Ongoing") == 0;
}

const char *transaction_find_outsider(const struct oxk_describe_transactions_response_transaction *t,
                                      const struct ox_map *topics)
{
    for (size_t i = 0; i < t->n_topics && transaction_is_ongoing(t); i++)
        if (!ox_kafka_name_is_internal(t->topics[i].topic) && !notes_last(topics, t->topics[i].topic))
            return t->topics[i].topic;
    return NULL;
}

static bool transaction_has(const struct oxk_describe_transactions_response_transaction *t, const char *topic, int32_t partition)
{
    for (size_t i = 0; i < t->n_topics; i++)
        for (size_t k = 0; k < t->topics[i].n_partitions; k++)
            if (t->topics[i].partitions[k] == partition && strcmp(t->topics[i].topic, topic) == 0)
                return true;
    return false;
}

int32_t transactions_count_open(const struct source_transactions *t, const char *topic, int32_t partition, int64_t producer_id)
{
    int32_t count = 0;
    for (size_t i = 0; i < t->all.n_transaction_states; i++) {
        const struct oxk_describe_transactions_response_transaction *each = &t->all.transaction_states[i];
        count += (producer_id < 0 || each->producer_id == producer_id) && transaction_has(each, topic, partition) &&
                 transaction_is_ongoing(each);
    }
    return count;
}

bool transactions_equal(const struct source_transactions *a, const struct source_transactions *b)
{
    return a->open_text && b->open_text ? strcmp(a->open_text, b->open_text) == 0 : a->open_text == b->open_text;
}

void transactions_fini(struct source_transactions *t)
{
    ox_arena_fini(&t->arena);
    ox_free(t->text);
    ox_free(t->open_text);
    *t = (struct source_transactions){.op = t->op};
}

// What has been decoded in a version can be encoded in it.
char *transactions_encode(const struct oxk_describe_transactions_response *all)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf bytes = {0};
    struct ox_str text = {0};
    enum ox_err err = ox_kafka_encode(&oxk_describe_transactions_response_type, 0, all, &bytes);
    OX_ASSERT(err == OX_OK);
    ox_base64_encode(&text, bytes.data, bytes.len);
    return ox_str_take(&text);
}

bool transactions_decode(struct source_transactions *t, const char *text)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    const struct oxk_describe_transactions_response *all;
    if (!text || !ox_base64_decode(&bytes, text, strlen(text)))
        return !text;
    struct ox_buf input = ox_buf_static(ox_str_get(&bytes), bytes.len);
    ox_arena_init(&t->arena, SIZE_MAX);
    if (ox_kafka_decode(&oxk_describe_transactions_response_type, 0, &t->arena, &input, &all))
        return false;
    t->all = *all;
    return true;
}

// ---- reading

struct reading {
    struct ox_seq seq;
    struct source_transactions *result;
    struct ox_source *source;
    const struct homes *homes;
    enum id_choice choice;
    struct ox_source_call metadata, list;
    struct description {
        struct ox_source_call call;
        struct description *earlier;
    } *last;
    size_t at, n_brokers;
    size_t listed; // how many ids of the broker's list have been dealt with
    const char *states[4];
    struct oxk_list_transactions_request filter;
    struct ox_arena arena;
    struct oxk_describe_transactions_request request;
    struct oxk_describe_transactions_response all; // points into the responses
};

static ox_step reading_describe(struct ox_seq *s);
static ox_step reading_list(struct ox_seq *s);

static struct reading *reading_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct reading, seq);
}

static bool reading_wants(const struct reading *r, const struct relayed *pattern)
{
    return pattern && (r->choice == IDS_RELAYED ? !pattern->promoted : pattern->promoting);
}

static ox_step reading_fail(struct reading *r, const struct ox_source_call *call, int16_t error)
{
    snprintf(r->result->why, sizeof r->result->why, "the source's transactions cannot be read: %s",
             call->op.err ? call->why : ox_kafka_error_name(error));
    return OX_FINISH(&r->seq, call->op.err ? call->op.err : OX_E_DISCONNECTED);
}

static int transaction_compare(const void *left, const void *right)
{
    const struct oxk_describe_transactions_response_transaction *a = left, *b = right;
    return strcmp(a->transactional_id, b->transactional_id);
}

static ox_step reading_end(struct reading *r)
{
    struct oxk_describe_transactions_response open = {0};
    if (r->all.n_transaction_states == 0)
        return OX_FINISH(&r->seq, OX_OK);
    qsort(r->all.transaction_states, r->all.n_transaction_states, sizeof *r->all.transaction_states, transaction_compare);
    for (size_t i = 0; i < r->all.n_transaction_states; i++)
        if (ox_strings_have(r->states, OX_COUNT(r->states), r->all.transaction_states[i].transaction_state))
            *OX_KAFKA_APPEND(&r->arena, &open, transaction_states) = r->all.transaction_states[i];
    r->result->open_text = open.n_transaction_states ? transactions_encode(&open) : NULL;
    r->result->text = transactions_encode(&r->all);
    return OX_FINISH(&r->seq, transactions_decode(r->result, r->result->text) ? OX_OK : OX_E_MALFORMED);
}

static ox_step reading_described(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    const struct ox_source_call *call = &r->last->call;
    const struct oxk_describe_transactions_response *response = call->call.response;
    if (s->err)
        return reading_fail(r, call, 0);
    for (size_t i = 0; i < response->n_transaction_states; i++) {
        const struct oxk_describe_transactions_response_transaction *t = &response->transaction_states[i];
        if (t->error_code == OX_KAFKA_TRANSACTIONAL_ID_NOT_FOUND) // its coordinator has expired it since the listing
            continue;
        if (t->error_code)
            return reading_fail(r, call, t->error_code);
        r->result->ending |= strncmp(t->transaction_state, "Prepare", strlen("Prepare")) == 0;
        *OX_KAFKA_APPEND(&r->arena, &r->all, transaction_states) = *t;
    }
    return OX_GOTO(s, reading_describe);
}

static ox_step reading_describe(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    const struct oxk_list_transactions_response *response = r->list.call.response;
    if (s->err || response->error_code)
        return reading_fail(r, &r->list, s->err ? 0 : response->error_code);
    r->request = (struct oxk_describe_transactions_request){0};
    while (r->listed < response->n_transaction_states && r->request.n_transactional_ids < DESCRIBED_AT_ONCE) {
        const char *id = response->transaction_states[r->listed++].transactional_id;
        if (reading_wants(r, homes_match(r->homes, id)))
            *OX_KAFKA_APPEND(&r->arena, &r->request, transactional_ids) = id;
    }
    if (r->request.n_transactional_ids == 0)
        return OX_GOTO(s, reading_list);
    r->last = ox_memdup(&(struct description){.earlier = r->last}, sizeof *r->last);
    struct ox_source_call *call = &r->last->call;
    *call = (struct ox_source_call){.key = OX_KAFKA_API_DESCRIBE_TRANSACTIONS, .node = r->list.node};
    ox_seq_bind(s, &call->op, "mirror.transactions.describe");
    ox_source_call(r->source, call, &r->request);
    return OX_WAIT(s, reading_described);
}

static ox_step reading_list(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    const struct oxk_metadata_response *metadata = r->metadata.call.response;
    if (r->at == r->n_brokers)
        return reading_end(r);
    r->listed = 0;
    r->list.key = OX_KAFKA_API_LIST_TRANSACTIONS;
    r->list.node = metadata->brokers[r->at++].node_id;
    ox_seq_bind(s, &r->list.op, "mirror.transactions.list");
    ox_source_call(r->source, &r->list, &r->filter);
    return OX_WAIT(s, reading_describe);
}

static ox_step reading_found_brokers(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    if (s->err)
        return reading_fail(r, &r->metadata, 0);
    r->n_brokers = ((const struct oxk_metadata_response *)r->metadata.call.response)->n_brokers;
    return OX_GOTO(s, reading_list);
}

static ox_step reading_start(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    bool wanted = false;
    OX_MAP_EACH_OF(&r->homes->patterns, const struct relayed, node, pattern)
        wanted |= reading_wants(r, pattern);
    if (!wanted)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &r->metadata.op, "mirror.transactions.brokers");
    ox_source_list_brokers(r->source, &r->metadata);
    return OX_WAIT(s, reading_found_brokers);
}

static void reading_done(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    for (struct description *d; (d = r->last); ox_free(d)) {
        r->last = d->earlier;
        ox_kafka_call_fini(&d->call.call);
    }
    ox_kafka_call_fini(&r->list.call);
    ox_kafka_call_fini(&r->metadata.call);
    ox_arena_fini(&r->arena);
    ox_free(r);
}

void transactions_read(struct source_transactions *t, struct ox_source *source, const struct homes *homes, enum id_choice choice)
{
    struct reading *r = ox_malloc_raw(sizeof *r);
    transactions_fini(t);
    *r = (struct reading){.result = t, .source = source, .homes = homes, .choice = choice, .states = {OPEN_STATES}};
    r->filter = OX_KAFKA_DEFAULTS(oxk_list_transactions_request);
    r->filter.state_filters = r->states;
    r->filter.n_state_filters = choice == IDS_OPEN ? OX_COUNT(r->states) : 0;
    ox_arena_init(&r->arena, SIZE_MAX);
    ox_seq_start_op(&r->seq, t->op.loop, &t->op, "mirror.transactions", reading_start, reading_done);
}
