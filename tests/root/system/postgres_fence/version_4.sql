-- The fence of kunci for PostgreSQL: turns away writers whose fencing token is older than one that was admitted.
-- Version 4. Written for PostgreSQL 13 and later, tested with 15.
--
-- Install it, or install it again, with any client, as the role that shall own it: it is one transaction, it changes
-- nothing that is there already, and it refuses to take the place of a newer version. How it is used, and what it
-- can't do: docs/fencing.md of kunci.
--
-- SQLSTATEs (class KF is ours):
--   KF001  rejected: a newer token was admitted before. Final; don't retry with this token.
--   KF002  no token: neither kunci.admit was called, nor is kunci.token set.
--   KF003  what was given as a token is no whole number from 1 to 2^53 - 1.
--   KF004  what was given as a resource's name can't be one.
--   KF005  the resource that was admitted or set isn't the one that this table is bound to.
--   KF006  the fence can't be installed or changed like this.
-- Retriable are PostgreSQL's own 40001 (REPEATABLE READ and SERIALIZABLE: another token came in between) and 40P01.
-- The retry then gets KF001, or goes through.
BEGIN;
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL client_min_messages = warning;

DO $$
DECLARE
  owner name;
  installed integer;
BEGIN
  -- Two installations at a time wait for each other.
  PERFORM pg_advisory_xact_lock(7400, 1);
  SELECT pg_get_userbyid(nspowner) INTO owner FROM pg_namespace WHERE nspname = 'kunci';
  IF owner IS NULL THEN
    CREATE SCHEMA kunci;
  ELSIF owner <> current_user THEN
    -- Somebody else's schema could have functions that do something else tomorrow.
    RAISE EXCEPTION 'schema kunci belongs to role %, and this is role %', owner, current_user
      USING ERRCODE = 'KF006', HINT = format('install as its owner: SET ROLE %I', owner);
  ELSIF to_regprocedure('kunci.fence_version()') IS NOT NULL THEN
    EXECUTE 'SELECT kunci.fence_version()' INTO installed;
    IF installed > 4 THEN
      RAISE EXCEPTION 'version % of the fence is installed, and this is version 4', installed
        USING ERRCODE = 'KF006', HINT = 'install with a kunci that is at least as new';
    END IF;
  END IF;
END
$$;

-- The newest token that was admitted, for each resource. Only the functions below write it.
CREATE TABLE IF NOT EXISTS kunci.fence (
  resource text COLLATE "C" PRIMARY KEY,
  token bigint NOT NULL CHECK (token BETWEEN 1 AND 9007199254740991),
  raised_at timestamptz NOT NULL
) WITH (fillfactor = 50);

-- What counts for a resource that isn't in the table above: the largest token that kunci.forget dropped.
CREATE TABLE IF NOT EXISTS kunci.fence_floor (
  one boolean PRIMARY KEY DEFAULT true CHECK (one),
  token bigint NOT NULL CHECK (token BETWEEN 0 AND 9007199254740991)
);
INSERT INTO kunci.fence_floor (token) VALUES (0) ON CONFLICT DO NOTHING;

-- The sessions that have used a resource's kept token. Such a transaction only locks the row of kunci.fence, and a newer
-- token's snapshot can't tell that it has missed a lock. So each also writes a row here: its session's own, lest they
-- wait for each other. These rows also tell kunci.forget when the token was last used.
CREATE TABLE IF NOT EXISTS kunci.fence_session (
  resource text COLLATE "C",
  session bigint,
  used_at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (resource, session),
  -- Session 0 conflicts with all rows of its resource. These are ranges because GiST needs an extension for anything else.
  EXCLUDE USING gist (
    int8range(hashtextextended(resource, 0) >> 1, hashtextextended(resource, 0) >> 1, '[]') WITH &&,
    int8range(nullif(session, 0), nullif(session, 0), '[]') WITH &&)
) WITH (fillfactor = 50);

-- Versions before 3 recorded no uses, so each of their tokens counts as used now. No real session has the number -1.
DO $$
BEGIN
  IF to_regprocedure('kunci.fence_version()') IS NOT NULL THEN
    INSERT INTO kunci.fence_session (resource, session) SELECT resource, -1 FROM kunci.fence WHERE kunci.fence_version() < 3;
  END IF;
