-- routines.sql - the routines for the nodes. A broker that finds an older edition of them runs this file.
--
-- Brokers of the previous release call them too, and a call that is running may mix two editions. An edition keeps all
-- signatures and adds no object, because pg_restore --clean of an older dump could not drop the schema otherwise.
-- New arguments are therefore settings of the connection (see prepare.sql).
--
-- Stored by 0.6.0: this edition. It has cases for sessions of 0.3.0 and 0.4.0, whose settings are NULL. They must stay
-- while a broker installs its routines before it checks the live brokers, or a refused start would take them away from
-- a cluster that still needs them.
--
-- While an old snapshot is open, `id = x` visits every version that the row has had since. Frequent statements use
-- `id BETWEEN x AND x ORDER BY id DESC LIMIT 1` instead, and update by ctid under a lock. That scans the index backward
-- and stops at the visible version, which is usually on the table's last page.
--
-- The routines raise these errors, each before any node has changed:
--   OX001  the server's set-up is refused
--   OX002  the server lacks commits, or may lack some
--   OX003  the broker must connect again

DO $$
BEGIN
    PERFORM FROM oxbow_head WHERE id = 1 FOR UPDATE;
    -- The first edition kept no ended sessions. This row stands for them.
    INSERT INTO oxbow_sessions SELECT -1, 0, 0, 0, 0
    WHERE to_regproc('oxbow_run') IS NOT NULL AND obj_description(to_regproc('oxbow_run'), 'pg_proc') IS NULL
    ON CONFLICT DO NOTHING;
END $$;

-- ---- The tree. An edit that fails raises the name of its error.

CREATE OR REPLACE FUNCTION oxbow_get(target text) RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
    key bytea := oxbow_id(target);
    node oxbow_nodes;
BEGIN
    SELECT * INTO node FROM oxbow_nodes WHERE id BETWEEN key AND key ORDER BY id DESC LIMIT 1;
    RETURN oxbow_item('n', node.value, node.version, node.created_ms, node.modified_ms, node.session);
END $$;

CREATE OR REPLACE FUNCTION oxbow_children(target text) RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
    names bytea;
BEGIN
    SELECT (SELECT coalesce(string_agg(oxbow_string(substr(child.path, length(target) + 2)), ''), '')
            FROM oxbow_nodes AS child WHERE oxbow_is_child(child.id, target))
    INTO names FROM oxbow_nodes WHERE id = oxbow_id(target);
    RETURN oxbow_item('l', names);
END $$;

-- Creates the missing nodes above a path, and returns their events.
CREATE OR REPLACE FUNCTION oxbow_create_parents(target text, now_ms bigint) RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
    events bytea := '';
    key bytea;
    holder bigint;
BEGIN
    LOOP
        target := oxbow_parent(target);
        key := oxbow_id(target);
        SELECT session INTO holder FROM oxbow_nodes WHERE id BETWEEN key AND key ORDER BY id DESC LIMIT 1;
        EXIT WHEN FOUND;
        INSERT INTO oxbow_nodes VALUES (0, now_ms, now_ms, 0, 0, key, target, '');
        events := oxbow_event('+', target) || events;
    END LOOP;
    IF holder <> 0 THEN
        RAISE 'INVALID';
    END IF;
    RETURN events;
END $$;

