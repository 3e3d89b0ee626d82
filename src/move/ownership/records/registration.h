// registration.h - what a live broker publishes about itself.
//
// The value is Pulsar's broker data. Its foreign "loadManagerClassName" keeps Pulsar from assigning bundles to Oxbow.
// The member "oxbow" holds {"channel":1,"nodeId":N,"draining":false,"storage":"..."}, the advertised listeners, and
// "kafkaInterBroker", "kafkaInterBrokerTls", "kafkaListeners" and "anyAddress".
// "zone" there is its brokerZone, if it has one.
// "metadataMove":1 there says that the broker takes part in a live move of the metadata.
// "knowsOrigins":true there is for release 0.6.0, which otherwise accepts no record batches from other clusters.
// A guest's has "guest" (the digest of its settings) and "startedAt" there. Its "startTimestamp" is 0, because Pulsar sends all lookups to the
// load manager of its newest broker, and it offers to serve no topics, so that Pulsar places none on it.
// "links" there is described in link_report.h. With "yielding":true, "draining" is true as well, and "drained"
// holds the operator's mark.
// A version that cannot share a cluster with this one must raise "channel".
#ifndef MOVE_OWNERSHIP_RECORDS_REGISTRATION_H
#define MOVE_OWNERSHIP_RECORDS_REGISTRATION_H

#include "base/encoding/json.h"
#include "move/ownership/ownership.h"

#define RECORD_JSON_FLAGS JSON_REAL_PRECISION(15) // for ox_json_encode, in every node that this module writes

// Like ox_json_text, but an empty string counts as missing.
const char *record_text(const json_t *object, const char *member);
// True if the text can be the name of a registration node.
bool broker_id_valid(const char *id);
// True if both ids are set and equal.
bool broker_id_equal(const char *a, const char *b);

// The registration of a broker that has just started. `guest` is a guest's digest, or NULL. The caller owns the result.
struct ox_buf registration_encode(const struct ox_broker_info *broker, const char *storage, uint64_t started_ms,
                                  const char *guest);
// The digest in the registration (may be NULL) of a broker that started as a guest. NULL for any other.
const char *registration_guest(const json_t *json);
// Reads a registration; the strings are borrowed from `id` and `json`. False for a broker that ignores the channel.
bool registration_decode(const char *id, const json_t *json, struct ox_broker_view *ret) OX_CHECKED;
// A copy of a valid registration with the draining mark set or cleared. The caller owns the result.
struct ox_buf registration_with_draining(const json_t *json, bool draining);
// Likewise with a link report (borrowed) and the yielding mark.
struct ox_buf registration_with_links(const json_t *json, json_t *report, bool yielding);

#endif
