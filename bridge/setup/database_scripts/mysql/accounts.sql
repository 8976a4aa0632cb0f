-- Vault's own account. These statements only add rights, and lock no table of the application.
GRANT CREATE USER, PROCESS ON *.* TO '@admin@'@'%';
GRANT ALL ON `@database_pattern@`.* TO '@admin@'@'%' WITH GRANT OPTION;
@include right_to_kill.sql@

-- The procedures of a revocation have their own database, where no migration can change them.
CREATE DATABASE IF NOT EXISTS `@tools@`;
USE `@tools@`;
GRANT SELECT, INSERT, DELETE, EXECUTE ON `@tools@`.* TO '@admin@'@'%';

-- The revoked accounts that are kept, locked, because they define something.
CREATE TABLE IF NOT EXISTS retired (name VARBINARY(128) PRIMARY KEY);

-- Vault sees the definers in every database on which it can grant rights.
CREATE OR REPLACE SQL SECURITY INVOKER VIEW definers AS
@include definers.sql@
;

@include sessions.sql@

DELIMITER //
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
  INSERT IGNORE INTO retired VALUES (revoked);
  sweep: LOOP
    SELECT MIN(name) INTO unused FROM retired
    WHERE name > unused AND CONCAT(name, '@%') NOT IN (SELECT account FROM definers);
    IF unused IS NULL THEN
      LEAVE sweep;
    END IF;
    BEGIN
      -- MySQL keeps an account that defines something in a copy of the database. It stays locked.
      DECLARE EXIT HANDLER FOR 4006, 1227 BEGIN END;
      SET @statement = CONCAT('DROP USER IF EXISTS ', QUOTE(CONVERT(unused USING utf8mb4)), '@''%''');
      PREPARE drop_user FROM @statement;
      EXECUTE drop_user;
      DELETE FROM retired WHERE name = unused;
    END;
  END LOOP;
END//
DELIMITER ;
