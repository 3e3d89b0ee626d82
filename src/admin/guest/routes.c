// routes.c - /admin/v2/pulsar: a guest's status and check, claiming namespaces, giving them back, and finishing.
#include <string.h>

#include "admin/cluster/ownership.h"
#include "admin/guest/check.h"
#include "admin/guest/proxy.h"
#include "admin/rest/op.h"
#include "admin/rest/warning.h"
#include "base/text.h"
#include "broker/core/namespaces.h"
#include "gen/rest_routes.h"
#include "move/ownership/guest.h"

#define NOT_A_GUEST "this broker is not a guest: it was started without pulsarGuestMode=true, or guest mode has ended"
#define NAMED_MAX 20U // of the items that one message lists

// One request. Its steps answer it, and then finish.
struct call {
    struct ox_seq seq;
    struct admin_request *request;
    json_t *names;   // an array of namespaces, each once. NULL: all
    size_t found;    // how many of them are known to exist
    ox_step_fn then; // once all do
    json_t *answer;  // of a take
    struct ox_namespace_get namespace;
    struct guest_check check;
    struct ox_meta_children scalable;
    struct ox_ownership_request change;
};

static struct call *call_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct call, seq);
}

// A starting broker does not know yet whether it is a guest. True if the request was answered.
static bool broker_is_starting(struct admin_request *r)
{
    if (r->admin->shard->state <= OX_SHARD_STARTING)
        admin_fail(r, HTTP_SERVICE_UNAVAILABLE, "the broker is starting; try again");
    return r->answered;
}

// NULL: this broker is no guest, and the request was answered. Guest mode can end between two steps.
static struct ox_ownership *guest_of(struct admin_request *r)
{
    struct ox_ownership *o = r->admin->shard->owners.guest ? ox_ownership_of(r->admin->shard) : NULL;
    if (!o && !broker_is_starting(r))
        admin_fail(r, HTTP_CONFLICT, NOT_A_GUEST);
    return o;
}

// Adds an item to a list in a message, and counts it.
__attribute__((format(printf, 3, 4))) static void list_add(struct ox_str *list, size_t *count, const char *format, ...)
{
    if (++*count > NAMED_MAX) {
        ox_str_adds(list, *count == NAMED_MAX + 1 ? "; and more" : "");
        return;
    }
    va_list args;
    va_start(args, format);
    ox_str_adds(list, *count > 1 ? "; " : "");
    ox_str_addv(list, format, args);
    va_end(args);
}

// ---- reading a request

static bool names_valid(struct admin_request *r, const json_t *names)
{
    OX_JSON_EACH(names, name) {
        if (!ox_namespace_valid(json_string_value(name))) {
            admin_fail(r, HTTP_PRECONDITION_FAILED, "\"%.300s\" is not a namespace; write TENANT/NAMESPACE",
                       json_string_value(name));
            return false;
        }
    }
    return true;
}

// These three return false if they have answered.
static bool body_flag_valid(struct admin_request *r, const char *name)
{
    const json_t *flag = json_object_get(r->json, name);
    if (flag && !json_is_boolean(flag))
        admin_fail(r, HTTP_BAD_REQUEST, "\"%s\" must be true or false", name);
    return !r->answered;
}

static bool body_bundles_valid(struct admin_request *r)
{
    json_int_t count = ox_json_int(r->json, "bundles");
    if (json_object_get(r->json, "bundles") && (count < 1 || count > INT32_MAX))
        admin_fail(r, HTTP_BAD_REQUEST, "\"bundles\" must be a whole number from 1 to %d; leave it out to take all",
                   INT32_MAX);
    return !r->answered;
}

