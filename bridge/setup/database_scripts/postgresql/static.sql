-- The objects stay with the group. The static user acts as the group, as Vault's users did.
BEGIN;
SELECT 'CREATE ROLE "@static@"' WHERE to_regrole('"@static@"') IS NULL \gexec
ALTER ROLE "@static@" LOGIN;
GRANT "@owner@" TO "@static@";
ALTER ROLE "@static@" SET ROLE "@owner@";
COMMIT;
