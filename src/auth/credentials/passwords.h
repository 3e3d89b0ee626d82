// passwords.h - the users of basic authentication, from a file that `htpasswd` writes.
#ifndef AUTH_CREDENTIALS_PASSWORDS_H
#define AUTH_CREDENTIALS_PASSWORDS_H

#include "base/str.h"

struct ox_passwords;

// Parses lines of USER:HASH. As in Pulsar, the hashes are Apache MD5 or DES crypt, both of which are cheap enough to
// check on the loop thread. Blanks, comments and a byte order mark are ignored. Returns NULL and appends to `error` if
// a line is anything else, or if there is no user.
struct ox_passwords *ox_passwords_new(const char *text, size_t len, struct ox_str *error);
// The first line, from 1, whose MD5 hash is cut off or damaged, so that no password matches it. 0 if there is none.
size_t ox_passwords_damaged_line(const struct ox_passwords *passwords);
// NULL is allowed.
void ox_passwords_free(struct ox_passwords *passwords);
// True if the file has a user. NULL has none.
bool ox_passwords_have(const struct ox_passwords *passwords, const char *user);
// Checks "USER:PASSWORD". Returns the user's name, borrowed, or NULL.
const char *ox_passwords_check(const struct ox_passwords *passwords, const char *credentials, size_t len);

#endif
