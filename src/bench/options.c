// options.c - the command line of oxbow-bench.
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "base/log/redact.h"
#include "base/mem.h"
#include "bench/bench.h"
#include "bench/kafka.h"

#define LONG_OPTIONS_MAX 64u
#define LONG_OPTION_CODE 256 // getopt_long returns this plus the option's index

enum option_kind { OPTION_TEXT, OPTION_COUNT, OPTION_BYTES, OPTION_TIME, OPTION_FORMAT };

// One option: where its value goes, what it means and what holds without it.
struct option_row {
    const char *name;
    enum option_kind kind;
    void *to;
    const char *standard;
    const char *help;
};

#define OPTION_ROWS(o)                                                                                                        \
    {                                                                                                                         \
        {"--service-url", OPTION_TEXT, &(o)->service_url, "pulsar://127.0.0.1:6650", "pulsar[+ssl]:// or kafka:// URL"},      \
            {"--topic", OPTION_TEXT, &(o)->topic, "persistent://public/default/bench",                                        \
             "publish: topics are TOPIC-0, TOPIC-1, ..."},                                                                    \
            {"--topics", OPTION_COUNT, &(o)->topics, "1", "publish: number of topics"},                                       \
            {"--producers", OPTION_COUNT, &(o)->producers, "1", "publish: producers per topic"},                              \
            {"--consumers", OPTION_COUNT, &(o)->consumers, "0", "publish: subscriptions per topic, with one consumer each"},  \
            {"--consumer-url", OPTION_TEXT, &(o)->consumer_url, "same", "publish: consume in this other Pulsar cluster"},     \
            {"--subscription", OPTION_TEXT, &(o)->subscription, "drain", "drain: subscriptions are SUBSCRIPTION-0, -1, ..."}, \
            {"--messages", OPTION_COUNT, &(o)->messages, "0", "drain: messages to read per subscription"},                    \
            {"--connections", OPTION_COUNT, &(o)->connections, "1", "publish: number of connections"},                        \
            {"--rate", OPTION_COUNT, &(o)->rate, "1000", "total messages (disk: writes) per second; 0: no limit"},            \
            {"--size", OPTION_BYTES, &(o)->size, "1k", "size of a message (disk: of a write)"},                               \
            {"--window", OPTION_COUNT, &(o)->window, "1000", "publish with --rate 0: pending messages per producer"},         \
            {"--batch", OPTION_COUNT, &(o)->batch, "1", "publish: maximum messages per batch"},                               \
            {"--batch-bytes", OPTION_BYTES, &(o)->batch_bytes, "128k", "publish: maximum bytes per batch"},                   \
            {"--batch-delay", OPTION_TIME, &(o)->batch_delay_ns, "1ms", "publish: maximum batching delay"},                   \
            {"--avro-schema", OPTION_TEXT, &(o)->avro_schema, "none", "publish: the producers' Avro schema, as JSON"},        \
            {"--compression", OPTION_TEXT, &(o)->compression, "none", "publish: none, lz4, zlib, zstd, snappy"},              \
            {"--duration", OPTION_TIME, &(o)->duration_ns, "10s", "how long to measure"},                                     \
            {"--warmup", OPTION_TIME, &(o)->warmup_ns, "2s", "warm-up time before measuring"},                                \
            {"--pause-window", OPTION_TIME, &(o)->pause_window_ns, "1s",                                                      \
             "publish: window in which the longest pause is measured"},                                                       \
            {"--dir", OPTION_TEXT, &(o)->dir, ".", "disk: directory for the test file"},                                      \
            {"--file-bytes", OPTION_BYTES, &(o)->file_bytes, "64m",                                                           \
             "disk: size of the file, which is overwritten cyclically"},                                                      \
            {"--host", OPTION_TEXT, &(o)->host, "127.0.0.1", "null: address to listen on"},                                   \
            {"--port", OPTION_COUNT, &(o)->port, "6650", "null: port to listen on"},                                          \
            {"--kafka-partitions", OPTION_COUNT, &(o)->kafka_partitions, "0",                                                 \
             "null: serve Kafka clients, with this many partitions per topic"},                                               \
            {"-o", OPTION_FORMAT, &(o)->json, "table", "table or json"},                                                      \
    }

void bench_usage(void)
{
    struct bench_options o;
    const struct option_row rows[] = OPTION_ROWS(&o);
    fputs("usage: oxbow-bench publish|drain|null|disk [OPTION VALUE]...\n"
          "\n"
          "  publish  send messages on a fixed schedule (open loop); latency counts from the scheduled time\n"
          "  drain    consume the topics from the earliest message as fast as possible\n"
          "  null     run a server that acknowledges without storing, to measure the client's own limit\n"
          "  disk     write and fdatasync a preallocated file in a loop, to measure the disk's limit\n"
          "\n",
          stdout);
    for (size_t i = 0; i < OX_COUNT(rows); i++)
        printf("  %-18s %s (%s)\n", rows[i].name, rows[i].help, rows[i].standard);
    puts("\nFor the Pulsar protocol:");
    ox_client_options_print(stdout);
}

