// bundles.c - the ranges of hashes that a namespace's topics lie in: finding one, which topics are in it, splitting it.
#include <string.h>

#include "admin/cluster/ownership.h"
#include "admin/namespace/namespace.h"
#include "admin/rest/warning.h"
#include "broker/catalog/namespace_admin.h"
#include "broker/catalog/topic_list.h"
#include "gen/rest_routes.h"
#include "move/ownership/balance/balance.h"

#define BUNDLE_AT 5
#define HASHES_A_TURN 2048

// ---- finding

bool admin_bundle_named(struct admin_request *r, const json_t *policies, struct ox_bundle *ret)
{
    const char *asked = r->segments[r->route->scope_at];
    if (ox_bundle_parse(asked, ret) && ox_bundles_contain(policies, *ret))
        return true;
    admin_fail(r, HTTP_PRECONDITION_FAILED, "Invalid bundle range: %s is not a bundle of %s", asked, r->ns);
    return false;
}

// ---- the topics of a bundle

enum bundle_use {
    BUNDLE_SHOW,    // they are the answer
    BUNDLE_SPLIT,   // their hashes decide where it is split
    BUNDLE_LARGEST, // of all bundles: which has most
    BUNDLE_DELETE,  // it must have none
};

struct bundle_call {
    struct admin_request *request;
    struct ox_bundle range;
    enum bundle_use use;
    json_t *policies;  // of the namespace
    json_t *asked;     // topics that the query names; NULL: all
    json_t *positions; // topic: hash
    uint32_t *hashes;  // of all that are in it
    size_t count, at;
    struct ox_topics_list list;
    struct ox_seq seq;
};

static struct bundle_call *bundle_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct bundle_call, seq);
}

// The topics that the query names, which clients encode twice, by their full names; NULL: it names none.
static json_t *bundle_query(const struct admin_request *r)
{
    json_t *sent = admin_query_set(r, "topics"), *asked = NULL;
    OX_JSON_MEMBERS(sent, text, value) {
        struct ox_topic_name name = {0};
        if (!*text)
            continue;
        asked = asked ? asked : json_object();
        OX_CLEANUP(ox_free_ptr)
        char *decoded = admin_decoded(text, strlen(text));
        if (ox_topic_name_parse(&name, decoded) == OX_OK)
            json_object_set_new(asked, name.full, json_true());
        ox_topic_name_fini(&name);
    }
    json_decref(sent);
    return asked;
}

// A partitioned topic stands for its partitions.
static bool bundle_asked(const struct bundle_call *c, const struct ox_topic_name *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *base = c->asked ? ox_topic_name_base(name) : NULL;
    return !c->asked || json_object_get(c->asked, name->full) || json_object_get(c->asked, base);
}

static void bundle_topic(struct bundle_call *c, const char *full)
{
    struct ox_topic_name name = {0};
    if (ox_topic_name_parse(&name, full) == OX_OK) {
        uint32_t hash = ox_topic_name_hash(&name);
        if (ox_bundle_holds(c->range, hash) && bundle_asked(c, &name)) {
            c->hashes[c->count++] = hash;
            if (c->use == BUNDLE_SHOW)
                json_object_set_new(c->positions, full, json_integer((json_int_t)hash));
        }
    }
    ox_topic_name_fini(&name);
}

static ox_step bundle_hash(struct ox_seq *s)
{
    struct bundle_call *c = bundle_of(s);
    for (size_t n = 0; c->at < c->list.count; n++) {
        if (n == HASHES_A_TURN)
            return OX_SLEEP(s, ADMIN_PAUSE_NS, bundle_hash);
        bundle_topic(c, c->list.names[c->at++]);
    }
    return OX_FINISH(s, OX_OK);
}

static ox_step bundle_listed(struct ox_seq *s)
{
    struct bundle_call *c = bundle_of(s);
    c->hashes = ox_malloc((c->list.count + 1) * sizeof *c->hashes);
    return OX_GOTO(s, bundle_hash);
}

static ox_step bundle_list(struct ox_seq *s)
{
    struct bundle_call *c = bundle_of(s);
    c->list.mode = OX_TOPICS_ALL;
    c->list.with_system = c->use != BUNDLE_DELETE;
    c->list.viewer = c->use == BUNDLE_SHOW ? &c->request->principal : NULL;
    ox_seq_bind(s, &c->list.op, "topics.list");
    ox_topics_list(c->request->admin->shard, &c->list, c->request->ns);
    return OX_THEN(s, bundle_listed);
}

static void split_by_topics(const struct bundle_call *c);
static void split_largest(const struct bundle_call *c);

static void bundle_answer(const struct bundle_call *c)
{
    struct admin_request *r = c->request;
    const char *name = r->segments[BUNDLE_AT];
    if (c->use == BUNDLE_SPLIT)
        split_by_topics(c);
    else if (c->use == BUNDLE_LARGEST)
        split_largest(c);
    else if (c->use == BUNDLE_SHOW)
        admin_json(r, HTTP_OK,
                   json_pack("{s:s, s:s, s:O}", "namespace", r->ns, "bundle", name, "topicHashPositions", c->positions));
    else if (c->count)
        admin_fail(r, HTTP_CONFLICT, "Cannot delete non empty bundle: %s of %s has %zu topics", name, r->ns, c->count);
    else
        admin_empty(r, HTTP_NO_CONTENT); // it stays: the ranges always cover all hashes
}

