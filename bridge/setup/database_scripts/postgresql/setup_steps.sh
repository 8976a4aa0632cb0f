plugin=postgresql-database-plugin
scheme=postgresql
query="?sslmode=$tls"
url="postgresql://{{username}}:{{password}}@@address@/@database@$query${ca:+&sslrootcert=$ca}"
ca_field=''
refused_login='28P01|authentication failed'
unknown_user='pg_hba.conf|(role|database) .* does not exist|no such user'
admin_attributes='LOGIN CREATEROLE'
server_rights="$admin_attributes. Before PostgreSQL 16, CREATEROLE can change or join any role but a superuser"
root_rotation="its plugin's own ALTER ROLE ... PASSWORD"

survey_statements() {
  cat <<'STATEMENTS'
@include survey.sql@
STATEMENTS
}

way_statements() {
  cat <<'STATEMENTS'
@include way.sql@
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

lost_group_statements() {
  cat <<'STATEMENTS'
BEGIN;
@include group.sql@
SELECT format('GRANT %I TO "@user@"', :'group') \gexec
COMMIT;
STATEMENTS
}

grants_statements() {
  cat <<'STATEMENTS'
@include grants.sql@
STATEMENTS
}

group_settings_statements() {
  sed 's/{{group}}/@user@/g'"; s/{{name}}/$group/g" <<'STATEMENTS'
@include group_settings.sql@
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

hba_statements() {
  cat <<'STATEMENTS'
@include hba.sql@
STATEMENTS
}

warnings_statements() {
  cat <<'STATEMENTS'
@include warnings.sql@
STATEMENTS
}

former_login_statements() {
  cat <<'STATEMENTS'
@include former_login.sql@
STATEMENTS
}

rights_statements() {
  cat <<'STATEMENTS'
@include rights.sql@
STATEMENTS
}

differences_statements() {
  cat <<'STATEMENTS'
@include differences.sql@
STATEMENTS
}

# This script fills in {{group}} and {{acts_as}}, and Vault the others.
for_this_way() { sed "s/{{group}}/$group/g; s/{{acts_as}}/$acts_as/g"; }

creation_statements() {
  if [ -n "$role_connection" ]; then
    with_present_creation echo "SELECT :'creation';"
  else
    for_this_way <<'STATEMENTS'
@include creation.sql@
STATEMENTS
  fi
  for_this_way <<'STATEMENTS'
-- No function that the application has defined may run in place of a built-in one.
SET LOCAL search_path = pg_catalog, pg_temp;
@include admin_option.sql@
@include settings.sql@
RESET search_path;
STATEMENTS
}

revocation_statements() {
  for_this_way <<'STATEMENTS'
@include revocation.sql@
STATEMENTS
}

is_set() { if [ -n "$1" ]; then echo true; else echo false; fi; }
surveyed() {
  {
    printf "\\\\set %s '%s'\\n" is_repair "$is_repair" is_copy "$is_copy" has_role "$has_role" \
      was_owner "$was_owner" has_lost_roles "$has_lost_roles" \
      way "$way" group "$group" acts_as "$acts_as" subject "$subject" admin_attributes "$admin_attributes"
    survey_statements
    "$@"
  } | sql
}

# Statements that write are rows, which \gexec sends and a dry run prints. So the query for them must
# give the same rows whether or not the earlier statements have run.
change() {  # change COMMAND
  if [ -z "$dry_run" ]; then
    surveyed "$1"
  elif [ -n "$is_new" ]; then
    echo '-- Not shown, since they depend on the database. To see them, first run: CREATE DATABASE "@database@" OWNER "@user@";'
  else
    surveyed without_sending "$1" >"$work/rows" || exit
    sed '/^ *--/d; /^$/d; /^DO /,/^END /!s/;*$/;/' "$work/rows"
  fi
}
without_sending() {
  echo 'BEGIN READ ONLY;'
  "$1" | sed -E 's/^(BEGIN|COMMIT|SET lock_timeout .*);$/SELECT $$&$$;/; s/\\gexec$/;/'
  echo 'ROLLBACK;'
}

change_in() {  # change_in DATABASE STATEMENT
  if [ -n "$dry_run" ]; then echo "$2"; else echo "$2" | sql_in "$1"; fi
}

use_way() {
  way=$1 group='@name@_users'
  [ "$way" != move ] || group='@owner@'
  acts_as=$group
  [ "$way" != act ] || acts_as='@user@'
}

# After a move to another server, the former mount still has the role.
former_creation() {
  for engine in $engines; do
    vault read -field=creation_statements "${engine}roles/$name" 2>/dev/null || true
  done
}

way_of() {  # way_of CREATION_STATEMENTS
  if is_owners_role "$1"; then
    echo move
  elif contains "$1" 'SET ROLE "@name@_users"'; then
    echo copy
  elif contains "$1" 'SET ROLE "@user@"'; then
    echo act
  fi
}

choose_way() {
  if [ -n "$role_connection" ]; then
    way=$(way_of "$creation")
    [ -n "$way" ] || refuse "$mount/roles/$name has the rights of another user than @user@." \
      "Give @user@ a role of its own: print the script with another --name."
  else
    if [ -n "$new_address" ]; then
      former=$(former_creation)
      contains "$former" 'IN ROLE "@name@_users"' || is_copy=true
      [ "$(way_of "$former")" != move ] || was_owner=true
    fi
    way=$(surveyed way_statements)
  fi
  use_way "$way"
}

# A dump names the group in owners, grants and policies, and each such statement fails while it is missing.
# Where Vault's users act as @user@, nothing in the database names their group.
dump_needs_group() { "$is_repair" && [ "$way" != act ] && [ -z "$(find_user "$group")" ]; }
load_command='pg_restore --create --exit-on-error --dbname postgres DUMP'
plain_load='For a dump in plain SQL, use: createdb --owner OWNER @database@ && psql --set ON_ERROR_STOP=1 --dbname @database@ --file DUMP'
create_lost_group() { change lost_group_statements; }

# Vault gets no account yet, so that no application starts on a database that is half loaded.
refuse_until_restored() {
  client_database=postgres
  way=$(way_of "${creation:-$(former_creation)}")
  use_way "${way:-act}"
  if dump_needs_group; then
    [ -n "$(find_user '@user@')" ] || refuse "Neither the database @database@ nor the user @user@ exists." \
      "Before you load a dump, create your own users that it names, and run this script again." \
      "If @user@ is retired: CREATE ROLE \"@user@\" NOLOGIN;"
    step "create the group $group again, which a dump names" create_lost_group
  fi
  refuse "The database @database@ does not exist. Load its dump, once all the users that it names exist:" "  $load_command" "$plain_load"
}

check_database() {
  is_new='' is_copy=false was_owner=false has_lost_roles=false lost_group='' restored=f subject='@user@'
  has_role=$(is_set "$role_connection")
  use_way move
  if ! sql </dev/null 2>"$work/error"; then
    count=$(echo "SELECT count(*) FROM pg_database WHERE datname = '@database@'" | sql_in postgres)
    [ "$count" = 0 ] || refuse "$(cat "$work/error")"
    ! "$is_repair" || refuse_until_restored
    count=$(echo "SELECT count(*) FROM pg_roles WHERE rolname = '@user@'" | sql_in postgres)
    [ "$count" = 1 ] || refuse "Neither @database@ nor the user @user@ exists: correct the options."
    is_new=yes
    admin_exists=$(echo "SELECT rolname FROM pg_roles WHERE rolname = '@admin@'" | sql_in postgres)
    return
  fi
  admin_exists=$(find_user '@admin@')
  [ -n "$admin_exists" ] || has_lost_roles=$is_repair
  choose_way
  refusals=$(surveyed refusals_statements)
  [ -z "$refusals" ] || refuse "$refusals"
  # A group that a restore has lost gets its rights anew, also from a retired user.
  [ -n "$(find_user "$group")" ] || has_role=false
  if dump_needs_group; then
    lost_group=$(surveyed echo "SELECT CASE count(*) WHEN 0 THEN 'before the load' ELSE 'after the load' END FROM :tables;")
  fi
  restored=$(surveyed echo "SELECT :'restored';")
  ! "$is_repair" || return 0

  # Once the user is in the group, it shares each right of the group, and no comparison would show one.
  surveyed rights_statements >"$work/before"
  rights_against_before "$group" gained >"$work/rights"
  [ -z "$(rights gained)" ] ||
    refuse "The group $group exists, and has rights that @user@ lacks. Choose another --name." "$(rights gained | sed 's/ => .*//')"
}

list_moves() {
  if [ -n "$is_new" ]; then
    echo "the database @database@ does not exist, and is created"
    return
  fi
  case $way in
    act) echo "Vault's users join the group $group, and act as @user@, with its rights and settings; no table changes its owner" ;;
    *) echo "Vault's users act as the group $group, with the settings of @user@; @user@ is a member too, and keeps its access" ;;
  esac
  surveyed echo ":survey SELECT 'the group gets ' || what FROM differing WHERE is_copied ORDER BY 1;
    :survey SELECT format('@owner@ takes over objects of %s by the statements above, %s in all', :old::regrole, count(*))
    FROM moving HAVING count(*) > 0;"
}
list_stays() { [ -n "$is_new" ] || { surveyed stays_statements && surveyed hba_statements; }; }
former_login() { [ -n "$is_new" ] || surveyed former_login_statements; }

