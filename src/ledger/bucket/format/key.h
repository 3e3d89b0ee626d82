// key.h - what the key of an object says, and the keys of notes. object.h lists the other keys.
//
// A note is an empty object that repeats a decision of the metadata store, for a restore from an older backup. Only a
// restore depends on notes. The numbers in their keys are decimal.
//
//   key                                    meaning
//   n/<journal>/trimmed-<sequence>         the objects up to this one are no longer needed
//   n/<journal>/sealed-<sequence>          the objects after this one were never committed
//   n/<journal>/cut-<sequence>-<nonce>     this ledger's entries in the objects after this one are void
//   c/<ledger>-<nonce>/end-<entries>       the writer has finished this ledger; see bp_end_is_noted
#ifndef LEDGER_BUCKET_FORMAT_KEY_H
#define LEDGER_BUCKET_FORMAT_KEY_H

#include "ledger/bucket/format/object.h"

enum bp_key_kind {
    BP_KEY_CHUNK,   // ledger, entry (its first), object (the attempt)
    BP_KEY_END,     // ledger, entry (the one after its last)
    BP_KEY_JOURNAL, // journal, object
    BP_KEY_TRIMMED, // journal, object
    BP_KEY_SEALED,  // journal, object
    BP_KEY_CUT,     // journal, object, ledger.nonce
    BP_KEY_OTHER,
};

// Members that do not apply to the kind are 0.
struct bp_key {
    enum bp_key_kind kind;
    uint32_t object;
    uint64_t journal;
    struct bp_ref ledger;
    int64_t entry;
};

// Writes a key, whose kind must not be BP_KEY_OTHER (asserted).
void bp_key_format(char text[BP_KEY_BYTES], struct bp_key key);
// Gives BP_KEY_OTHER unless bp_key_format writes exactly this text.
struct bp_key bp_key_parse(const char *text);
// True if a ledger with this custom metadata gets an end note. A compacted ledger is of use only if it was finished,
// which its entries do not show.
bool bp_end_is_noted(const struct ox_kv *custom);

#endif
