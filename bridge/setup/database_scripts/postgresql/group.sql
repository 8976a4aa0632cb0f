SELECT format('CREATE ROLE %I', :'group') WHERE :owner = 0 \gexec
SELECT format('COMMENT ON ROLE %I IS %L', :'group', :'label') WHERE :owner = 0 AND :present <> 0 \gexec
SELECT format('GRANT %I TO CURRENT_USER', :'group') WHERE NOT :'as_superuser' AND NOT pg_has_role(:owner, 'USAGE') \gexec
