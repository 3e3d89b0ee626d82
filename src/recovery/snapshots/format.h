// format.h - the objects of a snapshot. No I/O, so a job may call all but snapshot_key_load.
//
// A *part* is a zstd frame of records. Numbers are big endian:
//
//     a node as in metastore/view.h, without its credentials
//     4  bytes of the text that follows: a line for each credential that is left out
//     4  bytes of what follows: the whole value under AES-256-GCM, and the tag; 0 without a key or without a credential
//
// The cipher's key is the HMAC-SHA-256 of "seal NAME" under the operator's key, so no two snapshots share one. The nonce
// is the part's index in 4 bytes and the record's in 8. The *manifest* is:
//
//      0  32  SHA-256 of all that follows
//     32  32  HMAC-SHA-256 of the JSON under the HMAC of "sign " with the operator's key; zeros without a key
//     64      {"format": 1, "name", "instance", "cluster", "storageRoot", "storage", "uri", "keyed", "recordsChanges",
//              "parts": [{"bytes": before compression, "sha256": in base64}, ...]}
//
// A change of meaning needs a new "format", which earlier releases refuse. The first 64 bytes stay as they are.
#ifndef OX_RECOVERY_SNAPSHOTS_FORMAT_H
#define OX_RECOVERY_SNAPSHOTS_FORMAT_H

#include "recovery/snapshots/exposure.h"

#define SNAPSHOT_KEY_BYTES 32u
#define SNAPSHOT_OBJECT_BYTES_MAX ((size_t)64 << 20) // also of a part before compression

// Zeroed memory is no key.
struct snapshot_key {
    bool is_set;
    uint8_t bytes[SNAPSHOT_KEY_BYTES]; // the SHA-256 of the operator's secret
};
// Reads the secret from a file, without a byte order mark and the white space around it. An empty path gives no key. It
// blocks. False if the file cannot be used; `why` then gets a sentence.
bool snapshot_key_load(struct snapshot_key *ret, const char *path, struct ox_str *why) OX_CHECKED;

// What parts are encoded and decoded with. The pointers are borrowed.
struct snapshot_codec {
    const char *name; // of the snapshot
    const struct snapshot_key *key;
    const char *storage_root;
};

// Turns pages of a view into the next part, and adds that to the manifest's array. The caller owns *ret.
// Errors: TOO_BIG.
enum ox_err snapshot_part_encode(const struct snapshot_codec *codec, struct ox_buf pages, json_t *parts,
                                 struct ox_buf *ret) OX_CHECKED;
// Gets each node, whose value has its credentials if `omitted` is empty. The arguments are borrowed.
typedef void (*snapshot_node_fn)(void *ctx, const struct ox_view_node *node, struct ox_buf omitted);
// Checks a part against the manifest's array, and passes its nodes on. Errors: CORRUPT.
enum ox_err snapshot_part_decode(const struct snapshot_codec *codec, struct ox_buf stored, const json_t *parts,
                                 size_t index, snapshot_node_fn take, void *ctx) OX_CHECKED;

// Adds "format", "name" and "keyed" to a manifest, and encodes it. The caller owns the result.
struct ox_buf snapshot_manifest_encode(const struct snapshot_codec *codec, json_t *manifest);
// The caller owns *ret. Errors: CORRUPT (also if it is another snapshot's), UNSUPPORTED (a newer format), ACCESS (the
// codec has a key, which does not authenticate it).
enum ox_err snapshot_manifest_decode(const struct snapshot_codec *codec, struct ox_buf stored, json_t **ret) OX_CHECKED;

#endif
