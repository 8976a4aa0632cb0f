CREATE ROLE "{{name}}" WITH LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}' IN ROLE "@owner@";
-- Lets Vault close the user's sessions, and reassign whatever it still owns.
GRANT "{{name}}" TO "@admin@";
-- Each session acts as the group, so that the next user can alter the tables of a migration.
ALTER ROLE "{{name}}" SET ROLE "@owner@";
