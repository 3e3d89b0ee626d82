-- rows.sql - turns format 1 into format 2, which adds the rows. The step `install` runs it under the head lock.
--
-- The tables may exist already, because loading a dump of format 1 can leave them behind.

DO $$
DECLARE
    grantee text;
    privilege text;
BEGIN
    -- The standbys that brokers have seen. Their names need not be unique, so they are numbered from 1.
    CREATE TABLE IF NOT EXISTS oxbow_standbys (
        timeline bigint,
        number bigint,
        missing_since timestamptz, -- NULL while at least `number` standbys are connected
        PRIMARY KEY (timeline, number)
    ) WITH (vacuum_truncate = off);

    IF to_regclass('oxbow_rows') IS NULL THEN
        -- A value is cut into pieces that fit a page, which costs less than TOAST. Truncating the file would take a
        -- lock that cancels queries on standbys. A throttled autovacuum would keep the brokers from vacuuming.
        CREATE TABLE oxbow_rows (
            journal bigint,
            object bigint,
            number bigint,
            start integer, -- of this piece in the value
            piece bytea NOT NULL,
            PRIMARY KEY (journal, object, number, start)
        ) WITH (vacuum_truncate = off, autovacuum_vacuum_cost_delay = 0, autovacuum_analyze_threshold = 2000000000);
        ALTER TABLE oxbow_rows ALTER piece SET STORAGE PLAIN, ALTER piece SET STATISTICS 0;
    END IF;

    -- The roles of other brokers and of backups get the rights that they have on the nodes.
    FOR grantee, privilege IN
        SELECT coalesce(nullif(acl.grantee, 0)::regrole::text, 'PUBLIC'), acl.privilege_type
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) AS acl
        WHERE oid = to_regclass('oxbow_nodes')
    LOOP
        EXECUTE format('GRANT %s ON oxbow_rows, oxbow_standbys TO %s', privilege, grantee);
    END LOOP;
END $$;

-- Returns the table's id, which is the `object` of a row of journal 0. A table that was emptied gets a new one.
CREATE OR REPLACE FUNCTION oxbow_table_id() RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    id bigint := (SELECT object FROM oxbow_rows WHERE journal = 0 ORDER BY object DESC LIMIT 1);
BEGIN
    IF id IS NULL THEN
        id := 1 + (uuid_hash_extended(gen_random_uuid(), 0) & 2147483647);
        INSERT INTO oxbow_rows VALUES (0, id, 0, 0, '');
    END IF;
    RETURN id;
END $$;

-- The settings that decide how durable a commit is.
CREATE OR REPLACE FUNCTION oxbow_durability() RETURNS text LANGUAGE sql STABLE AS $$
    SELECT current_setting('fsync') || ' ' || current_setting('synchronous_commit') || ' '
        || current_setting('synchronous_standby_names')
$$;

-- It commits by itself. A plain INSERT would hold the lock until the client's Sync message, which may never come.
-- `fence` is the id of a node.
CREATE OR REPLACE PROCEDURE oxbow_append(INOUT outcome text, journal bigint, object bigint, number bigint,
                                         expected bigint, fence bytea, durability text, value bytea)
LANGUAGE plpgsql AS $$
DECLARE
    actual bigint;
BEGIN
    -- After waiting for a concurrent write, this returns the new version, or nothing if the node was deleted.
    SELECT version INTO actual FROM oxbow_nodes WHERE id BETWEEN fence AND fence ORDER BY id DESC LIMIT 1 FOR SHARE;
    outcome := CASE
        WHEN actual IS NULL THEN 'NOT_FOUND'
        WHEN actual <> expected THEN 'BAD_VERSION'
        WHEN durability <> oxbow_durability() THEN 'CHANGED'
        ELSE 'OK'
    END;
    IF outcome = 'OK' AND length(value) <= 8000 THEN -- the simpler plan starts sooner
        INSERT INTO oxbow_rows VALUES (journal, object, number, 0, value);
    ELSIF outcome = 'OK' THEN
        INSERT INTO oxbow_rows SELECT journal, object, number, at, substr(value, at + 1, 8000)
        FROM generate_series(0, length(value) - 1, 8000) AS at;
    END IF;
    COMMIT;
END $$;

-- ---- The guards. Each returns the cause and the remedy, or NULL. `tripped` says that it did so last time.

-- Returns a limit, which a setting of the role can replace. A guard that has tripped ends only at half of it.
CREATE OR REPLACE FUNCTION oxbow_limit_bytes(setting text, tripped boolean) RETURNS bigint LANGUAGE sql STABLE AS $$
    SELECT pg_size_bytes(coalesce(nullif(current_setting(setting, true), ''), '2GB')) >> tripped::integer
$$;

