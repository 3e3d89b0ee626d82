// principal.h - finds out whether a source knows the mirror under a certain principal.
//
// No API reports a client's principal, and a user name may be mapped to any. So the source gets two ACLs for a moment,
// on topics that do not exist: one denies Describe to all, and one allows it to that principal. Metadata shows their effect.
#ifndef KAFKA_MIRROR_PROMOTE_PRINCIPAL_H
#define KAFKA_MIRROR_PROMOTE_PRINCIPAL_H

#include "kafka/mirror/source/source.h"

// Errors: those of ox_source_call, ACCESS (the source refuses the ACLs), TIMEOUT (it does not show them).
struct principal_test {
    struct ox_op op;
    bool superuser; // result: no ACL applies to the mirror
    bool confirmed; // result: what the principal is allowed, the mirror is allowed too
    char why[400];  // result: a sentence for the user, after an error
};
// Starts the operation. The inputs are borrowed until done. Without a principal, only `superuser` can become true.
void principal_test_start(struct principal_test *test, struct ox_source *source, const char *principal);

#endif