-- Returns the path of a new sequential node, whose parent exists.
CREATE OR REPLACE FUNCTION oxbow_next_path(prefix text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    parent bytea := oxbow_id(oxbow_parent(prefix));
    target text;
BEGIN
    LOOP
        UPDATE oxbow_nodes SET next_number = next_number + 1
        WHERE ctid = (SELECT ctid FROM oxbow_nodes WHERE id BETWEEN parent AND parent ORDER BY id DESC LIMIT 1)
        RETURNING prefix || to_char(next_number - 1, 'FM9999999990000000000') INTO STRICT target;
        EXIT WHEN NOT EXISTS (SELECT FROM oxbow_nodes WHERE id = oxbow_id(target));
    END LOOP;
    RETURN target;
END $$;

CREATE OR REPLACE FUNCTION oxbow_edit(step oxbow_step, caller bigint, now_ms bigint, OUT item bytea, OUT events bytea)
LANGUAGE plpgsql AS $$
DECLARE
    ephemeral boolean := step.flags & 1 <> 0;
    sequential boolean := step.flags & 2 <> 0;
    key bytea;
    node record;
BEGIN
    events := '';
    IF sequential THEN
        events := oxbow_create_parents(step.path, now_ms);
        step.path := oxbow_next_path(step.path);
    END IF;
    key := oxbow_id(step.path);
    SELECT version, created_ms, session, ctid AS place INTO node FROM oxbow_nodes
    WHERE id BETWEEN key AND key ORDER BY id DESC LIMIT 1;
    IF step.kind = 'delete' AND NOT FOUND THEN
        RAISE 'NOT_FOUND';
    ELSIF step.expected NOT IN (-2, coalesce(node.version, -1)) THEN -- OX_META_ANY and OX_META_ABSENT
        RAISE 'BAD_VERSION';
    ELSIF step.kind = 'delete' THEN
        IF EXISTS (SELECT FROM oxbow_nodes WHERE oxbow_is_child(id, step.path)) THEN
            RAISE 'NOT_EMPTY';
        END IF;
        DELETE FROM oxbow_nodes WHERE id = key;
        events := oxbow_event('-', step.path);
    ELSIF step.kind = 'put' THEN
        IF step.version < 0 THEN -- not an import
            step.version := coalesce(node.version + 1, 0);
            step.created_ms := coalesce(node.created_ms, now_ms);
            step.modified_ms := now_ms;
        END IF;
        IF FOUND THEN
            events := oxbow_event('=', step.path);
            UPDATE oxbow_nodes
            SET version = step.version, created_ms = step.created_ms, modified_ms = step.modified_ms, value = step.value
            WHERE ctid = node.place RETURNING id INTO STRICT key;
        ELSE
            events := events || oxbow_create_parents(step.path, now_ms) || oxbow_event('+', step.path);
            node.session := CASE WHEN ephemeral THEN caller ELSE 0 END;
            INSERT INTO oxbow_nodes
            VALUES (step.version, step.created_ms, step.modified_ms, node.session, 0, key, step.path, step.value);
        END IF;
        item := oxbow_item('n', CASE WHEN sequential THEN decode(step.path, 'escape') ELSE '' END,
                           step.version, step.created_ms, step.modified_ms, node.session);
    END IF;
END $$;

-- ---- Revisions

CREATE OR REPLACE FUNCTION oxbow_is_synchronous() RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT current_setting('synchronous_standby_names') <> ''
$$;

CREATE OR REPLACE FUNCTION oxbow_is_restoring() RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT current_setting('oxbow.restoring')::boolean
$$;

-- Each promotion raises it. It is NULL on a service that shows neither its write-ahead log nor its control file.
CREATE OR REPLACE FUNCTION oxbow_timeline() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    RETURN ('x' || left(pg_walfile_name('1/1'), 8))::bit(32)::bigint; -- any position gives the current timeline
EXCEPTION WHEN OTHERS THEN
    BEGIN
        -- The first checkpoint after a promotion can take minutes. Until then, only the second value is the new one.
        RETURN greatest((pg_control_checkpoint()).timeline_id, (pg_control_recovery()).min_recovery_end_timeline);
    EXCEPTION WHEN OTHERS THEN
        RETURN NULL;
    END;
END $$;

-- Stores the events of this transaction. Returns its revision, or NULL if it has changed no node.
CREATE OR REPLACE FUNCTION oxbow_record(new_events bytea) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    recovering boolean := current_setting('oxbow.recovering', true) IS NOT DISTINCT FROM '1';
    created bigint;
    place tid;
BEGIN
    IF new_events <> '' THEN
        SELECT ctid INTO place FROM oxbow_head WHERE id BETWEEN 1 AND 1 ORDER BY id DESC LIMIT 1 FOR UPDATE;
        UPDATE oxbow_head
        SET revision = revision + 1, token = next_token,
            synchronous = synchronous AND (oxbow_is_synchronous() OR oxbow_is_restoring())
        WHERE ctid = place RETURNING revision INTO STRICT created;
        INSERT INTO oxbow_changes VALUES (created % 4096, created, new_events)
        ON CONFLICT (slot) DO UPDATE SET revision = excluded.revision, events = excluded.events;
    END IF;
    IF oxbow_is_restoring() AND (position(oxbow_event('+', '/oxbow/restored') IN new_events) > 0
                                 OR position(oxbow_event('=', '/oxbow/restored') IN new_events) > 0) THEN
        UPDATE oxbow_head
        SET has_lost = false, timeline = oxbow_timeline(), restored_timeline = coalesce(oxbow_timeline(), 0),
            table_id = tableoid, synchronous = synchronous AND oxbow_is_synchronous()
        WHERE id = 1;
        DELETE FROM oxbow_sessions WHERE id < 0;
        UPDATE oxbow_sessions SET must_vouch = false WHERE id > 0 AND must_vouch AND recovering;
    END IF;
    RETURN created;
END $$;

-- Returns the head item, with the events after a revision if they are still there and not too many.
CREATE OR REPLACE FUNCTION oxbow_changes_since(seen bigint) RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
    head oxbow_head;
    parts bytea[];
    part bytea;
    bytes bigint := 0;
    has_rows integer; -- PG_ROWS_*
BEGIN
    SELECT * INTO STRICT head FROM oxbow_head WHERE id BETWEEN 1 AND 1 ORDER BY id DESC LIMIT 1;
    -- Locking oxbow_format also refreshes this connection's cache of the catalog.
    has_rows := (to_regclass('oxbow_rows') IS NOT NULL)::integer + 2 * count(*) FROM oxbow_format WHERE version = 2;
    WHILE seen < head.revision LOOP
        seen := seen + 1;
        SELECT events INTO part FROM oxbow_changes WHERE slot = seen % 4096 AND revision = seen;
        IF NOT FOUND OR bytes > 8000000 THEN
            RETURN oxbow_item('h', '', head.revision, head.token, 1, has_rows);
        END IF;
        parts := array_append(parts, part);
        bytes := bytes + length(part);
    END LOOP;
    part := oxbow_join(parts);
    RETURN oxbow_item('h', part, head.revision, head.token, 0, has_rows);
END $$;

CREATE OR REPLACE FUNCTION oxbow_has_revision(seen bigint, seen_token bigint) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT token = seen_token AND revision >= seen FROM oxbow_head
            WHERE id BETWEEN 1 AND 1 ORDER BY id DESC LIMIT 1) IS TRUE
        OR EXISTS (SELECT FROM oxbow_history WHERE token = seen_token AND revision >= seen);
