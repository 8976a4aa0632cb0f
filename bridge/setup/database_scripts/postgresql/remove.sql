-- The group stays, for the static user.
SELECT :SERVER_VERSION_NUM >= 150000 AS has_parameter_rights \gset
BEGIN;
\if :has_parameter_rights
SELECT format('REVOKE ALL ON PARAMETER %I FROM "@admin@"', parname)
FROM pg_parameter_acl, aclexplode(paracl) WHERE grantee = to_regrole('"@admin@"') \gexec
\endif
DROP ROLE IF EXISTS "@admin@";
COMMIT;
