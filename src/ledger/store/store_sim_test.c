// store_sim_test.c - random histories of a store on a simulated disk against a model: what was acknowledged is there, byte for byte, or reported as damaged.
//
// OX_STORE_SEEDS=FROM-TO chooses the seeds (default 1-20; each is run twice and must give the same events).
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "ledger/store/store_int.h"
#include "ledger/store/store_rig.h"

#define LEDGERS_MAX 400
#define WRITERS 4
#define OUTSTANDING 12

// What is known of a ledger from answers alone.
enum known { NEVER, MAYBE, SURELY };
struct model {
    int64_t id;
    enum known created, deleted, closed;
    bool fenced;
    int64_t acked, submitted; // last entry acknowledged, last handed over
    int64_t end;              // where it was closed, if closed == SURELY
};
struct load;
struct writer {
    struct ox_ledger *handle;
    struct model *m;
    uint32_t outstanding;
    bool broken;
};
// An operation under way.
struct act {
    union {
        struct ox_op op;
        struct ox_append append;
        struct ox_read read;
        struct ox_ledger_create create;
        struct ox_ledger_open open;
        struct ox_ledger_close close;
        struct ox_ledger_delete del;
        struct ox_next_id next;
    } u;
    struct load *load;
    struct model *m;
    struct writer *w;
    int64_t last;
};
struct load {
    struct store_rig rig;
    struct ox_random *random;
    struct model models[LEDGERS_MAX];
    size_t count;
    struct writer writers[WRITERS];
    uint32_t pending;
    int64_t last_id;
    bool flips, faults, full;
    const char *point; // crash point to arm, NULL: by chance
    bool fired;        // it was passed and the node has crashed there
    uint64_t reads, acks, corrupt;
};

static uint64_t load_below(struct load *l, uint64_t n)
{
    return ox_random_below(l->random, n);
}

// Sizes are a function of ledger and entry, so that any process can check any entry: mostly small, some empty, some large.
static size_t load_size(int64_t ledger, int64_t entry)
{
    uint64_t h = (uint64_t)ledger * 0x9e3779b97f4a7c15u + (uint64_t)entry * 0xc2b2ae3d27d4eb4fu;
    h ^= h >> 31;
    switch (h % 16) {
    case 0: return 0;
    case 1: return (size_t)(h >> 8) % 40000;
    default: return (size_t)(h >> 8) % 700;
    }
}

static struct act *act_new(struct load *l, struct model *m, ox_op_fn done, const char *name)
{
    struct act *a = ox_malloc(sizeof *a);
    a->load = l;
    a->m = m;
    ox_op_init(&a->u.op, l->rig.loop, done, name);
    l->pending++;
    return a;
}

static struct act *act_of(struct ox_op *op)
{
    return (struct act *)(void *)op;
}

static void act_free(struct act *a)
{
    a->load->pending--;
    ox_free(a);
}

static void load_check_entry(struct load *l, int64_t ledger, int64_t entry, struct ox_buf got)
{
    struct ox_buf want = store_rig_bytes(ledger, entry, load_size(ledger, entry));
    assert_true(ox_buf_equal(got, want));
    ox_buf_unref(&want);
    l->reads++;
}

// Appending.

static void load_appended(struct ox_op *op)
{
    struct act *a = act_of(op);
    struct load *l = a->load;
    if (op->err == OX_OK) {
        assert_int_equal(a->u.append.entry, a->m->acked + 1);
        assert_false(a->m->fenced);
        a->m->acked = a->u.append.entry;
        l->acks++;
        ox_sim_note(l->rig.sim, "acked", (uint64_t)a->m->id << 20 ^ (uint64_t)a->m->acked);
    } else if (a->w->m == a->m) {
        a->w->broken = true;
    }
    if (a->w->m == a->m)
        a->w->outstanding--;
    ox_buf_unref(&a->u.append.parts[0]);
    ox_buf_unref(&a->u.append.parts[1]);
    act_free(a);
}

