// handlers.h - the requests for offsets.
#ifndef KAFKA_GROUPS_OFFSETS_HANDLERS_H
#define KAFKA_GROUPS_OFFSETS_HANDLERS_H

#include "kafka/server/request.h"

#define OFFSETS_TOPIC_ID_VERSION 10 // of OffsetCommit and OffsetFetch

// OffsetCommit.
void groups_handle_offset_commit(struct ox_kafka_request *r);
// TxnOffsetCommit.
void groups_handle_txn_offset_commit(struct ox_kafka_request *r);
// OffsetFetch.
void groups_handle_offset_fetch(struct ox_kafka_request *r);
// OffsetDelete.
void groups_handle_offset_delete(struct ox_kafka_request *r);

#endif
