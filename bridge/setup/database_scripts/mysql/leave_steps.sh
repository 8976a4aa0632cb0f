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

# A dump of the database has its views and triggers, but not the accounts that they run as.
warn_of_definers() {
  sql >"$work/defined" <<'STATEMENTS'
SELECT CONCAT('  the ', object, ' runs as ', account) FROM (
@include definers.sql@
) AS definers WHERE home = '@database@' AND account NOT LIKE 'root@%' AND SUBSTRING_INDEX(account, '@', 1) <> '@static@'
  AND (account LIKE 'v-%' OR SUBSTRING_INDEX(account, '@', 1) = '@user@') ORDER BY 1;
STATEMENTS
  [ -s "$work/defined" ] || return 0
  definers=$(sed 's/.* runs as //; s/@[^@]*$//; s/[^-A-Za-z0-9_]/./g' "$work/defined" | sort -u | paste -sd'|' -)
  cat <<TEXT

WARNING: these objects still run as former users. They work here as long as you keep those accounts.
A dump of @database@ lacks the accounts, so on a new server the objects fail with error 1449.
$(cat "$work/defined")
To cure that, stop writes, log in as @static@, drop each object, and create it again without DEFINER.
Then run this script with --remove-access again, which lists the objects that are left.
Until then, create @static@ on the new server, with the same host and rights, and load this copy of the dump:
  LC_ALL=C sed -E '/^(\/\*!|CREATE )/s/DEFINER=\`($definers)\`/DEFINER=\`@static@\`/' dump.sql > copy.sql
If your migrations have a user of their own, take that one in place of @static@.
TEXT
}
