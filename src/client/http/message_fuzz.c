// message_fuzz.c - any bytes as a response, and its Location as a URL.
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "client/http/message.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct http_response response = {0};
    struct http_url url;
    struct ox_str text = {0}, body = {0};
    enum ox_err err = OX_E_DISCONNECTED;
    while (err == OX_E_DISCONNECTED && text.len < size) {
        ox_str_add(&text, data + text.len, OX_MIN(size - text.len, 1 + size % 64));
        err = http_response_parse(&response, &text, &body);
    }
    OX_ASSERT(body.len <= size);
    if (!err && response.location_at && http_url_parse(text.data + response.location_at, &url))
        OX_ASSERT(*url.host && !strpbrk(url.authority, " \r\n"));
    ox_str_fini(&text);
    ox_str_fini(&body);
    return 0;
}
