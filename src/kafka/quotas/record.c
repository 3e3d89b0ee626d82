// record.c - validates, finds and merges quotas.
#include "kafka/quotas/record.h"

#include <stdlib.h>
#include <string.h>

#include "base/log/printable.h"
#include "base/mem.h"
#include "base/sets/search.h"

#define RATE_MAX 0x1p63 // Java's Long.MAX_VALUE as a double
#define FRACTION_MAX 1e-6
#define PRINTED_BYTES_MAX 200u

const char *const ox_quota_key_names[OX_QUOTA_KEYS] = {"producer_byte_rate", "consumer_byte_rate", "request_percentage",
                                                       "controller_mutation_rate"};

bool ox_quota_counts_bytes(enum ox_quota_key key)
{
    return key == OX_QUOTA_PRODUCE || key == OX_QUOTA_FETCH;
}

bool ox_quota_set_key(struct oxk_quota_record_quota *q, const char *name)
{
    for (size_t key = 0; key < OX_QUOTA_KEYS; key++) {
        if (strcmp(name, ox_quota_key_names[key]) == 0) {
            q->key = (int8_t)key;
            return true;
        }
    }
    return false;
}

const char *ox_quota_add_entity(struct oxk_quota_record_quota *q, const char *type, const char *name)
{
    bool is_user = strcmp(type, OX_QUOTA_USER) == 0;
    if (!is_user && strcmp(type, OX_QUOTA_CLIENT_ID) != 0)
        return "is not supported: use " OX_QUOTA_USER ", " OX_QUOTA_CLIENT_ID " or both";
    if (name && !*name)
        return "has an empty name";
    *(is_user ? &q->user : &q->client_id) = name ? name : "";
    return NULL;
}

const char *ox_quota_check_rate(enum ox_quota_key key, double rate)
{
    if (!(rate > 0))
        return "must be greater than 0";
    if (rate > RATE_MAX)
        return "is too large for a 64-bit integer";
    if (!ox_quota_counts_bytes(key))
        return NULL;
    return rate < 1 || rate - (double)(uint64_t)rate > FRACTION_MAX ? "must be a whole number of bytes per second" : NULL;
}

bool ox_quota_rates_equal(const struct oxk_quota_record_quota *a, const struct oxk_quota_record_quota *b)
{
    return !(a->rate < b->rate || a->rate > b->rate);
}

static void name_print(struct ox_str *out, const char *type, const char *name)
{
    if (!name)
        return;
    ox_str_addf(out, *name ? "%s " : "default %s", type);
    ox_printable_add(out, name, strnlen(name, PRINTED_BYTES_MAX));
}

void ox_quota_print_entity(struct ox_str *out, const struct oxk_quota_record_quota *q)
{
    name_print(out, OX_QUOTA_USER, q->user);
    ox_str_adds(out, q->user && q->client_id ? ", " : "");
    name_print(out, OX_QUOTA_CLIENT_ID, q->client_id);
}

static int name_compare(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) : (a != NULL) - (b != NULL);
}

int ox_quota_compare(const void *a, const void *b)
{
    const struct oxk_quota_record_quota *x = a, *y = b;
    int order = name_compare(x->user, y->user);
    order = order ? order : name_compare(x->client_id, y->client_id);
    return order ? order : x->key - y->key;
}

void ox_quotas_sort(struct oxk_quota_record *record)
{
    if (record->n_quotas)
        qsort(record->quotas, record->n_quotas, sizeof *record->quotas, ox_quota_compare);
}

const struct oxk_quota_record_quota *ox_quotas_find(const struct oxk_quota_record *record,
                                                    const struct oxk_quota_record_quota *like)
{
    return record->n_quotas ? bsearch(like, record->quotas, record->n_quotas, sizeof *like, ox_quota_compare) : NULL;
}

