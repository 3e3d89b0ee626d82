// chunks.h - joins the chunks of large messages. A producer compresses the whole message and then cuts it (PIP-37).
#ifndef OXBOWCTL_MESSAGES_CHUNKS_H
#define OXBOWCTL_MESSAGES_CHUNKS_H

#include "base/list.h"
#include "base/str.h"
#include "client/client.h"

// The unfinished messages of one partition. Chunks of several messages may be interleaved.
struct ctl_chunks {
    struct ox_list messages; // read-only; the owner initialises it
    size_t bytes;            // private
};

// One message and the entries that it came in.
struct ctl_chunked {
    struct ox_message_id *ids; // read-only
    size_t id_count;           // read-only
    size_t id_cap;             // private
    struct ox_buf payload;     // read-only: decompressed, once the message is complete
    // private
    struct ox_link link;
    struct ox_str uuid, joined;
    int32_t next_chunk;
};

// Adds a chunk. *ret is the message if this chunk completes it, and otherwise NULL; give it to ctl_chunked_free.
// Errors, after which the message is forgotten: NOT_FOUND (its last chunk has come, but an earlier one has not),
// TOO_BIG (unfinished messages exceed OX_CLIENT_PLAIN_BYTES_MAX), and those of ox_decompress.
enum ox_err ctl_chunks_add(struct ctl_chunks *c, const struct ox_received *chunk, struct ctl_chunked **ret) OX_CHECKED;

// Frees a complete message.
void ctl_chunked_free(struct ctl_chunked *m);

// Frees the unfinished messages.
void ctl_chunks_fini(struct ctl_chunks *c);

#endif