static void load_append(struct load *l, struct writer *w)
{
    struct act *a = act_new(l, w->m, load_appended, "append");
    int64_t entry = w->m->submitted + 1;
    struct ox_buf bytes = store_rig_bytes(w->m->id, entry, load_size(w->m->id, entry));
    size_t half = bytes.len / 3;
    a->u.append.entry = entry;
    a->u.append.part_count = 2;
    a->u.append.parts[0] = ox_buf_sub(bytes, 0, half);
    a->u.append.parts[1] = ox_buf_sub(bytes, half, bytes.len - half);
    ox_buf_unref(&bytes);
    a->w = w;
    w->outstanding++;
    w->m->submitted = entry;
    ox_ledger_append(w->handle, &a->u.append);
}

// Creating.

static void load_created(struct ox_op *op)
{
    struct act *a = act_of(op);
    if (op->err == OX_OK) {
        a->m->created = SURELY;
        *a->w = (struct writer){.handle = a->u.create.ledger, .m = a->m};
    } else {
        a->w->m = NULL;
        assert_int_not_equal(op->err, OX_E_LEDGER_EXISTS);
    }
    act_free(a);
}

static struct ox_kv load_custom(void)
{
    struct ox_kv custom = {0};
    ox_kv_set(&custom, "owner", "rig");
    return custom;
}

static void load_id_given(struct ox_op *op)
{
    struct act *a = act_of(op);
    struct load *l = a->load;
    if (op->err != OX_OK || l->count == LEDGERS_MAX || ox_sim_loop(l->rig.node)->dead) {
        a->w->m = NULL;
        act_free(a);
        return;
    }
    assert_true(a->u.next.id > l->last_id);
    l->last_id = a->u.next.id;
    struct model *m = &l->models[l->count++];
    *m = (struct model){.id = a->u.next.id, .created = MAYBE, .acked = -1, .submitted = -1};
    struct act *c = act_new(l, m, load_created, "create");
    struct ox_kv custom = load_custom();
    c->w = a->w;
    c->w->m = m;
    ox_ledger_create(l->rig.place, &c->u.create, m->id, &custom);
    ox_kv_fini(&custom);
    act_free(a);
}

static struct model load_placeholder(void)
{
    return (struct model){0};
}

static void load_create(struct load *l, struct writer *w, struct model *reserved)
{
    struct act *a = act_new(l, NULL, load_id_given, "next id");
    a->w = w;
    *w = (struct writer){.m = reserved};
    ox_place_next_id(l->rig.place, &a->u.next);
}

// Closing, fencing, deleting.

static void load_closed(struct ox_op *op)
{
    struct act *a = act_of(op);
    if (op->err == OX_OK) {
        assert_true(a->u.close.last_entry >= a->m->acked && a->u.close.last_entry <= a->m->submitted);
        a->m->closed = SURELY;
        a->m->end = a->u.close.last_entry;
    }
    act_free(a);
}

static void writer_release(struct writer *w)
{
    struct ox_ledger *handle = w->handle;
    w->handle = NULL;
    w->m = NULL;
    if (handle)
        ox_ledger_release(handle);
}

static void load_close(struct load *l, struct writer *w)
{
    struct act *a = act_new(l, w->m, load_closed, "close");
    if (w->m->closed == NEVER)
        w->m->closed = MAYBE;
    ox_ledger_close(w->handle, &a->u.close);
    writer_release(w);
}

static void load_recovered(struct ox_op *op)
{
    struct act *a = act_of(op);
    struct model *m = a->m;
    if (op->err == OX_OK) {
        struct ox_ledger *h = a->u.open.ledger;
        assert_true(h->info.state == OX_LEDGER_CLOSED);
        assert_true(h->info.last_entry >= m->acked && h->info.last_entry <= m->submitted);
        if (m->closed == SURELY)
            assert_int_equal(h->info.last_entry, m->end);
        m->fenced = true;
        m->closed = SURELY;
        m->end = h->info.last_entry;
        assert_int_equal(m->deleted == SURELY, 0);
        ox_ledger_release(h);
    } else if (op->err == OX_E_NO_LEDGER) {
        assert_true(m->deleted != NEVER || m->created != SURELY);
    } else if (op->err == OX_E_CORRUPT || op->err == OX_E_IDENTITY_MISMATCH) {
        assert_true(a->load->flips);
    }
    act_free(a);
}

