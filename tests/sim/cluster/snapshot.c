// snapshot.c - a snapshot is a JSON object with a member for each node and each object.
#include "snapshot.h"

#include <string.h>

#include "base/encoding/crc32c.h"
#include "base/encoding/json.h"

#define BUCKET_WRITES "the writes in the bucket"

struct visit {
    json_t *all;
    const char *store;
};

static void snapshot_add(void *ctx, const char *path, struct ox_buf value)
{
    const struct visit *v = ctx;
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_asprintf("%s in %s", path, v->store);
    json_object_set_new_nocheck(v->all, name, json_integer(ox_crc32c(0, value.data, value.len)));
}

json_t *snapshot_take(const struct rig *r)
{
    json_t *all = json_pack("{s:i}", "the rows", (int)ox_meta_memory_tree_count_rows(r->tree));
    ox_meta_memory_tree_visit(r->tree, snapshot_add, &(struct visit){all, "the metadata"});
    ox_meta_memory_tree_visit(r->bookies[0]->tree, snapshot_add, &(struct visit){all, "the first BookKeeper"});
    ox_meta_memory_tree_visit(r->bookies[1]->tree, snapshot_add, &(struct visit){all, "the second BookKeeper"});
    for (size_t i = r->bucket ? ox_sim_bucket_count(r->bucket, "") : 0; i-- > 0;) {
        const char *key = ox_sim_bucket_key(r->bucket, "", i);
        snapshot_add(&(struct visit){all, "the bucket"}, key, *ox_sim_bucket_find(r->bucket, key));
    }
    const uint64_t *requests = r->bucket ? ox_sim_bucket_counts(r->bucket)->requests : NULL;
    uint64_t writes = requests ? requests[OX_BUCKET_PUT] + requests[OX_BUCKET_DELETE] : 0;
    json_object_set_new(all, BUCKET_WRITES, json_integer((json_int_t)writes));
    return all;
}

// If the bucket has got no request meanwhile, a changed object is the late effect of a stopped broker's request.
void snapshot_expect(struct rig *r, json_t *before, const char *command)
{
    json_auto_t *after = snapshot_take(r), *names = json_copy(before);
    bool has_sent = ox_json_int(before, BUCKET_WRITES) != ox_json_int(after, BUCKET_WRITES);
    json_object_update(names, after);
    json_object_del(names, BUCKET_WRITES);
    OX_JSON_MEMBERS(names, name, value) {
        bool differs = !json_equal(json_object_get(before, name), json_object_get(after, name));
        if (differs && (has_sent || !strstr(name, " in the bucket")))
            rig_violation(r, "%s has changed %s", command, name);
    }
}
