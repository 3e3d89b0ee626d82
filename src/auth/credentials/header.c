// header.c - parses HTTP's Authorization header.
#include "auth/credentials/header.h"

#include <string.h>

#include "base/encoding/base64.h"

enum ox_auth_scheme ox_auth_header_parse(const char *value, struct ox_str *credentials)
{
    const char *rest = value + strcspn(value, " ");
    rest += strspn(rest, " ");
    if (strncasecmp(value, "Basic ", 6) == 0 && ox_base64_decode(credentials, rest, strlen(rest)))
        return OX_AUTH_SCHEME_BASIC;
    if (strncasecmp(value, "Bearer ", 7) != 0)
        return OX_AUTH_SCHEME_INVALID;
    ox_str_adds(credentials, rest);
    return OX_AUTH_SCHEME_BEARER;
}
