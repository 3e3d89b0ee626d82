// checkpoint.h - state that a higher layer rebuilds from a log at each load, and that must follow the log's target.
//
// A rollover moves only the next entries. If the old place is dead, the state in memory is the only copy of what the
// earlier entries said. A log therefore counts as left behind (ox_ml_follow_left) until that state has a checkpoint
// from which a load needs no entry outside the target.
#ifndef MLEDGER_CHECKPOINT_H
#define MLEDGER_CHECKPOINT_H

#include "mledger/mledger.h"

struct ox_ml_checkpoints {
    // True if the log's state is in memory and its next load would read outside the target.
    bool (*is_due)(struct ox_ml_checkpoints *c, const struct ox_mledger *ml);
    // Begins `op` and writes the checkpoint. The log's appends go to its target by now. A failure is retried.
    void (*write)(struct ox_ml_checkpoints *c, struct ox_mledger *ml, struct ox_op *op);
    // Targets have changed. This is the time to save state whose log is not open in this process.
    void (*targets_changed)(struct ox_ml_checkpoints *c);
    // The last ledger of an opening log is outside the target and cannot be reached. True, with the position after the
    // log's last entry, if that is known from memory: the ledger is then sealed there without recovery.
    bool (*knows_end)(struct ox_ml_checkpoints *c, const char *log, struct ox_pos *ret_next);
    uint32_t pending; // public: jobs for logs that are not open here; they count as left behind too
};

// Attaches the higher layer, which is borrowed until it is replaced by NULL.
void ox_ml_set_checkpoints(struct ox_ml_factory *f, struct ox_ml_checkpoints *c);
// Call when `pending` has fallen.
void ox_ml_follow_announce(struct ox_ml_factory *f);
// Call when `is_due` may have become true for another reason than a change of the target or a rollover.
void ox_ml_checkpoint_check(struct ox_mledger *ml);
// True if the log has an entry after `after` in a ledger outside its target.
bool ox_ml_has_entries_elsewhere(const struct ox_mledger *ml, struct ox_pos after);

#endif