const struct oxk_quota_record_quota *ox_quotas_resolve(const struct oxk_quota_record *record, enum ox_quota_key key,
                                                       const struct ox_names *user, const char *client_id)
{
    const struct ox_names users[] = {*user, {{""}, 1, .own = 1}, {{NULL}, 1, .own = 1}};
    const char *clients[] = {client_id, "", NULL};
    const struct oxk_quota_record_quota *found = NULL;
    for (const struct ox_names *u = users; u < users + OX_COUNT(users) && !found; u++)
        for (size_t c = 0; c < OX_COUNT(clients) && !found; c++)
            for (size_t n = 0; n < u->own && !found; n++)
                found =
                    ox_quotas_find(record, &(struct oxk_quota_record_quota){u->items[n], clients[c], .key = (int8_t)key});
    return found;
}

static int8_t record_version(const struct oxk_quota_record *record)
{
    for (size_t i = 0; i < record->n_quotas; i++)
        if (!ox_quota_counts_bytes((enum ox_quota_key)record->quotas[i].key))
            return 1;
    return 0;
}

// Appends the stored quotas from `first` to before `end`, except those of a mirror that replaces its own.
static void merge_keep(struct oxk_quota_record *out, const struct oxk_quota_record *stored, size_t first, size_t end,
                       const char *origin)
{
    if (!*origin && first < end) {
        memcpy(out->quotas + out->n_quotas, stored->quotas + first, (end - first) * sizeof *out->quotas);
        out->n_quotas += end - first;
        return;
    }
    for (size_t i = first; i < end; i++)
        if (strcmp(stored->quotas[i].origin, origin) != 0)
            out->quotas[out->n_quotas++] = stored->quotas[i];
}

struct oxk_quota_record ox_quotas_merge(struct ox_arena *arena, const struct oxk_quota_record *stored,
                                        const struct oxk_quota_record *wanted, const char *origin)
{
    struct oxk_quota_record out = {
        .quotas = ox_kafka_values(arena, NULL, sizeof *out.quotas, stored->n_quotas + wanted->n_quotas)};
    size_t next = 0; // of `stored`
    for (size_t i = 0; i < wanted->n_quotas; i++) {
        struct oxk_quota_record_quota q = wanted->quotas[i];
        size_t at = OX_LOWER_BOUND(j, stored->n_quotas, ox_quota_compare(&stored->quotas[j], &q) < 0);
        bool exists = at < stored->n_quotas && ox_quota_compare(&stored->quotas[at], &q) == 0;
        bool is_foreign = exists && *origin && strcmp(stored->quotas[at].origin, origin) != 0;
        merge_keep(&out, stored, next, at + is_foreign, origin);
        next = at + exists;
        q.origin = origin;
        if (q.rate > 0 && !is_foreign)
            out.quotas[out.n_quotas++] = q;
    }
    merge_keep(&out, stored, next, stored->n_quotas, origin);
    out.version = record_version(&out);
    return out;
}

static bool record_is_valid(const struct ox_node_record *node)
{
    const struct oxk_quota_record *record = node->message;
    struct ox_node_span changed = ox_node_record_changed(&oxk_quota_record_type, node, record->quotas);
    for (size_t i = changed.first; i < changed.end; i++) {
        const struct oxk_quota_record_quota *q = &record->quotas[i];
        if ((!q->user && !q->client_id) || q->key < 0 || q->key >= OX_QUOTA_KEYS ||
            ox_quota_check_rate((enum ox_quota_key)q->key, q->rate) || (i > 0 && ox_quota_compare(q - 1, q) >= 0))
            return false;
    }
    return true;
}

enum ox_err ox_quotas_decode(const struct ox_node_record *previous, struct ox_buf bytes, struct ox_node_record *ret)
{
    struct ox_node_record node;
    enum ox_err err = ox_node_record_decode(&oxk_quota_record_type, previous, bytes, &node);
    if (err)
        return err;
    if (!record_is_valid(&node)) {
        ox_node_record_fini(&node);
        return OX_E_CORRUPT;
    }
    *ret = node;
    return OX_OK;
}

struct oxk_quota_record ox_quotas_of(const struct ox_node_record *node)
{
    return node->message ? *(const struct oxk_quota_record *)node->message : (struct oxk_quota_record){0};
}
