-- Says for each right in this database whether :subject has it, also by SET ROLE.
-- The columns are the object, the right, t or f, and the verdict if Vault's users lack that right.
\pset fieldsep '\t'
WITH roles AS (
  SELECT * FROM pg_roles WHERE pg_has_role(to_regrole(quote_ident(:'subject')), oid, 'MEMBER')
    AND (rolname = :'subject' OR NOT (SELECT rolsuper FROM pg_roles WHERE rolname = :'subject'))
), objects AS (
  SELECT id, owner, letter, acl, type || ' ' || identity AS object,
    (class, id) IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0) AS is_part
  FROM :grantable, pg_identify_object(class, id, 0)
  WHERE coalesce(schema, identity) !~ '^(pg_|information_schema$)' AND letter <> 'L'
), granted AS (
  SELECT object, privilege_type FROM objects, aclexplode(coalesce(acl, acldefault(letter::"char", owner)))
  WHERE grantee IN (SELECT oid FROM roles)
)
SELECT object, privilege, bool_or(has), CASE
  -- The application already runs on Vault's users, if @user@ is retired or the role is from release 0.5.0.
  WHEN NOT :'copies' OR :'adds_no_limit' THEN 'lost'
  -- An administrator may use everything, so only its grants show what the application needs.
  WHEN :'administrator' AND (object, privilege) NOT IN (TABLE granted) THEN 'lost'
  -- A routine of such a user may serve the server, as the auth_query of PgBouncer does.
  WHEN object IN (SELECT object FROM objects WHERE is_part OR letter = 'f' AND :'privileged') THEN 'lost'
  WHEN privilege ~ '^(SELECT|INSERT|UPDATE|DELETE|EXECUTE|USAGE|CONNECT|the rows)' THEN 'denied'
  ELSE 'lost' END
FROM (
  SELECT object, privilege_type, CASE letter
    WHEN 'd' THEN has_database_privilege(roles.oid, id, privilege_type)
    WHEN 'n' THEN has_schema_privilege(roles.oid, id, privilege_type)
    WHEN 'r' THEN has_table_privilege(roles.oid, id, privilege_type)
    WHEN 's' THEN has_sequence_privilege(roles.oid, id, privilege_type)
    WHEN 'f' THEN has_function_privilege(roles.oid, id, privilege_type)
    WHEN 'T' THEN has_type_privilege(roles.oid, id, privilege_type)
    WHEN 'S' THEN has_server_privilege(roles.oid, id, privilege_type) END
  FROM objects, aclexplode(acldefault(letter::"char", owner)), roles WHERE grantee = owner
  UNION ALL SELECT object, 'ALTER, DROP', pg_has_role(roles.oid, owner, 'USAGE') FROM objects, roles WHERE NOT is_part
  UNION ALL SELECT object, format('%s (%I)', privilege, attname), has_column_privilege(roles.oid, id, attnum, privilege)
  FROM objects JOIN pg_attribute ON letter = 'r' AND attrelid = id, roles,
    unnest('{SELECT,INSERT,UPDATE,REFERENCES}'::text[]) AS privilege
  WHERE attacl IS NOT NULL AND NOT attisdropped
  UNION ALL SELECT 'table ' || polrelid::regclass,
    format('the rows that the policy %I %s', polname, CASE WHEN polpermissive THEN 'allows' ELSE 'forbids' END),
    rolsuper OR polpermissive = (polroles && ARRAY(SELECT oid FROM roles))
  FROM pg_policy, roles WHERE polroles <> '{0}'
  UNION ALL SELECT 'the server', attribute, has OR rolsuper FROM roles, LATERAL (VALUES ('SUPERUSER', rolsuper),
    ('CREATEROLE', rolcreaterole), ('CREATEDB', rolcreatedb), ('REPLICATION', rolreplication),
    ('BYPASSRLS', rolbypassrls)) AS attributes (attribute, has)
  UNION ALL SELECT 'role ' || oid::regrole, 'membership', oid IN (SELECT oid FROM roles) FROM pg_roles
  WHERE rolname NOT IN (:'subject', :'group', '@user@', '@admin@', 'pg_database_owner') AND rolname !~ '^v-'
    AND NOT EXISTS (SELECT FROM roles WHERE rolsuper)
) AS rights (object, privilege, has) GROUP BY 1, 2 ORDER BY 1, 2;
