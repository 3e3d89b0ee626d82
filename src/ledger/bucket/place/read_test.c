// read_test.c - which reads may use the cache, and what many readers cost.
#include "io/pages.h"
#include "ledger/bucket/read/cache.h"
#include "ledger/bucket/rig.h"

#define READERS 16
#define ENTRIES 2000

static struct ox_ledger *open_ledger(struct rig *r, int64_t id)
{
    struct ox_ledger *l = NULL;
    assert_int_equal(rig_open(r, 1, id, OX_OPEN_READ_ONLY, &l), OX_OK);
    return l;
}

// Reads as a consumer does, and returns the number of entries.
static int64_t consume(struct rig *r, struct ox_ledger *l, int64_t first, uint64_t bytes_max)
{
    struct ox_read read = {.first = first, .last = INT64_MAX, .bytes_max = bytes_max, .mode = OX_FETCH_CACHED};
    ox_op_init(&read.op, l->place->loop, ox_sim_done, "read");
    ox_ledger_read(l, &read);
    assert_int_equal(ox_sim_wait(r->sim, &read.op), OX_OK);
    int64_t count = (int64_t)read.count;
    rig_check_read(l->info.id, &read);
    return count;
}

static void test_consumers_share_blocks_that_a_proof_does_not_use(void **state)
{
    struct rig *r = *state;
    assert_int_equal(rig_close(r, rig_write(r, 0, 1, 1)), OX_OK);
    rig_write_bulk(r, 0, 2, 10);
    for (int64_t id = 1; id <= 2; id++) {
        assert_int_equal(consume(r, open_ledger(r, id), 0, UINT64_MAX), 10);
        assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, id == 1 ? "j/" : "c/", 0)));
        struct ox_ledger *l = open_ledger(r, id);
        assert_int_equal(consume(r, l, 0, UINT64_MAX), 10);
        assert_int_equal(rig_read_all(r, l), OX_E_CORRUPT);
    }
}

static void test_consumer_fetches_a_damaged_block_again(void **state)
{
    struct rig *r = *state;
    rig_write_bulk(r, 0, 1, 100);
    ox_sim_bucket_damage(r->bucket, rig_key(r, "c/", 0), 2000);
    assert_int_equal(consume(r, open_ledger(r, 1), 0, 1), 1);
    ox_sim_bucket_damage(r->bucket, rig_key(r, "c/", 0), 2000); // only the cache has the damage now
    *r->counts = (struct ox_sim_bucket_counts){0};
    assert_int_equal(consume(r, open_ledger(r, 1), 0, UINT64_MAX), 100);
    assert_int_equal(r->counts->requests[OX_BUCKET_GET], 1);
}

// The entries differ in size by a factor of 1,000.
static void test_more_readers_than_the_cache_has_blocks(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[READERS];
    int64_t next[READERS] = {0};
    uint64_t bytes = 0;
    r->params.config.block_bytes = 512u << 10;
    r->params.config.cache_bytes = READERS / 4 * r->params.config.block_bytes;
    for (int64_t i = 0; i < READERS; i++) {
        rig_write_bulk(r, 0, i, ENTRIES);
        ledgers[i] = open_ledger(r, i);
        bytes += ledgers[i]->info.length;
    }
    *r->counts = (struct ox_sim_bucket_counts){0};
    for (size_t left = READERS, i = 0; left > 0; i = (i + 1) % READERS) {
        if (next[i] == ENTRIES)
            continue;
        next[i] += consume(r, ledgers[i], next[i], r->params.config.block_bytes / 2);
        left -= next[i] == ENTRIES;
    }
    assert_in_range(r->counts->get_bytes, bytes, bytes * 3 / 2);
}

static uint64_t container_memory(struct ox_loop *loop)
{
    (void)loop;
    return 256u << 20;
}

static uint64_t cache_size(struct ox_loop *loop, uint64_t configured)
{
    struct bp_place place = {.place.loop = loop, .config.cache_bytes = configured};
    struct bp_cache *cache = bp_cache_new(&place);
    uint64_t bytes = 2 * bp_cache_share(cache);
    bp_cache_free(cache);
    return bytes;
}

static void test_default_size_follows_the_memory(void **state)
{
    struct ox_loop *loop = rig_place(*state, 0)->loop;
    const struct ox_loop_body *machine = loop->body;
    struct ox_loop_body container = *machine;
    container.pages = &(struct ox_pages_body){.total = container_memory};
    assert_int_equal(cache_size(loop, 0), 512u << 20);
    loop->body = &container;
    assert_int_equal(cache_size(loop, 0), 32u << 20);
    assert_int_equal(cache_size(loop, 100u << 20), 100u << 20);
    loop->body = machine;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_consumers_share_blocks_that_a_proof_does_not_use),
        RIG_TEST(test_consumer_fetches_a_damaged_block_again),
        RIG_TEST(test_more_readers_than_the_cache_has_blocks),
        RIG_TEST(test_default_size_follows_the_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
