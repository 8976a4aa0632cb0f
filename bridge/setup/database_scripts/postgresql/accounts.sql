-- Creates the group of Vault's users, and Vault's own account.
BEGIN;
@include group.sql@

-- A master that is no superuser must be a member of the owner whose objects it moves.
:survey SELECT format('GRANT %s TO CURRENT_USER', :old::regrole)
WHERE EXISTS (SELECT FROM moving) AND NOT pg_has_role(:old, 'USAGE') \gexec

-- The present user joins the group, and so keeps its access. Once it owns nothing it may have been
-- retired, and does not join again.
:survey SELECT format('GRANT %I TO "@user@"', :'group')
WHERE :'way' <> 'act' AND :present NOT IN (0, :owner)
  AND (:owner = 0 OR :old = :present AND EXISTS (SELECT FROM moving)) \gexec
SELECT format('GRANT "@user@" TO %I', :'group')
WHERE :'way' = 'act' AND NOT pg_has_role(:owner, :present, 'MEMBER') \gexec
SELECT format('GRANT CONNECT ON DATABASE "@database@" TO %I', :'group') WHERE :'way' <> 'act' \gexec

SELECT 'CREATE ROLE "@admin@" ' || :'admin_attributes' WHERE to_regrole('"@admin@"') IS NULL \gexec
SELECT format('GRANT %I TO "@admin@" WITH ADMIN OPTION', :'group') WHERE NOT EXISTS (
  SELECT FROM pg_auth_members
  WHERE pg_get_userbyid(roleid) = :'group' AND member = to_regrole('"@admin@"') AND admin_option) \gexec

-- From PostgreSQL 16, Vault needs this option to renew and revoke a user. An upgrade does not add it.
SELECT format('GRANT %s TO "@admin@" WITH ADMIN OPTION', roleid::regrole) FROM pg_auth_members
WHERE member = to_regrole('"@admin@"') AND roleid IN (SELECT member FROM pg_auth_members WHERE roleid = :owner)
GROUP BY roleid HAVING NOT bool_or(admin_option) \gexec

-- A dump of pg_dumpall --clean replaces Vault's account, which then cannot revoke a newer user.
SELECT format('GRANT %I TO "@admin@" WITH ADMIN OPTION', rolname) FROM pg_roles
WHERE :is_repair AND :'as_superuser' AND left(rolname, -22) = 'v-' || left('@name@', 8)
  AND 'role=' || :'acts_as' = ANY (rolconfig) AND NOT rolsuper
  AND NOT EXISTS (SELECT FROM pg_auth_members WHERE pg_roles.oid IN (roleid, member)) ORDER BY 1 \gexec
COMMIT;