static void bundle_done(struct ox_seq *s, enum ox_err err)
{
    struct bundle_call *c = bundle_of(s);
    if (err)
        admin_error(c->request, err, c->request->ns, NULL);
    else
        bundle_answer(c);
    ox_topics_list_fini(&c->list);
    json_decref(c->positions);
    json_decref(c->policies);
    json_decref(c->asked);
    ox_free(c->hashes);
    ox_free(c);
}

static void bundle_walk(const struct admin_node *n, struct ox_bundle range, enum bundle_use use)
{
    struct admin_request *r = n->request;
    struct bundle_call *c = ox_malloc(sizeof *c);
    c->request = r;
    c->policies = json_incref(n->value);
    c->asked = use == BUNDLE_SHOW ? bundle_query(r) : NULL;
    c->range = range;
    c->use = use;
    c->positions = json_object();
    ox_seq_start(&c->seq, r->admin->shard->loop, "admin.bundle", bundle_list, bundle_done);
}

static void positions_read(struct admin_node *n)
{
    struct ox_bundle range;
    if (admin_bundle_named(n->request, n->value, &range))
        bundle_walk(n, range, strcmp(n->request->route->method, "GET") == 0 ? BUNDLE_SHOW : BUNDLE_DELETE);
}

// Other words in its place name policies that cannot be deleted, or nothing.
static void bundle_delete(struct admin_request *r)
{
    if (strncmp(r->segments[BUNDLE_AT], "0x", 2) == 0)
        admin_bundles_read(r, positions_read);
    else
        admin_unknown(r, r->segments[BUNDLE_AT]);
}

static void bundle_positions(struct admin_request *r)
{
    admin_bundles_read(r, positions_read);
}

// ---- splitting: new bounds are put among the others in the local policies, which rule for brokers of a cluster, then in the policies

// r->json: the bounds that are added. The caller frees the result.
static uint32_t *split_bounds(const struct admin_request *r)
{
    uint32_t *bounds = ox_calloc(json_array_size(r->json) + 1, sizeof *bounds);
    OX_JSON_EACH(r->json, bound)
        bounds[bound_index] = (uint32_t)json_integer_value(bound);
    return bounds;
}

static bool split_change(struct admin_node *n)
{
    uint32_t *bounds = split_bounds(n->request);
    ox_bundles_split(n->value, bounds, json_array_size(n->request->json));
    ox_free(bounds);
    return true;
}

static void split_changed(struct admin_node *n)
{
    struct admin_request *r = n->request;
    struct ox_bundle range;
    if (ox_bundle_parse(r->segments[BUNDLE_AT], &range) && admin_query_true(r, "unload"))
        admin_unload_range(r, n->value, range);
    else
        admin_empty(r, HTTP_NO_CONTENT);
}

static void split_local_changed(struct admin_node *n)
{
    struct admin_request *r = n->request;
    admin_node_change(r, admin_namespace_path(r->ns), "Namespace", split_change, split_changed);
}

static void split_by_owner_done(struct admin_request *r, struct ox_op *op)
{
    struct ox_ownership_request *split = CONTAINER_OF(op, struct ox_ownership_request, op);
    if (op->err)
        admin_ownership_answer(r, split);
    else
        admin_bundles_read(r, split_changed);
}

// In a cluster the bundle's owner writes both nodes, together with the records of the parts.
static void split_by_owner(struct admin_node *n)
{
    struct admin_request *r = n->request;
    struct ox_bundle range;
    if (!admin_bundle_named(r, n->value, &range))
        return;
    uint32_t *bounds = split_bounds(r);
    struct ox_ownership_request *split = ADMIN_OP_NEW(r, struct ox_ownership_request, split_by_owner_done, "admin.split");
    ox_ownership_split(ox_ownership_of(r->admin->shard), split, r->ns, range, bounds, json_array_size(r->json), "Admin");
    ox_free(bounds);
}

static void split_write(struct admin_node *n)
{
    struct admin_request *r = n->request;
    size_t bundles = ox_bundles_count(n->value) + json_array_size(r->json);
    if (bundles > OX_NAMESPACE_BUNDLES_MAX)
        admin_fail(r, HTTP_PRECONDITION_FAILED, "%s would have %zu bundles; the maximum is %u", r->ns, bundles,
                   OX_NAMESPACE_BUNDLES_MAX);
    else if (!json_array_size(r->json))
        split_changed(n);
    else if (ox_ownership_of(r->admin->shard))
        split_by_owner(n);
    else
        admin_node_change_or(r, admin_local_path(r->ns), admin_local_initial(n->value), split_change, split_local_changed);
}

// Goes on with these bounds (taken over): those that lie in the bundle count.
static void split_at(struct admin_request *r, json_t *take_bounds)
{
    json_decref(r->json);
    r->json = take_bounds;
    if (!json_array_size(take_bounds))
        admin_warn(r, "the bundle was not split: the algorithm found no boundary inside it");
    admin_bundles_read(r, split_write);
}