-- Records how many standbys are connected, and returns how many there were in the last ten minutes.
CREATE OR REPLACE FUNCTION oxbow_recall_standbys(connected bigint) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    present bigint := coalesce(oxbow_timeline(), 0);
BEGIN
    INSERT INTO oxbow_standbys SELECT present, generate_series(1, connected) ON CONFLICT DO NOTHING;
    UPDATE oxbow_standbys SET missing_since = CASE WHEN missing_since IS NULL THEN now() END
    WHERE (missing_since IS NULL) <> (timeline = present AND number <= connected);
    DELETE FROM oxbow_standbys WHERE missing_since < now() - interval '10 minutes';
    -- After a promotion, this server is one of the former standbys.
    RETURN (SELECT greatest(connected, max(number - (timeline < present)::integer)) FROM oxbow_standbys);
END $$;

-- `why` is set if commits wait for no standby, and `doubt` if only the failover tool knows which standby has them.
CREATE OR REPLACE FUNCTION oxbow_guard_standbys(OUT why text, OUT doubt text) LANGUAGE plpgsql AS $$
DECLARE
    setting text := btrim(lower(current_setting('synchronous_standby_names')));
    parts text[] := regexp_match(setting, '^(?:any|first)?[[:space:]]*([0-9]+)[[:space:]]*[(](.*)[)]$');
    required bigint := coalesce(parts[1], '1');
    listed text[] := ARRAY(SELECT DISTINCT btrim(word[1], '"')
                           FROM regexp_matches(coalesce(parts[2], setting), '"[^"]*"|[^[:space:],]+', 'g') AS word);
    -- The application names and slots of WAL receivers that cannot be promoted, such as Barman and Neon's storage.
    archivers text[] := '{pg_receivewal,barman_receive_wal,barman,walproposer,wal_proposer_slot}'::text[]
        || regexp_split_to_array(nullif(current_setting('oxbow.wal_archivers', true), ''), ' *, *');
    connected bigint;
    unlisted bigint;
    slots text[] := ARRAY(
        SELECT slot_name FROM pg_replication_slots
        WHERE slot_type = 'physical' AND NOT active AND NOT temporary AND slot_name <> ALL (archivers));
    known bigint;
    absent text := '';
BEGIN
    -- Logical replication is connected to a database. An archiver counts if it can confirm in place of a standby.
    SELECT count(*), count(*) FILTER (WHERE NOT listed && ARRAY['*', lower(sender.application_name)])
    INTO connected, unlisted FROM pg_stat_replication AS sender JOIN pg_stat_activity USING (pid)
    WHERE datid IS NULL AND sender.application_name NOT IN ('pg_basebackup', 'barman_streaming_backup')
      AND (sender.application_name <> ALL (archivers) OR listed && ARRAY['*', lower(sender.application_name)]);
    known := greatest(oxbow_recall_standbys(connected), connected + cardinality(slots));
    IF slots <> '{}' THEN
        absent := format('; the unused replication slot %L counts as a standby until it is dropped', slots[1]);
    ELSIF known > connected THEN
        absent := '; a standby that has disconnected counts for ten more minutes';
    END IF;
    IF (setting = '' AND known > 0) OR (connected > 0 AND unlisted = connected) THEN
        why := 'no standby of PostgreSQL is synchronous, so a failover could lose acknowledged records; list one in '
               'synchronous_standby_names, or a backup tool in oxbow.wal_archivers' || absent;
    ELSIF unlisted > 0 OR greatest(known, cardinality(listed)) > required THEN
        doubt := format('PostgreSQL waits for only %s of its standbys', required) || absent;
    ELSIF setting <> '' AND current_setting('synchronous_commit') = 'remote_write' THEN
        doubt := 'PostgreSQL has synchronous_commit=remote_write, so a standby that loses power can lack commits';
    END IF;
    doubt := doubt || '; set fastWritesTrustFailover=true if your failover tool promotes only a standby that has every '
                      'commit';
END $$;

-- The file never shrinks, so the statistics decide how much of it is in use. A piece takes at most a page. It counts
-- as at least half a page, because each trim visits the pieces that could not be vacuumed.
CREATE OR REPLACE FUNCTION oxbow_guard_table(tripped boolean) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    target regclass := to_regclass('oxbow_rows');
    pieces bigint := CASE WHEN current_setting('track_counts')::boolean
                          THEN pg_stat_get_live_tuples(target) + pg_stat_get_dead_tuples(target) END;
    bytes_max bigint := oxbow_limit_bytes('oxbow.max_rows_size', false);
    used bigint := greatest(least(pg_relation_size(target), pieces * 8192), pieces * 4096);
BEGIN
    RETURN CASE WHEN used > oxbow_limit_bytes('oxbow.max_rows_size', tripped) THEN format(
        'the PostgreSQL table oxbow_rows has reached its limit of %s or %s rows; end the long transaction, dump or '
        'standby query that prevents vacuuming, and check that the brokers'' role owns the table',
        pg_size_pretty(bytes_max), bytes_max / 4096) END;
END $$;

CREATE OR REPLACE FUNCTION oxbow_guard_slots(tripped boolean) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    bytes_max bigint := oxbow_limit_bytes('oxbow.max_wal_lag', tripped);
BEGIN
    RETURN (SELECT format('the replication slot %L makes PostgreSQL keep more than %s of WAL; let its consumer catch '
                          'up, or drop it', slot_name, pg_size_pretty(bytes_max))
            FROM pg_replication_slots WHERE pg_current_wal_lsn() - restart_lsn > bytes_max ORDER BY restart_lsn LIMIT 1);
