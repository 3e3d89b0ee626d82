// registry_int.h - the registered bookie clusters, and which of them each topic writes to.
#ifndef MOVE_STORAGE_REGISTRY_REGISTRY_INT_H
#define MOVE_STORAGE_REGISTRY_REGISTRY_INT_H

#include "move/storage/core/records.h"
#include "move/storage/peers/peers_int.h"

// ---- opening.c: a place is opened and shown to be the one that was registered

struct storage_opening {
    struct ox_op op; // OK: place is set. PLACE_CHANGED: it is another storage. Errors of the opener; of the metadata store (meta_failed)
    struct ox_place *place; // result: the caller's
    bool meta_failed;       // result: the error is the metadata store's
    bool explained;         // result: the opener named the cause, so no advice needs to be guessed from the error
    struct ox_str why;      // result on errors: the sentence; the caller's to free
    // private
    const struct ox_storage_ports *ports;
    char *name, *uri;
    char identity[OX_IDENTITY_BYTES];
    enum ox_err err;
    struct ox_seq seq;
    struct ox_op op_open;
    struct ox_meta_get get;
};
// Starts it; o is zeroed but for its initialised op. identity "": not known yet. Strings are copied.
void storage_opening_start(const struct ox_storage_ports *ports, struct storage_opening *o, const char *name,
                           const char *uri, const char *identity);
// The path of a place's identity, to be freed (mledger/lifecycle/open_node.c writes and checks it too).
char *storage_identity_path(const char *name);

// ---- ids.c: the largest id in use, and generators that are pushed above it

struct storage_ids {
    struct ox_op op;     // Errors: those of the places (push)
    int64_t largest;     // result: no id above it has been given out anywhere
    int64_t target_next; // result: what the target's generator gave before it was pushed; -1: no target
    // private
    struct ox_storage *st;
    struct ox_place *extra;
    int64_t others; // like largest, without the generator of extra or target
    uint32_t target, at;
    bool incomplete; // a registered place could not be asked
    struct ox_seq seq;
    int64_t next;
    struct ox_op push;
    struct data_walk walk;
};
#define STORAGE_NO_INDEX UINT32_MAX
// Asks every open place (and `extra`, one that is not in the router yet, or NULL) and pushes those of them that lag; target: index of the place that the
// switch would make active, or STORAGE_NO_INDEX. A place other than extra and target that fails or is silent is passed over;
// `largest` is then well above every id that the metadata references.
// A shared place is pushed only as extra or target, and then it is the only one.
void storage_ids_push(struct ox_storage *st, struct storage_ids *ids, struct ox_place *extra, uint32_t target);

// ---- places.c and registry.c
#define STORAGE_OLD_ADDRESS_WHY "this broker uses the previous address until you restart it"
// The name of the active place.
const char *storage_active(const struct ox_storage *st);
// Tells the factory whether records are stamped, and from which id on that is certain.
void storage_stamp(struct ox_storage *st);
// Puts a stored bootstrap record into force, so that new ledgers are stamped. The record is left zeroed.
void storage_activate(struct ox_storage *st, struct storage_bootstrap *take_record);
// Notes that the bootstrap record is marked as inherited, which keeps ox_ml_may_inherit true.
void storage_inherit(struct ox_storage *st);
// Why a place takes no writes, or NULL if it does. Borrowed from `capacity`.
const char *storage_capacity_reason(const struct ox_capacity *capacity);
// A place of ours; the caller sets index. uri may be NULL. Strings are copied.
struct storage_place *storage_place_new(struct ox_storage *st, const char *name, const char *uri, const char *identity);
void storage_place_free(struct ox_storage *st, struct storage_place *p);
// Takes what its node says over into a place (uri and identity only where they are not known); the entry is taken over.
void storage_place_take(struct storage_place *p, struct storage_entry *take_entry, int64_t version);
// True if `uri` may be a new address of this place, which only a bucket can have. Its identity must then confirm that.
bool storage_place_may_move(const struct storage_place *p, const char *uri);
// Gives a place a new address (copied), which counts from its next opening.
void storage_place_move(struct ox_storage *st, struct storage_place *p, const char *uri);
// Metrics and read mode as the present active place has it.
void storage_refresh(struct ox_storage *st);
json_t *storage_place_json(const struct ox_storage *st, const struct storage_place *p);
// What a place's status should be: ACTIVE, STANDBY, DEPRECATED (it was active before). Static.
const char *storage_status(const struct ox_storage *st, const struct storage_place *p);
// Puts an opened place into the router (a new index, or that of its name).
void storage_place_attach(struct ox_storage *st, struct storage_place *p, struct ox_place *take_place);

// ---- targets.c
// The key of "tenant/namespace", which is the same, or of a topic, which is its log's name. NULL: the name has neither
// form. The caller frees it.
char *storage_target_key(const char *name);
// The length of a log's namespace; 0 for the key of a namespace.
size_t storage_namespace_len(const char *key);
// The length of a partition's key without "-partition-N"; 0 for any other.
size_t storage_base_len(const char *key);
// Begins a call about a namespace or topic, and returns its key. NULL: the call has been answered.
char *storage_call_begin_named(struct ox_storage *st, struct ox_storage_call *c, const char *name);
// The registered place of this name, if it is open and writable and not the only one. NULL: the call has been answered.
const struct storage_place *storage_call_writable(struct ox_storage *st, struct ox_storage_call *c, const char *place);
// Puts a node of tier rules into force; NULL: there is none.
void storage_tiers_take(struct ox_storage *st, json_t *give_node, int64_t version);
// The name of a namespace or topic, or "the cluster", whose tier rule names a place; or NULL.
const char *storage_tier_user(const struct ox_storage *st, uint32_t place);
// The place where a log's ledgers and cursors belong: its target, or the active one. Index in the router, always valid.
uint32_t storage_home(const struct ox_storage *st, const char *log);
// The same if another place were active.
uint32_t storage_home_if(const struct ox_storage *st, const char *log, uint32_t active);
const char *storage_home_name(const struct ox_storage *st, const char *log);
// ox_ml_factory.target; ctx is the storage.
uint32_t storage_home_hook(void *ctx, const char *log);
// The name of a namespace or topic whose target a place is, or NULL.
const char *storage_target_user(const struct ox_storage *st, uint32_t place);
// True if something belongs in a place: it is active, somebody's target, or a cold storage.
bool storage_is_home(const struct ox_storage *st, uint32_t place);
// The opposite, for a call that needs it. If it returns false, it has answered CONFLICT with the reason.
bool storage_call_check_unused(struct ox_storage *st, struct ox_storage_call *c, uint32_t place);

// Reads all records of targets, and the tier rules; what differs from what is known is taken over, and open logs follow.
struct storage_targets_load {
    struct ox_op op; // Errors: those of the metadata store; CORRUPT, CONFLICT (nothing is taken over then, why says which record)
    struct ox_str why; // result; the caller's
    // private
    struct ox_storage *st;
    uint64_t changes, tiers_changes;
    struct ox_seq seq;
    struct ox_meta_children children;
    struct ox_meta_get get;
    size_t at;
    struct ox_map fresh;
};
// Starts it; l is zeroed at first, but for its initialised op.
void storage_targets_load(struct ox_storage *st, struct storage_targets_load *l);
void storage_targets_fini(struct ox_storage *st);

#endif
