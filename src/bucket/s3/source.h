// source.h - where credentials come from, and the formats in which they come. It does no I/O.
#ifndef BUCKET_S3_SOURCE_H
#define BUCKET_S3_SOURCE_H

#include "bucket/s3/s3.h"
#include "bucket/s3/sign.h"
#include "bucket/s3/uri.h"

enum s3_source_kind {
    S3_SOURCE_ENVIRONMENT,
    S3_SOURCE_FILE,
    S3_SOURCE_WEB_IDENTITY,
    S3_SOURCE_CONTAINER,
    S3_SOURCE_INSTANCE,
};

// Texts that a kind does not use are empty.
struct s3_source {
    enum s3_source_kind kind;
    struct ox_str file;          // read before each renewal: the credentials, or the token to present
    struct ox_str profile;       // file: the section
    struct ox_str url;           // of the service
    struct ox_str form;          // web identity: the request's body, up to the token
    struct ox_str authorization; // container: the token, unless it is in `file`
};

// The value of an environment variable, or NULL if it is missing or empty. Borrowed from the options.
const char *s3_variable(const struct ox_s3_options *options, const char *name);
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
// True if the text is not empty and can be a header's value.
bool s3_is_header_value(const char *text, size_t len);

#endif
