// calls.c - sends the waiting calls as one transaction, and delivers its results and the changes of other sessions.
#include <string.h>

#include "base/bytes.h"
#include "base/text.h"
#include "metastore/postgres/postgres_int.h"

#define CALLS_GENERATIONS "/oxbow/stores/" // OX_GENERATION_NODE_PREFIX of ledger/place.h

#define CALLS_SENDS_MAX 3u // so that a call which always breaks the connection does not block the others for ever

static struct ox_meta_request *calls_first(struct ox_list *list)
{
    return CONTAINER_OR_NULL(ox_list_first(list), struct ox_meta_request, link);
}

// Puts the sent calls back at the head of the queue, and answers those at its head that have an outcome.
static void calls_requeue(struct pg_calls *calls)
{
    ox_list_splice(&calls->sent, &calls->waiting);
    ox_list_splice(&calls->waiting, &calls->sent);
    for (struct ox_meta_request *request; (request = calls_first(&calls->waiting)) && request->err != OX_OK;) {
        ox_list_remove(&calls->waiting, &request->link);
        ox_meta_request_finish(request);
    }
}

void pg_calls_interrupt(struct pg_calls *calls, bool rejected)
{
    calls->lost_batches++;
    OX_LIST_EACH_OF(&calls->sent, struct ox_meta_request, link, request) {
        ox_meta_request_reset(request);
        if (request->kind == OX_META_REQ_WRITE && !rejected)
            request->err = OX_E_UNKNOWN_OUTCOME;
        else if (calls->lost_batches >= CALLS_SENDS_MAX)
            request->err = OX_E_DISCONNECTED;
    }
    calls_requeue(calls);
}

void pg_calls_fail(struct pg_calls *calls, enum ox_err err)
{
    OX_ASSERT(ox_list_empty(&calls->sent));
    OX_LIST_EACH_OF(&calls->waiting, struct ox_meta_request, link, request)
        if (request->err == OX_OK)
            request->err = err;
    calls_requeue(calls);
}

// A generation that was chosen before a promotion could equal one that the promotion has lost, and so hide the loss.
void pg_calls_fail_generations(struct pg_calls *calls)
{
    OX_ASSERT(ox_list_empty(&calls->sent));
    OX_LIST_EACH_OF(&calls->waiting, struct ox_meta_request, link, request)
        for (size_t i = 0; i < request->edit_count && request->err == OX_OK; i++)
            if (request->edits[i].kind == OX_META_PUT && ox_starts_with(request->edits[i].path, CALLS_GENERATIONS))
                request->err = OX_E_DISCONNECTED;
    calls_requeue(calls);
}

void pg_calls_notified(void *owner, const char *payload)
{
    struct pg_store *pg = owner;
    int64_t revision;
    if (ox_parse_i64(payload, pg->calls.announced, INT64_MAX, &revision) == OX_OK)
        pg->calls.announced = revision;
    pg_wake(pg);
}

// An event is a character for its kind, followed by a path. See oxbow_event in schema.sql.
static void calls_fire(struct ox_meta *meta, const char *event)
{
    const char *path = event + 1, *last_slash = strrchr(path, '/');
    ox_meta_fire(meta, path, *event == '-' ? OX_META_DELETED : OX_META_CHANGED);
    if (*event == '=' || !last_slash)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *parent = ox_strndup(path, last_slash == path ? 1 : (size_t)(last_slash - path));
    ox_meta_fire(meta, parent, OX_META_CHILDREN_CHANGED);
}

// The whole cache is brought up to date first, because a watch's owner may read any node from it.
static void calls_follow(struct pg_store *pg, const struct pg_item *head)
{
    pg->seen = (struct pg_position){.revision = head->numbers[0], .token = head->numbers[1]};
    bool has_gap = head->numbers[2] != 0;
    if (has_gap) {
        ox_meta_cache_clear(&pg->cache);
        ox_meta_fire_lost(&pg->store.base);
    }
    const char *event;
    for (struct ox_buf events = head->payload; (event = pg_reply_take_string(&events)) && *event;)
        ox_meta_cache_invalidate(&pg->cache, event + 1);
    for (struct ox_buf events = head->payload; (event = pg_reply_take_string(&events)) && *event;)
        calls_fire(&pg->store.base, event);
}

