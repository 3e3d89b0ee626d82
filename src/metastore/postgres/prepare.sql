-- prepare.sql - sets a connection up, checks the role's privileges, and returns the state of the schema.
-- The broker has set search_path, oxbow.schema and the flags oxbow.may_create, oxbow.restoring (also for a recovery),
-- oxbow.recovering, oxbow.has_evidence and oxbow.allow_fsync_off.

-- These settings replace the defaults of the server, the database and the role. Older servers lack some of them.
SELECT count(set_config(name, wanted.value, false))
FROM (VALUES
    ('default_transaction_isolation', 'read committed'),
    -- Nothing may interrupt a commit. If something does, a warning is the only sign of it.
    ('transaction_timeout', '0'),
    ('idle_session_timeout', '0'),
    ('client_connection_check_interval', '0'),
    ('client_min_messages', 'warning'),
    -- Until oxbow_attach succeeds. Otherwise, abandoned attempts would use up the connections of a stalled server.
    ('lock_timeout', '2s'),
    -- Every statement is an index lookup, even if it was planned while its table was empty.
    ('plan_cache_mode', 'force_generic_plan'),
    ('enable_indexscan', 'on'),
    ('enable_tidscan', 'on'),
    ('enable_seqscan', 'off'),
    ('enable_bitmapscan', 'off'),
    ('max_parallel_workers_per_gather', '0'),
    ('jit', 'off'),
    -- The server drops the connection of a broker that has vanished, with its locks and its snapshot. That of a session
    -- lasts as long as the session, whose timeout is in oxbow.timeout_ms.
    ('tcp_keepalives_idle', '3'),
    ('tcp_keepalives_interval', '1'),
    ('tcp_user_timeout', greatest(nullif(current_setting('oxbow.timeout_ms', true), '')::integer, 8000)::text)
) AS wanted (name, value)
WHERE current_setting(name, true) IS NOT NULL;

SET oxbow.previews = 1; -- see oxbow_find_loss

DO $$
DECLARE
    home text := current_setting('oxbow.schema');
    home_id oid := to_regnamespace(quote_ident(home));
    missing text;
BEGIN
    IF NOT has_schema_privilege(home_id, 'USAGE') THEN
        missing := format('USAGE on the schema %I', home);
    ELSIF to_regclass('oxbow_format') IS NOT NULL THEN
        IF (SELECT version FROM oxbow_format) > 2 THEN
            RAISE SQLSTATE 'OX001' USING MESSAGE = format(
                'the tables in the schema %I have the newer format %s; upgrade Oxbow',
                home, (SELECT version FROM oxbow_format));
        END IF;
        PERFORM set_config('oxbow.format', version::text, true) FROM oxbow_format;
        SELECT format('%s on the table %I.%I', privilege, home, name) INTO missing
        FROM unnest('{oxbow_head,oxbow_nodes,oxbow_sessions,oxbow_changes,oxbow_history}'::text[]) AS name,
             unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS privilege
        WHERE NOT has_table_privilege(name, privilege);
    ELSIF NOT current_setting('oxbow.may_create')::boolean THEN
        RAISE SQLSTATE 'OX002' USING MESSAGE = format(
            'the tables in the schema %I are gone; with a bucket, stop all brokers and run oxbowd --restore-metadata '
            '--from-bucket', home);
    ELSIF NOT has_schema_privilege(home_id, 'CREATE') THEN
        missing := format('CREATE on the schema %I', home);
    ELSIF home_id IS NULL AND NOT has_database_privilege(current_database(), 'CREATE') THEN
        missing := format('CREATE on the database %I, for the schema %I', current_database(), home);
    END IF;
    IF missing IS NOT NULL THEN
        RAISE insufficient_privilege USING MESSAGE = format(
            'the role %I needs %s; grant it, or select a schema of this role with schema=NAME in the URL',
            current_user, missing);
    END IF;
END $$;

SELECT CASE
    WHEN to_regclass('oxbow_format') IS NULL THEN 'missing'
    WHEN edition >= 5 THEN 'current'
    WHEN (SELECT bool_and(pg_has_role(proowner, 'USAGE') AND has_schema_privilege(pronamespace, 'CREATE')) FROM pg_proc
          WHERE proname ~ '^oxbow_' AND pronamespace = to_regnamespace(quote_ident(current_schema)))
        THEN 'replaceable'
    ELSE 'outdated'
END, (to_regclass('oxbow_rows') IS NOT NULL)::integer -- PG_ROWS_*
    + CASE current_setting('oxbow.format', true) WHEN '2' THEN 2 ELSE 0 END, coalesce(edition, 0)
FROM CAST(substring(obj_description(to_regproc('oxbow_run'), 'pg_proc') FROM '^edition ([0-9]+)') AS integer) AS edition;