END $$;

-- The statistics do not always name a segment. The lag then counts from the last one that this connection has seen
-- there, or from its first check.
CREATE OR REPLACE FUNCTION oxbow_guard_archive(tripped boolean) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    bytes_max bigint := oxbow_limit_bytes('oxbow.max_wal_lag', tripped);
    archived pg_lsn := nullif(current_setting('oxbow.archived', true), '');
    archiver record;
BEGIN
    IF current_setting('archive_mode') = 'off' THEN
        RETURN NULL;
    END IF;
    SELECT * INTO archiver FROM pg_stat_archiver;
    IF archiver.last_archived_wal ~ '^[0-9A-F]{24}$' THEN
        archived := (substr(archiver.last_archived_wal, 9, 8) || '/0')::pg_lsn
            + (('x' || right(archiver.last_archived_wal, 8))::bit(32)::bigint + 1)
              * pg_size_bytes(current_setting('wal_segment_size'));
    END IF;
    archived := set_config('oxbow.archived', coalesce(archived, pg_current_wal_lsn())::text, false);
    RETURN CASE
        WHEN archiver.last_failed_time > coalesce(archiver.last_archived_time, '-infinity') THEN
            format('PostgreSQL fails to archive %s, so its WAL piles up; repair archive_command', archiver.last_failed_wal)
        WHEN pg_current_wal_lsn() - archived > bytes_max THEN
            format('PostgreSQL''s archive is more than %s of WAL behind; speed up archive_command, or lower '
                   'fastWritesMaxMBPerSecond', pg_size_pretty(bytes_max))
    END;
END $$;

CREATE OR REPLACE FUNCTION oxbow_guard_publications() RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT format('the PostgreSQL publication %L covers the table oxbow_rows, so change capture would copy '
                          'every record; publish only the tables that you need', pubname)
            FROM pg_publication, pg_get_publication_tables(pubname::text) AS published (relid)
            WHERE published.relid = to_regclass('oxbow_rows') LIMIT 1);
END $$;

-- Sessions and takeovers need free connections more than appends do. The caller may be about to open one more.
CREATE OR REPLACE FUNCTION oxbow_guard_connections(tripped boolean) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (
        SELECT format('PostgreSQL is close to %s, which is %s; allow three connections for each broker, and four more',
                      name, allowed)
        FROM (SELECT count(*), count(*) FILTER (WHERE usename = session_user),
                     count(*) FILTER (WHERE datname = current_database())
              FROM pg_stat_activity WHERE datid IS NOT NULL AND usesysid IS NOT NULL) AS used (server, role, database),
        LATERAL (VALUES
            ('max_connections', current_setting('max_connections')::integer,
             used.server + current_setting('superuser_reserved_connections')::integer
                         + coalesce(current_setting('reserved_connections', true)::integer, 0)),
            ('the role''s connection limit', (SELECT rolconnlimit FROM pg_roles WHERE rolname = session_user), used.role),
            ('the database''s connection limit',
             (SELECT datconnlimit FROM pg_database WHERE datname = current_database()), used.database)
        ) AS limits (name, allowed, taken)
        WHERE allowed >= 0 AND allowed - taken < CASE WHEN tripped THEN 4 ELSE 2 END LIMIT 1);
END $$;

-- Returns the first obstacle, if there is one. `previous` is the caller's current one. guards.c has their names too.
CREATE OR REPLACE FUNCTION oxbow_check_rows(previous text, OUT obstacle text, OUT why text, OUT doubt text,
                                            OUT durability text, OUT table_id bigint)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM oxbow_check_server();
    IF (SELECT relpersistence FROM pg_class WHERE oid = to_regclass('oxbow_rows')) <> 'p' THEN
        RAISE 'oxbow_rows is unlogged, so a crash would lose acknowledged records; run ALTER TABLE ... SET LOGGED';
    END IF;
    durability := oxbow_durability();
    table_id := oxbow_table_id();
    SELECT * INTO why, doubt FROM oxbow_guard_standbys();
    SELECT name, cause INTO obstacle, why FROM (VALUES
        (1, 'connections', oxbow_guard_connections(previous = 'connections')),
        (2, 'async_standby', why),
        (3, 'publication', oxbow_guard_publications()),
        (4, 'table_size', oxbow_guard_table(previous = 'table_size')),
        (5, 'slot_lag', oxbow_guard_slots(previous = 'slot_lag')),
        (6, 'archive', oxbow_guard_archive(previous = 'archive'))
    ) AS guards (rank, name, cause) WHERE cause IS NOT NULL ORDER BY rank LIMIT 1;
    PERFORM set_config('synchronous_commit', 'local', true); -- the standby may just have left
EXCEPTION WHEN OTHERS THEN -- reads share this connection, and an error would end it
    obstacle := 'database_error';
    why := 'the broker cannot check whether PostgreSQL can take records: ' || SQLERRM;
END $$;

SELECT oxbow_table_id();
UPDATE oxbow_format SET version = 2;
