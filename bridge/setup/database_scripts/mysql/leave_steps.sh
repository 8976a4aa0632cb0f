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

# The application's databases. The role is gone by now, but @static@ has its rights.
find_homes() {
  sql >"$work/homes" <<'STATEMENTS'
SELECT DISTINCT HEX(home), home FROM (SELECT CAST(SCHEMA_NAME AS BINARY) AS home FROM information_schema.SCHEMATA) AS homes, (
  SELECT User, CAST(Db AS BINARY) AS target, TRUE AS is_pattern FROM mysql.db
  UNION SELECT User, CAST(Db AS BINARY), FALSE FROM mysql.tables_priv
  UNION SELECT User, CAST(Db AS BINARY), FALSE FROM mysql.procs_priv
) AS grants WHERE home = '@database@' OR User IN ('@static@', '@user@') AND (home = target OR is_pattern AND home LIKE target);
STATEMENTS
}

# A dump of a database has its views and triggers, but not the accounts that they run as.
# No statement changes only a definer. Creating an object again can fail after its DROP, and ends the
# grants on a routine, so the advice leaves this server as it is.
warn_of_definers() {
  find_homes
  sql_with_homes >"$work/defined" <<'STATEMENTS'
SELECT CONCAT('  the ', object, ' runs as ', account) FROM (
@include objects.sql@
) AS objects WHERE account NOT LIKE 'root@%' AND SUBSTRING_INDEX(account, '@', 1) <> '@static@'
  AND (account LIKE 'v-%' OR SUBSTRING_INDEX(account, '@', 1) = '@user@') ORDER BY 1;
STATEMENTS
  [ -s "$work/defined" ] || return 0
  definers=$(sed 's/.* runs as //; s/@[^@]*$//; s/[^-A-Za-z0-9_]/./g' "$work/defined" | sort -u | paste -sd'|' -)
  cat <<TEXT

WARNING: these objects still run as former users. On this server they work: keep the objects and those accounts as they are.
$(cat "$work/defined")
A dump of their databases lacks the accounts, so on a new server the objects fail with error 1449.
Add this to your steps for a restore. On the new server, create @static@ with the same hosts and rights,
and load this copy of the dump as an administrator:
  LC_ALL=C sed -E '/^(\/\*!|CREATE )/s/DEFINER=\`($definers)\`/DEFINER=\`@static@\`/' dump.sql > copy.sql
If your migrations have a user of their own, take that one in place of @static@.
TEXT
}
