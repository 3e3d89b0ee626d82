// requests.c - the changes that only a log's owner may make. A broker that owns the log takes the same path locally.
#include <string.h>

#include "mledger/compacted.h"
#include "mledger/hosted.h"
#include "move/storage/peers/peers_int.h"

struct serve {
    struct ox_storage *st;
    struct ox_storage_call *call;
    json_t *body; // the operations below borrow its strings
    json_error_t invalid;
    char *log, *verb;
    bool compacted; // the verb is about a compacted ledger
    struct ox_ml_cursor_move cursor;
    struct ox_ml_relocate relocate;
    struct ox_ml_drop_copy drop;
    struct ox_ml_open open;
    struct ox_op op;
};

static void serve_finish(struct serve *s, enum ox_err err)
{
    if (err == OX_OK)
        storage_call_answer(s->st, s->call,
                            s->drop.log ? json_pack("{s:s}", "left", ox_err_name(s->drop.left)) : s->call->answer);
    else if (s->call->why.len > 0)
        storage_call_fail(s->st, s->call, err, "%s", "");
    else
        storage_call_fail(s->st, s->call, err, "%s: %s", s->log, *s->invalid.text ? s->invalid.text : ox_err_text(err));
    json_decref(s->body);
    ox_free(s->log);
    ox_free(s->verb);
    ox_free(s);
}

static void serve_done(struct ox_op *op)
{
    serve_finish(CONTAINER_OF(op, struct serve, op), op->err);
}

// ---- the verbs. Each starts its operation, or returns why it cannot.

static void serve_cursor_moved(struct ox_op *op)
{
    struct serve *s = CONTAINER_OF(op, struct serve, cursor.op);
    if (op->err != OX_OK)
        ox_str_addf(&s->call->why, "cursor %s of %s (cursor ledger %lld expected) was not moved: %s", s->cursor.cursor,
                    s->log, (long long)s->cursor.expected, ox_err_text(op->err));
    serve_finish(s, op->err);
}

static enum ox_err serve_promote_cursor(struct serve *s)
{
    const char *target = NULL, *home = ox_router_name(s->st->p.router, ox_ml_target(s->st->factory, s->log));
    json_int_t expected = -1;
    if (json_unpack_ex(s->body, &s->invalid, 0, "{s:s, s:s, s:I}", "cursorName", &s->cursor.cursor, "targetClusterName",
                       &target, "expectedCursorsLedgerId", &expected) != 0)
        return OX_E_INVALID;
    if (strcmp(target, home) != 0) {
        ox_str_addf(&s->call->why, "%s is active here, not %s: this broker may not have seen the switch yet; try again",
                    home, target);
        return OX_E_CONFLICT;
    }
    s->cursor.log = s->log;
    s->cursor.expected = expected;
    ox_op_init(&s->cursor.op, s->st->p.loop, serve_cursor_moved, "storage.promote_cursor");
    ox_ml_cursor_move(s->st->factory, &s->cursor);
    return OX_OK;
}

static void serve_relocated(struct ox_op *op)
{
    serve_finish(CONTAINER_OF(op, struct serve, relocate.op), op->err);
}

static enum ox_err serve_promote_ledger(struct serve *s)
{
    const char *source = NULL, *target = NULL, *digest = NULL;
    json_int_t id = 0, from = 0, to = 0;
    if (json_unpack_ex(s->body, &s->invalid, 0, "{s:I, s:s, s:I, s:s, s:I, s:s}", "ledgerId", &id, "sourceClusterName",
                       &source, "sourceLedgerId", &from, "targetClusterName", &target, "targetLedgerId", &to, "digest",
                       &digest) != 0 ||
        id < 0 || from < 0 || to < 0)
        return OX_E_INVALID;
    struct ox_ml_relocate *r = &s->relocate;
    *r = (struct ox_ml_relocate){.log = s->log, .ledger = id, .digest = digest, .compacted = s->compacted};
    r->tier = ox_json_text(s->body, "tier");
    r->from = ox_router_locate(s->st->p.router, source, id, from);
    r->to = ox_router_locate(s->st->p.router, target, id, to);
    if (r->from.place == OX_PLACE_UNKNOWN || r->to.place == OX_PLACE_UNKNOWN)
        return OX_E_NO_PLACE;
    ox_op_init(&r->op, s->st->p.loop, serve_relocated, "storage.promote_ledger");
    ox_ml_relocate(s->st->factory, r);
    return OX_OK;
}

static void serve_dropped(struct ox_op *op)
{
    serve_finish(CONTAINER_OF(op, struct serve, drop.op), op->err);
}

