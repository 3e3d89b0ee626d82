// short_names_fuzz.c - the first line is a list of rules for Kerberos principals, and the rest a principal.
#include <string.h>

#include "auth/credentials/short_names.h"
#include "base/assert.h"
#include "base/mem.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup((const char *)data, size);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    char *principal = text;
    struct ox_short_names *names = ox_short_names_new(strsep(&principal, "\n"), &why);
    OX_ASSERT(!names == (why.len > 0));
    if (!names)
        return 0;
    OX_CLEANUP(ox_free_ptr)
    char *user = ox_short_names_dup_user(names, principal ? principal : "", "CORP", &why);
    OX_ASSERT(user ? *user && !strpbrk(user, "/@") && ox_utf8_valid(user, strlen(user)) : why.len > 0);
    ox_short_names_free(names);
    return 0;
}
