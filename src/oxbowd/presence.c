// presence.c - describes the broker to its buckets.
#include "oxbowd/presence.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "metastore/postgres/postgres.h"
#include "oxbowd/broker.h"

bool presence_all_since(const void *broker, const char *release)
{
    const struct ox_ownership *ownership = ((const struct oxbowd *)broker)->ownership;
    if (!ownership)
        return true;
    char version[32];
    snprintf(version, sizeof version, "Oxbow %s", release);
    size_t count, recent = 0;
    struct ox_broker_view *brokers = ox_ownership_members(ownership, &count);
    for (size_t i = 0; i < count; i++)
        recent += strverscmp(brokers[i].version, version) >= 0;
    ox_free(brokers);
    return recent == count;
}

// A snapshot of the volume in another Kubernetes namespace may differ only in the advertised address.
static uint64_t presence_directory(const struct backend *be)
{
    const char *host = network_host(be->config);
    const struct session_file *file = &(be->host ? be->host : be)->membership.file;
    return file->locked ? (uint64_t)ox_crc32c(0, host, strlen(host)) << 32 | file->fingerprint : 0;
}

void presence_describe(struct ox_bucket_user *user, struct ox_bucket_user_info *info)
{
    const struct backend *be = CONTAINER_OF(user, struct backend, presence);
    info->broker = be->broker->broker_id;
    info->restoring = be->restore != NULL;
    info->serving = be->broker->running;
    if (!ox_meta_pg_is_url(be->metadata_url))
        return;
    OX_CLEANUP(ox_free_ptr)
    char *address = ox_meta_pg_url_dup_address(be->metadata_url);
    snprintf(info->address, sizeof info->address, "%s", address);
    info->directory = presence_directory(be);
}
