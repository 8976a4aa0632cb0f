# --- MySQL and MariaDB ---

batch() { client --batch --raw --skip-column-names --skip-force --skip-reconnect; }

# In a GRANT, `_` matches any character unless it is escaped. With partial_revokes it never does.
for_this_server() {
  if contains "$partial_revokes" ON; then sed 's/\\_/_/g'; else cat; fi
}
partial_revokes=$(echo "SHOW VARIABLES LIKE 'partial_revokes'" | batch)

sql() {
  { echo "SET NAMES utf8mb4; SET sql_mode = 'STRICT_ALL_TABLES', lock_wait_timeout = 10;"; cat; } |
    for_this_server | batch
}

# The client repeats a statement that fails, so its messages lose the password.
set_password() {  # set_password 'CREATE USER' NAME
  messages=$(printf "%s '%s'@'%%' IDENTIFIED BY '%s';\n" "$1" "$2" "$password" | sql 2>&1) ||
    refuse "$(printf '%s\n' "$messages" | sed 's/Pw-[0-9a-f]*/.../g')"
}

# The recipe of release 0.4.0, also with wider rights on this database.
is_outdated_role() {
  [ -n "$role_connection" ] || return 1
  statements=$(vault read -field=revocation_statements "$mount/roles/$name") || exit 1
  account="'[{][{]name[}][}]'@'%'"
  creates="CREATE USER $account IDENTIFIED BY '[^;]*'"
  grants="GRANT [A-Z, ]*(INSERT|ALL)[A-Z, ]* ON .?@database@.?[.][*] TO $account"
  printf '%s\n' "$creation$statements" | tr -s '\n ' ' ' |
    grep -Eq "^.$creates; $grants;? ?..(DROP|ALTER) USER [^;]*; KILL USER '[^;]*';? ?. \$"
}

is_our_role() {
  contains "$(printf %s "$creation" | sed 's/\\_/_/g')" "ON \`@database@\`.* TO" &&
    contains "$(vault read -field=revocation_statements "$mount/roles/$name")" '@tools@' && return
  is_outdated_role
}

is_our_connection() {
  contains "$present_url" '@tcp(' || return 1
  [ "$present_admin" != '@admin@' ] || return 0
  [ "$present_admin" = vault ] && allows_only_this_role && is_outdated_role
}
