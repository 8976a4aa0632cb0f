plugin=mysql-database-plugin
scheme=mysql
case $tls in
  verify-full) driver_tls=true ssl_mode=VERIFY_IDENTITY ;;
  require) driver_tls=skip-verify ssl_mode=REQUIRED ;;
  *) driver_tls=false ssl_mode=DISABLED ;;
esac
query=''
[ "$tls" = disable ] || query="?ssl-mode=$ssl_mode"
url="{{username}}:{{password}}@tcp(@address@)/"
# tls_ca switches verified TLS on by itself, and OpenBao ignores it beside this parameter.
[ -n "$ca" ] || url="$url?tls=$driver_tls"
ca_field=${ca:+tls_ca=@$ca}
refused_login='Access denied'
unknown_user='is not loaded'  # MySQL picks any login method for an unknown user

@include dialect.sh@

user_rights='CREATE USER, PROCESS'
server_rights="$user_rights, $right_to_kill. With CREATE USER, it can change other accounts too"
root_rotation="CALL \`@tools@\`.require_primary(); $rotation"

@include rights.sh@

@include role.sh@

@include reload.sh@

# --- the checks ---

check_database() {
  # The role may hold the only copy of its rights, and Vault issues no user while it is empty.
  copy_anew="to copy the rights of @user@ anew, run this, which puts the role back if the script fails:"
  copy_anew="$copy_anew role=\$(vault read -format=json -field=data $mount/roles/$name) &&"
  copy_anew="$copy_anew vault write $mount/roles/$name creation_statements='' &&"
  copy_anew="$copy_anew { sh '$0' || printf %s \"\$role\" | vault write $mount/roles/$name -; }"
  copy_anew="$copy_anew # afterwards: vault-bridge rotate @secret@ --wait=ended"
  tools=$(ask "USE \`@database@\`; SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = '@tools@'")
  if printf %s "$tools" | grep -qvxE 'retired|definers|sessions|issued|seen_rights'; then
    refuse "The database @tools@ belongs to somebody else: choose another --name."
  fi

  parse_answer % 'SHOW GRANTS' >"$work/of_client"
  for right in 'CREATE USER' PROCESS; do
    client_has "$right" ||
      refuse "Vault's account needs $right ON *.*, which the client's user lacks: log in as one that can grant it."
  done
  admin_can_kill=$(ask "SELECT 'yes' FROM information_schema.USER_PRIVILEGES
    WHERE GRANTEE = '''@admin@''@''%''' AND PRIVILEGE_TYPE = '$right_to_kill'")
  [ -n "$admin_can_kill" ] || client_can_grant_kill || refuse_without_right_to_kill
  check_login_method
  : >"$work/kept_roles"
  read_rights '@user@' of_user
  apply passable of_client kept_roles of_user >"$work/judged"
  where judged 'reason == ""' >"$work/passing"

  # A server that has lost its accounts may have a new @user@, to which an image has granted everything.
  admin_exists=$(hosts_of '@admin@')
  : >"$work/seen"
  if [ -n "$admin_exists" ] && contains "$tools" seen_rights; then
    ask "SELECT line FROM \`@tools@\`.seen_rights" >"$work/seen"
  fi
  plan_creation
  plan_revocation
  find_homes
  find_lost_definers

  password_policy=''
  printf '%s\n' "$variables" | grep -Eq '^(validate_password|simple_password_check|cracklib_password_check)' || return 0
  [ -n "$details" ] && [ -n "$(vault read -field=password_policy "$mount/config/$name")" ] ||
    password_policy=vault-bridge-database
}

refuse_without_right_to_kill() {
  refuse "Vault's account needs $right_to_kill ON *.*, which the client's user cannot grant." \
    "Without it, a revocation locks a user, but cannot end its open sessions, which go on reading and writing." \
    "Log in as a user that can grant it. If a managed server has none, rotate a static role or a KV value instead."
}

has_native_passwords() { contains "$login_methods" mysql_native_password; }

# MySQL 8.4 switches that method off. Only an administrator knows whether the application can do without it.
check_login_method() {
  login_methods=$(ask "SELECT PLUGIN_NAME FROM information_schema.PLUGINS WHERE PLUGIN_STATUS = 'ACTIVE'")
  ! has_native_passwords || return 0
  ours="User IN ('@user@', '@admin@') OR LEFT(User, CHAR_LENGTH(User) - 22) = CONCAT('v-', LEFT('@name@', 8))"
  ! contains "$tools" issued || ours="$ours OR CAST(User AS BINARY) IN (SELECT name FROM \`@tools@\`.issued)"
  conversions=$(ask "SELECT CONCAT('  ALTER USER ', QUOTE(User), '@', QUOTE(Host), ' IDENTIFIED WITH caching_sha2_password BY RANDOM PASSWORD;')
    FROM mysql.user WHERE plugin = 'mysql_native_password' AND ($ours)")
  [ -z "$conversions" ] || refuse "The accounts below cannot log in, since this server has not loaded mysql_native_password." \
    "On MySQL 8.4, start the server with --mysql-native-password=ON, and all of them work again." \
    "Or, if the application's driver knows caching_sha2_password, replace their passwords:" "$conversions" \
    "Then run this script, and: vault-bridge rotate @secret@ --wait=ended"
}

can_define() { [ -n "$(where of_creation 'right ~ /^(CREATE VIEW|CREATE ROUTINE|TRIGGER|EVENT)$/')" ]; }

# The application's databases are those in which @user@ has rights. After a restore, only the role may show them.
find_homes() {
  ask 'SELECT HEX(SCHEMA_NAME), SCHEMA_NAME FROM information_schema.SCHEMATA ORDER BY 2' >"$work/databases"
  apply homes of_user of_creation databases >"$work/homes"
}

find_lost_definers() {
  sql_with_homes >"$work/missing" <<'STATEMENTS'
@include lost_definers.sql@
STATEMENTS
  if can_define; then cat "$work/missing"; else sed '/^v-/d' "$work/missing"; fi >"$work/lost_definers"
}

try_address() {
  if grep -q -e --ssl-mode "$work/help"; then
    set -- "--ssl-mode=$ssl_mode" --get-server-public-key
    [ "$tls$ca" != verify-full ] || set -- "$@" --ssl-capath=/etc/ssl/certs
  else
    case $tls in
      verify-full) set -- --ssl --ssl-verify-server-cert ;;
      require) set -- --ssl --skip-ssl-verify-server-cert ;;
      *) set -- --skip-ssl ;;
    esac
  fi
  log_in "$probe" --protocol=tcp '--host=@host@' --port=@port@ "$@" ${ca:+"--ssl-ca=$ca"} '--execute=DO 0'
}