static void load_recover(struct load *l, struct model *m)
{
    struct act *a = act_new(l, m, load_recovered, "recover");
    struct ox_kv custom = load_custom();
    if (m->closed == NEVER)
        m->closed = MAYBE;
    ox_ledger_open(l->rig.place, &a->u.open, m->id, OX_OPEN_RECOVER, &custom);
    ox_kv_fini(&custom);
}

static void load_deleted(struct ox_op *op)
{
    struct act *a = act_of(op);
    if (op->err == OX_OK || (op->err == OX_E_NO_LEDGER && a->m->deleted == MAYBE))
        a->m->deleted = SURELY;
    act_free(a);
}

static void load_delete(struct load *l, struct model *m)
{
    struct act *a = act_new(l, m, load_deleted, "delete");
    struct ox_kv custom = load_custom();
    if (m->deleted == NEVER)
        m->deleted = MAYBE;
    ox_ledger_delete(l->rig.place, &a->u.del, m->id, &custom);
    ox_kv_fini(&custom);
}

// Reading back what a writer wrote.

static void load_read_done(struct ox_op *op)
{
    struct act *a = act_of(op);
    struct ox_read *r = &a->u.read;
    struct load *l = a->load;
    if (op->err == OX_OK) {
        assert_true(r->count > 0);
        for (size_t i = 0; i < r->count; i++)
            load_check_entry(l, a->m->id, r->first + (int64_t)i, r->entries[i]);
    } else if (op->err == OX_E_CORRUPT) {
        assert_true(l->flips);
    } else if (op->err == OX_E_NO_ENTRY) {
        assert_true(a->last < r->first);
    }
    ox_read_fini(r);
    act_free(a);
}

static void load_read(struct load *l, struct writer *w)
{
    struct act *a = act_new(l, w->m, load_read_done, "read");
    a->last = w->m->acked;
    a->u.read.first = (int64_t)load_below(l, (uint64_t)w->m->acked + 2);
    a->u.read.last = a->u.read.first + (int64_t)load_below(l, 50);
    a->u.read.bytes_max = load_below(l, 20000);
    ox_ledger_read(w->handle, &a->u.read);
}

// One step of the load.

static struct model *load_any(struct load *l)
{
    return l->count ? &l->models[load_below(l, l->count)] : NULL;
}

static bool load_written(struct load *l, const struct model *m)
{
    for (size_t i = 0; i < WRITERS; i++) {
        if (l->writers[i].m == m)
            return true;
    }
    return false;
}

static void load_step_writer(struct load *l, struct writer *w, struct model *reserved)
{
    uint64_t dice = load_below(l, 100);
    if (!w->m) {
        if (l->count + WRITERS < LEDGERS_MAX)
            load_create(l, w, reserved);
    } else if (!w->handle) {
        return; // being made
    } else if (w->broken) {
        if (w->outstanding == 0)
            writer_release(w);
    } else if (dice < 4) {
        load_close(l, w);
    } else if (dice < 5) {
        writer_release(w);
    } else if (dice < 20 && w->m->acked >= 0) {
        load_read(l, w);
    } else {
        for (uint64_t n = 1 + load_below(l, 6); n > 0 && w->outstanding < OUTSTANDING; n--)
            load_append(l, w);
    }
}

static void load_step(struct load *l, struct model *reserved)
{
    uint64_t dice = load_below(l, 100);
    struct model *m = load_any(l);
    if (dice < 90 || !m)
        load_step_writer(l, &l->writers[load_below(l, WRITERS)], reserved);
    else if (dice < 94)
        load_recover(l, m);
    else if (!load_written(l, m) && load_below(l, 3) == 0)
        load_delete(l, m);
    if (load_below(l, 3) == 0)
        ox_sim_run_for(l->rig.sim, load_below(l, 3000) * 1000);
}

