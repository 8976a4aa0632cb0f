-- Decides what moves. It only reads, and sets the variables of psql that the other statements use.

-- No function that the application has defined may run in place of a built-in one.
SET search_path = pg_catalog, pg_temp;
SET jit = off;

-- :owner is the group. Before it exists, the rights that it would have are those of PUBLIC.
SELECT coalesce(to_regrole('"@user@"')::oid, 0) AS present,
  coalesce(to_regrole(quote_ident(:'group'))::oid, 0) AS owner,
  CASE WHEN to_regrole(quote_ident(:'group')) IS NULL THEN 'public' ELSE :'group' END AS grantee,
  'The users that Vault creates in place of @user@' AS label,
  current_setting('is_superuser') AS as_superuser,
  (SELECT oid FROM pg_roles WHERE rolname = current_user) AS me,
  (SELECT oid FROM pg_database WHERE datname = current_database()) AS db,
  $$ (SELECT * FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'm')
      AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)'
      AND (tableoid, oid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype = 'e')) AS tables
  $$ AS tables,
  $$ (SELECT DISTINCT ON (setrole, key) setrole, key, substr(setting, length(key) + 2) AS value
      FROM pg_db_role_setting, unnest(setconfig) AS setting, split_part(setting, '=', 1) AS key
      WHERE setdatabase IN (0, :db) ORDER BY setrole, key, setdatabase DESC) AS settings
  $$ AS settings,
  -- The letter is the kind's in acldefault, and the target is the object's name in a GRANT.
  $$ (SELECT tableoid, oid, datdba, datacl, 'd', format('DATABASE %I', datname) FROM pg_database WHERE oid = :db
      UNION ALL SELECT tableoid, oid, nspowner, nspacl, 'n', format('SCHEMA %I', nspname) FROM pg_namespace
      UNION ALL SELECT tableoid, oid, relowner, relacl, CASE relkind WHEN 'S' THEN 's' ELSE 'r' END, oid::regclass::text
        FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
      UNION ALL SELECT tableoid, oid, proowner, proacl, 'f', 'ROUTINE ' || oid::regprocedure FROM pg_proc
      UNION ALL SELECT tableoid, oid, typowner, typacl, 'T', 'TYPE ' || oid::regtype FROM pg_type WHERE typacl IS NOT NULL
      UNION ALL SELECT tableoid, oid, srvowner, srvacl, 'S', format('FOREIGN SERVER %I', srvname) FROM pg_foreign_server
      UNION ALL SELECT 'pg_largeobject'::regclass, oid, lomowner, lomacl, 'L', 'LARGE OBJECT ' || oid
        FROM pg_largeobject_metadata WHERE lomacl IS NOT NULL
    ) AS grantable (class, id, owner, acl, letter, target)
  $$ AS grantable,
  $$ (SELECT rolname FROM pg_roles WHERE oid IN (SELECT member FROM pg_auth_members WHERE roleid = :owner)
      AND oid <> :present AND rolname <> '@static@' AND rolname !~ '^(v|probe)-' AND NOT (rolsuper OR rolcreaterole)
      AND pg_has_role(to_regrole('"@admin@"'), oid, 'MEMBER') IS NOT TRUE) AS other_members
  $$ AS other_members \gset

-- A member of a role can use that role's attributes too.
SELECT coalesce(bool_or(administers), false) AS administrator,
  coalesce(bool_or(administers OR rolcreatedb OR rolreplication OR rolbypassrls), false) AS server_wide
FROM pg_roles, coalesce(rolsuper OR rolcreaterole
  OR rolname ~ '^pg_.*_server_|^(rds_superuser|cloudsqlsuperuser|azure_pg_admin)$') AS administers
WHERE pg_has_role(:present, oid, 'MEMBER') \gset

-- A session acts as another role where the user or the database has the setting role.
SELECT coalesce((SELECT to_regrole(quote_ident(value))::oid FROM :settings WHERE setrole IN (0, :present) AND key = 'role'
  ORDER BY setrole DESC LIMIT 1), :present) AS session_role \gset

-- Releases up to 0.5.0 gave the group no label. The rights of a retired user may be out of date,
-- and are not copied again.
SELECT :owner <> 0 AND coalesce(shobj_description(:owner, 'pg_authid'), '') !~ '^The users that Vault' AS unlabelled,
  EXISTS (SELECT FROM pg_auth_members WHERE (roleid, member) IN ((:owner, :present), (:present, :owner))) AS linked \gset
