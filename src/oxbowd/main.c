// main.c - oxbowd: command line, configuration, then the broker until a signal ends it.
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log/printable.h"
#include "base/log/redact.h"
#include "base/version.h"
#include "io/posix/log.h"
#include "io/posix/posix.h"
#include "oxbowd/broker.h"
#include "oxbowd/cluster/metadata_copy.h"
#include "oxbowd/reports.h"
#include "oxbowd/service.h"
#include "oxbowd/settings/sources.h"

#define EXIT_USAGE 2
#define RELEASE_MEMORY_NS (30 * OX_SEC)

extern char **environ;

// What the command line asks for.
struct options {
    struct sources sources;
    const char *data_dir;
    const char **sets; // of sources
    bool check_only, restore, accept_loss, dry_run, replaces_original;
    struct ox_kv added;   // storages to register in a restore
    struct ox_kv older;   // storages that come from a backup
    const char *list_id;  // of the losses that are accepted, or NULL
    const char *from_bucket; // NULL, its URI, or "" for storageUrl
    int64_t snapshot;
    const char *copy_to, *settings_to;
    const char *announcement; // or NULL
    char **argv;
};

static const char usage[] =
    "usage: oxbowd [--config FILE] [--data DIR] [--set KEY=VALUE]... [--lenient] [--check-config]\n"
    "              [--server-properties FILE] [--announce TEXT]\n"
    "       oxbowd [--config FILE] [--data DIR] --copy-metadata-to URL | --copy-settings-to URL\n"
    "       oxbowd [--config FILE] [--data DIR] --restore-metadata [--dry-run] [--accept-loss[=LIST]]\n"
    "              [--from-bucket[=URI] [--snapshot NUMBER]] [--replace-original]\n"
    "              [--register-storage NAME=URI]... [--restored-storage NAME]...\n"
    "       oxbowd [--config FILE] [--data DIR] --replace-original\n"
    "       oxbowd --help-config | --version | --help\n"
    "\n"
    "A streaming broker for Pulsar and Kafka clients. By default it stores its data in ./data and listens on\n"
    "127.0.0.1:6650 (Pulsar), 127.0.0.1:9092 (Kafka) and 127.0.0.1:8080 (REST API and metrics).\n"
    "SIGTERM shuts it down gracefully. SIGHUP reloads the configuration.\n"
    "\n"
    "  --config FILE     configuration file of KEY=VALUE lines, like Pulsar's broker.conf\n"
    "  --data DIR        directory for metadata and ledgers (default: data)\n"
    "  --set KEY=VALUE   set one key; overrides the environment (OXBOW_KEY), which overrides the file\n"
    "  --lenient         ignore unsupported keys in the file with a warning, to reuse a Pulsar broker.conf;\n"
    "                    likely typos and unsupported security settings are still errors\n"
    "  --server-properties FILE\n"
    "                    translate Kafka's server.properties, and the KAFKA_ variables as the image does\n"
    "  --announce TEXT   print this line on standard output once clients are served\n"
    "  --check-config    validate the configuration, report every error and exit (0 valid, 2 invalid)\n"
    "  --copy-metadata-to URL\n"
    "                    copy the stopped broker's embedded metadata to postgresql://USER@HOST:PORT/DATABASE\n"
    "                    or zk:HOST:PORT/CHROOT, verify it and exit\n"
    "  --copy-settings-to URL\n"
    "                    copy the topics, settings and users, but no messages, to the empty metadata store of\n"
    "                    a second cluster, such as staging, and exit\n"
    "  --restore-metadata\n"
    "                    with all brokers stopped, bring metadata from a backup up to date with the ledgers and exit\n"
    "  --from-bucket[=URI]\n"
    "                    let --restore-metadata fill an empty metadata store from the newest snapshot in a bucket\n"
    "                    (default: that of storageUrl)\n"
    "  --snapshot NUMBER let --from-bucket use this snapshot instead\n"
    "  --replace-original\n"
    "                    declare that the original of a copied data directory, metadata store or bucket is gone for\n"
    "                    good, so that the copy takes over its storages, mirrors and replication, and exit\n"
    "  --dry-run         let --restore-metadata print its plan and change nothing; exit with 1 if it would refuse\n"
    "  --accept-loss     let --restore-metadata proceed without the data that it lists as lost\n"
    "  --accept-loss=LIST\n"
    "                    likewise, but only if the losses are those for which an earlier run has printed this id\n"
    "  --restored-storage NAME\n"
    "                    tell --restore-metadata that this storage comes from a backup, such as of the bookies' disks\n"
    "  --register-storage NAME=URI\n"
    "                    let --restore-metadata recover a storage that was registered after the backup, such as\n"
    "                    two=embedded:/srv/two; --register-bucket is another name for this option\n"
    "  --help-config     list all keys with defaults and ranges; \"live\" keys can change at run time\n";

