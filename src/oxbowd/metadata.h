// metadata.h - opens the broker's metadata store, wherever it has moved, and connects move/metadata to the broker.
#ifndef OXBOWD_METADATA_H
#define OXBOWD_METADATA_H

#include "move/metadata/metadata.h"

struct oxbowd;

// Embedded in the broker, and zeroed.
struct oxbowd_metadata {
    struct ox_meta *store;         // the one in use, without the gate
    struct ox_meta_opener targets; // private: opens real servers
    char *configured_url;          // read-only: without a password; the broker frees it
};

// Reads the data directory's record, and opens the store. It sets b->meta, also after some errors, and b->mover unless
// the store cannot move. An error that is not an embedded store's own comes with a sentence in b->trouble.
void oxbowd_metadata_open(struct oxbowd *b, struct ox_op *op);
// Closes b->meta and the mover. Errors: those of ox_meta_close.
void oxbowd_metadata_close(struct oxbowd *b, struct ox_op *op);

#endif
