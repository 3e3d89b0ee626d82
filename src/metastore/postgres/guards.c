// guards.c - decides whether the server should get rows. oxbow_check_rows (guards.sql) examines the server itself.
#include <string.h>

#include "base/text.h"
#include "metastore/postgres/postgres_int.h"

#define GUARDS_INTERVAL_NS OX_SEC
#define GUARDS_CHECK_AGE_MAX_NS (10 * OX_SEC)
#define GUARDS_SLOW_COMMIT_NS (500 * OX_MS)
#define GUARDS_SLOW_FACTOR 4u // a slow commit also takes this many times as long as a check

// A slow commit adds one or two points, and a quick one removes one. Each point above HARMLESS halves the budget.
enum { PRESSURE_HARMLESS = 2, PRESSURE_MAX = 6 };
enum { CHECK_OBSTACLE, CHECK_WHY, CHECK_DOUBT, CHECK_DURABILITY, CHECK_TABLE_ID }; // the result of oxbow_check_rows

static const struct {
    const char *name;
    unsigned hold_s; // for how long it outlasts the last sign of its cause
} obstacles[] = {
    [PG_NO_OBSTACLE] = {"", 0},
    [PG_ASYNC_STANDBY] = {"async_standby", 2},
    [PG_PUBLICATION] = {"publication", 2},
    [PG_TABLE_SIZE] = {"table_size", 2},
    [PG_SLOT_LAG] = {"slot_lag", 2},
    [PG_ARCHIVE] = {"archive", 5},
    [PG_CONNECTIONS] = {"connections", 10},
    [PG_DISK_FULL] = {"disk_full", 30},
    [PG_CHECK_FAILED] = {"check_failed", 2},
    [PG_DATABASE_ERROR] = {"database_error", 2},
};

static void guards_set_text(char **text, const char *value)
{
    ox_free(*text);
    *text = ox_strdup(value);
}

static void guards_raise(struct pg_store *pg, enum pg_obstacle obstacle, const char *why)
{
    struct pg_guards *guards = &pg->rows.guards;
    uint64_t until_ns = ox_now_ns(pg_loop(pg)) + obstacles[obstacle].hold_s * OX_SEC;
    if (until_ns < guards->hold_until_ns)
        return;
    guards->obstacle = obstacle;
    guards->hold_until_ns = until_ns;
    guards_set_text(&guards->why, why);
}

void pg_guards_note_failure(struct pg_store *pg, const struct pg_failure *failure)
{
    enum pg_obstacle obstacle = PG_DATABASE_ERROR;
    const char *remedy = "if this lasts, see the server's log and the size of a pooler's pool";
    if (failure->is_disk_full) {
        obstacle = PG_DISK_FULL;
        remedy = "free or add space on its disk";
    } else if (strstr(failure->text, " 53300: ")) {
        obstacle = PG_CONNECTIONS;
        remedy = "allow three connections for each broker, and four more";
    }
    OX_CLEANUP(ox_free_ptr)
    char *why = ox_asprintf("PostgreSQL cannot take records: %s; %s", failure->text, remedy);
    guards_raise(pg, obstacle, why);
}

// A busy machine delays the checks too, and a pause of this process delays only one commit.
void pg_guards_note_commit(struct pg_guards *guards, uint64_t took_ns)
{
    uint64_t slow_ns = OX_MAX(GUARDS_SLOW_COMMIT_NS, GUARDS_SLOW_FACTOR * guards->check_took_ns);
    if (took_ns >= slow_ns)
        guards->pressure = OX_MIN(guards->pressure + (took_ns >= 2 * slow_ns ? 2 : 1), PRESSURE_MAX);
    else if (guards->pressure > 0)
        guards->pressure--;
    guards->is_slow = guards->pressure == PRESSURE_MAX || (guards->is_slow && guards->pressure > PRESSURE_HARMLESS);
}

// While connections are scarce, the store gives up both channels between two checks.
bool pg_guards_are_active(const struct pg_store *pg)
{
    const struct pg_guards *guards = &pg->rows.guards;
    bool yields = guards->obstacle == PG_CONNECTIONS && ox_now_ns(pg_loop(pg)) < guards->hold_until_ns;
    return guards->policy.wanted && pg->rows.schema == PG_ROWS_INSTALLED && !yields;
}

bool pg_guards_are_due(const struct pg_store *pg)
{
    const struct pg_guards *guards = &pg->rows.guards;
    uint64_t due_ns = guards->checked_ns + guards->check_took_ns + GUARDS_INTERVAL_NS;
    return pg_guards_are_active(pg) && (guards->checked_ns == 0 || ox_now_ns(pg_loop(pg)) >= due_ns);
}

