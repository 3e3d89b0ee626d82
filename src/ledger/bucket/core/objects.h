// objects.h - reads ranges and footers of objects, and deletes objects.
#ifndef LEDGER_BUCKET_CORE_OBJECTS_H
#define LEDGER_BUCKET_CORE_OBJECTS_H

#include "ledger/bucket/core/place_int.h"
#include "ledger/bucket/format/key.h"

// A read of one object. Zero it and set the inputs. Errors: NOT_FOUND (the object is missing, and the identity was
// intact afterwards), PLACE_CHANGED, and those of the bucket.
struct bp_get {
    struct ox_op op;
    enum ox_bucket_traffic traffic; // in
    char key[BP_KEY_BYTES];         // in
    struct ox_buf data;             // result of bp_get_range, _summary and _note, owned by the caller
    struct bp_footer footer;        // result of bp_get_footer and _summary, owned by the caller
    char why[BP_WHY_BYTES];         // result of a failure
};
// Reads `bytes` from `offset`. It returns fewer, or none, if the object ends earlier.
void bp_get_range(struct bp_place *p, struct bp_get *get, uint32_t offset, size_t bytes);
// Reads and decodes the footer. Errors: also CORRUPT (twice in a row) and UNSUPPORTED.
void bp_get_footer(struct bp_place *p, struct bp_get *get);
// The same, and `data` gets the bytes between the records and the footer, which may be none.
void bp_get_summary(struct bp_place *p, struct bp_get *get);
// Sets the key, and reads the note's contents. A missing note reads as empty.
void bp_get_note(struct bp_place *p, struct bp_get *get, struct bp_key note);

// True for the answers to an upload that a bucket over its quota gives.
static inline bool bp_is_refusal(enum ox_err err)
{
    return err == OX_E_BUCKET_DENIED || err == OX_E_BUCKET_MISCONFIGURED;
}

// Keys to delete. Zeroed memory is an empty list.
struct bp_keys {
    char **items;
    size_t count, cap;
    bool is_final; // their deletion rests on no commit that the metadata could still lose unnoticed
};
// Adds a copy of a key.
void bp_keys_add(struct bp_keys *keys, const char *key);
// Adds the key of a note.
void bp_keys_add_note(struct bp_keys *keys, struct bp_key note);
// The ids of the ledgers that the keys belong to. The caller owns the result.
struct ox_ranges bp_keys_dup_ledgers(const struct bp_keys *keys);
// Frees the keys; the list is then empty.
void bp_keys_fini(struct bp_keys *keys);
// Deletes any number of objects, and leaves the list empty. The caller must have the evidence that
// docs/design/0050-deleting-data.md asks for. It first waits for bp_outdate, unless the keys are final or are marks.
// Errors: those of the bucket, of bp_outdate and of bp_lease_await.
void bp_delete_objects(struct bp_place *p, struct ox_op *op, struct bp_keys *give_keys);

#endif