static bool load_quiet(void *ctx)
{
    return ((struct load *)ctx)->pending == 0;
}

static void load_settle(struct load *l)
{
    assert_true(ox_sim_run(l->rig.sim, load_quiet, l, 600 * OX_SEC));
}

static void load_release_all(struct load *l)
{
    for (size_t i = 0; i < WRITERS; i++)
        writer_release(&l->writers[i]);
}

// Ends a round: in good order, or by a crash of process or machine.
static void load_end_round(struct load *l, bool machine_allowed)
{
    uint64_t dice = load_below(l, 10);
    struct store *s = store_of(l->rig.place);
    struct ox_journal_pos mark = s->journal.mark_written;
    bool alive = ox_sim_node_alive(l->rig.node);
    if (alive && dice < 4) {
        load_settle(l);
        load_release_all(l);
        load_settle(l);
        (void)!store_rig_close(&l->rig);
        return;
    }
    if (alive)
        ox_sim_node_crash(l->rig.node, machine_allowed && dice < 7 ? OX_SIM_CRASH_MACHINE : OX_SIM_CRASH_PROCESS);
    load_settle(l);
    load_release_all(l);
    (void)!store_rig_close(&l->rig);
    ox_sim_node_restart(l->rig.node);
    if (l->flips && mark.offset > OX_SEG_BLOCK) {
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf("store/seg-%016llx", (unsigned long long)mark.segment);
        ox_sim_disk_flip(l->rig.node, path, 0, mark.offset);
    }
}

static void load_random_faults(struct load *l)
{
    struct ox_sim_faults *f = ox_sim_faults(l->rig.sim);
    if (!l->faults)
        return;
    f->sync_fail = (uint32_t)load_below(l, 3000);
    if (l->rig.config.sync != OX_STORE_SYNC)
        f->sync_fail = 0; // what is acknowledged without a sync may be lost by a failed one
    f->write_fail = (uint32_t)load_below(l, 2000);
    f->read_fail = (uint32_t)load_below(l, 2000);
    f->slow_disk = (uint32_t)load_below(l, 10000);
    f->slow_job = (uint32_t)load_below(l, 10000);
}

static void load_heal(struct load *l)
{
    *ox_sim_faults(l->rig.sim) = (struct ox_sim_faults){0};
    ox_sim_disk_set_capacity(l->rig.node, UINT64_C(1) << 40);
}

// Verifying.

static void verify_entries(struct load *l, const struct model *m, struct ox_ledger *h)
{
    for (int64_t entry = 0; entry <= h->info.last_entry;) {
        struct ox_read r = {.first = entry, .last = h->info.last_entry, .bytes_max = 30000};
        ox_op_init(&r.op, l->rig.loop, ox_sim_done, "verify");
        ox_ledger_read(h, &r);
        enum ox_err err = ox_sim_wait(l->rig.sim, &r.op);
        if (err == OX_E_CORRUPT) {
            if (!l->flips)
                print_message("unexpected damage: %s\n", r.where);
            assert_true(l->flips);
            assert_true(strlen(r.where) > 0);
            l->corrupt++;
            entry++;
            continue;
        }
        assert_int_equal(err, OX_OK);
        for (size_t i = 0; i < r.count; i++)
            load_check_entry(l, m->id, entry + (int64_t)i, r.entries[i]);
        entry += (int64_t)r.count;
        ox_read_fini(&r);
    }
}

static void verify_open(struct load *l, struct model *m, struct ox_ledger *h)
{
    assert_true(m->deleted != SURELY);
    m->created = SURELY;
    m->deleted = NEVER;
    assert_true(h->info.last_entry >= m->acked);
    assert_true(h->info.last_entry <= m->submitted);
    if (m->closed == SURELY) {
        assert_true(h->info.state == OX_LEDGER_CLOSED);
        assert_int_equal(h->info.last_entry, m->end);
    } else if (h->info.state == OX_LEDGER_CLOSED) {
        assert_int_equal(m->closed, MAYBE);
        m->closed = SURELY;
        m->end = h->info.last_entry;
    }
    m->acked = h->info.last_entry; // whoever has seen it may rely on it
    verify_entries(l, m, h);
}

