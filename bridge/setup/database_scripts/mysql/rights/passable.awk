# Reads the rights of the client's user, the roles that stay behind, and then the rights to pass on.
# Adds to each of these the reason why it cannot pass, or nothing.
FILENAME == ARGV[1] { if ($3 ~ /[*]$/) held_on[$2] = held_on[$2] FS $3; next }
FILENAME == ARGV[2] { role_reason[$1] = $2; next }

function client_holds(right, target,  targets, i) {
  for (i = split(held_on[without_column(right)], targets, FS); i > 1; i--)
    if (targets[i] == "*.*" || reaches(targets[i], unescaped(schema_of(target)))) return 1
  return 0
}

function reason() {
  if (is_administrative($2, $3)) return "administrative"
  # Vault splits statements at each semicolon, and a right on one object is written between quotes.
  if ($0 ~ /;|[{][{]/ || ($2 != "LOGIN" && !is_on_database($3) && $0 ~ /['\\]/)) return "unquotable"
  if ($2 ~ /^(DEFAULT )?ROLE$/) return role_reason[$3]
  return is_privilege($2) && !client_holds($2, $3) ? "ungrantable" : ""
}

{ print $1, $2, $3, reason() }
