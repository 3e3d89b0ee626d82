// summary.h - a copy of what the footers of 32 journal objects say, so that a recovery need not read each of them.
//
// Every 32nd journal object *carries* a summary between its records and its footer. The summary ends
// BP_UNCOMMITTED_MAX objects before its carrier, because only those are certain to be committed when the carrier is
// built. So object 40 describes the objects 1 to 32, and object 72 describes 33 to 64. A summary is optional, and a
// reader that does not expect one never meets it.
//
// It is an envelope (codec.h) "OXS":
//
//   the object after which it begins; later than usual if the journal was trimmed in its range
//   the object with which it ends
//   until the end of the body, for each ledger in the order of bp_ref_compare:
//     its id and nonce, its first entry id in these objects, and the number of its extents
//     for each extent: its object less the previous one (at first, less the object after which the summary begins), the
//     number of records, and their bytes
//
// Offsets are not stored. An object has its ledgers in the same order, and without a gap.
#ifndef LEDGER_BUCKET_FORMAT_SUMMARY_H
#define LEDGER_BUCKET_FORMAT_SUMMARY_H

#include "ledger/bucket/format/node.h"

#define BP_SUMMARY_OBJECTS 32u

// The extents of one ledger in a summary: at least one, each in a later object, and without a gap between entries.
struct bp_summary_ledger {
    struct bp_ref ledger;
    struct bp_extents extents;
};

// Zeroed memory describes no object.
struct bp_summary {
    uint32_t after, last; // it describes the objects after `after` and up to `last`
    struct bp_summary_ledger *ledgers;
    size_t count, cap;
};

// The object whose summary would describe `object`, which is at least 1.
static inline uint64_t bp_summary_carrier(uint32_t object)
{
    return ((uint64_t)object + BP_SUMMARY_OBJECTS - 1) / BP_SUMMARY_OBJECTS * BP_SUMMARY_OBJECTS + BP_UNCOMMITTED_MAX;
}
// Sorts the ledgers and encodes them. The caller owns the result, which is empty if the extents are not laid out as
// described above.
struct ox_buf bp_summary_encode(struct bp_summary *summary);
// Decodes the summary with which the bytes end. Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_summary_decode(struct ox_buf suffix, struct bp_summary *ret) OX_CHECKED;
// Frees the ledgers and their extents, and zeroes the summary.
void bp_summary_fini(struct bp_summary *summary);

#endif
