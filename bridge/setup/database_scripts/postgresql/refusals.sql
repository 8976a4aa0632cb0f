-- Each row is a reason to change nothing.
SELECT 'The client has reached a read-only standby: point it at the primary.' WHERE pg_is_in_recovery();

SELECT 'The user @user@ does not exist: give the user that the application logs in with as --user.'
WHERE :present = 0 AND :owner = 0 AND NOT :is_repair;

SELECT 'The user @user@, whose rights Vault''s users get, does not exist. Create it with NOLOGIN, and restore its grants.'
WHERE :present = 0 AND :is_repair AND (:'way' = 'act' OR :'way' = 'copy' AND :owner = 0);

SELECT format('@user@ owns no table here, and the rights of a superuser are not passed on. Give as --user one that has'
  ' just the rights that the application needs. The tables belong to: %s', string_agg(DISTINCT pg_get_userbyid(relowner), ', '))
FROM :tables WHERE :'super' HAVING NOT bool_or(relowner IN (:old, :owner));

SELECT format('Neither @user@ nor @owner@ owns a table here. After a restore, let the client log in as their owner: %s',
  string_agg(DISTINCT pg_get_userbyid(relowner), ', '))
FROM :tables WHERE :'way' = 'move' AND NOT :'super' HAVING NOT bool_or(relowner IN (:old, :owner));

-- Vault's users get the setting role only from a user that they act as.
SELECT format('The sessions of @user@ act as %1$I, which Vault''s users would not. Print the script with --user %1$s.'
  ' It copies the settings of that role, so first give it those of @user@ that the application needs.', pg_get_userbyid(:session_role))
WHERE NOT :is_repair AND :session_role NOT IN (:present, :owner) AND pg_has_role(:present, :session_role, 'MEMBER')
  AND NOT (:'way' = 'act' AND EXISTS (SELECT FROM :settings WHERE setrole = :present AND key = 'role'));

-- A dump names an owner's own rights only if it has given some up. Other grants show another owner.
SELECT format('%I owns all tables, as after a restore without owners, but the application has only grants on %s, and would gain DROP.'
  ' If the application owns no table, print the script with another --name. After a restore, first give it its own objects,'
  ' as in ALTER TABLE ... OWNER TO "@user@", or restore with --no-acl if all are its own.', current_user, min(name))
FROM (SELECT oid::regclass::text AS name FROM :tables, aclexplode(relacl)
  WHERE :'restored' AND relkind IN ('r', 'p') AND relowner = :me AND grantee <> 0 AND grantee IN (:present, :owner)
  GROUP BY oid HAVING NOT bool_or(is_grantable) AND (NOT bool_or(privilege_type = 'TRIGGER')
    OR array_agg(privilege_type) @> '{INSERT,UPDATE,DELETE,TRUNCATE}')) AS granted
HAVING count(*) > 0;

-- Without a label, a user outside the group is either retired from it, or another application's.
SELECT format('The group %I has the rights of another user than @user@, and the two would share all their rights.'
  ' Give @user@ a role of its own: print the script with another --name.', :'group')
WHERE :owner NOT IN (0, :present) AND NOT :'linked' AND CASE
  WHEN NOT :'unlabelled' THEN shobj_description(:owner, 'pg_authid') <> :'label'
  ELSE :present <> 0 AND (EXISTS (SELECT FROM :other_members) OR (
    SELECT bool_or(relowner = :owner) AND bool_or(relowner = :present AND relkind <> 'v' OR relowner = :owner
      AND has_any_column_privilege(:present, oid, 'SELECT, INSERT')
      AND NOT has_any_column_privilege('public', oid, 'SELECT, INSERT')) FROM :tables)) END;

SELECT 'The role @name@_users exists, and this script has not made it: choose another --name.'
WHERE :'way' <> 'move' AND :'unlabelled' AND to_regrole('"@admin@"') IS NULL;

SELECT format('The client may not pass on the rights of @user@. As the role that created it, run: GRANT "@user@" TO %I WITH ADMIN OPTION;', current_user)
WHERE :SERVER_VERSION_NUM >= 160000 AND :present <> 0 AND NOT :'linked' AND NOT :has_role
  AND NOT pg_has_role(:present, 'MEMBER WITH ADMIN OPTION')
  AND (:'way' = 'act' OR :'way' = 'move' AND NOT pg_has_role(:present, 'USAGE'));

SELECT format('%1$I would lose its access, since it is NOINHERIT. First run: %2$sALTER ROLE %1$I INHERIT;',
  rolname, CASE WHEN pg_has_role(oid, :owner, 'MEMBER') THEN format('REVOKE "@owner@" FROM %I; ', rolname) END)
FROM pg_roles WHERE :'way' = 'move' AND oid = :old AND NOT rolsuper AND pg_has_role(oid, :owner, 'USAGE') IS NOT TRUE
  AND (NOT rolinherit OR oid <> :me AND pg_has_role(oid, :owner, 'MEMBER'));

SELECT format('The role %I exists, and is no plain group: choose another --name.', rolname)
FROM pg_roles WHERE oid = :owner AND (rolcanlogin OR rolsuper OR rolcreaterole);

SELECT format('The client logs in as %I, who may not create roles: log in as an administrator.', rolname)
FROM pg_roles WHERE oid = :me AND NOT (rolsuper OR rolcreaterole);
