// remote_id.h - asks whether an Oxbow cluster's Kafka topic has the same id as the one here.
//
// Only a mirror gives two topics one id. Such a remote is the mirror's source, or has another copy of that source. This
// recognises a source that has not told the mirror its name.
#ifndef REPLICATION_REMOTE_ID_H
#define REPLICATION_REMOTE_ID_H

#include "client/http/call.h"
#include "replication/remote.h"

enum remote_id_match {
    REMOTE_ID_UNKNOWN, // such as when the remote's record has no REST address, or the remote refuses the question
    REMOTE_ID_SAME,
    REMOTE_ID_OTHER,
};

// Zero it.
// Errors: BUSY (the remote answered 5xx), those of the call and of the metadata store.
struct remote_id {
    struct ox_op op;
    enum remote_id_match match; // result

    struct remote *remote;            // private
    const struct ox_topic_name *name; // private
    struct ox_seq seq;                // private
    struct ox_meta_get node;          // private
    struct ox_http_call call;         // private
};
// Starts the operation, which can be canceled. The remote and the partition's name are borrowed until it is done.
void remote_id_compare(struct remote *remote, struct remote_id *op, const struct ox_topic_name *name);

#endif
