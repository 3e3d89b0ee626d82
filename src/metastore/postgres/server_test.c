// server_test.c - the conformance suite on a real server. Each test appends a number to the URL's schema.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "io/posix/posix.h"
#include "metastore/conformance.h"
#include "metastore/postgres/postgres.h"

// The store runs on the real loop, and the calls complete on the fixture's.
struct rig {
    struct conformance c;
    struct ox_log log;
    struct ox_loop *loop;
    const char *url;
    unsigned tests;
};

static void rig_stop(struct ox_timer *timer)
{
    ox_posix_stop(timer->loop);
}

static void rig_pass(struct fixture *f, uint64_t ns)
{
    struct rig *r = CONTAINER_OF(f, struct rig, c.f);
    struct ox_timer timer;
    ox_timer_init(&timer, r->loop, rig_stop);
    ox_timer_start(&timer, ns);
    ox_posix_run(r->loop);
}

static void rig_opened(struct ox_op *op)
{
    (void)op;
}

static struct ox_meta *rig_open(struct conformance *c)
{
    struct rig *r = CONTAINER_OF(c, struct rig, c);
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("%s_%u", r->url, r->tests);
    struct ox_str why = {0};
    struct ox_meta *meta = NULL;
    struct ox_op op = {0};
    ox_op_init(&op, &c->f.loop, rig_opened, "open");
    ox_meta_pg_open(r->loop, &op, &(struct ox_meta_pg_config){.url = url, .open_ms = 30000, .why = &why}, &meta);
    if (fixture_wait(&c->f, &op) != OX_OK)
        fail_msg("%s", ox_str_get(&why));
    return meta;
}

static void rig_init(struct conformance *c)
{
    struct rig *r = CONTAINER_OF(c, struct rig, c);
    r->loop = ox_posix_loop_new(&r->log);
    r->tests++;
    c->f.pass = rig_pass;
    c->open = rig_open;
}

static void rig_fini(struct conformance *c)
{
    ox_posix_loop_free(CONTAINER_OF(c, struct rig, c)->loop);
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fprintf(stderr, "usage: %s postgresql://...?schema=PREFIX\n", argv[0]);
        return 2;
    }
    struct rig rig = {.c.has_queue = true, .url = argv[1]};
    ox_posix_log_init(&rig.log, OX_LOG_WARN);
    return conformance_run("conformance", &rig.c, rig_init, rig_fini);
}
