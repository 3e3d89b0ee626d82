// kerberos.h - the properties of a login with GSSAPI, under their Java or librdkafka names. Private to this folder.
#ifndef CLIENT_KAFKA_KERBEROS_H
#define CLIENT_KAFKA_KERBEROS_H

#include "base/kv.h"
#include "io/kerberos/kerberos.h"

// Where ox_kafka_references_resolve puts the keytab, in base64. No file of properties can have a name with a space.
#define KAFKA_KEYTAB_CONTENTS "keytab contents"

// Reads the principal and the service name, and the keytab if it has been resolved. *ret_path is the keytab's absolute
// path. The caller frees both results. Errors: INVALID, with a sentence in `why`.
enum ox_err kafka_kerberos_parse(const struct ox_kv *properties, struct ox_kerberos_identity *ret, char **ret_path,
                                 struct ox_str *why) OX_CHECKED;

#endif
