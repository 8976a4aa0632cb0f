-- Lists what Vault's users do not get, as "what => remedy".
SELECT CONCAT(object, ', with the definer ', account, ' => ',
  IF(account LIKE '@user@@%' OR account IN (SELECT CAST(CONCAT(User, '@', Host) AS BINARY) FROM mysql.user),
    'never drop that account or its rights; retire it with ACCOUNT LOCK',
    'that account is missing: create it with ACCOUNT LOCK, and grant it its rights'))
FROM (
@include definers.sql@
) AS definers WHERE home = '@database@' AND account NOT LIKE 'v-%' ORDER BY 1;

SELECT CONCAT('the rights of @user@ on ', target,
  ' => if the application needs them, grant them to @admin@ WITH GRANT OPTION, and in the creation_statements')
FROM (SELECT CAST(Db AS BINARY) AS target FROM mysql.db WHERE User = '@user@'
  UNION SELECT CAST(Db AS BINARY) FROM mysql.tables_priv WHERE User = '@user@'
  UNION SELECT CAST(Db AS BINARY) FROM mysql.procs_priv WHERE User = '@user@'
  UNION SELECT 'the whole server' FROM information_schema.USER_PRIVILEGES
    WHERE GRANTEE LIKE '''@user@''@%' AND PRIVILEGE_TYPE <> 'USAGE'
) AS grants WHERE target NOT IN ('@database@', '@database_pattern@');

@include roles.sql@

SELECT DISTINCT 'the settings REQUIRE and MAX_... of @user@ => add them to CREATE USER in the creation_statements'
FROM mysql.user WHERE User = '@user@'
  AND (ssl_type <> '' OR max_questions + max_updates + max_connections + max_user_connections > 0);

SELECT DISTINCT 'the limit of @user@ to certain hosts => Vault''s users may log in from any host: limit that in the network'
FROM mysql.user WHERE User = '@user@' AND Host <> '%';

SELECT 'new triggers and functions, which need SUPER with a binary log => set log_bin_trust_function_creators, or create them as an administrator'
FROM DUAL WHERE @@log_bin AND NOT @@log_bin_trust_function_creators;

-- The recipe of release 0.4.0 could create this account without a password.
SELECT CONCAT('the account vault', IF(authentication_string = '', ', WHICH HAS NO PASSWORD', ''),
  ' => DROP USER vault@''%''; -- after the setup, unless another connection of Vault uses it')
FROM mysql.user WHERE User = 'vault' AND Host = '%';
