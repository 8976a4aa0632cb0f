-- Lists what Vault's users do not get, as "what => remedy".
:survey SELECT what || ' => ' || remedy FROM (
  TABLE lacking

  UNION SELECT format('%s %s, which runs with the rights of its definer %s', type, identity, :old::regrole),
    format('ALTER %s %s OWNER TO "@owner@"; -- once the group has the rights that it needs', type, identity)
  FROM held

  UNION SELECT format('extension %I, of %s', extname, extowner::regrole),
    format('run a migration that alters, drops or comments on it as %s; others get "must be owner of extension"', extowner::regrole)
  FROM pg_extension WHERE extowner <> :owner AND extname <> 'plpgsql'
    AND (tableoid, oid) NOT IN (SELECT class, id FROM moving)

  UNION SELECT pg_describe_object(class, id, 0), format('change it as %s, not in a migration', :old::regrole)
  FROM (SELECT tableoid, oid, pubowner FROM pg_publication
    UNION SELECT tableoid, oid, srvowner FROM pg_foreign_server
    UNION SELECT tableoid, oid, evtowner FROM pg_event_trigger) AS objects (class, id, owner)
  WHERE owner = :old

  UNION SELECT format('%s, of %s', oid::regclass, relowner::regrole),
    format('if the application owns it, also run the script with --user %s', relowner::regrole)
  FROM :tables WHERE relowner NOT IN (:old, :owner)

  UNION SELECT format('row security on %s: Vault''s users act as its owner, and see all rows', oid::regclass),
    format('ALTER TABLE %s FORCE ROW LEVEL SECURITY; -- if policies must limit the application', oid::regclass)
  FROM :tables WHERE relowner IN (:old, :owner) AND relrowsecurity AND NOT relforcerowsecurity

  UNION SELECT format('default privileges: %s on new %s for %s', privilege_type, objects, receiver),
    format('ALTER DEFAULT PRIVILEGES FOR ROLE "@owner@"%s GRANT %s ON %s TO %s;',
      ' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, privilege_type, objects, receiver)
  FROM pg_default_acl, aclexplode(defaclacl), coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') AS receiver,
    (VALUES ('r', 'tables'), ('S', 'sequences'), ('f', 'functions'), ('T', 'types'), ('n', 'schemas'),
      ('L', 'large objects')) AS kinds (letter, objects)
  WHERE letter = defaclobjtype::text AND grantee <> defaclrole
  GROUP BY defaclnamespace, privilege_type, objects, receiver
  HAVING bool_or(defaclrole = :present) AND NOT bool_or(defaclrole = :owner)

  UNION SELECT 'default privileges: new functions are closed to PUBLIC',
    'ALTER DEFAULT PRIVILEGES FOR ROLE "@owner@" REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;'
  FROM pg_default_acl WHERE defaclobjtype = 'f' AND defaclnamespace = 0
    AND 0 NOT IN (SELECT grantee FROM aclexplode(defaclacl))
  HAVING bool_or(defaclrole = :present) AND NOT bool_or(defaclrole = :owner)

  -- The value of a custom setting may be a key of the application, so it is not shown.
  UNION SELECT format('the setting %s of @user@', key),
    format('ALTER DATABASE "@database@" SET %s = %s; -- for all its users', key,
      CASE WHEN key = 'search_path' THEN value WHEN key ~ '[.]' THEN '...' ELSE quote_literal(value) END)
  FROM (SELECT DISTINCT ON (key) key, setting
    FROM pg_db_role_setting, unnest(setconfig) AS setting, split_part(setting, '=', 1) AS key
    WHERE setrole = :present AND setrole <> 0 AND setdatabase IN (0, :db) AND key <> 'role'
    ORDER BY key, setdatabase DESC) AS settings, substr(setting, length(key) + 2) AS value
  WHERE setting NOT IN (SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setrole = 0 AND setdatabase = :db)

  UNION SELECT 'the schema @user@ as "$user" in the search_path',
    'ALTER DATABASE "@database@" SET search_path = "$user", "@user@", public;'
  FROM pg_namespace WHERE nspname = '@user@' AND NOT EXISTS (
    SELECT FROM pg_db_role_setting, unnest(setconfig) AS setting
    WHERE setrole IN (0, :present) AND setdatabase IN (0, :db) AND setting LIKE 'search_path=%@user@%')

  UNION SELECT 'the attributes of @user@, such as SUPERUSER or BYPASSRLS',
    'run what needs them, such as most CREATE EXTENSION, as an administrator'
  WHERE :'privileged' AND NOT :'restored'
) AS staying ORDER BY 1;