static enum ox_err option_set(const struct option_row *row, const char *value)
{
    switch (row->kind) {
    case OPTION_TEXT: *(const char **)row->to = value; return OX_OK;
    case OPTION_COUNT: return ox_parse_i64(value, 0, 100000000, row->to);
    case OPTION_BYTES: return ox_parse_bytes(value, row->to);
    case OPTION_TIME: return ox_parse_duration(value, row->to);
    case OPTION_FORMAT:
        *(bool *)row->to = strcmp(value, "json") == 0;
        return strcmp(value, "json") == 0 || strcmp(value, "table") == 0 ? OX_OK : OX_E_INVALID;
    }
    return OX_E_INVALID;
}

// `rows` ends with -o. The client's options follow the long ones, at the indexes from `count` - 1.
static bool options_read(struct bench_options *o, const struct option_row *rows, size_t count, int argc, char **argv)
{
    struct option options[LONG_OPTIONS_MAX] = {0};
    const struct option_row *format = &rows[--count];
    const struct ox_client_option *shared = ox_client_option_table;
    for (size_t i = 0; i < count || shared[i - count].name; i++) {
        OX_ASSERT(i + 1 < LONG_OPTIONS_MAX);
        const char *name = i < count ? rows[i].name : shared[i - count].name;
        int has_arg = i < count || shared[i - count].value ? required_argument : no_argument;
        options[i] = (struct option){name + strlen("--"), has_arg, NULL, LONG_OPTION_CODE + (int)i};
    }
    while (optind < argc) {
        const char *word = argv[optind];
        int code = getopt_long(argc, argv, "+:o:", options, NULL);
        size_t i = (size_t)(code - LONG_OPTION_CODE);
        if (code >= LONG_OPTION_CODE && i >= count) {
            ox_client_options_set(o->connection, &shared[i - count], optarg ? optarg : "");
        } else if (code == '?' || code == -1 || code == ':' || option_set(code == 'o' ? format : &rows[i], optarg) != OX_OK) {
            fprintf(stderr, "oxbow-bench: %s %.*s (see oxbow-bench --help)\n",
                    code == '?' || code == -1 ? "unknown option" : "missing or invalid value after", (int)strcspn(word, "=:."), word);
            return false;
        }
    }
    return true;
}

static bool options_make_sense(const struct bench_options *o)
{
    if (o->topics && o->producers && o->connections && o->window && o->duration_ns && o->pause_window_ns && o->size >= 8 &&
        o->port <= 65535 && o->topics * o->producers <= 100000 && o->size <= 64u << 20 && o->file_bytes >= o->size)
        return true;
    fputs("oxbow-bench: topics, producers, connections, window and duration must be above 0, and the size must be "
          "from 8 bytes to 64 MiB and at most the file size\n",
          stderr);
    return false;
}

static bool options_load_connection(struct bench_options *o, bool has_url)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    const struct ox_client_options *c = o->connection;
    if (ox_client_options_load(o->connection, &why) && bench_is_kafka(o) && (c->credentials.method || c->tls.trust.path))
        ox_str_adds(&why, "tokens and certificates are not supported with a kafka:// URL");
    ox_redact(&why);
    if (why.len)
        fprintf(stderr, "oxbow-bench: %s\n", why.data);
    if (!has_url && c->service_url)
        o->service_url = c->service_url;
    return !why.len;
}

bool bench_clients_new(const struct bench_options *o, struct ox_net *net, struct ox_client **clients, size_t count)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    struct ox_client_config config = {.net = net, .service_url = o->service_url, .credentials = &o->connection->credentials};
    if (!bench_is_kafka(o) && ox_client_options_attach(o->connection, net, o->service_url, &why))
        for (size_t i = 0; i < count && !why.len; i++)
            if (ox_client_new(&config, &clients[i]) != OX_OK)
                ox_str_addf(&why, "'%s' is not a service URL: use pulsar://HOST:PORT or kafka://HOST:PORT", o->service_url);
    ox_redact(&why);
    if (why.len)
        fprintf(stderr, "oxbow-bench: %s\n", why.data);
    return !why.len;
}

bool bench_options_parse(struct bench_options *o, struct ox_client_options *connection, int argc, char **argv)
{
    *o = (struct bench_options){.connection = connection};
    const struct option_row rows[] = OPTION_ROWS(o);
    for (size_t i = 0; i < OX_COUNT(rows); i++)
        if (option_set(&rows[i], rows[i].standard) != OX_OK)
            OX_UNREACHABLE("a standard value is not valid");
    const char *standard_url = o->service_url;
    if (!options_read(o, rows, OX_COUNT(rows), argc, argv))
        return false;
    if (strcmp(o->consumer_url, "same") == 0)
        o->consumer_url = NULL;
    return options_make_sense(o) && options_load_connection(o, o->service_url != standard_url);
}
