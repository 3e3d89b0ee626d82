// short_names.c - Oxbow's counterpart of ShortNames.java.
#include <stdio.h>
#include <string.h>

#include "auth/credentials/short_names.h"
#include "base/mem.h"

int main(void)
{
    for (char line[1024]; fgets(line, sizeof line, stdin);) {
        char *rest = line;
        OX_CLEANUP(ox_str_fini)
        struct ox_str why = {0};
        struct ox_short_names *names = ox_short_names_new(strsep(&rest, "\t"), &why);
        OX_CLEANUP(ox_free_ptr)
        char *user = names && rest ? ox_short_names_dup_user(names, strsep(&rest, "\n"), "CORP", &why) : NULL;
        const char *failure = names ? "refused" : "invalid";
        puts(user ? user : failure);
        ox_short_names_free(names);
    }
    return 0;
}
