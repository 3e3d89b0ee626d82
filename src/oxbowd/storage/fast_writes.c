// fast_writes.c - derives the state from the switch, the storages and the store's advice.
#include "oxbowd/storage/fast_writes.h"

#include <string.h>

#include "base/mem.h"
#include "metastore/rows.h"

struct finding {
    enum fast_state state; // if the switch is on
    const char *cause, *reason;
};

struct ox_buf fast_writes_encode(bool is_on)
{
    const char *text = is_on ? "on" : "off";
    return ox_buf_copy(text, strlen(text));
}

const char *fast_writes_explain_install(enum ox_err err)
{
    if (err == OX_E_ACCESS)
        return "the PostgreSQL role cannot create the table of rows; grant it CREATE on the schema and UPDATE on "
               "the table oxbow_format";
    if (err == OX_E_UNSUPPORTED)
        return "PostgreSQL still has the first edition of the routines; start one broker with the role that owns them";
    return ox_err_text(err);
}

// ---- the state

static bool fast_must_install(const struct fast_writes *f)
{
    return f->shared.enabled && f->postgres && !ox_meta_pg_has_rows(f->postgres);
}

static struct finding fast_examine(const struct fast_writes *f, enum ox_buckets_use use)
{
    struct ox_rows_advice advice = ox_meta_rows_advice(f->meta);
    const char *obstacle = advice.obstacle ? advice.obstacle : "";
    if (strcmp(obstacle, "unsupported") == 0)
        return (struct finding){FAST_UNUSED, obstacle, advice.why};
    if (use == OX_BUCKETS_UNUSED)
        return (struct finding){FAST_UNUSED, "no_bucket", "no topic writes to a bucket"};
    if (!f->is_on) // the server is not checked
        return (struct finding){FAST_OFF, "", ""};
    if (fast_must_install(f) && f->install_err != OX_OK)
        return (struct finding){FAST_FALLBACK, "not_installed", fast_writes_explain_install(f->install_err)};
    if (fast_must_install(f) || strcmp(obstacle, "checking") == 0)
        return (struct finding){FAST_CHECKING, "", ""};
    if (*obstacle)
        return (struct finding){FAST_FALLBACK, obstacle, advice.why};
    if (f->shared.stalled > 0 || (use == OX_BUCKETS_FAILING && f->shared.late == 0))
        return (struct finding){FAST_FALLBACK, "bucket_behind",
                                "the uploads fail or are too far behind; check the bucket and the network to it"};
    return (struct finding){FAST_ACTIVE, "", advice.why ? advice.why : ""};
}

static void fast_set_state(struct fast_writes *f, struct finding next)
{
    struct ox_log *log = f->meta->loop->log;
    if (f->state == FAST_FALLBACK)
        ox_metric_fini(&f->fallback);
    if (next.state == FAST_FALLBACK) {
        OX_CLEANUP(ox_free_ptr)
        char *labels = ox_asprintf("cause=\"%s\"", next.cause);
        f->fallback = (struct ox_metric){0};
        ox_metric_init(&f->fallback, f->metrics, OX_METRIC_GAUGE, "oxbow_fast_writes_fallback",
                       "1 while fast writes are on, but appends wait for the bucket.", labels);
        f->fallback.value = 1;
        ox_warn(log, "fast_writes.fallback", "cause=%s reason=" OX_LOG_Q, next.cause, next.reason);
    } else if (next.state == FAST_ACTIVE) {
        ox_info(log, "fast_writes.active", "bytes_per_s=%llu", (unsigned long long)f->shared.bytes_per_s);
    } else if (next.state < FAST_CHECKING && f->state >= FAST_CHECKING) {
        ox_info(log, "fast_writes.stopped", "reason=" OX_LOG_Q, f->is_on ? next.reason : "they were switched off");
    }
    f->state = next.state;
    f->cause = next.cause;
}

static void fast_update_metrics(struct fast_writes *f)
{
    f->active.value = f->state == FAST_ACTIVE;
    f->rows.value = (int64_t)f->shared.rows;
    f->row_bytes.value = (int64_t)f->shared.row_bytes;
    f->failures.value = (int64_t)f->shared.failures;
    f->by_rows.value = (int64_t)f->shared.entries_by_rows;
    f->by_objects.value = (int64_t)f->shared.entries_by_objects;
    f->throttled.value = (int64_t)(f->shared.throttled_ns / OX_MS);
    f->pending.value = (int64_t)f->shared.pending_bytes;
}

static void fast_update_warning(struct fast_writes *f)
{
    ox_str_fini(&f->warning);
    if (f->state == FAST_FALLBACK)
        ox_str_addf(&f->warning, "fast writes have fallen back to the bucket's pace: %s", f->reason);
    else if (f->state == FAST_ACTIVE && *f->reason)
        ox_str_addf(&f->warning, "fast writes go on because of fastWritesWithoutStandby, although %s", f->reason);
    if (f->shared.late > 0)
        ox_str_addf(&f->warning, "%sthe uploads are late, so %llu bytes of acknowledged records are only in PostgreSQL",
                    f->warning.len ? "; " : "", (unsigned long long)f->shared.pending_bytes);
}