static enum ox_err serve_drop_copy(struct serve *s)
{
    const char *place = NULL, *copy_of = NULL;
    json_int_t id = 0, physical = 0;
    uint32_t index = 0;
    if (json_unpack_ex(s->body, &s->invalid, 0, "{s:I, s:s, s:I, s?s}", "ledgerId", &id, "clusterName", &place,
                       "physicalLedgerId", &physical, "copyOf", &copy_of) != 0 ||
        id < 0 || physical < 0)
        return OX_E_INVALID;
    if (ox_router_find(s->st->p.router, place, &index) != OX_OK)
        return OX_E_NO_PLACE;
    s->drop =
        (struct ox_ml_drop_copy){.log = s->log, .ledger = id, .place = place, .physical = physical, .copy_of = copy_of};
    s->drop.compacted = s->compacted;
    ox_op_init(&s->drop.op, s->st->p.loop, serve_dropped, "storage.drop_copy");
    ox_ml_drop_copy(s->st->factory, &s->drop);
    return OX_OK;
}

static enum ox_err serve_tier_ledger(struct serve *s)
{
    return ox_json_text(s->body, "tier") ? serve_promote_ledger(s) : OX_E_INVALID;
}

static enum ox_err serve_promote_compacted(struct serve *s)
{
    s->compacted = true;
    return serve_promote_ledger(s);
}

static enum ox_err serve_drop_compacted(struct serve *s)
{
    s->compacted = true;
    return serve_drop_copy(s);
}

// If the drop has failed, the leader finds the ledger again.
static void serve_seal_tidied(struct ox_op *op)
{
    struct serve *s = CONTAINER_OF(op, struct serve, op);
    ox_op_init(op, s->st->p.loop, serve_done, "storage.seal.close");
    ox_mledger_close(s->open.ml, op);
}

static bool serve_is_unfinished(void *ctx, const struct ox_compacted *c)
{
    (void)ctx;
    return c->open;
}

// The topic is not loaded, so an unfinished compacted ledger is what a crash has left.
static void serve_seal_opened(struct ox_op *op)
{
    struct serve *s = CONTAINER_OF(op, struct serve, open.op);
    if (op->err != OX_OK) {
        serve_finish(s, op->err);
        return;
    }
    ox_op_init(&s->op, s->st->p.loop, serve_seal_tidied, "storage.seal.compacted");
    ox_ml_compacted_drop(s->open.ml, &s->op, serve_is_unfinished, NULL, NULL);
}

// Opening a log seals its last ledger and creates the next one in the log's target.
static enum ox_err serve_seal_ledger(struct serve *s)
{
    s->open.sealing = true;
    ox_op_init(&s->open.op, s->st->p.loop, serve_seal_opened, "storage.seal");
    ox_mledger_open(s->st->factory, &s->open, s->log, false);
    return OX_OK;
}

static enum ox_err serve_roll_ledger(struct serve *s)
{
    int64_t ledger = ox_json_int_or(s->body, "ledgerId", -1);
    if (ledger < 0)
        return OX_E_INVALID;
    return ox_ml_roll_ledger(s->st->factory, &s->op, s->log, ledger) ? OX_OK : serve_seal_ledger(s);
}

static enum ox_err serve_give_up(struct serve *s)
{
    storage_give_up_serve(s->st, &s->op, s->log, s->body, &s->call->answer);
    return OX_OK;
}

// ---- receiving

static enum ox_err serve_start(struct serve *s)
{
    static const struct {
        const char *name;
        enum ox_err (*start)(struct serve *s);
    } verbs[] = {
        {"promote-cursor", serve_promote_cursor},
        {"promote-ledger", serve_promote_ledger},
        {"drop-copy", serve_drop_copy},
        {"seal-ledger", serve_seal_ledger},
        {"promote-compacted", serve_promote_compacted},
        {"drop-compacted", serve_drop_compacted},
        {"give-up", serve_give_up},
        {"tier-ledger", serve_tier_ledger},
        {"roll-ledger", serve_roll_ledger},
    };
    if (!ox_ml_owns(s->st->factory, s->log))
        return OX_E_NOT_OWNER;
    for (size_t i = 0; i < OX_COUNT(verbs); i++)
        if (strcmp(s->verb, verbs[i].name) == 0)
            return verbs[i].start(s);
    return OX_E_INVALID;
}

static void serve_run(struct serve *s)
{
    ox_op_init(&s->op, s->st->p.loop, serve_done, "storage.serve");
    enum ox_err err = serve_start(s);
    if (err != OX_OK)
        serve_finish(s, err);
}

// Each verb has its own answer for a log that is gone.
static void serve_host_found(struct ox_op *op)
{
    struct serve *s = CONTAINER_OF(op, struct serve, op);
    if (op->err == OX_OK || op->err == OX_E_NOT_FOUND)
        serve_run(s);
    else
        serve_finish(s, op->err);
}

// "persistent://t/n/x" and "t/n/persistent/x" name the same log.
static char *serve_log_name(const char *topic)
{
    static const char scheme[] = "persistent://";
    if (strncmp(topic, scheme, sizeof scheme - 1) != 0)
        return ox_strdup(topic);
    const char *tenant = topic + sizeof scheme - 1, *ns = strchr(tenant, '/'), *local = ns ? strchr(ns + 1, '/') : NULL;
    if (!local)
        return ox_strdup(topic);
    struct ox_str log = {0};
    ox_str_addf(&log, "%.*s/persistent/", (int)(local - tenant), tenant);
    ox_name_encode(&log, local + 1);
    return ox_str_take(&log);
}

