// channel.c - opens an additional connection to the server that has the session.
#include <stdio.h>
#include <string.h>

#include "metastore/postgres/postgres_int.h"
#include "metastore/postgres/sql.h"

static void channel_opened(void *owner)
{
    struct pg_channel *channel = owner;
    struct pg_connection *c = channel->connection;
    snprintf(c->server, sizeof c->server, "%s", channel->pg->connection->server);
    c->silence_max_ns = channel->silence_max_ns;
    pg_wake(channel->pg);
}

static void channel_identified(void *owner)
{
    static const struct pg_failure elsewhere = {
        .err = OX_E_CONNECTION_REFUSED,
        .text = "a second connection has reached another server; use an address that leads only to the primary"};
    struct pg_channel *channel = owner;
    if (strcmp(pg_connection_text(channel->connection, 0), channel->pg->connection->server) != 0)
        channel->failed(channel, &elsewhere);
    else if (channel->statement)
        pg_connection_prepare(channel->connection, channel_opened, channel->statement);
    else
        channel_opened(channel);
}

// A pooler may hand out a server connection that still has the prepared statement.
static void channel_set_up(void *owner)
{
    struct pg_channel *channel = owner;
    const struct pg_url *url = &channel->pg->url;
    pg_password_fini(&channel->password);
    pg_connection_query(channel->connection, channel_identified,
                        "SET statement_timeout = 0; SET search_path = \"%s\", pg_temp; SET oxbow.schema = '%s';"
                        "SET oxbow.may_create = 0; SET oxbow.allow_fsync_off = %d; DEALLOCATE ALL;\n%s%s"
                        "SELECT extract(epoch FROM pg_postmaster_start_time())",
                        url->schema.data, url->schema.data, url->allows_fsync_off, pg_prepare_sql, pg_guards_sql);
}

static void channel_connect(struct pg_channel *channel)
{
    struct pg_store *pg = channel->pg;
    struct pg_failure failure = pg_password_read(&channel->password, pg->search.options);
    if (failure.err != OX_OK) {
        channel->failed(channel, &failure);
        return;
    }
    struct pg_host host = {.pg = pg,
                           .name = pg->rows.host->name,
                           .address = pg->rows.address,
                           .port = pg->rows.host->port,
                           .password = channel->password};
    channel->connection = pg_attempt_connect(&host, channel_set_up);
    channel->connection->owner = channel;
    channel->connection->failed = channel->failed;
}

// An abandoned commit keeps its server process until the standby answers. So that those do not pile up, a channel that
// has failed connects again only after the session has committed.
bool pg_channel_acquire(struct pg_channel *channel)
{
    OX_ASSERT(channel->pg->connection);
    if (!channel->connection && channel->pg->sessions.surveyed_ns > channel->failed_ns)
        channel_connect(channel);
    return pg_channel_is_open(channel) && !channel->connection->then;
}

bool pg_channel_is_open(const struct pg_channel *channel)
{
    return channel->connection && *channel->connection->server;
}

void pg_channel_close(struct pg_channel *channel)
{
    pg_connection_free(&channel->connection);
    pg_password_fini(&channel->password);
}
