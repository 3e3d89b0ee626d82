// rig.c - for tests: brokers that share a simulated bucket and metadata store.
#include "ledger/bucket/rig.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "bucket/retry.h"

void rig_init(struct rig *r, uint64_t seed)
{
    static const char *const names[RIG_CLIENTS] = {"first", "second", "third"};
    *r = (struct rig){
        .sim = ox_sim_new(seed, NULL),
        .tree = ox_meta_memory_tree_new(),
        .params = {.name = "cloud", .uri = "s3://sim/test", .create = true, .config = ox_bucket_place_config_default()}};
    r->bucket = ox_sim_bucket_new(r->sim, "s3");
    r->faults = ox_sim_bucket_faults(r->bucket);
    r->counts = ox_sim_bucket_counts(r->bucket);
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        r->nodes[i] = ox_sim_node_new(r->sim, names[i]);
    ox_kv_set(&r->owner, "application", "test");
}

void rig_fini(struct rig *r)
{
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        rig_disconnect(r, i);
    assert_int_equal(r->counts->overwrites, 0);
    ox_sim_bucket_free(r->bucket);
    ox_meta_memory_tree_free(r->tree);
    ox_sim_free(r->sim);
    ox_kv_fini(&r->owner);
}

int rig_setup(void **state)
{
    *state = ox_malloc(sizeof(struct rig));
    rig_init(*state, 1);
    return 0;
}

int rig_teardown(void **state)
{
    rig_fini(*state);
    ox_free(*state);
    return 0;
}

// ---- processes

void rig_use_rows(struct rig *r)
{
    ox_meta_memory_tree_set_rows(r->tree, (struct ox_rows_advice){.budget_percent = 100});
    r->fast = (struct ox_fast_writes){.enabled = true, .bytes_per_s = 32u << 20, .pending_bytes_max = 128u << 20};
    r->params.fast = &r->fast;
}

static void rig_close_meta(struct rig *r, size_t client)
{
    struct ox_op op;
    ox_op_init(&op, r->metas[client]->loop, ox_sim_done, "close the session");
    ox_meta_close(r->metas[client], &op);
    r->metas[client] = NULL;
    (void)ox_sim_wait(r->sim, &op);
}

void rig_start_connect(struct rig *r, size_t client, struct ox_bucket_place_open *op)
{
    struct ox_loop *loop = ox_sim_loop(r->nodes[client]);
    r->params.meta = r->metas[client] = ox_meta_memory_new(loop, r->tree, r->meta_faults);
    r->params.give_bucket = ox_bucket_retry_new(ox_sim_bucket_connect(r->bucket, loop), r->params.name, NULL);
    ox_op_init(&op->op, loop, ox_sim_done, "connect");
    ox_bucket_place_open(op, &r->params);
}

enum ox_err rig_await_connect(struct rig *r, size_t client, struct ox_bucket_place_open *op)
{
    enum ox_err err = ox_sim_wait(r->sim, &op->op);
    r->places[client] = op->place;
    snprintf(r->why, sizeof r->why, "%s", op->why);
    if (err != OX_OK)
        rig_close_meta(r, client);
    return err;
}

enum ox_err rig_connect(struct rig *r, size_t client)
{
    struct ox_bucket_place_open op;
    rig_start_connect(r, client, &op);
    return rig_await_connect(r, client, &op);
}

void rig_disconnect(struct rig *r, size_t client)
{
    struct ox_place *p = r->places[client];
    struct ox_op op;
    if (!p)
        return;
    OX_LIST_EACH_OF(&p->handles, struct ox_ledger, link, l)
        ox_ledger_release(l);
    ox_op_init(&op, p->loop, ox_sim_done, "disconnect");
    ox_place_close(p, &op);
    r->places[client] = NULL;
    assert_int_equal(ox_sim_wait(r->sim, &op), OX_OK);
    rig_close_meta(r, client);
}

void rig_crash(struct rig *r, size_t client)
{
    uint64_t session_id = r->metas[client] ? r->metas[client]->session_id : 0;
    ox_sim_node_crash(r->nodes[client], OX_SIM_CRASH_PROCESS);
    rig_disconnect(r, client);
    ox_sim_node_restart(r->nodes[client]);
    if (session_id != 0)
        ox_meta_memory_expire(r->tree, session_id);
}

struct ox_place *rig_place(struct rig *r, size_t client)
{
    if (!r->places[client])
        assert_int_equal(rig_connect(r, client), OX_OK);
    return r->places[client];
}

