-- Decides what moves. It only reads, and sets the variables of psql that the other statements use.

-- No function that the application has defined may run in place of a built-in one.
SET search_path = pg_catalog, pg_temp;
SET jit = off;

-- Before the group exists, the rights that it would have are those of PUBLIC.
SELECT coalesce(to_regrole('"@user@"')::oid, 0) AS present,
  coalesce(to_regrole('"@owner@"')::oid, 0) AS owner,
  CASE WHEN to_regrole('"@owner@"') IS NULL THEN 'public' ELSE '@owner@' END AS grantee,
  (SELECT oid FROM pg_roles WHERE rolname = current_user) AS me,
  (SELECT oid FROM pg_database WHERE datname = current_database()) AS db,
  $$ (SELECT * FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'm')
      AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)'
      AND (tableoid, oid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype = 'e')) AS tables
  $$ AS tables \gset

-- A restore without owners gives everything to the administrator, who is then the former owner.
-- If such a repair has stopped halfway, the grant option of the group marks what is left.
SELECT :is_repair AND :me <> :present AND (
  count(*) FILTER (WHERE relowner = :me) > 0 AND count(*) FILTER (WHERE relowner IN (:present, :owner)) = 0
  OR count(*) FILTER (WHERE relowner = :me
    AND has_table_privilege(:'grantee', oid, 'TRIGGER WITH GRANT OPTION')) > 0) AS restored
FROM :tables \gset
SELECT CASE WHEN :'restored' THEN :me ELSE :present END AS old \gset
SELECT coalesce(bool_or(rolsuper), false) AS super,
  coalesce(bool_or(rolsuper OR rolbypassrls OR rolcreaterole OR rolreplication), false) AS privileged
FROM pg_roles WHERE oid = :old \gset

SELECT $$
WITH owned AS (
  -- Indexes and the members of an extension have no owner of their own.
  SELECT class, id, replace(type, 'statistics object', 'statistics') AS type, identity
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
  WHERE owner = :old AND (type = 'database' OR coalesce(schema, identity) !~ '^(pg_|information_schema$)')
    AND (class, id) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0)
), lacking (what, remedy) AS (
  -- Rights that others have given to the present user, and not to the group.
  SELECT format('the right %s on %s', privilege, target), format('GRANT %s ON %s TO "@owner@";', privilege, target)
  FROM (
    SELECT privilege_type, oid::regclass::text, grantee FROM pg_class, aclexplode(relacl) WHERE relowner <> grantee
    UNION SELECT format('%s (%I)', privilege_type, attname), attrelid::regclass::text, grantee
      FROM pg_attribute, aclexplode(attacl) WHERE NOT attisdropped
    UNION SELECT privilege_type, 'ROUTINE ' || oid::regprocedure, grantee
      FROM pg_proc, aclexplode(proacl) WHERE proowner <> grantee
    UNION SELECT privilege_type, 'SCHEMA ' || oid::regnamespace, grantee FROM pg_namespace, aclexplode(nspacl)
      WHERE nspowner <> grantee AND NOT has_schema_privilege(:old, oid, 'CREATE')
    UNION SELECT privilege_type, oid::regclass::text, relowner FROM pg_class, aclexplode(relacl) WHERE relowner = :owner
  ) AS grants (privilege, target, grantee)
  WHERE grantee <> 0 GROUP BY privilege, target
  HAVING bool_or(grantee = :present) AND NOT bool_or(grantee = :owner)
  UNION SELECT format('the membership in %s', roleid::regrole),
    format('GRANT %s TO "@owner@"; -- if the application needs it', roleid::regrole)
  FROM pg_auth_members WHERE member = :present AND pg_has_role(roleid, :owner, 'MEMBER') IS NOT TRUE
    AND pg_has_role(:owner, roleid, 'USAGE') IS NOT TRUE
  UNION SELECT format('the row security policy %I on %s', polname, polrelid::regclass),
    format('ALTER POLICY %I ON %s TO %s, "@owner@";', polname, polrelid::regclass, array_to_string(polroles::regrole[], ', '))
  FROM pg_policy WHERE :present <> 0 AND :present = ANY (polroles) AND :owner <> ALL (polroles)
  UNION SELECT format('the user mapping for %I', srvname),
    format('repeat its options in CREATE USER MAPPING FOR "@owner@" SERVER %I', srvname)
  FROM pg_user_mappings WHERE umuser <> 0 GROUP BY srvname
  HAVING bool_or(umuser = :present) AND NOT bool_or(umuser = :owner)
), held AS (
  -- Views and SECURITY DEFINER routines run with the rights of their owner. They stay where the
  -- group might lack one of these, as for the auth_query of PgBouncer.
  SELECT owned.* FROM owned JOIN pg_proc ON (class, id) = (pg_proc.tableoid, oid)
  WHERE prosecdef AND CASE WHEN :'restored' THEN prosrc ~* 'pg_(shadow|authid)'
    ELSE :'privileged' OR EXISTS (SELECT FROM lacking) END
  UNION SELECT owned.* FROM owned JOIN pg_rewrite ON (class, id) = ('pg_class'::regclass, ev_class),
    regexp_matches(ev_action::text, ':relid (\d+)', 'g') AS relid, pg_class AS used
  WHERE type ~ 'view' AND used.oid = relid[1]::oid AND CASE
    WHEN used.relowner = :owner OR (used.tableoid, used.oid) IN (SELECT class, id FROM owned)
    THEN (used.relforcerowsecurity OR used.relkind = 'f') AND NOT :'restored'
      AND (:'privileged' OR EXISTS (SELECT FROM lacking))
    ELSE used.relrowsecurity OR NOT has_table_privilege(:'grantee', used.oid, 'SELECT') OR EXISTS (SELECT FROM lacking)
  END
), moving AS (
  -- An object moves after those that it may use. A sequence of a column moves with its table.
  SELECT *, CASE WHEN type IN ('database', 'schema') THEN 1 WHEN type = 'sequence' THEN 3
    WHEN type ~ 'view' THEN 4 WHEN class = 'pg_proc'::regclass THEN 5 ELSE 2 END AS turn
  FROM (TABLE owned EXCEPT TABLE held) AS objects
  -- Only REASSIGN OWNED moves an extension. It takes all that the user owns, also other databases.
  UNION SELECT tableoid, oid, 'extension', quote_ident(extname), 6 FROM pg_extension
  WHERE extowner = :old AND NOT :'super' AND NOT EXISTS (SELECT FROM held) AND NOT EXISTS (
    SELECT FROM pg_shdepend WHERE refobjid = :old AND deptype = 'o' AND (dbid = 0 AND objid <> :db
      OR dbid = :db AND classid::regclass::text ~ '^pg_(foreign_|event_trigger|publication)'))
)
$$ AS survey \gset
