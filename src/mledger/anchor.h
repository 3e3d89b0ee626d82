// anchor.h - the Kafka offset at which a ledger begins, where a loss keeps a restore from counting up to it.
//
// An anchor is "ledger:offset" in decimal, with a logical id. The log's property holds its newest anchor. A restore adds
// those that it finds, in ascending order and separated by commas. Stored by 0.4.0 and earlier: no anchors.
#ifndef MLEDGER_ANCHOR_H
#define MLEDGER_ANCHOR_H

#include "mledger/format/record.h"

// After setting it, call ox_ml_observer_ready, which updates the open ledger's custom metadata.
#define OX_PROPERTY_ANCHORS "oxbow.anchors"
// The newest anchor, beside the link of the open ledger and of later ones. A storage move would drop an unknown "oxbow/" key.
#define OX_ANCHOR_KEY "kafka/anchor"

// Zeroed memory is no anchor.
struct ox_anchor {
    int64_t ledger, offset;
};

// The last anchor in a list, which may be NULL, whose ledger id is at most `upto`. Skips malformed ones.
struct ox_anchor ox_anchor_find(const char *list, int64_t upto);
// Its text, to be freed.
char *ox_anchor_text(struct ox_anchor a);
// The newest anchor in a record.
struct ox_anchor ox_record_anchor(const struct ox_record *r);
// Adds an anchor if it is newer than that.
void ox_record_add_anchor(struct ox_record *r, struct ox_anchor a);

#endif
