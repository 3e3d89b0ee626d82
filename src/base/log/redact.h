// redact.h - takes secrets out of text that is about to be logged or shown.
//
// This is the last line of defence. Code that knows that a value is secret does not print it at all. These functions
// catch the secret that a user has put in the wrong place, where an error message would quote it.
#ifndef BASE_LOG_REDACT_H
#define BASE_LOG_REDACT_H

#include "base/str.h"

#define OX_REDACTED "********"

// Replaces with OX_REDACTED whatever has the form of a secret, in time linear in the length of the text:
//
//   the user and password of a URL    https://USER:PASSWORD@host, zk:USER:PASSWORD@host, USER:PASSWORD@host:8080
//   the contents of a data URL        data:;base64,BYTES
//   a JSON Web Token                  everything after its header
//   a PEM private key                 everything up to its END line
//   an htpasswd hash                  $apr1$HASH
//   the value of a secret name        NAME=VALUE, NAME:VALUE and "NAME":"VALUE"
//
// The upper-case placeholders of help texts, such as token:TOKEN, stay. So does a double quote that ends a log value.
void ox_redact(struct ox_str *text);

// The same for a zero-terminated text. The caller gives the result to ox_free.
char *ox_redact_dup(const char *text) OX_CHECKED;

// True if ox_redact would change the text.
bool ox_redact_finds(const char *text);

// Cuts the quoted input off an error text of the JSON parser, in place, and returns the text.
const char *ox_redact_json_error(char *text);

// True if the first `len` bytes end like the name of a secret, such as tlsKeyStorePassword or --token.
bool ox_redact_is_secret_name(const char *name, size_t len);

#endif
