// address.c - the node exists only in copies, and in clusters whose storageUrl has depended on the environment.
#include "oxbowd/storage/address.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/text.h"
#include "bucket/cloud.h"
#include "bucket/scheme.h"
#include "metastore/subtree.h"
#include "metastore/update.h"

struct address {
    struct ox_seq seq;
    const struct opener *opener;
    char *setting, **uri;
    struct ox_str *trouble;
    struct ox_str literal, completed; // the canonical URI without and with the environment; empty if there is none
    struct ox_str why;                // `completed` is empty
    bool literal_registered, completed_registered;
    struct subtree registry;
    struct ox_op op;
    struct ox_meta_update update;
};

static struct address *address_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct address, seq);
}

// True if only the environment asks for the endpoint of `uri`, which no earlier storageUrl has had.
static bool address_is_redirected(const struct address *a, json_t *known, const char *uri)
{
    OX_JSON_MEMBERS(known, setting, earlier)
        if (json_is_string(earlier) && !ox_bucket_uri_is_redirected(a->setting, uri, json_string_value(earlier)))
            return false;
    return known && !a->completed_registered;
}

void address_forbid(json_t *addresses, const char *original)
{
    OX_CLEANUP(ox_free_ptr)
    char *member = ox_asprintf(OX_STORAGE_DETACHED "%s", original);
    json_object_set_new(addresses, member, json_true());
}

static bool address_is_forbidden(json_t *known, const char *uri)
{
    OX_JSON_MEMBERS(known, member, value)
        if (json_is_true(value) && ox_bucket_uri_is_same(ox_skip_prefix(member, OX_STORAGE_DETACHED), uri))
            return true;
    return false;
}

// A cluster that exists and has no node has always used the setting as it stands, unless its registry says otherwise.
static enum ox_err address_choose(struct ox_meta_update *u)
{
    struct address *a = CONTAINER_OF(u, struct address, update);
    json_auto_t *known = ox_json_parse(u->value);
    bool is_literal =
        a->literal_registered || (a->literal.data && a->opener->instance && !u->exists && !a->completed_registered);
    const char *uri = ox_json_text_or(known, a->setting, is_literal ? a->literal.data : a->completed.data);
    if (!uri) {
        ox_str_addf(a->trouble, "storageUrl cannot be used: %s", ox_str_get(&a->why));
        return OX_E_INVALID;
    }
    if (address_is_forbidden(known, uri)) {
        ox_str_addf(
            a->trouble,
            "this cluster was restored from a copy of %s, which stays the original's: set storageUrl to the copy", uri);
        return OX_E_INVALID;
    }
    if (address_is_redirected(a, known, uri)) {
        ox_str_adds(a->trouble, "storageUrl has changed, and AWS_* variables name another endpoint than this cluster "
                                "has used: add endpoint= to storageUrl");
        return OX_E_INVALID;
    }
    ox_free(*a->uri);
    *a->uri = ox_strdup(uri);
    return OX_OK;
}

static ox_step address_read(struct ox_seq *s)
{
    struct address *a = address_of(s);
    subtree_close(&a->registry, NULL);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &a->update.op, "address.read");
    ox_meta_update(a->opener->meta, &a->update, ADDRESSES_PATH, address_choose);
    return OX_WAIT(s, ox_seq_end);
}

static void address_note_entry(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    (void)key;
    struct address *a = CONTAINER_OF(t, struct address, registry);
    json_auto_t *entry = node ? ox_json_parse(node->value) : NULL;
    a->literal_registered |= a->literal.data && ox_json_text_is(entry, "metadataServiceUri", a->literal.data);
    a->completed_registered |= a->completed.data && ox_json_text_is(entry, "metadataServiceUri", a->completed.data);
}

static ox_step address_read_registry(struct ox_seq *s)
{
    struct address *a = address_of(s);
    a->registry = (struct subtree){.meta = a->opener->meta,
                                   .path = a->opener->config->bookieClusterSwitch_configPath,
                                   .depth = 1,
                                   .changed = address_note_entry};
    ox_seq_bind(s, &a->op, "address.registry");
    subtree_sync(&a->registry, &a->op, "");
    return OX_WAIT(s, address_read);
}

static enum ox_err address_add(struct ox_meta_update *u)
{
    const struct address *a = CONTAINER_OF(u, struct address, update);
    json_auto_t *known = u->exists ? ox_json_parse(u->value) : json_object();
    if (ox_json_text(known, a->setting) || (!u->exists && strcmp(*a->uri, ox_str_get(&a->literal)) == 0))
        return OX_OK;
    if (json_object_set_new(known, a->setting, json_string(*a->uri)) != 0)
        return OX_E_CORRUPT;
    return ox_meta_update_put(u, ox_json_encode(known, JSON_COMPACT));
}

static ox_step address_write(struct ox_seq *s)
{
    struct address *a = address_of(s);
    ox_seq_bind(s, &a->update.op, "address.write");
    ox_meta_update(a->opener->meta, &a->update, ADDRESSES_PATH, address_add);
    return OX_WAIT(s, ox_seq_end);
}

static void address_done(struct ox_seq *s)
{
    struct address *a = address_of(s);
    if (s->err != OX_OK && a->trouble->len == 0)
        ox_str_addf(a->trouble, "cannot compare storageUrl with " ADDRESSES_PATH ": %s; start again", ox_err_text(s->err));
    ox_str_fini(&a->literal);
    ox_str_fini(&a->completed);
    ox_str_fini(&a->why);
    ox_free(a->setting);
    ox_free(a);
}

static struct address *address_new(const struct opener *opener, const char *setting, char **uri, struct ox_str *trouble)
{
    struct address *a = ox_malloc(sizeof *a);
    *a = (struct address){.opener = opener, .setting = ox_strdup(setting), .uri = uri, .trouble = trouble};
    if (ox_cloud_uri_resolve(setting, NULL, &a->literal, &a->why) != OX_OK)
        ox_str_fini(&a->why);
    if (ox_cloud_uri_resolve(setting, opener->buckets.environment, &a->completed, &a->why) != OX_OK)
        OX_ASSERT(a->why.len > 0);
    return a;
}

void address_resolve(const struct opener *opener, struct ox_op *op, const char *setting, char **uri, struct ox_str *trouble)
{
    struct address *a = address_new(opener, setting, uri, trouble);
    ox_seq_start_op(&a->seq, opener->loop, op, "address.resolve", address_read_registry, address_done);
}

void address_record(const struct opener *opener, struct ox_op *op, const char *setting, char **uri, struct ox_str *trouble)
{
    struct address *a = address_new(opener, setting, uri, trouble);
    ox_seq_start_op(&a->seq, opener->loop, op, "address.record", address_write, address_done);
}
