// node_record.c - walks each array beside that of the previous record. An item's encoding tells where it ends, so equal
// bytes mean an equal item, and a run of such items is copied at once. The codec gets the other items one by one, and the
// rest as a message with empty arrays.
#include "kafka/acl/node_record.h"

#include <string.h>

#include "base/encoding/varint.h"
#include "base/mem.h"
#include "base/sets/search.h"

#define EMPTY_ARRAY 1U // a compact array begins with its count plus one
#define SPARE_ITEMS 64U
#define SPARE_BYTES 1024U
#define NO_ITEM SIZE_MAX

// The strings and bytes of the items, which successive records share.
struct node_pool {
    size_t refs;
    size_t items; // including those that no record has any more
    struct ox_arena arena;
};

// Records with the same bytes share it.
struct node_layout {
    size_t refs;
    struct ox_arena arena;              // of the message, its arrays and `starts`
    size_t *starts[OX_NODE_FIELDS_MAX]; // by field: where each item begins in the bytes, and where the last one ends
    size_t items;
};

// One array of the previous record.
struct walk {
    struct ox_kafka_array old;
    const size_t *starts;
    const uint8_t *bytes;
    size_t size; // of an item in memory
    size_t next; // the item after the last one that was found
};

static struct ox_kafka_array *array_of(const void *message, const struct ox_kafka_field *field)
{
    OX_ASSERT(field->shape == OX_KAFKA_SHAPE_ARRAY && field->type);
    return (struct ox_kafka_array *)((uintptr_t)message + field->offset);
}

static struct walk walk_begin(const struct ox_kafka_type *type, size_t field, const struct ox_node_record *previous, int version)
{
    struct walk w = {.size = type->fields[field].size};
    if (previous->message && previous->bytes.data[0] == version) {
        w.old = *array_of(previous->message, &type->fields[field]);
        w.starts = previous->layout->starts[field];
        w.bytes = previous->bytes.data;
    }
    return w;
}

static struct ox_buf walk_bytes(const struct walk *w, size_t first, size_t count)
{
    return ox_buf_static(w->bytes + w->starts[first], w->starts[first + count] - w->starts[first]);
}

// The length of the common prefix.
static size_t bytes_count_equal(const uint8_t *a, const uint8_t *b, size_t len)
{
    size_t equal = 0;
    for (size_t step = 4096; step > 0; step /= 8)
        while (step <= len - equal && memcmp(a + equal, b + equal, step) == 0)
            equal += step;
    return equal;
}

static bool walk_has_bytes(const struct walk *w, size_t item, struct ox_buf input)
{
    struct ox_buf old = walk_bytes(w, item, 1);
    return old.len <= input.len && memcmp(old.data, input.data, old.len) == 0;
}

// The strings of a record never change, so equal pointers suffice.
static bool walk_has_struct(const struct walk *w, size_t item, struct ox_buf value)
{
    return memcmp(w->old.items + item * w->size, value.data, w->size) == 0;
}

// The old item that equals a new one, or NO_ITEM. It is sought where it would be after insertions, after the removal of one
// item, and after the last change. `left` counts the new items from this one on.
static inline size_t walk_find(struct walk *w, size_t left, bool (*has)(const struct walk *, size_t, struct ox_buf),
                               struct ox_buf wanted)
{
    const size_t places[] = {w->next, w->next + 1, left <= w->old.count ? w->old.count - left : NO_ITEM};
    for (size_t i = 0; i < OX_COUNT(places); i++)
        if (places[i] < w->old.count && has(w, places[i], wanted))
            return places[i];
    return NO_ITEM;
}

// ---- decoding

static void input_skip(struct ox_buf *input, size_t len)
{
    *input = ox_buf_static(input->data + len, input->len - len);
}

static bool item_decode(struct node_pool *pool, const struct ox_kafka_type *type, int version, struct ox_buf *input,
                        uint8_t *ret)
{
    const void *item;
    if (ox_kafka_decode(type, version, &pool->arena, input, &item) != OX_OK)
        return false;
    pool->items++;
    memcpy(ret, item, type->size);
    for (const struct ox_kafka_field *field = type->fields; field < type->fields + type->n_fields; field++) {
        OX_ASSERT(field->shape == OX_KAFKA_SHAPE_VALUE && !field->type);
        struct ox_buf *bytes = field->kind == OX_KAFKA_KIND_BYTES ? (void *)(ret + field->offset) : NULL;
        if (bytes && bytes->data)
            *bytes = ox_buf_static(memcpy(ox_kafka_values(&pool->arena, NULL, 1, bytes->len + 1), bytes->data, bytes->len),
                                   bytes->len);
    }
    return true;
}

