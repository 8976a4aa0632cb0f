-- Vault's own account. These statements only add rights, and lock no table of the application.
GRANT SELECT (User, Host) ON mysql.user TO '@admin@'@'%';

-- The procedures that Vault calls have their own database, where no migration can change them.
CREATE DATABASE IF NOT EXISTS `@tools@`;
USE `@tools@`;
GRANT SELECT, INSERT, DELETE, EXECUTE ON `@tools@`.* TO '@admin@'@'%';

-- The users that Vault has created with this role.
CREATE TABLE IF NOT EXISTS issued (name VARBINARY(128) PRIMARY KEY);

-- The rights that earlier runs have seen. A later run adds only others, and so undoes no edit of the role.
CREATE TABLE IF NOT EXISTS seen_rights (line VARBINARY(760) PRIMARY KEY);

-- The revoked accounts that are kept, locked, because they define something.
CREATE TABLE IF NOT EXISTS retired (name VARBINARY(128) PRIMARY KEY);

-- Vault sees the definers in every database on which it can grant rights.
CREATE OR REPLACE SQL SECURITY INVOKER VIEW definers AS
@include definers.sql@
;

@include sessions.sql@

DELIMITER //
-- After a switchover, Vault may still reach the former primary. A change there would only seem to work.
DROP PROCEDURE IF EXISTS require_primary//
CREATE PROCEDURE require_primary() SQL SECURITY INVOKER
IF CONCAT(@@global.read_only) NOT IN ('0', 'OFF') THEN
  SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'this server is read-only: Vault must reach the primary';
END IF//

DROP PROCEDURE IF EXISTS register//
CREATE PROCEDURE register(created VARBINARY(128)) SQL SECURITY INVOKER
BEGIN
  CALL require_primary();
  INSERT IGNORE INTO issued VALUES (created);
END//

@include create_user.sql@

-- A migration may drop a table, column, routine or role. That must not stop the next rotation.
DROP PROCEDURE IF EXISTS if_present//
CREATE PROCEDURE if_present(wanted TEXT CHARSET utf8mb4) SQL SECURITY INVOKER
BEGIN
  DECLARE EXIT HANDLER FOR 1049, 1054, 1146, 1227, 1305, 1959, 3523, 3530 BEGIN END;  -- 1227: MySQL, for a dropped role
  SET @statement = wanted;
  PREPARE grant_right FROM @statement;
  EXECUTE grant_right;
END//

-- A user has one account for each host from which it may log in.
DROP PROCEDURE IF EXISTS on_each_host//
CREATE PROCEDURE on_each_host(verb TINYBLOB, login VARBINARY(128), ending TINYBLOB) SQL SECURITY INVOKER
BEGIN
  DECLARE EXIT HANDLER FOR 4006 RESIGNAL SET MESSAGE_TEXT =
    'a restore has lost this user, but it defines an object: run the setup script';
  CALL require_primary();
  SET SESSION group_concat_max_len = 1048576;
  SELECT CONVERT(CONCAT(verb, ' ', GROUP_CONCAT(QUOTE(login), '@', QUOTE(Host)), ' ', ending) USING utf8mb4)
  INTO @statement FROM mysql.user WHERE CAST(User AS BINARY) = login;
  -- A user that a loaded dump lacks is still in the server's memory, where only DROP USER reaches it.
  -- Its hosts were copied from another account.
  IF @statement IS NULL THEN
    IF (SELECT COUNT(*) < 2 FROM mysql.user) THEN
      SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'mysql.user is incomplete: load the dump to its end';
    END IF;
    SELECT CONVERT(CONCAT('DROP USER IF EXISTS ', GROUP_CONCAT(QUOTE(login), '@', QUOTE(Host))) USING utf8mb4)
    INTO @statement FROM (SELECT Host FROM mysql.user UNION SELECT '%') AS known;
  END IF;
  PREPARE change_user FROM @statement;
  EXECUTE change_user;
END//

-- Returns once every session is known to be another user's. Otherwise it fails, and Vault retries.
DROP PROCEDURE IF EXISTS kill_sessions//
CREATE PROCEDURE kill_sessions(revoked VARBINARY(128)) SQL SECURITY INVOKER
BEGIN
  DECLARE own, undecided MEDIUMBLOB;
  DECLARE session_id BIGINT UNSIGNED;
  DECLARE is_first BOOL DEFAULT TRUE;
  DECLARE deadline DATETIME DEFAULT UTC_TIMESTAMP() + INTERVAL 10 SECOND;
  DECLARE CONTINUE HANDLER FOR 1094 BEGIN END;  -- the session has just ended
  SET SESSION group_concat_max_len = 1048576;
  watch: LOOP
    SELECT GROUP_CONCAT(IF(login = revoked, id, NULL)),
      GROUP_CONCAT(IF(login IS NULL AND (is_first OR FIND_IN_SET(id, undecided)), id, NULL))
    INTO own, undecided FROM sessions;
    IF own IS NULL AND undecided IS NULL THEN
      LEAVE watch;
    END IF;
    WHILE own <> '' DO
      SET session_id = SUBSTRING_INDEX(own, ',', 1);
      SET own = SUBSTRING(own, LENGTH(session_id) + 2);
      KILL CONNECTION session_id;
    END WHILE;
    IF UTC_TIMESTAMP() > deadline THEN
      SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
        'the user is locked, but a session in a long routine or rollback may be its own: wait, or enable performance_schema';
    END IF;
    SET is_first = FALSE;
    DO SLEEP(0.01);
  END LOOP;
END//

-- Drops each revoked account that defines nothing, also one whose last object has gone since.
DROP PROCEDURE IF EXISTS retire//
CREATE PROCEDURE retire(revoked VARBINARY(128)) SQL SECURITY INVOKER
BEGIN
  DECLARE unused VARBINARY(128) DEFAULT '';
  CALL require_primary();
  INSERT IGNORE INTO retired VALUES (revoked);
  sweep: LOOP
    SELECT MIN(name) INTO unused FROM retired
    WHERE name > unused AND name NOT IN (SELECT SUBSTRING_INDEX(account, '@', 1) FROM definers);
    IF unused IS NULL THEN
      LEAVE sweep;
    END IF;
    BEGIN
      -- MySQL keeps an account that defines something in a copy of the database. It stays locked.
      DECLARE EXIT HANDLER FOR 4006, 1227 BEGIN END;
      CALL on_each_host('DROP USER IF EXISTS', unused, '');
      DELETE FROM issued WHERE name = unused;
      DELETE FROM retired WHERE name = unused;
    END;
  END LOOP;
END//
DELIMITER ;