warn_of_restore() {
  case $lost_group in
    'before the load') cat <<TEXT

The group $group was missing, and @database@ has no tables yet. If you have a dump, load it once this script has created the group.
Then run the script again, and rotate only after that. Such a load lacks the owner, grants and settings of the database itself: set them too.
TEXT
      ;;
    'after the load') cat <<TEXT

WARNING: the group $group was missing when @database@ was loaded, so each statement of the dump that names it has failed.
Vault's users may have rights that you had revoked, other users may have lost theirs, and row security policies may be gone.
This script cannot see or repair that. Unless the dump is older than the first setup, load it again once this script has
created the group. Stop the application, and keep this copy, which has all that was written since the load:
  pg_restore --list DUMP >/dev/null &&
    psql --dbname postgres --command 'ALTER DATABASE "@database@" RENAME TO "@database@_first_load"' &&
    $load_command
A dump in plain SQL stops that chain before it changes anything. Run only its psql command then, and load the dump.
$plain_load
Then run this script again. If the load fails, this is the way back, once you have renamed any incomplete @database@:
  psql --dbname postgres --command 'ALTER DATABASE "@database@_first_load" RENAME TO "@database@"'
TEXT
      ;;
  esac
}

list_warnings() {
  [ "$restored" = f ] || echo "this looks like a restore without owners, so all that the client's user owns goes to @owner@" \
    "=> give tables that were not the application's to their owners"
  if [ "$(detail password_authentication)" = password ]; then
    echo "Vault sends passwords as plain text, which the server may log" \
      "=> vault write $mount/config/$name password_authentication=scram-sha-256, and run the script again"
    return
  fi
  if [ -n "$details" ] && [ -z "$(detail password_authentication)" ]; then
    echo "Vault has sent passwords as plain text so far, so the server's log and pg_stat_statements may have them" \
      "=> the script replaces that of @admin@; afterwards run: vault-bridge rotate @secret@ --wait=ended"
  fi
  [ -n "$is_new" ] || surveyed warnings_statements
}

