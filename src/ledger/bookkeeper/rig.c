// rig.c - for tests: clients of a simulated cluster.
#include "ledger/bookkeeper/rig.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/crc32c.h"

#define RIG_LEDGER_PATH OX_SIM_LEDGER_ROOT "/00/0000/L%04d"

void rig_init(struct rig *r, uint64_t seed, size_t bookies, struct ox_quorums quorums)
{
    static const char *const names[RIG_CLIENTS] = {"first", "second", "third"};
    *r = (struct rig){
        .sim = ox_sim_new(seed, NULL),
        .params = {.name = "default", .uri = "sim:", .root = OX_SIM_LEDGER_ROOT, .config = ox_bk_config_default()}};
    r->params.config.quorums = quorums;
    r->cluster = ox_sim_cluster_new(r->sim, "bookie", bookies);
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        r->nodes[i] = ox_sim_node_new(r->sim, names[i]);
    ox_kv_set(&r->owner, "application", "test");
}

void rig_fini(struct rig *r)
{
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        rig_disconnect(r, i);
    ox_sim_cluster_free(r->cluster);
    ox_sim_free(r->sim);
    ox_kv_fini(&r->owner);
    ox_racks_fini(&r->racks);
}

int rig_teardown(void **state)
{
    rig_fini(*state);
    return 0;
}

enum ox_err rig_connect(struct rig *r, size_t client)
{
    struct ox_bk_open op;
    r->params.net = ox_sim_net(r->nodes[client]);
    r->params.give_meta = ox_meta_memory_new(r->params.net->loop, r->cluster->tree, r->faults);
    ox_op_init(&op.op, r->params.net->loop, ox_sim_done, "connect");
    ox_bk_open(&op, &r->params);
    enum ox_err err = ox_sim_wait(r->sim, &op.op);
    r->places[client] = op.place;
    if (op.place)
        op.place->racks = &r->racks;
    snprintf(r->why, sizeof r->why, "%s", op.why);
    return err;
}

void rig_disconnect(struct rig *r, size_t client)
{
    struct ox_place *p = r->places[client];
    struct ox_op op;
    if (!p)
        return;
    OX_LIST_EACH(&p->handles, link)
        ox_ledger_release(CONTAINER_OF(link, struct ox_ledger, link));
    ox_op_init(&op, p->loop, ox_sim_done, "disconnect");
    ox_place_close(p, &op);
    r->places[client] = NULL;
    assert_int_equal(ox_sim_wait(r->sim, &op), OX_OK);
}

struct ox_place *rig_place(struct rig *r, size_t client)
{
    if (!r->places[client])
        assert_int_equal(rig_connect(r, client), OX_OK);
    return r->places[client];
}

struct ox_buf rig_payload(int64_t ledger, int64_t entry)
{
    struct ox_random random;
    ox_random_seed(&random, (uint64_t)(ledger << 32 | entry));
    size_t len = ox_random_below(&random, entry % 97 == 13 ? 80000 : entry % 11 == 5 ? 5000 : 100);
    uint8_t *to;
    struct ox_buf payload = ox_buf_new(len, &to);
    for (size_t at = 0; at < len; at += 16)
        memset(to + at, (uint8_t)ox_random_next(&random), OX_MIN(len - at, 16u));
    return payload;
}

