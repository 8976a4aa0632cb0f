-- The role's own statements create the static user, which so gets the same rights and settings.
BEGIN;
SELECT replace(replace(regexp_replace(:'creation', '[{][{](user)?name[}][}]', '@static@', 'g'),
  '''{{password}}''', 'NULL'), '{{expiration}}', 'infinity') \gexec
REVOKE "@static@" FROM "@admin@";
COMMIT;
