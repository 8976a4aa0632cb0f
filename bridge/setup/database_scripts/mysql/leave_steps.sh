find_user() { ask "SELECT User FROM mysql.user WHERE User = '$1'"; }

# The role's own statements give the static user the rights, hosts and limits of Vault's users.
create_static_user() {
  if [ -n "$static_user" ]; then
    hosts=$(hosts_of '@static@')
    for host in $hosts; do set_password 'ALTER USER' '@static@' "$host"; done
    return
  fi
  [ -z "$role_connection" ] || statements_of creation_statements >"$work/role"
  [ -s "$work/role" ] ||
    refuse "$mount/roles/$name has no rights that @static@ could get: first run the script of the setup."
  hash_passwords <"$work/role" | sed '/^CALL [^ ]*[.]register(/d; s/{{name}}/@static@/g' >"$work/static"
  sed -n '/{{password}}/p' "$work/static" | while read -r statement; do create_user_by "$statement"; done &&
    sed '/{{password}}/d' "$work/static" | sql >/dev/null && return
  # The next run would take a user with half of its rights for a finished one.
  for host in $(hosts_of '@static@'); do ask "DROP USER '@static@'@'$host'"; done
  refuse "The client could not run the role's statements for @static@."
}

drop_admin() {
  if [ "$present_admin" = vault ]; then
    echo "  Others may share the account vault. If nobody does, run: DROP USER vault@'%';" >&2
    return
  fi
  sql <<'STATEMENTS'
@include remove.sql@
STATEMENTS
}