SELECT EXISTS (SELECT FROM pg_roles WHERE oid = :present
  AND (NOT :has_role OR rolcanlogin AND (:'linked' OR :owner = 0
    -- In these cases, this run links the user and the group again.
    OR :'way' = 'act' OR :'way' = 'move' AND EXISTS (SELECT FROM :tables WHERE relowner = :present AND relkind IN ('r', 'p'))))) AS copies \gset

-- The dump of one database lacks settings and memberships, so a new server gets even those of a retired user.
SELECT :'copies' OR :has_lost_roles AND :'linked' AS copies_role \gset

-- Once the group owns the tables, migrations change its default privileges, and cannot change those of the user.
SELECT :has_role AND NOT :'unlabelled' AND EXISTS (SELECT FROM :tables WHERE relowner = :owner) AS has_own_defaults \gset

-- The application has run on such a role without the user's limits, so they are listed and not copied.
SELECT :has_role AND :'unlabelled' AS adds_no_limit, '_(timeout|limit|read_only)$' AS limiting_key \gset

-- A restore without owners gives everything to the administrator, who is then the former owner.
-- If such a repair has stopped halfway, the grant option of the group marks what is left.
SELECT :is_repair AND :'way' = 'move' AND :me <> :present AND (
  count(*) FILTER (WHERE relowner = :me) > 0 AND count(*) FILTER (WHERE relowner IN (:present, :owner)) = 0
  OR count(*) FILTER (WHERE relowner = :me
    AND has_table_privilege(:'grantee', oid, 'TRIGGER WITH GRANT OPTION')) > 0) AS restored
FROM :tables \gset
SELECT CASE WHEN :'restored' THEN :me ELSE :present END AS old \gset
SELECT coalesce(bool_or(rolsuper), false) AS super,
  coalesce(bool_or(rolsuper OR rolbypassrls OR rolcreaterole OR rolreplication), false) AS privileged
FROM pg_roles WHERE oid = :old \gset

-- The client joins the owner whose objects it moves, and can then grant what that owner can.
SELECT CASE WHEN :'way' = 'move' AND :old IN (SELECT datdba FROM pg_database WHERE oid = :db
  UNION SELECT relowner FROM :tables WHERE relkind IN ('r', 'p')) THEN :old ELSE :me END AS joined \gset

