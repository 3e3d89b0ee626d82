// bundle.c - range arithmetic on the bundles of a namespace.
#include "broker/model/bundle.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

bool ox_bundle_holds(struct ox_bundle bundle, uint32_t hash)
{
    return hash >= bundle.low && (hash < bundle.high || bundle.high == UINT32_MAX);
}

char *ox_bundle_format(struct ox_bundle bundle, char name[OX_BUNDLE_NAME_BYTES])
{
    snprintf(name, OX_BUNDLE_NAME_BYTES, "0x%08" PRIx32 "_0x%08" PRIx32, bundle.low, bundle.high);
    return name;
}

static uint32_t boundary_parse(const char *text)
{
    return text ? (uint32_t)strtoul(text, NULL, 16) : 0;
}

bool ox_bundle_parse(const char *name, struct ox_bundle *ret)
{
    char canonical[OX_BUNDLE_NAME_BYTES];
    const char *separator = strchr(name, '_');
    struct ox_bundle bundle = {boundary_parse(name), separator ? boundary_parse(separator + 1) : 0};
    if (bundle.low >= bundle.high || strcmp(ox_bundle_format(bundle, canonical), name) != 0)
        return false;
    *ret = bundle;
    return true;
}

static json_t *bundles_boundaries(const json_t *policies)
{
    return json_object_get(json_object_get(policies, "bundles"), "boundaries");
}

const json_t *ox_bundles_in_force(const json_t *policies, const json_t *local_policies)
{
    return ox_bundles_count(local_policies) ? local_policies : policies;
}

size_t ox_bundles_count(const json_t *policies)
{
    size_t boundaries = json_array_size(bundles_boundaries(policies));
    return boundaries ? boundaries - 1 : 0;
}

bool ox_bundles_at(const json_t *policies, size_t index, struct ox_bundle *ret)
{
    const json_t *boundaries = bundles_boundaries(policies);
    const char *low = json_string_value(json_array_get(boundaries, index));
    const char *high = json_string_value(json_array_get(boundaries, index + 1));
    if (!low || !high)
        return false;
    *ret = (struct ox_bundle){boundary_parse(low), boundary_parse(high)};
    return true;
}

size_t ox_bundles_index(const json_t *policies, uint32_t hash)
{
    size_t at = 0;
    size_t end = ox_bundles_count(policies);
    while (end > at + 1) {
        size_t middle = at + (end - at) / 2;
        struct ox_bundle bundle;
        if (ox_bundles_at(policies, middle, &bundle) && bundle.low <= hash)
            at = middle;
        else
            end = middle;
    }
    return at;
}

bool ox_bundles_find(const json_t *policies, uint32_t hash, struct ox_bundle *ret)
{
    return ox_bundles_at(policies, ox_bundles_index(policies, hash), ret) && ox_bundle_holds(*ret, hash);
}

bool ox_bundles_contain(const json_t *policies, struct ox_bundle bundle)
{
    struct ox_bundle found;
    return ox_bundles_find(policies, bundle.low, &found) && found.low == bundle.low && found.high == bundle.high;
}

static int hash_order(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

void ox_bundles_split(json_t *policies, const uint32_t *boundaries, size_t count)
{
    json_t *list = bundles_boundaries(policies);
    size_t total = count + json_array_size(list);
    if (ox_bundles_count(policies) == 0)
        return;
    uint32_t *all = ox_calloc(total, sizeof *all);
    for (size_t i = 0; i < total; i++)
        all[i] = i < count ? boundaries[i] : boundary_parse(json_string_value(json_array_get(list, i - count)));
    qsort(all, total, sizeof *all, hash_order);
    json_array_clear(list);
    for (size_t i = 0; i < total; i++)
        if (i == 0 || all[i] != all[i - 1])
            json_array_append_new(list, json_sprintf("0x%08" PRIx32, all[i]));
    ox_free(all);
    json_object_set_new(json_object_get(policies, "bundles"), "numBundles",
                        json_integer((json_int_t)ox_bundles_count(policies)));
}

bool ox_bundle_median(struct ox_bundle bundle, uint32_t *hashes, size_t count, uint32_t *ret)
{
    if (count < 2)
        return false;
    qsort(hashes, count, sizeof *hashes, hash_order);
    *ret = (uint32_t)(((uint64_t)hashes[count / 2 - 1] + hashes[count / 2]) / 2);
    return *ret > bundle.low && *ret < bundle.high;
}
