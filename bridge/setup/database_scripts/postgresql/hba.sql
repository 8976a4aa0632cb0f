-- Lists the lines of pg_hba.conf that match the present user by its name, and so none of Vault's.
SELECT has_table_privilege('pg_hba_file_rules', 'SELECT')
  AND has_function_privilege('pg_hba_file_rules()', 'EXECUTE') AS reads_rules \gset
\if :reads_rules
SELECT format('line %s of pg_hba.conf, which goes by the name @user@ => add this line below it, and reload: %s',
  line_number, concat_ws(' ', type, '@database@', '+' || :'group', address, netmask,
    CASE WHEN auth_method IN ('reject', 'md5') THEN auth_method ELSE 'scram-sha-256' END,
    (SELECT option FROM unnest(options) AS option WHERE option ~ '^clientcert=verify')))
FROM pg_hba_file_rules AS rule
WHERE type <> 'local' AND (
    database && '{all,@database@}' AND ('@user@' = ANY (user_name) OR '+@user@' = ANY (user_name) AND :'way' <> 'act')
    OR 'sameuser' = ANY (database) AND '@user@' = '@database@')
  AND NOT EXISTS (SELECT FROM pg_hba_file_rules WHERE '+' || :'group' = ANY (user_name)
    AND (address, netmask) IS NOT DISTINCT FROM (rule.address, rule.netmask));
\endif
