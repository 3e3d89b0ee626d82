// request.h - requests to a mirror's coordinator or to a partition's leader, on this broker or another.
//
// Both the request and its result are {"verb", "record": a MirrorRecord in base64, "status"}, sent by broker/core/peer.h.
#ifndef KAFKA_MIRROR_STATE_REQUEST_H
#define KAFKA_MIRROR_STATE_REQUEST_H

#include "broker/core/peer.h"
#include "kafka/mirror/state/table.h"

#define REQUEST_ROWS_MAX 500u // fit into the body of an HTTP request

// The numbers are sent. The coordinator answers once everything that it shows is durable.
enum request_verb {
    REQUEST_REPORT,    // table_report for each row
    REQUEST_LIST,      // table_list, and the mirror's status
    REQUEST_OVERWRITE, // table_overwrite for the only row
    // To the leader of the only row: its own row, if it copies the partition in that run, or else the row that
    // was sent. Either has the current log end offset, and tells whether a transaction is open.
    REQUEST_END,
    REQUEST_SYNC, // as REQUEST_LIST, after a sync of the groups that begins now. It also fails with TIMEOUT
};

// Zero it before its first use. Errors: those of the verb, of ox_peer_call_service and of loading the topic.
struct mirror_request {
    struct ox_op op;
    struct oxk_mirror_record *reply; // result: lives until the next request or mirror_request_fini
    struct ox_mirror_status status;  // result of REQUEST_LIST: likewise

    struct ox_peer_call call; // private
    struct ox_arena arena;    // private
};
// Starts a request. The record is borrowed for the call.
void mirror_request(struct ox_mirrors *m, struct mirror_request *r, enum request_verb verb,
                    const struct oxk_mirror_record *record);
// The listed row of a partition in the topic's run, or else one with the defaults, whose run is 0.
const struct oxk_mirror_record_row *mirror_request_get(const struct mirror_request *r, const struct planned_topic *t,
                                                       int32_t partition);
// Replaces a listed row by a copy of a later one of the same partition.
void mirror_request_replace(struct mirror_request *r, struct oxk_mirror_record_row *row,
                            const struct oxk_mirror_record_row *later);
// Frees the result.
void mirror_request_fini(struct mirror_request *r);
// Serves the requests. Its context is the struct ox_mirrors.
extern const struct ox_peer_service mirror_request_service;

#endif
