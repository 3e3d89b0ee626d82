// records_fuzz.c - any bytes as a locator and as a ledger entry. A locator that decodes must survive a round trip.
#include "fuzz.h"
#include "schema/registry.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ox_locator_item item = {0};
    ox_schema_hash(&(struct ox_schema){0}, item.hash);
    struct ox_schema_version *v = ox_schema_version_new(&item);
    enum ox_err err = ox_schema_version_decode(v, ox_buf_static(data, size));
    OX_ASSERT(v->loaded == (err == OX_OK));
    ox_schema_version_unref(v);

    OX_CLEANUP(ox_locator_fini)
    struct ox_locator l = {0};
    if (ox_locator_decode(&l, ox_buf_static(data, size)) || l.count == 0)
        return 0;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf first = ox_locator_encode(&l, true);
    err = ox_locator_decode(&l, first);
    OX_ASSERT(!err && l.guarded);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf second = ox_locator_encode(&l, true);
    OX_ASSERT(ox_buf_equal(first, second));
    return 0;
}
