// memory_rows.h - private to memory.c: the table of rows (rows.h) of the store in memory.
#ifndef METASTORE_MEMORY_ROWS_H
#define METASTORE_MEMORY_ROWS_H

#include "metastore/memory.h"
#include "metastore/tree.h"

struct memory_row {
    uint64_t journal, number;
    uint32_t object;
    struct ox_buf value;
};

// Zero it and set `nodes`.
struct memory_table {
    struct ox_meta_nodes *nodes; // where the fences are
    bool exists;
    struct ox_rows_advice advice;
    struct memory_row *rows; // ordered by journal, object and number
    size_t count, cap;
    struct memory_late_row *late; // appends that are still on their way, although their calls have failed
    size_t late_count, late_cap;
};

// Frees all rows, including those on their way.
void memory_table_clear(struct memory_table *table);
// Replaces the rows of `to`. Its advice stays, unless it had no table.
void memory_table_copy(struct memory_table *to, const struct memory_table *from);
// Flips the middle byte of a row.
void memory_table_damage(struct memory_table *table, size_t index);
// Starts a call that has begun. It is in the list `calls` until it is finished.
void memory_rows_start(struct memory_table *table, struct ox_list *calls, struct ox_rows_call *call,
                       struct ox_meta_fault fault);
// Fails all calls of a list, because the connection or the process has ended.
void memory_rows_interrupt(struct ox_list *calls);

static inline bool memory_rows_writes(const struct ox_rows_call *call)
{
    return call->kind == OX_ROWS_APPEND || call->kind == OX_ROWS_TRIM;
}

#endif
