// presence.h - what the broker's heartbeats in its buckets say about it. Only a broker on PostgreSQL has them.
#ifndef OXBOWD_PRESENCE_H
#define OXBOWD_PRESENCE_H

#include "ledger/bucket/bucket_place.h"

// Describes the struct backend that embeds `user`; see ox_bucket_user.
void presence_describe(struct ox_bucket_user *user, struct ox_bucket_user_info *info);
// True if a struct oxbowd runs alone, or if every live broker of its cluster has at least a release such as "1.2".
bool presence_all_since(const void *broker, const char *release);

#endif
