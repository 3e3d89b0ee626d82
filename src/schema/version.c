// version.c - converts between a version and the entry of its ledger.
#include "schema/version.h"

#include <openssl/sha.h>
#include <string.h>

#include "base/mem.h"

#define ENTRY_ARENA_BYTES (64U << 20)

void ox_schema_fini(struct ox_schema *schema)
{
    ox_buf_unref(&schema->data);
    ox_kv_fini(&schema->properties);
}

size_t ox_schema_bytes(const struct ox_schema *schema)
{
    size_t bytes = schema->data.len;
    for (size_t i = 0; i < schema->properties.count; i++)
        bytes += strlen(schema->properties.pairs[i].key) + strlen(schema->properties.pairs[i].value);
    return bytes;
}

void ox_schema_hash(const struct ox_schema *schema, uint8_t ret[OX_SCHEMA_HASH_BYTES])
{
    SHA256(schema->data.data, schema->data.len, ret);
}

struct ox_schema_version *ox_schema_version_new(const struct ox_locator_item *item)
{
    struct ox_schema_version *v = ox_malloc(sizeof *v);
    *v = (struct ox_schema_version){.number = item->version, .ledger = item->ledger, .entry = item->entry, .refs = 1};
    memcpy(v->hash, item->hash, sizeof v->hash);
    return v;
}

void ox_schema_version_unref(struct ox_schema_version *v)
{
    if (--v->refs > 0)
        return;
    ox_schema_fini(&v->schema);
    ox_free(v);
}

enum ox_err ox_schema_version_decode(struct ox_schema_version *v, struct ox_buf entry)
{
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, ENTRY_ARENA_BYTES);
    Schemapb__Entry *m = NULL;
    if (ox_proto_unpack(&schemapb__entry__descriptor, &arena, entry.data, entry.len, &m))
        return OX_E_CORRUPT;
    const Schemapb__Info *info = m->info;
    uint8_t hash[OX_SCHEMA_HASH_BYTES] = {0};
    if (!info->deleted)
        SHA256(info->definition.data, info->definition.len, hash);
    if (memcmp(hash, v->hash, sizeof hash) != 0)
        return OX_E_CORRUPT;
    if (info->type < 1 || info->type > OX_SCHEMA_TYPE_COUNT)
        return OX_E_UNSUPPORTED;
    v->schema.type = (enum ox_schema_type)(info->type - 1);
    v->schema.data = ox_buf_copy(info->definition.data, info->definition.len);
    for (size_t i = 0; i < info->n_properties; i++)
        ox_kv_set(&v->schema.properties, info->properties[i]->key, info->properties[i]->value);
    v->timestamp_ms = info->timestamp_ms;
    v->entry_bytes = entry.len;
    v->loaded = true;
    return OX_OK;
}

struct ox_buf ox_schema_version_encode(const char *id, const struct ox_schema *schema, const struct ox_locator *earlier,
                                       uint64_t now_ms)
{
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, SIZE_MAX / 2);
    // Where there is no earlier version, Pulsar writes this placeholder.
    struct ox_locator_item nowhere = {.ledger = -1, .entry = -1, .physical = -1, .deleted = !schema};
    struct ox_locator index = earlier->count ? *earlier : (struct ox_locator){.items = &nowhere, .count = 1};
    Schemapb__Info info = SCHEMAPB__INFO__INIT;
    info.schema_id = ox_arena_strndup(&arena, id, strlen(id));
    info.user = ox_arena_strndup(&arena, "", 0);
    info.type = (int32_t)(schema ? schema->type : OX_SCHEMA_NONE) + 1;
    info.timestamp_ms = (int64_t)now_ms;
    info.deleted = !schema;
    if (schema) {
        ox_schema_hash(schema, nowhere.hash);
        info.definition = (ProtobufCBinaryData){schema->data.len, (uint8_t *)schema->data.data};
        info.properties = ox_locator_pairs(&schema->properties, &arena);
        info.n_properties = schema->properties.count;
    }
    Schemapb__Entry m = SCHEMAPB__ENTRY__INIT;
    m.info = &info;
    m.earlier = ox_locator_index(&index, &arena);
    m.n_earlier = index.count;
    return ox_proto_pack(&m.base);
}