// Half of the topics to each side; nothing to split with fewer than two.
static void split_by_topics(const struct bundle_call *c)
{
    uint32_t middle;
    bool found = ox_bundle_median(c->range, c->hashes, c->count, &middle);
    split_at(c->request, found ? json_pack("[I]", (json_int_t)middle) : json_array());
}

// The bounds of the body that lie in the bundle.
static json_t *split_given(const json_t *body, struct ox_bundle range)
{
    json_t *bounds = json_array();
    OX_JSON_EACH(body, value) {
        if (json_integer_value(value) > range.low && json_integer_value(value) < range.high)
            json_array_append(bounds, value);
    }
    return bounds;
}

static void split_read(struct admin_node *n);

// Goes on as if the path had named this bundle.
static void split_instead(struct admin_request *r, struct ox_bundle range)
{
    ox_free(r->segments[BUNDLE_AT]);
    r->segments[BUNDLE_AT] = ox_strdup(ox_bundle_format(range, (char[OX_BUNDLE_NAME_BYTES]){0}));
    admin_bundles_read(r, split_read);
}

// Of several that have as many topics, the first one.
static void split_largest(const struct bundle_call *c)
{
    struct admin_request *r = c->request;
    size_t most = 0, count = ox_bundles_count(c->policies);
    size_t *topics = ox_calloc(count + 1, sizeof *topics);
    struct ox_bundle range;
    for (size_t i = 0; i < c->count; i++)
        topics[ox_bundles_index(c->policies, c->hashes[i])]++;
    for (size_t i = 0; i < count; i++)
        most = topics[i] > topics[most] ? i : most;
    ox_free(topics);
    if (!ox_bundles_at(c->policies, most, &range))
        range = (struct ox_bundle){0}; // no bundle has that name: it is answered so
    split_instead(r, range);
}

static void split_hottest(struct admin_request *r)
{
    const struct ox_balancer *balancer = ox_balancer_of(r->admin->shard);
    struct ox_bundle range;
    if (balancer && ox_balancer_hottest(balancer, r->ns, &range))
        split_instead(r, range);
    else
        admin_fail(r, HTTP_NOT_FOUND, "Bundle range HOT not found: no load report has traffic in a bundle of %s", r->ns);
}

// True: the bundle is not named but described, and that is seen to.
static bool split_described(const struct admin_node *n)
{
    const char *word = n->request->segments[BUNDLE_AT];
    bool is_largest = strcmp(word, "LARGEST") == 0, is_hot = strcmp(word, "HOT") == 0;
    if (is_largest)
        bundle_walk(n, OX_BUNDLE_ALL, BUNDLE_LARGEST);
    if (is_hot)
        split_hottest(n->request);
    return is_largest || is_hot;
}

static void split_read(struct admin_node *n)
{
    struct admin_request *r = n->request;
    const char *way = admin_query(r, "splitAlgorithmName");
    struct ox_bundle range;
    if (split_described(n) || !admin_bundle_named(r, n->value, &range))
        return;
    if (way && strcmp(way, "specified_positions_divide") == 0)
        split_at(r, split_given(r->json, range));
    else if (way && strcmp(way, "topic_count_equally_divide") == 0)
        bundle_walk(n, range, BUNDLE_SPLIT);
    else
        split_at(r, range.high - range.low > 1 ? json_pack("[I]", (json_int_t)(range.low + (range.high - range.low) / 2))
                                               : json_array());
}

// False: there is no such way to split, or it lacks its bounds, and that is answered.
static bool split_way_fits(struct admin_request *r, const json_t *body)
{
    static const char *const ways[] = {"range_equally_divide", "topic_count_equally_divide", "specified_positions_divide"};
    const char *way = admin_query(r, "splitAlgorithmName");
    size_t i = 0;
    while (way && *way && i < OX_COUNT(ways) && strcmp(ways[i], way) != 0)
        i++;
    if (i == OX_COUNT(ways))
        admin_fail(r, HTTP_PRECONDITION_FAILED, "Unsupported namespace bundle split algorithm %s, supported algorithms are [range_equally_divide, topic_count_equally_divide, specified_positions_divide]",
                   way);
    else if (i == 2 && json_array_size(body) == 0)
        admin_fail(r, HTTP_PRECONDITION_FAILED, "With specified_positions_divide split algorithm, splitBoundaries must not be empty: the body is a list of hashes");
    return !r->answered;
}

static void bundle_split(struct admin_request *r)
{
    json_t *body;
    if (!admin_body(r, &body))
        return;
    bool whole = !body || json_is_null(body) || json_is_array(body);
    OX_JSON_EACH(body, value)
        whole &= json_is_integer(value);
    if (!whole)
        admin_fail(r, HTTP_BAD_REQUEST, "the body must be a list of whole numbers: the hashes at which the bundle is split");
    else if (split_way_fits(r, body))
        admin_bundles_read(r, split_read);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_BUNDLES};
const struct admin_route_table admin_bundles = {routes, OX_COUNT(routes)};
