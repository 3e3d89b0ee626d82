// marker.h - the entries by which clusters exchange the positions of replicated subscriptions.
//
// A marker is an entry with `marker_type` in its metadata. Its payload is a message of spec/proto/markers.proto. Readers
// skip unknown fields, so a later version may add optional ones.
#ifndef WIRE_MARKER_H
#define WIRE_MARKER_H

#include "base/pos.h"
#include "proto/markers.pb-c.h"
#include "wire/proto.h"

// The numbers are those of the protocol.
enum ox_marker_type { OX_MARKER_REQUEST = 10, OX_MARKER_RESPONSE, OX_MARKER_SNAPSHOT, OX_MARKER_UPDATE };

// A decoded marker. It owns what it points to, and must not be moved.
struct ox_marker { // NOLINT(bugprone-tagged-union-member-count): `message` is any of the four
    enum ox_marker_type type;
    const char *from; // the cluster that has replicated it here, or NULL for a local one
    union {
        ProtobufCMessage *message;
        Markerpb__Request *request;
        Markerpb__Response *response;
        Markerpb__Snapshot *snapshot;
        Markerpb__Update *update;
    };
    struct ox_arena arena; // private
};

// Decodes an entry, with or without broker entry metadata. False if it is not a well-formed marker of these types.
// Call ox_marker_fini in either case.
bool ox_marker_decode(struct ox_marker *marker, struct ox_buf entry);
// Frees a marker, which may also be zeroed.
void ox_marker_fini(struct ox_marker *marker);
// Builds the entry for one of the four messages. `only_to` is the one cluster that gets it, or NULL for all. The caller
// owns the reference.
struct ox_buf ox_marker_encode(const ProtobufCMessage *message, const char *only_to, uint64_t now_ms);

// Converts a position from its form in a marker.
static inline struct ox_pos ox_marker_pos(const Markerpb__Position *position)
{
    return (struct ox_pos){position->ledger, position->entry};
}
// The reverse.
Markerpb__Position ox_marker_position(struct ox_pos pos);

#endif
