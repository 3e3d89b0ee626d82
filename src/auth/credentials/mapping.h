// mapping.h - Kafka's ssl.principal.mapping.rules, which turn a certificate's subject into a user name.
//
// Rules are separated by commas, and the first that applies counts. DEFAULT gives the subject itself.
// RULE:PATTERN/REPLACEMENT/ applies if the pattern matches the whole subject, and an L or U after it changes the case
// of the result. A backslash escapes the next character. A replacement refers to groups as $1 or ${name}.
#ifndef AUTH_CREDENTIALS_MAPPING_H
#define AUTH_CREDENTIALS_MAPPING_H

#include "base/str.h"

struct ox_mapping;

// Parses a list of rules. NULL: a phrase that names the wrong rule was appended to `error`.
struct ox_mapping *ox_mapping_new(const char *rules, struct ox_str *error);
// NULL is allowed.
void ox_mapping_free(struct ox_mapping *m);
// True if every subject is its own user name.
bool ox_mapping_is_default(const struct ox_mapping *m);
// The user name of a subject, which the caller frees. NULL if no rule applies, if the name is empty, or if a pattern
// takes too many steps.
char *ox_mapping_dup_user(const struct ox_mapping *m, const char *subject);

#endif
