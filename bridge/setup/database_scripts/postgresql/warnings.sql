-- Lists what an administrator should know, as "what => remedy".
SELECT 'this server hashes passwords with MD5, but Vault''s users log in with SCRAM'
  '. Check that the application''s driver knows SCRAM, as libpq 10 and JDBC 42.2 do. The server needs no change'
WHERE current_setting('password_encryption') = 'md5';

SELECT '@user@ may use no table of @database@, and so neither may Vault''s users'
  ' => check --user; after a restore, load the grants too'
FROM :tables WHERE :'way' <> 'move' HAVING NOT bool_or(has_any_column_privilege(:session_role, oid, 'SELECT, INSERT, UPDATE'));
