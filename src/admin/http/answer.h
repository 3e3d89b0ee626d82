// answer.h - responses. Every request gets exactly one, which carries r->headers.
#ifndef ADMIN_HTTP_ANSWER_H
#define ADMIN_HTTP_ANSWER_H

#include "admin/http/exchange.h"

#define ADMIN_REGISTRY_MEDIA_TYPE "application/vnd.schemaregistry.v1+json"

// Answers with JSON, and takes the reference.
void admin_json(struct admin_request *r, unsigned status, json_t *take_json);
// Answers without a body.
void admin_empty(struct admin_request *r, unsigned status);
// Answers with text of the given content type.
void admin_text(struct admin_request *r, unsigned status, const char *type, const char *text);
// Answers with the bytes as they are.
void admin_bytes(struct admin_request *r, unsigned status, const void *data, size_t len);
// Answers 200 with a JSON array of names, however many.
void admin_answer_names(struct admin_request *r, char *const *names, size_t count);
// Answers with {"reason": ...}, or in the schema registry's form, dropping whatever was added before.
void admin_fail(struct admin_request *r, unsigned status, const char *format, ...) __attribute__((format(printf, 3, 4)));

// Add a piece to a long response, which may be built over many loop iterations.
void admin_add(struct admin_request *r, const void *data, size_t len);
void admin_adds(struct admin_request *r, const char *text);
void admin_addf(struct admin_request *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
// Add a JSON value, a JSON string, or a member of an object (after a comma, unless it is the first).
// Text that is not valid UTF-8 turns the response into a 500.
void admin_add_json(struct admin_request *r, const json_t *json);
void admin_add_text(struct admin_request *r, const char *text);
void admin_add_member(struct admin_request *r, bool first, const char *name, const json_t *json);
// Answers with what was added.
void admin_added(struct admin_request *r, unsigned status, const char *type);

#define ADMIN_PIECE_BYTES_MIN (128U << 10)
#define ADMIN_SOURCE_FAILED SIZE_MAX
// Produces a long response piece by piece, as fast as the client reads. Its owner embeds it.
struct admin_source {
    // Writes the next piece of at most `cap` bytes (at least ADMIN_PIECE_BYTES_MIN) and returns its length.
    // 0 ends the response; ADMIN_SOURCE_FAILED aborts the connection.
    size_t (*more)(struct admin_source *s, char *data, size_t cap);
    void (*free)(struct admin_source *s);
};
// Answers with what a source produces: in chunks, or for HTTP/1.0 until the connection closes.
void admin_stream(struct admin_request *r, unsigned status, const char *type, struct admin_source *take_source);

#endif