void rig_lead(struct rig *r, size_t client, uint64_t ns)
{
    for (uint64_t done = 0; done < ns; done += OX_SEC) {
        ox_place_upkeep(rig_place(r, client));
        ox_sim_run_for(r->sim, OX_SEC);
    }
}

// ---- entries

struct ox_buf rig_payload(int64_t ledger, int64_t entry)
{
    struct ox_random random;
    ox_random_seed(&random, (uint64_t)ledger << 32 | (uint64_t)entry);
    size_t len = ox_random_below(&random, entry % 97 == 13 ? 80000 : entry % 11 == 5 ? 5000 : 100);
    uint8_t *to;
    struct ox_buf payload = ox_buf_new(len, &to);
    for (size_t at = 0; at < len; at += 64)
        memset(to + at, (uint8_t)ox_random_next(&random), OX_MIN(len - at, 64u));
    return payload;
}

void rig_start_append(struct ox_ledger *l, struct ox_append *a, int64_t entry, ox_op_fn done)
{
    struct ox_buf payload = rig_payload(l->info.id, entry);
    uint32_t tail = entry % 2 ? (uint32_t)payload.len / 2 : 0;
    *a = (struct ox_append){.entry = entry, .parts = {payload}, .part_count = 1, .tail_len = tail};
    a->tail_crc = tail ? ox_crc32c(0, payload.data + payload.len - tail, tail) : 0;
    ox_op_init(&a->op, l->place->loop, done, "append");
    ox_ledger_append(l, a);
}

void rig_check_read(int64_t ledger, struct ox_read *read)
{
    for (size_t i = 0; i < read->count; i++) {
        struct ox_buf expected = rig_payload(ledger, read->first + (int64_t)i);
        assert_true(ox_buf_equal(read->entries[i], expected));
        ox_buf_unref(&expected);
    }
    ox_read_fini(read);
}

// ---- calls

enum ox_err rig_create(struct rig *r, size_t client, int64_t id, bool bulk, struct ox_ledger **ret)
{
    struct ox_ledger_create op;
    ox_op_init(&op.op, rig_place(r, client)->loop, ox_sim_done, "create");
    ox_ledger_create_placed(r->places[client], &op, id, &r->owner, &(struct ox_placement){.bulk = bulk});
    enum ox_err err = ox_sim_wait(r->sim, &op.op);
    *ret = op.ledger;
    return err;
}

enum ox_err rig_open(struct rig *r, size_t client, int64_t id, enum ox_open_mode mode, struct ox_ledger **ret)
{
    struct ox_ledger_open op;
    ox_op_init(&op.op, rig_place(r, client)->loop, ox_sim_done, "open");
    ox_ledger_open(r->places[client], &op, id, mode, &r->owner);
    enum ox_err err = ox_sim_wait(r->sim, &op.op);
    *ret = op.ledger;
    return err;
}

enum ox_err rig_append(struct rig *r, struct ox_ledger *l, size_t count)
{
    struct ox_append *appends = ox_calloc(count, sizeof *appends);
    for (size_t i = 0; i < count; i++)
        rig_start_append(l, &appends[i], l->info.last_entry + 1 + (int64_t)i, ox_sim_done);
    enum ox_err err = ox_sim_wait(r->sim, &appends[count - 1].op);
    for (size_t i = 0; i < count; i++)
        ox_buf_unref(&appends[i].parts[0]);
    ox_free(appends);
    return err;
}

enum ox_err rig_close(struct rig *r, struct ox_ledger *l)
{
    struct ox_ledger_close op;
    ox_op_init(&op.op, l->place->loop, ox_sim_done, "close");
    ox_ledger_close(l, &op);
    return ox_sim_wait(r->sim, &op.op);
}

enum ox_err rig_delete(struct rig *r, size_t client, int64_t id)
{
    struct ox_ledger_delete op;
    ox_op_init(&op.op, rig_place(r, client)->loop, ox_sim_done, "delete");
    ox_ledger_delete(r->places[client], &op, id, &r->owner);
    return ox_sim_wait(r->sim, &op.op);
}

enum ox_err rig_read_all(struct rig *r, struct ox_ledger *l)
{
    struct ox_read read = {.last = INT64_MAX, .bytes_max = UINT64_MAX};
    if (l->info.last_entry < 0)
        return OX_OK;
    ox_op_init(&read.op, l->place->loop, ox_sim_done, "read");
    ox_ledger_read(l, &read);
    enum ox_err err = ox_sim_wait(r->sim, &read.op);
    uint64_t length = 0;
    for (size_t i = 0; i < read.count; i++)
        length += read.entries[i].len;
    snprintf(r->why, sizeof r->why, "%s", read.where);
    assert_int_equal(read.count, err == OX_OK ? l->info.last_entry + 1 : 0);
    assert_int_equal(length, err == OX_OK ? l->info.length : 0);
    rig_check_read(l->info.id, &read);
    return err;
}

