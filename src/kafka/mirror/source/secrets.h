// secrets.h - the TLS endpoint and the credentials of a source, kept current with the files that its properties name.
#ifndef KAFKA_MIRROR_SOURCE_SECRETS_H
#define KAFKA_MIRROR_SOURCE_SECRETS_H

#include "client/kafka/security.h"
#include "kafka/mirror/mirror.h"
#include "kafka/server/server.h"

// Zero it before source_secrets_init.
struct source_secrets {
    struct ox_op op;                    // public: finishes after each read. The results are in the members below
    struct ox_kafka_security *security; // read-only: from the last usable files; NULL until there have been any
    struct ox_str why;                  // read-only: why the last read was unusable, or empty

    struct ox_kafka *server;             // private
    struct ox_kv properties, used, read; // private: as configured; as used for `security`; as just read
    struct ox_str read_fault;            // private
    struct ox_job job;                   // private
    uint64_t due_ns;                     // private
};

// Copies the properties. Without references, `security` is set at once. Errors: INVALID, with a sentence in `why`.
enum ox_err source_secrets_init(struct source_secrets *s, struct ox_kafka *server, const struct ox_kv *properties,
                                struct ox_str *why) OX_CHECKED;
// Starts to read the files off the loop, unless there are none, a read is running, or the last good one is recent. True
// if it has begun s->op.
bool source_secrets_refresh(struct source_secrets *s) OX_CHECKED;
// Frees the members. No read may be running.
void source_secrets_fini(struct source_secrets *s);

#endif
