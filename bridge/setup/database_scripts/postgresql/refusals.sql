-- Each row is a reason to change nothing.
SELECT 'The user @user@ does not exist: give the owner of the tables as --user.'
WHERE :present = 0 AND :owner = 0 AND NOT :is_repair;

SELECT format('@user@ owns no table here. Give one of their owners as --user: %s',
  string_agg(DISTINCT pg_get_userbyid(relowner), ', '))
FROM :tables HAVING NOT bool_or(relowner IN (:old, :owner));

SELECT format('%1$I would lose its access, since it is NOINHERIT. First run: %2$sALTER ROLE %1$I INHERIT;',
  rolname, CASE WHEN pg_has_role(oid, :owner, 'MEMBER') THEN format('REVOKE "@owner@" FROM %I; ', rolname) END)
FROM pg_roles WHERE oid = :old AND NOT rolsuper AND pg_has_role(oid, :owner, 'USAGE') IS NOT TRUE
  AND (NOT rolinherit OR oid <> :me AND pg_has_role(oid, :owner, 'MEMBER'));

SELECT 'The role @owner@ exists, and is no plain group: choose another --name.'
FROM pg_roles WHERE oid = :owner AND (rolcanlogin OR rolsuper OR rolcreaterole);

SELECT format('The client logs in as %I, who may not create roles: log in as an administrator.', rolname)
FROM pg_roles WHERE oid = :me AND NOT (rolsuper OR rolcreaterole);
