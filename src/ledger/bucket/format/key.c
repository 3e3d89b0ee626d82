// key.c - formats and parses keys.
#include "ledger/bucket/format/key.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define WRITTEN_MAGIC "OXW"

// A capital letter stands for a number: the Journal, the Ledger id, its Nonce, an Entry, a Mark, a Sequence or an
// Attempt.
static const char *const patterns[] = {
    [BP_KEY_CHUNK] = "c/L-N/E-A",       [BP_KEY_END] = "c/L-N/end-E",     [BP_KEY_JOURNAL] = "j/J/S",
    [BP_KEY_TRIMMED] = "n/J/trimmed-S", [BP_KEY_SEALED] = "n/J/sealed-S", [BP_KEY_CUT] = "n/J/cut-S-N",
    [BP_KEY_CUSTOM] = "c/L-N/custom-S", [BP_KEY_DELETED] = "d/L-N",       [BP_KEY_FAST] = "n/J/fast-E",
    [BP_KEY_WHOLE] = "n/J/whole-E-S",   [BP_KEY_SHORT] = "n/J/short",     [BP_KEY_TOUCHED] = "n/touched/M-A",
};

void bp_key_format(char text[BP_KEY_BYTES], struct bp_key key)
{
    switch (key.kind) {
    case BP_KEY_CHUNK:
        bp_chunk_key(text, key.ledger, &(struct bp_extent){.first = key.entry, .object = key.object});
        break;
    case BP_KEY_END:
        snprintf(text, BP_KEY_BYTES, "c/%" PRId64 "-%016" PRIx64 "/end-%" PRId64, key.ledger.id, key.ledger.nonce, key.entry);
        break;
    case BP_KEY_CUSTOM:
        snprintf(text, BP_KEY_BYTES, "c/%" PRId64 "-%016" PRIx64 "/custom-%" PRIu32, key.ledger.id, key.ledger.nonce,
                 key.object);
        break;
    case BP_KEY_DELETED:
        snprintf(text, BP_KEY_BYTES, "d/%" PRId64 "-%016" PRIx64, key.ledger.id, key.ledger.nonce);
        break;
    case BP_KEY_JOURNAL: bp_journal_key(text, key.journal, key.object); break;
    case BP_KEY_TRIMMED:
    case BP_KEY_SEALED:
        snprintf(text, BP_KEY_BYTES, "n/%016" PRIx64 "/%s-%" PRIu32, key.journal,
                 key.kind == BP_KEY_SEALED ? "sealed" : "trimmed", key.object);
        break;
    case BP_KEY_CUT:
        snprintf(text, BP_KEY_BYTES, "n/%016" PRIx64 "/cut-%" PRIu32 "-%016" PRIx64, key.journal, key.object,
                 key.ledger.nonce);
        break;
    case BP_KEY_FAST: snprintf(text, BP_KEY_BYTES, "n/%016" PRIx64 "/fast-%" PRId64, key.journal, key.entry); break;
    case BP_KEY_WHOLE:
        snprintf(text, BP_KEY_BYTES, "n/%016" PRIx64 "/whole-%" PRId64 "-%" PRIu32, key.journal, key.entry, key.object);
        break;
    case BP_KEY_SHORT: snprintf(text, BP_KEY_BYTES, "n/%016" PRIx64 "/short", key.journal); break;
    case BP_KEY_TOUCHED:
        snprintf(text, BP_KEY_BYTES, BP_TOUCHED_PREFIX "%" PRId64 "-%08" PRIx32, key.entry, key.object);
        break;
    case BP_KEY_OTHER: OX_UNREACHABLE("key kind");
    }
}

// False if the number is out of range.
static bool key_set(struct bp_key *key, char field, uint64_t value)
{
    switch (field) {
    case 'J': key->journal = value; return value != 0;
    case 'L': key->ledger.id = (int64_t)value; return value <= INT64_MAX;
    case 'N': key->ledger.nonce = value; return value != 0;
    case 'E': key->entry = (int64_t)value; return value <= BP_ENTRY_ID_MAX;
    case 'M': key->entry = (int64_t)value; return value <= INT64_MAX;
    case 'S': key->object = (uint32_t)value; return value < UINT32_MAX;
    default: key->object = (uint32_t)value; return value <= UINT32_MAX;
    }
}

static bool key_match(const char *text, const char *pattern, struct bp_key *key)
{
    for (; *pattern; pattern++) {
        char *end = NULL;
        if (*pattern < 'A' || *pattern > 'Z') {
            if (*text++ != *pattern)
                return false;
            continue;
        }
        if (!key_set(key, *pattern, strtoull(text, &end, strchr("JNA", *pattern) ? 16 : 10)))
            return false;
        text = end;
    }
    return true;
}

struct bp_key bp_key_parse(const char *text)
{
    for (size_t kind = 0; kind < OX_COUNT(patterns); kind++) {
        struct bp_key key = {.kind = (enum bp_key_kind)kind};
        char canonical[BP_KEY_BYTES];
        if (!key_match(text, patterns[kind], &key))
            continue;
        bp_key_format(canonical, key);
        if (strcmp(canonical, text) == 0)
            return key;
    }
    return (struct bp_key){.kind = BP_KEY_OTHER};
}

bool bp_key_is_probe(const char *text)
{
    return ox_starts_with(text, "probe/") || strstr(text, BP_EXPIRY_PROBE);
}

bool bp_end_is_noted(const struct ox_kv *custom)
{
    return ox_kv_find(custom, "pulsar/compactedTo") != NULL;
}

uint32_t bp_amendment_number(const struct ox_kv *custom)
{
    const char *text = ox_kv_find(custom, BP_AMENDMENT_KEY);
    return text ? (uint32_t)strtoul(text, NULL, 10) : 0;
}

struct ox_buf bp_written_encode(const struct ox_ranges *ids)
{
    struct ox_str body = {0};
    ox_varint_add(&body, ids->count);
    for (size_t i = 0; i < ids->count; i++) {
        ox_varint_add(&body, (uint64_t)(ids->items[i].first - (i > 0 ? ids->items[i - 1].last : 0)));
        ox_varint_add(&body, (uint64_t)(ids->items[i].last - ids->items[i].first));
    }
    return bp_envelope_close(&body, WRITTEN_MAGIC);
}

void bp_written_decode(struct ox_buf bytes, struct ox_ranges *ids)
{
    struct bp_reader r;
    int64_t last = 0;
    bool intact = bp_envelope_open(bytes, WRITTEN_MAGIC, &r) == OX_OK;
    for (size_t left = intact ? bp_read_count(&r) : 0; left > 0; left--) {
        int64_t first = last + (int64_t)bp_read_number(&r, (uint64_t)(INT64_MAX - last));
        last = first + (int64_t)bp_read_number(&r, (uint64_t)(INT64_MAX - first));
        ox_ranges_add(ids, first, last);
    }
    if (!intact || bp_read_end(&r) != OX_OK)
        ox_ranges_add(ids, 0, INT64_MAX);
}
