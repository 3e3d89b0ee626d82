// sieve.c - decides which records survive compaction, and rebuilds their entries in the format they came in.
#include "broker/kafka/sieve.h"

#include "broker/format/compaction_entry.h"
#include "wire/compress.h"

#define KEY_OVERHEAD_BYTES 32 // of the allocator and the map's buckets

struct key {
    struct ox_map_node node;
    int64_t offset;
    uint8_t bytes[];
};

static struct key *key_find(const struct ox_map *map, struct ox_span bytes)
{
    struct ox_map_node *n = ox_map_find(map, bytes.data, bytes.len);
    return n ? CONTAINER_OF(n, struct key, node) : NULL;
}

static struct key *key_get(struct sieve *s, struct ox_map *map, struct ox_span bytes)
{
    struct key *k = key_find(map, bytes);
    if (k)
        return k;
    k = ox_malloc(sizeof *k + bytes.len);
    memcpy(k->bytes, bytes.data, bytes.len);
    ox_map_put(map, &k->node, k->bytes, bytes.len);
    s->key_bytes += sizeof *k + bytes.len + KEY_OVERHEAD_BYTES;
    return k;
}

static void key_remove(struct ox_map *map, struct ox_map_node *n)
{
    ox_map_remove(map, n);
    ox_free(CONTAINER_OF(n, struct key, node));
}

static struct ox_span key_of_producer(const struct ox_kbatch *b)
{
    return (struct ox_span){(const uint8_t *)&b->producer_id, sizeof b->producer_id};
}

void sieve_fini(struct sieve *s)
{
    OX_MAP_EACH(&s->keys, n)
        key_remove(&s->keys, n);
    OX_MAP_EACH(&s->transactions, n)
        key_remove(&s->transactions, n);
    ox_inflater_fini(&s->inflater);
    ox_free(s->spans.items);
}

// An entry of either format as records.
struct opened {
    struct ox_buf bytes;
    struct ox_kbatch batch;
    struct ox_span plain;
};

static bool opened_init(struct opened *o, struct sieve *s, const struct sieve_entry *e)
{
    o->bytes = ox_kentry_to_kafka(&e->parsed, e->offset);
    return !ox_kbatch_parse(ox_span_of_buf(o->bytes), &o->batch) && !ox_kbatch_inflate(&o->batch, &s->inflater, &o->plain);
}

static void opened_fini(struct opened *o)
{
    ox_buf_unref(&o->bytes);
}

static bool entry_is_control(const struct sieve_entry *e)
{
    return e->parsed.is_batch && e->parsed.batch.attributes & OX_KBATCH_CONTROL;
}

enum ox_err sieve_note(struct sieve *s, const struct sieve_entry *e)
{
    if (e->aborted || entry_is_control(e))
        return OX_OK;
    OX_CLEANUP(opened_fini)
    struct opened o;
    if (!opened_init(&o, s, e))
        return OX_E_CORRUPT;
    for (struct ox_krecord r; ox_krecord_next(&o.batch, &o.plain, &r);)
        if (r.key.data)
            key_get(s, &s->keys, r.key)->offset = e->offset + r.offset_delta;
    return o.plain.len ? OX_E_CORRUPT : OX_OK;
}

// ---- the second pass

static int64_t entry_kept_since(const struct sieve *s, const struct sieve_entry *e)
{
    return e->cleaned ? (int64_t)e->parsed.view.broker_entry.timestamp_ms : s->now_ms;
}

// Whether a tombstone or a spent marker stays for now.
static bool sieve_spares(struct sieve *s, const struct sieve_entry *e)
{
    int64_t since = entry_kept_since(s, e);
    if (e->cleaned && since <= s->expired_ms)
        return false;
    s->expiring_ms = s->expiring_ms ? OX_MIN(s->expiring_ms, since) : since;
    return true;
}

static void sieve_keep(struct sieve *s, struct sieve_entry *e, struct ox_buf head, struct ox_buf rest, int64_t timestamp)
{
    uint8_t stamp[OX_BROKER_ENTRY_BYTES_MAX];
    struct ox_broker_entry meta = {true, true, (uint64_t)entry_kept_since(s, e), (uint64_t)e->offset + e->parsed.offsets - 1};
    struct ox_buf parts[] = {ox_buf_static(stamp, ox_broker_entry_put(stamp, &meta)), head, rest};
    e->kept = ox_buf_join(parts, rest.len ? 3 : 2);
    int64_t written_ms = (int64_t)(e->parsed.published_ms & INT64_MAX);
    struct span span = {e->pos, e->offset, timestamp, written_ms, (int64_t)e->kept.len, !e->parsed.is_batch, false};
    spans_add(&s->spans, &span);
}