END $$;

-- Returns why a new connection must not trust the nodes, or NULL. `seen` is negative at the open.
CREATE OR REPLACE FUNCTION oxbow_find_loss(head oxbow_head, caller bigint, seen bigint, seen_token bigint,
                                           seen_timeline bigint)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    recovering boolean := current_setting('oxbow.recovering', true) IS NOT DISTINCT FROM '1';
    has_evidence boolean := nullif(current_setting('oxbow.has_evidence', true), '');
    is_old_release boolean := has_evidence IS NULL;
    promoted boolean := oxbow_timeline() > head.timeline;
    repaired boolean := NOT is_old_release AND seen_timeline BETWEEN 1 AND head.restored_timeline - 1;
BEGIN
    -- Such a session checks the format before it has the head lock, so the rows may have been installed since.
    IF is_old_release AND EXISTS (SELECT FROM oxbow_format WHERE version > 1) THEN
        RAISE SQLSTATE 'OX001' USING MESSAGE = 'the tables have a newer format; upgrade Oxbow';
    END IF;
    IF seen >= 0 AND NOT oxbow_has_revision(seen, seen_token) THEN
        -- Without one of the three signs, the tables may have been restored, or belong to another cluster.
        IF NOT recovering AND NOT repaired AND (
            promoted OR EXISTS (SELECT FROM oxbow_sessions WHERE id = caller)
            OR (oxbow_has_revision(0, seen_token) AND seen_timeline BETWEEN head.restored_timeline AND head.timeline - 1)
        ) THEN
            UPDATE oxbow_head SET has_lost = true WHERE id = 1;
            INSERT INTO oxbow_sessions SELECT -caller, 0, 0, 0, 0 WHERE is_old_release ON CONFLICT DO NOTHING;
        END IF;
        RETURN format('the server is at revision %s, and lacks the revision %s that this broker has seen',
                      head.revision, seen);
    ELSIF oxbow_is_restoring() THEN -- the timeline stays, so a restore that does not finish leaves the doubt behind
        -- A restore with `oxbow.previews` sets this flag itself, once its plan is accepted.
        UPDATE oxbow_head SET has_lost = true WHERE id = 1 AND promoted AND NOT head.synchronous AND NOT recovering
            AND current_setting('oxbow.previews', true) IS DISTINCT FROM '1';
        RETURN NULL;
    ELSIF head.table_id <> to_regclass('oxbow_head') THEN
        RETURN 'the tables were loaded from a dump, which lacks any later commits';
    ELSIF head.has_lost THEN
        RETURN 'a broker has flagged the tables, because the server may lack commits';
    ELSIF seen < 0 AND promoted AND NOT head.synchronous THEN
        RETURN format('the server was promoted while no broker was connected (timeline %s, formerly %s), and nothing '
                      'in the database shows whether it has every commit', oxbow_timeline(), head.timeline);
    ELSIF has_evidence AND NOT EXISTS (SELECT FROM oxbow_sessions WHERE connection >> 48 = 0) THEN
        UPDATE oxbow_sessions SET must_vouch = false WHERE id > 0 AND must_vouch;
    ELSIF promoted AND NOT head.synchronous THEN
        IF EXISTS (SELECT FROM oxbow_sessions WHERE id < 0 AND id <> -caller AND must_vouch) THEN
            UPDATE oxbow_head SET has_lost = true WHERE id = 1;
            RETURN 'the server was promoted, and may lack the commits of a broker that has not connected again';
        END IF;
        UPDATE oxbow_sessions SET must_vouch = true WHERE id > 0 AND connection >> 48 <> 3;
    END IF;
    -- After pg_upgrade, the timelines start again from 1, and an earlier restore must not seem to have repaired them.
    UPDATE oxbow_head SET timeline = oxbow_timeline(), restored_timeline = least(restored_timeline, oxbow_timeline())
    WHERE id = 1;
    DELETE FROM oxbow_sessions WHERE id < 0 AND NOT EXISTS (SELECT FROM oxbow_sessions WHERE id > 0 AND must_vouch);
    RETURN NULL;
