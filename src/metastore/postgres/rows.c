// rows.c - runs the calls of metastore/rows.h: appends on one channel, and everything else on the other.
#include <inttypes.h>
#include <openssl/sha.h>
#include <string.h>

#include "base/bytes.h"
#include "metastore/postgres/postgres_int.h"

#define ROWS_APPEND_SILENCE_NS (5 * OX_SEC)
#define ROWS_UPKEEP_SILENCE_NS (30 * OX_SEC)
#define ROWS_UPKEEP_IDLE_NS OX_SEC     // without checks, the channel is closed after this time
#define ROWS_CONFIRM_NS (50 * OX_MS)   // see append_committed
#define ROWS_DIGEST_BYTES ((size_t)20) // see oxbow_digest
#define ROWS_FAILURES_MAX 3u
#define ROWS_VACUUM_PIECES 2048               // at most 16 MiB
#define ROWS_VACUUM_PATIENCE_NS (100 * OX_MS) // see upkeep_leave_vacuum
#define ROWS_VACUUM_PAUSE_NS (2 * OX_SEC)
#define ROWS_VACUUM_PAUSE_FACTOR 5u // a vacuum that can free nothing takes ever longer, and so does the pause

enum { READ_PIECE, READ_IS_FIRST };

static struct ox_rows_call *rows_first(struct ox_list *list)
{
    return CONTAINER_OR_NULL(ox_list_first(list), struct ox_rows_call, op.link);
}

static void rows_mark_sent(struct pg_channel *channel, struct ox_rows_call *call)
{
    ox_list_remove(&channel->waiting, &call->op.link);
    ox_list_push_back(&channel->sent, &call->op.link);
}

static struct ox_buf rows_number(uint64_t *number)
{
    ox_put_be64(number, *number);
    return ox_buf_static(number, sizeof *number);
}

static struct ox_buf rows_text(const char *text)
{
    return ox_buf_static(text, strlen(text));
}

static void rows_note_failure(struct pg_channel *channel, const struct pg_failure *failure)
{
    struct pg_store *pg = channel->pg;
    if (pg->rows.guards.obstacle == PG_NO_OBSTACLE || channel->sent.count + channel->waiting.count > 0)
        ox_warn(pg_loop(pg)->log, "postgres.rows_failed", "reason=" OX_LOG_Q, failure->text);
    channel->failed_ns = ox_now_ns(pg_loop(pg));
    pg_guards_note_failure(pg, failure);
    pg_wake(pg);
}

// ---- Reads, trims and vacuums

static void upkeep_interrupt(struct pg_channel *channel)
{
    pg_channel_close(channel);
    ox_list_splice(&channel->sent, &channel->waiting);
    ox_list_splice(&channel->waiting, &channel->sent);
}

static void upkeep_failed(void *owner, const struct pg_failure *failure)
{
    struct pg_channel *channel = owner;
    struct pg_rows *rows = &channel->pg->rows;
    rows_note_failure(channel, failure);
    upkeep_interrupt(channel);
    if (!ox_list_empty(&channel->waiting) && ++rows->failures >= ROWS_FAILURES_MAX)
        ox_op_finish_all(&channel->waiting, OX_E_DISCONNECTED);
}

static void upkeep_finish(struct pg_channel *channel)
{
    channel->pg->rows.failures = 0;
    ox_op_finish_all(&channel->sent, OX_OK);
    pg_wake(channel->pg);
}

// Joins the pieces of the value that starts at a row of the result, and returns the row after them.
static int upkeep_take_value(const struct pg_connection *c, int first, struct ox_buf *ret)
{
    int end = first;
    size_t len = 0;
    do
        len += pg_connection_bytes(c, end++, READ_PIECE).len;
    while (end < pg_connection_rows(c) && !*pg_connection_bytes(c, end, READ_IS_FIRST).data);
    uint8_t *next = NULL;
    *ret = ox_buf_new(len, &next);
    for (int row = first; row < end && len > 0; row++) {
        struct ox_buf piece = pg_connection_bytes(c, row, READ_PIECE);
        memcpy(next, piece.data, piece.len);
        next += piece.len;
    }
    return end;
}

static void upkeep_read(void *owner)
{
    struct pg_channel *channel = owner;
    struct ox_rows_call *call = rows_first(&channel->sent);
    OX_ASSERT(call);
    for (int row = 0; row < pg_connection_rows(channel->connection);)
        row = upkeep_take_value(channel->connection, row, OX_APPEND(call->values, call->count, call->cap));
    upkeep_finish(channel);
}

