// audit.c - runs a full restore on copies, and judges what it prints and which nodes of ledgers it changes.
#include "audit.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "ledger/bucket/format/node.h"
#include "server.h"

#define FINDS "after a quick recovery, a full examination "

struct audit {
    struct rig *original, *copy;
    struct server *server;
    const char *path;     // of the node that the restore has just written
    struct bp_node after; // that node
};

bool audit_is_due(const char *line)
{
    return strstr(line, "Restored the metadata") != NULL;
}

static void audit_read_plan(void *ctx, const char *line)
{
    bool updates = ox_starts_with(line, "The plan updates ") && !ox_starts_with(line, "The plan updates 0 ");
    if (updates || ox_starts_with(line, "lost:") || ox_starts_with(line, "lost change:"))
        rig_violation(((struct audit *)ctx)->original, FINDS "says: %s", line);
}

// The restore may prefer the upload of an interrupted repack or merge, but must not need it.
static void audit_compare(void *ctx, const char *path, struct ox_buf value)
{
    struct audit *a = ctx;
    OX_CLEANUP(bp_node_fini)
    struct bp_node before = {0};
    char *low, key[BP_KEY_BYTES];
    if (strcmp(path, a->path) != 0 || bp_node_decode(value, &before) != OX_OK)
        return;
    int64_t high = strtoll(strstr(path, "/ledgers/") + strlen("/ledgers/"), &low, 10);
    if (before.state != a->after.state || before.last_entry != a->after.last_entry ||
        (before.state == BP_CLOSED && bp_node_length(&before) != bp_node_length(&a->after)))
        rig_violation(a->original, FINDS "finds other entries for %s", path);
    for (size_t i = 0; i < before.packed.count; i++) {
        bp_node_chunk_key(key, &before, high * BP_GROUP_IDS + strtoll(low + 1, NULL, 10), i);
        if (!ox_sim_bucket_find(a->original->bucket, key))
            rig_violation(a->original, FINDS "replaces the missing chunk %s", key);
    }
}

static void audit_watch_node(void *ctx, const char *path, const struct ox_meta_get *node, uint64_t writer)
{
    struct audit *a = ctx;
    (void)writer;
    a->path = path;
    if (node && strstr(path, "/ledgers/") && bp_node_decode(node->value, &a->after) == OX_OK)
        ox_meta_memory_tree_visit(a->original->tree, audit_compare, a);
    bp_node_fini(&a->after);
}

static void audit_tick(void *ctx)
{
    server_tick(((struct audit *)ctx)->server);
}

static void audit_copy(struct audit *a)
{
    const struct rig *from = a->original;
    struct rig *r = a->copy = rig_new(1, 1);
    a->server = server_new(r, true);
    r->tick = audit_tick;
    r->tick_ctx = a;
    json_object_update(r->settings, from->settings);
    ox_sim_node_skew(r->brokers->node, (int64_t)(ox_sim_now(from->sim) / OX_MS));
    ox_meta_memory_tree_copy(r->tree, from->tree);
    ox_meta_memory_tree_observe(r->tree, audit_watch_node, a);
    rig_add_bucket(r);
    ox_sim_bucket_copy(r->bucket, from->bucket);
}

void audit_recovery(struct rig *r)
{
    struct audit a = {.original = r};
    struct restore_request restore = {.say = audit_read_plan, .ctx = &a};
    audit_copy(&a);
    struct rig_broker *b = a.copy->brokers;
    rig_start(b);
    b->process->oxbowd.restore = &restore;
    RIG_UNTIL(a.copy, !b->process)
    {
    }
    if (b->trouble.len > 0 || !rig_stop_all(a.copy)) {
        rig_violation(r, FINDS "fails: %s%s", ox_str_get(&b->trouble), a.copy->violation);
        return;
    }
    server_free(a.server);
    rig_free(a.copy);
}
