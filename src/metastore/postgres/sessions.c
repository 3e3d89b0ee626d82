// sessions.c - renews this store's session, and ends the sessions that others have stopped renewing.
//
// No wall clock is involved. A store times on its own monotonic clock how long a session's count of renewals stays the
// same, and the server ends the session only if the count is still that one. The session of a broker whose process
// has died (peer.h) ends in the same way, but at once.
#include <inttypes.h>

#include "metastore/postgres/peer.h"
#include "metastore/postgres/postgres_int.h"

#define SESSIONS_INTERVAL_MAX_NS (750 * OX_MS)
#define SESSIONS_LOCK_CHECK_NS (150 * OX_MS) // at the most; an idle store checks at each of its ticks
#define SESSIONS_RENEWALS_PER_TIMEOUT 8u
#define SESSIONS_SURVEYS_MIN 4u // in one timeout; a longer gap may be a stall of the server, in which nobody can renew

struct observation {
    struct ox_map_node node;
    int64_t id, renewals;
    uint64_t left_ns; // of its timeout
    bool was_renewed;
    bool is_connected;    // it has a peer, and its lock was held at the last survey
    struct pg_peer *peer; // NULL if only its timeout may end it
    struct pg_store *pg;
};

uint64_t pg_sessions_interval_ns(const struct pg_store *pg)
{
    return OX_MIN(pg->config.session_timeout_ms * OX_MS / SESSIONS_RENEWALS_PER_TIMEOUT, SESSIONS_INTERVAL_MAX_NS);
}

static bool sessions_survey_is_due(const struct pg_store *pg)
{
    const struct pg_sessions *sessions = &pg->sessions;
    uint64_t now_ns = ox_now_ns(pg_loop(pg));
    return sessions->is_urgent || now_ns >= sessions->surveyed_ns + pg_sessions_interval_ns(pg) ||
           (sessions->expiry_ns && now_ns >= sessions->expiry_ns);
}

static void sessions_locks_checked(void *owner)
{
    struct pg_store *pg = owner;
    pg->sessions.checked_ns = ox_now_ns(pg_loop(pg));
    pg->sessions.is_urgent |= pg_connection_number(pg->connection, 0) != 0;
    pg_wake(pg);
}

// Unlike a survey, this query reads no table and writes nothing.
bool pg_sessions_check_locks(struct pg_store *pg)
{
    if (sessions_survey_is_due(pg) || ox_now_ns(pg_loop(pg)) < pg->sessions.checked_ns + SESSIONS_LOCK_CHECK_NS)
        return false;
    OX_CLEANUP(ox_str_fini)
    struct ox_str tests = {0};
    OX_MAP_EACH_OF(&pg->sessions.observed, struct observation, node, session)
        if (session->is_connected)
            ox_str_addf(&tests, " OR pg_try_advisory_xact_lock(%" PRId64 ")", session->id);
    if (tests.len > 0)
        pg_connection_query(pg->connection, sessions_locks_checked, "SELECT (false%s)::int", tests.data);
    return tests.len > 0;
}

void pg_sessions_add_steps(struct pg_store *pg, struct pg_batch *batch)
{
    if (!sessions_survey_is_due(pg))
        return;
    pg->sessions.is_urgent = false;
    pg->sessions.expiry_ns = 0;
    OX_MAP_EACH_OF(&pg->sessions.observed, struct observation, node, session)
        if (session->left_ns == 0)
            pg_batch_add(batch, (struct pg_step){.kind = "end", .stat.version = session->id, .expected = session->renewals});
    pg_batch_add(batch, (struct pg_step){.kind = "survey"});
}

static void observation_died(void *owner)
{
    struct observation *session = owner;
    struct pg_store *pg = session->pg;
    ox_info(pg_loop(pg)->log, "postgres.session.dead", "session=0x%" PRIx64 " hint=" OX_LOG_Q, (uint64_t)session->id,
            "its broker has no connection to PostgreSQL, and its port refuses connections; ending the session");
    session->left_ns = 0;
    pg->sessions.is_urgent = true;
    pg_wake(pg);
}

static void observation_follow_peer(struct observation *session, const struct pg_item *item, bool was_renewed)
{
    if (item->payload.len == 0)
        pg_peer_free(&session->peer);
    else if (!session->peer)
        session->peer = pg_peer_new(pg_loop(session->pg), item->payload, observation_died, session);
    session->is_connected = session->peer && item->numbers[3] == 0;
    if (session->peer)
        pg_peer_observe(session->peer, session->is_connected, was_renewed);
}

// Returns the item's observation, which is up to date and in no map.
static struct observation *observation_take(struct pg_store *pg, const struct pg_item *item, uint64_t now_ns)
{
    uint64_t timeout_ns = (uint64_t)item->numbers[2] * OX_MS;
    uint64_t passed_ns = OX_MIN(now_ns - pg->sessions.surveyed_ns, timeout_ns / SESSIONS_SURVEYS_MIN);
    struct observation *session =
        CONTAINER_OR_NULL(ox_map_find_u64(&pg->sessions.observed, (uint64_t)item->numbers[0]), struct observation, node);
    bool was_renewed = session && session->renewals != item->numbers[1];
    bool had_expired = session && session->left_ns == 0; // if the server has kept it, asking again is not urgent
    if (session) {
        ox_map_remove(&pg->sessions.observed, &session->node);
        session->left_ns = was_renewed ? timeout_ns : session->left_ns - OX_MIN(session->left_ns, passed_ns);
    } else {
        session = ox_malloc(sizeof *session);
        *session = (struct observation){.id = item->numbers[0], .left_ns = timeout_ns, .pg = pg};
    }
    if (!had_expired && (!pg->sessions.expiry_ns || now_ns + session->left_ns < pg->sessions.expiry_ns))
        pg->sessions.expiry_ns = now_ns + session->left_ns;
    session->renewals = item->numbers[1];
    session->was_renewed |= was_renewed;
    observation_follow_peer(session, item, was_renewed);
    return session;
}

void pg_sessions_observe(struct pg_store *pg, struct ox_buf reply)
{
    struct pg_item item;
    if (!pg_reply_take(&reply, PG_WARNING, &item))
        return;
    pg->connection->edition = item.numbers[0];
    pg_store_warn(pg, (const char *)item.payload.data, item.payload.len);
    struct ox_map observed = {0};
    uint64_t now_ns = ox_now_ns(pg_loop(pg));
    while (pg_reply_take(&reply, PG_SESSION, &item) && !ox_map_find_u64(&observed, (uint64_t)item.numbers[0]))
        ox_map_put_u64(&observed, &observation_take(pg, &item, now_ns)->node, (uint64_t)item.numbers[0]);
    pg_sessions_forget(&pg->sessions);
    pg->sessions.observed = observed;
    pg->sessions.surveyed_ns = pg->sessions.checked_ns = now_ns;
}

bool pg_sessions_are_alive(const struct pg_sessions *sessions)
{
    OX_MAP_EACH_OF(&sessions->observed, struct observation, node, session)
        if (!session->was_renewed)
            return false;
    return ox_map_count(&sessions->observed) > 0;
}

void pg_sessions_forget(struct pg_sessions *sessions)
{
    OX_MAP_EACH_OF(&sessions->observed, struct observation, node, session) {
        ox_map_remove(&sessions->observed, &session->node);
        pg_peer_free(&session->peer);
        ox_free(session);
    }
}
