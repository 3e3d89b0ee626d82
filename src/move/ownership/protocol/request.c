// request.c - transfers, splits and drains as a caller asks for them: check, write the first record, await the outcome.
#include <stdio.h>

#include "broker/catalog/namespace_admin.h"
#include "move/ownership/protocol/request.h"

#define SPLIT_PARTS_MAX 1024U // they are created in one transaction

void request_succeed(struct request *q)
{
    ox_op_finish(&q->user->op, OX_OK);
    q->user = NULL;
}

void request_fail(struct request *q, enum ox_err err, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(q->user->why, sizeof q->user->why, format, args);
    va_end(args);
    ox_op_finish(&q->user->op, err);
    q->user = NULL;
}

static void request_synced(struct ox_op *op)
{
    struct request *q = CONTAINER_OF(op, struct request, sync);
    q->busy = false;
    q->err = op->err;
    ownership_job_done(q->ownership);
}

// Refusals rest on what is stored now, not on a view that may lag.
static void request_sync(struct request *q)
{
    struct ox_ownership *o = q->ownership;
    if (o->phase == OWNERSHIP_LEFT)
        return;
    q->busy = true;
    o->jobs++;
    ox_op_init(&q->sync, o->loop, request_synced, "ownership.request");
    subtree_sync(o->guest.active ? q->registry : &o->registry, &q->sync, "");
}

static void request_written(void *ctx, enum ox_err err)
{
    struct request *q = ctx;
    q->busy = false;
    q->written = err == OX_OK;
    if (err == OX_E_BAD_VERSION || err == OX_E_NOT_FOUND) // it lost a race; the checks will say which
        request_sync(q);
    else
        q->err = err;
}

void request_commit(struct request *q, struct view_write *w)
{
    q->busy = true;
    view_write_commit(w, request_written, q);
}

struct request *request_begin(struct ox_ownership *o, struct ox_ownership_request *user, struct subtree *registry,
                              void (*advance)(struct request *q))
{
    struct request *q = ox_malloc(sizeof *q);
    *q = (struct request){.ownership = o,
                          .user = user,
                          .advance = advance,
                          .deadline_ns = ox_now_ns(o->loop) + o->config.settings->request_ns,
                          .registry = registry};
    ox_op_begin(&user->op);
    user->why[0] = '\0';
    ox_list_push_back(&o->requests, &q->link);
    request_sync(q);
    ownership_wake(o);
    return q;
}

static void request_free(struct request *q)
{
    ox_list_remove(&q->ownership->requests, &q->link);
    if (q->ns)
        q->ns->users--;
    json_decref(q->parts);
    json_decref(q->checked);
    ox_free(q->broker);
    ox_free(q->reason);
    ox_free(q);
}

static void request_advance(struct request *q)
{
    if (q->ownership->phase == OWNERSHIP_LEFT)
        request_fail(q, OX_E_SHUTDOWN, "this broker is shutting down; send the request to another broker");
    else if (q->err != OX_OK)
        request_fail(q, q->err, "the metadata store failed: %s", ox_err_text(q->err));
    else if (ownership_due(q->ownership, q->deadline_ns))
        request_fail(q, OX_E_TIMEOUT, "no outcome within namespaceBundleUnloadingTimeoutMs; the change may still complete");
    else if (!q->busy && (!q->ns || q->ns->finished >= q->layout))
        q->advance(q);
}

void requests_advance(struct ox_ownership *o)
{
    OX_LIST_EACH_OF(&o->requests, struct request, link, q) {
        if (q->user)
            request_advance(q);
        if (!q->user && !q->busy)
            request_free(q);
    }
}

bool requests_busy(const struct ox_ownership *o)
{
    OX_LIST_EACH_OF(&o->requests, const struct request, link, q)
        if (q->busy)
            return true;
    return false;
}

// ---- what transfers and splits share

static void request_set_bundle(struct request *q, const char *ns, struct ox_bundle range, const char *reason)
{
    q->range = range;
    q->reason = ox_strdup(reason);
    q->ns = channel_ns_add(q->ownership, ns);
    if (!q->ns) {
        request_fail(q, OX_E_NAMESPACE_NOT_FOUND, "the namespace %s does not exist", ns);
        return;
    }
    q->ns->users++;
    q->layout = layout_refresh(q->ns);
}

