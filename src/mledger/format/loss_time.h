// loss_time.h - until when a log's lost entries can have been written. A transaction that began earlier must not commit.
//
// The log's property oxbow.lost-until holds that time, in decimal ms since 1970.
#ifndef MLEDGER_FORMAT_LOSS_TIME_H
#define MLEDGER_FORMAT_LOSS_TIME_H

#include "mledger/format/gaps.h"

// An empty node that a running broker writes before it raises the time of any log, so that others can watch it. The
// lost entries are older than that write, so only a transaction that is open by then can have records among them.
#define OX_LOSS_SIGNAL_PATH "/oxbow/lost"

// The time, or 0 if no loss has one.
int64_t ox_record_loss_ms(const struct ox_record *record);
// Raises the time for a new gap: to the close of its ledger if the record shows that, and otherwise to `now_ms`.
void ox_record_date_loss(struct ox_record *record, struct ox_gap gap, uint64_t now_ms);

#endif
