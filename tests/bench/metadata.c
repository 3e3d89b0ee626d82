// metadata.c - oxbow-bench-metadata: calls a shared metadata store as brokers and moves do. See metadata_store.py.
//
// It prints the calls per second, the longest time without a success in seconds, and the wall time at which that ended.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/posix/posix.h"
#include "metastore/postgres/postgres.h"
#include "metastore/rows.h"
#include "metastore/zookeeper/zookeeper.h"

#define IMPORTS 128u // in one call
#define NODES 1000u  // that the mode `write` rewrites
#define FENCE_PATH "/oxbow/instance"
#define PATH_FORMAT "/managed-ledgers/tenant/%s/persistent/topic-%zu"

struct run {
    struct ox_meta *meta;
    const char *mode;
    size_t started, finished, total;
    uint64_t succeeded_ns, pause_ns, resumed_ms;
    uint64_t value[32];
};

struct caller {
    struct run *run;
    size_t writes, created;
    struct ox_meta_get get;
    struct ox_meta_multi multi;
    struct ox_meta_step steps[IMPORTS + 1];
    char paths[IMPORTS][96];
};

static struct ox_meta_step *caller_add(struct caller *c, enum ox_meta_kind kind, const char *folder, size_t number)
{
    size_t i = c->multi.count++;
    snprintf(c->paths[i], sizeof c->paths[i], PATH_FORMAT, folder, number);
    c->steps[i] = (struct ox_meta_step){kind, c->paths[i], ox_buf_static(c->run->value, sizeof c->run->value),
                                        .expected = OX_META_ANY};
    return &c->steps[i];
}

// Of ten writes, one creates a node with a new name, one deletes it, and eight replace values.
static void caller_add_write(struct caller *c, size_t number)
{
    size_t phase = c->writes++ % 10;
    if (phase == 0)
        c->created = ox_loop_random(c->run->meta->loop);
    if (phase < 2)
        caller_add(c, phase == 0 ? OX_META_PUT : OX_META_DELETE, "queue", c->created)->expected =
            phase == 0 ? OX_META_ABSENT : 0;
    else
        caller_add(c, OX_META_PUT, "steady", number % NODES);
}

static void caller_next(struct caller *c)
{
    static const struct ox_meta_stat copied = {.version = 7, .created_ms = 1, .modified_ms = 1};
    struct run *run = c->run;
    if (run->started == run->total)
        return;
    size_t number = run->started++;
    if (strcmp(run->mode, "read") == 0) {
        ox_meta_getf(run->meta, &c->get, PATH_FORMAT, "copy", number);
        return;
    }
    c->multi.count = 0;
    if (strcmp(run->mode, "import") == 0)
        for (size_t i = 0; i < IMPORTS; i++)
            caller_add(c, OX_META_PUT, "copy", number * IMPORTS + i)->import = &copied;
    else
        caller_add_write(c, number);
    c->steps[c->multi.count++] = (struct ox_meta_step){OX_META_CHECK, FENCE_PATH, .expected = 0};
    ox_meta_multi(run->meta, &c->multi);
}

static void caller_done(struct caller *c, const struct ox_op *op)
{
    struct run *run = c->run;
    uint64_t now_ns = ox_now_ns(op->loop);
    OX_ASSERT(op->err == OX_OK || strcmp(run->mode, "failover") == 0);
    if (op->err == OX_OK && now_ns - run->succeeded_ns > run->pause_ns) {
        run->pause_ns = now_ns - run->succeeded_ns;
        run->resumed_ms = ox_wall_ms(op->loop);
    }
    if (op->err == OX_OK)
        run->succeeded_ns = now_ns;
    if (++run->finished == run->total)
        ox_posix_stop(op->loop);
    caller_next(c);
}

static void caller_read(struct ox_op *op)
{
    struct caller *c = CONTAINER_OF(op, struct caller, get.op);
    ox_buf_unref(&c->get.value);
    caller_done(c, op);
}

static void caller_written(struct ox_op *op)
{
    caller_done(CONTAINER_OF(op, struct caller, multi.op), op);
}

static void run_calls(struct run *run, size_t in_flight)
{
    struct ox_loop *loop = run->meta->loop;
    struct caller *callers = ox_calloc(in_flight, sizeof *callers);
    for (size_t i = 0; i < OX_COUNT(run->value); i++)
        run->value[i] = ox_loop_random(loop);
    uint64_t began_ns = run->succeeded_ns = ox_now_ns(loop);
    for (struct caller *c = callers; c < callers + in_flight; c++) {
        c->run = run;
        c->multi.steps = c->steps;
        ox_op_init(&c->get.op, loop, caller_read, "bench.read");
        ox_op_init(&c->multi.op, loop, caller_written, "bench.write");
        caller_next(c);
    }
    ox_posix_run(loop);
    printf("%f %f %f\n", (double)run->total * 1e9 / (double)(ox_now_ns(loop) - began_ns), (double)run->pause_ns / 1e9,
           (double)run->resumed_ms / 1e3);
    ox_free(callers);
}

