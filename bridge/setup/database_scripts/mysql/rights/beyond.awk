# Prints the rights of the second file that the first does not include.
FILENAME == ARGV[1] {
  if ($2 == "LOGIN") limits[$1] = $3
  held[$1, $2, $3] = held["any host", $2, $3] = 1
  next
}
$2 == "PLUGIN" { next }
$2 == "LOGIN" {
  host = $1 in limits ? $1 : "%"
  if (!(host in limits) || (limits[host] != "" && limits[host] != $3)) print
  next
}
{
  host = $1 in limits ? $1 : "any host"
  right = without_column($2)
  if ((host, $2, $3) in held || (host, right, $3) in held) next
  if ($3 == "*.*" && (host, "ALL PRIVILEGES", $3) in held) next
  if ((host, right, "`" unescaped(schema_of($3)) "`.*") in held) next
  if (is_on_database($3) || !((host, right, all_of(schema_of($3))) in held)) print
}
