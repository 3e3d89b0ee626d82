// msk.h - tokens for Amazon MSK's IAM access control, signed with the credentials that the broker has for S3.
#ifndef KAFKA_MIRROR_SOURCE_MSK_H
#define KAFKA_MIRROR_SOURCE_MSK_H

#include "bucket/cloud.h"
#include "io/net/fetch.h"

// Acts as a token endpoint: it reads or requests the current keys, and completes `fetch`, whose inputs it ignores, with
// the body {"access_token": TOKEN, "expires_in": SECONDS}. A NULL `region` stands for AWS_REGION or AWS_DEFAULT_REGION.
// `profile` is NULL or a section of the credentials file. Only `fetch` is used after the call. Errors: as in fetch.h.
void ox_msk_fetch_token(const struct ox_s3_options *options, const char *region, const char *profile, struct ox_fetch *fetch);

#endif