END $$;

-- ---- The server's set-up

-- The server reloads its settings only between statements, so the result holds for the caller's commit.
CREATE OR REPLACE FUNCTION oxbow_check_server() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    refusal text := CASE
        WHEN current_setting('transaction_read_only') = 'on' THEN
            'the server is read-only'
        WHEN current_setting('synchronous_commit') = 'off' THEN
            'synchronous_commit=off loses confirmed commits in a crash; set it to on for this role'
        WHEN current_setting('synchronous_commit') = 'local' AND oxbow_is_synchronous() THEN
            'synchronous_commit=local does not wait for the synchronous standby; set it to on for this role'
        WHEN current_setting('fsync') = 'off' AND current_setting('oxbow.allow_fsync_off', true) IS DISTINCT FROM '1' THEN
            'fsync=off loses confirmed commits in a power failure; set it to on, or add allow_fsync_off=true to the '
            'URL if a storage service makes commits durable, as on Neon'
    END;
BEGIN
    IF refusal IS NOT NULL THEN
        RAISE SQLSTATE 'OX001' USING MESSAGE = refusal;
    END IF;
END $$;

-- Returns a warning if commits do not wait for every standby, or if a promoted server has none; otherwise NULL. An
-- ordinary role sees the names of the standbys, but not their sync_state.
CREATE OR REPLACE FUNCTION oxbow_find_lagging_standby() RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    setting text := lower(current_setting('synchronous_standby_names'));
    listed text[] := ARRAY(SELECT btrim(word[1], '"') FROM regexp_matches(setting, '"[^"]*"|[^[:space:],()]+', 'g') word);
    required bigint := coalesce(substring(setting FROM '^(?:any|first)? *([0-9]+) *[(]'), '1');
    -- As in oxbow_guard_standbys, which exists only with fast writes.
    exempt text[] := array_remove(regexp_split_to_array(lower(concat_ws(',',
        'pg_receivewal,barman_receive_wal,barman,walproposer,wal_proposer_slot',
        current_setting('oxbow.wal_archivers', true), current_setting('oxbow.read_replicas', true), '')), ' *, *'), '');
    logical integer[] := '{}';
    standbys bigint;
    connected bigint;
    standby text;
BEGIN
    -- Logical replication is connected to a database, also before it uses a slot. Some services hide this view.
    IF has_table_privilege('pg_stat_activity', 'SELECT') THEN
        logical := ARRAY(SELECT pid FROM pg_stat_activity WHERE datid IS NOT NULL);
    END IF;
    SELECT count(*), count(pid), min(name) FILTER (WHERE NOT listed && ARRAY['*', lower(name)])
    INTO standbys, connected, standby FROM (
        SELECT application_name, slot_name::text, pid
        FROM pg_stat_replication LEFT JOIN pg_replication_slots ON active_pid = pid
        WHERE application_name NOT IN ('pg_basebackup', 'barman_streaming_backup')
          AND ((pid <> ALL (logical) AND slot_type IS DISTINCT FROM 'logical')
               OR listed && ARRAY['*', lower(application_name)])
        UNION ALL
        SELECT slot_name::text, NULL, NULL FROM pg_replication_slots
        WHERE slot_type = 'physical' AND NOT active AND setting = ''
    ) AS known (name, slot, pid)
    WHERE NOT exempt && ARRAY[lower(name), slot] OR listed && ARRAY['*', lower(name)];
    RETURN CASE
        -- If the setting names a standby, commits wait for it instead of having one copy.
        WHEN connected = 0 AND setting = '' AND oxbow_timeline() > 1
             AND current_setting('oxbow.allows_single_copy', true) IS DISTINCT FROM '1' THEN
            'PostgreSQL has been promoted or restored and has no standby, so there is only one copy of the newest '
            'metadata, and of the newest records with fast writes; add a standby, or accept that with '
            'metadataStoreAllowSingleCopy=true'
        WHEN standby IS NOT NULL THEN
            format('the PostgreSQL standby %L is not synchronous, so promoting it can lose confirmed commits; '
                   'list it in synchronous_standby_names, or in oxbow.read_replicas if no failover promotes it', standby)
        WHEN standbys > required THEN
            format('PostgreSQL waits for %s of its %s standbys, so the others are not synchronous; promote only the '
                   'most advanced one', required, standbys)
    END;
END $$;

-- A promoted server does not know which of the standbys it was, so it is trusted only if all were synchronous.
-- That includes those that the operator has exempted, because a person can still promote one.
CREATE OR REPLACE FUNCTION oxbow_note_standbys() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    waits_for_all boolean := oxbow_is_synchronous() AND oxbow_find_lagging_standby() IS NULL
                             AND concat(current_setting('oxbow.read_replicas', true),
                                        current_setting('oxbow.wal_archivers', true)) = '';
    head oxbow_head;
