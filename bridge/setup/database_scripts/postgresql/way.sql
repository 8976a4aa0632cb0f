-- Chooses how Vault's users get the present user's rights. A later run keeps the choice.
--   move  the user owns tables: a group takes them over, and gets copies of its other rights
--   act   it owns none: Vault's users act as that user, and nothing moves
--   copy  it owns none, but acting as it would pass on server-wide rights: a group gets copies
SELECT CASE
  WHEN to_regrole('"@name@_users"') IS NOT NULL AND NOT :'server_wide'
    AND NOT pg_has_role(:present, to_regrole('"@name@_users"'), 'MEMBER') THEN 'act'
  WHEN bool_or(relowner = :present OR relowner = :owner AND (:'linked' OR :is_copy)) THEN 'move'
  -- In a copy without owners, only a user without any right can be the former owner.
  WHEN :'restored' AND :is_copy AND NOT bool_or(has_any_column_privilege(:present, oid, 'SELECT, INSERT, UPDATE') AND :present <> 0) THEN 'move'
  WHEN pg_has_role(to_regrole('"@admin@"'), :owner, 'MEMBER') AND :owner <> 0 THEN 'move'
  WHEN count(*) = 0 AND (:was_owner OR :'administrator' OR :present = (SELECT datdba FROM pg_database WHERE oid = :db)) THEN 'move'
  WHEN :'server_wide' THEN 'copy'
  ELSE 'act' END
FROM :tables;
