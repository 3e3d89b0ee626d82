// extension.h - how a higher module adds a second kind of log to the broker's topics.
//
// A program must set the extension even if it serves none of that module's clients: the stored topics may hold its
// entries, and only the extension keeps their offsets and applies their retention.
#ifndef BROKER_CORE_EXTENSION_H
#define BROKER_CORE_EXTENSION_H

#include "broker/format/entry.h"
#include "broker/model/topic_name.h"

struct ox_op;
struct ox_shard;
struct ox_topic;

// No member may be NULL.
struct ox_log_extension {
    const struct ox_entry_format *format; // of its entries
    void (*init)(struct ox_shard *sh);    // from ox_shard_init: registers its topic hooks (hooks.h)
    void (*fini)(struct ox_shard *sh);    // from ox_shard_fini
    // The preload has found a topic that is not loaded and whose log has an observer. The name is borrowed.
    void (*load_later)(struct ox_shard *sh, const struct ox_topic_name *name);
    // Prepares an open topic, which the caller pins, for `adopt_batch`. Errors: TOPIC_FENCED, those of reading its log.
    void (*expect_batches)(struct ox_topic *t, struct ox_op *op);
    // Turns a replicator's message that carries a record batch into the body of the topic's next append, which starts
    // with the message's metadata as its origin. The caller owns the body. It is empty if the batch is invalid.
    struct ox_buf (*adopt_batch)(struct ox_topic *t, const struct ox_entry_view *message);
};

#endif
