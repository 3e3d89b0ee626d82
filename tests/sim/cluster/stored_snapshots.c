// stored_snapshots.c - decodes the bucket's objects with the product's format.
#include "stored_snapshots.h"

#include <string.h>

struct snapshot_list stored_snapshots_list(const struct ox_sim_bucket *bucket)
{
    struct snapshot_list list = {0};
    const char *key;
    for (size_t i = 0; (key = ox_sim_bucket_key(bucket, OX_SIDE_SNAPSHOTS_PREFIX, i)); i++)
        snapshot_list_add(&list, key + strlen(OX_SIDE_SNAPSHOTS_PREFIX), ox_sim_bucket_find(bucket, key)->len);
    return list;
}

struct snapshot_info stored_snapshots_newest(const struct ox_sim_bucket *bucket)
{
    OX_CLEANUP(snapshot_list_fini)
    struct snapshot_list list = stored_snapshots_list(bucket);
    const struct snapshot_info *newest = snapshot_list_find_complete(&list, NULL);
    return newest ? *newest : (struct snapshot_info){0};
}

static void page_add_node(void *ctx, const struct ox_view_node *node, struct ox_buf omitted)
{
    (void)omitted;
    ox_view_node_append(ctx, node);
}

bool stored_snapshot_read(const struct ox_sim_bucket *bucket, const struct snapshot_info *s, struct ox_str *page)
{
    struct snapshot_codec codec = {s->name, &(struct snapshot_key){0}, ""};
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf(OX_SIDE_SNAPSHOTS_PREFIX SNAPSHOT_MANIFEST_KEY, s->name);
    const struct ox_buf *object = ox_sim_bucket_find(bucket, key);
    json_auto_t *manifest = NULL;
    if (!object || snapshot_manifest_decode(&codec, *object, &manifest) != OX_OK)
        return false;
    const json_t *parts = json_object_get(manifest, "parts");
    for (size_t i = 0; i < json_array_size(parts); i++) {
        ox_free(key);
        key = ox_asprintf(OX_SIDE_SNAPSHOTS_PREFIX SNAPSHOT_PART_KEY, s->name, i);
        object = ox_sim_bucket_find(bucket, key);
        if (!object || snapshot_part_decode(&codec, *object, parts, i, page_add_node, page) != OX_OK)
            return false;
    }
    return true;
}
