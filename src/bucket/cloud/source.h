// source.h - where credentials come from, and the formats in which they come. It does no I/O.
#ifndef BUCKET_CLOUD_SOURCE_H
#define BUCKET_CLOUD_SOURCE_H

#include "bucket/cloud.h"
#include "bucket/cloud/uri.h"
#include "bucket/s3/sign.h"

enum s3_source_kind {
    S3_SOURCE_ENVIRONMENT,
    S3_SOURCE_FILE,
    S3_SOURCE_WEB_IDENTITY,
    S3_SOURCE_CONTAINER,
    S3_SOURCE_INSTANCE,
    S3_SOURCE_GOOGLE_FILE, // this kind and those after it give a bearer token
    S3_SOURCE_GOOGLE_METADATA,
    S3_SOURCE_AZURE_IDENTITY,
};

// Texts that a kind does not use are empty.
struct s3_source {
    enum s3_source_kind kind;
    struct s3_uri uri;           // of the bucket
    struct ox_str file;          // read before each renewal: the credentials, or the token to present
    struct ox_str profile;       // file: the section
    struct ox_str url;           // of the service
    struct ox_str form;          // web and Azure identity: the request's body, up to the token
    struct ox_str authorization; // container: the token, unless it is in `file`
};

// The value of an environment variable, or NULL if it is missing or empty. Borrowed from the options.
const char *s3_variable(const struct ox_s3_options *options, const char *name);
// True if the variable is "true", in any case. The environment may be NULL.
bool s3_variable_is_true(const char *const *environment, const char *name);
// Fills in a zeroed source, and for S3_SOURCE_ENVIRONMENT the keys. The caller frees both, whatever the outcome.
// Errors: BUCKET_MISCONFIGURED, with the cause appended to `why`.
enum ox_err s3_source_select(const struct ox_s3_options *options, const struct s3_uri *uri, struct s3_source *source,
                             struct s3_keys *keys, struct ox_str *why) OX_CHECKED;
// Frees the texts.
void s3_source_fini(struct s3_source *source);
// What the source is called in a sentence.
const char *s3_source_name(const struct s3_source *source);
// Reads the source's file or answer into empty keys, which the caller frees. False unless they are complete and usable.
bool s3_source_parse(const struct s3_source *source, struct ox_buf document, struct s3_keys *keys) OX_CHECKED;
// Like s3_source_parse for the credentials file of an azblob:// URI. Returns NULL, or a static text with what is wrong.
const char *s3_source_parse_azure(const struct s3_source *source, const char *text, struct s3_keys *keys);
// Like s3_source_parse for an answer with a bearer token, which has arrived at `now_ms`.
bool s3_source_parse_token(struct ox_buf document, uint64_t now_ms, struct s3_keys *keys) OX_CHECKED;
// Sets `code` to the name of the error in a service's refusal, or empties it.
void s3_source_parse_refusal(struct ox_buf document, struct ox_str *code);
// True if a token may be sent to the URL: it uses TLS, or names this machine or a container's agent.
bool s3_url_is_private(const char *url);
// Appends a field to the body of a form.
void s3_form_add(struct ox_str *form, const char *name, const char *value);
// True if the text is not empty and can be a header's value.
bool s3_is_header_value(const char *text, size_t len);

#endif
