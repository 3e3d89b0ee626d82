// google.h - Google Cloud Storage, whose XML API is that of S3 with a bearer token.
#ifndef BUCKET_GOOGLE_GOOGLE_H
#define BUCKET_GOOGLE_GOOGLE_H

#include "bucket/cloud/provider.h"

extern const struct cloud_provider google_provider;

// Parses a credentials file into `*json`, which the caller frees whatever the outcome, and appends the body of the
// request for a token to `form`. Returns NULL, or a static text that says what is wrong, to follow the file's name.
const char *google_login_parse(const char *text, uint64_t now_ms, json_t **json, struct ox_str *form);

#endif
