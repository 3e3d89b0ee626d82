// version.h - a schema as clients send it, one stored version of it, and the ledger entry that holds a version.
#ifndef SCHEMA_VERSION_H
#define SCHEMA_VERSION_H

#include "schema/compat/compat.h"
#include "schema/store/locator.h"

#define OX_SCHEMA_PROPERTIES_MAX 1000U

// It owns its members. Zeroed memory is the type NONE, which stands for plain bytes.
struct ox_schema {
    enum ox_schema_type type;
    struct ox_buf data; // the definition
    struct ox_kv properties;
};

// Frees the members.
void ox_schema_fini(struct ox_schema *schema);
// The bytes of the definition and the properties.
size_t ox_schema_bytes(const struct ox_schema *schema);
// The hash of the definition, as a locator stores it.
void ox_schema_hash(const struct ox_schema *schema, uint8_t ret[OX_SCHEMA_HASH_BYTES]);

// Reference-counted, and read-only outside this module.
struct ox_schema_version {
    int64_t number;
    int64_t ledger, entry;
    uint8_t hash[OX_SCHEMA_HASH_BYTES];
    bool loaded; // the ledger has been read, which sets the next three members
    struct ox_schema schema;
    int64_t timestamp_ms;
    size_t entry_bytes;

    uint32_t refs;                                    // private
    bool wanted;                                      // private: a request waits for it to be read
    enum ox_err err;                                  // private: of the read for the current batch of requests
    bool reported;                                    // private: its loss has been logged
    bool fingerprinted;                               // private
    uint8_t fingerprint[OX_SCHEMA_FINGERPRINT_BYTES]; // private: zeros if the definition cannot be parsed
};

// A version that is not loaded, with one reference.
struct ox_schema_version *ox_schema_version_new(const struct ox_locator_item *item);
// Drops a reference.
void ox_schema_version_unref(struct ox_schema_version *v);
// Loads a version from its ledger's entry. Errors: CORRUPT (also if the hash differs), UNSUPPORTED (an unknown type).
enum ox_err ox_schema_version_decode(struct ox_schema_version *v, struct ox_buf entry) OX_CHECKED;
// The entry of a new version, owned by the caller. With schema NULL it is a deletion marker.
struct ox_buf ox_schema_version_encode(const char *id, const struct ox_schema *schema, const struct ox_locator *earlier,
                                       uint64_t now_ms);

#endif
