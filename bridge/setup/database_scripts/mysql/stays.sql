-- Lists what Vault's users do not get, as "what => remedy".
SELECT CONCAT('the ', object, ', which ', IF(is_missing, 'fails without', 'goes on running as'), ' the account that defined it, ', account, ' => ',
  IF(is_missing,
    'run the script of the role that had this account, or create the account with its rights',
    'never drop that account or its rights; once nobody logs in with it, ACCOUNT LOCK is safe'))
FROM (SELECT objects.*, account NOT IN (SELECT CAST(CONCAT(User, '@', Host) AS BINARY) FROM mysql.user) AS is_missing FROM (
@include objects.sql@
) AS objects) AS judged WHERE is_missing OR account NOT LIKE 'v-%' ORDER BY 1;

SELECT CONCAT('the right to drop or replace the ', object, ', which needs SYSTEM_USER, since ', account, ' has defined it',
  ' => run a migration that changes it as an administrator')
FROM (
@include objects.sql@
) AS objects WHERE is_at_home AND account IN (
  SELECT CAST(REPLACE(GRANTEE, '''', '') AS BINARY) FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE = 'SYSTEM_USER')
ORDER BY 1;

SELECT DISTINCT CONCAT('the login method ', plugin, ' => check that the application can log in with the server''s default method')
FROM mysql.user WHERE User = '@user@' AND plugin NOT IN ('', 'mysql_native_password', 'caching_sha2_password');

-- The recipe of release 0.4.0 could create this account without a password.
SELECT CONCAT('the account vault', IF(authentication_string = '', ', WHICH HAS NO PASSWORD', ''),
  ' => DROP USER vault@''%''; -- after the setup, unless another connection of Vault uses it')
FROM mysql.user WHERE User = 'vault' AND Host = '%';
