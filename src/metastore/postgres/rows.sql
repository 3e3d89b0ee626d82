-- rows.sql - turns format 1 into format 2, which adds the rows. The step `install` runs it and guards.sql
-- under the head lock.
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

SELECT oxbow_table_id();
UPDATE oxbow_format SET version = 2;
