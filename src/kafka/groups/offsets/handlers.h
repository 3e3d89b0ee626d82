// handlers.h - the requests for offsets.
#ifndef KAFKA_GROUPS_OFFSETS_HANDLERS_H
#define KAFKA_GROUPS_OFFSETS_HANDLERS_H

#include "kafka/groups/model/call.h"
#include "kafka/groups/model/offsets.h"
#include "kafka/server/request.h"

#define OFFSETS_TOPIC_ID_VERSION 10 // of OffsetCommit and OffsetFetch
#define TXN_TOPIC_ID_VERSION 6      // of TxnOffsetCommit

// What group_call.out points to in an OffsetCommit or a TxnOffsetCommit.
struct offset_commits {
    struct oxk_offsets_record *records; // one for each topic of the request, with the partitions that passed their checks
    size_t n_records;
    int16_t **error_codes; // of those partitions, in the response
    size_t n_error_codes;
};

// offset_topic_find for a pass over a commit's topics. `previous` is the result for the one before, or NULL. A client
// mostly repeats its order, which spares the search and its cache misses.
const struct offset_topic *commit_find_topic(const struct group *g, const struct offset_topic *previous, const char *name);
// True if an OffsetCommit or a TxnOffsetCommit of this version gives its topics by id.
bool commit_has_topic_ids(const struct ox_kafka_api *api, int16_t version);
// True if it has the errors of the consumer protocol, for which earlier versions have ILLEGAL_GENERATION.
bool commit_has_member_epochs(const struct ox_kafka_api *api, int16_t version);
// OffsetCommit.
void groups_handle_offset_commit(struct ox_kafka_request *r);
// TxnOffsetCommit.
void groups_handle_txn_offset_commit(struct ox_kafka_request *r);
// OffsetFetch.
void groups_handle_offset_fetch(struct ox_kafka_request *r);
// For an OffsetFetch that is relayed: the answer for a partition, whose offsets `p` may be NULL.
struct oxk_offset_fetch_response_group_partition fetch_partition(struct group_call *c, struct offset_partition *p,
                                                                 int32_t index);
// Likewise: adds all offsets of a topic to the response, if the client may see them.
void fetch_whole_topic(struct group_call *c, const struct offset_topic *topic);
// OffsetDelete.
void groups_handle_offset_delete(struct ox_kafka_request *r);
// change_admit for the partitions to which the call's response to an OffsetDelete gives no error.
enum ox_kafka_error delete_admit(struct ox_kafka_task *t, struct group_call *c);
// Deletes the offsets of those partitions.
void delete_offsets(struct group_table *table, const struct group_call *c);

#endif