// How many of the old items from `first` on are at the front of the input; at most `most`.
static size_t walk_count_in_input(const struct walk *w, size_t first, size_t most, struct ox_buf input)
{
    most = OX_MIN(most, w->old.count - first);
    struct ox_buf old = walk_bytes(w, first, most);
    size_t equal = bytes_count_equal(old.data, input.data, OX_MIN(old.len, input.len));
    return OX_LOWER_BOUND(i, most, walk_bytes(w, first, i + 1).len <= equal);
}

// Uninitialised, because zeroing a long array costs as much as filling it.
static void *layout_alloc(struct node_layout *layout, size_t size, size_t count)
{
    void *values = ox_arena_alloc(&layout->arena, size * count);
    OX_ASSERT(values);
    return values;
}

static bool array_decode(struct ox_node_record *r, const struct ox_kafka_type *type, size_t field, struct walk w,
                         struct ox_buf *input, struct ox_kafka_array *ret)
{
    uint64_t length = 0;
    input_skip(input, ox_varint_get(input->data, input->data + input->len, &length));
    if (length < EMPTY_ARRAY || length - EMPTY_ARRAY > input->len)
        return false;
    size_t count = length - EMPTY_ARRAY, *starts = layout_alloc(r->layout, sizeof *starts, count + 1);
    uint8_t *items = layout_alloc(r->layout, w.size, count);
    struct ox_node_span *changed = &r->changed[field];
    for (size_t i = 0, run; i < count; i += run, r->steps++) {
        starts[i] = r->bytes.len - input->len;
        size_t old = walk_find(&w, count - i, walk_has_bytes, *input);
        if (i > 0 || old == NO_ITEM)
            *changed = (struct ox_node_span){changed->end ? changed->first : i, i + 1};
        run = old == NO_ITEM ? 1 : walk_count_in_input(&w, old, count - i, *input);
        if (old != NO_ITEM) {
            memcpy(items + i * w.size, w.old.items + old * w.size, run * w.size);
            for (size_t k = 1, shift = starts[i] - w.starts[old]; k < run; k++)
                starts[i + k] = w.starts[old + k] + shift;
            input_skip(input, walk_bytes(&w, old, run).len);
            w.next = old + run;
        } else if (item_decode(r->pool, type->fields[field].type, r->bytes.data[0], input, items + i * w.size)) {
            r->decoded++;
        } else {
            return false;
        }
    }
    starts[count] = r->bytes.len - input->len;
    r->layout->items += count;
    *ret = (struct ox_kafka_array){items, count};
    r->layout->starts[field] = starts;
    return true;
}

static bool record_decode(struct ox_node_record *r, const struct ox_kafka_type *type, const struct ox_node_record *previous)
{
    struct ox_kafka_array arrays[OX_NODE_FIELDS_MAX];
    struct ox_buf input = ox_buf_static(r->bytes.data + 1, r->bytes.len - 1);
    uint8_t version = r->bytes.data[0], *rest = ox_kafka_values(&r->layout->arena, NULL, 1, OX_NODE_FIELDS_MAX);
    size_t head = 0;
    rest[head++] = version;
    for (size_t i = 1; i < type->n_fields; i++) {
        if (!ox_kafka_field_untagged(&type->fields[i], version))
            continue;
        if (!array_decode(r, type, i, walk_begin(type, i, previous, version), &input, &arrays[i]))
            return false;
        rest[head++] = EMPTY_ARRAY;
    }
    rest = memcpy(ox_kafka_values(&r->layout->arena, NULL, 1, head + input.len), rest, head);
    memcpy(rest + head, input.data, input.len);
    input = ox_buf_static(rest, head + input.len);
    if (ox_kafka_decode(type, version, &r->layout->arena, &input, &r->message) != OX_OK || input.len)
        return false;
    for (size_t i = 1; i < type->n_fields; i++)
        if (r->layout->starts[i])
            *array_of(r->message, &type->fields[i]) = arrays[i];
    return true;
}

