-- The fence of kunci for MySQL and MariaDB: refuses writers whose fencing token is older than one that was admitted.
-- Version 3. How it is used, its errors and its limits: docs/fence-mysql.md of kunci.
--
-- Run it with a client that knows DELIMITER and stops at the first error. Running it again keeps all tokens and guards.
-- It has procedures and no functions: a function can't roll back, and creating one needs SUPER if there is a binary log.

-- A procedure keeps the mode and the character set with which it was created, whatever its caller has set.
SET NAMES utf8mb4;
SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', autocommit = 1;
-- Two installations at a time wait for each other.
DO GET_LOCK('kunci.install', 3600);

CREATE DATABASE IF NOT EXISTS kunci CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
-- Filters of replication go by the current database. So a replica gets all of this script, or none of it.
USE kunci;

-- Each version that was installed here.
CREATE TABLE IF NOT EXISTS kunci.fence_version (version INT PRIMARY KEY) ENGINE = InnoDB;

DELIMITER //

-- MySQL has IF only in stored programs.
DROP PROCEDURE IF EXISTS kunci.refuse_unfit_server//
SET @kunci_logged = NULL /*M! , @kunci_logged = IF(@@log_bin AND @@sql_log_bin, @@last_gtid, NULL) */ //
CREATE PROCEDURE kunci.refuse_unfit_server()
IF EXISTS (SELECT 1 FROM kunci.fence_version WHERE version > 3) THEN
  SIGNAL SQLSTATE 'KF006' SET MYSQL_ERRNO = 30006,
    MESSAGE_TEXT = 'the installed fence is newer than version 3: install with a newer kunci';
ELSEIF @@GLOBAL.log_bin AND @@GLOBAL.binlog_format = 'STATEMENT' THEN
  SIGNAL SQLSTATE 'KF006' SET MYSQL_ERRNO = 30006,
    MESSAGE_TEXT = 'binlog_format is STATEMENT, so guards can stop a replica or a recovery: set it to ROW or MIXED';
ELSEIF FALSE /*M! OR @kunci_logged = @@last_gtid */ THEN
  -- Creating this procedure was not logged. kunci.guard relies on the log.
  SIGNAL SQLSTATE 'KF006' SET MYSQL_ERRNO = 30006,
    MESSAGE_TEXT = 'the binary log leaves out database kunci: add it to binlog-do-db, or take it out of binlog-ignore-db';
END IF//
CALL kunci.refuse_unfit_server()//
DROP PROCEDURE kunci.refuse_unfit_server//

CREATE TABLE IF NOT EXISTS kunci.fence (
  -- Bytes of UTF-8, because collations ignore case, accents or trailing spaces.
  resource VARBINARY(256) PRIMARY KEY,
  -- The newest token that was admitted.
  token BIGINT NOT NULL DEFAULT 0,
  -- The connection that last called kunci.admit.
  admitted_by BIGINT UNSIGNED NOT NULL DEFAULT 0,
  -- Grows in every transaction that passes the fence. A snapshot with a smaller number has missed one.
  uses BIGINT UNSIGNED NOT NULL DEFAULT 0
) ENGINE = InnoDB//

-- Appends a quoted name to a message, within what SIGNAL takes: 128 characters of at most three bytes.
DROP PROCEDURE IF EXISTS kunci.describe_error//
CREATE PROCEDURE kunci.describe_error(
  OUT message TEXT CHARACTER SET utf8mb4, fault TEXT CHARACTER SET utf8mb4, name LONGTEXT CHARACTER SET utf8mb4)
SET message = LEFT(REGEXP_REPLACE(CONCAT(fault, ' ', QUOTE(LEFT(name, 128))), '[^ -\\x{FFFF}]', '?'), 128)//

DROP PROCEDURE IF EXISTS kunci.reject_older//
CREATE PROCEDURE kunci.reject_older(name TEXT CHARACTER SET utf8mb4, given BIGINT, kept BIGINT)
BEGIN
  DECLARE message TEXT CHARACTER SET utf8mb4;
  IF given < kept THEN
    CALL kunci.describe_error(message, CONCAT('fencing token ', given, ' is rejected: ', kept, ' was admitted before for'), name);
    SIGNAL SQLSTATE 'KF001' SET MYSQL_ERRNO = 30001, MESSAGE_TEXT = message;
  END IF;