static void upkeep_send_read(struct pg_channel *channel, struct ox_rows_call *call)
{
    uint64_t journal = call->journal, object = call->object;
    struct ox_buf parameters[] = {rows_number(&journal), rows_number(&object)};
    rows_mark_sent(channel, call);
    pg_connection_call(channel->connection, upkeep_read,
                       "SELECT piece, start = 0 FROM oxbow_rows WHERE journal = $1 AND object > $2 "
                       "ORDER BY object, number, start",
                       parameters, OX_COUNT(parameters));
}

static void upkeep_found_last(void *owner)
{
    struct pg_channel *channel = owner;
    OX_LIST_EACH_OF(&channel->sent, struct ox_rows_call, op.link, call)
        call->object = (uint32_t)pg_connection_number(channel->connection, 0);
    upkeep_finish(channel);
}

// One query answers all the waiting calls for a journal.
static void upkeep_send_last(struct pg_channel *channel, uint64_t journal)
{
    OX_LIST_EACH_OF(&channel->waiting, struct ox_rows_call, op.link, call)
        if (call->kind == OX_ROWS_LAST && call->journal == journal)
            rows_mark_sent(channel, call);
    pg_connection_query(channel->connection, upkeep_found_last,
                        "SELECT (SELECT object FROM oxbow_rows WHERE journal = %" PRId64
                        " ORDER BY object DESC LIMIT 1)",
                        (int64_t)journal);
}

static void upkeep_trimmed(void *owner)
{
    struct pg_channel *channel = owner;
    channel->pg->rows.trimmed += pg_connection_number(channel->connection, 0);
    upkeep_finish(channel);
}

// A trim need not wait for a disk or a standby. In the WAL, it follows the commit that has allowed it, and precedes
// any that relies on it.
static void upkeep_send_trim(struct pg_channel *channel, struct ox_rows_call *call)
{
    rows_mark_sent(channel, call);
    pg_connection_query(channel->connection, upkeep_trimmed,
                        "SET LOCAL synchronous_commit = off; WITH deleted AS ("
                        "DELETE FROM oxbow_rows WHERE journal = %" PRId64 " AND object <= %" PRIu32
                        " RETURNING 1) SELECT count(*) FROM deleted",
                        (int64_t)call->journal, call->object);
}

static void upkeep_vacuumed(void *owner)
{
    const struct pg_channel *channel = owner;
    struct pg_store *pg = channel->pg;
    uint64_t now_ns = ox_now_ns(pg_loop(pg));
    pg->rows.vacuum_after_ns =
        now_ns + OX_MAX(ROWS_VACUUM_PAUSE_NS, ROWS_VACUUM_PAUSE_FACTOR * (now_ns - channel->sent_ns));
    pg_wake(pg);
}

static void upkeep_send_vacuum(struct pg_channel *channel)
{
    channel->pg->rows.trimmed = 0;
    pg_connection_query(channel->connection, upkeep_vacuumed, "VACUUM (SKIP_LOCKED, INDEX_CLEANUP ON) oxbow_rows");
}

static bool upkeep_has_reader(struct pg_channel *channel)
{
    OX_LIST_EACH_OF(&channel->waiting, struct ox_rows_call, op.link, call)
        if (call->kind != OX_ROWS_TRIM)
            return true;
    return false;
}

// A takeover may be waiting for a read, so that gets a new connection if a vacuum takes long. The server finishes the
// vacuum, and skips any other meanwhile.
static void upkeep_leave_vacuum(struct pg_channel *channel, uint64_t now_ns)
{
    bool is_vacuuming = channel->connection && channel->connection->then == upkeep_vacuumed;
    if (is_vacuuming && now_ns >= channel->sent_ns + ROWS_VACUUM_PATIENCE_NS && upkeep_has_reader(channel)) {
        pg_channel_close(channel);
        upkeep_vacuumed(channel);
    }
}

// A vacuum goes ahead of trims, but not of reads.
static bool upkeep_should_vacuum(struct pg_store *pg)
{
    struct pg_rows *rows = &pg->rows;
    bool is_full = rows->guards.obstacle == PG_TABLE_SIZE || (rows->guards.obstacle == PG_DISK_FULL && rows->trimmed > 0);
    return pg_guards_are_active(pg) && (is_full || rows->trimmed >= ROWS_VACUUM_PIECES) &&
           ox_now_ns(pg_loop(pg)) >= rows->vacuum_after_ns && !upkeep_has_reader(&rows->upkeep);
}