SELECT $$
WITH owned AS (
  -- Indexes and the members of an extension have no owner of their own.
  SELECT class, id, schema, replace(type, 'statistics object', 'statistics') AS type, identity
  FROM (SELECT tableoid, oid, datdba FROM pg_database WHERE oid = :db
    UNION SELECT tableoid, oid, nspowner FROM pg_namespace
    UNION SELECT tableoid, oid, relowner FROM pg_class WHERE relkind NOT IN ('i', 'I')
    UNION SELECT tableoid, oid, typowner FROM pg_type
    UNION SELECT tableoid, oid, proowner FROM pg_proc
    UNION SELECT tableoid, oid, stxowner FROM pg_statistic_ext
    UNION SELECT tableoid, oid, collowner FROM pg_collation
    UNION SELECT tableoid, oid, oprowner FROM pg_operator
    UNION SELECT tableoid, oid, cfgowner FROM pg_ts_config
    UNION SELECT tableoid, oid, dictowner FROM pg_ts_dict
    UNION SELECT 'pg_largeobject'::regclass, oid, lomowner FROM pg_largeobject_metadata
  ) AS objects (class, id, owner), pg_identify_object(class, id, 0)
  WHERE :'way' = 'move' AND owner = :old AND (type = 'database' OR coalesce(schema, identity) !~ '^(pg_|information_schema$)')
    AND (class, id) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0)
), client_roles AS (
  SELECT oid FROM pg_roles WHERE pg_has_role(oid, 'USAGE') OR pg_has_role(:joined, oid, 'USAGE')
), due_on_schemas AS (
  SELECT oid, nspname, privilege FROM pg_namespace, unnest('{USAGE,CREATE}'::text[]) AS privilege,
    concat(privilege, ' WITH GRANT OPTION') AS to_grant
  WHERE nspname !~ '^(pg_|information_schema$)' AND (has_schema_privilege(oid, to_grant) OR has_schema_privilege(:joined, oid, to_grant))
    AND has_schema_privilege(:old, oid, privilege) AND NOT has_schema_privilege(:owner, oid, privilege)
), default_kinds (letter, objects) AS (
  VALUES ('r', 'tables'), ('S', 'sequences'), ('f', 'functions'), ('T', 'types'), ('n', 'schemas'), ('L', 'large objects')
), differing AS (
  -- Rights that the present user has and the group has not. They are copied where the client may.
  SELECT what, remedy, may_copy AND (:'copies' OR :'copies_role' AND what ~ '^the membership') AS is_copied FROM (
    SELECT format('the right %s on %s', privilege, target),
      format('GRANT %s ON %s TO %I%s;', privilege, target, :'group',
        CASE WHEN bool_or(is_grantable AND grantee = :present) THEN ' WITH GRANT OPTION' END),
      owner IN (TABLE client_roles) AND NOT (:'adds_no_limit' AND target IN (SELECT polrelid::regclass::text
        FROM pg_policy WHERE NOT polpermissive AND :present = ANY (polroles) AND :owner <> ALL (polroles)))
    FROM (SELECT privilege_type, target, grantee, is_grantable, owner FROM :grantable, aclexplode(acl)
      UNION SELECT format('%s (%I)', privilege_type, attname), oid::regclass::text, grantee, is_grantable, relowner
        FROM pg_attribute JOIN pg_class ON oid = attrelid, aclexplode(attacl) WHERE NOT attisdropped
    ) AS grants (privilege, target, grantee, is_grantable, owner)
    WHERE grantee <> 0 AND owner NOT IN (:present, :owner) GROUP BY privilege, target, owner
    HAVING bool_or(grantee = :present) AND NOT bool_or(grantee = :owner)

    -- Not copied: an administrator's roles, and those with server-wide rights or another database.
    UNION SELECT format('the membership in %s', roleid::regrole), format('GRANT %s TO %I;', roleid::regrole, :'group'),
      NOT :'administrator' AND pg_has_role(:present, roleid, 'USAGE')
      AND (:SERVER_VERSION_NUM < 160000 OR pg_has_role(roleid, 'MEMBER WITH ADMIN OPTION'))
      AND NOT EXISTS (SELECT FROM pg_roles WHERE pg_has_role(roleid, oid, 'MEMBER') AND (
        rolcreatedb OR rolreplication OR rolbypassrls OR shobj_description(oid, 'pg_authid') = :'label'
        OR oid IN (SELECT datdba FROM pg_database WHERE oid <> :db)))
    FROM pg_auth_members WHERE member = :present AND pg_has_role(roleid, :owner, 'MEMBER') IS NOT TRUE
      AND pg_has_role(:owner, roleid, 'USAGE') IS NOT TRUE

    UNION SELECT format('the row security policy %I on %s', polname, polrelid::regclass),
      format('ALTER POLICY %I ON %s TO %s, %I;', polname, polrelid::regclass, array_to_string(polroles::regrole[], ', '), :'group'),
      (relowner = :old OR relowner IN (TABLE client_roles)) AND NOT (:'adds_no_limit' AND polrelid IN (SELECT polrelid
        FROM pg_policy WHERE NOT polpermissive AND :present = ANY (polroles) AND :owner <> ALL (polroles)))
    FROM pg_policy JOIN pg_class ON pg_class.oid = polrelid WHERE :present = ANY (polroles) AND :owner <> ALL (polroles)

    UNION SELECT format('the user mapping for %I', srvname),
      format('repeat its options in CREATE USER MAPPING FOR %I SERVER %I', :'group', srvname), false
    FROM pg_user_mappings WHERE umuser <> 0 GROUP BY srvname
    HAVING bool_or(umuser = :present) AND NOT bool_or(umuser = :owner)

    -- Default privileges: those that the user gives or gets, and then those that it withholds.
    UNION SELECT format('default privileges: %s on new %s of %s, for %s', privilege_type, objects, giver, receiver),
      format('ALTER DEFAULT PRIVILEGES FOR ROLE %s%s GRANT %s ON %s TO %s;', giver,
        ' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, privilege_type, objects, receiver),
      bool_or(CASE WHEN defaclrole = :present THEN NOT :'has_own_defaults' ELSE defaclrole IN (TABLE client_roles) END)
    FROM pg_default_acl JOIN default_kinds ON letter = defaclobjtype::text, aclexplode(defaclacl),
      coalesce(nullif(defaclrole, :present)::regrole::text, quote_ident(:'group')) AS giver,
      coalesce(CASE WHEN grantee = 0 THEN 'PUBLIC' END, nullif(grantee, :present)::regrole::text, quote_ident(:'group')) AS receiver
    WHERE giver <> receiver AND NOT (grantee = 0 AND defaclnamespace = 0 AND letter IN ('f', 'T'))
    GROUP BY defaclnamespace, privilege_type, objects, giver, receiver HAVING bool_and(:present IN (defaclrole, grantee))

    UNION SELECT format('default privileges: no %s on new %s for %s', privilege_type, objects, receiver),
      format('ALTER DEFAULT PRIVILEGES FOR ROLE %I REVOKE %s ON %s FROM %s;', :'group', privilege_type, objects, receiver),
      NOT :'adds_no_limit'
    FROM pg_default_acl JOIN default_kinds ON letter = defaclobjtype::text,
      aclexplode(acldefault(replace(letter, 'S', 's')::"char", defaclrole)),
      coalesce(CASE WHEN grantee = 0 THEN 'PUBLIC' END, quote_ident(:'group')) AS receiver
    WHERE defaclnamespace = 0 AND defaclrole IN (:present, :owner)
      AND (grantee, privilege_type) NOT IN (SELECT grantee, privilege_type FROM aclexplode(defaclacl))
    GROUP BY privilege_type, objects, receiver HAVING bool_and(defaclrole = :present)
  ) AS rights (what, remedy, may_copy) WHERE :'way' <> 'act' AND :present <> 0
), lacking AS (
  SELECT FROM differing WHERE NOT is_copied AND what !~ '^default privileges'
), by_name AS (
  -- session_user changes with each credential. current_user changes once, unless they act as the user.
  SELECT what FROM (
    SELECT format('the policy %I on %s', polname, polrelid::regclass),
      concat(pg_get_expr(polqual, polrelid), ' ', pg_get_expr(polwithcheck, polrelid), ' ',
        (SELECT string_agg(prosrc, ' ') FROM pg_depend JOIN pg_proc ON (refclassid, refobjid) = (pg_proc.tableoid, pg_proc.oid)
          WHERE (classid, objid) = (pg_policy.tableoid, pg_policy.oid)))
    FROM pg_policy JOIN pg_class ON pg_class.oid = polrelid
    WHERE relrowsecurity AND (relforcerowsecurity OR relowner NOT IN (:old, :owner))
      AND has_any_column_privilege(:old, polrelid, 'SELECT, INSERT, UPDATE')
    UNION SELECT format('the view %s', oid::regclass), pg_get_viewdef(oid) FROM :tables
    WHERE relkind = 'v' AND has_any_column_privilege(:old, oid, 'SELECT')
  ) AS filters (what, expression)
  WHERE expression ~* '\msession_user\M'
    OR :'way' <> 'act' AND (expression ~* '\mcurrent_(user|role)\M' OR expression ~ '\mUSER\M') AND strpos(expression, :'group') = 0
), held AS (
  -- Views and SECURITY DEFINER routines run with the rights of their owner. They stay where the
  -- group might lack one of these, as for the auth_query of PgBouncer.
  SELECT owned.* FROM owned JOIN pg_proc ON (class, id) = (pg_proc.tableoid, oid)
  WHERE prosecdef AND CASE WHEN :'restored' THEN prosrc ~* 'pg_(shadow|authid)'
    ELSE :'privileged' OR EXISTS (SELECT FROM lacking) OR EXISTS (SELECT FROM by_name) END
  UNION SELECT owned.* FROM owned JOIN pg_rewrite ON (class, id) = ('pg_class'::regclass, ev_class),
    regexp_matches(ev_action::text, ':relid (\d+)', 'g') AS relid, pg_class AS used
  WHERE type ~ 'view' AND used.oid = relid[1]::oid AND CASE
    WHEN used.relowner = :owner OR (used.tableoid, used.oid) IN (SELECT class, id FROM owned)
    THEN (used.relforcerowsecurity OR used.relkind = 'f') AND NOT :'restored'
      AND (:'privileged' OR EXISTS (SELECT FROM lacking))
    ELSE used.relrowsecurity OR EXISTS (SELECT FROM lacking)
      OR :'privileged' AND NOT has_table_privilege(:'grantee', used.oid, 'SELECT')
        AND (:'super' OR NOT EXISTS (SELECT FROM differing WHERE is_copied))  -- the copies will bring that right
  END
), moving AS (
  -- An object moves after those that it may use. A sequence of a column moves with its table.
  SELECT *, CASE WHEN type IN ('database', 'schema') THEN 1 WHEN type = 'sequence' THEN 3
    WHEN type ~ 'view' THEN 4 WHEN class = 'pg_proc'::regclass THEN 5 ELSE 2 END AS turn
  FROM (TABLE owned EXCEPT TABLE held) AS objects
  -- Only REASSIGN OWNED moves an extension. It takes all that the user owns, also other databases.
  UNION SELECT tableoid, oid, NULL, 'extension', quote_ident(extname), 6 FROM pg_extension
  WHERE :'way' = 'move' AND extowner = :old AND NOT :'super' AND NOT EXISTS (SELECT FROM held) AND NOT EXISTS (
    SELECT FROM pg_shdepend WHERE refobjid = :old AND deptype = 'o' AND (dbid = 0 AND objid <> :db
      OR dbid = :db AND classid::regclass::text ~ '^pg_(foreign_|event_trigger|publication)'))
)
$$ AS survey \gset
