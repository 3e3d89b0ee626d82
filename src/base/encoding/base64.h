// base64.h - base64 (RFC 4648), with the standard alphabet unless a function says otherwise.
#ifndef BASE_ENCODING_BASE64_H
#define BASE_ENCODING_BASE64_H

#include "base/str.h"

// Appends the padded encoding of len bytes to `out`.
void ox_base64_encode(struct ox_str *out, const void *data, size_t len);
// Likewise with the alphabet for URLs, and without padding.
void ox_base64_encode_url(struct ox_str *out, const void *data, size_t len);
// Appends the decoded bytes to `out`. Padding is optional. False if the text is not base64; `out` may have grown then.
bool ox_base64_decode(struct ox_str *out, const void *text, size_t len) OX_CHECKED;

#endif
