// bare.h - what the programs share that use bookies without a broker.
#ifndef TESTS_BENCH_BARE_H
#define TESTS_BENCH_BARE_H

#include <stdio.h>
#include <stdlib.h>

#include "io/posix/posix.h"
#include "ledger/bookkeeper/bookkeeper.h"
#include "metastore/zookeeper/zookeeper.h"

// Ends the program if the operation has failed, and otherwise lets op_wait look again.
static inline void op_done(struct ox_op *op)
{
    if (op->err != OX_OK) {
        fprintf(stderr, "%s: %s\n", op->name, ox_err_text(op->err));
        exit(1);
    }
    ox_posix_stop(op->loop);
}

// Runs the loop until an operation is over.
static inline void op_wait(const struct ox_op *op)
{
    while (ox_op_pending(op))
        ox_posix_run(op->loop);
}

// Starts an operation with `call` and waits for it.
#define AWAIT(loop, op, call) (ox_op_init(op, loop, op_done, #call), call, op_wait(op))

// Opens the cluster with this URI, or ends the program.
static inline struct ox_place *cluster_open(struct ox_loop *loop, const char *text, struct ox_bk_config config)
{
    struct ox_bk_uri uri;
    struct ox_bk_open open = {0};
    if (ox_bk_uri_parse(text, &uri, open.why) != OX_OK) {
        fprintf(stderr, "%s\n", open.why);
        exit(2);
    }
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("zk:%s", uri.servers);
    struct ox_meta_zk_config zookeeper = {.url = url};
    struct ox_bk_params params = {.net = ox_posix_net(loop), .name = "bench", .uri = text, .root = uri.root, .config = config};
    AWAIT(loop, &open.op, ox_meta_zk_open(loop, &open.op, &zookeeper, &params.give_meta));
    AWAIT(loop, &open.op, ox_bk_open(&open, &params));
    ox_bk_uri_fini(&uri);
    return open.place;
}

#endif
