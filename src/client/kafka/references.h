// references.h - secrets that a client's properties name instead of holding, in the syntax of Kafka's config providers.
//
//     ${file:PATH:KEY}        the value of KEY in the properties file PATH
//     ${directory:PATH:NAME}  the contents of the file NAME in the directory PATH
//
// These two providers need no declaration, and config.providers may give them other names. References count only in the
// credentials, keys and certificates that security.protocol uses, because no message repeats those values.
#ifndef CLIENT_KAFKA_REFERENCES_H
#define CLIENT_KAFKA_REFERENCES_H

#include "client/kafka/properties.h"

// True if ox_kafka_references_resolve has anything to do.
bool ox_kafka_references_exist(const struct ox_kv *properties);

// Appends the contents of a file to `contents`, or else the reason to `why`. It decides which files may be read.
typedef enum ox_err (*ox_kafka_secret_fn)(void *context, const char *path, struct ox_str *contents, struct ox_str *why);
// Replaces the references with their values, which are not searched for further references. A reference in a .base64
// property may also lead to the store itself. The path of a keytab counts as a reference too. It blocks if `read` does.
// Errors: INVALID, with a sentence in `why` that names the property and contains no secret.
enum ox_err ox_kafka_references_resolve(struct ox_kv *properties, ox_kafka_secret_fn read, void *context,
                                        struct ox_str *why) OX_CHECKED;

// Appends the comma-separated names of the properties that hold a password or a private key rather than a reference.
void ox_kafka_list_clear_secrets(const struct ox_kv *properties, struct ox_str *names);

#endif