enum ox_err ox_node_record_decode(const struct ox_kafka_type *type, const struct ox_node_record *previous,
                                  struct ox_buf bytes, struct ox_node_record *ret)
{
    OX_ASSERT(type->n_fields <= OX_NODE_FIELDS_MAX && type->fields->size == 1 && type->flexible.min == 0);
    if (!bytes.len || !ox_kafka_versions_have(type->versions, bytes.data[0]))
        return bytes.len ? OX_E_UNSUPPORTED : OX_E_CORRUPT;
    if (previous->message && ox_buf_equal(previous->bytes, bytes)) {
        previous->layout->refs++;
        previous->pool->refs++;
        *ret = (struct ox_node_record){previous->message, ox_buf_ref(bytes), .layout = previous->layout,
                                       .pool = previous->pool};
        return OX_OK;
    }
    // Once half of the pool is garbage, all items are decoded into a new one.
    bool reuses = previous->message && previous->pool->items <= 2 * previous->layout->items + SPARE_ITEMS;
    struct ox_node_record r = {.bytes = ox_buf_ref(bytes), .layout = ox_malloc(sizeof *r.layout)};
    r.pool = reuses ? previous->pool : ox_malloc(sizeof *r.pool);
    if (r.pool->refs++ == 0)
        ox_arena_init(&r.pool->arena, SIZE_MAX);
    r.layout->refs = 1;
    ox_arena_init(&r.layout->arena, SIZE_MAX);
    if (!record_decode(&r, type, reuses ? previous : &(struct ox_node_record){})) {
        ox_node_record_fini(&r);
        return OX_E_CORRUPT;
    }
    *ret = r;
    return OX_OK;
}

struct ox_node_span ox_node_record_changed(const struct ox_kafka_type *type, const struct ox_node_record *record,
                                           const void *items)
{
    for (size_t i = 1; i < type->n_fields; i++) {
        const struct ox_kafka_array *array = array_of(record->message, &type->fields[i]);
        if (array->count > 0 && array->items == items)
            return record->changed[i];
    }
    return (struct ox_node_span){};
}

void ox_node_record_fini(struct ox_node_record *record)
{
    if (!record->layout)
        return;
    if (--record->pool->refs == 0) {
        ox_arena_fini(&record->pool->arena);
        ox_free(record->pool);
    }
    if (--record->layout->refs == 0) {
        ox_arena_fini(&record->layout->arena);
        ox_free(record->layout);
    }
    ox_buf_unref(&record->bytes);
    *record = (struct ox_node_record){};
}

// ---- changing

void ox_node_record_copy(const struct ox_kafka_type *type, const struct ox_node_record *record, struct ox_arena *arena,
                         void *ret_message)
{
    memcpy(ret_message, record->message ? record->message : type->defaults, type->size);
    for (const struct ox_kafka_field *field = type->fields + 1; field < type->fields + type->n_fields; field++) {
        struct ox_kafka_array *array = array_of(ret_message, field);
        size_t capacity = 1; // as in ox_kafka_values_grow
        while (capacity < array->count)
            capacity *= 2;
        array->items = array->count ? memcpy(ox_kafka_values(arena, NULL, field->size, capacity), array->items,
                                             array->count * field->size)
                                    : NULL;
    }
}

static enum ox_err array_encode(struct ox_str *out, const struct ox_kafka_field *field, int version, struct walk w,
                                struct ox_kafka_array array)
{
    ox_varint_add(out, array.count + EMPTY_ARRAY);
    for (size_t i = 0, run; i < array.count; i += run) {
        const uint8_t *item = array.items + i * w.size;
        size_t old = walk_find(&w, array.count - i, walk_has_struct, ox_buf_static(item, w.size));
        if (old != NO_ITEM) {
            size_t most = OX_MIN(array.count - i, w.old.count - old);
            run = bytes_count_equal(w.old.items + old * w.size, item, most * w.size) / w.size;
            w.next = old + run;
            ox_str_add(out, w.bytes + w.starts[old], walk_bytes(&w, old, run).len);
            continue;
        }
        run = 1;
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf bytes = {};
        enum ox_err err = ox_kafka_encode(field->type, version, item, &bytes);
        if (err)
            return err;
        ox_str_add(out, bytes.data, bytes.len);
    }
    return OX_OK;
}

enum ox_err ox_node_record_encode(const struct ox_kafka_type *type, const struct ox_node_record *previous,
                                  const void *message, struct ox_buf *ret_bytes)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str out = {};
    OX_CLEANUP(ox_free_ptr)
    uint8_t *rest = memcpy(ox_malloc_raw(type->size), message, type->size);
    uint8_t version = rest[type->fields->offset];
    size_t head = 1;
    ox_str_reserve(&out, previous->bytes.len + SPARE_BYTES); // growing would copy it
    ox_str_add(&out, &version, head);
    for (size_t i = 1; i < type->n_fields; i++) {
        const struct ox_kafka_field *field = &type->fields[i];
        if (!ox_kafka_field_untagged(field, version))
            continue;
        enum ox_err err =
            array_encode(&out, field, version, walk_begin(type, i, previous, version), *array_of(message, field));
        if (err)
            return err;
        array_of(rest, field)->count = 0;
        head++;
    }
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf bytes = {};
    enum ox_err err = ox_kafka_encode(type, version, rest, &bytes);
    if (err)
        return err;
    ox_str_add(&out, bytes.data + head, bytes.len - head);
    *ret_bytes = ox_buf_copy(out.data, out.len);
    return OX_OK;
}
