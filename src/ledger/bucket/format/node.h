// node.h - the place's nodes in the metadata store, all below /oxbow/buckets/<identity>.
//
//   path                          value
//   (the root itself)             empty; it shows that the bucket belongs to this metadata
//   ids                           an envelope (codec.h) "OXG": the highest id given out, and a random number
//   ledgers/<high>/<low>          an envelope "OXL"; the id's 19 decimal digits are split into 15 and 4
//   ledgers/<high>/<low>/<nonce>  empty; it exists exactly as long as its ledger, and every write of that checks it
//   journals/<journal>            an envelope "OXJ"; never deleted, so that its absence is always damage
//   pending/<journal>             it exists until the journal is sealed and wholly repacked; empty, or after a
//                                 restore "HEAD TRIMMED" as the backup had them, in decimal; TRIMMED is optional
//   owed/<note>                   empty; a note of key.h that may not be stored yet, with "." for each "/"
//   roll-call                     the term, and "?" while a start waits for an answer (core/heartbeat.h)
//   starts/<mark>-<random>        empty; that claim (core/lease.h) was made for this metadata
//   takeovers/<number>            empty; that takeover (core/lease.h) was made for this metadata
//   writers/<journal>             empty and ephemeral; it exists while the journal's writer is at work. Its version
//                                 is the fence of the journal's rows
//
// While a prefix is getting its identity, /oxbow/buckets/claims/<CRC-32C of the URI> holds that object's bytes.
//
// The bodies hold the members of the structs below in their order. last_entry is stored plus 1. A list is its count and
// its items. An extent is stored relative to the one before it in the list:
//
//   its first entry id, less the end of the previous extent
//   the number of entries, and the bytes of their records
//   0 if it continues in the same object; otherwise its offset plus 1, then its object less the previous one, modulo 2^32
//
// A journal's node has version 2, unless `rows` is BP_ROWS_NONE. Version 1 lacks that
// member and the following ones.
#ifndef LEDGER_BUCKET_FORMAT_NODE_H
#define LEDGER_BUCKET_FORMAT_NODE_H

#include "ledger/bucket/format/object.h"

#define BP_ROOT "/oxbow/buckets"
#define BP_UNCOMMITTED_MAX 8u // journal objects that a writer may upload beyond its head
#define BP_GROUP_IDS 10000    // ledgers below one parent

// The `cut` of a ledger that is not FENCED, once a rebuild has found entries of it that the backup did not know.
#define BP_CUT_GROWN UINT32_MAX

// A ledger only moves down this list. The values are stored.
enum bp_state {
    BP_OPEN,     // its writer may append
    BP_FENCED,   // the cut is set, and a recovery is looking for the end
    BP_CLOSED,   // the end is final
    BP_DELETING, // it no longer exists for callers, and its chunks are being deleted
};

// A ledger's node. Zeroed memory may be given to bp_node_fini.
struct bp_node {
    enum bp_state state;
    uint64_t nonce;
    uint64_t journal;   // that its writer appends to; 0 for a bulk ledger, whose writer uploads chunks
    uint32_t after;     // it has no entry in the journal objects up to this one
    uint32_t cut;       // while it is FENCED: its entries in journal objects after this one are void
    int64_t last_entry; // -1 until it is CLOSED
    uint64_t length;    // 0 until it is CLOSED
    struct ox_kv custom;
    // The blocks of its chunks. A chunk begins with each block at offset 0. A gap holds entries that were given up.
    struct bp_extents packed;
    // Once it is CLOSED: the entries after `packed`, which are still in journal objects.
    struct bp_extents tail;
};

// Whether a journal has acknowledged entries outside its ordinary objects. The values are stored.
enum bp_rows {
    BP_ROWS_NONE,     // it has none
    BP_ROWS_OPEN,     // not sealed; rows may hold entries of the objects after the head
    BP_ROWS_STRANDED, // the same, but its writer can no longer commit; a rescue of the rows will seal it
    BP_ROWS_RESCUED,  // sealed; the head is a rescue object, and the BP_UNCOMMITTED_MAX objects before it are void
};

// A journal's node. Zeroed memory is a new journal. Sequence numbers begin at 1.
struct bp_journal_node {
    uint32_t head;    // the objects up to this one are committed
    uint32_t trimmed; // the objects up to this one are no longer needed
    bool sealed;      // the head is final
    uint64_t *fenced; // the nonces of ledgers that were fenced since the writer's last commit
    size_t fenced_count, fenced_cap;
    uint32_t *lost; // objects without a readable footer that the operator has given up
    size_t lost_count, lost_cap;
    enum bp_rows rows;
    uint32_t table_id;  // that has its rows (metastore/rows.h)
    uint32_t row_count; // if its writer has stranded it: at least so many rows follow the head
};

// The caller owns the result.
struct ox_buf bp_node_encode(const struct bp_node *node);
// Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_node_decode(struct ox_buf value, struct bp_node *ret) OX_CHECKED;
// Frees the lists and zeroes the node.
void bp_node_fini(struct bp_node *node);
// The id of the entry after the last one in its chunks and its tail.
int64_t bp_node_end(const struct bp_node *node);
// The bytes of the entries in its chunks and its tail.
uint64_t bp_node_length(const struct bp_node *node);
// Removes the extents of the tail that its chunks cover.
void bp_node_trim_tail(struct bp_node *node);
// True if the node lists the chunk that has this first entry and this attempt.
bool bp_node_has_chunk(const struct bp_node *node, int64_t first, uint32_t attempt);
// Writes the key of the chunk that holds node->packed.items[block].
void bp_node_chunk_key(char key[BP_KEY_BYTES], const struct bp_node *node, int64_t id, size_t block);

// The caller owns the result.
struct ox_buf bp_journal_node_encode(const struct bp_journal_node *node);
// Errors: CORRUPT (also for no bytes), UNSUPPORTED.
enum ox_err bp_journal_node_decode(struct ox_buf value, struct bp_journal_node *ret) OX_CHECKED;
// Frees the lists and zeroes the node.
void bp_journal_node_fini(struct bp_journal_node *node);
// True if the operator has given this object up.
bool bp_journal_node_is_lost(const struct bp_journal_node *node, uint32_t sequence);
// True unless the journal is sealed or stranded.
bool bp_journal_node_takes_commits(const struct bp_journal_node *node);
// True if rows may hold acknowledged entries that the objects up to the head lack.
bool bp_journal_node_needs_rows(const struct bp_journal_node *node);
// True for the sequence numbers that a rescue has skipped. The journal's writer may have stored such objects.
bool bp_journal_node_is_skipped(const struct bp_journal_node *node, uint32_t sequence);
// The sequence number of the rescue object for the rows after `head`. No writer can have used it.
static inline uint32_t bp_rescue_sequence(uint32_t head)
{
    return head + BP_UNCOMMITTED_MAX + 1;
}

// The value of the id generator. `token` makes it differ from what another broker writes. The caller owns the result.
struct ox_buf bp_ids_encode(int64_t highest, uint64_t token);
// Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_ids_decode(struct ox_buf value, int64_t *ret_highest) OX_CHECKED;

#endif
