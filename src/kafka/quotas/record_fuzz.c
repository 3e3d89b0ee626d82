// record_fuzz.c - any node is either refused or read as quotas that can be found, merged, stored and read again.
#include "base/mem.h"
#include "fuzz.h"
#include "kafka/quotas/record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf node = {0};
    struct oxk_quota_record record, again;
    ox_arena_init(&arena, SIZE_MAX);
    if (ox_quotas_decode(&arena, ox_buf_static(data, size), &record) != OX_OK)
        return 0;
    struct oxk_quota_record merged = ox_quotas_merge(&arena, &record, &record, "mirror");
    if (ox_kafka_encode(&oxk_quota_record_type, 0, &merged, &node) != OX_OK)
        return 0;
    OX_ASSERT(ox_quotas_decode(&arena, node, &again) == OX_OK && again.n_quotas == record.n_quotas);
    for (size_t i = 0; i < record.n_quotas; i++) {
        const struct oxk_quota_record_quota *q = &record.quotas[i];
        const struct ox_names user = {{q->user ? q->user : "u"}, 1, .own = 1};
        OX_ASSERT(ox_quotas_resolve(&again, (enum ox_quota_key)q->key, &user, q->client_id ? q->client_id : "c"));
    }
    return 0;
}
