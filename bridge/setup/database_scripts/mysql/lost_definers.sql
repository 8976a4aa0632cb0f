-- A dump has views and triggers, but not the accounts that they run as. This prints the statements
-- that bring back the application's own: locked, and with a password that nobody keeps.
SELECT DISTINCT CONCAT(
  'SET @statement = CONCAT(', QUOTE(CONCAT('CREATE USER IF NOT EXISTS ', quoted, ' IDENTIFIED BY ')),
  ', QUOTE(CONCAT(''Pw-'', SHA2(CONCAT(UUID(), RAND()), 224))), '' ACCOUNT LOCK''); ',
  'PREPARE create_user FROM @statement; EXECUTE create_user; ',
  'GRANT ALL ON `@database_pattern@`.* TO ', quoted, ';',
  IF(name = '@user@', '', CONCAT(' INSERT IGNORE INTO `@tools@`.retired VALUES (', QUOTE(name), ');')))
FROM (SELECT account, SUBSTRING_INDEX(account, '@', 1) AS name,
  CONCAT(QUOTE(SUBSTRING_INDEX(account, '@', 1)), '@', QUOTE(SUBSTRING_INDEX(account, '@', -1))) AS quoted FROM (
@include definers.sql@
) AS definers WHERE home = '@database@') AS accounts
WHERE (name = '@user@' OR account LIKE 'v-%@\%')
  AND account NOT IN (SELECT CAST(CONCAT(User, '@', Host) AS BINARY) FROM mysql.user);