// One sentence for the user; the journal gets its priority, too.
static void say(const char *priority, const char *kind, const char *sentence)
{
    OX_CLEANUP(ox_free_ptr)
    char *redacted = ox_redact_dup(sentence), *shown = ox_printable_dup(redacted);
    if (ox_posix_stderr_ready(1000))
        fprintf(stderr, "%soxbowd: %s%s\n", ox_posix_journal() ? priority : "", kind, shown);
}

static int usage_error(const char *what, const char *argument)
{
    fprintf(stderr, "oxbowd: %s %s\n%s", what, argument, usage);
    return EXIT_USAGE;
}

// A stray word may be the value of a secret, so only an option's name is shown.
static int unknown_argument(const char *argument, int index)
{
    OX_CLEANUP(ox_free_ptr)
    char *shown = strncmp(argument, "--", 2) == 0 || (*argument == '-' && strlen(argument) == 2)
                      ? ox_strndup(argument, strcspn(argument, "=: "))
                      : ox_asprintf("in argument %d; write a setting as --set KEY=VALUE", index);
    return usage_error("unknown option", shown);
}

static int print_config_help(void)
{
    struct ox_str text = {0};
    ox_config_describe(&text);
    fputs(ox_str_get(&text), stdout);
    ox_str_fini(&text);
    return 0;
}

// The argument is not shown, because a mistaken URI may hold a secret.
static int parse_added(struct options *o, const char *text)
{
    const char *equals = strchr(text, '=');
    if (!equals || strcspn(text, ":/?") < (size_t)(equals - text)) // a URI alone can have a "=" too
        return usage_error("--register-storage needs", "NAME=URI, such as two=embedded:DIR or cloud=s3://BUCKET/PREFIX");
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_strndup(text, (size_t)(equals - text));
    ox_kv_add(&o->added, name, equals + 1);
    return -1;
}

static int parse_accept_loss(struct options *o, const char *id)
{
    o->accept_loss = true;
    o->list_id = id;
    if (id && (strlen(id) != RESTORE_LIST_ID_LEN || id[strspn(id, "0123456789abcdef")]))
        return usage_error("--accept-loss= needs", "the id that --restore-metadata has printed after its list");
    return -1;
}

// The URI is not shown, as above.
static int parse_source(struct options *o, const char *uri)
{
    o->from_bucket = uri ? uri : "";
    return !uri || ox_storage_uri_is_bucket(uri) ? -1 : usage_error("--from-bucket= needs", "s3://BUCKET/PREFIX");
}

static int parse_snapshot(struct options *o, const char *text)
{
    bool is_valid = ox_parse_i64(text, 1, INT64_MAX, &o->snapshot) == OX_OK;
    return is_valid ? -1 : usage_error("--snapshot needs", "a number, as oxbowctl metadata snapshots shows it");
}

static const struct option long_options[] = {
    {"config", required_argument, NULL, 'c'},
    {"data", required_argument, NULL, 'D'},
    {"set", required_argument, NULL, 's'},
    {"lenient", no_argument, NULL, 'l'},
    {"server-properties", required_argument, NULL, 'k'},
    {"announce", required_argument, NULL, 'A'},
    {"check-config", no_argument, NULL, 'C'},
    {"copy-metadata-to", required_argument, NULL, 'M'},
    {"copy-settings-to", required_argument, NULL, 'S'},
    {"restore-metadata", no_argument, NULL, 'r'},
    {"from-bucket", optional_argument, NULL, 'f'},
    {"snapshot", required_argument, NULL, 'N'},
    {"replace-original", no_argument, NULL, 'o'},
    {"dry-run", no_argument, NULL, 'n'},
    {"accept-loss", optional_argument, NULL, 'a'},
    {"restored-storage", required_argument, NULL, 'R'},
    {"register-storage", required_argument, NULL, 'b'},
    {"register-bucket", required_argument, NULL, 'b'},
    {"help-config", no_argument, NULL, 'H'},
    {"version", no_argument, NULL, 'V'},
    {"help", no_argument, NULL, 'h'},
    {0},
};

