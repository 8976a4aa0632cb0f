-- The group keeps the present user's settings, so that they outlast that user. They have no effect
-- on the group itself. Here {{group}} stands for the source, and {{name}} for the target.
SELECT ARRAY(SELECT key FROM :settings WHERE setrole = nullif(:owner, 0)) AS own_keys,
  ARRAY(SELECT key FROM :settings WHERE setrole = :present AND :'copies_role') AS copied_keys,
  coalesce((SELECT rolconnlimit FROM pg_roles WHERE oid = :owner), -1) AS own_limit,
  EXISTS (SELECT FROM pg_roles WHERE oid = :present AND rolconnlimit > 0) AS has_limit \gset
\if :copies_role
BEGIN;
SELECT format('ALTER ROLE %I RESET %I', :'group', key) FROM :settings WHERE setrole IN (:present, nullif(:owner, 0))
GROUP BY key HAVING count(DISTINCT value) > 1 AND NOT (:'adds_no_limit' AND key ~ :'limiting_key') \gexec
SELECT format('ALTER ROLE %I CONNECTION LIMIT -1', :'group') WHERE :'has_limit' \gexec
SELECT $copy$
@include settings.sql@
$copy$ WHERE :'has_limit' OR :'copied_keys' <> '{}' \gexec
\if :adds_no_limit
SELECT format('ALTER ROLE %I CONNECTION LIMIT %s', :'group', :own_limit) \gexec
SELECT DISTINCT format('ALTER ROLE %I RESET %I', :'group', key) FROM :settings
WHERE key ~ :'limiting_key' AND key <> ALL (:'own_keys') AND (setrole = :owner
  OR setrole = :present AND (:'as_superuser' OR key IN (SELECT name FROM pg_settings WHERE context = 'user'))) ORDER BY 1 \gexec
\endif
SELECT format('ALTER ROLE %I RESET role', :'group') WHERE :'way' <> 'act' \gexec

-- "$user" in the default search_path would no longer find the schema of the user's name.
SELECT format('ALTER ROLE %I SET search_path = "@user@", public', :'group')
FROM pg_namespace, pg_settings WHERE nspname = '@user@' AND :'way' <> 'act'
  AND name = 'search_path' AND reset_val = boot_val AND name <> ALL (:'own_keys') AND name <> ALL (:'copied_keys') \gexec
COMMIT;
\endif

SELECT DISTINCT format('GRANT SET ON PARAMETER %I TO "@admin@"', key) FROM :settings
WHERE (key = ANY (:'own_keys') OR key = ANY (:'copied_keys') AND NOT (:'adds_no_limit' AND key ~ :'limiting_key'))
  AND key <> 'role' AND :'as_superuser' AND :SERVER_VERSION_NUM >= 150000
  AND key NOT IN (SELECT name FROM pg_settings WHERE context = 'user') ORDER BY 1 \gexec
