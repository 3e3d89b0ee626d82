// rows.h - a table beside the nodes, in which a bucket's writer keeps entries until their journal object is stored.
//
// A row is as durable as a write of a node. Rows have no versions or watches, and their calls are not ordered with those
// on nodes. docs/design/0057-fast-writes.md explains how they are used.
#ifndef METASTORE_ROWS_H
#define METASTORE_ROWS_H

#include "metastore/metastore.h"

#define OX_ROW_BYTES_MAX (2u << 20)
// OX_ROWS_LAST of this journal gives the table's id, which changes when anything but a trim empties the table.
#define OX_ROWS_TABLE_ID 0u

enum ox_rows_kind {
    // Stores a row if the node `fence` has the version `fence_version`. Once a change or the deletion of that node is
    // visible, every row that passed the check is visible too. Errors: BAD_VERSION and NOT_FOUND (of the fence; nothing
    // was stored). After any other error the row may be stored all the same. An append is never repeated.
    OX_ROWS_APPEND,
    OX_ROWS_READ, // returns all the journal's rows whose object is above `object`, ordered by object and number
    OX_ROWS_LAST, // sets `object` to the highest of the journal's rows, or to 0
    OX_ROWS_TRIM, // deletes the journal's rows whose object is at most `object`
};

// Zero it and set the inputs, which are borrowed until it is done. A read sees every commit that the session has seen.
// Errors: UNSUPPORTED (the store has no table of rows), and those of the calls on nodes.
struct ox_rows_call {
    struct ox_op op;
    enum ox_rows_kind kind;
    uint64_t journal;
    uint32_t object; // the journal object that has the row's entries too

    // An append.
    uint64_t number; // unique in its journal
    struct ox_buf value;
    const char *fence;
    int64_t fence_version;

    // The result of a read; see ox_rows_call_fini.
    struct ox_buf *values;
    size_t count, cap;
};

// Whether the store should get rows now. The strings are borrowed until the loop runs again.
struct ox_rows_advice {
    const char *obstacle;    // NULL if it should; otherwise a static word for a metric's label, such as "async_standby"
    const char *why;         // with an obstacle: the cause and the remedy; without one: NULL, or an accepted risk
    uint32_t budget_percent; // without one: the share of the writer's budget that the store can take, from 1 to 100
    uint32_t table_id;       // without one: as last seen; 0 if the store cannot lose its table
    bool is_replicated;      // without one: there is a standby, and each commit waits for every standby
};

// Starts a call. call->op must be initialised.
void ox_meta_rows(struct ox_meta *meta, struct ox_rows_call *call);
// Frees the result of a read, also of one that has failed.
void ox_rows_call_fini(struct ox_rows_call *call);
// Returns the current advice without any I/O. Reads and trims work despite an obstacle.
struct ox_rows_advice ox_meta_rows_advice(struct ox_meta *meta);

#endif
