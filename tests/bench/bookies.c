// bookies.c - a bare client that shows how fast bookies are without a broker. It prints the bytes per second.
//
//   oxbow-bench-bookies URI read ID...                       reads these ledgers, and verifies their checksums
//   oxbow-bench-bookies URI write LEDGERS ENTRY_BYTES BYTES  writes new ledgers with the quorums 3/3/2, and deletes them
#include <string.h>

#include "bare.h"

#define READS 32 // in flight, each of another ledger
#define READ_BYTES (1U << 20)
#define READ_ENTRIES 1024
#define WRITE_BYTES (5U << 20) // in flight: the five requests of 1 MiB that Kafka's producer allows itself

struct scan {
    struct ox_ledger **ledgers;
    size_t count, started, running;
    uint64_t bytes;
};

struct reader {
    struct scan *scan;
    struct ox_ledger *ledger;
    struct ox_read read;
};

static void reader_done(struct ox_op *op);

// Goes on with its ledger, or with the next one that nobody has read.
static void reader_start(struct reader *r, int64_t first)
{
    for (; !r->ledger || first > r->ledger->info.last_entry; first = 0) {
        if (r->scan->started == r->scan->count)
            return;
        r->ledger = r->scan->ledgers[r->scan->started++];
    }
    r->scan->running++;
    r->read = (struct ox_read){.first = first, .last = first + READ_ENTRIES - 1, .bytes_max = READ_BYTES};
    ox_op_init(&r->read.op, r->ledger->place->loop, reader_done, "read");
    ox_ledger_read(r->ledger, &r->read);
}

static void reader_done(struct ox_op *op)
{
    struct reader *r = CONTAINER_OF(op, struct reader, read.op);
    op_done(op);
    int64_t next = r->read.first + (int64_t)r->read.count;
    for (size_t i = 0; i < r->read.count; i++)
        r->scan->bytes += r->read.entries[i].len;
    ox_read_fini(&r->read);
    r->scan->running--;
    reader_start(r, next);
}

static void print_rate(struct ox_loop *loop, uint64_t bytes, uint64_t begun_ns)
{
    printf("%.0f\n", (double)bytes * 1e9 / (double)(ox_now_ns(loop) - begun_ns));
}

static void ledgers_read(struct ox_place *place, char **ids, size_t count)
{
    struct scan scan = {.ledgers = ox_calloc(count, sizeof(struct ox_ledger *)), .count = count};
    struct reader readers[READS];
    for (size_t i = 0; i < count; i++) {
        struct ox_ledger_open open = {0};
        AWAIT(place->loop, &open.op, ox_ledger_open(place, &open, strtoll(ids[i], NULL, 10), OX_OPEN_PEEK, NULL));
        scan.ledgers[i] = open.ledger;
    }
    uint64_t begun_ns = ox_now_ns(place->loop);
    for (size_t i = 0; i < READS; i++) {
        readers[i] = (struct reader){.scan = &scan};
        reader_start(&readers[i], 0);
    }
    while (scan.running > 0)
        ox_posix_run(place->loop);
    print_rate(place->loop, scan.bytes, begun_ns);
    ox_free(scan.ledgers);
}

static void entries_write(struct ox_ledger **ledgers, size_t count, size_t entry_bytes, uint64_t bytes)
{
    struct ox_loop *loop = ledgers[0]->place->loop;
    size_t window = WRITE_BYTES / entry_bytes + 1, entries = bytes / entry_bytes;
    struct ox_append *appends = ox_calloc(window, sizeof *appends);
    uint8_t *data = NULL;
    struct ox_buf entry = ox_buf_new(entry_bytes, &data);
    memset(data, 'x', entry_bytes);
    uint64_t begun_ns = 0;
    for (size_t i = 0; i < entries; i++) {
        struct ox_append *a = &appends[i % window];
        op_wait(&a->op);
        if (i == entries / 3) // the producer's rate leaves out the first third too
            begun_ns = ox_now_ns(loop);
        *a = (struct ox_append){.entry = (int64_t)(i / count), .parts = {entry}, .part_count = 1};
        ox_op_init(&a->op, loop, op_done, "append");
        ox_ledger_append(ledgers[i % count], a);
    }
    for (size_t i = 0; i < window; i++)
        op_wait(&appends[i].op);
    print_rate(loop, (entries - entries / 3) * entry_bytes, begun_ns);
    ox_buf_unref(&entry);
    ox_free(appends);
}

static void ledgers_write(struct ox_place *place, size_t count, size_t entry_bytes, uint64_t bytes)
{
    OX_ASSERT(count > 0 && entry_bytes > 0);
    const struct ox_kv none = {0};
    struct ox_ledger **ledgers = ox_calloc(count, sizeof(struct ox_ledger *));
    for (size_t i = 0; i < count; i++) {
        struct ox_next_id next = {0};
        struct ox_ledger_create create = {0};
        AWAIT(place->loop, &next.op, ox_place_next_id(place, &next));
        AWAIT(place->loop, &create.op, ox_ledger_create(place, &create, next.id, &none));
        ledgers[i] = create.ledger;
    }
    entries_write(ledgers, count, entry_bytes, bytes);
    for (size_t i = 0; i < count; i++) {
        struct ox_ledger_delete del = {0};
        int64_t id = ledgers[i]->info.id;
        ox_ledger_release(ledgers[i]);
        AWAIT(place->loop, &del.op, ox_ledger_delete(place, &del, id, &none));
    }
    ox_free(ledgers);
}

int main(int argc, char **argv)
{
    bool writes = argc == 6 && strcmp(argv[2], "write") == 0;
    if (!writes && (argc < 4 || strcmp(argv[2], "read") != 0)) {
        fprintf(stderr, "usage: oxbow-bench-bookies URI (read ID... | write LEDGERS ENTRY_BYTES BYTES)\n");
        return 2;
    }
    struct ox_log log;
    struct ox_bk_config config = ox_bk_config_default();
    config.quorums = (struct ox_quorums){3, 3, 2};
    ox_posix_log_init(&log, OX_LOG_WARN);
    ox_posix_retain_memory();
    struct ox_place *place = cluster_open(ox_posix_loop_new(&log), argv[1], config);
    if (writes)
        ledgers_write(place, strtoul(argv[3], NULL, 10), strtoul(argv[4], NULL, 10), strtoull(argv[5], NULL, 10));
    else
        ledgers_read(place, argv + 3, (size_t)argc - 3);
    return 0;
}