// While a transaction is listed as aborted, consumers need its marker to see where it ends.
static void sieve_marker(struct sieve *s, struct sieve_entry *e)
{
    struct key *has_records = key_find(&s->transactions, key_of_producer(&e->parsed.batch));
    if (has_records || e->aborted || sieve_spares(s, e))
        sieve_keep(s, e, e->parsed.view.entry, ox_buf_empty(), e->parsed.batch.max_timestamp);
    if (has_records)
        key_remove(&s->transactions, &has_records->node);
}

static bool sieve_keeps_record(struct sieve *s, const struct sieve_entry *e, const struct ox_krecord *r)
{
    if (!r->key.data)
        return true;
    const struct key *last = key_find(&s->keys, r->key);
    if (last && last->offset > e->offset + r->offset_delta)
        return false;
    return r->value.data || sieve_spares(s, e);
}

// The messages of a Pulsar batch are asked for in order, and ctx holds the surviving records.
static bool pulsar_keeps(void *ctx, const struct compaction_message *m)
{
    struct opened *left = ctx;
    struct ox_span rest = left->plain;
    struct ox_krecord r;
    if (!ox_krecord_next(&left->batch, &rest, &r) || r.offset_delta != m->index)
        return false;
    left->plain = rest;
    return true;
}

static enum ox_err pulsar_rebuild(struct ox_buf entry, struct opened *left, struct ox_buf *ret)
{
    OX_CLEANUP(compaction_entry_fini)
    struct compaction_entry e;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf packed = {0};
    struct ox_buf plain = {0};
    compaction_entry_scan(&e, entry);
    if (compaction_entry_is_packed(&e) && ox_decompress(e.meta.compression, e.payload.data, e.payload.len,
                                                        e.meta.uncompressed_size, OX_KBATCH_PLAIN_BYTES_MAX, &plain))
        return OX_E_CORRUPT;
    compaction_entry_open(&e, plain);
    OX_CLEANUP(ox_str_fini)
    struct ox_str thin = compaction_entry_thin(&e, pulsar_keeps, left);
    if (left->plain.len || ox_compress(e.meta.compression, thin.data, thin.len, &packed))
        return OX_E_CORRUPT;
    return compaction_entry_rebuild(&e, packed, thin.len, ret);
}

static enum ox_err sieve_keep_part(struct sieve *s, struct sieve_entry *e, struct opened *left)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf rebuilt = {0};
    struct ox_buf entry = e->parsed.view.entry;
    if (e->parsed.is_batch) {
        rebuilt = ox_kbatch_build(&left->batch, left->plain);
        sieve_keep(s, e, ox_buf_static(entry.data, OX_KENTRY_HEAD_BYTES), rebuilt, left->batch.max_timestamp);
        return OX_OK;
    }
    if (pulsar_rebuild(entry, left, &rebuilt))
        return OX_E_CORRUPT;
    sieve_keep(s, e, rebuilt, ox_buf_empty(), left->batch.max_timestamp);
    return OX_OK;
}

static enum ox_err sieve_records(struct sieve *s, struct sieve_entry *e)
{
    OX_CLEANUP(opened_fini)
    struct opened o;
    OX_CLEANUP(ox_str_fini)
    struct ox_str records = {0};
    if (!opened_init(&o, s, e))
        return OX_E_CORRUPT;
    struct opened left = {.batch = o.batch};
    left.batch.count = 0;
    left.batch.max_timestamp = -1;
    for (struct ox_krecord r; ox_krecord_next(&o.batch, &o.plain, &r);)
        if (sieve_keeps_record(s, e, &r)) {
            ox_str_add(&records, r.encoded.data, r.encoded.len);
            left.batch.count++;
            left.batch.max_timestamp = OX_MAX(left.batch.max_timestamp, r.timestamp);
        } else {
            s->removed++;
        }
    if (o.plain.len || left.batch.count == 0)
        return o.plain.len ? OX_E_CORRUPT : OX_OK;
    if (o.batch.attributes & OX_KBATCH_TRANSACTIONAL)
        key_get(s, &s->transactions, key_of_producer(&o.batch));
    left.plain = ox_span_of_str(&records);
    if (left.batch.count < o.batch.count)
        return sieve_keep_part(s, e, &left);
    sieve_keep(s, e, e->parsed.view.entry, ox_buf_empty(), o.batch.max_timestamp);
    return OX_OK;
}

enum ox_err sieve_filter(struct sieve *s, struct sieve_entry *e)
{
    if (e->offset + e->parsed.offsets <= s->start)
        return OX_OK;
    if (!entry_is_control(e))
        return e->aborted ? OX_OK : sieve_records(s, e);
    sieve_marker(s, e);
    return OX_OK;
}
