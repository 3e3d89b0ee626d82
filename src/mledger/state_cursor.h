// state_cursor.h - a durable cursor that only stores its owner's state, in its position properties.
//
// It moves, is restored and is deleted with its log, like any cursor. Its position means nothing, so it has no backlog
// and holds back neither trimming, compaction nor the cache.
#ifndef MLEDGER_STATE_CURSOR_H
#define MLEDGER_STATE_CURSOR_H

#include "base/text.h"
#include "mledger/cursor.h"

#define OX_STATE_CURSOR_PREFIX "__oxbow_state."

// True for the name of such a cursor, or of its node.
static inline bool ox_cursor_is_state(const char *name)
{
    return *name == '_' && ox_starts_with(name, OX_STATE_CURSOR_PREFIX);
}

// Replaces the state with a copy of `properties`. `ack` is as for ox_cursor_mark_delete. After damage, a load may find an
// earlier state, but none from before the last one that was stored with `rewinds`.
void ox_cursor_store_state(struct ox_cursor *c, struct ox_cursor_ack *ack, const struct ox_kv *properties, bool rewinds);

#endif