BEGIN
    IF oxbow_is_restoring() THEN
        RETURN;
    END IF;
    SELECT * INTO head FROM oxbow_head WHERE id BETWEEN 1 AND 1 ORDER BY id DESC LIMIT 1;
    IF head.synchronous IS DISTINCT FROM waits_for_all OR (head.timeline IS NULL AND oxbow_timeline() IS NOT NULL) THEN
        UPDATE oxbow_head SET synchronous = waits_for_all, timeline = coalesce(timeline, oxbow_timeline()) WHERE id = 1;
    END IF;
END $$;

CREATE OR REPLACE FUNCTION oxbow_warning() RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    warnings text[] := ARRAY[CASE WHEN oxbow_is_synchronous() AND current_setting('oxbow.trusts_failover', true) = '1'
                                  THEN NULL ELSE oxbow_find_lagging_standby() END];
    head oxbow_head;
    ring_age integer; -- of the oldest change, in transactions; NULL until the ring is full
BEGIN
    SELECT * INTO head FROM oxbow_head WHERE id BETWEEN 1 AND 1 ORDER BY id DESC LIMIT 1;
    IF NOT head.synchronous AND (head.timeline IS NULL OR oxbow_timeline() IS NULL) THEN
        warnings := array_append(warnings, 'this role cannot read PostgreSQL''s timeline, so the promotion of a lagging '
            'copy may go unnoticed; grant it EXECUTE on pg_walfile_name, or run oxbowd --restore-metadata after one');
    END IF;
    IF oxbow_is_synchronous() AND current_setting('synchronous_commit') = 'remote_write' THEN
        warnings := array_append(warnings, 'PostgreSQL has synchronous_commit=remote_write, so a standby that loses '
            'power can lose confirmed commits; set it to on');
    END IF;
    IF current_setting('autovacuum') = 'off' THEN
        warnings := array_append(warnings,
            'PostgreSQL has autovacuum=off, so the metadata tables keep growing; set it to on');
    END IF;
    -- A commit since the read of the head may have reused the slot.
    SELECT age(xmin) INTO ring_age FROM oxbow_changes
    WHERE slot = (head.revision + 1) % 4096 AND revision <= head.revision;
    BEGIN
        -- Every snapshot is as old as the oldest transaction that has written, in any database. That one is named first.
        warnings := warnings || ARRAY(
            SELECT holder || ' has kept PostgreSQL from vacuuming for 4096 commits or more, so the metadata tables grow '
                             'and writes slow down until it is gone'
            FROM (
                SELECT 1, transaction, format('the prepared transaction %s', transaction) FROM pg_prepared_xacts
                UNION ALL
                SELECT rank, horizon, format('a transaction of the server process %s (%L)', pid, application_name)
                FROM pg_stat_activity, LATERAL (VALUES (1, backend_xid), (3, backend_xmin)) AS kept (rank, horizon)
                WHERE rank = 1 OR (datname = current_database() AND pid <> pg_backend_pid()
                                   AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum))
                UNION ALL
                SELECT 2, backend_xmin, format('a query on the standby %L', application_name) FROM pg_stat_replication
                UNION ALL
                SELECT 2, xmin, format(CASE WHEN active THEN 'a query on the standby with the slot %L'
                                            ELSE 'the unused replication slot %L' END, slot_name)
                FROM pg_replication_slots
            ) AS holders (rank, horizon, holder)
            WHERE ring_age > 0 AND age(horizon) >= ring_age ORDER BY age(horizon) DESC, rank, holder LIMIT 1);
    EXCEPTION WHEN insufficient_privilege THEN
        NULL; -- some services hide these views
    END;
    RETURN array_to_string(warnings, '. Also, ');
END $$;

-- ---- Sessions

-- Ends a session unless it has been renewed, and returns the events. A negative count matches any.
CREATE OR REPLACE FUNCTION oxbow_end_session(target bigint, seen_renewals bigint) RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
    recovering boolean := current_setting('oxbow.recovering', true) IS NOT DISTINCT FROM '1';
    events bytea;
    ended oxbow_sessions;
