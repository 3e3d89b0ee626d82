// credentials_fuzz.c - any text as the parameters of each plugin.
#include <string.h>

#include "base/mem.h"
#include "client/credentials.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const plugins[] = {"token", "basic", "tls", "AuthenticationKeyStoreTls"};
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup(size ? (const char *)data : "", size);
    bool may_name_file = strstr(text, "file:") || strstr(text, "\\u"); // the token plugin would open it
    for (size_t i = may_name_file; i < OX_COUNT(plugins); i++) {
        OX_CLEANUP(ox_credentials_fini)
        struct ox_credentials c = {0};
        OX_CLEANUP(ox_str_fini)
        struct ox_str why = {0};
        bool valid = ox_credentials_parse(&c, plugins[i], text, &why);
        OX_CLEANUP(ox_free_ptr)
        char *header = ox_credentials_dup_header(&c);
        OX_ASSERT(valid == (why.len == 0));
        OX_ASSERT(!header || !strpbrk(header, "\r\n"));
    }
    return 0;
}