create_accounts() {
  if [ -n "$is_new" ]; then
    change_in postgres 'CREATE DATABASE "@database@";'
    [ -n "$dry_run" ] || echo "  created the database @database@, which did not exist" >&2
  fi
  change accounts_statements
  # Only this run knows that, and it may stop before its report.
  [ -n "$dry_run" ] || [ -z "$lost_group" ] ||
    echo "  created the group $group again; a dump keeps its rights only if it is loaded after this" >&2
  [ -n "$admin_exists" ] || set_admin_password
  [ -z "$is_new" ] || change_in '@database@' 'ALTER DATABASE "@database@" OWNER TO "@owner@";'
  [ -n "$dry_run" ] || is_new=''
}

# With SCRAM, Vault sends hashes in place of passwords. Short connections follow an address that has
# moved to another server. An administrator's own choices stay.
with_connection_fields() {
  method=$(detail password_authentication)
  lifetime=$(detail max_connection_lifetime)
  "$@" "password_authentication=${method:-scram-sha-256}" "max_connection_lifetime=${lifetime:-5s}"
}

missing_line() {  # missing_line FILE_WITH_THE_ERROR
  line_type=hostssl
  [ "$tls" != disable ] || line_type=host
  sed -n 's/.*pg_hba.conf.* for host "\([^"]*\)".*/\1/p' "$1" | sed '/:/s|$|/128|; /:/!s|$|/32|; q' |
    sed "s|.*|pg_hba.conf needs this line, above any that rejects, and a reload: $line_type @database@ +$group & scram-sha-256|"
}
why_no_login() { :; }  # pg_hba.conf has the limits, not the user
dsn_note() { :; }  # drivers agree on sslmode
login_advice() { missing_line "$work/session"; }
connection_advice() {
  missing_line "$work/error"
  if grep -Eq 'refused TLS|not support SSL' "$work/error"; then
    echo "The server offers no TLS: switch it on, or print the script with --tls disable."
  elif grep -Eq 'certificate|CA file' "$work/error"; then
    echo "Give the server's CA as --ca, a path on Vault's machines. --tls require encrypts without verifying."
  fi
}

