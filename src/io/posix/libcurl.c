// libcurl.c - finds the library's functions.
#include "io/posix/libcurl.h"

#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

#define CURL_LIBRARY "libcurl.so.4"

static bool library_find(void *library, const char *name, void *ret_function)
{
    void *address = dlsym(library, name);
    memcpy(ret_function, (const void *)&address, sizeof address);
    return address != NULL;
}

// The library stays loaded, because an abandoned name lookup may still run in it.
bool posix_curl_load(struct posix_curl *curl, char *why, size_t why_bytes)
{
    void *library = dlopen(CURL_LIBRARY, RTLD_NOW | RTLD_LOCAL);
    bool found = library != NULL;
#define OX_X(name) found = found && library_find(library, "curl_" #name, (void *)&curl->name);
    POSIX_CURL_FUNCTIONS(OX_X)
#undef OX_X
    if (found && curl->global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK)
        return true;
    snprintf(why, why_bytes, "libcurl cannot be loaded: %s", found ? "its initialization failed" : dlerror());
    return false;
}