int64_t rig_verify(struct rig *r, size_t client, int64_t id)
{
    struct ox_ledger *l;
    assert_int_equal(rig_open(r, client, id, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(rig_read_all(r, l), OX_OK);
    int64_t entries = l->info.last_entry + 1;
    ox_ledger_release(l);
    return entries;
}

struct ox_ledger *rig_write(struct rig *r, size_t client, int64_t id, size_t objects)
{
    struct ox_ledger *l;
    assert_int_equal(rig_create(r, client, id, false, &l), OX_OK);
    for (size_t i = 0; i < objects; i++)
        assert_int_equal(rig_append(r, l, 10), OX_OK);
    return l;
}

void rig_write_bulk(struct rig *r, size_t client, int64_t id, size_t entries)
{
    struct ox_ledger *l;
    assert_int_equal(rig_create(r, client, id, true, &l), OX_OK);
    assert_int_equal(rig_append(r, l, entries), OX_OK);
    assert_int_equal(rig_close(r, l), OX_OK);
    ox_ledger_release(l);
}

const char *rig_key(struct rig *r, const char *prefix, size_t index)
{
    const char *key = ox_sim_bucket_key(r->bucket, prefix, index);
    assert_non_null(key);
    snprintf(r->key, sizeof r->key, "%s", key);
    return r->key;
}

void rig_mark(struct rig *r, size_t client, uint64_t value)
{
    struct ox_place_mark mark = {.instance = "ours", .at_least = value};
    ox_op_init(&mark.op, rig_place(r, client)->loop, ox_sim_done, "mark");
    ox_place_mark(r->places[client], &mark);
    assert_int_equal(ox_sim_wait(r->sim, &mark.op), OX_OK);
}

void rig_sweep(struct rig *r, size_t client)
{
    struct ox_meta_put put;
    rig_mark(r, client, 1);
    char *path = ox_asprintf(OX_GENERATION_NODE_PREFIX "%s", r->places[client]->identity);
    ox_op_init(&put.op, r->places[client]->loop, ox_sim_done, "generation");
    ox_meta_put(r->metas[client], &put, path, ox_buf_static("1 1", 3), OX_META_ANY, 0);
    assert_int_equal(ox_sim_wait(r->sim, &put.op), OX_OK);
    ox_free(path);
    rig_lead(r, client, 20 * OX_SEC);
    ox_sim_run_for(r->sim, 25 * (3600 * OX_SEC));
    rig_lead(r, client, 20 * OX_SEC);
}

struct search {
    const char *text;
    size_t count;
};

static void search_visit(void *ctx, const char *path, struct ox_buf value)
{
    struct search *search = ctx;
    (void)value;
    search->count += strstr(path, search->text) != NULL;
}

size_t rig_count_nodes(struct rig *r, const char *text)
{
    struct search search = {.text = text};
    ox_meta_memory_tree_visit(r->tree, search_visit, &search);
    return search.count;
}

void rig_start_rebuild(struct rig *r, size_t client, struct ox_rebuild *op)
{
    ox_op_init(&op->op, rig_place(r, client)->loop, ox_sim_done, "rebuild");
    ox_rebuild_plan(r->places[client], op);
}

enum ox_err rig_await_rebuild(struct rig *r, struct ox_rebuild *op)
{
    if (ox_sim_wait(r->sim, &op->op) != OX_OK || !op->takes_over)
        return op->op.err;
    ox_rebuild_apply(op);
    return ox_sim_wait(r->sim, &op->op);
}

static void rig_count_write(void *ctx, const char *path, const struct ox_meta_get *node, uint64_t writer)
{
    (void)path;
    (void)node;
    (void)writer;
    ++*(uint64_t *)ctx;
}

enum ox_err rig_rebuild(struct rig *r, size_t client, struct ox_rebuild *op)
{
    rig_start_rebuild(r, client, op);
    const uint64_t *requests = r->counts->requests;
    uint64_t nodes = 0, objects = requests[OX_BUCKET_PUT] + requests[OX_BUCKET_DELETE];
    ox_meta_memory_tree_observe(r->tree, rig_count_write, &nodes);
    enum ox_err err = rig_await_rebuild(r, op);
    ox_meta_memory_tree_observe(r->tree, NULL, NULL);
    assert_true(op->takes_over || (nodes == 0 && objects == requests[OX_BUCKET_PUT] + requests[OX_BUCKET_DELETE]));
    return err;
}
