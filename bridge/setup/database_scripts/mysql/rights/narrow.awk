# A server-wide right, such as SELECT ON *.*, also holds in the application's database. This adds those lines.
$2 ~ /^NOT / { if ($3 == whole_database) is_revoked[$1, substr($2, 5)] = 1; next }
{ print }
unescaped($3) == unescaped(whole_database) { has_own_grant[$1] = 1 }
!($2 in is_database_right) { next }
$3 == "*.*" { wide[$1, $2] = is_wide[$1] = 1 }
is_administrative($2, $3) && reaches($3, database) { is_wide[$1] = 1 }
is_on_database($3) && reaches($3, database) { by_wildcard[$1, $2] = 1 }
END {
  for (host in is_wide) for (right in is_database_right) {
    if ((host, right) in is_revoked) continue
    # The server uses only the closest grant on a database, so the new one would hide one with a wildcard.
    if ((host, right) in wide || ((host, right) in by_wildcard && !(host in has_own_grant))) print host, right, whole_database
  }
}