BEGIN
    IF recovering AND EXISTS (SELECT FROM oxbow_sessions WHERE id = target AND must_vouch)
       AND NOT (SELECT has_lost FROM oxbow_head WHERE id = 1) THEN
        RETURN NULL; -- its end would flag the tables
    END IF;
    DELETE FROM oxbow_sessions WHERE id = target AND (renewals = seen_renewals OR seen_renewals < 0)
    RETURNING * INTO ended;
    IF FOUND THEN
        WITH deleted AS (DELETE FROM oxbow_nodes WHERE session = target AND session <> 0 RETURNING path)
        SELECT string_agg(oxbow_event('-', path), '') INTO events FROM deleted;
        UPDATE oxbow_head SET has_lost = true WHERE id = 1 AND ended.must_vouch; -- nobody knows what it had written
        INSERT INTO oxbow_sessions
        SELECT -target, 0, 0, ended.connection, 0, (oxbow_timeline() > timeline) IS TRUE FROM oxbow_head
        WHERE id = 1 AND ended.connection >> 48 <> 3
          AND (recovering OR has_lost OR table_id <> tableoid OR oxbow_timeline() > timeline
               OR EXISTS (SELECT FROM oxbow_sessions WHERE id > 0 AND must_vouch))
        ON CONFLICT DO NOTHING;
    END IF;
    RETURN events;
END $$;

-- A session that may be ended before its timeout comes with its broker's address and the state of its lock (peer.h).
-- The end of one that must vouch would halt the cluster, and a restore relies on the timeout to outlast all leases.
CREATE OR REPLACE FUNCTION oxbow_survey() RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
    warning bytea := convert_to(oxbow_warning(), 'UTF8');
    caller bigint := current_setting('oxbow.session', true);
    watches boolean := current_setting('oxbow.has_lock', true) = '1'; -- only ordinary sessions have one
    items bytea := oxbow_item('w', warning, 5);
    other record;
    address text[];
    is_free boolean;
BEGIN
    -- One backward scan for each session skips its old versions.
    FOR other IN
        WITH RECURSIVE listed AS (
            (SELECT * FROM oxbow_sessions WHERE id > 0 ORDER BY id DESC LIMIT 1)
            UNION ALL
            SELECT following.* FROM listed, LATERAL (
                SELECT * FROM oxbow_sessions WHERE id > 0 AND id < listed.id ORDER BY id DESC LIMIT 1) AS following
        )
        SELECT * FROM listed
    LOOP
        address := NULL;
        is_free := false;
        IF watches AND other.id <> caller AND other.connection >> 48 = 1 AND NOT other.must_vouch THEN
            SELECT regexp_match(split_part(path, '/', 4), '^(.+):([0-9]+)$') INTO address FROM oxbow_nodes
            WHERE session = other.id AND session <> 0 AND starts_with(path, '/loadbalance/brokers/') LIMIT 1;
            is_free := CASE WHEN pg_try_advisory_lock(other.id) THEN pg_advisory_unlock(other.id) ELSE false END;
        END IF;
        items := items || oxbow_item('s', coalesce(oxbow_string(btrim(address[1], '[]')) || oxbow_string(address[2]), ''),
                                     other.id, other.renewals, other.timeout_ms, is_free::integer);
    END LOOP;
    RETURN items;
END $$;

-- ---- What brokers call. Both procedures commit before they answer, so no lock ever waits for the network.

-- Gives the session to this connection, or starts the spare one if it has ended.
-- The commit also waits until the synchronous standbys have every earlier commit, even an interrupted one.
CREATE OR REPLACE PROCEDURE oxbow_attach(INOUT caller bigint, INOUT seen bigint, INOUT seen_token bigint,
                                         INOUT seen_timeline bigint, INOUT warning text, spare bigint,
                                         predecessor bigint, link bigint, wanted_timeout_ms bigint)
LANGUAGE plpgsql AS $$
DECLARE
    head oxbow_head;
    newest bigint;
    loss text;
BEGIN
    PERFORM oxbow_check_server();
    UPDATE oxbow_head SET next_token = DEFAULT WHERE id = 1 RETURNING * INTO STRICT head;
    SELECT coalesce(max(number), 0) INTO newest FROM oxbow_history;
    INSERT INTO oxbow_history VALUES (head.token, head.revision, newest + 1) ON CONFLICT DO NOTHING;
    DELETE FROM oxbow_history WHERE number <= newest - 100000;

    loss := oxbow_find_loss(head, caller, seen, seen_token, seen_timeline);
    IF loss IS NOT NULL THEN
        COMMIT; -- a former primary that has lost its synchronous standby gets no further
        IF oxbow_timeline() < seen_timeline THEN
            RAISE SQLSTATE 'OX001' USING MESSAGE = 'this is a former primary or an old backup: ' || loss;
        END IF;
        RAISE SQLSTATE 'OX002' USING MESSAGE = loss || CASE
            WHEN seen >= 0 THEN '; unless the brokers recover by themselves, stop them all, and run oxbowd --restore-metadata'
            ELSE '; if this database replaces the original, stop all brokers and run oxbowd --restore-metadata, which '
                 'takes over the original''s storage; for a second cluster such as staging, use oxbowd '
                 '--copy-settings-to instead'
        END;
    END IF;
    PERFORM oxbow_note_standbys();
    PERFORM oxbow_record(oxbow_end_session(predecessor, -1));
    caller := coalesce((SELECT id FROM oxbow_sessions WHERE id = caller), spare);
    INSERT INTO oxbow_sessions AS stored VALUES (caller, wanted_timeout_ms, 0, link, to_regclass('oxbow_sessions'))
    ON CONFLICT (id) DO UPDATE
    SET renewals = stored.renewals + 1, connection = link, table_id = excluded.table_id, must_vouch = false
    WHERE stored.connection < link;
    IF NOT FOUND THEN
        RAISE SQLSTATE 'OX003' USING MESSAGE = 'a later connection has taken the session';
    END IF;
    -- The lock is shared, because the server may not have noticed the end of the session's previous connection.
    IF link >> 48 = 1 AND (
        SELECT bool_and(has_function_privilege(name || '(bigint)', 'EXECUTE'))
        FROM unnest('{pg_advisory_lock_shared,pg_advisory_unlock,pg_try_advisory_lock,pg_try_advisory_xact_lock}'::text[]) name
    ) THEN
        PERFORM pg_advisory_lock_shared(caller), set_config('oxbow.has_lock', '1', false);
    END IF;
    SELECT revision, token, timeline INTO seen, seen_token, seen_timeline FROM oxbow_head WHERE id = 1;
    PERFORM set_config('oxbow.session', caller::text, false), set_config('lock_timeout', '0', false);
    COMMIT;
    warning := oxbow_warning();
