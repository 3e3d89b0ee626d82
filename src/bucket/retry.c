// retry.c - runs each call as a task of one or more attempts, and watches whether the bucket answers at all.
#include "bucket/retry.h"

#include <stdio.h>
#include <string.h>

#define BACKOFF_FIRST_NS (50 * OX_MS)
#define BACKOFF_MAX_NS (2 * OX_SEC)
#define ATTEMPT_NS (5 * OX_SEC)     // the time limit of an attempt, plus 1 s for each MiB
#define USUAL_MIB_MAX 16u           // a call gets 1 s more for each further MiB
#define HEDGE_FIRST_NS (2 * OX_SEC) // until the usual time is known
#define HEDGE_MIN_NS (100 * OX_MS)  // below this, a delay is more likely ours than the server's
#define HEDGE_COST 10               // each answer earns one credit
#define HEDGE_CREDITS_MAX (10 * HEDGE_COST)
#define SIZE_BANDS 4            // below 256 KiB, 1 MiB, 4 MiB, and the rest
#define SILENCE_NS (3 * OX_SEC) // without an answer, until the first probe; also a probe's time limit
#define PROBE_PAUSE_NS OX_SEC
#define PROBE_KEY "probe/outage" // never written

static const struct traffic_rules {
    size_t running_max;
    uint64_t timeout_ns;
    bool hedged, retries_refusals, fails_fast;
} traffic_rules[OX_BUCKET_TRAFFICS] = {
    [OX_BUCKET_BACKGROUND] = {.running_max = 32, .timeout_ns = 60 * OX_SEC},
    [OX_BUCKET_READ] = {.running_max = 64, .timeout_ns = 15 * OX_SEC, .hedged = true, .fails_fast = true},
    [OX_BUCKET_APPEND] = {.running_max = 16, .timeout_ns = 30 * OX_SEC, .hedged = true, .retries_refusals = true},
    [OX_BUCKET_CONTROL] = {.running_max = 4, .timeout_ns = 30 * OX_SEC, .hedged = true, .fails_fast = true},
};

// The tasks of one traffic class. A task keeps its place among the running ones during its back-off.
struct traffic {
    struct ox_list waiting, running;
    uint64_t usual_ns[SIZE_BANDS]; // a moving average of successful puts and gets; 0: not known
};

// One request to the inner bucket.
struct attempt {
    struct ox_bucket_call call;
    struct ox_deadline deadline;
    struct task *task; // NULL for the probe
    uint64_t started_ns;
};

struct retry_metrics {
    struct ox_metric requests[OX_BUCKET_VERBS], failures, refusals, hedges, sent_bytes, received_bytes, up;
};

struct retry {
    struct ox_bucket bucket;
    struct ox_bucket *inner;
    char *name;
    struct traffic traffics[OX_BUCKET_TRAFFICS];
    unsigned hedge_credits;
    struct ox_timer silence; // starts the next probe
    struct attempt probe;
    bool answered;                    // since the last probe began
    char outage[OX_BUCKET_WHY_BYTES]; // the cause while the bucket is down, otherwise ""
    struct ox_bucket_seen seen;
    bool stopped;
    struct ox_op *closing;
    struct retry_metrics metrics;
};

enum task_state {
    TASK_WAITING, // for its traffic class to have room
    TASK_RUNNING, // for an attempt to succeed
    TASK_ENDING,  // for its canceled attempts, which still borrow the caller's buffers
};

struct task {
    struct retry *retry;
    struct ox_bucket_call *call; // its `why` has the cause of the last failure
    enum task_state state;
    enum ox_err err; // of the last failure; when ending, the outcome
    struct attempt attempts[2];
    struct ox_timer again; // starts the next attempt: a retry or a hedge
    bool hedging;          // `again` is for a hedge
    struct ox_timer timeout;
    struct ox_backoff backoff;
    unsigned timeouts; // attempts that ran out of time
    struct ox_link link;
    bool deleted[]; // for each key of a delete
};

static void retry_answered(struct retry *r);
static void task_attempt(struct task *t);

static bool err_is_refusal(enum ox_err err)
{
    return err == OX_E_BUCKET_DENIED || err == OX_E_BUCKET_MISCONFIGURED || err == OX_E_NO_BUCKET;
}