static void upkeep_advance(struct pg_store *pg)
{
    struct pg_channel *channel = &pg->rows.upkeep;
    struct ox_rows_call *call = rows_first(&channel->waiting);
    uint64_t now_ns = ox_now_ns(pg_loop(pg));
    upkeep_leave_vacuum(channel, now_ns);
    bool checks = pg_guards_are_due(pg), vacuums = upkeep_should_vacuum(pg);
    if (!call && ox_list_empty(&channel->sent) && !pg_guards_are_active(pg) && now_ns >= channel->sent_ns + ROWS_UPKEEP_IDLE_NS)
        pg_channel_close(channel);
    if (!(call || checks || vacuums) || !pg_channel_acquire(channel))
        return;
    channel->sent_ns = now_ns;
    if (checks)
        pg_guards_check(pg);
    else if (vacuums)
        upkeep_send_vacuum(channel);
    else if (call->kind == OX_ROWS_READ)
        upkeep_send_read(channel, call);
    else if (call->kind == OX_ROWS_LAST)
        upkeep_send_last(channel, call->journal);
    else
        upkeep_send_trim(channel, call);
}

// ---- Appends

static void append_interrupt(struct pg_channel *channel)
{
    pg_channel_close(channel);
    ox_op_finish_all(&channel->sent, OX_E_UNKNOWN_OUTCOME);
    ox_op_finish_all(&channel->waiting, OX_E_DISCONNECTED);
}

static void append_failed(void *owner, const struct pg_failure *failure)
{
    rows_note_failure(owner, failure);
    append_interrupt(owner);
}

static void append_finish(struct pg_channel *channel, enum ox_err err)
{
    ox_op_finish_all(&channel->sent, err);
    pg_wake(channel->pg);
}

// Both channels connect again, because ALTER ROLE changes the settings of new connections only.
static void append_fail_changed(struct pg_channel *channel)
{
    static const struct pg_failure changed = {
        .err = OX_E_UNSUPPORTED, .text = "fsync, synchronous_commit or synchronous_standby_names has changed"};
    upkeep_interrupt(&channel->pg->rows.upkeep);
    append_failed(channel, &changed);
}

static void append_confirmed(void *owner)
{
    struct pg_channel *channel = owner;
    if (strcmp(pg_connection_text(channel->connection, 0), channel->pg->rows.durability) == 0)
        append_finish(channel, OX_OK);
    else
        append_fail_changed(channel);
}

// A reload that clears synchronous_standby_names releases a waiting commit without a warning, and only the next
// statement sees the new value. So a commit that may have waited for an absent standby gets a second round trip.
static void append_committed(void *owner)
{
    struct pg_channel *channel = owner;
    const char *outcome = pg_connection_text(channel->connection, 0);
    if (strcmp(outcome, "NOT_FOUND") == 0)
        append_finish(channel, OX_E_NOT_FOUND);
    else if (strcmp(outcome, "BAD_VERSION") == 0)
        append_finish(channel, OX_E_BAD_VERSION);
    else if (strcmp(outcome, "OK") != 0)
        append_fail_changed(channel);
    else if (ox_now_ns(pg_loop(channel->pg)) >= channel->sent_ns + ROWS_CONFIRM_NS)
        pg_connection_query(channel->connection, append_confirmed, "SELECT oxbow_durability()");
    else
        append_finish(channel, OX_OK);
}

// Computes oxbow_id (schema.sql), which would take a sixth of the server's time for a small append.
static struct ox_buf append_fence_id(const char *path, uint8_t id[static ROWS_DIGEST_BYTES + SHA256_DIGEST_LENGTH])
{
    const char *last_slash = strrchr(path, '/');
    OX_ASSERT(last_slash);
    SHA256((const uint8_t *)path, (size_t)(last_slash - path), id);
    SHA256((const uint8_t *)path, strlen(path), id + ROWS_DIGEST_BYTES);
    return ox_buf_static(id, 2 * ROWS_DIGEST_BYTES);
}

static void append_send(struct pg_channel *channel, struct ox_rows_call *call)
{
    struct pg_rows *rows = &channel->pg->rows;
    ox_free(rows->durability);
    rows->durability = ox_strdup(rows->guards.durability);
    uint64_t journal = call->journal, object = call->object, number = call->number, version = (uint64_t)call->fence_version;
    uint8_t id[ROWS_DIGEST_BYTES + SHA256_DIGEST_LENGTH];
    struct ox_buf parameters[] = {rows_number(&journal),
                                  rows_number(&object),
                                  rows_number(&number),
                                  rows_number(&version),
                                  append_fence_id(call->fence, id),
                                  rows_text(rows->durability),
                                  call->value.len > 0 ? call->value : rows_text("")};
    rows_mark_sent(channel, call);
    channel->sent_ns = ox_now_ns(pg_loop(channel->pg));
    pg_connection_call(channel->connection, append_committed, NULL, parameters, OX_COUNT(parameters));
}

