-- The group keeps the present user's settings, so that they outlast that user. They have no effect
-- on the group itself. Here {{group}} stands for the source, and {{name}} for the target.
\if :copies
BEGIN;
SELECT rolconnlimit AS own_limit, ARRAY(SELECT key FROM :settings WHERE setrole = :owner) AS own_keys
FROM pg_roles WHERE oid = :owner \gset
SELECT format('ALTER ROLE %I RESET %I', :'group', key) FROM :settings WHERE setrole IN (:present, :owner)
GROUP BY key HAVING count(DISTINCT value) > 1 AND NOT (:'adds_no_limit' AND key ~ :'limiting_key') \gexec
SELECT format('ALTER ROLE %I CONNECTION LIMIT -1', :'group') FROM pg_roles WHERE oid = :present AND rolconnlimit > 0 \gexec
@include settings.sql@
\if :adds_no_limit
ALTER ROLE :"group" CONNECTION LIMIT :own_limit;
SELECT format('ALTER ROLE %I RESET %I', :'group', key) FROM :settings
WHERE setrole = :owner AND key ~ :'limiting_key' AND key <> ALL (:'own_keys') \gexec
\endif
SELECT format('ALTER ROLE %I RESET role', :'group') WHERE :'way' <> 'act' \gexec

-- "$user" in the default search_path would no longer find the schema of the user's name.
SELECT format('ALTER ROLE %I SET search_path = "@user@", public', :'group')
FROM pg_namespace, pg_settings WHERE nspname = '@user@' AND :'way' <> 'act'
  AND name = 'search_path' AND reset_val = boot_val
  AND NOT EXISTS (SELECT FROM :settings WHERE setrole = :owner AND key = 'search_path') \gexec
COMMIT;
\endif

SELECT format('GRANT SET ON PARAMETER %I TO "@admin@"', key) FROM :settings
WHERE setrole = :owner AND key <> 'role' AND :'as_superuser' AND :SERVER_VERSION_NUM >= 150000
  AND key NOT IN (SELECT name FROM pg_settings WHERE context = 'user') \gexec
