-- Vault's users come and go, so a group owns the objects. These statements only add rights.
BEGIN;
SELECT 'CREATE ROLE "@owner@"' WHERE :owner = 0 \gexec

-- A master that is no superuser must be a member of both owners. The present user joins the group,
-- and so keeps its access. Once it owns nothing it may have been retired, and does not join again.
GRANT "@owner@" TO CURRENT_USER;
:survey SELECT format('GRANT %s TO CURRENT_USER', :old::regrole)
WHERE EXISTS (SELECT FROM moving) AND NOT pg_has_role(:old, 'USAGE') \gexec
:survey SELECT 'GRANT "@owner@" TO "@user@"'
WHERE :present NOT IN (0, :owner) AND (:owner = 0 OR :old = :present AND EXISTS (SELECT FROM moving)) \gexec

GRANT ALL ON DATABASE "@database@" TO "@owner@";
SELECT format('GRANT ALL ON SCHEMA %I TO "@owner@"', nspname) FROM pg_namespace
WHERE nspname !~ '^(pg_|information_schema$)' AND (has_schema_privilege(:old, oid, 'CREATE')
  OR oid IN (SELECT relnamespace FROM :tables WHERE relowner IN (:old, :owner))) \gexec

-- Vault's own account. An existing one keeps its password.
SELECT format('CREATE ROLE "@admin@" LOGIN CREATEROLE PASSWORD %L', :'password')
WHERE to_regrole('"@admin@"') IS NULL \gexec
GRANT "@owner@" TO "@admin@" WITH ADMIN OPTION;
COMMIT;
