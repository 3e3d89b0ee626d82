// login.h - the SASL exchange on an open connection. Private to this folder.
#ifndef CLIENT_KAFKA_LOGIN_H
#define CLIENT_KAFKA_LOGIN_H

#include "client/kafka/client.h"
#include "io/seq.h"
#include "wire/sasl/scram.h"

// Errors: ACCESS, with the reason in `why`; those of ox_kafka_call.
struct kafka_login {
    struct ox_op op;
    struct ox_kafka_client *client;           // in: it must let `call` overtake the calls that wait for the login
    const struct ox_kafka_security *security; // in
    const char *host;                         // in: the broker's
    uint64_t renew_ns;                        // result: when to log in again
    char why[400];                            // result
    struct ox_kafka_call call;                // read-only

    // private
    struct ox_seq seq;
    struct ox_job proof;
    struct ox_fetch fetch;
    struct ox_scram scram;
    struct kafka_host_ticket *ticket;
    struct ox_kerberos_exchange *kerberos;
    struct ox_str message;
    int16_t version; // of SaslAuthenticate
    bool canceled;
};

// Logs in. With `again`, it renews the session of a connection that has logged in before.
void kafka_login_start(struct kafka_login *login, bool again);
// Ends the wait of a login for a token or a ticket, after its connection has failed. It has no effect at any other time.
void kafka_login_cancel(struct kafka_login *login);

#endif
