// deliveries.h - the delivery state of a subscription that exists only in memory, saved for a change of owner.
//
// Acknowledgements are in the cursor. Losing what is saved here only causes redeliveries or resets their counts.
#ifndef BROKER_SUBSCRIPTION_DELIVERIES_H
#define BROKER_SUBSCRIPTION_DELIVERIES_H

#include "broker/subscription/subscription.h"

// An unacknowledged entry of a Shared or Key_Shared subscription.
struct ox_delivered {
    struct ox_pos pos;
    void *holder; // the struct ox_consumer that has it, or NULL; the caller may replace it
    uint32_t messages, hash, redeliveries;
};

// Zeroed memory is empty.
struct ox_deliveries {
    struct ox_delivered *entries; // by position
    size_t count, capacity;
};

// Saves the entries that are with a consumer or have a redelivery count into `ret`, which must be empty.
void ox_deliveries_save(const struct ox_subscription *s, struct ox_deliveries *ret);
// Appends an entry.
void ox_deliveries_add(struct ox_deliveries *d, struct ox_delivered entry);
// The entry at a position, or NULL.
struct ox_delivered *ox_deliveries_find(const struct ox_deliveries *d, struct ox_pos pos);
// Frees the entries.
void ox_deliveries_fini(struct ox_deliveries *d);

// Gives a reloaded subscription the redelivery count of an entry. Calls must come in rising order of position; others
// are ignored, as are those beyond OX_PENDING_ENTRIES_MAX.
void ox_subscription_inherit(struct ox_subscription *s, struct ox_pos pos, uint32_t redeliveries);
// Forgets the inherited counts.
void ox_subscription_disinherit(struct ox_subscription *s);

// How far a consumer has come.
struct ox_consumer_progress {
    int64_t permits;
    uint64_t epoch;
    struct ox_pos last_sent;
};
// For a consumer that was attached again without its client noticing: it continues where it was.
void ox_consumer_restore(struct ox_consumer *c, const struct ox_consumer_progress *progress);
// Likewise: its client still has this entry. No effect once the subscription has delivered anything.
void ox_consumer_restore_entry(struct ox_consumer *c, const struct ox_delivered *entry);

#endif
