// libcurl.h - libcurl, loaded on first use. Linking it would add some 25 libraries to the start of every broker.
#ifndef IO_POSIX_LIBCURL_H
#define IO_POSIX_LIBCURL_H

#include <stdbool.h>
#include <stddef.h>

#include <curl/curl.h>

// clang-format off
#define POSIX_CURL_FUNCTIONS(X) \
    X(global_init) X(easy_init) X(easy_setopt) X(easy_getinfo) X(easy_strerror) X(easy_cleanup) \
    X(multi_init) X(multi_setopt) X(multi_add_handle) X(multi_remove_handle) X(multi_perform) X(multi_poll) \
    X(multi_info_read) X(multi_cleanup)
// clang-format on

// The library's functions, without their prefix.
struct posix_curl {
#define OX_X(name) __typeof__(curl_##name) *(name);
    POSIX_CURL_FUNCTIONS(OX_X)
#undef OX_X
};

// Loads and initializes the library, which blocks. False if that fails, with the cause in `why`.
bool posix_curl_load(struct posix_curl *curl, char *why, size_t why_bytes);

#endif
