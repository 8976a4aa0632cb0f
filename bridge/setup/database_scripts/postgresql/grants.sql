-- Gives the group the rights that the present user has, and no other.
SET lock_timeout = '800ms';

SELECT format('GRANT %s ON DATABASE "@database@" TO %I', privilege, :'group')
FROM unnest('{CREATE,TEMPORARY}'::text[]) AS privilege
WHERE has_database_privilege(:old, :db, privilege) AND NOT has_database_privilege(:owner, :db, privilege) \gexec

SELECT format('GRANT %s ON SCHEMA %I TO %I', privilege, nspname, :'group')
FROM pg_namespace, unnest('{USAGE,CREATE}'::text[]) AS privilege
WHERE nspname !~ '^(pg_|information_schema$)' AND has_schema_privilege(oid, privilege || ' WITH GRANT OPTION')
  AND has_schema_privilege(:old, oid, privilege) AND NOT has_schema_privilege(:owner, oid, privilege) \gexec

-- Policies come first, since a restrictive one limits the other rights.
:survey SELECT remedy FROM differing WHERE is_copied ORDER BY remedy !~ '^ALTER POLICY', remedy \gexec
