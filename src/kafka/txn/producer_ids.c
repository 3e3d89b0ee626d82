// producer_ids.c - takes blocks of producer ids from the metadata store.
#include "kafka/txn/producer_ids.h"

#include <inttypes.h>

#define PATH "/oxbow/kafka/producer-ids"
#define BLOCK_IDS 1000

static ox_step refill_read(struct ox_seq *s);

// An unknown outcome is not settled by reading: another broker may have written the same value.
static ox_step refill_take(struct ox_seq *s)
{
    struct producer_ids *ids = CONTAINER_OF(s, struct producer_ids, seq);
    if (s->err)
        return s->err == OX_E_BAD_VERSION ? OX_GOTO(s, refill_read) : OX_FINISH(s, s->err);
    ox_free(ids->put.path);
    ids->next = ids->block;
    ids->end = ids->block + BLOCK_IDS;
    return OX_FINISH(s, OX_OK);
}

static ox_step refill_write(struct ox_seq *s)
{
    struct producer_ids *ids = CONTAINER_OF(s, struct producer_ids, seq);
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    int64_t expected = s->err ? OX_META_ABSENT : ids->get.stat.version;
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_str_add(&text, ids->get.value.data, ids->get.value.len);
    ox_buf_unref(&ids->get.value);
    if (ox_parse_i64(s->err ? "0" : ox_str_get(&text), ids->end, INT64_MAX - BLOCK_IDS, &ids->block) != OX_OK)
        return OX_FINISH(s, OX_E_CORRUPT);
    ox_str_truncate(&text, 0);
    ox_str_addf(&text, "%" PRId64, ids->block + BLOCK_IDS);
    struct ox_buf value = ox_buf_copy(text.data, text.len);
    ox_seq_bind(s, &ids->put.op, "kafka.producer_ids.write");
    ox_meta_put(ids->server->shard->meta, &ids->put, PATH, value, expected, 0);
    ox_buf_unref(&value);
    return OX_WAIT(s, refill_take);
}

static ox_step refill_read(struct ox_seq *s)
{
    struct producer_ids *ids = CONTAINER_OF(s, struct producer_ids, seq);
    ox_seq_bind(s, &ids->get.op, "kafka.producer_ids.read");
    ox_meta_get(ids->server->shard->meta, &ids->get, PATH);
    return OX_WAIT(s, refill_write);
}

static void refill_done(struct ox_seq *s, enum ox_err err)
{
    struct producer_ids *ids = CONTAINER_OF(s, struct producer_ids, seq);
    if (err)
        ox_warn(ids->server->shard->log, "kafka.producer_ids.failed", "path=%s error=%s", PATH, ox_err_name(err));
    while (!ox_list_empty(&ids->waiters))
        ox_op_finish(CONTAINER_OF(ox_list_pop_front(&ids->waiters), struct ox_op, link), err);
}

void producer_ids_init(struct producer_ids *ids, struct ox_kafka *k)
{
    *ids = (struct producer_ids){.server = k};
    ox_list_init(&ids->waiters);
}

void producer_ids_refill(struct producer_ids *ids, struct ox_op *op)
{
    ox_op_begin(op);
    ox_list_push_back(&ids->waiters, &op->link);
    if (ids->waiters.count == 1)
        ox_seq_start(&ids->seq, op->loop, "kafka.producer_ids", refill_read, refill_done);
}
