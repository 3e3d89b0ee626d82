// admission.h - checks the schema of a producer or a consumer against its topic's versions and policies.
#ifndef BROKER_SCHEMA_ADMISSION_H
#define BROKER_SCHEMA_ADMISSION_H

#include "broker/schema/schemas.h"

// Zero it, fill in the inputs and initialise op.
struct ox_schema_admission {
    struct ox_op op;                  // Errors: those of a registry request, and TOPIC_FENCED
    bool consumer;                    // in
    bool typed;                       // in: the client has sent a schema
    struct ox_schema schema;          // in: freed by ox_schema_admission_fini
    int64_t version;                  // result: the version for a typed producer's messages, otherwise -1
    struct ox_schema_request request; // its `why` is a result, which may be empty
    struct ox_topic *topic;           // private
    bool idle;                        // private: the topic had neither producers nor messages
    uint64_t since_ms;                // private: when the first broker with a registry started
    struct ox_meta_get get;           // private
    struct ox_seq seq;                // private
};

// Starts the check. The caller holds the topic until op finishes. A typed producer registers its schema, and so does a
// typed consumer of an idle topic that has none. Returns false, and leaves op alone, if there is nothing to check.
bool ox_schema_admit(struct ox_topic *t, struct ox_schema_admission *a) OX_CHECKED;
// Frees the schema and the results.
void ox_schema_admission_fini(struct ox_schema_admission *a);

#endif
