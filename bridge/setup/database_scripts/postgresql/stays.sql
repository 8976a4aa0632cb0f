-- Lists what Vault's users do not get, as "what => remedy".

-- A table belongs to the role that creates it, so a migration that logs in as another one must switch.
SELECT format('Before the other statements of that migration, run SET ROLE %I; or the application cannot use the tables that they create',
  :'acts_as') AS switch_role \gset

:survey SELECT what || ' => ' || remedy FROM (
  SELECT what, remedy || CASE WHEN what ~ '^the membership' THEN ' -- if the application needs it'
    WHEN what ~ '^default privileges' AND remedy ~ ' GRANT ' THEN ' -- unless you have revoked it on purpose' ELSE '' END AS remedy
  FROM differing WHERE NOT is_copied

  UNION SELECT format('%s, which goes by the user''s name, so that Vault''s users may see no rows, or others', what),
    format('before the application moves, let it accept current_user = %L; session_user changes with each credential', :'acts_as')
  FROM by_name

  UNION SELECT format('%s %s, which runs with the rights of its definer %s', type, identity, :old::regrole),
    format('ALTER %s %s OWNER TO "@owner@"; -- once the group has the rights that it needs', type, identity)
  FROM held

  UNION SELECT format('extension %I, of %s', extname, extowner::regrole),
    format('run only the statement that alters, drops or comments on it as %s; others get "must be owner of extension". %s',
      extowner::regrole, :'switch_role')
  FROM pg_extension WHERE :'way' = 'move' AND extowner <> :owner AND extname <> 'plpgsql'
    AND (tableoid, oid) NOT IN (SELECT class, id FROM moving)

  UNION SELECT pg_describe_object(class, id, 0), format('change it as %s, not in a migration', :old::regrole)
  FROM (SELECT tableoid, oid, pubowner FROM pg_publication
    UNION SELECT tableoid, oid, srvowner FROM pg_foreign_server
    UNION SELECT tableoid, oid, evtowner FROM pg_event_trigger) AS objects (class, id, owner)
  WHERE owner = :old AND :'way' <> 'act'

  UNION SELECT format('%s, whose owner stays %s', oid::regclass, relowner::regrole),
    format('only if migrations log in as %s: give that --user a role too, with another --name', relowner::regrole)
  FROM :tables WHERE :'way' = 'move' AND relowner NOT IN (:old, :owner)

  UNION SELECT format('the use of the tables of %s, as far as @user@ has it from being an administrator or a member of one', relowner::regrole),
    format('grant %I the rights on them that the application needs', :'group')
  FROM :tables WHERE :'administrator' AND relowner NOT IN (:old, :owner)

  UNION SELECT 'GRANT ... TO "@user@" in a later migration of another owner', format('write TO "@user@", %I', :'group')
  FROM :tables WHERE :'way' <> 'act' AND :present <> 0 AND relowner NOT IN (:old, :owner)

  UNION SELECT format('row security on %s: Vault''s users act as its owner, and see all rows', oid::regclass),
    format('ALTER TABLE %s FORCE ROW LEVEL SECURITY; -- if policies must limit the application; it then reads and writes only what a policy allows it', oid::regclass)
  FROM :tables WHERE relowner IN (:old, :owner) AND relrowsecurity AND NOT relforcerowsecurity

  UNION SELECT format('the setting %s of @user@, which Vault may not set for its users', key),
    format('ALTER DATABASE "@database@" SET %s = ...; -- for all its users', key)
  FROM :settings WHERE setrole = :present AND setrole <> 0 AND key <> 'role'
    AND NOT (:'as_superuser' AND :SERVER_VERSION_NUM >= 150000)
    AND key NOT IN (SELECT name FROM pg_settings WHERE context = 'user')
    AND (key, value) NOT IN (SELECT key, value FROM :settings WHERE setrole = 0)

  UNION SELECT 'the schema @user@ as "$user" in the search_path',
    format('ALTER ROLE %I SET search_path = %s;', :'group', replace(reset_val, '$user', '@user@'))
  FROM pg_namespace, pg_settings WHERE nspname = '@user@' AND :'way' <> 'act'
    AND name = 'search_path' AND reset_val <> boot_val AND reset_val ~ '[$]user' AND strpos(reset_val, '@user@') = 0
    AND NOT EXISTS (SELECT FROM :settings WHERE setrole <> 0 AND setrole IN (:present, :owner) AND key = 'search_path')

  UNION SELECT format('the objects and rights of @user@ in the database %I', datname),
    format('if the application uses it, it needs a secret of its own before you retire @user@: print a script with --database %s and another --name', datname)
  FROM pg_database WHERE :'way' <> 'act' AND oid <> :db AND NOT datistemplate
    AND (datdba = :present AND datname <> 'postgres' OR oid IN (SELECT dbid FROM pg_shdepend WHERE refobjid = :present))

  UNION SELECT 'pg_cancel_backend, pg_terminate_backend and the queries in pg_stat_activity, for the application''s own sessions',
    'run SET ROLE NONE before, and RESET ROLE after that one query; that reaches the sessions of the same credential. A driver''s own cancel still works'

  UNION SELECT 'OWNER TO "@user@" and SET ROLE "@user@" in a migration',
    'write OWNER TO CURRENT_USER, leave SET ROLE out, and dump a schema with --no-owner'
  WHERE :'way' = 'move'

  UNION SELECT 'the server-wide rights of @user@, such as SUPERUSER, CREATEDB or BYPASSRLS',
    format('run only the statement that needs them, such as most CREATE EXTENSION, as an administrator. %sTo give one of them: ALTER ROLE %I BYPASSRLS;',
      CASE WHEN :'way' = 'move' THEN :'switch_role' || '. ' END, :'group')
  WHERE :'server_wide'
) AS staying ORDER BY 1;