// Reads the next option. Returns -1 to go on, or else the exit status.
static int parse_one(struct options *o, int argc, char **argv)
{
    int at = optind, row = -1, code = getopt_long(argc, argv, "+:h", long_options, &row);
    // getopt_long also accepts abbreviations, which a later option could make ambiguous.
    if (row >= 0 && strcspn(argv[at], "=") != strlen("--") + strlen(long_options[row].name))
        return unknown_argument(argv[at], at);
    switch (code) {
    case 'c': o->sources.file = optarg; break;
    case 'D': o->data_dir = optarg; break;
    case 's': o->sets[o->sources.set_count++] = optarg; break;
    case 'l': o->sources.lenient = true; break;
    case 'k': o->sources.server_properties = optarg; break;
    case 'A': o->announcement = optarg; break;
    case 'C': o->check_only = true; break;
    case 'M': o->copy_to = optarg; break;
    case 'S': o->settings_to = optarg; break;
    case 'r': o->restore = true; break;
    case 'f': return parse_source(o, optarg);
    case 'N': return parse_snapshot(o, optarg);
    case 'o': o->replaces_original = true; break;
    case 'n': o->dry_run = true; break;
    case 'a': return parse_accept_loss(o, optarg);
    case 'R': ox_kv_set(&o->older, optarg, ""); break;
    case 'b': return parse_added(o, optarg);
    case 'H': return print_config_help();
    case 'V': return printf("oxbowd %s\n", OX_VERSION) < 0;
    case 'h': return fputs(usage, stdout) < 0;
    case ':': return usage_error("a value is missing after", argv[at]);
    default: return unknown_argument(argv[at], at);
    }
    return -1;
}

// What runs beside the broker.
struct program {
    struct oxbowd broker;
    struct service service;
    struct reload reload;
    struct ox_timer release;
    char **argv;
    const char *announcement;
    char path[PATH_MAX]; // of the program, as it was at the start
    bool reload_wanted;  // while starting
    bool stop_wanted;    // once the settings have been read
};

static void on_signal(void *ctx, int signo)
{
    struct program *p = (struct program *)ctx;
    struct oxbowd *b = &p->broker;
    ox_info(b->log, "oxbowd.signal", "signal=%s", signo == 15 ? "SIGTERM" : "SIGINT");
    if (p->stop_wanted)
        _exit(EXIT_FAILURE); // asked twice: at once
    p->stop_wanted = true;
    service_stopping(&p->service, (uint64_t)b->config->brokerShutdownTimeoutMs);
    if (!reload_busy(&p->reload)) // it uses what ends
        oxbowd_stop(b);
}

static void say_ready(struct program *p)
{
    struct ox_str status = {0};
    ox_str_addf(&status, "serving %s and %s", p->broker.service_url, p->broker.web_url);
    service_ready(&p->service, ox_str_get(&status));
    ox_str_fini(&status);
}

static void reload_over(struct reload *r)
{
    struct program *p = CONTAINER_OF(r, struct program, reload);
    r->again = r->again && !p->stop_wanted;
    if (p->stop_wanted)
        oxbowd_stop(&p->broker);
    else if (!r->again)
        say_ready(p);
}

static void reload_settings(struct program *p)
{
    service_reloading(&p->service);
    network_reload(&p->broker.network);
    reload_start(&p->reload);
}

static void on_hangup(void *ctx)
{
    struct program *p = (struct program *)ctx;
    ox_info(p->broker.log, "oxbowd.hangup", "hint=\"reloading the configuration\"");
    if (p->broker.running && !p->stop_wanted)
        reload_settings(p);
    else
        p->reload_wanted = true;
}

static void print_report(void *ctx, const char *line)
{
    (void)ctx;
    OX_CLEANUP(ox_free_ptr)
    char *shown = ox_printable_dup(line);
    puts(shown);
    fflush(stdout);
}

static void on_ready(struct oxbowd *b)
{
    struct program *p = CONTAINER_OF(b, struct program, broker);
    if (p->stop_wanted) // it has told that it ends
        return;
    say_ready(p);
    if (p->announcement)
        print_report(NULL, p->announcement);
    if (p->reload_wanted)
        reload_settings(p);
}

static void on_ended(struct oxbowd *b, enum ox_err err)
{
    (void)err;
    ox_posix_stop(b->loop);
}