// True if a change of the bundle can start now. Otherwise the request has been refused, or has to wait.
static bool request_may_start(struct request *q, const struct channel_bundle *b)
{
    const struct bundle_record *r = &b->record;
    bool settled = r->state == OX_BUNDLE_OWNED || r->state == OX_BUNDLE_FREE || r->state == OX_BUNDLE_INIT;
    if (q->ns->seq.active)
        return false;
    if (q->ns->err != OX_OK)
        request_fail(q, q->ns->err, "cannot read the bundles of %s: %s", q->ns->name, ox_err_text(q->ns->err));
    else if (!ox_bundles_contain(layout_bundles(q->ns), q->range))
        request_fail(q, OX_E_INVALID, "Invalid bundle range: %s is not a current bundle; it may have been split", b->key);
    else if (q->ownership->guest.active && !guest_bundle_held(b))
        request_fail(q, OX_E_NOT_ALLOWED, "%s is Pulsar's; `oxbowctl pulsar take` moves it to Oxbow", b->key);
    else if (b->damaged)
        request_fail(q, OX_E_CORRUPT, "the metadata node " CHANNEL_PATH "/%s is damaged; delete it", b->key);
    else if ((!settled && r->source) || (q->tried && r->version != q->version))
        request_fail(q, OX_E_CONFLICT, "another transfer or split of %s came first (the bundle is %s); try again later",
                     b->key, ox_bundle_state_name(r->state));
    if (!q->user || !settled)
        return false;
    q->tried = r->state == OX_BUNDLE_OWNED && b->slot.busy && !broker_id_equal(b->intended, r->destination);
    q->version = r->version;
    return write_slot_ready(q->ownership, &b->slot);
}

static void request_assign(struct request *q, struct channel_bundle *b, const struct member *to)
{
    q->assigned = true;
    if (bundle_assign(b, to) != OX_OK)
        request_fail(q, OX_E_NOT_ALLOWED, "the placement policies allow no live broker to own %s", b->key);
}

// ---- transfers

static void transfer_await(struct request *q, const struct channel_bundle *b)
{
    const struct bundle_record *r = &b->record;
    const char *owner = bundle_record_owner(r);
    uint64_t since = bundle_record_since(r, q->version);
    if (since < 2 || (since == 2 && r->state == OX_BUNDLE_ASSIGNING) || (since <= 3 && b->departure))
        return;
    if (!q->broker || broker_id_equal(owner, q->broker) || (since > 3 && broker_id_equal(r->source, q->broker)))
        request_succeed(q);
    else
        request_fail(q, OX_E_CANCELED, "%s did not move to %s: %s; its owner is %s", b->key, q->broker,
                     r->error ? r->error : "the transfer was interrupted", owner ? owner : "not chosen yet");
}

// Checks a named destination. Returns NULL if that has answered the request.
static const struct member *transfer_destination(struct request *q, const struct channel_bundle *b)
{
    struct ox_bundle_placer *placer = q->ownership->placer;
    const struct member *to = members_find(q->ownership, q->broker);
    const char *policy = to && placer && placer->forbids ? placer->forbids(placer, q->ns->name, q->range, to->id) : NULL;
    bool there = broker_id_equal(bundle_record_owner(&b->record), q->broker);
    if (!to)
        request_fail(q, OX_E_NOT_FOUND, "the destination %s is not a live broker; name one as HOST:WEBPORT", q->broker);
    else if (there && q->assigned)
        request_succeed(q);
    else if (there)
        request_fail(q, OX_E_EXISTS, "%s already owns %s", to->id, b->key);
    else if (to->view.yielding)
        request_fail(q, OX_E_CONFLICT, "the destination %s takes no bundles until its links work again; see its health",
                     to->id);
    else if (to->view.draining)
        request_fail(q, OX_E_CONFLICT, "the destination %s is draining and takes no bundles", to->id);
    else if (!member_is_checked(q->ownership, to))
        request_fail(q, OX_E_NOT_ALLOWED,
                     "the settings of %s have not been compared with Pulsar's; repeat `oxbowctl pulsar take`", to->id);
    else if (policy)
        request_fail(q, OX_E_NOT_ALLOWED, "%s may not own %s: %s", to->id, b->key, policy);
    return q->user ? to : NULL;
}

static void transfer_start(struct request *q, struct channel_bundle *b)
{
    const struct member *to = q->named ? transfer_destination(q, b) : NULL;
    if (!q->user)
        return;
    if (b->record.state == OX_BUNDLE_OWNED) {
        to = to ? to : members_choose(b);
        ox_free(q->broker);
        q->broker = to ? ox_strdup(to->id) : NULL;
        q->tried = true;
        request_commit(q, bundle_write_releasing(b, to, q->reason));
    } else if (to) {
        request_assign(q, b, to);
    } else {
        request_succeed(q);
    }
}

