-- The objects that run as their definer: those in the databases of @homes, and all that @user@ has defined.
SELECT account, home, FIND_IN_SET(HEX(home), @homes) > 0 AS is_at_home,
  IF(home = '@database@', object, CONCAT(object, ' in ', home)) AS object
FROM (
@include definers.sql@
) AS definers
WHERE home NOT IN ('mysql', 'sys') AND (FIND_IN_SET(HEX(home), @homes) OR SUBSTRING_INDEX(account, '@', 1) = '@user@')
