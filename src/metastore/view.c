// view.c - the calls for a view, the encoding of its pages, and their import.
#include "metastore/view.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "io/seq.h"
#include "metastore/request.h"

#define NODE_HEADER_BYTES 32u
#define IMPORT_NODES_MAX 500u // in one transaction

// A metadata move may replace the store behind a gate. The new one then has no view, and says so.
static struct ox_meta *view_get_store(struct ox_meta *meta)
{
    struct ox_meta *behind = CONTAINER_OF(meta, struct ox_meta_store, base)->behind;
    return behind ? behind : meta;
}

bool ox_meta_has_views(struct ox_meta *meta)
{
    return CONTAINER_OF(view_get_store(meta), struct ox_meta_store, base)->has_views;
}

void ox_meta_view(struct ox_meta *meta, struct ox_meta_get *page, enum ox_view_verb verb)
{
    page->value = ox_buf_empty();
    if (meta->stale || !ox_meta_has_views(meta)) {
        ox_op_complete(&page->op, meta->stale ? OX_E_DISCONNECTED : OX_E_UNSUPPORTED);
        return;
    }
    ox_op_begin(&page->op);
    ox_meta_request_view(view_get_store(meta), page, verb);
}

// ---- pages

void ox_view_node_append(struct ox_str *page, const struct ox_view_node *node)
{
    uint8_t header[NODE_HEADER_BYTES];
    size_t path_len = strlen(node->path);
    ox_put_be32(header, (uint32_t)path_len);
    ox_put_be32(header + 4, (uint32_t)node->value.len);
    ox_put_be64(header + 8, (uint64_t)node->stat.version);
    ox_put_be64(header + 16, node->stat.created_ms);
    ox_put_be64(header + 24, node->stat.modified_ms);
    ox_str_add(page, header, sizeof header);
    ox_str_add(page, node->path, path_len + 1);
    if (node->value.len > 0)
        ox_str_add(page, node->value.data, node->value.len);
}

bool ox_view_node_take(struct ox_buf *rest, struct ox_view_node *ret)
{
    if (rest->len < NODE_HEADER_BYTES)
        return false;
    const uint8_t *header = rest->data, *path = header + NODE_HEADER_BYTES;
    size_t path_len = ox_get_be32(header), value_len = ox_get_be32(header + 4);
    size_t len = NODE_HEADER_BYTES + path_len + 1 + value_len;
    if (len > rest->len || path[path_len] != 0)
        return false;
    *ret = (struct ox_view_node){.path = (const char *)path,
                                 .value = ox_buf_static(path + path_len + 1, value_len),
                                 .stat = {.version = (int64_t)ox_get_be64(header + 8),
                                          .created_ms = ox_get_be64(header + 16),
                                          .modified_ms = ox_get_be64(header + 24)}};
    rest->data += len;
    rest->len -= len;
    return true;
}

// ---- the import

struct import {
    struct ox_seq seq;
    struct ox_meta *meta;
    struct ox_buf rest;
    struct ox_meta_stat stats[IMPORT_NODES_MAX];
    struct ox_meta_step steps[IMPORT_NODES_MAX];
    struct ox_meta_multi multi;
};

static ox_step import_write(struct ox_seq *s)
{
    struct import *m = CONTAINER_OF(s, struct import, seq);
    size_t count = 0, bytes = 0;
    struct ox_view_node node;
    for (struct ox_buf next = m->rest; count < IMPORT_NODES_MAX && ox_view_node_take(&next, &node); m->rest = next) {
        bytes += node.value.len;
        if (count > 0 && bytes > OX_META_PORTABLE_BYTES_MAX)
            break;
        m->stats[count] = node.stat;
        m->steps[count] =
            (struct ox_meta_step){OX_META_PUT, node.path, node.value, OX_META_ANY, .import = &m->stats[count]};
        count++;
    }
    if (count == 0)
        return OX_FINISH(s, m->rest.len == 0 ? OX_OK : OX_E_CORRUPT);
    m->multi = (struct ox_meta_multi){.steps = m->steps, .count = count};
    ox_seq_bind(s, &m->multi.op, "import.write");
    ox_meta_multi(m->meta, &m->multi);
    return OX_THEN(s, import_write);
}

static void import_free(struct ox_seq *s)
{
    ox_free(CONTAINER_OF(s, struct import, seq));
}

void ox_meta_import(struct ox_meta *meta, struct ox_op *op, struct ox_buf page)
{
    struct import *m = ox_malloc(sizeof *m);
    m->meta = meta;
    m->rest = page;
    ox_seq_start_op(&m->seq, meta->loop, op, "metastore.import", import_write, import_free);
}
