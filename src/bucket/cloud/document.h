// document.h - reads what servers send: XML, and the times in it.
#ifndef BUCKET_CLOUD_DOCUMENT_H
#define BUCKET_CLOUD_DOCUMENT_H

#include "base/buf.h"
#include "base/str.h"

// Called at the end of each element. `path` is like "/Error/Code". `text` is its content if it has no children.
typedef void (*cloud_xml_fn)(void *ctx, const char *path, const char *text);

// Walks a document. False if it is not well-formed, is incomplete, or has a document type declaration.
bool cloud_xml_walk(struct ox_buf document, cloud_xml_fn visit, void *ctx) OX_CHECKED;
// Sets `out` to the text of the last element whose path ends with `suffix`. It is empty if there is none, or if
// cloud_xml_walk refuses the document.
void cloud_xml_find(struct ox_buf document, const char *suffix, struct ox_str *out);
// Parses a time after 1970 such as "2024-05-01T12:00:00.250Z", to the second. The zone may also be an offset.
bool cloud_time_parse(const char *text, uint64_t *ret_ms) OX_CHECKED;
// Parses a time after 1970 in HTTP's form, "Wed, 01 May 2024 12:00:00 GMT".
bool cloud_date_parse(const char *text, uint64_t *ret_ms) OX_CHECKED;
// Appends a header line with a time in that form.
void cloud_date_add(struct ox_str *out, const char *name, uint64_t ms);

#endif