END//

DROP PROCEDURE IF EXISTS kunci.check_arguments//
CREATE PROCEDURE kunci.check_arguments(name LONGTEXT CHARACTER SET utf8mb4, given LONGTEXT CHARACTER SET utf8mb4)
BEGIN
  DECLARE message TEXT CHARACTER SET utf8mb4;
  IF name IS NULL OR OCTET_LENGTH(name) NOT BETWEEN 1 AND 256 OR name REGEXP '\\p{Cc}|^\\p{Z}|\\p{Z}$' THEN
    CALL kunci.describe_error(message, 'expected a resource of 1 to 256 bytes without control characters or outer spaces, found', name);
    SIGNAL SQLSTATE 'KF004' SET MYSQL_ERRNO = 30004, MESSAGE_TEXT = message;
  ELSEIF given IS NULL THEN
    CALL kunci.describe_error(message, 'no fencing token: pass the one that came with the lock', name);
    SIGNAL SQLSTATE 'KF002' SET MYSQL_ERRNO = 30002, MESSAGE_TEXT = message;
  ELSEIF given NOT REGEXP '\\A[1-9][0-9]{0,15}\\z' OR CAST(given AS SIGNED) > 9007199254740991 THEN
    CALL kunci.describe_error(message, 'expected a fencing token from 1 to 9007199254740991, found', given);
    SIGNAL SQLSTATE 'KF003' SET MYSQL_ERRNO = 30003, MESSAGE_TEXT = message;
  END IF;
END//

-- Locks a resource's row without changing it. INSERT IGNORE would take a shared lock, and a SELECT of a missing row a gap
-- lock. With either, two callers deadlock.
--
-- A holder can stop inside its transaction, so this waits 10 s for another token instead of the default 50 s. The locked row
-- can't tell whose it is. So a connection shows its admitted token by a user lock with the name in `mark`. Only the time of
-- the wait depends on that.
DROP PROCEDURE IF EXISTS kunci.lock_resource//
CREATE PROCEDURE kunci.lock_resource(bytes VARBINARY(256), mark VARCHAR(64) CHARACTER SET ascii)
BEGIN
  DECLARE is_shortened BOOLEAN DEFAULT @@SESSION.innodb_lock_wait_timeout = 50 AND IS_USED_LOCK(mark) IS NULL;
  DECLARE has_timed_out BOOLEAN DEFAULT FALSE;
  DECLARE message TEXT CHARACTER SET utf8mb4;
  BEGIN
    DECLARE CONTINUE HANDLER FOR 1205 SET has_timed_out = TRUE;
    DECLARE EXIT HANDLER FOR SQLEXCEPTION
    BEGIN
      IF is_shortened THEN
        SET SESSION innodb_lock_wait_timeout = 50;
      END IF;
      RESIGNAL;
    END;
    IF is_shortened THEN
      SET SESSION innodb_lock_wait_timeout = 10;
    END IF;
    INSERT INTO kunci.fence (resource) VALUES (bytes) ON DUPLICATE KEY UPDATE uses = uses;
    IF is_shortened THEN
      SET SESSION innodb_lock_wait_timeout = 50;
      -- The same token has come first after all.
      IF has_timed_out AND IS_USED_LOCK(mark) IS NOT NULL AND NOT @@GLOBAL.innodb_rollback_on_timeout THEN
        SET has_timed_out = FALSE;
        INSERT INTO kunci.fence (resource) VALUES (bytes) ON DUPLICATE KEY UPDATE uses = uses;
      END IF;
    END IF;
  END;
  IF has_timed_out THEN
    CALL kunci.describe_error(message,
      'Lock wait timeout: retry, or KILL the holder with an open transaction (see innodb_trx) of', bytes);
    SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = message;
  END IF;
END//