static bool body_choice_valid(struct admin_request *r)
{
    if (!admin_body_object(r, "the body must be {\"namespaces\": [NAME, ...]} or {\"all\": true}") ||
        !body_flag_valid(r, "all"))
        return false;
    const json_t *names = json_object_get(r->json, "namespaces");
    if ((names != NULL) == ox_json_true(r->json, "all"))
        admin_fail(r, HTTP_BAD_REQUEST, "give either \"namespaces\" or \"all\": true%s", names ? ", not both" : "");
    else if (names && (!admin_texts_only(names) || json_array_size(names) == 0))
        admin_fail(r, HTTP_BAD_REQUEST, "\"namespaces\" must be an array of one or more names");
    return !r->answered;
}

// Sets *ret to the object in a parameter, if there is one. False if it has answered.
static bool query_settings(struct admin_request *r, const char *parameter, json_t **ret)
{
    const char *text = admin_query(r, parameter);
    json_auto_t *settings = text ? json_loads(text, 0, NULL) : NULL;
    bool valid = !text || json_is_object(settings);
    OX_JSON_MEMBERS(settings, name, value)
        valid &= json_is_string(value);
    if (valid)
        *ret = json_incref(settings);
    else
        admin_fail(r, HTTP_BAD_REQUEST, "%s must be a JSON object whose members are strings", parameter);
    return valid;
}

static json_t *body_names(const struct admin_request *r)
{
    const json_t *names = json_object_get(r->json, "namespaces");
    return names ? admin_texts_once(names) : NULL;
}

static json_t *query_names(struct admin_request *r)
{
    const char *ns = admin_query(r, "namespace");
    return ns ? json_pack("[o]", ox_json_string(ns)) : NULL;
}

// ---- the steps that all routes share

static ox_step call_find_next(struct ox_seq *s);

// A claim can outlive its namespace, and must then still be shown and removed.
static ox_step call_found(struct ox_seq *s)
{
    struct call *c = call_of(s);
    const char *ns = json_string_value(json_array_get(c->names, c->found++));
    const struct ox_ownership *o = guest_of(c->request);
    if (!o)
        return OX_FINISH(s, OX_OK);
    if (s->err != OX_E_NAMESPACE_NOT_FOUND || ox_guest_claimed(o, ns))
        return OX_GOTO(s, call_find_next); // the check reports policies that cannot be read
    admin_fail(c->request, HTTP_NOT_FOUND, "namespace %s does not exist", ns);
    return OX_FINISH(s, OX_OK);
}

static ox_step call_find_next(struct ox_seq *s)
{
    struct call *c = call_of(s);
    if (c->found == json_array_size(c->names))
        return guest_of(c->request) ? OX_GOTO(s, c->then) : OX_FINISH(s, OX_OK);
    c->namespace = (struct ox_namespace_get){0};
    ox_seq_bind(s, &c->namespace.op, "namespace.get");
    ox_namespace_get(c->request->admin->shard, &c->namespace, json_string_value(json_array_get(c->names, c->found)));
    return OX_WAIT(s, call_found);
}

static void call_check(struct call *c, bool assume_no_transactions)
{
    c->check.namespaces = c->names;
    c->check.assume_no_transactions = assume_no_transactions;
    ox_seq_bind(&c->seq, &c->check.op, "guest.check");
    guest_check(c->request->admin, ox_ownership_of(c->request->admin->shard), &c->check);
}

static ox_step call_changed(struct ox_seq *s)
{
    struct call *c = call_of(s);
    if (c->answer && !s->err)
        admin_json(c->request, HTTP_OK, json_incref(c->answer));
    else
        admin_ownership_answer(c->request, &c->change);
    return OX_FINISH(s, OX_OK);
}

static void call_done(struct ox_seq *s, enum ox_err err)
{
    struct call *c = call_of(s);
    if (err)
        admin_error(c->request, err, c->check.missing ? c->check.missing : "the check of the Pulsar cluster", NULL);
    json_decref(c->names);
    json_decref(c->answer);
    json_decref(c->check.openid);
    json_decref(c->check.proxy);
    json_decref(c->check.report);
    json_decref(c->check.digests);
    ox_meta_children_fini(&c->scalable);
    ox_free(c);
}

