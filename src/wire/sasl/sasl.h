// sasl.h - the SASL mechanisms, and the single message of PLAIN and of OAUTHBEARER.
#ifndef WIRE_SASL_SASL_H
#define WIRE_SASL_SASL_H

#include "base/buf.h"
#include "base/str.h"

// The SCRAM mechanisms have the numbers of Kafka's protocol.
enum ox_sasl_mechanism {
    OX_SASL_PLAIN,
    OX_SASL_SCRAM_256,
    OX_SASL_SCRAM_512,
    OX_SASL_OAUTHBEARER,
    OX_SASL_GSSAPI,
    OX_SASL_MECHANISMS
};

// The registered name, such as "SCRAM-SHA-256".
const char *ox_sasl_name(enum ox_sasl_mechanism mechanism);
// The mechanism of a name in any case, or OX_SASL_MECHANISMS.
enum ox_sasl_mechanism ox_sasl_find(const char *name);
// True if the number is that of a SCRAM mechanism.
bool ox_sasl_is_scram(int mechanism);

// Appends a PLAIN message to `out`.
void ox_sasl_plain_write(struct ox_str *out, const char *user, const char *password);
// Reads a PLAIN message into two empty strings. False if it is malformed or asks to act as another user.
bool ox_sasl_plain_parse(struct ox_buf message, struct ox_str *user, struct ox_str *password) OX_CHECKED;
// Reads an OAUTHBEARER message into two empty strings. If `acts_as` does not stay empty, the caller must compare it
// with the token's subject. Extensions are ignored. False if it is malformed.
bool ox_sasl_bearer_parse(struct ox_buf message, struct ox_str *acts_as, struct ox_str *token) OX_CHECKED;

// A message as a string, to be given to ox_free. It is empty if the message has a zero byte or is not UTF-8.
char *ox_sasl_text_dup(struct ox_buf message);
// Appends the name at the start of `text`, without its escapes. Returns what follows its comma; NULL if malformed.
const char *ox_sasl_name_parse(const char *text, struct ox_str *name);
// The same for a GS2 header and its optional name.
const char *ox_sasl_header_parse(const char *text, struct ox_str *acts_as);

#endif
