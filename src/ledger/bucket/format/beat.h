// beat.h - a beat: one of the objects by which a process shows that it is alive.
//
// Its key is h/<process>-<sequence>, with 16 hexadecimal digits each. It is an envelope (codec.h) "OXH":
//
//   field    contents
//   number   flags: 1 for `ended`, 2 for `incomplete`, 4 for `restoring`, 8 for `notes_touches`; others are ignored
//   number   term
//   number   takeover
//   number   directory
//   string   broker
//   string   address
//
// A reader ignores further fields, so a later release can append some.
#ifndef LEDGER_BUCKET_FORMAT_BEAT_H
#define LEDGER_BUCKET_FORMAT_BEAT_H

#include "ledger/bucket/format/object.h"

#define BP_BEATS_PREFIX "h/"

struct bp_beat {
    bool ended;         // the process has given up its lease for good
    bool incomplete;    // a process without heartbeats may use the bucket too
    bool restoring;     // the process will never serve
    bool notes_touches; // the process stores the notes of core/touch.h. Stored by 0.4.0: false
    uint64_t term;      // rises when a process begins without a live peer, which outdates all earlier beats
    uint64_t takeover;  // the last one that the process knows, or is about to store
    uint64_t directory; // equal only for processes that cannot run at the same time; 0: unknown
    char *broker;
    char *address; // of the metadata: HOST,HOST/NAME
};

// Writes the key of a beat.
void bp_beat_key(char key[BP_KEY_BYTES], uint64_t process, uint64_t sequence);
// False unless bp_beat_key writes exactly this key.
bool bp_beat_key_parse(const char *key, uint64_t *ret_process, uint64_t *ret_sequence) OX_CHECKED;
// The caller owns the result.
struct ox_buf bp_beat_encode(const struct bp_beat *beat);
// Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_beat_decode(struct ox_buf bytes, struct bp_beat *ret) OX_CHECKED;
// Frees the strings, and zeroes the beat.
void bp_beat_fini(struct bp_beat *beat);
// True if two addresses have the same name and a host in common.
bool bp_addresses_match(const char *a, const char *b);

#endif