END
$$;

CREATE OR REPLACE FUNCTION kunci.fence_version() RETURNS integer
LANGUAGE sql IMMUTABLE AS 'SELECT 4';

-- Refuses what no lock is called; never rewrites it. The rules are those of kunci's resource names.
CREATE OR REPLACE FUNCTION kunci.assert_name(name text) RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  fault text;
BEGIN
  IF name IS NULL OR name = '' THEN
    fault := 'is empty: expected 1 to 256 bytes';
  ELSIF octet_length(name) > 256 THEN
    fault := format('has %s bytes: expected 1 to 256', octet_length(name));
  ELSIF name ~ '[[:cntrl:]]' THEN
    fault := 'has a control character';
  ELSIF name ~ '^[[:space:]]|[[:space:]]$' THEN
    fault := 'begins or ends with white space';
  ELSIF octet_length(name) > length(name) AND getdatabaseencoding() = 'UTF8' AND name IS NOT NFC NORMALIZED THEN
    fault := 'is not in Unicode NFC';
  ELSE
    RETURN;
  END IF;
  RAISE EXCEPTION 'resource name % %', coalesce(quote_literal(left(name, 64)), 'NULL'), fault USING ERRCODE = 'KF004',
    HINT = 'a resource is the name of a lock in kunci, exactly as it was acquired';
END
$$;