static void run_stop(struct ox_op *op)
{
    ox_posix_stop(op->loop);
}

static void run_wake(struct ox_timer *timer)
{
    ox_posix_stop(timer->loop);
}

static void run_trimmed(struct ox_op *op)
{
    OX_ASSERT(op->err == OX_OK);
}

static void run_pause(struct ox_loop *loop)
{
    struct ox_timer timer = {0};
    ox_timer_init(&timer, loop, run_wake);
    ox_timer_start(&timer, 10 * OX_MS);
    ox_posix_run(loop);
}

// Appends one row at a time, and trims every second, as a journal's writer does.
static void run_rows(struct run *run, size_t bytes)
{
    struct ox_loop *loop = run->meta->loop;
    uint8_t *value;
    struct ox_rows_call append = {.kind = OX_ROWS_APPEND, .journal = ox_loop_random(loop), .fence = FENCE_PATH};
    struct ox_rows_call trim = {.kind = OX_ROWS_TRIM, .journal = append.journal};
    append.value = ox_buf_new(bytes, &value);
    for (size_t i = 0; i < bytes; i++)
        value[i] = (uint8_t)ox_loop_random(loop);
    ox_op_init(&append.op, loop, run_stop, "bench.append");
    ox_op_init(&trim.op, loop, run_trimmed, "bench.trim");
    ox_meta_pg_install_rows(run->meta, &append.op);
    ox_posix_run(loop);
    ox_meta_pg_configure_rows(run->meta, (struct ox_pg_rows_policy){.wanted = true});
    for (unsigned tries = 0; ox_meta_rows_advice(run->meta).obstacle && tries < 1000; tries++)
        run_pause(loop);
    uint64_t began_ns = ox_now_ns(loop);
    for (; append.number < run->total; append.number++) {
        append.object = 1 + (uint32_t)((ox_now_ns(loop) - began_ns) / OX_SEC);
        if (append.object - 1 > trim.object && !ox_op_pending(&trim.op)) {
            trim.object = append.object - 1;
            ox_meta_rows(run->meta, &trim);
        }
        ox_meta_rows(run->meta, &append);
        ox_posix_run(loop);
        OX_ASSERT(append.op.err == OX_OK);
    }
    printf("%f 0 0\n", (double)run->total * 1e9 / (double)(ox_now_ns(loop) - began_ns));
    while (ox_op_pending(&trim.op))
        run_pause(loop);
    append.kind = OX_ROWS_TRIM;
    ox_meta_rows(run->meta, &append);
    ox_posix_run(loop);
    ox_buf_unref(&append.value);
}

int main(int argc, char **argv)
{
    int64_t total, in_flight;
    if (argc != 5 || ox_parse_i64(argv[3], 1, INT32_MAX, &total) != OX_OK ||
        ox_parse_i64(argv[4], 1, 4096, &in_flight) != OX_OK) {
        fprintf(stderr, "usage: %s URL write|failover|import|read CALLS IN-FLIGHT, or URL rows CALLS KIB\n", argv[0]);
        return 2;
    }
    struct ox_loop *loop = ox_posix_loop_new(NULL);
    struct run run = {.mode = argv[2], .total = (size_t)total};
    struct ox_str why = {0};
    struct ox_op op = {0};
    ox_op_init(&op, loop, run_stop, "bench");
    if (ox_meta_pg_is_url(argv[1]))
        ox_meta_pg_open(loop, &op, &(struct ox_meta_pg_config){.url = argv[1], .why = &why}, &run.meta);
    else
        ox_meta_zk_open(loop, &op, &(struct ox_meta_zk_config){.url = argv[1], .create_chroot = true, .why = &why},
                        &run.meta);
    ox_posix_run(loop);
    if (op.err != OX_OK) {
        fprintf(stderr, "%s\n", ox_str_get(&why));
        return 1;
    }
    struct ox_meta_put fence = {0}; // an earlier run may have created it
    ox_op_init(&fence.op, loop, run_stop, "bench.fence");
    ox_meta_put(run.meta, &fence, FENCE_PATH, ox_buf_empty(), OX_META_ABSENT, 0);
    ox_posix_run(loop);
    if (strcmp(run.mode, "rows") == 0)
        run_rows(&run, (size_t)in_flight << 10);
    else
        run_calls(&run, (size_t)in_flight);
    ox_meta_close(run.meta, &op);
    ox_posix_run(loop);
    ox_posix_loop_free(loop);
    return 0;
}
