// report.c - what one broker reports about its storage, and the poll that checks the reports of all others.
#include <stdio.h>
#include <string.h>

#include "move/storage/peers/peers_int.h"

struct report {
    struct ox_op reread;
    struct ox_storage *st;
    struct ox_storage_call *call;
};

static json_t *report_clusters(const struct ox_router *router)
{
    json_t *clusters = json_object();
    for (uint32_t i = 0; i < router->count; i++) {
        struct ox_place *place = ox_router_place(router, i);
        struct ox_capacity capacity = {0};
        if (!place)
            continue;
        ox_place_capacity(place, &capacity);
        json_object_set_new(clusters, ox_router_name(router, i),
                            json_pack("{s:s, s:b, s:I}", "identity", place->identity, "writable", capacity.writable,
                                      "openLedgers", (json_int_t)ox_router_holders(router, i, NULL, NULL)));
    }
    return clusters;
}

// Release 0.6.0 uses buckets and the cold tier only if each broker says "tiers".
static void report_answer(struct ox_storage *st, struct ox_storage_call *c)
{
    struct ox_ml_left left;
    ox_ml_follow_left(st->factory, &left);
    storage_call_answer(st, c,
                        json_pack("{s:s, s:I, s:i, s:i, s:i, s:s, s:s, s:o, s:b}", "active",
                                  ox_router_name(st->p.router, st->p.router->active), "epoch",
                                  (json_int_t)st->directive.epoch, "logs", (int)left.logs, "cursors", (int)left.cursors,
                                  "failing", (int)left.failing, "failedLog", left.log, "failure", ox_err_name(left.err),
                                  "clusters", report_clusters(st->p.router), "tiers", true));
}

static void report_reread(struct ox_op *op)
{
    struct report *r = CONTAINER_OF(op, struct report, reread);
    if (op->err == OX_OK)
        report_answer(r->st, r->call);
    else
        storage_call_fail(r->st, r->call, op->err, "the metadata cannot be read: %s", ox_err_text(op->err));
    ox_free(r);
}

void storage_report(struct ox_storage *st, struct ox_storage_call *c, json_t *body)
{
    const char *open = ox_json_text(body, "open");
    struct storage_place *p = open ? storage_place_find(st, open) : NULL;
    if (p && !ox_router_place(st->p.router, p->index)) {
        p->opened = false;
        st->reopen_ns = 0;
    }
    st->factory->settings.stamps |= ox_json_true(body, "stamps");
    if (!ox_json_true(body, "reread")) {
        report_answer(st, c);
        return;
    }
    struct report *r = ox_malloc(sizeof *r);
    *r = (struct report){.st = st, .call = c};
    ox_op_init(&r->reread, st->p.loop, report_reread, "storage.report");
    subtree_sync(&st->rounds, &r->reread, "");
}

// ---- the poll

struct poll_call {
    struct ox_storage_call call;
    struct storage_poll *poll;
    const char *broker;
};

__attribute__((format(printf, 2, 3))) static void poll_fail(struct storage_poll *p, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (!*p->why)
        (void)vsnprintf(p->why, sizeof p->why, format, args);
    va_end(args);
}

static void poll_check_writable(struct storage_poll *p, const char *broker, const json_t *cluster)
{
    const struct storage_place *place = storage_place_find(p->st, p->writable);
    if (!place || !ox_json_text_is(cluster, "identity", place->identity))
        poll_fail(p, "broker %s cannot open %s: see its log", broker, p->writable);
    else if (!ox_json_true(cluster, "writable"))
        poll_fail(p, "broker %s cannot write to %s: see its log", broker, p->writable);
}

static void poll_take(struct storage_poll *p, const char *broker, const json_t *report)
{
    const json_t *clusters = json_object_get(report, "clusters");
    const char *failed = ox_json_text(report, "failedLog");
    if (!p->writable && ox_json_int(report, "epoch") != p->st->directive.epoch)
        poll_fail(p, "broker %s follows epoch %lld, not %lld", broker, ox_json_int(report, "epoch"),
                  (long long)p->st->directive.epoch);
    if (p->writable)
        poll_check_writable(p, broker, json_object_get(clusters, p->writable));
    const char *active = ox_json_text(report, "active");
    if (p->unused && active && strcmp(active, p->unused) == 0)
        poll_fail(p, "broker %s creates its ledgers in %s", broker, p->unused);
    if (p->unused && !p->allows_readers && ox_json_int(json_object_get(clusters, p->unused), "openLedgers") > 0)
        poll_fail(p, "broker %s has ledgers of %s open", broker, p->unused);
    p->left.logs += (uint32_t)ox_json_int(report, "logs");
    p->left.cursors += (uint32_t)ox_json_int(report, "cursors");
    p->left.failing += (uint32_t)ox_json_int(report, "failing");
    if (failed && *failed) {
        (void)snprintf(p->left.log, sizeof p->left.log, "%s", failed);
        p->left.err = ox_storage_peer_error(ox_json_text(report, "failure"));
    }
}