// The nodes above and below a log must never be opened as one.
static bool serve_is_log(const char *log)
{
    static const char domain[] = "persistent/";
    size_t slashes = 0, domain_at = 0;
    for (const char *at = log; *at; at++)
        if (*at == '/' && ++slashes >= 2 && !domain_at && strncmp(at + 1, domain, strlen(domain)) == 0)
            domain_at = slashes;
    return domain_at && domain_at <= 3 && slashes == domain_at + 1; // a v1 namespace has three parts
}

void ox_storage_serve(struct ox_storage *st, struct ox_storage_call *c, const char *verb, json_t *body)
{
    const char *topic = ox_json_text(body, "topic");
    if (!storage_call_begin(st, c))
        return;
    if (strcmp(verb, "report") == 0) {
        storage_report(st, c, body);
        return;
    }
    if (!topic) {
        storage_call_fail(st, c, OX_E_INVALID, "the field \"topic\" is missing from the body");
        return;
    }
    struct serve *s = ox_malloc(sizeof *s);
    *s = (struct serve){.st = st, .call = c, .body = json_incref(body), .log = serve_log_name(topic)};
    s->verb = ox_strdup(verb);
    if (!serve_is_log(s->log)) {
        serve_finish(s, OX_E_NOT_FOUND);
    } else if (ox_ml_host_needs_finding(s->log)) {
        ox_op_init(&s->op, st->p.loop, serve_host_found, "storage.serve.host");
        ox_ml_host_find(st->factory, &s->op, s->log);
    } else {
        serve_run(s);
    }
}

json_t *storage_promote_body(const char *topic, const char *cursor, const char *target, int64_t expected)
{
    return json_pack("{s:s, s:o, s:s, s:I}", "topic", topic, "cursorName", json_string_nocheck(cursor),
                     "targetClusterName", target, "expectedCursorsLedgerId", (json_int_t)expected);
}

void ox_storage_promote_cursor(struct ox_storage *st, struct ox_storage_call *c, const char *topic, const char *cursor,
                               const char *target, int64_t expected)
{
    json_auto_t *body = storage_promote_body(topic, cursor, target, expected);
    ox_storage_serve(st, c, "promote-cursor", body);
}

// ---- sending

void storage_ask_owner(struct ox_storage *st, struct ox_storage_call *c, const char *verb, json_t *give_body)
{
    const char *log = ox_json_text(give_body, "topic");
    ox_storage_call_fini(c);
    if (!log || st->stopping || !st->peers || (!ox_ml_host_needs_finding(log) && ox_ml_owns(st->factory, log)))
        ox_storage_serve(st, c, verb, give_body);
    else
        st->peers->send(st->peers, c, &(struct ox_storage_request){.verb = verb, .body = give_body});
    json_decref(give_body);
}

void storage_ask_promote(struct ox_storage *st, struct ox_storage_call *c, const char *log, enum ox_ml_kind kind,
                         struct ox_location from, struct ox_location to, const char *digest, const char *tier)
{
    const struct ox_router *router = st->p.router;
    storage_ask_owner(st, c,
                      tier                           ? "tier-ledger"
                      : kind == OX_ML_KIND_COMPACTED ? "promote-compacted"
                                                     : "promote-ledger",
                      json_pack("{s:s, s:I, s:s, s:I, s:s, s:I, s:s, s:s*}", "topic", log, "ledgerId", (json_int_t)from.id,
                                "sourceClusterName", ox_router_name(router, from.place), "sourceLedgerId",
                                (json_int_t)from.physical, "targetClusterName", ox_router_name(router, to.place),
                                "targetLedgerId", (json_int_t)to.physical, "digest", digest, "tier", tier));
}

void storage_ask_drop(struct ox_storage *st, struct ox_storage_call *c, const char *log, enum ox_ml_kind kind,
                      struct ox_location where, const char *copy_of)
{
    storage_ask_owner(st, c, kind == OX_ML_KIND_COMPACTED ? "drop-compacted" : "drop-copy",
                      json_pack("{s:s, s:I, s:s, s:I, s:s*}", "topic", log, "ledgerId", (json_int_t)where.id,
                                "clusterName", ox_router_name(st->p.router, where.place), "physicalLedgerId",
                                (json_int_t)where.physical, "copyOf", copy_of));
}

enum ox_err ox_storage_peer_error(const char *name)
{
    for (enum ox_err err = OX_OK; name && err < OX_ERR_COUNT; err++)
        if (strcmp(name, ox_err_name(err)) == 0)
            return err == OX_E_SHUTDOWN || err == OX_E_CANCELED || err == OX_E_NOT_OWNER ? OX_E_BUSY : err;
    return OX_E_BUSY;
}
