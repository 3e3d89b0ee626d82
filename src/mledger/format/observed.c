// observed.c - what the position of a state log's snapshot says about the log.
#include "mledger/format/observed.h"

#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "mledger/format/gaps.h"
#include "mledger/format/record.h"

bool ox_snapshot_position_parse(const char *text, struct ox_pos *ret)
{
    size_t colon = strcspn(text, ":");
    OX_CLEANUP(ox_free_ptr)
    char *ledger = ox_strndup(text, colon);
    return text[colon] && ox_parse_i64(ledger, -1, INT64_MAX, &ret->ledger) == OX_OK &&
           ox_parse_i64(text + colon + 1, -1, OX_GAP_MESSAGES, &ret->entry) == OX_OK;
}

int64_t ox_record_entries_min(const struct ox_record *record, const struct ox_gaps *lost, int64_t ledger)
{
    const char *text = ox_record_find_property(record, OX_PROPERTY_STATE_LOG);
    struct ox_pos snapshot;
    if (!text || !ox_snapshot_position_parse(text, &snapshot) || snapshot.ledger != ledger)
        return 0;
    return ox_gaps_find(lost, snapshot) ? 0 : snapshot.entry + 1;
}
