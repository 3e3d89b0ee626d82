// view.c - reads a view (metastore/view.h) from a cursor, on a connection of its own.
//
// The server stores the rows of a cursor WITH HOLD when its statement commits. So the view is of one moment, and yet no
// old snapshot keeps the server from vacuuming while the broker uploads the pages.
#include "metastore/postgres/postgres_int.h"

#define VIEW_SILENCE_NS (120 * OX_SEC) // the server reads the whole table before it answers

// Nodes are cut into pieces, so that the number of rows limits the size of an answer.
static const char view_declare[] =
    "CLOSE ALL; SET enable_seqscan = on; DECLARE oxbow_view NO SCROLL CURSOR WITH HOLD FOR "
    "SELECT substr(node, generate_series(1, length(node), 4096), 4096) FROM ("
    "SELECT int4send(length(decode(path, 'escape'))) || int4send(length(value)) || int8send(version) "
    "|| int8send(created_ms) || int8send(modified_ms) || decode(path, 'escape') || decode('00', 'hex') || value "
    "FROM oxbow_nodes WHERE session = 0 AND path <> '' OFFSET 0) AS nodes (node)";
static const char view_fetch[] = "FETCH 1024 FROM oxbow_view";

static void view_answer(struct pg_view *view, enum ox_err err)
{
    struct ox_meta_request *request = view->request;
    view->request = NULL;
    if (!request)
        return;
    request->err = err;
    ox_meta_request_finish(request);
}

static void view_end(struct pg_view *view)
{
    pg_channel_close(&view->channel);
    ox_str_fini(&view->unsent);
    view->is_declared = false;
}

static void view_failed(void *channel, const struct pg_failure *failure)
{
    struct pg_view *view = CONTAINER_OF(channel, struct pg_view, channel);
    ox_warn(pg_loop(view->channel.pg)->log, "postgres.view.failed", "reason=" OX_LOG_Q, failure->text);
    view_end(view);
    view_answer(view, OX_E_DISCONNECTED);
}

static void view_declared(void *channel)
{
    struct pg_view *view = CONTAINER_OF(channel, struct pg_view, channel);
    view->is_declared = true;
    pg_wake(view->channel.pg);
}

// An answer can end within a node, whose beginning then waits for the next one.
static void view_fetched(void *channel)
{
    struct pg_view *view = CONTAINER_OF(channel, struct pg_view, channel);
    const struct pg_connection *c = view->channel.connection;
    for (int row = 0; row < pg_connection_rows(c); row++) {
        struct ox_buf piece = pg_connection_bytes(c, row, 0);
        ox_str_add(&view->unsent, piece.data, piece.len);
    }
    struct ox_buf rest = ox_buf_static(ox_str_get(&view->unsent), view->unsent.len);
    for (struct ox_view_node node; ox_view_node_take(&rest, &node);)
        ;
    size_t whole = view->unsent.len - rest.len;
    if (whole == 0 && pg_connection_rows(c) > 0) {
        pg_wake(view->channel.pg);
        return;
    }
    view->request->value = ox_buf_copy(ox_str_get(&view->unsent), whole);
    struct ox_str beginning = {0};
    ox_str_add(&beginning, rest.data, rest.len);
    ox_str_fini(&view->unsent);
    view->unsent = beginning;
    view_answer(view, whole == 0 && beginning.len > 0 ? OX_E_CORRUPT : OX_OK);
}

void pg_view_submit(struct pg_store *pg, struct ox_meta_request *give_request)
{
    struct pg_view *view = &pg->view;
    OX_ASSERT(!view->request);
    view->request = give_request;
    if (give_request->view != OX_VIEW_NEXT) {
        view_end(view);
        view->channel = (struct pg_channel){.pg = pg, .failed = view_failed, .silence_max_ns = VIEW_SILENCE_NS};
    }
    if (give_request->view == OX_VIEW_END)
        view_answer(view, OX_OK);
    else if (give_request->view == OX_VIEW_NEXT && !view->is_declared)
        view_answer(view, OX_E_CONFLICT);
    pg_wake(pg);
}

void pg_view_advance(struct pg_store *pg)
{
    struct pg_view *view = &pg->view;
    if (pg->state > PG_OPEN || pg->store.base.stale || !pg->connection) {
        pg_view_interrupt(view);
        return;
    }
    if (!view->request || !pg_channel_acquire(&view->channel))
        return;
    if (view->is_declared)
        pg_connection_call(view->channel.connection, view_fetched, view_fetch, NULL, 0);
    else
        pg_connection_query(view->channel.connection, view_declared, "%s", view_declare);
}

void pg_view_interrupt(struct pg_view *view)
{
    view_end(view);
    view_answer(view, OX_E_DISCONNECTED);
}