END $$;

-- Takes the locks that a batch needs, and checks that this connection may run it.
CREATE OR REPLACE FUNCTION oxbow_admit(caller bigint, link bigint, seen bigint, seen_token bigint, kinds text[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    place tid;
BEGIN
    PERFORM oxbow_check_server();
    IF 'survey' = ANY (kinds) THEN
        PERFORM oxbow_note_standbys();
    END IF;
    IF kinds && '{write,end,install,recover}' THEN
        PERFORM FROM oxbow_head WHERE id BETWEEN 1 AND 1 ORDER BY id DESC LIMIT 1 FOR UPDATE;
    END IF;
    IF kinds && '{write,end,install,recover,survey}' THEN
        SELECT ctid INTO place FROM oxbow_sessions WHERE id BETWEEN caller AND caller ORDER BY id DESC LIMIT 1 FOR UPDATE;
        UPDATE oxbow_sessions SET renewals = renewals + 1 WHERE ctid = place AND connection = link AND table_id = tableoid;
    ELSE
        PERFORM FROM oxbow_sessions
        WHERE connection = link AND table_id = tableoid AND id BETWEEN caller AND caller ORDER BY id DESC LIMIT 1;
    END IF;
    IF NOT FOUND OR NOT oxbow_has_revision(seen, seen_token) THEN
        RAISE SQLSTATE 'OX003' USING MESSAGE = 'the session has ended or moved, or the tables have been restored';
    ELSIF (SELECT has_lost FROM oxbow_head WHERE id BETWEEN 1 AND 1 ORDER BY id DESC LIMIT 1)
          AND NOT oxbow_is_restoring() THEN
        RAISE SQLSTATE 'OX003' USING MESSAGE = 'the server may have lost commits';
    END IF;
END $$;

-- Runs steps until their results are too large. The broker sends the remaining calls again.
--
-- Nearly every write checks the version of /oxbow/instance (move/metadata/record.h). Under the head lock only this batch
-- can change that node, so the check runs once. Topics that load together also ask for the same node in a row.
CREATE OR REPLACE FUNCTION oxbow_execute(caller bigint, steps oxbow_step[], OUT items bytea[], OUT events bytea[])
LANGUAGE plpgsql AS $$
DECLARE
    now_ms bigint := oxbow_now_ms();
    bytes bigint := 0;
    step oxbow_step;
    item bytea;
    part oxbow_step;
    edit record;
    fence_version bigint;
    applied integer;
    last_part integer;
    repeats boolean;
    upgraded boolean;
    doubt integer;
BEGIN
    FOR i IN 1 .. cardinality(steps) LOOP
        CONTINUE WHEN i <= last_part;
        repeats := step.kind = 'get' AND step = steps[i];
        step := steps[i];
        IF step.kind IN ('get', 'children') THEN
            item := CASE WHEN repeats THEN item WHEN step.kind = 'get' THEN oxbow_get(step.path)
                         ELSE oxbow_children(step.path) END;
            items := array_append(items, coalesce(item || oxbow_item('d', 'OK'), oxbow_item('d', 'NOT_FOUND')));
            bytes := bytes + coalesce(length(item), 0);
            EXIT WHEN bytes > 8000000;
        ELSIF step.kind = 'write' THEN
            applied := 0;
            last_part := i + step.expected;
            BEGIN
                WHILE applied < step.expected LOOP
                    part := steps[i + applied + 1];
                    IF part.expected = fence_version AND part.kind = 'check' AND part.path = '/oxbow/instance' THEN
                        events := array_append(events, '');
                    ELSE
                        edit := oxbow_edit(part, caller, now_ms);
                        items := array_append(items, edit.item);
                        events := array_append(events, edit.events);
                        IF part.path = '/oxbow/instance' THEN
                            fence_version := CASE WHEN part.kind = 'check' AND part.expected >= 0 THEN part.expected END;
                        END IF;
                    END IF;
                    applied := applied + 1;
                END LOOP;
                items := array_append(items, oxbow_item('d', 'OK'));
            EXCEPTION WHEN raise_exception THEN
                fence_version := NULL;
                events := events[1 : cardinality(events) - applied];
                items := array_append(items, oxbow_item('d', decode(SQLERRM, 'escape'), applied));
            END;
        ELSIF step.kind = 'end' THEN
            events := array_append(events, oxbow_end_session(step.version, step.expected));
        ELSIF step.kind = 'install' THEN
            BEGIN
                item := oxbow_item('n', '') || oxbow_item('d', 'OK');
                IF EXISTS (SELECT FROM oxbow_sessions WHERE id > 0 AND connection >> 48 = 0) THEN
                    item := oxbow_item('d', 'CONFLICT');
                ELSIF EXISTS (SELECT FROM oxbow_format WHERE version = 1) OR to_regclass('oxbow_rows') IS NULL THEN
                    EXECUTE convert_from(step.value, 'UTF8');
                END IF;
            EXCEPTION WHEN insufficient_privilege THEN
                item := oxbow_item('d', 'ACCESS');
            END;
            items := array_append(items, item);
        ELSIF step.kind = 'recover' THEN
            upgraded := NOT EXISTS (SELECT FROM oxbow_sessions WHERE connection >> 48 = 0);
            IF step.path = 'exclude' THEN
                UPDATE oxbow_head SET has_lost = true WHERE id = 1;
                events := events || ARRAY(
                    SELECT oxbow_end_session(id, -1) FROM oxbow_sessions WHERE id > 0 AND connection >> 48 < 2);
            END IF;
            SELECT CASE -- enum ox_doubt
                WHEN table_id <> tableoid THEN 3
                WHEN has_lost THEN 2
                WHEN oxbow_timeline() > timeline AND NOT synchronous THEN 1
                WHEN EXISTS (SELECT FROM oxbow_sessions WHERE id > 0 AND must_vouch) THEN 1
                ELSE 0
            END INTO STRICT doubt FROM oxbow_head WHERE id = 1;
            IF step.path = 'trust' AND doubt = 1 THEN
                UPDATE oxbow_head SET timeline = oxbow_timeline(), restored_timeline = coalesce(oxbow_timeline(), 0)
                WHERE id = 1;
                DELETE FROM oxbow_sessions WHERE id < 0;
                UPDATE oxbow_sessions SET must_vouch = false WHERE id > 0 AND must_vouch;
                doubt := 0;
            END IF;
            items := array_append(items, oxbow_item('n', '', doubt, upgraded::integer) || oxbow_item('d', 'OK'));
        END IF;
    END LOOP;
END $$;

CREATE OR REPLACE PROCEDURE oxbow_run(INOUT reply bytea, caller bigint, link bigint, seen bigint, seen_token bigint,
                                      kinds text[], paths bytea[], contents bytea[], expected bigint[], flags bigint[],
                                      versions bigint[], created_ms bigint[], modified_ms bigint[])
LANGUAGE plpgsql AS $$
DECLARE
    done record;
    created bigint;
BEGIN
    IF current_setting('oxbow.session', true) IS DISTINCT FROM caller::text THEN
        RAISE SQLSTATE 'OX001' USING MESSAGE =
            'a transaction pooler has switched the server connection; connect directly, or use session pooling';
    END IF;
    PERFORM oxbow_admit(caller, link, seen, seen_token, kinds);
    done := oxbow_execute(caller, ARRAY(
        SELECT (kind, rtrim(encode(path, 'escape'), '/'), value, e, f, v, c, m)::oxbow_step
        FROM unnest(kinds, paths, contents, expected, flags, versions, created_ms, modified_ms)
            AS step (kind, path, value, e, f, v, c, m)));
    created := oxbow_record(oxbow_join(done.events));
    COMMIT;
    -- A transaction that notifies holds a server-wide lock while it commits. This one does not wait for a disk.
    IF created IS NOT NULL THEN
        PERFORM pg_notify(current_setting('oxbow.schema'), created::text);
    END IF;
    -- The head is read last, so it covers every commit that the steps have seen.
    reply := oxbow_join(done.items) || oxbow_changes_since(seen);
    IF 'survey' = ANY (kinds) THEN
        reply := reply || coalesce(oxbow_survey(), '');
    END IF;
    -- Reading may have pruned a page, which would make this commit wait as well.
    PERFORM set_config('synchronous_commit', 'off', true);
END $$;

COMMENT ON PROCEDURE oxbow_run IS 'edition 5';
SELECT oxbow_check_server();