// What is left of a time limit that starts again after each wait for credentials or a look-up.
static uint64_t retry_extension_ns(const struct retry *r, uint64_t limit_ns)
{
    uint64_t setup_ns = r->inner->body->setup_ns ? r->inner->body->setup_ns(r->inner) : 0;
    return setup_ns ? limit_ns - OX_MIN(limit_ns, ox_now_ns(r->bucket.loop) - setup_ns) : 0;
}

// ---- attempts

static void attempt_start(struct retry *r, struct attempt *a, struct ox_bucket_request request, ox_op_fn done, uint64_t limit_ns)
{
    r->metrics.requests[request.verb].value++;
    a->started_ns = ox_now_ns(r->bucket.loop);
    ox_op_init(&a->call.op, r->bucket.loop, done, "bucket request");
    ox_bucket_start(r->inner, &a->call, request);
    ox_deadline_start(&a->deadline, &a->call.op, limit_ns);
}

// A cause that several verbs share, such as an expired token, ends for all of them at once.
static void retry_note_refusal(struct ox_bucket_seen *seen, const struct ox_bucket_call *call, enum ox_err err)
{
    char *cause = seen->refusals[call->request.verb];
    if (err_is_refusal(err)) {
        memcpy(cause, call->why, sizeof call->why);
        seen->last_refused = call->request.verb;
    } else if (*cause && err == OX_OK && !call->request.rules) {
        for (size_t i = 0; i < OX_BUCKET_VERBS; i++)
            if (i != call->request.verb && strcmp(seen->refusals[i], cause) == 0)
                *seen->refusals[i] = 0;
        *cause = 0;
    }
}

// Counts an attempt that is done, and returns its outcome. A timeout becomes BUCKET_UNAVAILABLE.
static enum ox_err attempt_end(struct retry *r, struct attempt *a)
{
    enum ox_err err = ox_deadline_end(&a->deadline, a->call.op.err);
    if (err == OX_E_TIMEOUT)
        err = ox_bucket_explain(&a->call, OX_E_BUCKET_UNAVAILABLE, "the bucket did not answer a %s within %llu ms",
                                ox_bucket_verb_name(a->call.request.verb),
                                (unsigned long long)((ox_now_ns(r->bucket.loop) - a->started_ns) / OX_MS));
    if (err == OX_E_BUCKET_UNAVAILABLE || err_is_refusal(err))
        r->metrics.failures.value++;
    r->metrics.refusals.value += err_is_refusal(err);
    retry_note_refusal(&r->seen, &a->call, err);
    if (err == OX_OK && a->call.request.verb == OX_BUCKET_PUT)
        r->metrics.sent_bytes.value += (int64_t)a->call.request.length;
    r->metrics.received_bytes.value += (int64_t)a->call.data.len;
    if (err == OX_OK || err == OX_E_NOT_FOUND || err == OX_E_END_OF_FILE || err_is_refusal(err))
        retry_answered(r);
    return err;
}

// ---- tasks

static struct traffic *task_traffic(const struct task *t)
{
    return &t->retry->traffics[t->call->traffic];
}

static bool task_is_hedged(const struct task *t)
{
    enum ox_bucket_verb verb = t->call->request.verb;
    return traffic_rules[t->call->traffic].hedged && (verb == OX_BUCKET_PUT || verb == OX_BUCKET_GET);
}

static uint64_t *task_usual_ns(const struct task *t)
{
    size_t band = 0;
    for (size_t rest = t->call->request.length >> 18; rest > 0 && band < SIZE_BANDS - 1; rest >>= 2)
        band++;
    return &task_traffic(t)->usual_ns[band];
}

static struct attempt *task_find_idle_attempt(struct task *t)
{
    for (size_t i = 0; i < OX_COUNT(t->attempts); i++)
        if (!ox_op_pending(&t->attempts[i].call.op))
            return &t->attempts[i];
    return NULL;
}

static void traffic_admit(struct retry *r, enum ox_bucket_traffic which)
{
    struct traffic *traffic = &r->traffics[which];
    while (traffic->running.count < traffic_rules[which].running_max && !ox_list_empty(&traffic->waiting)) {
        struct task *t = CONTAINER_OF(ox_list_pop_front(&traffic->waiting), struct task, link);
        ox_list_push_back(&traffic->running, &t->link);
        t->state = TASK_RUNNING;
        task_attempt(t);
    }
}