-- Records that this transaction uses the kept token.
CREATE OR REPLACE FUNCTION kunci.record_session(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- A transaction that this session has prepared keeps the lock and the row. This one then takes a row of its own.
  INSERT INTO kunci.fence_session (resource, session, used_at)
    VALUES (name, CASE WHEN pg_try_advisory_xact_lock(7400, -pg_backend_pid()) THEN pg_backend_pid() ELSE -txid_current() END,
      clock_timestamp())
    ON CONFLICT (resource, session) DO UPDATE SET used_at = excluded.used_at;
END
$$;

-- Deletes the older token's sessions, and fails with 40001 if one of them has committed since this transaction's snapshot.
CREATE OR REPLACE FUNCTION kunci.clear_sessions(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- Fails for a row that was updated since.
  DELETE FROM kunci.fence_session WHERE resource = name;
  IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    -- Fails for a row that was inserted since: a constraint sees what the snapshot hides.
    INSERT INTO kunci.fence_session (resource, session) VALUES (name, 0) ON CONFLICT DO NOTHING;
    DELETE FROM kunci.fence_session WHERE resource = name;
  END IF;
END
$$;

-- Compares a token with what is kept and, when it is newer, keeps it; both hold until the transaction ends.
CREATE OR REPLACE FUNCTION kunci.compare_and_keep(resource text, token bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
  kept bigint;
  -- Row locks keep the order of writes, but not of arrival: transactions of an older token that overlap without end would
  -- let a newer one wait for ever. Advisory locks queue. Nothing but the waiting time depends on them.
  queue bigint := hashtextextended(compare_and_keep.resource, 7400);
BEGIN
  PERFORM kunci.assert_name(compare_and_keep.resource);
  IF compare_and_keep.token NOT BETWEEN 1 AND 9007199254740991 THEN
    RAISE EXCEPTION 'fencing token % is out of range: expected 1 to 9007199254740991', compare_and_keep.token
      USING ERRCODE = 'KF003';
  END IF;
  -- Each turn reads with a snapshot of its own under READ COMMITTED. A stricter isolation level has one snapshot: what
  -- others committed since makes the locking statements fail with 40001. Either way a second turn ends the loop,
  -- unless kunci.forget came in between.
  LOOP
    -- Only shows the way. Nothing is decided by it that a newer token could overturn: tokens never go down.
    SELECT f.token INTO kept FROM kunci.fence f WHERE f.resource = compare_and_keep.resource;
    IF kept = compare_and_keep.token THEN
      -- The same holder's transactions go side by side, and together hold off a newer token until they end.
      PERFORM pg_advisory_xact_lock_shared(queue);
      SELECT f.token INTO kept FROM kunci.fence f WHERE f.resource = compare_and_keep.resource FOR SHARE;
      CONTINUE WHEN kept IS DISTINCT FROM compare_and_keep.token;
      PERFORM kunci.record_session(compare_and_keep.resource);
      RETURN;
    END IF;
    IF kept IS NULL THEN
      SELECT l.token INTO kept FROM kunci.fence_floor l FOR SHARE;
    END IF;
    IF kept > compare_and_keep.token THEN
      RAISE EXCEPTION 'fencing token % for resource % is rejected: % was admitted before',
          compare_and_keep.token, quote_literal(compare_and_keep.resource), kept
        USING ERRCODE = 'KF001',
          DETAIL = json_build_object(
            'resource', compare_and_keep.resource, 'token', compare_and_keep.token, 'current', kept)::text,
          HINT = 'the lock has a newer holder: stop, and do not retry with this token';
    END IF;
    -- Waits for every transaction that was admitted with an older token.
    PERFORM pg_advisory_xact_lock(queue);
    -- Fails with 40001 if kunci.forget has deleted the row, and with it the sessions, since the snapshot.
    PERFORM FROM kunci.fence f WHERE f.resource = compare_and_keep.resource FOR NO KEY UPDATE;
    INSERT INTO kunci.fence AS f (resource, token, raised_at)
      VALUES (compare_and_keep.resource, compare_and_keep.token, clock_timestamp())
      ON CONFLICT (resource) DO UPDATE SET token = excluded.token, raised_at = excluded.raised_at
      WHERE f.token < excluded.token;
    EXIT WHEN FOUND;
  END LOOP;
  PERFORM kunci.clear_sessions(compare_and_keep.resource);
END
$$;

-- To be called first in a transaction, as a statement of its own and before anything is read that decides what is
-- written: what follows sees all that older tokens have written, and nothing of them comes after it.
CREATE OR REPLACE FUNCTION kunci.admit(resource text, token bigint) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF admit.token IS NULL THEN
    RAISE EXCEPTION 'no fencing token for resource %', coalesce(quote_literal(admit.resource), 'NULL')
      USING ERRCODE = 'KF002', HINT = 'pass the token that came with the lock';
  END IF;
  PERFORM kunci.compare_and_keep(admit.resource, admit.token);
  -- For guarded tables, until the transaction or the savepoint around it ends.
  PERFORM set_config('kunci.resource', admit.resource, true), set_config('kunci.token', admit.token::text, true);
  RETURN admit.token;
END
$$;

-- The token of the session or transaction; a refusal names the table, if there is one.
CREATE OR REPLACE FUNCTION kunci.token_set(written text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  given text := current_setting('kunci.token', true);
BEGIN
  -- An empty text is what a setting leaves behind that was local to an earlier transaction.
  IF given IS NULL OR given = '' THEN
    RAISE EXCEPTION 'no fencing token%', coalesce(' for table ' || written, '') USING ERRCODE = 'KF002',
      HINT = 'call kunci.admit(resource, token) first, or set kunci.resource and kunci.token';
  END IF;
  IF given !~ '^[1-9][0-9]{0,15}$' OR given::bigint > 9007199254740991 THEN
    RAISE EXCEPTION 'kunci.token is %: expected a whole number from 1 to 9007199254740991', quote_literal(left(given, 64))
      USING ERRCODE = 'KF003';
  END IF;
  RETURN given::bigint;
END
$$;

-- The same with what the session or transaction has set: for programs that `kunci exec --fence-postgres` runs.
CREATE OR REPLACE FUNCTION kunci.admit() RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN kunci.admit(current_setting('kunci.resource', true), kunci.token_set(NULL));
END
$$;

-- Guards a table. Its arguments say what the table is bound to: ('resource', name) or ('prefix', beginning of names).
--
-- Each table has it twice. Before a statement, so that whoever waits for an older token waits before he looks; but a
-- statement's trigger belongs to the table that the statement names. So also for each row, which finds what is
-- written by way of a table above: that one has no guard, or one for another resource.
CREATE OR REPLACE FUNCTION kunci.guard() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  written text;
  resource text := nullif(current_setting('kunci.resource', true), '');
  given bigint;
  -- As in the condition of the guard for rows, which kunci.bind writes.
  passing text := concat_ws(E'\n', current_setting('kunci.token', true), current_setting('kunci.resource', true),
    TG_ARGV[0], TG_ARGV[1]);
BEGIN
  -- What a subscription replays was admitted where it comes from, and has no token. kunci.protected tells of it.
  IF current_setting('kunci.passed', true) = passing OR (current_setting('session_replication_role') = 'replica'
    AND EXISTS (SELECT FROM pg_stat_get_subscription(NULL) s WHERE s.pid = pg_backend_pid()))
  THEN
    RETURN NULL;
  END IF;
  written := format('%I.%I', TG_TABLE_SCHEMA, TG_TABLE_NAME);
  given := kunci.token_set(written);
  IF TG_ARGV[0] = 'resource' THEN
    resource := coalesce(resource, TG_ARGV[1]);
  END IF;
  IF resource IS NULL
    OR (TG_ARGV[0] = 'resource' AND resource <> TG_ARGV[1] COLLATE "C")
    OR (TG_ARGV[0] = 'prefix' AND NOT starts_with(resource, TG_ARGV[1]))
  THEN
    RAISE EXCEPTION 'table % is bound to % %, and the resource is %', written, TG_ARGV[0], quote_literal(TG_ARGV[1]),
        coalesce(quote_literal(left(resource, 256)), 'not set')
      USING ERRCODE = 'KF005', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME,
        HINT = 'call kunci.admit with the resource that guards this table, and its token, before you write it';
  END IF;
  PERFORM kunci.compare_and_keep(resource, given);
  -- Ends with the transaction or the savepoint, as what was admitted does.
  PERFORM set_config('kunci.passed', passing, true);
  RETURN NULL;
END
$$;

-- The table, and what inherits from it: partitions, too.
CREATE OR REPLACE FUNCTION kunci.family(target regclass) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
  WITH RECURSIVE family (member) AS (
    SELECT target::oid UNION SELECT i.inhrelid FROM family JOIN pg_inherits i ON i.inhparent = member
  )
  SELECT member::regclass FROM family
$$;

-- What a guard is bound to: its arguments, which the catalogue keeps as bytes with a zero after each.
CREATE OR REPLACE FUNCTION kunci.binding(arguments bytea, OUT kind text, OUT name text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT convert_from(substring(arguments FOR middle - 1), getdatabaseencoding()),
    convert_from(substring(arguments FROM middle + 1 FOR octet_length(arguments) - middle - 1), getdatabaseencoding())
  FROM position('\x00'::bytea IN arguments) AS middle
$$;

-- The guards of one table. A sound one leaves out no write that is its own to see; one that isn't on always leaves out
-- sessions with session_replication_role = replica. One from above is there since the table is a partition, and for as long.
CREATE OR REPLACE FUNCTION kunci.guards(target regclass)
RETURNS TABLE (trigger_name name, kind text, name text, is_for_rows boolean, is_sound boolean, is_on_always boolean,
  is_from_above boolean)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT t.tgname, b.kind, b.name, t.tgtype & 1 = 1,
    t.tgenabled IN ('O', 'A') AND t.tgattr::text = '' AND CASE
      WHEN t.tgtype & 1 = 1 THEN t.tgtype = 29 AND pg_get_triggerdef(t.oid) LIKE '%WHEN ((current_setting(''kunci.passed''%'
      -- A foreign table can't have a guard against TRUNCATE.
      ELSE t.tgtype = CASE c.relkind WHEN 'f' THEN 30 ELSE 62 END AND t.tgqual IS NULL
    END,
    t.tgenabled = 'A', t.tgparentid <> 0
  FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid, kunci.binding(t.tgargs) b
  WHERE t.tgrelid = target AND t.tgfoid = 'kunci.guard()'::regprocedure
$$;

-- Drops the guards of a table and of what inherits from it, except sound ones with this binding.
CREATE OR REPLACE FUNCTION kunci.drop_guards(target regclass, kind text, name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  member regclass;
  guard record;
BEGIN
  -- The table itself first: with its guard for rows go those that its partitions have from it.
  FOR member IN SELECT m FROM kunci.family(target) m ORDER BY m <> target LOOP
    FOR guard IN
      SELECT * FROM kunci.guards(member) g
      WHERE NOT (g.is_sound AND g.is_on_always) OR (g.kind, g.name) IS DISTINCT FROM (drop_guards.kind, drop_guards.name)
    LOOP
      IF guard.is_from_above THEN
        RAISE EXCEPTION 'partition % is guarded with the table that it belongs to, which is bound to % %',
            member, guard.kind, quote_literal(guard.name)
          USING ERRCODE = 'KF006', HINT = 'protect or unprotect that table';
      END IF;
      EXECUTE format('DROP TRIGGER %I ON %s', guard.trigger_name, member);
    END LOOP;
  END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION kunci.bind(target regclass, kind text, name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
  member regclass;
  made name;
BEGIN
  IF (SELECT relkind NOT IN ('r', 'p', 'f') FROM pg_class WHERE oid = target) THEN
    RAISE EXCEPTION '% is not a table', target USING ERRCODE = 'KF006', HINT = 'protect the tables below it';
  END IF;
  PERFORM kunci.assert_name(bind.name);
  -- A guard that is right stays, so that nobody waits for a lock on the table.
  PERFORM kunci.drop_guards(target, bind.kind, bind.name);
  -- The table itself first: when it is partitioned, its guard for rows is on all partitions then, and on those to come.
  FOR member IN SELECT m FROM kunci.family(target) m ORDER BY m <> target LOOP
    IF NOT EXISTS (SELECT FROM kunci.guards(member) g WHERE NOT g.is_for_rows) THEN
      EXECUTE format('CREATE TRIGGER kunci_fence BEFORE INSERT OR UPDATE OR DELETE %s ON %s '
        'FOR EACH STATEMENT EXECUTE FUNCTION kunci.guard(%L, %L)',
        (SELECT CASE WHEN relkind <> 'f' THEN 'OR TRUNCATE' END FROM pg_class WHERE oid = member),
        member, bind.kind, bind.name);
      -- ALWAYS: for sessions with session_replication_role = replica, too.
      EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER kunci_fence', member);
    END IF;
    IF NOT EXISTS (SELECT FROM kunci.guards(member) g WHERE g.is_for_rows) THEN
      -- A name of its own, so that a guarded table can become a partition of a guarded one.
      made := 'kunci_fence_rows_' || member::oid;
      -- Costs next to nothing where the statement has passed its guard. Evaluated with the writer's rights, so it calls
      -- nothing of ours.
      EXECUTE format('CREATE TRIGGER %I AFTER INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW '
        'WHEN (current_setting(''kunci.passed'', true) IS DISTINCT FROM concat_ws(E''\n'', '
        'current_setting(''kunci.token'', true), current_setting(''kunci.resource'', true), %L, %L)) '
        'EXECUTE FUNCTION kunci.guard(%3$L, %4$L)', made, member, bind.kind, bind.name);
      EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', member, made);
    END IF;
  END LOOP;
END
$$;

-- From now on a table, with its partitions and children, takes writes under this resource's token only. To be called
-- again after one was added.
CREATE OR REPLACE FUNCTION kunci.protect(target regclass, resource text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$ SELECT kunci.bind(target, 'resource', resource) $$;

-- The same for a table that many resources share: their names begin with the prefix, as in `orders/`. The guard sees
-- statements, not rows: it can't tell whether the holder of orders/42 writes the rows of 42.
CREATE OR REPLACE FUNCTION kunci.protect_prefix(target regclass, prefix text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$ SELECT kunci.bind(target, 'prefix', prefix) $$;

CREATE OR REPLACE FUNCTION kunci.unprotect(target regclass) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$ SELECT kunci.drop_guards(target, NULL, NULL) $$;

-- Drops resources whose token wasn't used for this long, and keeps the largest of their tokens as the floor for all that
-- have none of their own: tokens grow across all locks of a cluster, so no older writer gets through for it. A holder
-- that was silent for longer, or shows so old a token to a resource for the first time, may be rejected.
CREATE OR REPLACE FUNCTION kunci.forget(idle interval DEFAULT '30 days') RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  locked text[];
  forgotten text[];
  largest bigint;
BEGIN
  IF idle IS NULL OR idle < '24 hours' THEN
    RAISE EXCEPTION 'a resource can be forgotten after %: expected 24 hours or more', coalesce(idle::text, 'NULL')
      USING ERRCODE = 'KF006', HINT = 'a lease may be held as long as kunci''s policy allows, by default 24 hours';
  END IF;
  PERFORM FROM kunci.fence_floor FOR UPDATE;
  -- An open transaction that uses a resource has locked its row.
  locked := ARRAY(
    SELECT f.resource FROM kunci.fence f
    WHERE f.raised_at < now() - idle
      AND NOT EXISTS (SELECT FROM kunci.fence_session s WHERE s.resource = f.resource AND s.used_at >= now() - idle)
    FOR UPDATE SKIP LOCKED);
  WITH unused (resource) AS (
    -- Looks again, because a use may have committed between the snapshot above and the lock.
    SELECT unnest(locked) EXCEPT SELECT resource FROM kunci.fence_session WHERE used_at >= now() - idle
  ), gone AS (
    -- A lease of several resources has one token. Using it for one of them keeps them all.
    DELETE FROM kunci.fence WHERE token IN (
      SELECT f.token FROM kunci.fence f LEFT JOIN unused u USING (resource) GROUP BY f.token HAVING every(u.resource IS NOT NULL)
    ) RETURNING resource, token
  )
  SELECT coalesce(array_agg(resource), '{}'), max(token) INTO forgotten, largest FROM gone;
  -- Above READ COMMITTED the second look sees nothing new. There this fails with 40001 if a use was missed.
  PERFORM kunci.clear_sessions(resource) FROM unnest(forgotten) AS resource;
  UPDATE kunci.fence_floor SET token = largest WHERE token < largest;
  RETURN cardinality(forgotten);
END
$$;

-- The table, and what it inherits from.
CREATE OR REPLACE FUNCTION kunci.ancestry(target regclass) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
  WITH RECURSIVE ancestry (member) AS (
    SELECT target::oid UNION SELECT i.inhparent FROM ancestry JOIN pg_inherits i ON i.inhrelid = member
  )
  SELECT member::regclass FROM ancestry
$$;

-- Each guarded table, what it is bound to, and which way past its guard there is: the widest, and how to close it.
CREATE OR REPLACE VIEW kunci.protected AS
  WITH guarded AS MATERIALIZED (
    SELECT DISTINCT tgrelid::regclass AS target FROM pg_trigger WHERE tgfoid = 'kunci.guard()'::regprocedure
  ), topmost AS MATERIALIZED (
    SELECT target, g.kind, g.name
    FROM guarded CROSS JOIN LATERAL (SELECT * FROM kunci.guards(target) ORDER BY is_for_rows LIMIT 1) g
    -- A member of a family is told of once, by the topmost guarded table.
    WHERE NOT EXISTS (SELECT FROM kunci.ancestry(target) a JOIN guarded above ON above.target = a WHERE a <> guarded.target)
  ), owners AS MATERIALIZED (
    -- Superusers get past everything. Who has to SET ROLE first doesn't do it by mistake.
    SELECT o.relowner, string_agg(r.rolname, ', ' ORDER BY r.rolname) AS logins
    FROM (SELECT DISTINCT relowner FROM pg_class) o
      JOIN pg_roles r ON r.rolcanlogin AND NOT r.rolsuper AND pg_has_role(r.oid, o.relowner, 'USAGE')
    GROUP BY o.relowner
  )
  SELECT format('%I.%I', n.nspname, c.relname) AS table_name, top.kind, top.name,
    CASE
      WHEN NOT (has.statement_guard OR has.row_guard) THEN format('it takes writes without a token: protect %s again', top.target)
      WHEN NOT has.row_guard THEN format('writes by way of a table above it need no token: protect %s again', top.target)
      WHEN NOT has.statement_guard THEN format('TRUNCATE needs no token: protect %s again', top.target)
      WHEN has.left_out_sessions
        THEN format('sessions with session_replication_role = replica need no token: protect %s again', top.target)
      WHEN has.other_binding THEN format('it is bound otherwise than the table that it inherits from: protect %s again', top.target)
      WHEN c.relkind = 'f' THEN 'its rows are in another server, which others may write: guard them there'
      WHEN EXISTS (SELECT FROM pg_subscription_rel s WHERE s.srrelid IN (SELECT kunci.ancestry(member)))
        THEN 'a subscription writes it without a token: guard it where that comes from, and unprotect it here'
      WHEN o.logins IS NOT NULL
        THEN format('%s can log in, and change or drop it without a token, with its owner''s rights: give it an owner whose '
          'rights no login has', o.logins)
    END AS fault
  FROM topmost top
    CROSS JOIN LATERAL kunci.family(top.target) AS member
    JOIN pg_class c ON c.oid = member
    JOIN pg_namespace n ON n.oid = c.relnamespace
    LEFT JOIN owners o ON o.relowner = c.relowner
    CROSS JOIN LATERAL (
      SELECT coalesce(bool_or(g.is_sound AND NOT g.is_for_rows), false) AS statement_guard,
        coalesce(bool_or(g.is_sound AND g.is_for_rows), false) AS row_guard,
        bool_or(NOT g.is_on_always) AS left_out_sessions,
        bool_or((g.kind, g.name) IS DISTINCT FROM (top.kind, top.name)) AS other_binding
      FROM kunci.guards(member) g
    ) has;

-- What is wrong with the fence itself.
CREATE OR REPLACE FUNCTION kunci.faults() RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT format('role %s may change table kunci.%I past the fence: REVOKE it',
      CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END, c.relname)
  FROM pg_class c CROSS JOIN LATERAL (
    SELECT * FROM aclexplode(c.relacl)
    UNION ALL SELECT e.* FROM pg_attribute t, aclexplode(t.attacl) e WHERE t.attrelid = c.oid
  ) a
  WHERE c.relnamespace = 'kunci'::regnamespace AND c.relkind = 'r' AND a.grantee <> c.relowner
    AND a.privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'TRIGGER')
  GROUP BY a.grantee, c.relname
UNION ALL
  SELECT format('role %s may change the tables of schema kunci past the fence, as a member of pg_write_all_data: REVOKE it',
    m.member::regrole)
  FROM pg_auth_members m JOIN pg_roles r ON r.oid = m.member
  WHERE m.roleid = to_regrole('pg_write_all_data') AND NOT r.rolsuper
UNION ALL
  SELECT format('role %s may create objects in schema kunci: REVOKE it',
      CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END)
  FROM pg_namespace n, aclexplode(n.nspacl) a
  WHERE n.nspname = 'kunci' AND a.grantee <> n.nspowner AND a.privilege_type = 'CREATE'
UNION ALL
  SELECT format('kunci.%I belongs to role %s, and the schema to %s', p.proname, p.proowner::regrole, n.nspowner::regrole)
  FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
  WHERE n.nspname = 'kunci' AND p.proowner <> n.nspowner
UNION ALL
  SELECT 'table kunci.fence_floor is empty: install again' WHERE NOT EXISTS (SELECT FROM kunci.fence_floor)
$$;

-- Writing a guarded table needs no right on anything here. Who calls kunci.admit by hand needs two, which the owner
-- gives: USAGE on the schema and EXECUTE on the function.
REVOKE ALL ON SCHEMA kunci FROM PUBLIC;
REVOKE ALL ON ALL TABLES IN SCHEMA kunci FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA kunci FROM PUBLIC;

COMMENT ON SCHEMA kunci IS 'The fence of kunci: turns away writers whose fencing token is older than one that was admitted';
COMMENT ON TABLE kunci.fence IS 'The newest admitted token of each resource; written by the functions of this schema only';
COMMENT ON VIEW kunci.protected IS 'Each guarded table, what it is bound to, and what is wrong with it';
COMMIT;
