// listed.c - compares a loss with the rows that the operator has accepted.
#include "move/storage/loss/listed.h"

#include <stdio.h>

#include "base/encoding/json.h"
#include "base/mem.h"

#define LISTED_KEY_BYTES 24

static const char *listed_key(char key[LISTED_KEY_BYTES], int64_t ledger)
{
    snprintf(key, LISTED_KEY_BYTES, "%lld", (long long)ledger);
    return key;
}

static json_t *listed_items(const json_t *index, int64_t ledger)
{
    char key[LISTED_KEY_BYTES];
    return json_object_get(index, listed_key(key, ledger));
}

json_t *loss_listed_index(const json_t *ledgers)
{
    json_t *index = ledgers ? json_object() : NULL;
    OX_JSON_EACH(ledgers, item) {
        char key[LISTED_KEY_BYTES];
        int64_t ledger = json_integer_value(json_is_object(item) ? json_object_get(item, "ledger") : item);
        if (!listed_items(index, ledger))
            json_object_set_new(index, listed_key(key, ledger), json_array());
        json_array_append(listed_items(index, ledger), item);
    }
    return index;
}

bool loss_listed_mentions(const json_t *index, int64_t ledger)
{
    return !index || listed_items(index, ledger);
}

static json_int_t listed_bound(const json_t *ranges, size_t i, size_t end)
{
    return json_integer_value(json_array_get(json_array_get(ranges, i), end));
}

static bool listed_includes(const json_t *ranges, json_int_t first, json_int_t last)
{
    for (size_t i = 0; i < json_array_size(ranges); i++)
        if (listed_bound(ranges, i, 0) <= first && last <= listed_bound(ranges, i, 1))
            return true;
    return false;
}

// Without ranges, a row is about the whole ledger.
static bool listed_includes_entries(const json_t *item, const json_t *loss)
{
    const json_t *accepted = json_object_get(item, "ranges"), *lost = json_object_get(loss, "ranges");
    json_int_t entries = ox_json_int(loss, "entries");
    if (!accepted)
        return true;
    if (!lost)
        return entries > 0 && listed_includes(accepted, 0, entries - 1);
    for (size_t i = 0; i < json_array_size(lost); i++)
        if (!listed_includes(accepted, listed_bound(lost, i, 0), listed_bound(lost, i, 1)))
            return false;
    return true;
}

// Only a promotion has `to`, so it matches no loss.
static bool listed_is_same(const json_t *item, const json_t *loss)
{
    static const char *const members[] = {"topic", "kind", "cursor", "place", "physical", "to"};
    for (size_t i = 0; i < OX_COUNT(members); i++) {
        const json_t *value = json_object_get(item, members[i]);
        if (value && !json_equal(value, json_object_get(loss, members[i])))
            return false;
    }
    return true;
}

bool loss_listed_covers(const json_t *index, const json_t *loss)
{
    const json_t *items = listed_items(index, ox_json_int(loss, "ledger"));
    OX_JSON_EACH(items, item)
        if (listed_is_same(item, loss) && listed_includes_entries(item, loss))
            return true;
    return !index;
}
