-- The differences between the present user and :subject that a list of rights does not show.

-- The value of a custom setting may be a key of the application, so it is not shown.
SELECT format('lost the setting %1$s => as a superuser: ALTER ROLE %2$I SET %1$s = %3$s; and run the script again.'
  ' Before PostgreSQL 15, a custom one must be set for the database', key, :'group',
  CASE WHEN key ~ :'limiting_key' THEN quote_literal(min(value) FILTER (WHERE setrole = :present)) ELSE '...' END)
FROM :settings WHERE setrole IN (:present, to_regrole(quote_ident(:'subject')))
  AND (key, value) NOT IN (SELECT key, value FROM :settings WHERE setrole = 0) GROUP BY key
HAVING bool_or(setrole = :present) AND (count(*) = 1 OR count(DISTINCT value) > 1
  AND NOT (key = 'search_path' AND to_regnamespace('"@user@"') IS NOT NULL));

SELECT format('wider no connection limit => ALTER ROLE %I CONNECTION LIMIT %s;', :'group', rolconnlimit) FROM pg_roles
WHERE oid = :present AND rolconnlimit > 0 AND (SELECT rolconnlimit < 0 FROM pg_roles WHERE rolname = :'subject');

:survey SELECT format('lost possibly the rows that %s selects by the user''s name', what) FROM by_name;

SELECT 'gained the server-wide rights that @user@ has got since the setup'
  ' => take them from @user@, or move the application to a role with another --name'
WHERE :'way' = 'act' AND :'server_wide';

-- The present user is a member of the group, so only the grants show what it has not by itself.
SELECT format('wider %1$s on %2$s => REVOKE %1$s ON %2$s FROM %3$I;', string_agg(privilege_type, ', '), target, :'group')
FROM :grantable, aclexplode(acl) AS given
WHERE grantee = :owner AND NOT :'super' AND :'way' <> 'act' AND NOT pg_has_role(:present, owner, 'MEMBER')
  AND privilege_type <> 'CONNECT' AND NOT EXISTS (
    SELECT FROM aclexplode(acl) AS own WHERE own.privilege_type = given.privilege_type AND own.grantee <> :owner
      AND (own.grantee = 0 OR pg_has_role(:present, own.grantee, 'MEMBER')))
GROUP BY target ORDER BY 1;

SELECT format('wider the membership in %1$s => REVOKE %1$s FROM %2$I;', roleid::regrole, :'group')
FROM pg_auth_members AS given WHERE member = :owner AND NOT :'super' AND :'way' <> 'act' AND NOT EXISTS (
  SELECT FROM pg_auth_members WHERE member = :present AND roleid <> :owner AND pg_has_role(roleid, given.roleid, 'MEMBER'));

SELECT format('wider the objects and rights of %I, who is also in the group %I'
  ' => if it is another application, give each its own --name', rolname, :'group')
FROM :other_members WHERE :'unlabelled';

SELECT 'unknown an earlier release gave @owner@ all rights on the tables of @user@, and did not note the former ones.'
  ' If you had revoked one from @user@, repeat that, as in: REVOKE DELETE ON ledger FROM "@owner@";'
WHERE :'unlabelled' AND NOT :'super';