// An append never waits for a connection. The channel is opened ahead of it, once nothing else stands in the way.
static void append_advance(struct pg_store *pg)
{
    struct pg_channel *channel = &pg->rows.appends;
    bool is_allowed = !pg_guards_advise(pg).obstacle;
    if (!is_allowed || !pg_channel_is_open(channel))
        ox_op_finish_all(&channel->waiting, OX_E_DISCONNECTED);
    // A server that is only slow may be full of other clients, which would take the connection.
    bool is_kept = is_allowed || (pg_guards_are_active(pg) && pg->rows.guards.is_slow);
    if (!is_kept && ox_list_empty(&channel->sent))
        pg_channel_close(channel);
    struct ox_rows_call *call = rows_first(&channel->waiting);
    if (is_allowed && pg_channel_acquire(channel) && call)
        append_send(channel, call);
}

// ---- The store's side

void pg_rows_init(struct pg_store *pg)
{
    struct pg_rows *rows = &pg->rows;
    rows->appends = (struct pg_channel){.pg = pg,
                                        .failed = append_failed,
                                        .statement = "CALL oxbow_append(NULL, $1, $2, $3, $4, $5, $6, $7)",
                                        .silence_max_ns = ROWS_APPEND_SILENCE_NS};
    rows->upkeep = (struct pg_channel){.pg = pg, .failed = upkeep_failed, .silence_max_ns = ROWS_UPKEEP_SILENCE_NS};
    ox_list_init(&rows->appends.waiting);
    ox_list_init(&rows->appends.sent);
    ox_list_init(&rows->upkeep.waiting);
    ox_list_init(&rows->upkeep.sent);
}

void pg_rows_fini(struct pg_rows *rows)
{
    OX_ASSERT(!rows->appends.connection && !rows->upkeep.connection && ox_list_empty(&rows->upkeep.waiting));
    ox_free(rows->address);
    ox_free(rows->durability);
    ox_free(rows->guards.why);
    ox_free(rows->guards.doubt);
    ox_free(rows->guards.durability);
}

void pg_rows_connected(struct pg_store *pg, const struct pg_host *host)
{
    struct pg_rows *rows = &pg->rows;
    rows->schema = host->rows_schema;
    rows->host = host;
    ox_free(rows->address);
    rows->address = ox_strdup(*host->address ? host->address : host->resolve.address);
    if (rows->guards.obstacle == PG_DATABASE_ERROR) { // the channels may have failed together with the last connection
        rows->guards.obstacle = PG_NO_OBSTACLE;
        rows->guards.hold_until_ns = 0;
    }
}

void pg_rows_disconnected(struct pg_rows *rows)
{
    append_interrupt(&rows->appends);
    upkeep_interrupt(&rows->upkeep);
    rows->guards.checked_ns = 0;
}

static void rows_fail_all(struct pg_rows *rows, enum ox_err err)
{
    ox_op_finish_all(&rows->appends.waiting, err);
    pg_rows_disconnected(rows);
    ox_op_finish_all(&rows->upkeep.waiting, err);
}

// The handshake reads `schema` before it attaches the session, so only a later reply proves that there is no table.
void pg_rows_advance(struct pg_store *pg)
{
    struct pg_rows *rows = &pg->rows;
    if (pg->state > PG_OPEN) {
        rows_fail_all(rows, OX_E_SHUTDOWN);
    } else if (pg->store.base.stale || (!pg->connection && ox_now_ns(pg_loop(pg)) >= pg->wait_until_ns)) {
        rows_fail_all(rows, OX_E_DISCONNECTED);
    } else if (!pg->connection) {
        append_interrupt(&rows->appends);
    } else if (rows->schema & PG_ROWS_TABLE) {
        append_advance(pg);
        upkeep_advance(pg);
    } else if (pg->sessions.surveyed_ns > 0) {
        rows_fail_all(rows, OX_E_UNSUPPORTED);
    }
}

void pg_rows_submit(struct ox_meta *meta, struct ox_rows_call *call)
{
    struct pg_store *pg = CONTAINER_OF(meta, struct pg_store, store.base);
    struct pg_channel *channel = call->kind == OX_ROWS_APPEND ? &pg->rows.appends : &pg->rows.upkeep;
    ox_list_push_back(&channel->waiting, &call->op.link);
    pg_wake(pg);
}