static void verify_all(struct load *l)
{
    for (size_t i = 0; i < l->count; i++) {
        struct model *m = &l->models[i];
        struct ox_ledger *h;
        enum ox_err err = store_rig_open_ledger(&l->rig, m->id, OX_OPEN_READ_ONLY, &h);
        if (err == OX_E_NO_LEDGER) {
            assert_true(m->created != SURELY || m->deleted != NEVER);
            if (m->created == SURELY || m->deleted == MAYBE)
                m->deleted = SURELY;
            m->created = m->created == SURELY ? SURELY : NEVER;
            continue;
        }
        if (err == OX_E_CORRUPT && l->flips) {
            l->corrupt++;
            continue;
        }
        assert_int_equal(err, OX_OK);
        verify_open(l, m, h);
        ox_ledger_release(h);
    }
}

static void load_open(struct load *l)
{
    enum ox_err err = OX_OK;
    for (int i = 0; i < 3; i++) {
        err = store_rig_open(&l->rig);
        if (err == OX_OK)
            return;
        if (!ox_sim_node_alive(l->rig.node))
            ox_sim_node_restart(l->rig.node);
        if (i == 1)
            load_heal(l);
    }
    assert_int_equal(err, OX_OK);
}

static void load_arm(struct load *l, bool machine_allowed)
{
    enum ox_sim_crash how = machine_allowed && load_below(l, 2) ? OX_SIM_CRASH_MACHINE : OX_SIM_CRASH_PROCESS;
    if (l->point && !l->fired && !ox_sim_armed(l->rig.node))
        ox_sim_arm(l->rig.node, l->point, 1 + (uint32_t)load_below(l, 2), how);
    else if (!l->point && load_below(l, 4) == 0)
        ox_sim_arm(l->rig.node, NULL, 1 + (uint32_t)load_below(l, 400), how);
}

// Whether the crash point that was armed has stopped the node by now.
static void load_look(struct load *l, bool was_armed)
{
    l->fired = l->fired || (l->point && was_armed && !ox_sim_armed(l->rig.node));
}

static void load_round(struct load *l, bool machine_allowed)
{
    bool armed = ox_sim_armed(l->rig.node);
    struct model reserved = load_placeholder();
    load_open(l);
    load_look(l, armed);
    struct ox_sim_faults faults = *ox_sim_faults(l->rig.sim);
    *ox_sim_faults(l->rig.sim) = (struct ox_sim_faults){0};
    if (ox_sim_node_alive(l->rig.node) && !ox_sim_armed(l->rig.node))
        verify_all(l);
    *ox_sim_faults(l->rig.sim) = faults;
    load_random_faults(l);
    load_arm(l, machine_allowed);
    if (l->full)
        ox_sim_disk_set_capacity(l->rig.node, ox_sim_disk_used(l->rig.node) + 1200 * 1024 + load_below(l, 800 * 1024));
    for (uint64_t n = 50 + load_below(l, 400); n > 0 && ox_sim_node_alive(l->rig.node); n--)
        load_step(l, &reserved);
    load_end_round(l, machine_allowed);
    load_look(l, l->point && !l->fired);
    if (!l->point)
        ox_sim_arm(l->rig.node, NULL, 0, OX_SIM_CRASH_PROCESS);
}

static void load_finish(struct load *l)
{
    struct ox_ledger *h;
    load_heal(l);
    load_open(l);
    verify_all(l);
    ox_sim_run_for(l->rig.sim, 5 * OX_SEC);
    assert_int_equal(store_rig_create(&l->rig, l->last_id + 100000, &h), OX_OK);
    assert_int_equal(store_rig_append(&l->rig, h, 0, 100), OX_OK);
    assert_int_equal(store_rig_read(&l->rig, h, 0, 100), OX_OK);
    ox_ledger_release(h);
    verify_all(l);
}

