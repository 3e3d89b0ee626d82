// batch.h - for this folder: the arguments and the reply of the procedure oxbow_run (routines.sql), without any I/O.
//
// A batch is a list of steps, which is sent as one binary array for each member of struct pg_step:
//
//   get, children        reads `path`
//   write                the next `expected` steps take effect together or not at all
//   check, put, delete   an edit; a put is an import if stat.version is not negative
//   end                  ends the session stat.version, if its count of renewals is `expected` or that is negative
//   survey               renews the caller's session, and lists all sessions
//   recover              `path` is inspect, trust or exclude; answered like a get, with the doubt and an unused number
//   install              runs `value`, which is rows.sql; answered like a get
//
// The reply is a sequence of items: those of each call that has run, then the head, then the result of a survey.
//
//   bytes   0: tag   1-32: four big-endian numbers   33-36: the big-endian length of the payload   37-: the payload
#ifndef METASTORE_POSTGRES_BATCH_H
#define METASTORE_POSTGRES_BATCH_H

#include "base/str.h"
#include "metastore/request.h"

#define PG_BATCH_COLUMNS 8u
#define PG_INSTALL "install"

struct pg_step {
    const char *kind;
    const char *path; // may be NULL
    struct ox_buf value;
    int64_t expected;
    int flags;
    struct ox_meta_stat stat; // without the session
};

struct pg_batch {
    struct ox_str columns[PG_BATCH_COLUMNS];
    size_t steps, writes, bytes;
};

enum pg_tag {
    PG_NODE = 'n',    // the members of struct ox_meta_stat; the value of a get, or the path of a sequential put
    PG_NAMES = 'l',   // the names of children, as strings
    PG_DONE = 'd',    // ends a call: the index of the edit that failed; the name of the error, or "OK"
    PG_HEAD = 'h',    // revision, token, 1 if events are missing, PG_ROWS_*; the events, as strings
    PG_WARNING = 'w', // the edition of the routines, or 0 for the first; a sentence, or nothing
    PG_SESSION = 's', // id, renewals, timeout in ms, 1 if its lock is free; nothing, or host and port as strings
};

struct pg_item {
    int64_t numbers[4];
    struct ox_buf payload; // borrowed from the reply
};

// Prepares an empty batch.
void pg_batch_init(struct pg_batch *batch);
// Frees the columns.
void pg_batch_fini(struct pg_batch *batch);
// Appends a step.
void pg_batch_add(struct pg_batch *batch, struct pg_step step);
// Returns true for a call of recovery.c, which is queued as a get with its action in place of the path.
bool pg_call_is_recovery(const struct ox_meta_request *request);
// Appends the steps of a get, a listing, a write or a recovery.
void pg_batch_add_call(struct pg_batch *batch, const struct ox_meta_request *request);
// Returns true if no further call should be added.
bool pg_batch_is_full(const struct pg_batch *batch);

// Consumes the next item and returns true, if it is complete and has this tag.
bool pg_reply_take(struct ox_buf *reply, enum pg_tag tag, struct pg_item *ret);
// Consumes the next zero-terminated string of a payload. Returns NULL at the end.
const char *pg_reply_take_string(struct ox_buf *payload);
// Consumes the items of one call and stores its results. Returns false, and changes nothing, if they are not next.
bool pg_reply_take_call(struct ox_buf *reply, struct ox_meta_request *request);

#endif
