plugin=mysql-database-plugin
scheme=mysql
query=''
case $tls in verify-full) tls=true ;; require) tls=skip-verify ;; *) tls=false ;; esac
url="{{username}}:{{password}}@tcp(@address@)/"
# tls_ca switches verified TLS on by itself, and OpenBao ignores it beside this parameter.
[ -n "$ca" ] || url="$url?tls=$tls"
ca_field=${ca:+tls_ca=@$ca}
refused_login='Access denied'

accounts_statements() {
  cat <<'STATEMENTS'
@include accounts.sql@
STATEMENTS
}

lost_definers_statements() {
  cat <<'STATEMENTS'
@include lost_definers.sql@
STATEMENTS
}

stays_statements() {
  cat <<'STATEMENTS'
@include stays.sql@
STATEMENTS
}

creation_statements() {
  for_this_server <<'STATEMENTS'
@include creation.sql@
STATEMENTS
}

revocation_statements() {
  cat <<'STATEMENTS'
@include revocation.sql@
STATEMENTS
}

check_database() {
  found=$(echo "USE \`@database@\`; SELECT User FROM mysql.user WHERE User IN ('@user@', '@admin@');" | sql)
  [ -n "$found" ] || "$is_repair" || refuse "The user @user@ does not exist: correct --user, without a host."
  found=$(echo "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = '@tools@'
    AND TABLE_NAME NOT IN ('retired', 'definers', 'sessions')" | sql)
  [ -z "$found" ] || refuse "The database @tools@ belongs to somebody else: choose another --name."
}

list_moves() {
  echo "no object: each of Vault's users gets all rights on @database@, also for migrations"
  echo "a new database, @tools@, holds the procedures that revoke them"
  repairs=$(lost_definers_statements | sql) || exit 1
  [ -z "$repairs" ] || printf '%s\n' "lost definers return as locked accounts:" "$repairs"
}
list_stays() { stays_statements | sql; }

create_accounts() {
  set_password 'CREATE USER IF NOT EXISTS' '@admin@'
  accounts_statements | sql
}

restore_definers() {
  repairs=$(lost_definers_statements | sql)
  printf '%s\n' "$repairs" | sql
  [ -z "$repairs" ] ||
    echo "  If the restore had stopped at error 1449, load the dump again, and repeat this script." >&2
}
move_objects() { step "recreate lost definers as locked accounts" restore_definers; }

set_admin_password() { set_password 'ALTER USER' '@admin@'; }
create_probe() { set_password 'CREATE USER' "$probe"; }
drop_probe() { echo "DROP USER '$probe'@'%'" | sql; }
outdated_fields() { ! is_outdated_role || echo creation_statements revocation_statements; }

prepare_read() {
  # A table that is in use may be locked.
  busy=$(echo "SHOW OPEN TABLES FROM \`@database@\` WHERE In_use > 0" | sql)
  tables=$(echo "SHOW FULL TABLES FROM \`@database@\` WHERE Table_type = 'BASE TABLE'" | sql)
  table=$(printf '%s\n' "$tables" | cut -f1 | grep -vxF -e "$(printf %s "$busy" | cut -f2)" |
    sed -n '/^[A-Za-z0-9_ -]*$/{p;q;}')
  read_query='SHOW TABLES'
  [ -z "$table" ] || read_query="SELECT 1 FROM \`$table\` LIMIT 1"
}

session() {
  set -- "--execute=SELECT ''; SELECT 'proof:in'; SET lock_wait_timeout = 10; $read_query;
    SELECT 'proof:read'; DO SLEEP($1); $read_query; SELECT 'proof:usable'"
  [ "$route" = client ] || set -- "$@" --protocol=tcp '--host=@host@' --port=@port@
  printf '%s\n' "$password" | client_without_terminal \
    --batch --unbuffered --skip-column-names --skip-force --skip-reconnect --connect-timeout=10 \
    "--user=$login" --password '--database=@database@' "$@"
}

dynamic_users() {
  sql <<'SQL'
SELECT User FROM mysql.db WHERE Db = '@database_pattern@' AND User LIKE 'v-%'
  AND CAST(User AS BINARY) NOT IN (SELECT name FROM `@tools@`.retired)
SQL
}

retirement_of() { revocation_statements | sed "/^--/d; s/{{name}}/$1/"; }
