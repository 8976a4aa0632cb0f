CREATE ROLE "{{name}}" WITH LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}' IN ROLE "{{group}}";
-- Lets Vault close the user's sessions, and reassign whatever it still owns.
GRANT "{{name}}" TO "@admin@";
-- Each session acts as one lasting role, so that the next user can alter the tables of a migration.
ALTER ROLE "{{name}}" SET ROLE "{{acts_as}}";