// Runs `then` if this broker is a guest and the namespaces exist.
static void call_start(struct admin_request *r, json_t *give_names, ox_step_fn then)
{
    json_auto_t *openid = NULL, *proxy = NULL;
    if (!guest_of(r) || !names_valid(r, give_names) || !query_settings(r, "openID", &openid) ||
        !query_settings(r, "proxy", &proxy)) {
        json_decref(give_names);
        return;
    }
    struct call *c = ox_malloc(sizeof *c);
    c->request = r;
    c->names = give_names;
    c->check.openid = json_incref(openid);
    c->check.proxy = json_incref(proxy);
    c->then = then;
    ox_seq_start(&c->seq, r->admin->shard->loop, "admin.guest", call_find_next, call_done);
}

// ---- status and check

static ox_step status_answer(struct ox_seq *s)
{
    struct call *c = call_of(s);
    const char *ns = json_string_value(json_array_get(c->names, 0));
    admin_json(c->request, HTTP_OK, ox_guest_status(ox_ownership_of(c->request->admin->shard), ns));
    return OX_FINISH(s, OX_OK);
}

static void route_status(struct admin_request *r)
{
    if (r->admin->shard->owners.guest)
        call_start(r, query_names(r), status_answer);
    else if (!broker_is_starting(r))
        admin_json(r, HTTP_OK, json_pack("{s:s}", "phase", "none"));
}

static ox_step check_answer(struct ox_seq *s)
{
    struct call *c = call_of(s);
    admin_json(c->request, HTTP_OK, json_incref(c->check.report));
    return OX_FINISH(s, OX_OK);
}

static ox_step check_run(struct ox_seq *s)
{
    struct call *c = call_of(s);
    c->check.allow_untested_version = admin_query_true(c->request, "allowUntestedVersion");
    call_check(c, admin_query_true(c->request, "assumeNoTransactions"));
    return OX_THEN(s, check_answer);
}

static void route_check(struct admin_request *r)
{
    call_start(r, admin_query_true(r, "settingsOnly") ? json_array() : query_names(r), check_run);
}

// ---- take

static const char *namespace_refusal(const json_t *namespace)
{
    return ox_json_text_or(json_array_get(json_object_get(namespace, "refusals"), 0), "reason",
                           "Oxbow does not take this namespace");
}

// A refused namespace is a blocking finding only if it was named.
static size_t take_list_obstacles(const struct call *c, struct ox_str *list)
{
    size_t count = 0;
    OX_JSON_EACH(json_object_get(c->check.report, "findings"), finding)
        if (ox_json_true(finding, "blocking"))
            list_add(list, &count, "%s: %s", ox_json_text(finding, "subject"), ox_json_text(finding, "reason"));
    return count;
}

// The take succeeds even if a proxy then refuses the guest, so nothing else would tell the operator.
static void take_warn_of_proxy(const struct call *c)
{
    OX_JSON_EACH(json_object_get(c->check.report, "findings"), finding) {
        if (!ox_json_text_is(finding, "kind", "cluster") ||
            !ox_starts_with(ox_json_text(finding, "subject"), GUEST_PROXY_LISTS))
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *warning = ox_asprintf("%s: %s", ox_json_text(finding, "reason"), ox_json_text(finding, "remedy"));
        admin_warn(c->request, warning);
    }
}

