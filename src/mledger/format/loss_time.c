// loss_time.c - the time of a log's latest loss.
#include "mledger/format/loss_time.h"

#include "mledger/format/chain.h"

int64_t ox_record_loss_ms(const struct ox_record *record)
{
    return OX_MAX(ox_record_get_number(record, OX_PROPERTY_LOST_UNTIL), 0);
}

void ox_record_date_loss(struct ox_record *record, struct ox_gap gap, uint64_t now_ms)
{
    size_t at = ox_record_at(record, gap.ledger);
    bool is_counted = at < ox_record_count(record) && gap.last != OX_GAP_UNCOUNTED;
    uint64_t closed_ms = is_counted ? ox_record_get(record, at).closed_ms : 0;
    int64_t until_ms = (int64_t)(closed_ms ? closed_ms : now_ms);
    ox_record_set_number(record, OX_PROPERTY_LOST_UNTIL, OX_MAX(until_ms, ox_record_loss_ms(record)));
}