// The clean end takes too long: what is acknowledged is on disk, the next start recovers.
static void on_late(struct oxbowd *b)
{
    OX_CLEANUP(ox_free_ptr)
    char *sentence = ox_asprintf(
        "no clean shutdown within brokerShutdownTimeoutMs (waiting in %s); exiting now, and the next start recovers",
        b->seq.step);
    say("<3>", "", sentence);
    _exit(EXIT_FAILURE);
}

// Another broker may own the topics by now, so nothing may be flushed or kept. Like a start after a crash, the new
// process image recovers from what is stored, and serves once it can register (rejoin.h).
static void on_lost(struct oxbowd *b)
{
    struct program *p = b->owner;
    if (!p->stop_wanted) {
        close_range(STDERR_FILENO + 1, UINT_MAX, CLOSE_RANGE_CLOEXEC); // LMDB leaves its data file inheritable
        execv(p->path, p->argv);
    }
    say("<3>", "", "the registration in the metadata store was lost; exiting now, and the next start recovers");
    _exit(EXIT_FAILURE);
}

static void run_ports(struct program *p, struct ox_log *log)
{
    struct oxbowd *b = &p->broker;
    b->loop = ox_posix_loop_new(log);
    ox_posix_journal_busy_wait(b->loop, b->config->journalBusyWait);
    b->fs = ox_posix_fs(b->loop);
    b->buckets = (struct bucket_source){.http_new = ox_posix_http_new, .environment = (const char *const *)environ};
    b->net = ox_posix_net(b->loop);
    b->rest = true;
    b->is_service = ox_posix_is_service();
    ox_posix_on_signal(b->loop, on_signal, p);
    ox_posix_on_hangup(b->loop, on_hangup, p);
}

static void release_memory(struct ox_timer *timer)
{
    ox_posix_release_memory();
    ox_timer_start(timer, RELEASE_MEMORY_NS);
}

static void run_loop(struct program *p, const struct options *o)
{
    struct oxbowd *b = &p->broker;
    p->reload =
        (struct reload){.loop = b->loop, .log = b->log, .sources = &o->sources, .live = &b->live, .over = reload_over};
    p->argv = o->argv;
    p->announcement = o->announcement;
    if (!realpath("/proc/self/exe", p->path))
        snprintf(p->path, sizeof p->path, "%s", o->argv[0]);
    b->lost = on_lost;
    b->owner = p;
    service_start(&p->service, b->loop);
    ox_posix_retain_memory();
    ox_timer_init(&p->release, b->loop, release_memory);
    ox_timer_start(&p->release, RELEASE_MEMORY_NS);
    oxbowd_start(b);
    struct ox_metric stalled = {0};
    ox_metric_init(&stalled, &b->metrics, OX_METRIC_COUNTER, "oxbow_loop_stalled_ms_total",
                   "Time in event loop iterations that took longer than 500 ms, in milliseconds.", NULL);
    ox_posix_count_stalls(b->loop, &stalled.value);
    ox_posix_run(b->loop);
    ox_metric_fini(&stalled);
    ox_timer_stop(&p->release);
    service_fini(&p->service);
    ox_posix_loop_free(b->loop);
}

// Kept for the rest of the process's life: what ends may crash, too.
static void run_reports(struct ox_log *log, const char *give_dir)
{
    struct ox_posix_crash *crash = ox_malloc(sizeof *crash);
    log->ring = ox_malloc(sizeof *log->ring);
    *crash = (struct ox_posix_crash){.dir = give_dir, .version = "oxbowd " OX_VERSION, .ring = log->ring};
    ox_posix_crash_install(crash);
    reports_tell(log, give_dir);
}

static int run(struct ox_config *c, const struct options *o)
{
    struct ox_log log;
    struct ox_posix_log_guard log_guard;
    char cwd[PATH_MAX];
    if (!getcwd(cwd, sizeof cwd)) {
        fprintf(stderr, "oxbowd: the working directory cannot be resolved: %s; start from a directory that exists\n",
                strerror(errno));
        return EXIT_FAILURE;
    }
    struct program p = {
        .broker = {
            .config = c, .data_dir = o->data_dir, .cwd = cwd, .log = &log, .ended = on_ended, .ready = on_ready, .late = on_late}};
    struct restore_request restore = {
        .accept_loss = o->accept_loss, .list_id = o->list_id, .older = o->older, .say = print_report};
    ox_kv_copy(&restore.added, &o->added);
    restore.dry_run = o->dry_run;
    restore.from_bucket = o->from_bucket;
    restore.replaces_original = o->replaces_original;
    restore.snapshot = (uint64_t)o->snapshot;
    p.broker.restore = o->restore ? &restore : NULL;
    p.broker.sources = &o->sources;
    p.broker.replaces_original = o->replaces_original;
    ox_posix_log_init(&log, o->restore ? OX_LOG_WARN : (enum ox_log_level)c->logLevel);
    ox_posix_log_guard(&log, &log_guard);
    run_reports(&log, opener_absolute(cwd, o->data_dir));
    run_ports(&p, &log);
    run_loop(&p, o);
    ox_kv_fini(&restore.added);
    restore_request_fini(&restore);
    bool trouble = p.broker.trouble.len > 0;
    if (trouble)
        say("<3>", "", ox_str_get(&p.broker.trouble));
    ox_str_fini(&p.broker.trouble);
    return trouble ? EXIT_FAILURE : EXIT_SUCCESS;
}

