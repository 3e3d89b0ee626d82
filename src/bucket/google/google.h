// google.h - Google Cloud's credentials, and the requests that exchange them for a bearer token. It does no I/O.
#ifndef BUCKET_GOOGLE_GOOGLE_H
#define BUCKET_GOOGLE_GOOGLE_H

#include "base/encoding/json.h"
#include "bucket/cloud/source.h"

#define GOOGLE_STORAGE_SCOPE "https://www.googleapis.com/auth/devstorage.read_write"

// What a credentials file asks for. The texts are borrowed from `json`.
struct google_login {
    json_t *json;                  // the caller frees it, whatever the outcome
    const char *url;               // where to post the form
    const char *subject_file;      // of an external account, otherwise NULL: it holds the token that ends the form
    const char *subject_member;    // the token's name if that file is JSON, otherwise NULL
    const char *impersonation_url; // where to exchange the answer for a service account's token, or NULL
};

// Like s3_source_select. Returns NULL, or a static text that says what is wrong.
const char *google_select(const struct ox_s3_options *options, struct s3_source *source);
// Reads a credentials file in UTF-8 into a zeroed login, and appends the request's body to `form`. Returns NULL, or a
// static text that says what is wrong, to follow the file's name.
const char *google_login_parse(const char *text, uint64_t now_ms, struct google_login *login, struct ox_str *form);
// Appends the token in the subject file's text to `form`. False if there is none.
bool google_login_add_subject(const struct google_login *login, const char *text, struct ox_str *form) OX_CHECKED;
// Appends all header lines of a request.
void google_sign(const struct s3_signed *request, const struct s3_keys *keys, struct ox_str *out);

#endif
