plugin=postgresql-database-plugin
scheme=postgresql
query="?sslmode=$tls"
url="postgresql://{{username}}:{{password}}@@address@/@database@$query${ca:+&sslrootcert=$ca}"
ca_field=''
refused_login='28P01|authentication failed'

survey_statements() {
  cat <<'STATEMENTS'
@include survey.sql@
STATEMENTS
}

refusals_statements() {
  cat <<'STATEMENTS'
@include refusals.sql@
STATEMENTS
}

accounts_statements() {
  cat <<'STATEMENTS'
@include accounts.sql@
STATEMENTS
}

owner_statements() {
  cat <<'STATEMENTS'
@include owner.sql@
STATEMENTS
}

stays_statements() {
  cat <<'STATEMENTS'
@include stays.sql@
STATEMENTS
}

creation_statements() {
  cat <<'STATEMENTS'
@include creation.sql@
STATEMENTS
}

revocation_statements() {
  cat <<'STATEMENTS'
@include revocation.sql@
STATEMENTS
}

surveyed() {
  { printf '\\set is_repair %s\n' "$is_repair"; survey_statements; "$@"; } | sql
}

check_database() {
  is_new=''
  if ! sql </dev/null 2>"$work/error"; then
    count=$(echo "SELECT count(*) FROM pg_database WHERE datname = '@database@'" | sql_in postgres)
    [ "$count" = 0 ] || refuse "$(cat "$work/error")"
    ! "$is_repair" || refuse "The database @database@ does not exist: restore it first."
    count=$(echo "SELECT count(*) FROM pg_roles WHERE rolname = '@user@'" | sql_in postgres)
    [ "$count" = 1 ] || refuse "Neither @database@ nor the user @user@ exists: correct the options."
    is_new=yes
    return
  fi
  refusals=$(surveyed refusals_statements)
  [ -z "$refusals" ] || refuse "$refusals"
}

list_moves() {
  if [ -n "$is_new" ]; then
    echo "nothing: the database @database@ does not exist, and would be created"
  else
    surveyed echo ":survey SELECT type || ' ' || identity || ', to @owner@' FROM moving ORDER BY turn, 1;"
  fi
}
list_stays() { [ -n "$is_new" ] || surveyed stays_statements; }

create_accounts() {
  if [ -n "$is_new" ]; then
    echo 'CREATE DATABASE "@database@"' | sql_in postgres
    echo "  created the database @database@, which did not exist" >&2
    check_database
  fi
  surveyed with_password accounts_statements
}

change_owners() {
  surveyed owner_statements || refuse "The application keeps working. --dry-run lists what is left." \
    "A lock timeout means that a long transaction or a vacuum holds a table: see pg_stat_activity."
}
move_objects() { step "give the objects to @owner@" change_owners; }

set_admin_password() { with_password echo "ALTER ROLE \"@admin@\" PASSWORD :'password';" | sql; }
create_probe() { with_password echo "CREATE USER \"$probe\" PASSWORD :'password' IN ROLE \"@owner@\";" | sql; }
drop_probe() { echo "DROP ROLE \"$probe\"" | sql; }

# The revocation of release 0.4.0 let a pool reconnect before its end. It is replaced unless edited.
outdated_fields() {
  statements=$(vault read -field=revocation_statements "$mount/roles/$name") || exit 1
  former=$(revocation_statements | sed '/^ *--/d; s/"@owner@"/@owner@/' | tr -d ' \n' |
    sed 's/ENDIF;END..;COMMIT;.*THEN//')
  [ "$(printf %s "$statements" | tr -d ' \n')" != "[$former]" ] || echo revocation_statements
}

prepare_read() {
  read_query=$(sql <<'SQL'
SELECT format('SELECT FROM %s.%I LIMIT 1', relnamespace::regnamespace, relname) FROM pg_class
WHERE relowner = '"@owner@"'::regrole AND relkind = 'r' AND relpersistence <> 't' AND NOT relforcerowsecurity
  AND NOT EXISTS (SELECT FROM pg_locks WHERE relation = pg_class.oid AND mode = 'AccessExclusiveLock')
LIMIT 1
SQL
  )
}

session() {
  target="user='$login' password='$password' connect_timeout=10"
  [ "$route" = client ] || target="$target host=@host@ port=@port@"
  printf '%s\n' "\\connect -reuse-previous=on \"$target\"" "SELECT 'proof:in';" \
    "SET statement_timeout = 0; SET lock_timeout = '10s';" "$read_query; SELECT 'proof:read';" \
    "SELECT pg_sleep($1);" "$read_query; SELECT 'proof:usable';" | sql
}

dynamic_users() {
  sql <<'SQL'
SELECT DISTINCT rolname FROM pg_roles JOIN pg_auth_members ON member = pg_roles.oid
WHERE roleid = '"@owner@"'::regrole AND rolcanlogin AND rolvaliduntil > now()
SQL
}

retirement_of() {
  echo "ALTER ROLE \"$1\" NOLOGIN; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '$1';"
}
