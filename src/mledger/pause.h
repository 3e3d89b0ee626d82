// pause.h - keeps new entries out of a log while something that must precede them is being stored.
#ifndef MLEDGER_PAUSE_H
#define MLEDGER_PAUSE_H

#include "mledger/mledger.h"

// While paused, appends wait in their order and reach no ledger. Those that a ledger has already are not affected.
// ox_mledger_stop_waiting ends the pause, and fails the log if an append is waiting.
void ox_mledger_pause_appends(struct ox_mledger *ml, bool is_paused);
// Likewise for all logs, also those that open later, during an outage of the metadata store. The logs stay as readable
// as they are: no idle handle closes, and no rollover gives up.
void ox_ml_pause_all(struct ox_ml_factory *f, bool is_paused);

#endif
