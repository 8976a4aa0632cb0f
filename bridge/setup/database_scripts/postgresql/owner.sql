-- Each statement commits by itself, and locks one table. Requests queue behind a statement that
-- waits, so it gives up soon, and before a request could be chosen as the victim of a deadlock.
SET lock_timeout = '800ms';

-- The group gets its rights first: a view or routine that has moved may use an object that has not.
:survey SELECT format('GRANT ALL ON %s %s TO "@owner@"%s',
  CASE WHEN class = 'pg_proc'::regclass THEN 'ROUTINE' WHEN type = 'sequence' THEN 'SEQUENCE' ELSE 'TABLE' END,
  identity, CASE WHEN :'restored' AND turn IS NOT NULL THEN ' WITH GRANT OPTION' END)
FROM owned NATURAL LEFT JOIN moving
WHERE class = 'pg_class'::regclass OR class = 'pg_proc'::regclass AND turn IS NOT NULL \gexec

:survey SELECT CASE WHEN type = 'extension' THEN format('REASSIGN OWNED BY %s TO "@owner@"', :old::regrole)
  ELSE format('ALTER %s %s OWNER TO "@owner@"', type, identity) END
FROM moving ORDER BY turn, id \gexec
