// azure.h - Azure Blob Storage's credentials, and how a request presents them. It does no I/O.
//
//   kind           keys.token        keys.secret         keys.id
//   shared key                       the key in base64
//   SAS token      the whole query   its `sig`           its `sig`, decoded; no error quotes either form
//   bearer token   the token
#ifndef BUCKET_AZURE_AZURE_H
#define BUCKET_AZURE_AZURE_H

#include "bucket/cloud/source.h"

// What a user can give, in the order of precedence.
enum azure_secret { AZURE_CONNECTION_STRING, AZURE_KEY, AZURE_SAS_TOKEN, AZURE_SECRETS };

// Like s3_source_select, for a URI without a profile. Returns NULL, or a static text that says what is wrong.
const char *azure_select(const struct ox_s3_options *options, struct s3_source *source, struct s3_keys *keys);
// Reads the first of the secrets that is not empty into empty keys, and may change them all. Returns as azure_select.
const char *azure_keys_parse(const struct s3_uri *uri, struct ox_str secrets[AZURE_SECRETS], struct s3_keys *keys);
// When a SAS token expires, by its `se`. 0 for other keys, and if the token does not say.
uint64_t azure_sas_end_ms(const struct s3_keys *keys);
// Appends all header lines of a request with a body of `body_bytes` to `headers`, and a SAS token to its `url`.
void azure_sign(const struct s3_signed *request, const char *account, size_t body_bytes, const struct s3_keys *keys,
                struct ox_str *url, struct ox_str *headers);

#endif