static void task_finish(struct task *t, struct ox_list *list)
{
    struct retry *r = t->retry;
    enum ox_bucket_traffic which = t->call->traffic;
    ox_list_remove(list, &t->link);
    ox_op_finish(&t->call->op, t->err);
    ox_free(t);
    traffic_admit(r, which);
}

static void task_finish_if_idle(struct task *t)
{
    if (!ox_op_pending(&t->attempts[0].call.op) && !ox_op_pending(&t->attempts[1].call.op))
        task_finish(t, &task_traffic(t)->running);
}

// Settles the outcome, unless that has happened. `why` is NULL if the call has its cause already. May free the task.
static void task_end(struct task *t, enum ox_err err, const char *why)
{
    if (t->state == TASK_ENDING)
        return;
    t->err = why ? ox_bucket_explain(t->call, err, "%s", why) : err;
    ox_timer_stop(&t->again);
    ox_timer_stop(&t->timeout);
    if (t->state == TASK_WAITING) {
        task_finish(t, &task_traffic(t)->waiting);
        return;
    }
    t->state = TASK_ENDING;
    ox_op_cancel(&t->attempts[0].call.op);
    ox_op_cancel(&t->attempts[1].call.op);
    task_finish_if_idle(t);
}

static void retry_note_signs(struct retry *r, const struct ox_bucket_call *call)
{
    if (call->signs.expires && !call->request.rules && call->request.verb != OX_BUCKET_DELETE)
        snprintf(r->seen.expiring, sizeof r->seen.expiring, "%s", call->key);
    if (call->signs.deletion != OX_DELETION_UNKNOWN)
        r->seen.deletion = call->signs.deletion;
    if (call->request.verb == OX_BUCKET_PUT) {
        r->seen.versioned = call->signs.versioned;
        r->seen.token_end_ms = call->signs.token_end_ms;
    }
}

static void task_take_results(struct task *t, struct attempt *a)
{
    struct ox_bucket_call *to = t->call, *from = &a->call;
    retry_note_signs(t->retry, from);
    to->signs = from->signs;
    to->data = ox_buf_ref(from->data);
    to->object_bytes = from->object_bytes;
    to->objects = from->objects;
    to->object_count = from->object_count;
    to->next = from->next;
    from->objects = NULL;
    from->object_count = 0;
    from->next = NULL;
    if (!task_is_hedged(t))
        return;
    uint64_t *usual_ns = task_usual_ns(t), took_ns = ox_now_ns(t->retry->bucket.loop) - a->started_ns;
    *usual_ns = *usual_ns ? *usual_ns - *usual_ns / 16 + OX_MIN(took_ns, 4 * *usual_ns) / 16 : took_ns;
}

static void task_attempt_done(struct ox_op *op)
{
    struct attempt *a = CONTAINER_OF(op, struct attempt, call.op);
    struct task *t = a->task;
    enum ox_err err = attempt_end(t->retry, a);
    if (t->state == TASK_ENDING) {
        ox_bucket_call_fini(&a->call);
        task_finish_if_idle(t);
        return;
    }
    if (err == OX_OK)
        task_take_results(t, a);
    memcpy(t->call->why, a->call.why, sizeof t->call->why);
    ox_bucket_call_fini(&a->call);
    if (err != OX_E_BUCKET_UNAVAILABLE && !(err_is_refusal(err) && traffic_rules[t->call->traffic].retries_refusals)) {
        task_end(t, err, NULL);
        return;
    }
    t->err = err;
    t->timeouts += op->err == OX_E_CANCELED;
    t->hedging = false;
    ox_timer_start(&t->again, ox_backoff_next(&t->backoff, op->loop, BACKOFF_FIRST_NS, BACKOFF_MAX_NS));
}

// The time limit doubles after each timeout, so that a slow link delays a large object but does not stop it.
static void task_attempt(struct task *t)
{
    struct retry *r = t->retry;
    struct attempt *a = task_find_idle_attempt(t);
    OX_ASSERT(a && t->state == TASK_RUNNING);
    a->task = t;
    a->call.traffic = t->call->traffic;
    a->call.key = t->call->key;
    a->call.fresh = t->hedging || t->timeouts > 0;
    uint64_t limit_ns = (ATTEMPT_NS + (t->call->request.length >> 20) * OX_SEC) << OX_MIN(t->timeouts, 3u);
    struct ox_bucket_request request = t->call->request;
    request.deleted = request.keys ? t->deleted : NULL;
    attempt_start(r, a, request, task_attempt_done, limit_ns);
    if (!ox_timer_started(&r->silence))
        ox_timer_start(&r->silence, SILENCE_NS);
    t->hedging = task_is_hedged(t) && task_find_idle_attempt(t);
    if (t->hedging)
        ox_timer_start(&t->again, *task_usual_ns(t) ? OX_MAX(3 * *task_usual_ns(t), HEDGE_MIN_NS) : HEDGE_FIRST_NS);
}

