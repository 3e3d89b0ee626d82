// hosted.h - finds the topic that a record log belongs to.
//
// The logs of transaction coordinators and of pending acknowledgements are not topics. Each is owned by the owner of
// another topic, its host. A coordinator's name shows its host. The name a-b-c__transaction_pending_ack does not: it
// fits subscription b-c of topic a, and subscription c of topic a-b.
#ifndef MLEDGER_HOSTED_H
#define MLEDGER_HOSTED_H

#include "mledger/factory.h"
#include "mledger/format/hosted_name.h"
#include "mledger/format/record.h"

// Stored by 0.3.0 and earlier: a user's topic with the name of a record log. For a log with such a name, true if it is one.
bool ox_ml_record_is_topic(const struct ox_record *record);
// The log of the topic whose owner owns `log`, to be freed. That is `log` itself for a topic, and for a pending-ack log
// without a known host.
char *ox_ml_host_dup(const struct ox_ml_factory *f, const char *log);
// True if ox_ml_host_dup and ox_ml_owns need a recent ox_ml_host_find for this log.
bool ox_ml_host_needs_finding(const char *log);
// Reads a pending-ack log's host from its record. If Pulsar wrote that, the host is the first topic that has a fitting
// subscription. `log` is copied. Errors: NOT_FOUND (no such log), and those of the metadata store.
void ox_ml_host_find(struct ox_ml_factory *f, struct ox_op *op, const char *log);

// For this module: remembers a log's host, or with NULL forgets it.
void ml_host_note(struct ox_ml_factory *f, const char *log, const char *host);
// For this module: forgets all hosts.
void ml_hosts_fini(struct ox_ml_factory *f);

#endif
