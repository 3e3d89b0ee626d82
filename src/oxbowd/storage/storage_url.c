// storage_url.c - reads the registry and, if the addresses differ, the identity of the configured bucket.
#include "oxbowd/storage/storage_url.h"

#include <string.h>

#include "base/encoding/json.h"
#include "ledger/bucket/bucket_place.h"
#include "metastore/subtree.h"
#include "oxbowd/storage/store_settings.h"

#define BUCKETS_PATH "/oxbow/buckets" // a child for each identity, which stays when its bucket is unregistered
#define ENTRY_URI "metadataServiceUri"

struct check {
    struct ox_seq seq;
    struct opener opener; // adopts nothing, and has no metrics or heartbeat
    const char *uri;
    bool taking_over;
    struct ox_str *trouble;

    struct ox_op op;
    struct subtree tree;
    json_t *registry;   // the nodes that move/storage/storage.h describes, by name
    const char *active; // in `registry`, like `entry`
    const json_t *entry;
    struct ox_meta_children buckets;
    struct ox_place *place;
    struct ox_str why;
};

static struct check *check_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct check, seq);
}

static bool check_is_registered(const struct check *c, const char *member, const char *value)
{
    OX_JSON_MEMBERS(c->registry, name, node)
        if (ox_json_text(node, ENTRY_URI) && ox_json_text_is(node, member, value))
            return true;
    return false;
}

static ox_step check_refuse(struct ox_seq *s)
{
    const struct check *c = check_of(s);
    const char *key = settings_storage_key(c->opener.config);
    ox_str_addf(
        c->trouble,
        "%s is %s, but this metadata belongs to the cluster whose active storage %s is registered at %s. "
        "A second cluster, such as staging, would delete that cluster's messages: create its metadata with "
        "oxbowd --copy-settings-to. Only if this is that cluster itself, set storageUrl to the registered address",
        key ? key : "storageUrl", key ? c->uri : "not set", c->active, ox_json_text(c->entry, ENTRY_URI));
    return OX_FINISH(s, OX_E_CONFLICT);
}

static ox_step check_ignore(struct ox_seq *s)
{
    const struct check *c = check_of(s);
    ox_warn(s->loop->log, "oxbowd.storage_url.ignored", "configured=" OX_LOG_Q " active=" OX_LOG_Q " hint=" OX_LOG_Q,
            c->uri, ox_json_text(c->entry, ENTRY_URI),
            "storageUrl is not a registered address, and the broker uses the active storage instead; "
            "set it to that, or create a second cluster's metadata with oxbowd --copy-settings-to");
    return OX_FINISH(s, OX_OK);
}

// A bucket that does not answer may be a registered one at its former endpoint.
static bool check_found_foreign(const struct check *c, enum ox_err err)
{
    bool newer_than_backup = strcmp(ox_str_get(&c->why), OX_BUCKET_PLACE_USED_WHY) == 0;
    return err == OX_E_NOT_FOUND || err == OX_E_NO_BUCKET || (err == OX_E_CONFLICT && !newer_than_backup);
}

static ox_step check_opened(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err == OX_E_BUCKET_UNAVAILABLE && c->taking_over) {
        ox_str_addf(c->trouble, "storageUrl %s cannot be opened: %s", c->uri, ox_str_get(&c->why));
        return OX_FINISH(s, s->err);
    }
    if (s->err != OX_OK)
        return c->taking_over || check_found_foreign(c, s->err) ? OX_GOTO(s, check_refuse) : OX_GOTO(s, check_ignore);
    bool passes = !c->taking_over || ox_json_text_is(c->entry, "identity", c->place->identity);
    ox_seq_bind(s, &c->op, "storage_url.close");
    ox_place_close(c->place, &c->op);
    return passes ? OX_WAIT(s, ox_seq_end) : OX_WAIT(s, check_refuse);
}

static ox_step check_open(struct ox_seq *s)
{
    struct check *c = check_of(s);
    ox_seq_bind(s, &c->op, "storage_url.open");
    opener_open_bucket(&c->opener, &c->op, "storageUrl", c->uri, true, &c->why, &c->place);
    return OX_WAIT(s, check_opened);
}

static ox_step check_buckets_listed(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; i < c->buckets.count; i++)
        if (strcmp(c->buckets.names[i], "claims") != 0 && !check_is_registered(c, "identity", c->buckets.names[i]))
            return OX_GOTO(s, check_ignore);
    return OX_GOTO(s, check_open);
}

// Without a registry, the broker opens the configured storage itself, and compares its identity.
static ox_step check_compare(struct ox_seq *s)
{
    struct check *c = check_of(s);
    subtree_close(&c->tree, NULL);
    const char *first = ox_json_text_or(json_object_get(c->registry, "bootstrap"), "bootstrapClusterName", "default");
    c->active = ox_json_text_or(json_object_get(c->registry, "switch-target"), "target", first);
    c->entry = json_object_get(c->registry, c->active);
    const char *active_uri = ox_json_text(c->entry, ENTRY_URI);
    if (s->err != OX_OK || !active_uri || strcmp(active_uri, c->uri) == 0)
        return OX_FINISH(s, s->err);
    c->taking_over = c->taking_over && ox_storage_uri_is_bucket(active_uri);
    if (c->taking_over)
        return ox_storage_uri_is_bucket(c->uri) ? OX_GOTO(s, check_open) : OX_GOTO(s, check_refuse);
    if (!ox_storage_uri_is_bucket(c->uri) || check_is_registered(c, ENTRY_URI, c->uri))
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &c->buckets.op, "storage_url.buckets");
    ox_meta_children(c->opener.meta, &c->buckets, BUCKETS_PATH);
    return OX_WAIT(s, check_buckets_listed);
}

static void check_node_read(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    if (node)
        json_object_set_new(CONTAINER_OF(t, struct check, tree)->registry, key, ox_json_parse(node->value));
}

static ox_step check_begin(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (!c->taking_over && !ox_storage_uri_is_bucket(c->uri))
        return OX_FINISH(s, OX_OK);
    c->tree = (struct subtree){.meta = c->opener.meta,
                               .path = c->opener.config->bookieClusterSwitch_configPath,
                               .depth = 1,
                               .changed = check_node_read};
    ox_seq_bind(s, &c->op, "storage_url.registry");
    subtree_sync(&c->tree, &c->op, "");
    return OX_WAIT(s, check_compare);
}

static void check_done(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err != OX_OK && c->trouble->len == 0)
        ox_str_addf(c->trouble, "cannot compare storageUrl with the registered storages: %s; start again",
                    ox_err_text(s->err));
    json_decref(c->registry);
    ox_meta_names_free(c->buckets.names, c->buckets.count);
    ox_str_fini(&c->why);
    ox_free(c);
}

void storage_url_check(const struct opener *opener, struct ox_op *op, const char *uri, bool taking_over, struct ox_str *trouble)
{
    struct check *c = ox_malloc(sizeof *c);
    *c = (struct check){
        .opener = *opener, .uri = uri, .taking_over = taking_over, .trouble = trouble, .registry = json_object()};
    c->opener.restoring = false;
    c->opener.metrics = NULL;
    c->opener.user = NULL;
    ox_seq_start_op(&c->seq, opener->loop, op, "storage_url", check_begin, check_done);
}