static void task_again(struct ox_timer *timer)
{
    struct task *t = CONTAINER_OF(timer, struct task, again);
    struct retry *r = t->retry;
    if (t->hedging) {
        if (r->hedge_credits < HEDGE_COST)
            return;
        r->hedge_credits -= HEDGE_COST;
        r->metrics.hedges.value++;
    }
    task_attempt(t);
}

// The length of a get for control is only an upper bound.
static uint64_t task_limit_ns(const struct task *t)
{
    uint64_t mib = t->call->traffic == OX_BUCKET_CONTROL ? 0 : t->call->request.length >> 20;
    uint64_t usual_ns = t->call->timeout_ns ? t->call->timeout_ns : traffic_rules[t->call->traffic].timeout_ns;
    return usual_ns + (mib - OX_MIN(mib, USUAL_MIB_MAX)) * OX_SEC;
}

static void task_timed_out(struct ox_timer *timer)
{
    struct task *t = CONTAINER_OF(timer, struct task, timeout);
    uint64_t extension_ns = retry_extension_ns(t->retry, task_limit_ns(t));
    if (extension_ns > 0) {
        ox_timer_start(timer, extension_ns);
        return;
    }
    if (t->err != OX_OK)
        task_end(t, t->err, NULL);
    else if (*t->retry->outage)
        task_end(t, OX_E_BUCKET_UNAVAILABLE, t->retry->outage);
    else
        task_end(t, OX_E_BUCKET_UNAVAILABLE,
                 t->state == TASK_WAITING ? "the request timed out while it waited for earlier requests to the bucket"
                                          : "the bucket did not answer in time");
}

static void task_cancel(struct ox_op *op)
{
    task_end(CONTAINER_OF(op, struct ox_bucket_call, op)->state, OX_E_CANCELED, ox_err_text(OX_E_CANCELED));
}

// The waiting tasks go first, so that none of them is admitted.
static void traffic_end_all(struct traffic *traffic, enum ox_err err, const char *why)
{
    OX_LIST_EACH_OF(&traffic->waiting, struct task, link, t)
        task_end(t, err, why);
    OX_LIST_EACH_OF(&traffic->running, struct task, link, t)
        task_end(t, err, why);
}

// ---- outages

static void retry_answered(struct retry *r)
{
    if (*r->outage)
        ox_info(r->bucket.loop->log, "bucket.up", "place=%s", r->name);
    *r->outage = 0;
    r->metrics.up.value = 1;
    r->answered = true;
    r->hedge_credits = OX_MIN(r->hedge_credits + 1, HEDGE_CREDITS_MAX);
    ox_timer_start(&r->silence, SILENCE_NS);
}

static void retry_down(struct retry *r, const char *why)
{
    if (!*r->outage) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str quoted = {0};
        ox_log_quote(&quoted, why);
        ox_warn(r->bucket.loop->log, "bucket.down", "place=%s reason=%s", r->name, ox_str_get(&quoted));
    }
    snprintf(r->outage, sizeof r->outage, "%s", *why ? why : ox_err_text(OX_E_BUCKET_UNAVAILABLE));
    r->metrics.up.value = 0;
    for (size_t i = 0; i < OX_BUCKET_TRAFFICS; i++)
        if (traffic_rules[i].fails_fast)
            traffic_end_all(&r->traffics[i], OX_E_BUCKET_UNAVAILABLE, r->outage);
    ox_timer_start(&r->silence, PROBE_PAUSE_NS);
}

