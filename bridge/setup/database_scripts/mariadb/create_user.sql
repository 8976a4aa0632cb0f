-- The binary log records CREATE USER word for word, so that statement gets only the password's hash.
DROP PROCEDURE IF EXISTS create_user//
CREATE PROCEDURE create_user(login TEXT, origin TEXT, secret TEXT CHARSET utf8mb4) SQL SECURITY INVOKER
BEGIN
  DECLARE opening TEXT DEFAULT CONCAT('CREATE USER ', QUOTE(login), '@', QUOTE(origin), ' IDENTIFIED BY ');
  -- With strict_password_validation, a password policy refuses hashes. The script warns of that.
  DECLARE EXIT HANDLER FOR 1290 EXECUTE IMMEDIATE CONCAT(opening, QUOTE(secret));
  SET SESSION slow_query_log = 0, old_passwords = 0;
  EXECUTE IMMEDIATE CONCAT(opening, 'PASSWORD ', QUOTE(PASSWORD(secret)));
END//