connect_as() { printf '%s\n' "\\connect -reuse-previous=on \"user='$1' password='$password' connect_timeout=10 $2\""; }
at_address='host=@host@ port=@port@ sslmode=require'
[ "$tls" != disable ] || at_address='host=@host@ port=@port@ sslmode=disable'

try_address() {
  [ -z "$is_new" ] || return 0
  if [ "$tls" = verify-full ]; then
    answer=$(connect_as "$probe" "$at_address sslmode=$tls sslrootcert=${ca:-/etc/ssl/certs/ca-certificates.crt}" | sql 2>&1) && return
    # The CA's file may be only on Vault's machines.
    contains "$answer" 'root certificate file' || { printf '%s\n' "$answer"; return 1; }
  fi
  connect_as "$probe" "$at_address" | sql
}

grant_rights() {
  if [ "$way" != act ]; then
    [ -n "$dry_run" ] || [ -z "$role_connection" ] || report_new_grants >&2
    with_locks grants_statements
  fi
  change group_settings_statements
}

# Nothing shows whether @user@ has got a right since the last run, or the group has lost it on purpose.
due_grants_statements() { grants_statements | sed 's/\\gexec$/;/'; }
report_new_grants() {
  due=$(surveyed due_grants_statements)
  [ -n "$due" ] || return 0
  echo "  $group differs from @user@, so this runs. If you had revoked one of these rights, revoke it from both:"
  printf '%s\n' "$due" | sed 's/^/    /'
}

with_locks() {
  change "$1" || refuse "The application keeps working. --dry-run lists what is left." \
    "A lock timeout means that a long transaction or a vacuum holds a table: see pg_stat_activity."
}
change_owners() { with_locks owner_statements; }
move_objects() { [ "$way" != move ] || step "make @owner@ the owner of the application's objects" change_owners; }

set_admin_password() { set_password '@admin@'; }
create_probe() {
  change_in '@database@' "CREATE USER \"$probe\" IN ROLE \"$group\";"
  set_password "$probe"
}
drop_probe() { change_in '@database@' "DROP ROLE \"$probe\";"; }
prepare_repair() { :; }  # restored roles take effect at once
note_rights() { :; }  # the group has them

outdated_fields() {
  if ! contains "$creation" pg_db_role_setting; then
    # A role from the manual of release 0.4.0 is extended only if there is something to copy.
    settings=$(echo "SELECT 1 FROM pg_roles WHERE rolname IN ('$group', '@user@') AND (rolconfig IS NOT NULL OR rolconnlimit > 0)" | sql) || exit 1
    if [ -n "$settings" ] || contains "$creation" "IN ROLE \"$group\""; then echo creation_statements; fi
  fi
  # The revocation of release 0.4.0 let a pool reconnect before its end. It is replaced unless edited.
  statements=$(vault read -field=revocation_statements "$mount/roles/$name") || exit 1
  former=$(revocation_statements | sed '/^ *--/d; s/"@owner@"/@owner@/' | tr -d ' \n' |
    sed 's/ENDIF;END..;COMMIT;.*THEN//')
  [ "$(printf %s "$statements" | tr -d ' \n')" != "[$former]" ] || echo revocation_statements
}