static void guards_checked(void *owner)
{
    const struct pg_channel *channel = owner;
    const struct pg_connection *c = channel->connection;
    struct pg_store *pg = channel->pg;
    struct pg_guards *guards = &pg->rows.guards;
    guards->checked_ns = channel->sent_ns;
    guards->check_took_ns = ox_now_ns(pg_loop(pg)) - channel->sent_ns;
    guards_set_text(&guards->doubt, pg_connection_text(c, CHECK_DOUBT));
    guards_set_text(&guards->durability, pg_connection_text(c, CHECK_DURABILITY));
    guards->table_id = (uint32_t)pg_connection_number(c, CHECK_TABLE_ID);
    enum pg_obstacle found = PG_NO_OBSTACLE;
    while (found < PG_DATABASE_ERROR && strcmp(obstacles[found].name, pg_connection_text(c, CHECK_OBSTACLE)) != 0)
        found++;
    guards_raise(pg, found, pg_failure_of(OX_OK, "%s", pg_connection_text(c, CHECK_WHY)).text);
    pg_wake(pg);
}

void pg_guards_check(struct pg_store *pg)
{
    pg_connection_query(pg->rows.upkeep.connection, guards_checked,
                        "SET LOCAL oxbow.allows_no_standby = %d; SET LOCAL oxbow.has_connections = %d;"
                        "SELECT * FROM oxbow_check_rows('%s')",
                        pg->rows.guards.policy.allows_no_standby, pg_channel_is_open(&pg->rows.appends),
                        obstacles[pg->rows.guards.obstacle].name);
}

static struct ox_rows_advice guards_refuse(const char *obstacle, const char *why)
{
    return (struct ox_rows_advice){.obstacle = obstacle, .why = why};
}

struct ox_rows_advice pg_guards_advise(const struct pg_store *pg)
{
    const struct pg_guards *guards = &pg->rows.guards;
    if (!guards->policy.wanted || pg->rows.schema != PG_ROWS_INSTALLED)
        return guards_refuse("not_installed", "fast writes are not set up in PostgreSQL; switch them on");
    if (guards->obstacle != PG_NO_OBSTACLE)
        return guards_refuse(obstacles[guards->obstacle].name, guards->why);
    if (guards->checked_ns == 0 || ox_now_ns(pg_loop(pg)) > guards->checked_ns + GUARDS_CHECK_AGE_MAX_NS)
        return guards_refuse("checking", "the broker is checking whether PostgreSQL can take records");
    if (*guards->doubt && !guards->policy.trusts_failover)
        return guards_refuse("untrusted_failover", guards->doubt);
    if (guards->is_slow)
        return guards_refuse("slow_commits", "PostgreSQL needs more than 500 ms to commit metadata; check its disk and "
                                             "its synchronous standby, or lower fastWritesMaxMBPerSecond");
    // The last word of `durability` is synchronous_standby_names.
    bool is_replicated = !*guards->why && !*guards->doubt && !ox_ends_with(guards->durability, " ");
    return (struct ox_rows_advice){.why = *guards->why ? guards->why : NULL,
                                   .is_replicated = is_replicated,
                                   .budget_percent = 100u >> (OX_MAX(guards->pressure, PRESSURE_HARMLESS) - PRESSURE_HARMLESS),
                                   .table_id = guards->table_id};
}

struct ox_rows_advice pg_rows_advice(struct ox_meta *meta)
{
    const struct pg_store *pg = CONTAINER_OF(meta, struct pg_store, store.base);
    struct ox_rows_advice advice = pg_guards_advise(pg);
    if (advice.obstacle || pg_channel_is_open(&pg->rows.appends))
        return advice;
    if (pg->rows.appends.failed_ns >= pg->sessions.surveyed_ns)
        return guards_refuse("slow_commits",
                             "PostgreSQL has stopped committing; check its disk and its synchronous standby");
    return guards_refuse("checking", "the broker is opening its connection for records");
}

void ox_meta_pg_configure_rows(struct ox_meta *meta, struct ox_pg_rows_policy policy)
{
    struct pg_store *pg = CONTAINER_OF(meta, struct pg_store, store.base);
    OX_ASSERT(meta->body->rows == pg_rows_submit);
    if (!policy.wanted)
        pg->rows.guards.checked_ns = 0;
    pg->rows.guards.policy = policy;
    pg_wake(pg);
}

void ox_meta_pg_install_rows(struct ox_meta *meta, struct ox_op *op)
{
    ox_meta_request_command(meta, op, PG_INSTALL, NULL);
}

bool ox_meta_pg_has_rows(struct ox_meta *meta)
{
    OX_ASSERT(meta->body->rows == pg_rows_submit);
    return CONTAINER_OF(meta, struct pg_store, store.base)->rows.schema == PG_ROWS_INSTALLED;
}
