// origin.h - keeps web pages from other sites from using the HTTP port through an operator's browser.
#ifndef ADMIN_HTTP_ORIGIN_H
#define ADMIN_HTTP_ORIGIN_H

#include "admin/http/http.h"

// True if the request has no Origin header (RFC 6454), or if that names this broker or is in `allowed`, a
// comma-separated list that may be NULL. web_url is the broker's advertised "http://HOST:PORT".
//
// An origin names this broker if its host is the advertised one or a loopback address, and its port is the broker's or
// the one that the request was sent to. Matching the Host header is not enough: DNS rebinding makes the two equal.
bool http_origin_allowed(const struct http_head *head, const char *web_url, const char *allowed);

#endif
