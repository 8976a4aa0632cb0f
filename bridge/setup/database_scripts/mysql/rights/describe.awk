# Prints rights for a reader, one line for each table or database.
$2 == "PLUGIN" || ($2 != "LOGIN" && listed[$2, $3]++) { next }
$2 == "LOGIN" {
  print "the login from " ($1 == "%" ? "any host" : $1) ($3 == "" ? ", without REQUIRE or limits" : ", with" $3)
  next
}
!is_privilege($2) { print "the " tolower($2) " " $3; next }
{
  if (!($3 in rights)) targets[++count] = $3
  rights[$3] = rights[$3] ", " $2
}
END {
  for (i = 1; i <= count; i++)
    print substr(rights[targets[i]], 3) " on " (targets[i] == "*.*" ? "the whole server" : unescaped(targets[i]))
}
