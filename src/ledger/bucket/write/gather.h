// gather.h - decides whether the next row waits for the clients that the last row has answered.
//
// A Java producer keeps five batches in flight. If a row starts with the first that arrives, the other four need a
// second commit, and the two groups take turns for ever. So after a row with 1 append, while 4 are waiting, the next
// row waits for 1 more. That pays only if clients answer in a part of a commit's time. A wait is therefore short, and
// after one that was in vain, more and more rows go without.
#ifndef LEDGER_BUCKET_WRITE_GATHER_H
#define LEDGER_BUCKET_WRITE_GATHER_H

#include <stdbool.h>
#include <stdint.h>

// Private. Zeroed memory waits for nothing.
struct bp_gather {
    uint64_t until_ns;
    uint32_t expected;       // appends that have yet to arrive
    uint32_t penalty, skips; // rows that do not wait after a wait in vain, and how many of them are left
    bool has_waited;         // the next row
};

// A row has acknowledged so many appends, and its commit took so long.
void bp_gather_answered(struct bp_gather *g, uint32_t appends, uint64_t took_ns, uint64_t now_ns);
// An append has arrived.
void bp_gather_arrived(struct bp_gather *g);
// For how long a row that could start now with so many bytes should wait. Ask again after each arrival.
uint64_t bp_gather_wait_ns(struct bp_gather *g, uint64_t bytes, uint64_t now_ns);

#endif