connection_advice() {
  if grep -Eqi 'x509|certificate' "$work/error"; then
    echo "A certificate that the server has made itself names no host, so nobody can verify it."
    echo "For such a server, print the script with --tls require, which encrypts without verifying."
  elif grep -qi 'not support' "$work/error"; then
    echo "The server offers no TLS: give it a certificate, or print the script with --tls disable."
  fi
}

# --- the changes ---

create_accounts() {
  [ -z "$password_policy" ] || write_password_policy
  [ -n "$admin_exists" ] || set_password 'CREATE USER' '@admin@'
  # Vault cannot replace a password that was marked as expired.
  is_expired=$(ask "SELECT password_expired FROM mysql.user WHERE User = '@admin@'")
  [ "$is_expired" != Y ] || set_admin_password
  if client_can_grant_kill; then
    echo "GRANT $right_to_kill ON *.* TO '@admin@'@'%';" | change || [ -n "$admin_can_kill" ] || refuse_without_right_to_kill
  fi
  printf '%s\n' "GRANT $user_rights ON *.* TO '@admin@'@'%';" "ALTER USER '@admin@'@'%' $lasting_password;" | change
  change <<'STATEMENTS'
@include accounts.sql@
STATEMENTS
  [ -n "$admin_exists" ] || echo "DELETE FROM \`@tools@\`.seen_rights;" | change
}

