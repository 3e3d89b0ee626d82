// shell_test.c - one store in a process of its own, which tests/postgres/test_store.py drives, freezes and kills.
//
// Each line of input is "VERB PATH VALUE VERSION", and gets a line "ERROR RESULT". Lines for events start with "!".
// The end of the input closes the store.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "io/posix/posix.h"
#include "metastore/postgres/postgres.h"
#include "metastore/rows.h"

struct shell {
    struct ox_meta *meta;
    struct ox_str input;
    struct ox_meta_listener listener;
    struct ox_meta_watch watch;
};

struct shell_write {
    struct ox_meta_multi multi;
    struct ox_meta_step step;
};

static void shell_session(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    (void)listener;
    printf("!%s\n", (const char *[]){"CONNECTED", "DISCONNECTED", "EXPIRED", "STALE"}[state]);
}

static void shell_fired(struct ox_meta_watch *watch, enum ox_meta_event event)
{
    (void)watch;
    printf("!%s\n", (const char *[]){"changed", "deleted", "children", "lost"}[event]);
}

static void shell_got(struct ox_op *op)
{
    struct ox_meta_get *get = CONTAINER_OF(op, struct ox_meta_get, op);
    printf("%s %.*s\n", ox_err_name(op->err), (int)get->value.len, get->value.len ? (const char *)get->value.data : "");
    ox_buf_unref(&get->value);
    ox_free(get);
}

static void shell_written(struct ox_op *op)
{
    puts(ox_err_name(op->err));
    ox_free(CONTAINER_OF(op, struct shell_write, multi.op));
}

// The verbs are put, ephemeral, check and delete.
static void shell_write(struct shell *s, const char *verb, const char *path, const char *value, const char *version)
{
    struct shell_write *w = ox_malloc(sizeof *w);
    w->step = (struct ox_meta_step){OX_META_PUT, path, ox_buf_copy(value, strlen(value)),
                                    .expected = strtoll(version, NULL, 10), .flags = *verb == 'e' ? OX_META_EPHEMERAL : 0};
    if (*verb == 'c' || *verb == 'd')
        w->step.kind = *verb == 'c' ? OX_META_CHECK : OX_META_DELETE;
    w->multi = (struct ox_meta_multi){.steps = &w->step, .count = 1};
    ox_op_init(&w->multi.op, s->meta->loop, shell_written, "shell.write");
    ox_meta_multi(s->meta, &w->multi);
    ox_buf_unref(&w->step.value);
}

static void shell_recovered(struct ox_op *op)
{
    struct ox_meta_recovery *recovery = CONTAINER_OF(op, struct ox_meta_recovery, op);
    printf("%s %s\n", ox_err_name(op->err), (const char *[]){"TRUSTED", "PROMOTED", "LOST", "DUMP"}[recovery->doubt]);
    ox_free(recovery);
}

// The actions are inspect, trust and exclude.
static void shell_recover(struct shell *s, const char *action)
{
    struct ox_meta_recovery *recovery = ox_malloc(sizeof *recovery);
    recovery->action = *action == 't' ? OX_RECOVER_TRUST : *action == 'e' ? OX_RECOVER_EXCLUDE : OX_RECOVER_INSPECT;
    ox_op_init(&recovery->op, s->meta->loop, shell_recovered, "shell.recover");
    ox_meta_recover(s->meta, recovery);
}

static void shell_rows_done(struct ox_op *op)
{
    struct ox_rows_call *call = CONTAINER_OF(op, struct ox_rows_call, op);
    printf("%s", ox_err_name(op->err));
    if (call->kind == OX_ROWS_LAST && op->err == OX_OK)
        printf(" %" PRIu32, call->object);
    for (size_t i = 0; i < call->count; i++)
        printf(" %.*s", (int)call->values[i].len, call->values[i].len ? (const char *)call->values[i].data : "");
    puts("");
    ox_rows_call_fini(call);
    ox_buf_unref(&call->value);
    ox_free(call);
}

// The verbs are append, read, last and trim. The key is JOURNAL:OBJECT:NUMBER:REPEATS, and an append stores that many
// copies of the value. The fence is /fence.
static void shell_rows(struct shell *s, const char *verb, const char *key, const char *value, const char *version)
{
    struct ox_rows_call *call = ox_malloc(sizeof *call);
    char *rest;
    call->kind = *verb == 'a'   ? OX_ROWS_APPEND
                 : *verb == 'r' ? OX_ROWS_READ
                 : *verb == 'l' ? OX_ROWS_LAST
                                : OX_ROWS_TRIM;
    call->journal = strtoull(key, &rest, 10);
    call->object = (uint32_t)strtoul(rest + 1, &rest, 10);
    call->number = strtoull(rest + 1, &rest, 10);
    struct ox_buf part = ox_buf_static(value, strlen(value));
    uint8_t *bytes = NULL;
    call->value = ox_buf_new(part.len * strtoul(rest + 1, NULL, 10), &bytes);
    for (size_t at = 0; at < call->value.len; at += part.len)
        memcpy(bytes + at, part.data, part.len);
    call->fence = "/fence";
    call->fence_version = strtoll(version, NULL, 10);
    ox_op_init(&call->op, s->meta->loop, shell_rows_done, "shell.rows");
    ox_meta_rows(s->meta, call);
}

