// import.h - the parts of `registry import`.
//
// A snapshot is a whole registry as one JSON object. Its keys are the subjects, the contexts (":.eu:"), and "" for the
// registry itself:
//
//   {"orders-value": {"config": {...}, "mode": "READONLY",
//                     "versions": {"1": {"version": 1, "id": 7, "deleted": false, "content": {"schema": ...}}}}}
//
// The content is all that an id stands for. A version also has "guid" if the registry reports it.
#ifndef OXBOWCTL_REGISTRY_IMPORT_H
#define OXBOWCTL_REGISTRY_IMPORT_H

#include "oxbowctl/registry/client.h"

#define IMPORT_ALL_CONTEXTS ":.__GLOBAL:" // its mode and config apply to each context that has none

// ---- source.c

// How the source is reached. It shares nothing with the command's own login and certificates.
struct import_source {
    struct ctl ctl;                      // read-only
    struct ox_client_options connection; // private
    struct ox_kv properties;             // private
};
// Fills zeroed memory from the command's options. Returns an exit status, and prints the cause of a failure.
int import_source_init(struct import_source *s, const struct ctl *ctl);
// Frees the members, also after a failure.
void import_source_fini(struct import_source *s);

// ---- snapshot.c

// Reads a snapshot, which the caller owns. It is incomplete if r->why is set. It also has the configs and modes for
// the keys of the snapshot `other`, which may be NULL.
json_t *import_snapshot_read(struct ctl_registry *r, const json_t *other);
// The content in a registry's answer about a version or an id. The caller owns it.
json_t *import_content_new(const json_t *answer);
// The length of a subject's context, such as ":.eu:". It is 0 in the default context.
int import_context_len(const char *subject);
// The versions of a subject in a snapshot, borrowed, or NULL.
json_t *import_versions_find(const json_t *snapshot, const char *subject);

// ---- plan.c

// What Oxbow lacks. All members are arrays.
struct import_plan {
    json_t *versions;   // bodies for POST /oxbow/import/S with their "subject", each after those that it references
    json_t *configs;    // the snapshot's keys whose config differs
    json_t *conflicts;  // sentences: why nothing may be written
    json_t *objections; // sentences: why the copy cannot replace the source yet
    json_t *notes;      // sentences: what else the user should know
};
// Compares two snapshots. A merge changes the versions in `source` that must get another number or be soft-deleted.
struct import_plan import_plan_new(json_t *source, const json_t *here, bool is_merge);
// Frees the members.
void import_plan_fini(struct import_plan *plan);
// True for the modes in which a registry accepts no schemas. NULL is none of them.
bool import_mode_is_read_only(const char *mode);

#endif
