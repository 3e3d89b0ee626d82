-- schema.sql - the tables and encodings of format 1. The first broker runs it and routines.sql in one transaction.
--
-- A later format must keep oxbow_format and raise its version, as rows.sql does. Brokers of an earlier release then
-- refuse the tables.

DO $$
BEGIN
    IF to_regnamespace(quote_ident(current_setting('oxbow.schema'))) IS NULL THEN
        EXECUTE format('CREATE SCHEMA %I', current_setting('oxbow.schema'));
    END IF;
END $$;

-- ---- Tables. Updates change no indexed column, so they reuse space without waiting for a vacuum.

CREATE TABLE oxbow_format (version integer PRIMARY KEY);

-- One row, whose lock orders all writes. Each transaction that changes nodes is one revision.
CREATE TABLE oxbow_head (
    id integer PRIMARY KEY,
    revision bigint NOT NULL,
    timeline bigint,                         -- the server's, when it was last believed to have all commits
    restored_timeline bigint NOT NULL DEFAULT 0, -- the server's at the last restore or recovery
    table_id oid NOT NULL,                   -- this table's at the last restore; loading a dump gives it another
    synchronous boolean,                     -- whether commits wait for every standby
    has_lost boolean NOT NULL DEFAULT false, -- a broker has noticed lost commits, and no restore has followed
    token bigint NOT NULL DEFAULT uuid_hash_extended(gen_random_uuid(), 0),     -- of this revision
    next_token bigint NOT NULL DEFAULT uuid_hash_extended(gen_random_uuid(), 0) -- of those until the next connection
) WITH (vacuum_truncate = off);

-- The last revision that had each token. After a loss of commits every broker has to connect again, which replaces
-- the token. A revision number that is used twice therefore has two different tokens.
CREATE TABLE oxbow_history (
    token bigint PRIMARY KEY,
    revision bigint NOT NULL,
    number bigint NOT NULL UNIQUE
);

-- A ring of the latest revisions.
CREATE TABLE oxbow_changes (
    slot bigint PRIMARY KEY,
    revision bigint NOT NULL,
    events bytea NOT NULL -- see oxbow_event
) WITH (fillfactor = 50, vacuum_truncate = off);

-- A session that ends while the server is in doubt stays here with its id negated, until the doubt is cleared.
-- `connection >> 48` is the kind of session: 1 ordinary, 2 restoring, 3 recovering. Stored by 0.3.0: the kind 0.
CREATE TABLE oxbow_sessions (
    id bigint PRIMARY KEY,
    timeout_ms bigint NOT NULL,
    renewals bigint NOT NULL,
    connection bigint NOT NULL, -- the broker's number for the only connection that may use the session
    table_id oid NOT NULL,      -- differs from tableoid once the table has been restored from a dump
    must_vouch boolean NOT NULL DEFAULT false -- it has not connected since an asynchronous standby was promoted
) WITH (fillfactor = 20, vacuum_truncate = off);

CREATE TABLE oxbow_nodes (
    version bigint NOT NULL,
    created_ms bigint NOT NULL,
    modified_ms bigint NOT NULL,
    session bigint NOT NULL,      -- of an ephemeral node; otherwise 0
    next_number bigint NOT NULL,  -- for a sequential child
    id bytea PRIMARY KEY,         -- see oxbow_id
    path text NOT NULL,           -- in bytea's escape format, which is ASCII; the root's is empty
    value bytea NOT NULL
) WITH (fillfactor = 80, vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0.05);
CREATE INDEX oxbow_nodes_session ON oxbow_nodes (session) WHERE session <> 0;

-- ---- Encodings. batch.h describes the steps and the items.

CREATE TYPE oxbow_step AS (
    kind text, path text, value bytea, expected bigint, flags bigint, version bigint, created_ms bigint,
    modified_ms bigint
);

CREATE FUNCTION oxbow_item(tag bytea, payload bytea, a bigint = 0, b bigint = 0, c bigint = 0, d bigint = 0)
RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
    SELECT tag || int8send(a) || int8send(b) || int8send(c) || int8send(d) || int4send(length(payload)) || payload
$$;

CREATE FUNCTION oxbow_string(escaped text) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
    SELECT decode(escaped, 'escape') || decode('00', 'hex')
$$;

-- The kind is + for a creation, = for a new value and - for a deletion.
CREATE FUNCTION oxbow_event(kind text, path text) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
    SELECT oxbow_string(kind || path)
$$;

CREATE FUNCTION oxbow_join(parts bytea[]) RETURNS bytea LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN (SELECT coalesce(string_agg(part, ''), '') FROM unnest(parts) AS part);
END $$;

CREATE FUNCTION oxbow_parent(path text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT left(path, -strpos(reverse(path), '/'))
$$;

CREATE FUNCTION oxbow_digest(path text) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
    SELECT substr(sha256(decode(path, 'escape')), 1, 20)
$$;

-- A path may be too long for an index. With this key, the children of a node are one range of the index.
CREATE FUNCTION oxbow_id(path text) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN path = '' THEN '' ELSE oxbow_digest(oxbow_parent(path)) || oxbow_digest(path) END
$$;

CREATE FUNCTION oxbow_is_child(id bytea, parent text) RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT id BETWEEN oxbow_digest(parent) AND oxbow_digest(parent) || decode(repeat('ff', 20), 'hex')
$$;

CREATE FUNCTION oxbow_now_ms() RETURNS bigint LANGUAGE sql AS $$
    SELECT floor(date_part('epoch', clock_timestamp()) * 1000)::bigint
$$;

INSERT INTO oxbow_format VALUES (1);
INSERT INTO oxbow_head (id, revision, table_id) VALUES (1, 0, to_regclass('oxbow_head'));
INSERT INTO oxbow_nodes SELECT 0, now_ms, now_ms, 0, 0, oxbow_id(''), '', '' FROM oxbow_now_ms() AS now_ms;