static ox_step take_claim(struct ox_seq *s)
{
    struct call *c = call_of(s);
    struct ox_ownership *o = guest_of(c->request);
    OX_CLEANUP(ox_str_fini)
    struct ox_str obstacles = {0};
    if (o && take_list_obstacles(c, &obstacles))
        admin_fail(c->request, HTTP_PRECONDITION_FAILED,
                   "nothing was claimed: %s; `oxbowctl pulsar check` lists the remedies", obstacles.data);
    if (c->request->answered)
        return OX_FINISH(s, OX_OK);
    json_t *claimed = json_array(), *skipped = json_object();
    c->answer = json_pack("{s:o, s:o}", "claimed", claimed, "skipped", skipped);
    OX_JSON_MEMBERS(json_object_get(c->check.report, "namespaces"), ns, namespace) {
        if (ox_json_true(namespace, "movable"))
            json_array_append_new(claimed, json_string(ns));
        else
            json_object_set_new(skipped, ns, json_string(namespace_refusal(namespace)));
    }
    if (json_array_size(claimed) == 0)
        return OX_GOTO(s, call_changed);
    take_warn_of_proxy(c);
    ox_seq_bind(s, &c->change.op, "guest.take");
    ox_guest_take(o, &c->change, claimed, (uint32_t)ox_json_int_or(c->request->json, "bundles", OX_GUEST_ALL_BUNDLES),
                  c->check.manager, c->check.digests);
    return OX_WAIT(s, call_changed);
}

static ox_step take_check(struct ox_seq *s)
{
    struct call *c = call_of(s);
    c->check.allow_untested_version = ox_json_true(c->request->json, "allowUntestedVersion");
    call_check(c, ox_json_true(c->request->json, "assumeNoTransactions"));
    return OX_THEN(s, take_claim);
}

static void route_take(struct admin_request *r)
{
    if (body_choice_valid(r) && body_bundles_valid(r) && body_flag_valid(r, "assumeNoTransactions") &&
        body_flag_valid(r, "allowUntestedVersion"))
        call_start(r, body_names(r), take_check);
}

// ---- give back

static bool guest_has_claims(struct ox_ownership *o)
{
    json_auto_t *status = ox_guest_status(o, NULL);
    OX_JSON_MEMBERS(json_object_get(status, "namespaces"), ns, unused)
        if (ox_guest_claimed(o, ns))
            return true;
    return false;
}

static ox_step give_back_run(struct ox_seq *s)
{
    struct call *c = call_of(s);
    struct ox_ownership *o = ox_ownership_of(c->request->admin->shard);
    if (!c->names && !guest_has_claims(o))
        admin_warn(c->request, "no namespace is claimed, so this has no effect");
    OX_JSON_EACH(c->names, name) {
        OX_CLEANUP(ox_free_ptr)
        char *warning = ox_asprintf("%s is not claimed, so giving it back has no effect", json_string_value(name));
        if (!ox_guest_claimed(o, json_string_value(name)))
            admin_warn(c->request, warning);
    }
    ox_seq_bind(s, &c->change.op, "guest.give_back");
    ox_guest_give_back(o, &c->change, c->names);
    return OX_WAIT(s, call_changed);
}

static void route_give_back(struct admin_request *r)
{
    if (body_choice_valid(r))
        call_start(r, body_names(r), give_back_run);
}

// ---- finish

static ox_step finish_commit(struct ox_seq *s)
{
    struct call *c = call_of(s);
    ox_seq_bind(s, &c->change.op, "guest.finish");
    ox_guest_finish(ox_ownership_of(c->request->admin->shard), &c->change);
    return OX_WAIT(s, call_changed);
}

static ox_step finish_checked(struct ox_seq *s)
{
    struct call *c = call_of(s);
    if (!c->request->admin->shard->owners.guest) { // another request was faster
        admin_empty(c->request, HTTP_NO_CONTENT);
        return OX_FINISH(s, OX_OK);
    }
    const struct ox_ownership *o = ox_ownership_of(c->request->admin->shard);
    OX_CLEANUP(ox_str_fini)
    struct ox_str list = {0};
    size_t count = 0;
    OX_JSON_MEMBERS(json_object_get(c->check.report, "namespaces"), ns, namespace)
        if (ox_json_int(namespace, "topics") > 0 && !ox_guest_holds_namespace(o, ns))
            list_add(&list, &count, "%s", ns);
    if (count == 0)
        return OX_GOTO(s, finish_commit);
    admin_fail(c->request, HTTP_CONFLICT,
               "Oxbow does not hold every bundle of these namespaces, which have topics: %s. Start a Pulsar broker and "
               "take them, or use --force to serve them without a comparison of settings and leave refused topics "
               "unserved",
               list.data);
    return OX_FINISH(s, OX_OK);
}