static void load_config(struct load *l, uint64_t seed)
{
    l->random = ox_sim_random(l->rig.sim);
    l->flips = seed % 3 == 0;
    l->faults = seed % 2 == 0;
    l->full = seed % 5 == 0;
    l->rig.config.compaction_percent = seed % 4 == 0 ? 0 : 60;
    l->rig.config.compaction_bytes_per_s = UINT64_C(100) << 20;
    l->rig.config.sync = seed % 7 == 0 ? OX_STORE_SYNC_INTERVAL : seed % 11 == 0 ? OX_STORE_SYNC_NONE : OX_STORE_SYNC;
}

static uint64_t load_run(uint64_t seed, const char *point, uint64_t rounds, bool *ret_fired)
{
    struct load *l = ox_malloc(sizeof *l);
    store_rig_init(&l->rig, seed);
    load_config(l, seed);
    l->point = point;
    bool machine = l->rig.config.sync == OX_STORE_SYNC;
    for (uint64_t i = 0; i < rounds; i++) {
        load_round(l, machine);
    }
    ox_sim_arm(l->rig.node, NULL, 0, OX_SIM_CRASH_PROCESS);
    if (ret_fired)
        *ret_fired = l->fired;
    load_finish(l);
    uint64_t hash = ox_sim_hash(l->rig.sim);
    if (getenv("OX_STORE_VERBOSE"))
        fprintf(stderr, "seed %llu: ledgers=%zu acks=%llu reads=%llu corrupt=%llu hash=%llx\n",
                (unsigned long long)seed, l->count, (unsigned long long)l->acks, (unsigned long long)l->reads,
                (unsigned long long)l->corrupt, (unsigned long long)hash);
    store_rig_fini(&l->rig);
    ox_free(l);
    return hash;
}

static void test_random_histories_lose_nothing(void **state)
{
    (void)state;
    const char *range = getenv("OX_STORE_SEEDS");
    unsigned long long from = 1, to = 20;
    if (range && sscanf(range, "%llu-%llu", &from, &to) == 1)
        to = from;
    for (uint64_t seed = from; seed <= to; seed++) {
        if (getenv("OX_STORE_VERBOSE"))
            print_message("seed %llu\n", (unsigned long long)seed);
        uint64_t first = load_run(seed, NULL, 8, NULL);
        assert_true(first == load_run(seed, NULL, 8, NULL));
    }
}

// 212: two batches in flight across two segments, the first one fails; the second one's entries must not come back behind the hole.
static const uint64_t seeds_that_found_something[] = {212};

static void test_seeds_that_found_something(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(seeds_that_found_something); i++)
        (void)load_run(seeds_that_found_something[i], NULL, 8, NULL);
}

static const char *const crash_points[] = {
    "store.batch.before_write", "store.batch.after_sync",       "store.batch.after_ack",     "store.segment.created",
    "store.segment.reserved",   "store.segment.header_written", "store.segment.renamed",     "store.segment.listed",
    "store.segment.switched",   "store.seal.before_footer",     "store.seal.footer_written", "store.seal.committed",
    "store.delete.recorded",    "store.delete.before_table",    "store.delete.told",         "store.recycle.forgotten",
    "store.recycle.renamed",    "store.recycle.done",           "store.compact.before_move", "store.compact.moved",
    "store.compact.done",       "store.create.before_record",   "store.open.fenced",         "store.open.replayed",
    "store.open.copied",        "store.close.before_record",    "store.close.sealed",        "store.pack.created",
};

static void test_every_crash_point_is_survived(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(crash_points); i++) {
        bool fired = false;
        for (uint64_t seed = 1; seed < 30 && !fired; seed += 2)
            (void)load_run(1000 + seed, crash_points[i], 6, &fired);
        if (!fired)
            print_message("crash point %s was never passed\n", crash_points[i]);
        assert_true(fired);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories_lose_nothing),
        cmocka_unit_test(test_seeds_that_found_something),
        cmocka_unit_test(test_every_crash_point_is_survived),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
