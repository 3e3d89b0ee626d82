-- guards.sql - the checks that decide whether the server should get rows. Each guard returns the cause and the remedy,
-- or NULL. `tripped` says that it did so last time. They read only documented views, which outlast a server's upgrade.
--
-- Stored by 0.4.0: an older edition, which a dump can bring back too. So each connection for rows runs this file,
-- which does nothing unless the edition in oxbow_check_rows is older. The rules for an edition are in routines.sql.

DO $guards$ BEGIN
IF to_regclass('oxbow_rows') IS NULL OR
   (SELECT substring(prosrc FROM 'edition ([0-9]+)')::int FROM pg_proc WHERE oid = to_regproc('oxbow_check_rows')) >= 4
THEN
    RETURN;
END IF;
PERFORM FROM oxbow_head WHERE id = 1 FOR UPDATE;

-- Returns a limit, which a setting of the role can replace. A guard that has tripped ends only at half of it.
CREATE OR REPLACE FUNCTION oxbow_limit_bytes(setting text, tripped boolean) RETURNS bigint LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN pg_size_bytes(coalesce(nullif(current_setting(setting, true), ''), '2GB')) >> tripped::integer;
EXCEPTION WHEN data_exception THEN
    RAISE '% is %; set it to a size such as 2GB', setting, quote_literal(current_setting(setting));
END $$;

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
    listed text[] := ARRAY(SELECT btrim(word[1], '"')
                           FROM regexp_matches(coalesce(parts[2], setting), '"[^"]*"|[^[:space:],]+', 'g') AS word);
    -- The application names and slots of WAL receivers that no failover promotes, such as Barman and Neon's storage.
    exempt text[] := array_remove(regexp_split_to_array(lower(concat_ws(',',
        'pg_receivewal,barman_receive_wal,barman,walproposer,wal_proposer_slot',
        current_setting('oxbow.wal_archivers', true), current_setting('oxbow.read_replicas', true), '')), ' *, *'), '');
    slots text[] := ARRAY(
        SELECT slot_name FROM pg_replication_slots
        WHERE slot_type = 'physical' AND NOT active AND NOT temporary AND slot_name <> ALL (exempt));
    own_name text := lower(current_setting('cluster_name')); -- under which this server would follow another
    connected bigint;
    unlisted bigint;
    known bigint;
    example text;
    absent text := '';
BEGIN
    -- Logical replication is connected to a database. It counts, like an exempt receiver, if it can confirm in place of
    -- a standby. The advice never suggests a default name, which other standbys may have too.
    SELECT count(*), count(*) FILTER (WHERE NOT listed && ARRAY['*', name]),
           min(coalesce(slot_name::text, nullif(nullif(name, 'walreceiver'), own_name)))
    INTO connected, unlisted, example
    FROM pg_stat_replication AS sender JOIN pg_stat_activity USING (pid)
         LEFT JOIN pg_replication_slots ON active_pid = pid AND NOT temporary, lower(sender.application_name) AS name
    WHERE name NOT IN ('pg_basebackup', 'barman_streaming_backup')
      AND ((datid IS NULL AND NOT exempt && ARRAY[name, slot_name::text]) OR listed && ARRAY['*', name]);
    -- CloudNativePG's servers share their cluster_name. It lists the primary last, and keeps a slot for each of the
    -- others. With the list (db-2, db-3, db-1) and the slots _cnpg_db_2 and _cnpg_db_3, this server is db-1.
    own_name := coalesce((
        SELECT min(name) FILTER (WHERE slot_name IS NULL)
        FROM unnest(listed) WITH ORDINALITY AS instances (name, place)
             LEFT JOIN pg_replication_slots ON slot_name = '_cnpg_' || translate(name, '-.', '__')
        WHERE substring(name FROM '^(.+)-[0-9]+$') = own_name
        HAVING count(slot_name) > 0 AND min(place) FILTER (WHERE slot_name IS NULL) = max(place)), own_name);
    -- Debian gives every server the same cluster_name, such as 15/main.
    IF own_name !~ '^[0-9]+/' AND own_name NOT IN (SELECT lower(application_name) FROM pg_stat_replication) THEN
        listed := array_remove(listed, own_name);
    END IF;
    known := greatest(oxbow_recall_standbys(connected), connected + cardinality(slots));
    IF slots <> '{}' THEN
        absent := format('; the unused replication slot %L counts as a standby until it is dropped', slots[1]);
    ELSIF known > connected THEN
        absent := '; a standby that has disconnected counts for ten more minutes';
    END IF;
    IF (setting = '' AND known > 0) OR (connected > 0 AND unlisted = connected) THEN
        why := concat('no standby of PostgreSQL is synchronous, so a failover could lose acknowledged records; list one '
                      'in synchronous_standby_names',
                      ', or ' || coalesce(quote_literal(coalesce(example, slots[1])), 'a replica''s slot'),
                      ' in oxbow.read_replicas if no failover promotes it', absent);
    ELSIF unlisted > 0 OR greatest(known, (SELECT count(DISTINCT name) FROM unnest(listed) AS name)) > required THEN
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
                          THEN (SELECT n_live_tup + n_dead_tup FROM pg_stat_all_tables WHERE relid = target) END;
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
            FROM pg_publication_tables WHERE schemaname = current_schema AND tablename = 'oxbow_rows' LIMIT 1);