static void retry_free(struct retry *r)
{
    struct retry_metrics *m = &r->metrics;
    struct ox_metric *others[] = {&m->failures, &m->refusals, &m->hedges, &m->sent_bytes, &m->received_bytes, &m->up};
    for (size_t i = 0; m->up.registry && i < OX_BUCKET_VERBS; i++)
        ox_metric_fini(&m->requests[i]);
    for (size_t i = 0; m->up.registry && i < OX_COUNT(others); i++)
        ox_metric_fini(others[i]);
    ox_timer_stop(&r->silence);
    r->inner->body->close(r->inner, r->closing);
    ox_free(r->name);
    ox_free(r);
}

static void retry_probed(struct ox_op *op)
{
    struct retry *r = CONTAINER_OF(op, struct retry, probe.call.op);
    enum ox_err err = attempt_end(r, &r->probe);
    ox_bucket_call_fini(&r->probe.call);
    if (r->closing)
        retry_free(r);
    else if (err == OX_E_BUCKET_UNAVAILABLE && !r->answered && !r->stopped && !retry_extension_ns(r, SILENCE_NS))
        retry_down(r, r->probe.call.why);
    else if (err == OX_E_BUCKET_UNAVAILABLE)
        ox_timer_start(&r->silence, SILENCE_NS);
}

static bool retry_is_busy(const struct retry *r)
{
    for (size_t i = 0; i < OX_BUCKET_TRAFFICS; i++)
        if (!ox_list_empty(&r->traffics[i].running))
            return true;
    return false;
}

// An idle bucket gets no probe, unless its last request went unanswered.
static void retry_probe(struct ox_timer *timer)
{
    struct retry *r = CONTAINER_OF(timer, struct retry, silence);
    if (r->stopped || ox_op_pending(&r->probe.call.op) || (r->answered && !retry_is_busy(r)))
        return;
    r->answered = false;
    r->probe.call = (struct ox_bucket_call){.traffic = OX_BUCKET_READ, .key = PROBE_KEY, .fresh = true};
    attempt_start(r, &r->probe, (struct ox_bucket_request){.verb = OX_BUCKET_GET, .length = 1}, retry_probed, SILENCE_NS);
}

// ---- the port

static void retry_start(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    struct retry *r = CONTAINER_OF(bucket, struct retry, bucket);
    const struct traffic_rules *rules = &traffic_rules[call->traffic];
    if (r->stopped) {
        ox_op_finish(&call->op, ox_bucket_explain(call, OX_E_SHUTDOWN, "%s", ox_err_text(OX_E_SHUTDOWN)));
        return;
    }
    if (*r->outage && rules->fails_fast) {
        ox_op_finish(&call->op, ox_bucket_explain(call, OX_E_BUCKET_UNAVAILABLE, "%s", r->outage));
        return;
    }
    if (!retry_is_busy(r) && r->answered && !ox_op_pending(&r->probe.call.op)) { // idle time is not silence
        r->answered = false;
        ox_timer_start(&r->silence, SILENCE_NS);
    }
    struct task *t = ox_malloc(sizeof *t + (call->request.keys ? call->request.count : 0) * sizeof *t->deleted);
    t->retry = r;
    t->call = call;
    call->state = t;
    call->op.cancel = task_cancel;
    ox_timer_init(&t->again, bucket->loop, task_again);
    ox_timer_init(&t->timeout, bucket->loop, task_timed_out);
    if (call->timeout_ns != OX_FOREVER)
        ox_timer_start(&t->timeout, task_limit_ns(t));
    ox_list_push_back(&task_traffic(t)->waiting, &t->link);
    traffic_admit(r, call->traffic);
}

static void retry_close(struct ox_bucket *bucket, struct ox_op *op)
{
    struct retry *r = CONTAINER_OF(bucket, struct retry, bucket);
    OX_ASSERT(!retry_is_busy(r) && !r->closing);
    r->closing = op;
    if (ox_op_pending(&r->probe.call.op))
        ox_op_cancel(&r->probe.call.op);
    else
        retry_free(r);
}

static const struct ox_bucket_body retry_body = {.start = retry_start, .close = retry_close};

