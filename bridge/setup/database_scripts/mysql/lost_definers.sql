-- A dump has views and triggers, but not the accounts that they run as. This lists the missing ones of the
-- application. A name with another role in it is left to that role's script.
SELECT DISTINCT account FROM (
@include objects.sql@
) AS objects
WHERE is_at_home AND account NOT IN (SELECT CAST(CONCAT(User, '@', Host) AS BINARY) FROM mysql.user)
  AND CONVERT(account USING utf8mb4) REGEXP '^[-A-Za-z0-9_.@ ]+@[-A-Za-z0-9_.%:/]+$'
  AND (account = CONCAT('@user@', '@', SUBSTRING_INDEX(account, '@', -1))
      -- A locked account for one host would shut out the logins of a working one for all hosts.
      AND NOT EXISTS (SELECT 1 FROM mysql.user WHERE User = '@user@')
    OR account LIKE 'v-%' AND CONVERT(account USING utf8mb4) NOT REGEXP '-[A-Za-z0-9]{10}-[0-9]{10}@'
    OR LEFT(account, LOCATE('@', account) - 23) = CONCAT('v-', LEFT('@name@', 8)));