rights_against_before() {  # rights_against_before ROLE WORD_FOR_A_GAIN
  subject=$1
  surveyed rights_statements >"$work/after"
  awk -F '\t' -v gained="$2" -v revoke="revoke it from $group, or remove it from the creation_statements of $mount/roles/$name" \
    -v grant="grant it to $group, or take it from @user@ if the application does not need it" '
    NR == FNR { had[$1, $2] = $3; loss[$1, $2] = $4; next }
    ($1, $2) in had && had[$1, $2] != $3 {
      verdict = $3 == "t" ? gained : loss[$1, $2]
      key = verdict " " $1
      list[key] = list[key] ", " $2
      if (verdict != "lost") remedy[key] = " => " (verdict == "denied" ? grant : revoke)
    }
    END { for (key in list) print key ":" substr(list[key], 2) remedy[key] }
  ' "$work/before" "$work/after" >"$work/differences"
  sort "$work/differences"
}

compare_rights() {
  verdict=$(surveyed echo "SELECT CASE WHEN NOT :'linked' THEN 'unknown'
    WHEN :has_role AND (:'unlabelled' OR NOT :'copies') THEN 'wider' ELSE 'gained' END;")
  if [ "$verdict" = unknown ]; then
    echo "unknown @user@ is gone, or has left $group. If a restore has lost its settings, repeat them for $group."
    return
  fi
  [ "$restored" = f ] || echo "unknown the restore has lost the owners of the tables."
  [ "$lost_group" != 'after the load' ] || echo "unknown the dump was loaded without the group $group."
  [ -s "$work/before" ] || surveyed rights_statements >"$work/before"
  rights_against_before "$login" "$verdict"
  surveyed differences_statements
}

prepare_read() {
  read_query=$(surveyed echo "SELECT format('SELECT FROM %s LIMIT 1', oid::regclass) FROM :tables,
    coalesce((SELECT value FROM :settings WHERE setrole = :owner AND key = 'role'), :'acts_as') AS reader
  WHERE relkind = 'r' AND NOT relrowsecurity AND has_any_column_privilege(reader, oid, 'SELECT')
    AND has_schema_privilege(reader, relnamespace, 'USAGE')
    AND NOT EXISTS (SELECT FROM pg_locks WHERE relation = tables.oid AND mode = 'AccessExclusiveLock')
  LIMIT 1;")
  [ -n "$read_query" ] || session_proves='logs in'
}

session() {
  target=''
  [ "$route" = client ] || target=$at_address
  printf '%s\n' "$(connect_as "$login" "$target")" "SELECT 'proof:in';" \
    "DISCARD ALL; SELECT 'proof:own role' WHERE current_user = session_user; RESET ROLE;" \
    "SET statement_timeout = 0; SET lock_timeout = '10s';" "$read_query; SELECT 'proof:read';" \
    "SELECT pg_sleep($1);" "$read_query; SELECT 'proof:usable';" | sql
}

list_session_warnings() {
  session_said 'own role' || return 0
  echo "after DISCARD ALL, which PgBouncer and some drivers send, a session of this server does not act as $acts_as." \
    "Its new tables then belong to one of Vault's users, and the next is denied" \
    "=> update PostgreSQL to at least 13.18, 14.15, 15.10, 16.6 or 17.2. Until then, set in PgBouncer:" \
    "server_reset_query = CLOSE ALL; RESET ALL; RESET ROLE; DEALLOCATE ALL; UNLISTEN *; SELECT pg_advisory_unlock_all(); DISCARD TEMP; DISCARD SEQUENCES"
}

dynamic_users() {
  sql <<SQL
SELECT DISTINCT rolname FROM pg_roles JOIN pg_auth_members ON member = pg_roles.oid
WHERE roleid = '"$group"'::regrole AND rolcanlogin AND isfinite(rolvaliduntil) AND rolvaliduntil > now()
SQL
}

retirement_of() {
  echo "ALTER ROLE \"$1\" NOLOGIN; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '$1';"
}
