// libcurl.c - finds the library's functions, and sets the options that keep a request safe.
#include "io/posix/libcurl.h"

#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/version.h"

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

bool posix_curl_configure(const struct posix_curl *curl, CURL *easy, const char *url, const char *trust,
                          char detail[CURL_ERROR_SIZE])
{
    curl->easy_setopt(easy, CURLOPT_ERRORBUFFER, detail);
    curl->easy_setopt(easy, CURLOPT_USERAGENT, "Oxbow/" OX_VERSION);
    curl->easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl->easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);       // does not wait for a name lookup that has timed out
    if (strncasecmp(url, "https:", strlen("https:")) != 0) // a proxy could change the answer
        curl->easy_setopt(easy, CURLOPT_PROXY, "");
    if (curl->easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https") || curl->easy_setopt(easy, CURLOPT_URL, url))
        return false;
    if (!trust)
        return true;
    OX_CLEANUP(ox_free_ptr)
    char *pem = ox_strdup(trust);
    struct curl_blob blob = {.data = pem, .len = strlen(pem), .flags = CURL_BLOB_COPY};
    return !curl->easy_setopt(easy, CURLOPT_CAPATH, NULL) && !curl->easy_setopt(easy, CURLOPT_CAINFO, NULL) &&
           !curl->easy_setopt(easy, CURLOPT_CAINFO_BLOB, &blob);
}

struct posix_curl_failure posix_curl_explain(const struct posix_curl *curl, CURLcode code, const char *detail)
{
    if (strstr(detail, "Unsupported proxy")) // the rest quotes the proxy's URL, with its password
        return (struct posix_curl_failure){OX_E_UNSUPPORTED, "https_proxy or all_proxy is not a valid URL of a proxy"};
    bool untrusted = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
    return (struct posix_curl_failure){untrusted ? OX_E_TLS : OX_E_IO, *detail ? detail : curl->easy_strerror(code)};
}
