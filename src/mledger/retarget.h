// retarget.h - makes open logs follow a change that has given only some of them another target.
#ifndef MLEDGER_RETARGET_H
#define MLEDGER_RETARGET_H

#include "mledger/factory.h"

// As ox_ml_follow (places.h), but asks for the target only of logs whose names begin with `prefix`, of those in
// the trash, and of those for which `also`, unless it is NULL, returns true. If an earlier call has not looked at all
// its logs yet, all are asked.
void ox_ml_follow_some(struct ox_ml_factory *f, const char *prefix, bool (*also)(const char *log));

#endif
