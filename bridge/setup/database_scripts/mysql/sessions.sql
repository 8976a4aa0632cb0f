-- The performance schema knows the login of each session, unless it is switched off.
GRANT SELECT ON performance_schema.threads TO '@admin@'@'%';
CREATE OR REPLACE SQL SECURITY INVOKER VIEW sessions AS
SELECT id, COALESCE(CAST(PROCESSLIST_USER AS BINARY), login) AS login FROM (
  -- While a session runs a routine or trigger, the process list shows the definer and its host in
  -- place of the login, which is then unknown: NULL.
  SELECT ID AS id, IF(COMMAND <> 'Sleep' AND DB <> '@tools@' AND HOST REGEXP '[%:]'
      AND (CAST(CONCAT(USER, '@', SUBSTRING_INDEX(HOST, ':', 1)) AS BINARY), CAST(DB AS BINARY))
        IN (SELECT account, home FROM definers),
    NULL, CAST(USER AS BINARY)) AS login
  FROM information_schema.PROCESSLIST WHERE COMMAND NOT IN ('Connect', 'Daemon')
) AS listed LEFT JOIN performance_schema.threads ON PROCESSLIST_ID = id;