static ox_step finish_decide(struct ox_seq *s)
{
    struct call *c = call_of(s);
    struct ox_ownership *o = guest_of(c->request);
    if (o && s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    if (o && c->scalable.count > 0)
        admin_fail(c->request, HTTP_CONFLICT,
                   "the tenant %s has scalable topics of Pulsar 5, which Oxbow does not support", c->scalable.names[0]);
    if (c->request->answered)
        return OX_FINISH(s, OX_OK);

    json_auto_t *status = ox_guest_status(o, NULL);
    OX_JSON_MEMBERS(json_object_get(status, "pulsarBrokers"), id, unused) {
        admin_fail(c->request, HTTP_CONFLICT,
                   "the Pulsar broker %s is still registered; stop every Pulsar broker first, and wait for the session "
                   "of one that was killed to expire",
                   id);
        return OX_FINISH(s, OX_OK);
    }
    if (ox_json_true(c->request->json, "force") && ox_guest_find_unchecked(o)) {
        OX_CLEANUP(ox_free_ptr)
        char *warning = ox_asprintf("the guest %s will serve topics with settings that were not compared with Pulsar's",
                                    ox_guest_find_unchecked(o));
        admin_warn(c->request, warning);
    }
    if (ox_json_true(c->request->json, "force") || ox_json_text_is(status, "phase", "finishing"))
        return OX_GOTO(s, finish_commit);
    if (ox_guest_find_unchecked(o)) {
        admin_fail(
            c->request, HTTP_CONFLICT,
            "the settings of the guest %s differ from those that the last take compared with Pulsar's. Restart it "
            "with those settings, or use --force to let it serve with its own",
            ox_guest_find_unchecked(o));
        return OX_FINISH(s, OX_OK);
    }
    c->check.namespaces_only = true;
    call_check(c, true);
    return OX_THEN(s, finish_checked);
}

static ox_step finish_start(struct ox_seq *s)
{
    struct call *c = call_of(s);
    ox_seq_bind(s, &c->scalable.op, "guest.finish.scalable");
    ox_meta_children(c->request->admin->shard->meta, &c->scalable, "/topics");
    return OX_WAIT(s, finish_decide);
}

static void finish_record_read(struct admin_request *r, struct ox_op *op)
{
    struct ox_meta_get *get = CONTAINER_OF(op, struct ox_meta_get, op);
    json_auto_t *record = op->err ? NULL : ox_json_parse_take(&get->value);
    if (ox_json_text_is(record, "phase", "finished"))
        admin_empty(r, HTTP_NO_CONTENT);
    else if (op->err && op->err != OX_E_NOT_FOUND)
        admin_error(r, op->err, "the state of guest mode", NULL);
    else
        admin_fail(r, HTTP_CONFLICT, NOT_A_GUEST);
}

static void route_finish(struct admin_request *r)
{
    json_t *body;
    if (!admin_body(r, &body) || !body_flag_valid(r, "force"))
        return;
    if (body && !json_is_object(body))
        admin_fail(r, HTTP_BAD_REQUEST, "the body must be an object such as {\"force\": true}, or empty");
    else if (r->admin->shard->owners.guest)
        call_start(r, NULL, finish_start);
    else if (!broker_is_starting(r))
        ox_meta_get(r->admin->shard->meta,
                    ADMIN_OP_NEW(r, struct ox_meta_get, finish_record_read, "admin.guest_record"), OX_GUEST_PATH);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_GUEST};
const struct admin_route_table admin_guest = {routes, OX_COUNT(routes)};
