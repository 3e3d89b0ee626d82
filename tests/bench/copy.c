// copy.c - a plain read-and-write loop between two BookKeeper clusters, which move-data is compared with.
//
// oxbow-bench-copy FROM_URI TO_URI copies every closed ledger with the default quorums and prints the bytes per second.
// It reads the next megabyte while it writes the last one. It verifies nothing, and deletes each copy again.
#include <stdio.h>

#include "bare.h"

#define BATCH_BYTES (1U << 20)
#define BATCH_ENTRIES 4096
#define LEDGERS_MAX 10000

// Reads nothing if `first` is beyond the end.
static void read_batch(struct ox_ledger *from, struct ox_read *read, int64_t first)
{
    *read = (struct ox_read){.first = first, .last = first + BATCH_ENTRIES - 1, .bytes_max = BATCH_BYTES};
    if (first <= from->info.last_entry)
        AWAIT(from->place->loop, &read->op, ox_ledger_read(from, read));
}

static void copy_entries(struct ox_ledger *from, struct ox_ledger *to)
{
    struct ox_append *appends = ox_calloc(BATCH_ENTRIES, sizeof *appends);
    struct ox_read next;
    read_batch(from, &next, 0);
    while (next.count > 0) {
        struct ox_read batch = next;
        for (size_t i = 0; i < batch.count; i++) {
            appends[i] =
                (struct ox_append){.entry = batch.first + (int64_t)i, .parts = {batch.entries[i]}, .part_count = 1};
            ox_op_init(&appends[i].op, to->place->loop, op_done, "append");
            ox_ledger_append(to, &appends[i]);
        }
        read_batch(from, &next, batch.first + (int64_t)batch.count);
        op_wait(&appends[batch.count - 1].op);
        ox_read_fini(&batch);
    }
    ox_free(appends);
}

// Returns the nanoseconds that the copy took.
static uint64_t copy_ledger(struct ox_place *from, struct ox_place *to, int64_t id)
{
    struct ox_loop *loop = from->loop;
    const struct ox_kv none = {0};
    struct ox_ledger_open open = {0};
    struct ox_next_id next = {0};
    struct ox_ledger_create create = {0};
    struct ox_ledger_close close = {0};
    struct ox_ledger_delete del = {0};
    uint64_t begun_ns = ox_now_ns(loop);
    AWAIT(loop, &open.op, ox_ledger_open(from, &open, id, OX_OPEN_READ_ONLY, NULL));
    AWAIT(loop, &next.op, ox_place_next_id(to, &next));
    AWAIT(loop, &create.op, ox_ledger_create(to, &create, next.id, &none));
    copy_entries(open.ledger, create.ledger);
    AWAIT(loop, &close.op, ox_ledger_close(create.ledger, &close));
    uint64_t took_ns = ox_now_ns(loop) - begun_ns;
    ox_ledger_release(open.ledger);
    ox_ledger_release(create.ledger);
    AWAIT(loop, &del.op, ox_ledger_delete(to, &del, next.id, &none));
    return took_ns;
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: oxbow-bench-copy FROM_URI TO_URI\n");
        return 2;
    }
    struct ox_log log;
    ox_posix_log_init(&log, OX_LOG_WARN);
    struct ox_loop *loop = ox_posix_loop_new(&log);
    struct ox_place *from = cluster_open(loop, argv[1], ox_bk_config_default());
    struct ox_place *to = cluster_open(loop, argv[2], ox_bk_config_default());
    struct ox_ledger_list list = {.after = -1, .max = LEDGERS_MAX};
    AWAIT(loop, &list.op, ox_ledger_list(from, &list));
    uint64_t bytes = 0, took_ns = 1;
    for (size_t i = 0; i < list.count; i++) {
        if (list.items[i].state != OX_LEDGER_CLOSED)
            continue;
        took_ns += copy_ledger(from, to, list.items[i].id);
        bytes += list.items[i].length;
    }
    printf("%.0f\n", (double)bytes * 1e9 / (double)took_ns);
    ox_ledger_list_fini(&list);
    return 0;
}