static void transfer_request_advance(struct request *q)
{
    struct channel_bundle *b = channel_bundle_get(q->ns, q->range);
    if (q->written)
        transfer_await(q, b);
    else if (request_may_start(q, b))
        transfer_start(q, b);
}

void ox_ownership_transfer(struct ox_ownership *o, struct ox_ownership_request *request, const char *ns,
                           struct ox_bundle range, const char *destination, const char *reason)
{
    struct request *q = request_begin(o, request, &o->registry, transfer_request_advance);
    q->broker = destination ? ox_strdup(destination) : NULL;
    q->named = destination != NULL;
    request_set_bundle(q, ns, range, reason);
}

// ---- splits

static void split_await(struct request *q, const struct channel_bundle *b)
{
    const struct bundle_record *r = &b->record;
    if (r->state == OX_BUNDLE_INIT) { // answers once the view has the parts
        q->layout = layout_refresh(q->ns);
        q->advance = request_succeed;
    } else if (r->version != q->version && r->state != OX_BUNDLE_SPLITTING && r->state != OX_BUNDLE_DELETED) {
        request_fail(q, OX_E_CANCELED, "%s was not split: %s", b->key, r->error ? r->error : "its owner failed");
    }
}

static void split_start(struct request *q, struct channel_bundle *b)
{
    size_t parts = json_object_size(q->parts);
    struct bundle_record next = {
        .state = OX_BUNDLE_SPLITTING, .source = b->record.destination, .parts = q->parts, .reason = q->reason};
    if (parts == 0) {
        request_fail(q, OX_E_INVALID, "a split needs boundaries that lie inside %s", b->key);
    } else if (parts > SPLIT_PARTS_MAX || ox_bundles_count(layout_bundles(q->ns)) + parts - 1 > OX_NAMESPACE_BUNDLES_MAX) {
        request_fail(q, OX_E_INVALID, "a split can have %u parts, and a namespace %u bundles", SPLIT_PARTS_MAX,
                     OX_NAMESPACE_BUNDLES_MAX);
    } else if (b->record.state != OX_BUNDLE_OWNED) {
        request_assign(q, b, NULL);
    } else {
        q->tried = true;
        request_commit(q, view_write_record(b, next));
    }
}

static void split_request_advance(struct request *q)
{
    struct channel_bundle *b = channel_bundle_get(q->ns, q->range);
    if (q->written)
        split_await(q, b);
    else if (q->ownership->guest.active)
        request_fail(q, OX_E_NOT_ALLOWED, "a guest of Pulsar does not split bundles; give %s back and let Pulsar split it, or wait until `oxbowctl pulsar finish`",
                     q->ns->name);
    else if (request_may_start(q, b))
        split_start(q, b);
}

void ox_ownership_split(struct ox_ownership *o, struct ox_ownership_request *request, const char *ns,
                        struct ox_bundle range, const uint32_t *boundaries, size_t count, const char *reason)
{
    struct request *q = request_begin(o, request, &o->registry, split_request_advance);
    q->parts = bundle_parts_new(range, boundaries, count);
    request_set_bundle(q, ns, range, reason);
}

// ---- drains

struct view_write *drain_write_mark(struct ox_ownership *o, const struct member *m, bool draining, struct write_slot *slot)
{
    struct view_write *w = view_write_new(o, &o->registry, m->id, slot);
    struct ox_meta_step put = {
        .kind = OX_META_PUT, .value = registration_with_draining(m->json, draining), .expected = m->stat.version};
    view_write_add(w, put, "%s/%s", o->registry.path, m->id);
    return w;
}

// The guard on the spare broker keeps two concurrent drains from leaving none.
static void drain_request_advance(struct request *q)
{
    const struct member *m = members_find(q->ownership, q->broker);
    const struct member *spare = members_find_spare(q->ownership, q->broker);
    if (q->written || (m && m->view.drained == q->draining && (spare || !q->draining))) {
        request_succeed(q);
    } else if (!m) {
        request_fail(q, OX_E_NOT_FOUND, "%s is not a live broker; name one as HOST:WEBPORT", q->broker);
    } else if (q->draining && !spare) {
        request_fail(q, OX_E_CONFLICT, "%s is the last broker that can own bundles; start another one first", m->id);
    } else {
        struct view_write *w = drain_write_mark(q->ownership, m, q->draining, NULL);
        if (q->draining)
            view_write_guard(w, spare->id);
        request_commit(q, w);
    }
}

void ox_ownership_drain(struct ox_ownership *o, struct ox_ownership_request *request, const char *broker, bool draining)
{
    struct request *q = request_begin(o, request, &o->registry, drain_request_advance);
    q->broker = ox_strdup(broker);
    q->draining = draining;
}