-- To be called first in a transaction. What follows sees all that older tokens wrote, and none of them writes afterwards.
-- Both arguments are LONGTEXT, because a narrower type would cut a name or round a token.
DROP PROCEDURE IF EXISTS kunci.admit//
CREATE PROCEDURE kunci.admit(name LONGTEXT CHARACTER SET utf8mb4, given LONGTEXT CHARACTER SET utf8mb4)
SQL SECURITY DEFINER
BEGIN
  DECLARE bytes VARBINARY(256);
  DECLARE kept, latest_uses, visible_uses BIGINT UNSIGNED;
  DECLARE error_number INT;
  DECLARE mark VARCHAR(64) CHARACTER SET ascii;
  SET @kunci_resource = NULL, @kunci_token = NULL;
  BEGIN
    -- MySQL has no @@in_transaction. But outside a transaction, a savepoint is gone at once.
    DECLARE EXIT HANDLER FOR 1305
      SIGNAL SQLSTATE 'KF006' SET MYSQL_ERRNO = 30006,
        MESSAGE_TEXT = 'kunci.admit protects nothing outside a transaction: run START TRANSACTION first';
    SAVEPOINT kunci_admit;
    RELEASE SAVEPOINT kunci_admit;
  END;
  BEGIN
    -- An error only ends its statement, and after a plain ROLLBACK each statement would commit by itself. So a caller
    -- that ignores the error is left in a transaction that can't write. MySQL runs no handler after KILL QUERY: then only
    -- kunci.guard refuses, because the variables were cleared above.
    DECLARE EXIT HANDLER FOR SQLEXCEPTION
    BEGIN
      GET DIAGNOSTICS CONDITION 1 error_number = MYSQL_ERRNO;
      ROLLBACK AND NO CHAIN NO RELEASE;
      START TRANSACTION READ ONLY;
      -- MariaDB's innodb_snapshot_isolation finds an outdated snapshot first, but gives it no SQLSTATE of its own.
      IF error_number = 1020 THEN
        RESIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213;
      END IF;
      RESIGNAL;
    END;
    CALL kunci.check_arguments(name, given);
    SET bytes = CAST(name AS BINARY), mark = CONCAT('kunci.', CRC32(bytes), '.', given);
    CALL kunci.lock_resource(bytes, mark);
    SELECT token, uses INTO kept, latest_uses FROM kunci.fence WHERE resource = bytes FOR UPDATE;
    CALL kunci.reject_older(name, given, kept);
    -- A locking read sees the latest row, and a plain one the snapshot. If there is no snapshot yet, it is taken here,
    -- after the wait.
    SELECT MAX(uses) INTO visible_uses FROM kunci.fence WHERE resource = bytes;
    IF NOT (visible_uses <=> latest_uses) THEN
      SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213,
        MESSAGE_TEXT = 'the snapshot misses a transaction of this resource: retry, and call kunci.admit before any read';
    END IF;
    UPDATE kunci.fence SET token = given, admitted_by = CONNECTION_ID(), uses = uses + 1 WHERE resource = bytes;
    -- A token of several resources keeps the mark of the first, because its other transactions wait there.
    IF NOT (CAST(SUBSTRING_INDEX(@kunci_mark, '.', -1) AS SIGNED) <=> CAST(given AS SIGNED)) THEN
      DO RELEASE_LOCK(COALESCE(@kunci_mark, mark));
      SET @kunci_mark = IF(GET_LOCK(mark, 0), mark, NULL);
    END IF;
    SET @kunci_uses = latest_uses + 1 /*M! , @kunci_logged = IF(@@log_bin AND @@sql_log_bin, @@last_gtid, NULL) */;
    SET @kunci_resource = bytes, @kunci_token = CAST(given AS SIGNED);
  END;
END//