// Returns how many calls have run. The server leaves out the last ones if the reply grows too large.
static size_t calls_take_results(struct pg_store *pg, struct ox_buf *reply)
{
    size_t count = 0;
    OX_LIST_EACH_OF(&pg->calls.sent, struct ox_meta_request, link, request) {
        if (!pg_reply_take_call(reply, request))
            break;
        if (request->cached && ox_meta_cache_reserve(&pg->cache, request))
            ox_meta_cache_fill(&pg->cache, request);
        count++;
    }
    return count;
}

static void calls_answered(void *owner)
{
    static const struct pg_failure invalid = {.err = OX_E_TIMEOUT, .text = "the reply of oxbow_run is not valid"};
    struct pg_store *pg = owner;
    struct ox_buf reply = pg_connection_bytes(pg->connection, 0, 0);
    size_t count = calls_take_results(pg, &reply);
    struct pg_item head;
    if (!pg_reply_take(&reply, PG_HEAD, &head) || head.numbers[0] < pg->seen.revision) {
        ox_meta_cache_clear(&pg->cache);
        pg_store_disconnected(pg, &invalid);
        return;
    }
    pg_search_stop(&pg->search); // its attempts vouch only for the position that they were sent with
    pg->calls.lost_batches = 0;
    pg->rows.schema = head.numbers[3];
    if (reply.len > 0) // a survey, which always commits
        pg_guards_note_commit(&pg->rows.guards, ox_now_ns(pg_loop(pg)) - pg->calls.sent_ns);
    pg_sessions_observe(pg, reply);
    calls_follow(pg, &head);
    for (; count > 0; count--)
        ox_meta_request_finish(CONTAINER_OF(ox_list_pop_front(&pg->calls.sent), struct ox_meta_request, link));
    calls_requeue(&pg->calls);
    pg_wake(pg);
}

static void calls_run(struct pg_store *pg, const struct pg_batch *batch)
{
    uint64_t numbers[] = {pg->store.base.session_id, pg->connection->number, (uint64_t)pg->seen.revision,
                          (uint64_t)pg->seen.token};
    struct ox_buf parameters[OX_COUNT(numbers) + PG_BATCH_COLUMNS];
    for (size_t i = 0; i < OX_COUNT(numbers); i++) {
        ox_put_be64(&numbers[i], numbers[i]);
        parameters[i] = ox_buf_static(&numbers[i], sizeof numbers[i]);
    }
    for (size_t i = 0; i < PG_BATCH_COLUMNS; i++)
        parameters[OX_COUNT(numbers) + i] = ox_buf_static(batch->columns[i].data, batch->columns[i].len);
    OX_CLEANUP(ox_free_ptr)
    char *sql =
        ox_asprintf("CALL \"%s\".oxbow_run(NULL, $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)", pg->url.schema.data);
    pg->calls.announced = 0;
    pg->calls.sent_ns = ox_now_ns(pg_loop(pg));
    pg_connection_call(pg->connection, calls_answered, sql, parameters, OX_COUNT(parameters));
}

void pg_calls_send(struct pg_store *pg)
{
    struct pg_calls *calls = &pg->calls;
    OX_ASSERT(ox_list_empty(&calls->sent));
    if (pg->state == PG_OPEN && pg_sessions_check_locks(pg))
        return;
    OX_CLEANUP(pg_batch_fini)
    struct pg_batch batch;
    pg_batch_init(&batch);
    if (pg->state == PG_ENDING)
        pg_batch_add(&batch, (struct pg_step){.kind = "end",
                                              .stat.version = (int64_t)pg->store.base.session_id,
                                              .expected = OX_META_ANY});
    else
        pg_sessions_add_steps(pg, &batch);
    OX_LIST_EACH_OF(&calls->waiting, struct ox_meta_request, link, request) {
        if (pg->connection->edition == PG_EDITION_FIRST && pg_call_is_recovery(request))
            request->err = OX_E_UNSUPPORTED;
        if (request->err != OX_OK || pg_batch_is_full(&batch))
            break;
        pg_batch_add_call(&batch, request);
        ox_list_remove(&calls->waiting, &request->link);
        ox_list_push_back(&calls->sent, &request->link);
    }
    if (batch.steps > 0 || calls->announced > pg->seen.revision)
        calls_run(pg, &batch);
}
