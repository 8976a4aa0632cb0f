SELECT CASE
  WHEN oid IS NULL THEN '@user@ does not exist'
  WHEN NOT rolcanlogin THEN '@user@ cannot log in'
  WHEN rolsuper OR oid = :me THEN '@user@ can still log in. Once no task uses it, change its password; never lock an administrator'
  ELSE '@user@ can still log in. Once no task uses it: ALTER ROLE "@user@" NOLOGIN;' END
FROM (SELECT) AS always LEFT JOIN pg_roles ON oid = :present;

SELECT 'Vault''s users act as @user@, so never drop it or its rights. They can set its password, so only NOLOGIN retires it.'
WHERE :'way' = 'act';