# Vault's usual passwords may have only one character of a class, which the server would refuse now and then.
write_password_policy() {
  [ -z "$dry_run" ] || return 0
  ! vault read "sys/policies/password/$password_policy" >/dev/null 2>&1 || return 0
  {
    echo 'length = 48'
    printf 'rule "charset" {\n  charset = "%s"\n  min-chars = 4\n}\n' \
      abcdefghijklmnopqrstuvwxyz ABCDEFGHIJKLMNOPQRSTUVWXYZ 0123456789 '_.~-'
  } | vault write "sys/policies/password/$password_policy" policy=- >/dev/null
}

with_connection_fields() {
  # A lasting connection would stay with the former primary after a switchover.
  case $(detail max_connection_lifetime) in '' | 0 | 0s) set -- "$@" max_connection_lifetime=1s ;; esac
  "$@" "root_rotation_statements=$root_rotation" ${password_policy:+"password_policy=$password_policy"}
}

set_admin_password() { set_password 'ALTER USER' '@admin@'; }
create_probe() { set_password 'CREATE USER' "$probe"; }
drop_probe() { echo "DROP USER '$probe'@'%';" | change; }

grant_rights() {
  # With these five rights, a revocation sees every definer.
  for right in SELECT 'SHOW VIEW' TRIGGER EVENT EXECUTE; do
    printf '%%\t%s\t%s\n' "$right" "$whole_database"
  done | cat - "$work/of_creation" | apply passable of_client kept_roles - >"$work/needed"
  where needed 'reason == ""' | apply grantor | change

  contains "$tools" issued || return 0  # no user is at work yet
  [ -n "$dry_run" ] || describe '  granted to @user@ since the last run, and now passed on: ' <"$work/added" >&2
  # The users at work get those too, and again the rights on routines that a migration has replaced.
  where of_creation 'target ~ /^(PROCEDURE|FUNCTION|PACKAGE)/' | grep -xFf "$work/passing" |
    cat - "$work/added" >"$work/due"
  ask "SELECT User, Host FROM mysql.user WHERE CAST(User AS BINARY) IN
    (SELECT name FROM \`@tools@\`.issued WHERE name NOT IN (SELECT name FROM \`@tools@\`.retired))" >"$work/live"
  while read -r live_user host; do
    where due "\$1 == \"$host\"" | apply statements | sed "s/{{name}}/$live_user/"
  done <"$work/live" | change
}

note_rights() {
  # After a restore, the role's own rights count as seen too.
  [ -s "$work/seen" ] || [ ! -s "$work/stored" ] || cp "$work/of_stored" "$work/seen"
  rows=$(LC_ALL=C sort -u "$work/seen" "$work/passing" | sed "s/['\\\\]/&&/g; s/$tab/\\\\t/g; s/.*/('&')/" | paste -sd, -)
  [ -z "$rows" ] || printf '%s\n' "INSERT IGNORE INTO \`@tools@\`.seen_rights VALUES $rows;" | change
}

restore_definers() {
  while read -r definer; do
    host=${definer##*@} definer=${definer%@*}
    make_password  # which nobody keeps
    set_password 'CREATE USER' "$definer" "$host" 'ACCOUNT LOCK'
    where of_creation 'is_privilege(right) && !is_administrative(right, target)' | sed "s|^[^$tab]*|$host|" |
      apply statements | sed "s/{{name}}/$definer/" | change
    [ "$definer" = '@user@' ] || echo "INSERT IGNORE INTO \`@tools@\`.retired VALUES ('$definer');" | change
  done <"$work/lost_definers"
  [ -n "$dry_run" ] || echo "  Only if you were loading a dump, and it stopped at error 1449: load it again, and repeat this script." >&2
}

move_objects() {
  [ ! -s "$work/lost_definers" ] ||
    step "create the missing accounts that views, triggers or routines run as, and lock them" restore_definers
}

# --- the proof ---

compare_rights() {
  read_rights "$login" of_login
  grep -q "${tab}LOGIN$tab" "$work/of_login" ||
    refuse "The client does not find $login, which Vault has created: point it at the server of @address@."
  if [ ! -s "$work/of_user" ]; then
    echo "unknown @user@ did not exist, so Vault's users keep the rights that they had"
    return
  fi

  apply beyond of_user of_login >"$work/extra"
  if grep -qxF "$origin" "$work/creation"; then
    # A right that @user@ once had may be in use.
    grep -vxFf "$work/seen" "$work/extra" | describe 'gained ' "$copy_anew"
    grep -xFf "$work/seen" "$work/extra" | describe 'wider ' "$copy_anew"
  else
    describe 'wider ' "$copy_anew" <"$work/extra"
  fi
  apply beyond of_login passing | describe 'lost ' "nothing, if that is meant or the object is gone; otherwise, $copy_anew"
  uses_data='reason != "administrative" && right ~ /^(SELECT|INSERT|UPDATE|DELETE|EXECUTE)( [(]|$)/'
  where judged "reason != \"\" && $uses_data" | apply beyond of_login - |
    describe 'denied ' "follow its remedy in the dry run, or revoke it from @user@ if the application does not need it"
  where judged "reason != \"\" && !($uses_data)" | apply beyond of_login - | describe 'lost '  # list_stays has their remedies
}

prepare_read() {
  # A table that is in use may be locked.
  busy=$(ask "SHOW OPEN TABLES FROM \`@database@\` WHERE In_use > 0")
  tables=$(ask "SHOW FULL TABLES FROM \`@database@\` WHERE Table_type = 'BASE TABLE'")
  printf '%s\n' "$tables" | cut -f1 | grep -vxF -e "$(printf %s "$busy" | cut -f2)" |
    sed -n "s/^[A-Za-z0-9_ -]\{1,\}\$/\`@database@\`.\`&\`/p" >"$work/tables"
  # The login may match any of the user's hosts, so each of them must be allowed to read the table.
  where of_login 'right == "LOGIN"' | cut -f1 | while read -r host; do
    sed "s|^|$host${tab}SELECT$tab|" "$work/tables"
  done | apply beyond of_login - | cut -f3 >"$work/unreadable"
  table=$(grep -vxFf "$work/unreadable" "$work/tables" | sed 1q)
  read_query="SELECT 1 FROM ${table:-information_schema.SCHEMATA} LIMIT 1"
  read_database=information_schema
  [ -z "$table" ] || read_database='@database@'
}

log_in() {  # log_in USER OPTION...
  printf '%s\n' "$password" |
    with_plain_output client_without_terminal --unbuffered --connect-timeout=10 --password --user "$@"
}

session() {
  set -- "--execute=SELECT ''; SELECT 'proof:in'; SET lock_wait_timeout = 10, $time_limit = 0; $read_query;
    SELECT 'proof:read'; DO SLEEP($1); $read_query; SELECT 'proof:usable'"
  [ "$route" = client ] || set -- "$@" --protocol=tcp '--host=@host@' --port=@port@
  log_in "$login" "--database=$read_database" "$@"
}

why_no_login() {
  if [ -n "$(where of_login 'right == "LOGIN" && target ~ /X509|SUBJECT|ISSUER|CIPHER/')" ]; then
    echo "Like @user@, Vault's users need a certain certificate or cipher, which the client may lack."
  elif ! grep -q "^%${tab}LOGIN" "$work/of_login"; then
    echo "Like @user@, Vault's users may log in only from: $(where of_login 'right == "LOGIN"' | cut -f1 | paste -sd' ' -)"
  fi
}
login_advice() { why_no_login; }
warn_of_restore() { :; }  # a dump that stops at a missing definer says so itself
list_session_warnings() { :; }  # a pool that resets a session leaves its rights

dynamic_users() {
  {
    echo "SET group_concat_max_len = 1048576; SELECT GROUP_CONCAT(User) INTO @unlocked FROM $account_table WHERE $is_unlocked;"
    if [ -n "$(ask "SHOW TABLES FROM \`@tools@\` LIKE 'issued'")" ]; then
      echo "SELECT GROUP_CONCAT(name) INTO @issued FROM \`@tools@\`.issued;"
    fi
    cat <<'STATEMENTS'
@include users.sql@
STATEMENTS
  } | sql
}

# --- the report ---

list_moves() {
  if can_replace_role; then
    describe "Vault's users get, like @user@: " <"$work/passing"
  else
    echo "Vault's users keep the rights that they have now"
    describe "Vault's users, also the existing ones, now get, like @user@: " <"$work/added"
  fi
  echo "the database @tools@ holds the procedures with which Vault creates and revokes its users"
  [ -z "$password_policy" ] || echo "Vault uses the password policy $password_policy, since the server checks passwords"
  sed 's/.*/the missing account & is created and locked, since a view, trigger or routine runs as it/' "$work/lost_definers"
}

list_stays() {
  by_hand="if the application needs it, grant it to @admin@ WITH GRANT OPTION, and add it to the role's creation_statements"
  where judged 'reason == "administrative"' | apply beyond of_creation - |
    describe '' "rights over the server are never passed on; $by_hand"
  where judged 'reason == "ungrantable"' | apply beyond of_creation - |
    describe '' "the client's user cannot grant it; if the application needs it, run this script as one that can"
  where judged 'reason == "unquotable"' | apply beyond of_creation - |
    describe '' "Vault's statements cannot hold that name; rename the object, or grant the right on its database"
  if [ -n "$(where of_creation 'right == "CREATE VIEW"')" ]; then
    echo "ALTER VIEW in a migration, which fails on each view that an earlier user has defined" \
      "=> write CREATE OR REPLACE VIEW, and name no DEFINER"
  fi
  sql_with_homes <<'STATEMENTS'
@include stays.sql@
STATEMENTS
}

list_warnings() {
  ! is_newly_adopted || warn_of_adoption
  ! "$is_repair" || warn_of_reload
  list_logged_passwords
  if [ -n "$dry_run" ] && [ -s "$work/of_user" ]; then
    where of_creation 'is_privilege(right)' | apply beyond of_user - |
      describe "the role has more rights than @user@: " "$copy_anew"
  fi
  if [ -n "$(where of_creation 'is_privilege(right) && !is_on_database(target)')" ]; then
    echo "Vault's users have copies of rights on single tables or routines, which a later GRANT to @user@ does not change" \
      "=> run this script after each migration that grants a right or replaces such a routine"
  fi
  where of_creation 'reaches(target, "@tools@") && right !~ /^(SELECT|SHOW)/' |
    describe "a wildcard lets the application change Vault's procedures in @tools@: " "choose a --name that it does not match"
  if can_define && is_on log_bin && ! is_on log_bin_trust_function_creators; then
    echo "with a binary log, only an administrator can create triggers and functions" \
      "=> if migrations do that, set log_bin_trust_function_creators"
  fi
  advise_on_backups
}

advise_on_backups() {
  printf '%s ' "Vault's users are not fit for backups: mysqldump --routines can fail, and loading a dump can stop after it has dropped a view" \
    "=> load dumps as an administrator, and dump with $dump_options and this account:" \
    "CREATE USER '${name}_backup' IDENTIFIED BY $backup_password;"
  cut -f3 "$work/homes" | while read -r target; do
    printf '%s ' "GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, EXECUTE, LOCK TABLES ON $target TO '${name}_backup';"
  done
  # One statement for each right, since a managed server may refuse one of them.
  echo "$rights_to_dump" | tr , '\n' | sed "s/.*/GRANT & TO '${name}_backup';/" | paste -sd' ' -
}

dsn_note() {
  [ -n "$query" ] || return 0
  printf '\n%s\n' "Some drivers ignore or refuse ssl-mode: ask for TLS with your driver's parameter${ca:+, and give it the CA}."
}

former_login() {
  hosts=$(loaded_hosts_of '@user@') || exit 1
  [ -n "$hosts" ] || echo "@user@ does not exist"
  for host in $hosts; do
    shown=$(ask "SHOW CREATE USER '@user@'@'$host'") || exit 1
    if contains "$shown" ' ACCOUNT LOCK'; then
      echo "@user@ cannot log in from '$host': it is locked"
    elif [ -n "$(where of_user 'right ~ /^(CREATE USER|SUPER|ALL PRIVILEGES)$/')" ]; then
      echo "@user@ can still log in from '$host' => it is an administrator: once no task uses it, change its password, and never lock it"
    else
      echo "@user@ can still log in from '$host' => once no task uses it: ALTER USER '@user@'@'$host' ACCOUNT LOCK;" \
        "and remove MYSQL_USER or MARIADB_USER, with the password, from the database's service"
    fi
  done
}