void rig_start_append(struct ox_ledger *l, struct ox_append *a, int64_t entry, ox_op_fn done)
{
    struct ox_buf payload = rig_payload(l->info.id, entry);
    uint32_t tail = entry % 2 ? (uint32_t)payload.len / 2 : 0;
    *a = (struct ox_append){.entry = entry, .parts = {payload}, .part_count = 1, .tail_len = tail};
    a->tail_crc = ox_crc32c(0, payload.data + payload.len - tail, tail);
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

enum ox_err rig_create(struct rig *r, int64_t id, const struct ox_placement *placement, struct ox_ledger **ret)
{
    struct ox_ledger_create op;
    ox_op_init(&op.op, rig_place(r, 0)->loop, ox_sim_done, "create");
    ox_ledger_create_placed(r->places[0], &op, id, &r->owner, placement);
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
    assert_int_equal(read.count, err == OX_OK ? l->info.last_entry + 1 : 0);
    assert_int_equal(length, err == OX_OK ? l->info.length : 0);
    rig_check_read(l->info.id, &read);
    return err;
}

enum ox_err rig_put(struct rig *r, const char *path, struct ox_buf value, int64_t version)
{
    struct ox_meta_put put = {0};
    ox_op_init(&put.op, r->cluster->meta->loop, ox_sim_done, "put");
    ox_meta_put(r->cluster->meta, &put, path, value, version, 0);
    return ox_sim_wait(r->sim, &put.op);
}

int64_t rig_metadata(struct rig *r, int64_t ledger, struct ox_bk_metadata *ret)
{
    char path[64];
    struct ox_meta_get get = {0};
    snprintf(path, sizeof path, RIG_LEDGER_PATH, (int)ledger);
    ox_op_init(&get.op, r->cluster->meta->loop, ox_sim_done, "get");
    ox_meta_get(r->cluster->meta, &get, path);
    assert_int_equal(ox_sim_wait(r->sim, &get.op), OX_OK);
    assert_int_equal(ox_bk_metadata_decode(get.value, ret), OX_OK);
    ox_buf_unref(&get.value);
    return get.stat.version;
}

struct ox_sim_bookie *rig_member(struct rig *r, struct ox_ledger *l, uint32_t member)
{
    return ox_sim_cluster_bookie(r->cluster, bk_last_segment(&bk_ledger_of(l)->metadata)->bookies[member]);
}

static struct ox_buf rig_copy(struct rig *r, const struct ox_bk_metadata *m, int64_t ledger, int64_t entry, uint32_t nth)
{
    const char *id = ox_bk_metadata_segment(m, entry)->bookies[(entry + nth) % m->ensemble];
    return ox_sim_bookie_find(ox_sim_cluster_bookie(r->cluster, id), ledger, entry);
}

uint32_t rig_copies(struct rig *r, const struct ox_bk_metadata *m, int64_t ledger, int64_t entry)
{
    uint32_t copies = 0;
    for (uint32_t i = 0; i < m->write; i++)
        copies += rig_copy(r, m, ledger, entry, i).len > 0;
    return copies;
}

static struct ox_sim_bookie *rig_outsider(struct rig *r, const struct ox_bk_segment *segment, uint32_t ensemble)
{
    for (size_t b = r->cluster->count; b-- > 0;) {
        bool outside = true;
        for (uint32_t i = 0; i < ensemble; i++)
            outside &= ox_sim_cluster_bookie(r->cluster, segment->bookies[i]) != &r->cluster->bookies[b];
        if (outside)
            return &r->cluster->bookies[b];
    }
    return NULL;
}

bool rig_rereplicate(struct rig *r, int64_t ledger, size_t segment, uint32_t member)
{
    OX_CLEANUP(ox_bk_metadata_fini)
    struct ox_bk_metadata m = {0};
    int64_t version = rig_metadata(r, ledger, &m);
    struct ox_bk_segment *s = &m.segments[segment % m.segment_count];
    char **id = &s->bookies[member % m.ensemble], path[64];
    struct ox_sim_bookie *from = ox_sim_cluster_bookie(r->cluster, *id), *to = rig_outsider(r, s, m.ensemble);
    if (!to || (s == bk_last_segment(&m) && m.state != OX_BK_CLOSED))
        return false;
    int64_t last = s == bk_last_segment(&m) ? m.last_entry : s[1].first - 1;
    for (int64_t entry = s->first; entry <= last; entry++)
        for (uint32_t i = 0; i < m.write; i++)
            if (rig_copy(r, &m, ledger, entry, i).len > 0)
                ox_sim_bookie_put(to, ledger, entry, rig_copy(r, &m, ledger, entry, i));
    ox_free(*id);
    *id = ox_strdup(ox_sim_node_name(to->node));
    snprintf(path, sizeof path, RIG_LEDGER_PATH, (int)ledger);
    struct ox_buf node = ox_bk_metadata_encode(&m);
    bool moved = rig_put(r, path, node, version) == OX_OK;
    ox_buf_unref(&node);
    for (int64_t entry = s->first; moved && entry <= last; entry++)
        ox_sim_bookie_put(from, ledger, entry, ox_buf_empty());
    return moved;
}