static void retry_register(struct retry_metrics *m, struct ox_metrics *registry, const char *name)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str labels = {0};
    ox_str_adds(&labels, "place=\"");
    ox_metric_escape(&labels, name);
    ox_str_adds(&labels, "\"");
    for (enum ox_bucket_verb verb = 0; verb < OX_BUCKET_VERBS; verb++) {
        OX_CLEANUP(ox_free_ptr)
        char *both = ox_asprintf("%s,request=\"%s\"", labels.data, ox_bucket_verb_name(verb));
        ox_metric_init(&m->requests[verb], registry, OX_METRIC_COUNTER, "oxbow_bucket_requests_total",
                       "Requests to a bucket, including repeated ones.", both);
    }
    ox_metric_init(&m->failures, registry, OX_METRIC_COUNTER, "oxbow_bucket_failures_total",
                   "Requests that a bucket refused, throttled or did not answer.", labels.data);
    ox_metric_init(&m->refusals, registry, OX_METRIC_COUNTER, "oxbow_bucket_refusals_total",
                   "Requests that failed because of the credentials, permissions, region, clock or bucket name.",
                   labels.data);
    ox_metric_init(&m->hedges, registry, OX_METRIC_COUNTER, "oxbow_bucket_hedges_total",
                   "Slow requests that were repeated on a second connection.", labels.data);
    ox_metric_init(&m->sent_bytes, registry, OX_METRIC_COUNTER, "oxbow_bucket_sent_bytes_total",
                   "Bytes written to a bucket.", labels.data);
    ox_metric_init(&m->received_bytes, registry, OX_METRIC_COUNTER, "oxbow_bucket_received_bytes_total",
                   "Bytes read from a bucket.", labels.data);
    ox_metric_init(&m->up, registry, OX_METRIC_GAUGE, "oxbow_bucket_up",
                   "0 while a bucket does not answer, otherwise 1.", labels.data);
}

struct ox_bucket *ox_bucket_retry_new(struct ox_bucket *give_inner, const char *name, struct ox_metrics *metrics)
{
    struct retry *r = ox_malloc(sizeof *r);
    r->bucket = *give_inner;
    r->bucket.body = &retry_body;
    r->inner = give_inner;
    r->name = ox_strdup(name);
    r->hedge_credits = HEDGE_CREDITS_MAX;
    for (size_t i = 0; i < OX_BUCKET_TRAFFICS; i++) {
        ox_list_init(&r->traffics[i].waiting);
        ox_list_init(&r->traffics[i].running);
    }
    ox_timer_init(&r->silence, r->bucket.loop, retry_probe);
    if (metrics)
        retry_register(&r->metrics, metrics, name);
    r->metrics.up.value = 1;
    return &r->bucket;
}

const char *ox_bucket_retry_outage(const struct ox_bucket *bucket)
{
    OX_ASSERT(bucket->body == &retry_body);
    const struct retry *r = CONTAINER_OF(bucket, struct retry, bucket);
    return *r->outage ? r->outage : NULL;
}

struct ox_bucket_counts ox_bucket_retry_counts(const struct ox_bucket *bucket)
{
    OX_ASSERT(bucket->body == &retry_body);
    const struct retry_metrics *m = &CONTAINER_OF(bucket, struct retry, bucket)->metrics;
    struct ox_bucket_counts counts = {.failures = (uint64_t)m->failures.value,
                                      .put_bytes = (uint64_t)m->sent_bytes.value,
                                      .get_bytes = (uint64_t)m->received_bytes.value};
    for (size_t i = 0; i < OX_BUCKET_VERBS; i++)
        counts.requests[i] = (uint64_t)m->requests[i].value;
    return counts;
}

struct ox_bucket_seen *ox_bucket_retry_seen(struct ox_bucket *bucket)
{
    OX_ASSERT(bucket->body == &retry_body);
    return &CONTAINER_OF(bucket, struct retry, bucket)->seen;
}

void ox_bucket_retry_time_out(struct ox_bucket *bucket)
{
    OX_ASSERT(bucket->body == &retry_body);
    struct retry *r = CONTAINER_OF(bucket, struct retry, bucket);
    for (size_t i = 0; i < OX_BUCKET_TRAFFICS; i++)
        traffic_end_all(&r->traffics[i], OX_E_BUCKET_UNAVAILABLE,
                        *r->outage ? r->outage : "the bucket did not answer in time");
}

void ox_bucket_retry_stop(struct ox_bucket *bucket)
{
    OX_ASSERT(bucket->body == &retry_body);
    struct retry *r = CONTAINER_OF(bucket, struct retry, bucket);
    r->stopped = true;
    for (size_t i = 0; i < OX_BUCKET_TRAFFICS; i++)
        traffic_end_all(&r->traffics[i], OX_E_SHUTDOWN, ox_err_text(OX_E_SHUTDOWN));
}
