// header.h - HTTP's Authorization header, with the schemes Bearer (RFC 6750) and Basic (RFC 7617).
#ifndef AUTH_CREDENTIALS_HEADER_H
#define AUTH_CREDENTIALS_HEADER_H

#include "base/str.h"

enum ox_auth_scheme { OX_AUTH_SCHEME_INVALID, OX_AUTH_SCHEME_BEARER, OX_AUTH_SCHEME_BASIC };

// Appends the token, or "USER:PASSWORD", to `credentials`.
enum ox_auth_scheme ox_auth_header_parse(const char *value, struct ox_str *credentials);

#endif