// Each line of what is wrong, with the program's name.
static void print_lines(const char *priority, const char *kind, const struct ox_str *lines)
{
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(ox_str_get(lines));
    for (char *line = copy, *next; line && *line; line = next) {
        next = strchr(line, '\n');
        if (next)
            *next++ = 0;
        say(priority, kind, line);
    }
}

// Loads the certificates and credentials as a start would.
static int check_network(const struct ox_config *c)
{
    struct ox_str why = {0};
    struct ox_loop *loop = ox_posix_loop_new(NULL);
    struct network network = {.net = ox_posix_net(loop), .config = c};
    bool good = network_open(&network, &why) && snapshot_key_load(&(struct snapshot_key){0}, c->metadataSnapshotKeyFile, &why);
    print_lines("<3>", "", &why);
    ox_str_fini(&why);
    network_close(&network);
    ox_posix_loop_free(loop);
    return good ? EXIT_SUCCESS : EXIT_USAGE;
}

static int configured(const struct options *o)
{
    struct ox_config c;
    struct ox_config_trouble trouble = {0};
    ox_config_init(&c);
    enum ox_err err = sources_read(&o->sources, &c, &trouble);
    print_lines("<4>", "warning: ", &trouble.warnings);
    print_lines("<3>", "", &trouble.errors);
    ox_config_trouble_fini(&trouble);
    int status = err != OX_OK ? EXIT_USAGE : EXIT_SUCCESS;
    if (err == OX_OK && o->check_only)
        status = check_network(&c);
    else if (err == OX_OK && o->settings_to)
        status = metadata_copy_settings(&c, o->data_dir, o->settings_to);
    else if (err == OX_OK)
        status = o->copy_to ? metadata_copy_run(&c, o->data_dir, o->copy_to) : run(&c, o);
    ox_config_fini(&c);
    return status;
}

int main(int argc, char **argv)
{
    struct options o = {.data_dir = "data", .argv = argv};
    int status = -1;
    o.sets = ox_calloc((size_t)argc + 1, sizeof *o.sets);
    o.sources.sets = o.sets;
    o.sources.environment = environ;
    while (optind < argc && status < 0)
        status = parse_one(&o, argc, argv);
    if (status < 0 && o.dry_run && !o.restore)
        status = usage_error("--dry-run needs", "--restore-metadata");
    if (status < 0 && o.accept_loss && !o.restore)
        status = usage_error("--accept-loss needs", "--restore-metadata");
    if (status < 0 && o.from_bucket && !o.restore)
        status = usage_error("--from-bucket needs", "--restore-metadata");
    if (status < 0 && o.snapshot && !o.from_bucket)
        status = usage_error("--snapshot needs", "--from-bucket");
    if (status < 0 && o.replaces_original && (o.copy_to || o.settings_to))
        status = usage_error("--replace-original cannot be combined with",
                             o.copy_to ? "--copy-metadata-to" : "--copy-settings-to");
    if (status < 0 && o.added.count > 0 && !o.restore)
        status = usage_error("--register-storage needs", "--restore-metadata");
    if (status < 0 && o.older.count > 0 && !o.restore)
        status = usage_error("--restored-storage needs", "--restore-metadata");
    if (status < 0 && o.restore && o.copy_to)
        status = usage_error("--restore-metadata cannot be combined with", "--copy-metadata-to");
    if (status < 0 && o.settings_to && (o.restore || o.copy_to))
        status = usage_error("--copy-settings-to cannot be combined with",
                             o.restore ? "--restore-metadata" : "--copy-metadata-to");
    if (status < 0)
        status = configured(&o);
    ox_free(o.sets);
    ox_kv_fini(&o.added);
    ox_kv_fini(&o.older);
    return status;
}