-- For a table's triggers: refuses the write unless the resource's latest kunci.admit was this connection's.
--
-- User variables outlive a commit and a rollback, and a trigger can't tell where its transaction began. So the locked
-- row decides at each write.
DROP PROCEDURE IF EXISTS kunci.guard//
CREATE PROCEDURE kunci.guard(name LONGTEXT CHARACTER SET utf8mb4)
SQL SECURITY DEFINER
BEGIN
  DECLARE bytes VARBINARY(256) DEFAULT @kunci_resource;
  DECLARE given BIGINT DEFAULT @kunci_token;
  DECLARE kept, latest_connection, latest_uses BIGINT UNSIGNED;
  DECLARE message TEXT CHARACTER SET utf8mb4;
  -- Never runs. But with UUID() in a trigger, binlog_format MIXED logs the written rows instead of the statement. So a
  -- replica or a recovery, which may lack the tokens, runs no guard.
  IF FALSE THEN
    DO UUID();
  END IF;
  IF given IS NOT NULL THEN
    IF NOT (bytes <=> CAST(name AS BINARY)) THEN
      CALL kunci.describe_error(message, 'another resource was admitted last: call kunci.admit for', name);
      SIGNAL SQLSTATE 'KF005' SET MYSQL_ERRNO = 30005, MESSAGE_TEXT = message;
    END IF;
    SELECT token, admitted_by, uses INTO kept, latest_connection, latest_uses FROM kunci.fence WHERE resource = bytes FOR UPDATE;
  END IF;
  IF given = kept AND latest_connection = CONNECTION_ID() THEN
    -- If a statement changes this row and none of its own table, `mariadb-binlog --database` prints invalid SQL. So there the
    -- use isn't counted twice: kunci.admit has counted it, unless a rollback has undone that, or a commit was logged since.
    IF TRUE /*M! AND NOT (latest_uses <=> @kunci_uses AND @kunci_logged <=> @@last_gtid) */ THEN
      UPDATE kunci.fence SET uses = uses + 1 WHERE resource = bytes;
    END IF;
  ELSE
    CALL kunci.reject_older(name, given, kept);
    CALL kunci.describe_error(message, 'no fencing token: call kunci.admit for', name);
    SIGNAL SQLSTATE 'KF002' SET MYSQL_ERRNO = 30002, MESSAGE_TEXT = message;
  END IF;
END//

DELIMITER ;

-- What is wrong with the fence itself. A dump without --routines has this view, but not the procedures.
CREATE OR REPLACE SQL SECURITY INVOKER VIEW kunci.faults AS
  SELECT 'procedures of the fence are missing, as after a dump without --routines: install the fence again' AS fault
  FROM (
    SELECT COUNT(*) AS found FROM information_schema.routines
    WHERE routine_schema = 'kunci'
      AND routine_name IN ('admit', 'check_arguments', 'describe_error', 'guard', 'lock_resource', 'reject_older')
  ) r
  WHERE r.found < 6;

-- Each table whose triggers call kunci.guard, and a way past them or another fault if there is one.
CREATE OR REPLACE SQL SECURITY INVOKER VIEW kunci.protected AS
  SELECT t.table_schema AS table_schema, t.table_name AS table_name,
    CASE
      WHEN t.engine <> 'InnoDB' THEN 'its engine is not InnoDB'
      WHEN g.events < 3 THEN 'INSERT, UPDATE or DELETE has no BEFORE trigger with the guard'
      WHEN EXISTS (
        SELECT 1 FROM information_schema.referential_constraints r
        WHERE CAST(r.constraint_schema AS BINARY) = g.in_schema AND CAST(r.table_name AS BINARY) = g.on_table
          AND (r.update_rule IN ('CASCADE', 'SET NULL') OR r.delete_rule IN ('CASCADE', 'SET NULL'))
      ) THEN 'a foreign key changes it without running triggers'
      ELSE (SELECT fault FROM kunci.faults)
    END AS fault
  FROM (
    SELECT CAST(event_object_schema AS BINARY) AS in_schema, CAST(event_object_table AS BINARY) AS on_table,
      COUNT(DISTINCT CASE WHEN action_timing = 'BEFORE' THEN event_manipulation END) AS events
    FROM information_schema.triggers
    WHERE LOWER(REPLACE(action_statement, '`', '')) LIKE '%kunci.guard%'
    GROUP BY in_schema, on_table
  ) g
  JOIN information_schema.tables t ON CAST(t.table_schema AS BINARY) = g.in_schema AND CAST(t.table_name AS BINARY) = g.on_table;

REPLACE INTO kunci.fence_version VALUES (3);
DO RELEASE_LOCK('kunci.install');
