// security.h - how a client secures its connections: TLS, a client certificate and SASL credentials.
#ifndef CLIENT_KAFKA_SECURITY_H
#define CLIENT_KAFKA_SECURITY_H

#include "client/kafka/properties.h"

// Reference-counted, and shared by all connections to one cluster. NULL stands for PLAINTEXT in every function.
struct ox_kafka_security;

// Reads security.protocol, sasl.* and ssl.*, under their Java or librdkafka names, and ignores other properties. Files
// must have been embedded (ox_kafka_properties_embed). *ret has one reference, or is NULL for PLAINTEXT.
// Errors: INVALID, with a sentence in `why` that names the property and contains no secret.
enum ox_err ox_kafka_security_new(const struct ox_kv *properties, struct ox_kafka_security **ret,
                                  struct ox_str *why) OX_CHECKED;
// Releases a reference.
void ox_kafka_security_unref(struct ox_kafka_security *security);

#endif
