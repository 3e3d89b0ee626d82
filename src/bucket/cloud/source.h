// source.h - where credentials come from, and the formats in which they come. It does no I/O.
#ifndef BUCKET_CLOUD_SOURCE_H
#define BUCKET_CLOUD_SOURCE_H

#include "bucket/cloud.h"
#include "bucket/cloud/uri.h"
#include "io/seq.h"

#define CONTAINER_HOST "169.254.170.2"

// A set of credentials. Zeroed, it is empty.
struct cloud_keys {
    struct ox_str id, secret, token; // the token may be empty
    uint64_t expires_ms;             // since 1970; 0: never
};

// Zeroed for keys from the environment, which are never renewed.
struct cloud_source_kind {
    const char *name;  // in a sentence
    ox_step_fn obtain; // the first step of a renewal (credentials.h), once `file` has been read
};

// Texts that a kind does not use are empty.
struct cloud_source {
    struct cloud_source_kind kind;
    struct cloud_uri uri;        // of the bucket
    struct ox_str file;          // read before each renewal: the credentials, or the token to present
    struct ox_str profile;       // of a credentials file: the section
    struct ox_str url;           // of the service
    struct ox_str form;          // of an identity service: the request's body, up to the token
    struct ox_str authorization; // the token to present, unless it is in `file`
};

// The text, or the fallback if it is NULL or empty.
const char *cloud_text_or(const char *text, const char *fallback);
// The borrowed value of the first of these space-separated variables that is set and not empty, or NULL.
const char *cloud_variable(const char *const *environment, const char *names);
// True if the variable is "true", in any case. The environment may be NULL.
bool cloud_variable_is_true(const char *const *environment, const char *name);
// Fills in a zeroed source, and the keys if the environment has them. The caller frees both, whatever the outcome.
// Errors: BUCKET_MISCONFIGURED, with the cause appended to `why`.
enum ox_err cloud_source_select(const struct ox_s3_options *options, const struct cloud_uri *uri,
                                struct cloud_source *source, struct cloud_keys *keys, struct ox_str *why) OX_CHECKED;
// Frees the texts.
void cloud_source_fini(struct cloud_source *source);
// Frees the texts, and leaves the keys empty.
void cloud_keys_fini(struct cloud_keys *keys);
// Selects the credentials file, which `obtain` parses. Returns NULL, or what is wrong.
const char *cloud_source_select_file(const struct ox_s3_options *options, struct cloud_source *source, ox_step_fn obtain);
// Returns NULL if the URI's server may get a bearer token, or what is wrong. The provider's `domains` end with NULL.
const char *cloud_check_bearer(const struct cloud_uri *uri, const char *const *domains);
// Sets `out` to the last value of a name in a section of a credentials file, if there is one.
void cloud_section_find(const char *file, const char *profile, const char *wanted, struct ox_str *out);
// True if the key can be a header's value, and has no surrounding spaces.
bool cloud_key_is_usable(const struct ox_str *key);
// Reads an answer that has arrived at `now_ms` into empty keys, which the caller frees. False without a usable token.
bool cloud_source_parse_token(struct ox_buf document, uint64_t now_ms, struct cloud_keys *keys) OX_CHECKED;
// Sets `code` to the name of the error in a service's refusal, or empties it.
void cloud_source_parse_refusal(struct ox_buf document, struct ox_str *code);
// True if a token may be sent to the URL: it uses TLS, or names this machine or a container's agent.
bool cloud_url_is_private(const char *url);
// Appends a field to the body of a form.
void cloud_form_add(struct ox_str *form, const char *name, const char *value);
// True if the text is not empty and can be a header's value.
bool cloud_is_header_value(const char *text, size_t len);

#endif