static void shell_install(struct shell *s)
{
    struct shell_write *w = ox_malloc(sizeof *w);
    ox_op_init(&w->multi.op, s->meta->loop, shell_written, "shell.install");
    ox_meta_pg_install_rows(s->meta, &w->multi.op);
}

static void shell_advise(struct shell *s)
{
    struct ox_rows_advice advice = ox_meta_rows_advice(s->meta);
    if (advice.obstacle)
        printf("OK %s %s\n", advice.obstacle, advice.why);
    else
        printf("OK %" PRIu32 "\n", advice.budget_percent);
}

static void shell_run(struct shell *s, char *line)
{
    const char *verb = strsep(&line, " "), *path = strsep(&line, " "), *value = strsep(&line, " ");
    OX_ASSERT(verb && path && value && line);
    if (strcmp(verb, "warning") == 0) {
        printf("OK %s\n", s->meta->warning ? s->meta->warning : "");
    } else if (strcmp(verb, "session") == 0) {
        printf("OK %" PRIu64 "\n", s->meta->session_id);
    } else if (strncmp(verb, "rows.", strlen("rows.")) == 0) {
        shell_rows(s, verb + strlen("rows."), path, value, line);
    } else if (strcmp(verb, "install") == 0) {
        shell_install(s);
    } else if (strcmp(verb, "installed") == 0) {
        printf("OK %d\n", ox_meta_pg_has_rows(s->meta));
    } else if (strcmp(verb, "configure") == 0) { // off, on or trusting
        ox_meta_pg_configure_rows(s->meta, (struct ox_pg_rows_policy){.wanted = strcmp(path, "off") != 0,
                                                                      .trusts_failover = strcmp(path, "trusting") == 0});
        puts("OK");
    } else if (strcmp(verb, "advice") == 0) {
        shell_advise(s);
    } else if (strcmp(verb, "recover") == 0) {
        shell_recover(s, path);
    } else if (strcmp(verb, "get") == 0 || strcmp(verb, "cached") == 0) {
        struct ox_meta_get *get = ox_malloc(sizeof *get);
        ox_op_init(&get->op, s->meta->loop, shell_got, "shell.get");
        (*verb == 'g' ? ox_meta_get : ox_meta_get_cached)(s->meta, get, path);
    } else {
        shell_write(s, verb, path, value, line);
    }
}

static void shell_read(void *context)
{
    struct shell *s = context;
    char bytes[65536];
    ssize_t len = read(STDIN_FILENO, bytes, sizeof bytes);
    if (len == 0)
        ox_posix_stop(s->meta->loop);
    for (ssize_t i = 0; i < len; i++) {
        ox_str_add(&s->input, &bytes[i], 1);
        if (bytes[i] == '\n') {
            shell_run(s, s->input.data);
            ox_str_fini(&s->input);
        }
    }
}

static void shell_serve(struct shell *s)
{
    ox_meta_listen(s->meta, &s->listener);
    ox_meta_watch(s->meta, &s->watch, "/watched");
    struct ox_posix_watch *input = ox_posix_watch_new(s->meta->loop, STDIN_FILENO, shell_read, s);
    ox_posix_run(s->meta->loop);
    ox_posix_watch_free(input);
}

static void shell_stop(struct ox_op *op)
{
    ox_posix_stop(op->loop);
}

static void shell_cancel(void *canceled, int signo)
{
    (void)signo;
    *(bool *)canceled = true;
}

static bool shell_has_evidence(void *mode)
{
    return strcmp(mode, "evidence") == 0;
}

int main(int argc, char **argv)
{
    if (argc != 6) {
        fprintf(stderr, "usage: %s URL TIMEOUT-MS GRACE-MS PREDECESSOR plain|evidence|restoring|recovering\n", argv[0]);
        return 2;
    }
    setlinebuf(stdout);
    struct ox_log log;
    ox_posix_log_init(&log, OX_LOG_INFO);
    struct ox_loop *loop = ox_posix_loop_new(&log);
    struct shell s = {.listener.session = shell_session, .watch.fired = shell_fired};
    struct ox_str why = {0};
    bool canceled = false;
    ox_posix_on_signal(loop, shell_cancel, &canceled);
    struct ox_meta_pg_config config = {.url = argv[1],
                                       .session_timeout_ms = (uint32_t)strtoul(argv[2], NULL, 10),
                                       .grace_ms = (uint32_t)strtoul(argv[3], NULL, 10),
                                       .predecessor = strtoull(argv[4], NULL, 10),
                                       .restoring = strcmp(argv[5], "restoring") == 0,
                                       .recovering = strcmp(argv[5], "recovering") == 0,
                                       .has_evidence = shell_has_evidence,
                                       .ctx = argv[5],
                                       .open_ms = (uint32_t)strtoul(argv[2], NULL, 10),
                                       .canceled = &canceled,
                                       .why = &why};
    struct ox_op op = {0};
    ox_op_init(&op, loop, shell_stop, "shell");
    ox_meta_pg_open(loop, &op, &config, &s.meta);
    ox_posix_run(loop);
    printf("%s %s\n", ox_err_name(op.err), ox_str_get(&why));
    if (op.err == OX_OK) {
        shell_serve(&s);
        ox_meta_close(s.meta, &op);
        ox_posix_run(loop);
    }
    ox_str_fini(&why);
    ox_posix_loop_free(loop);
    return 0;
}
