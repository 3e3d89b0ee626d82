// scram.h - one SCRAM exchange (RFC 5802), on either side. Each side calls its functions in the order of this file.
// A function that returns false ends the exchange. Messages to send are appended to `out`.
#ifndef WIRE_SASL_SCRAM_H
#define WIRE_SASL_SCRAM_H

#include "wire/sasl/sasl.h"

#define OX_SCRAM_KEY_BYTES_MAX 64
#define OX_SCRAM_ITERATIONS_MIN 4096

// What a server keeps instead of a password.
struct ox_scram_keys {
    uint8_t stored[OX_SCRAM_KEY_BYTES_MAX], server[OX_SCRAM_KEY_BYTES_MAX];
};

struct ox_scram {
    enum ox_sasl_mechanism mechanism; // read-only
    struct ox_str user;               // read-only: after ox_scram_server_read_first

    // private
    struct ox_str nonce, binding, salt, transcript;
    char own_nonce[33];
    int iterations;
    struct ox_scram_keys keys;
};

// The size of a mechanism's keys and salted passwords.
size_t ox_scram_key_bytes(enum ox_sasl_mechanism mechanism);
// Writes the ox_scram_key_bytes of a salted password. It takes milliseconds, and may run on a worker thread.
void ox_scram_salt(enum ox_sasl_mechanism mechanism, const char *password, struct ox_buf salt, int iterations, uint8_t *ret);
// The keys for a salted password of ox_scram_key_bytes.
struct ox_scram_keys ox_scram_derive(enum ox_sasl_mechanism mechanism, const uint8_t *salted_password);
// Begins an exchange. Its nonce consists of the two numbers, which must be unpredictable.
void ox_scram_init(struct ox_scram *s, enum ox_sasl_mechanism mechanism, uint64_t random1, uint64_t random2);
// Frees an exchange and zeroes it.
void ox_scram_fini(struct ox_scram *s);

// Writes the first message. With `delegated`, the user is the id of a Kafka delegation token.
void ox_scram_client_write_first(struct ox_scram *s, const char *user, bool delegated, struct ox_str *out);
// Reads the salt. False also if the server asks for a weak or an excessive number of iterations.
bool ox_scram_client_read_first(struct ox_scram *s, struct ox_buf message) OX_CHECKED;
// Writes the proof. It takes milliseconds, and may run on a worker thread.
void ox_scram_client_write_final(struct ox_scram *s, const char *password, struct ox_str *out);
// True if the server has proved that it knows the user's keys.
bool ox_scram_client_read_final(const struct ox_scram *s, struct ox_buf message) OX_CHECKED;

// Reads the user's name.
bool ox_scram_server_read_first(struct ox_scram *s, struct ox_buf message) OX_CHECKED;
// Writes the user's salt.
void ox_scram_server_write_first(struct ox_scram *s, struct ox_buf salt, int iterations, struct ox_str *out);
// True if the client has proved that it knows the password of these keys. Then it writes the last message.
bool ox_scram_server_finish(struct ox_scram *s, const struct ox_scram_keys *keys, struct ox_buf message,
                            struct ox_str *out) OX_CHECKED;

#endif
