// options.h - the options with which the tools connect to a secured broker.
#ifndef CLIENT_OPTIONS_OPTIONS_H
#define CLIENT_OPTIONS_OPTIONS_H

#include <stdio.h>

#include "base/kv.h"
#include "client/credentials.h"
#include "io/tls/tls.h"

struct ox_client_option {
    const char *name;  // "--token"
    const char *value; // its value's name in the help; NULL for a flag
    const char *help;
    const char *key, *prefix; // it sets this client.conf key to the prefix followed by its value
};
// All options. The row after the last has no name.
extern const struct ox_client_option ox_client_option_table[];

// Zero it, set the options, then load it.
struct ox_client_options {
    struct ox_kv values;               // private
    const char *web_url, *service_url; // read-only: from client.conf, or NULL
    struct ox_tls_config tls;          // read-only
    struct ox_credentials credentials; // public: has an endpoint only after ox_client_options_attach
};

// The option with this name of `len` bytes, or NULL.
const struct ox_client_option *ox_client_option_find(const char *name, size_t len);
// Prints a line of help for each option.
void ox_client_options_print(FILE *to);

// Records an option from the command line. `value` is copied; it is "" for a flag.
void ox_client_options_set(struct ox_client_options *o, const struct ox_client_option *option, const char *value);
// Adds the environment and client.conf, and fills in the members. False: a sentence was appended to `why`.
bool ox_client_options_load(struct ox_client_options *o, struct ox_str *why) OX_CHECKED;
// Gives the credentials a TLS endpoint on `net` if the service URL needs one. False: a sentence was appended to `why`.
bool ox_client_options_attach(struct ox_client_options *o, struct ox_net *net, const char *service_url,
                              struct ox_str *why) OX_CHECKED;
// Frees the members.
void ox_client_options_fini(struct ox_client_options *o);

#endif
