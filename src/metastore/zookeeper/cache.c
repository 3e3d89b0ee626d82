// cache.c - the results of ox_meta_get_cached, including "not found", each guarded by a watch on the server.
//
// The server sends a watch's event before it answers the write that caused it, so a caller always sees its own writes.
// A full cache admits nothing instead of evicting, which also bounds the number of watches on the server.
#include <string.h>

#include "metastore/zookeeper/zookeeper_int.h"

#define CACHE_BYTES_MAX (16u * 1024 * 1024)

struct cache_entry {
    struct ox_map_node node;
    const struct zk_call *reader; // the get that will fill the entry; NULL once it has
    enum ox_err err;              // OK or NOT_FOUND
    struct ox_buf value;
    struct ox_meta_stat stat;
    char path[];
};

static struct cache_entry *cache_find(const struct zk_store *zk, const char *path)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&zk->cache, path), struct cache_entry, node);
}

static void cache_remove(struct zk_store *zk, struct cache_entry *entry)
{
    zk->cache_bytes -= sizeof *entry + strlen(entry->path) + entry->value.len;
    ox_map_remove(&zk->cache, &entry->node);
    ox_buf_unref(&entry->value);
    ox_free(entry);
}

bool zk_cache_read(struct zk_store *zk, struct ox_meta_request *request)
{
    const struct cache_entry *entry = cache_find(zk, request->path);
    if (!entry || entry->reader)
        return false;
    request->err = entry->err;
    request->value = ox_buf_ref(entry->value);
    request->stat = entry->stat;
    return true;
}

void zk_cache_reserve(const struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    const char *path = call->request->path;
    if (zk->cache_bytes >= CACHE_BYTES_MAX || cache_find(zk, path))
        return;
    size_t len = strlen(path);
    struct cache_entry *entry = ox_malloc(sizeof *entry + len + 1);
    entry->reader = call;
    memcpy(entry->path, path, len + 1);
    ox_map_put_str(&zk->cache, &entry->node, entry->path);
    zk->cache_bytes += sizeof *entry + len;
    zk_watch_node(zk, path);
}

void zk_cache_fill(const struct zk_call *call)
{
    const struct ox_meta_request *request = call->request;
    struct cache_entry *entry = cache_find(call->zk, request->path);
    if (!entry || entry->reader != call)
        return;
    if ((request->err != OX_OK && request->err != OX_E_NOT_FOUND) || call->zk->cache_bytes > CACHE_BYTES_MAX) {
        cache_remove(call->zk, entry);
        return;
    }
    entry->reader = NULL;
    entry->err = request->err;
    entry->value = ox_buf_ref(request->value);
    entry->stat = request->stat;
    call->zk->cache_bytes += entry->value.len;
}

void zk_cache_invalidate(struct zk_store *zk, const char *path)
{
    struct cache_entry *entry = cache_find(zk, path);
    if (entry)
        cache_remove(zk, entry);
}

void zk_cache_clear(struct zk_store *zk)
{
    OX_MAP_EACH_OF(&zk->cache, struct cache_entry, node, entry)
        cache_remove(zk, entry);
}
