// short_names.h - Kafka's sasl.kerberos.principal.to.local.rules, which turn a Kerberos principal into a user name.
//
// Rules are separated by commas, and the first that applies counts. DEFAULT gives the first component of a principal in
// the default realm. RULE:[N:FORMAT](PATTERN)s/FROM/TO/g/L applies to a principal with N components, if PATTERN matches
// the whole of FORMAT, in which $0 is the realm and $1 and $2 are the components. It then replaces the first match of
// FROM, or with g every match, and L or U changes the case. Each part after the brackets is optional.
//
//     RULE:[2:$1@$0](.*@CORP)s/@.*///L    turns App/host@CORP into app
#ifndef AUTH_CREDENTIALS_SHORT_NAMES_H
#define AUTH_CREDENTIALS_SHORT_NAMES_H

#include "base/str.h"

struct ox_short_names;

// Parses a list of rules. NULL: a phrase that names the wrong rule was appended to `error`.
struct ox_short_names *ox_short_names_new(const char *rules, struct ox_str *error);
// NULL is allowed.
void ox_short_names_free(struct ox_short_names *names);
// The user name of "NAME@REALM" or "NAME/HOST@REALM", which the caller frees. It is not empty, and has no / or @.
// NULL: a phrase that says why there is none was appended to `why`.
char *ox_short_names_dup_user(const struct ox_short_names *names, const char *principal, const char *default_realm,
                              struct ox_str *why);

#endif
