// security.h - how a client secures its connections: TLS, a client certificate and SASL credentials.
#ifndef CLIENT_KAFKA_SECURITY_H
#define CLIENT_KAFKA_SECURITY_H

#include "client/credentials.h"
#include "client/kafka/properties.h"
#include "io/net/fetch.h"
#include "io/tls/tls.h"
#include "wire/sasl/sasl.h"

struct ox_s3_options;

// ox_posix_detach
typedef void (*ox_kafka_detach_fn)(struct ox_op *op, void *state, void (*run)(void *state), void (*drop)(void *state));

// A login with AWS's IAM, whose tokens the program signs itself.
struct ox_kafka_iam {
    bool used;
    char *region, *profile; // or NULL
    // public: ox_msk_fetch_token and its options
    void (*fetch)(const struct ox_s3_options *options, const char *region, const char *profile, struct ox_fetch *fetch);
    const struct ox_s3_options *options;
};

// Read-only, and shared by all connections to one cluster. NULL stands for PLAINTEXT in every function.
struct ox_kafka_security {
    size_t refs;
    struct ox_tls *tls; // or NULL
    enum ox_sasl_mechanism mechanism;
    char *user, *password;              // NULL without SASL
    bool delegated;                     // they are the id and the HMAC of a delegation token
    struct ox_credentials *credentials; // or NULL; it replaces the user and the password
    struct kafka_bearer *bearer;        // private: with OAUTHBEARER, where the user is the client id
    ox_fetch_fn fetch;                  // public: OAUTHBEARER needs it for its tokens
    struct kafka_tickets *tickets;      // private: with GSSAPI, where the user is the principal
    ox_kafka_detach_fn detach;          // public: GSSAPI needs it for its tickets
    struct ox_kafka_iam iam;
};

// True if security.protocol asks for TLS, or for SASL.
bool ox_kafka_protocol_has_tls(const struct ox_kv *p);
bool ox_kafka_protocol_has_sasl(const struct ox_kv *p);
// True if the properties ask for a login with IAM, in either of the ways of AWS's library for Java.
bool ox_kafka_login_is_iam(const struct ox_kv *p);
// True if the property names a callback handler of that library.
bool ox_kafka_property_is_iam_handler(const char *key, const char *value);
// True if the properties ask for a login with GSSAPI, which they need not name.
bool ox_kafka_login_is_kerberos(const struct ox_kv *p);

// Reads security.protocol, sasl.*, ssl.* and https.ca.*, under their Java or librdkafka names, and ignores other
// properties. Files must have been embedded (ox_kafka_properties_embed), and references resolved (references.h). *ret
// has one reference.
// Errors: INVALID, with a sentence in `why` that names the property and contains no secret.
enum ox_err ox_kafka_security_new(struct ox_net *net, const struct ox_kv *properties, struct ox_kafka_security **ret,
                                  struct ox_str *why) OX_CHECKED;
// SASL PLAIN with a Pulsar client's token or password, with one reference; NULL if there is neither. The credentials
// are borrowed, and read at each login. TLS is left to the client's network (ox_credentials_net).
struct ox_kafka_security *ox_kafka_security_of(struct ox_credentials *credentials);
// Releases a reference.
void ox_kafka_security_unref(struct ox_kafka_security *security);

#endif
