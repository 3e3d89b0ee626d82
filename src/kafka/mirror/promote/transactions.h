// transactions.h - the transactional ids that a promotion takes over, as the source describes them.
#ifndef KAFKA_MIRROR_PROMOTE_TRANSACTIONS_H
#define KAFKA_MIRROR_PROMOTE_TRANSACTIONS_H

#include "kafka/mirror/source/source.h"
#include "kafka/mirror/state/homes.h"

// Zero it before its first use.
struct source_transactions {
    struct ox_op op;
    struct oxk_describe_transactions_response all; // result: sorted by id
    char *text;                                    // result: `all` in version 0 and base64, or NULL if it has no ids
    char *open_text;                               // result: likewise, of the ids whose transaction has not ended
    bool ending;                                   // result: markers are still being written, so read again
    char why[512];                                 // result: a sentence for the user, after an error
    struct ox_arena arena;                         // private
};

enum id_choice {
    IDS_RELAYED,   // all whose first matching pattern has not been promoted
    IDS_PROMOTING, // those of them whose pattern is being promoted
    IDS_OPEN,      // those of the latter whose transaction has not ended
};
// Reads some ids. The inputs are borrowed until done.
// Errors: those of ox_source_call, DISCONNECTED (a coordinator of the source is unavailable).
void transactions_read(struct source_transactions *t, struct ox_source *source, const struct homes *homes,
                       enum id_choice choice);
// The text form of ids, which the caller frees.
char *transactions_encode(const struct oxk_describe_transactions_response *all);
// Fills in `all` from a `text`, which may be NULL. False if it is malformed.
bool transactions_decode(struct source_transactions *t, const char *text);
// True if two readings agree on the transactions that have not ended.
bool transactions_equal(const struct source_transactions *a, const struct source_transactions *b);
// How many open transactions have the partition: of this producer, or of any for -1.
int32_t transactions_count_open(const struct source_transactions *t, const char *topic, int32_t partition,
                                int64_t producer_id);
// Frees the results.
void transactions_fini(struct source_transactions *t);

// True if its transaction is open.
bool transaction_is_ongoing(const struct oxk_describe_transactions_response_transaction *t);
// A topic of its open transaction that is not among the names of these notes, or NULL.
const char *transaction_find_outsider(const struct oxk_describe_transactions_response_transaction *t,
                                      const struct ox_map *topics);

#endif
