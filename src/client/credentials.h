// credentials.h - how a client secures its connections and proves who it is, in the terms of Pulsar's clients.
#ifndef CLIENT_CREDENTIALS_H
#define CLIENT_CREDENTIALS_H

#include "base/str.h"
#include "io/net/stream.h"

struct ox_tls;

// Zeroed memory means plain connections without a login, and so does NULL wherever credentials are passed.
struct ox_credentials {
    struct ox_tls *tls;                 // public, owned: if set, every connection uses it
    const char *method;                 // read-only: "token", "basic", "tls", or NULL
    char *certificate, *key, *password; // read-only: the files that the "tls" method names; each may be NULL
    char *data, *token_path;            // private
};

// Sets the login from one of Pulsar's client plugins, named by its class or as "token", "basic" or "tls", and from that
// plugin's parameters. An empty plugin sets none. False: a sentence without secrets was appended to `why`.
bool ox_credentials_parse(struct ox_credentials *c, const char *plugin, const char *parameters, struct ox_str *why) OX_CHECKED;
// Replaces a token that was given as text. `token` is copied.
void ox_credentials_set_token(struct ox_credentials *c, const char *token);
// The token, "USER:PASSWORD" or "". A token file is read again, so that it can be replaced. Valid until the next call.
const char *ox_credentials_data(struct ox_credentials *c);
// The HTTP header line "Authorization: ...", without a line ending, or NULL if there is none. The caller frees it.
char *ox_credentials_dup_header(struct ox_credentials *c);
// True if connections use TLS.
static inline bool ox_credentials_secure(const struct ox_credentials *c)
{
    return c && c->tls;
}
// The network to connect on: the TLS endpoint if there is one, or else `plain`.
struct ox_net *ox_credentials_net(const struct ox_credentials *c, struct ox_net *plain);
// Frees and zeroes the members.
void ox_credentials_fini(struct ox_credentials *c);

#endif