void fast_writes_refresh(struct fast_writes *f)
{
    enum ox_buckets_use use = ox_storage_buckets_use(f->storage);
    f->policy.wanted = f->shared.enabled = f->is_on && use != OX_BUCKETS_UNUSED;
    if (f->postgres)
        ox_meta_pg_configure_rows(f->postgres, f->policy);
    struct finding next = fast_examine(f, use);
    if (!f->is_on)
        next.state = FAST_OFF;
    if (next.state != f->state || strcmp(next.cause, f->cause) != 0)
        fast_set_state(f, next);
    ox_free(f->reason);
    f->reason = ox_strdup(next.reason);
    fast_update_metrics(f);
    fast_update_warning(f);
}

// ---- following the switch

static ox_step fast_tick(struct ox_seq *s);

static struct fast_writes *fast_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct fast_writes, seq);
}

static void fast_switched(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    (void)key;
    struct fast_writes *f = CONTAINER_OF(t, struct fast_writes, node);
    struct ox_buf on = fast_writes_encode(true);
    f->is_on = node && ox_buf_equal(node->value, on);
    ox_buf_unref(&on);
    fast_writes_refresh(f);
}

static ox_step fast_sleep(struct ox_seq *s)
{
    struct fast_writes *f = fast_of(s);
    if (f->opening)
        ox_op_finish(f->opening, s->err);
    f->opening = NULL;
    return f->closing ? OX_FINISH(s, OX_OK) : OX_SLEEP(s, OX_SEC, fast_tick);
}

static ox_step fast_installed(struct ox_seq *s)
{
    fast_of(s)->install_err = s->err;
    s->err = OX_OK;
    fast_writes_refresh(fast_of(s));
    return OX_GOTO(s, fast_sleep);
}

// The switch can be on without the table: in a new cluster, and after a move of the metadata or a switch to a bucket.
static ox_step fast_tick(struct ox_seq *s)
{
    struct fast_writes *f = fast_of(s);
    fast_writes_refresh(f);
    if (f->closing || !fast_must_install(f) || f->meta->session != OX_META_CONNECTED)
        return OX_GOTO(s, fast_sleep);
    ox_seq_bind(s, &f->step, "fast_writes.install");
    ox_meta_pg_install_rows(f->postgres, &f->step);
    return OX_WAIT(s, fast_installed);
}

static ox_step fast_read(struct ox_seq *s)
{
    struct fast_writes *f = fast_of(s);
    f->node = (struct subtree){.meta = f->meta, .path = FAST_WRITES_PATH, .changed = fast_switched, .rotate_ns = OX_FOREVER};
    ox_seq_bind(s, &f->step, "fast_writes.read");
    subtree_sync(&f->node, &f->step, "");
    return OX_WAIT(s, fast_tick);
}

// ---- opening and closing

static void fast_register_metrics(struct fast_writes *f)
{
    static const char entries[] = "Entries in buckets, by whether a row or their object acknowledged them.";
    ox_metric_init(&f->active, f->metrics, OX_METRIC_GAUGE, "oxbow_fast_writes_active",
                   "1 while rows in PostgreSQL acknowledge the appends to buckets.", NULL);
    ox_metric_init(&f->rows, f->metrics, OX_METRIC_COUNTER, "oxbow_fast_writes_rows_total",
                   "Rows that fast writes have committed in PostgreSQL.", NULL);
    ox_metric_init(&f->row_bytes, f->metrics, OX_METRIC_COUNTER, "oxbow_fast_writes_row_bytes_total",
                   "Bytes that fast writes have committed in PostgreSQL.", NULL);
    ox_metric_init(&f->failures, f->metrics, OX_METRIC_COUNTER, "oxbow_fast_writes_failures_total",
                   "Rows that failed, so that their entries waited for the bucket.", NULL);
    ox_metric_init(&f->by_rows, f->metrics, OX_METRIC_COUNTER, "oxbow_fast_writes_entries_total", entries, "by=\"row\"");
    ox_metric_init(&f->by_objects, f->metrics, OX_METRIC_COUNTER, "oxbow_fast_writes_entries_total", entries, "by=\"object\"");
    ox_metric_init(&f->throttled, f->metrics, OX_METRIC_COUNTER, "oxbow_fast_writes_throttled_ms_total",
                   "Milliseconds for which entries have waited for the budget of fast writes.", NULL);
    ox_metric_init(&f->pending, f->metrics, OX_METRIC_GAUGE, "oxbow_fast_writes_pending_bytes",
                   "Bytes of this broker's rows that wait for their upload to a bucket.", NULL);
}

static void fast_ended(struct ox_seq *s, enum ox_err err)
{
    struct fast_writes *f = fast_of(s);
    struct ox_metric *metrics[] = {&f->active,  &f->rows,       &f->row_bytes, &f->failures,
                                   &f->by_rows, &f->by_objects, &f->throttled, &f->pending};
    for (size_t i = 0; i < OX_COUNT(metrics); i++)
        ox_metric_fini(metrics[i]);
    if (f->state == FAST_FALLBACK)
        ox_metric_fini(&f->fallback);
    subtree_close(&f->node, NULL);
    ox_free(f->reason);
    ox_str_fini(&f->warning);
    ox_op_finish(f->closing, err);
}

void fast_writes_open(struct fast_writes *f, struct ox_op *op)
{
    ox_op_begin(op);
    f->opening = op;
    f->cause = "";
    fast_register_metrics(f);
    ox_seq_start(&f->seq, f->meta->loop, "fast_writes", fast_read, fast_ended);
}

void fast_writes_close(struct fast_writes *f, struct ox_op *op)
{
    ox_op_begin(op);
    f->closing = op;
    if (f->seq.active)
        ox_seq_wake(&f->seq, OX_OK);
    else
        ox_op_finish(op, OX_OK);
}
