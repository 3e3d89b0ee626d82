// side.h - side objects, which the broker keeps in a bucket beside its ledgers.
#ifndef LEDGER_SIDE_H
#define LEDGER_SIDE_H

#include "ledger/place.h"

#define OX_SIDE_SNAPSHOTS_PREFIX "s/"

enum ox_side_area {
    OX_SIDE_SMALL,     // below "a/": small objects that a client may be waiting for
    OX_SIDE_SNAPSHOTS, // up to 64 MiB each. A put needs the lease, so a broker that a restore has locked out stores none
};
enum ox_side_verb { OX_SIDE_PUT, OX_SIDE_GET, OX_SIDE_LIST, OX_SIDE_DELETE };

// Zero it and set the inputs. Errors: PLACE_CHANGED, NOT_FOUND (get), and those of the bucket, at once while it is down.
struct ox_side_call {
    struct ox_op op;
    enum ox_side_area area; // in
    enum ox_side_verb verb; // in
    char name[64];          // in, for a put or get: of [0-9a-z/-]
    struct ox_buf data;     // in for a put, result of a get; the caller's
    // The caller's. A list adds each name, with the time of its last put in ms by the bucket's clock, a space and its
    // size. A delete deletes these names.
    struct ox_kv names;
};

// Starts a call in a bucket. It does not count as `busy`.
static inline void ox_place_side(struct ox_place *p, struct ox_side_call *call)
{
    ox_op_begin(&call->op);
    p->body->side(p, call);
}

#endif