END $$;

-- Sessions and takeovers need free connections more than appends do. The caller may be about to open one more.
-- One that has all its connections counts only those of brokers, because another application would take what it frees.
CREATE OR REPLACE FUNCTION oxbow_guard_connections(tripped boolean) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (
        SELECT format('PostgreSQL is close to %s, which is %s; allow three connections for each broker, and four more',
                      name, allowed)
        FROM (SELECT count(*), count(*) FILTER (WHERE usename = session_user),
                     count(*) FILTER (WHERE datname = current_database())
              FROM pg_stat_activity WHERE datid IS NOT NULL AND usesysid IS NOT NULL
                  AND (current_setting('oxbow.has_connections', true) IS DISTINCT FROM '1' OR
                       (usename, application_name) = (session_user, current_setting('application_name')))
             ) AS used (server, role, database),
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
-- Without an obstacle, `why` is set if commits wait for no standby, and the caller allows that.
CREATE OR REPLACE FUNCTION oxbow_check_rows(previous text, OUT obstacle text, OUT why text, OUT doubt text,
                                            OUT durability text, OUT table_id bigint)
LANGUAGE plpgsql AS $$
BEGIN -- edition 4
    PERFORM oxbow_check_server();
    IF to_regclass('oxbow_rows') IS NULL OR to_regclass('oxbow_standbys') IS NULL THEN
        RAISE 'the table oxbow_rows or oxbow_standbys has been dropped';
    ELSIF (SELECT relpersistence FROM pg_class WHERE oid = to_regclass('oxbow_rows')) <> 'p' THEN
        RAISE 'oxbow_rows is unlogged, so a crash would lose acknowledged records; run ALTER TABLE ... SET LOGGED';
    END IF;
    durability := oxbow_durability();
    table_id := oxbow_table_id();
    SELECT * INTO why, doubt FROM oxbow_guard_standbys();
    SELECT name, cause INTO obstacle, why FROM (VALUES
        (1, 'connections', oxbow_guard_connections(previous = 'connections')),
        (2, 'async_standby', CASE WHEN current_setting('oxbow.allows_no_standby', true) IS DISTINCT FROM '1' THEN why END),
        (3, 'publication', oxbow_guard_publications()),
        (4, 'table_size', oxbow_guard_table(previous = 'table_size')),
        (5, 'slot_lag', oxbow_guard_slots(previous = 'slot_lag')),
        (6, 'archive', oxbow_guard_archive(previous = 'archive')),
        (7, NULL, why)
    ) AS guards (rank, name, cause) WHERE cause IS NOT NULL ORDER BY rank LIMIT 1;
    PERFORM set_config('synchronous_commit', 'local', true); -- the standby may just have left
EXCEPTION WHEN OTHERS THEN -- reads share this connection, and an error would end it
    -- These classes of errors mean that a query does not fit the server. 42501 is a missing privilege.
    IF left(SQLSTATE, 2) IN ('0A', '21', '22', '42') AND SQLSTATE <> '42501' THEN
        obstacle := 'check_failed';
        why := format('a check for fast writes does not work on PostgreSQL %s, which is a fault in Oxbow; upgrade Oxbow, '
                      'or report this error: %s', split_part(current_setting('server_version'), ' ', 1), SQLERRM);
    ELSE
        obstacle := 'database_error';
        why := 'the broker cannot check whether PostgreSQL can take records: ' || SQLERRM;
    END IF;
END $$;

EXCEPTION WHEN insufficient_privilege THEN
    NULL; -- the older edition stays until its owner connects
END $guards$;
