// restore_hold.h - the subscription that `oxbowd --restore-metadata` gives to each topic that has gained messages.
//
// Such a topic has the policies and configs of the backup, which may delete more than the lost ones did. The cursor
// keeps the ledgers. Retention, expiry and quotas must also wait until the operator has deleted the subscription.
#ifndef BROKER_CORE_RESTORE_HOLD_H
#define BROKER_CORE_RESTORE_HOLD_H

#include "broker/core/topic.h"
#include "mledger/cursor.h"

#define RESTORE_SUBSCRIPTION "oxbow-restore"

// True while the topic has that subscription. Code that deletes asks deletion/limit.h instead.
static inline bool topic_has_restore_hold(const struct ox_topic *t)
{
    return t->ml && ox_cursor_find(t->ml, RESTORE_SUBSCRIPTION);
}

#endif