static void poll_settle(struct storage_poll *p)
{
    if (p->pending > 0)
        return;
    ox_meta_names_free(p->live.names, p->live.count);
    ox_op_finish(&p->op, *p->why ? OX_E_CONFLICT : OX_OK);
}

static void poll_answered(struct ox_op *op)
{
    struct poll_call *c = CONTAINER_OF(op, struct poll_call, call.op);
    struct storage_poll *p = c->poll;
    if (op->err == OX_OK)
        poll_take(p, c->broker, c->call.answer);
    else
        poll_fail(p, "broker %s did not report its state: %s", c->broker, ox_str_get(&c->call.why));
    ox_storage_call_fini(&c->call);
    ox_free(c);
    p->pending--;
    poll_settle(p);
}

static void poll_ask(struct storage_poll *p, const char *broker)
{
    const struct storage_place *target = p->writable ? storage_place_find(p->st, p->writable) : NULL;
    p->brokers++;
    if (target && storage_is_embedded(p->st, target)) {
        poll_fail(p, "%s is an embedded store, which broker %s cannot use: choose a BookKeeper cluster or a bucket, or stop the other brokers",
                  p->writable, broker);
        return;
    }
    json_auto_t *body = json_pack("{s:b, s:b, s:s*}", "reread", p->reread, "stamps", p->stamps, "open", p->writable);
    struct poll_call *c = ox_malloc(sizeof *c);
    *c = (struct poll_call){.poll = p, .broker = broker};
    p->pending++;
    ox_op_init(&c->call.op, p->st->p.loop, poll_answered, "storage.poll.report");
    p->st->peers->send(p->st->peers, &c->call, &(struct ox_storage_request){"report", body, broker});
}

static void poll_listed(struct ox_op *op)
{
    struct storage_poll *p = CONTAINER_OF(op, struct storage_poll, live.op);
    if (op->err != OX_OK && op->err != OX_E_NOT_FOUND)
        poll_fail(p, "the live brokers cannot be listed: %s", ox_err_text(op->err));
    for (size_t i = 0; i < p->live.count; i++)
        if (strcmp(p->live.names[i], p->st->p.config.broker) != 0)
            poll_ask(p, p->live.names[i]);
    poll_settle(p);
}

static void poll_list(struct storage_poll *p)
{
    ox_op_init(&p->live.op, p->st->p.loop, poll_listed, "storage.poll");
    ox_meta_children(p->st->p.meta, &p->live, STORAGE_LIVE_BROKERS);
}

static void poll_joins_read(struct ox_op *op)
{
    struct storage_poll *p = CONTAINER_OF(op, struct storage_poll, joins.op);
    int64_t version = op->err == OX_OK ? p->joins.stat.version : OX_META_ABSENT;
    p->alone = (struct ox_meta_step){.kind = OX_META_CHECK, .path = STORAGE_JOINS, .expected = version};
    ox_buf_unref(&p->joins.value);
    if (op->err != OX_OK && op->err != OX_E_NOT_FOUND)
        poll_fail(p, STORAGE_JOINS " cannot be read: %s", ox_err_text(op->err));
    poll_list(p);
}

void storage_poll(struct ox_storage *st, struct storage_poll *p)
{
    const struct storage_place *target = p->writable ? storage_place_find(st, p->writable) : NULL;
    ox_op_begin(&p->op);
    p->st = st;
    if (!st->peers) {
        poll_settle(p);
    } else if (target && storage_is_embedded(st, target)) {
        ox_op_init(&p->joins.op, st->p.loop, poll_joins_read, "storage.poll.joins");
        ox_meta_get(st->p.meta, &p->joins, STORAGE_JOINS);
    } else {
        poll_list(p);
    }
}
