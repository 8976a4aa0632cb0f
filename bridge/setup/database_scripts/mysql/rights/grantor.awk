# Prints the statements that let Vault's account grant these rights. It gets them on whole databases,
# since a right on a routine ends when a migration replaces the routine.
$2 == "ROLE" && $3 !~ /'/ { print "CALL `@tools@`.if_present('GRANT " $3 " TO `@admin@`@`%` WITH ADMIN OPTION');" }
is_privilege($2) && $2 != "GRANT OPTION" {
  target = is_on_database($3) || schema_of($3) == "mysql" ? $3 : all_of(schema_of($3))
  targets[target] = 1
  # The server uses only one of the grants on `a_b` and `a\_b`, so both get all.
  if (!listed[unescaped(target), without_column($2)]++)
    rights[unescaped(target)] = rights[unescaped(target)] ", " without_column($2)
}
END {
  for (target in targets)
    print "GRANT " substr(rights[unescaped(target)], 3) " ON " target " TO '@admin@'@'%' WITH GRANT OPTION;"
}
