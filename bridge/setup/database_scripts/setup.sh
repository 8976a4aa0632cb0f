#!/bin/sh
# Lets Vault create the users of the @kind@ database @database@, at @address@.
# Run it with `vault` and the database's client logged in as administrators. Review its dry run first.
#
#   sh FILE --dry-run       print the statements and a summary, and test the address; change nothing
#   sh FILE                 set up, or repair after a restore; safe to repeat
#   sh FILE --new-address   the same, for a database that was set up at another address
#
# It takes no right from the application. `make_changes`, near the end, has the order of the steps.
@include common.sh@

tls='@tls@'
ca='@ca@'
default_ttl=168h max_ttl=720h  # of a new role

@include setup_steps.sh@

# --- Vault ---

check_plugin() {
  plugins=$(vault plugin list database 2>/dev/null) || return 0  # the catalog needs its own right
  contains "$plugins" "$plugin" ||
    refuse "This server lacks $plugin: register that plugin, or use HashiCorp Vault."
}

# A new password for the account would lock out the Vault that uses it.
refuse_a_second_vault() {
  users=$(dynamic_users 2>/dev/null | grep '^v-') || return 0  # it fails where nothing is set up
  refuse "Some Vault has created these users, but the Vault that you are logged in to has no $mount/config/$name:" "$users" \
    "Correct VAULT_ADDR or VAULT_NAMESPACE. If the database is a copy, or the other Vault is gone, add --new-address."
}

# Releases up to 0.5.0 did not record a role's user, and only PostgreSQL's catalog shows it. On the
# other servers, the first run since then notes its own --user in the role's statements.
refuse_a_second_user() {
  adopted_for=$(printf '%s\n' "$creation" | sed -n "s/.*['\"]Adopted for \([^'\"]*\).*/\1/p")
  [ "${adopted_for:-@user@}" != '@user@' ] || return 0
  refuse "$mount/roles/$name belongs to the user $adopted_for, as an earlier run has noted." \
    "Give @user@ a role of its own: print the script with another --name." \
    "Only if that run had the wrong --user, correct its note:" \
    "  role=\$(vault read -field=creation_statements $mount/roles/$name) && printf %s \"\$role\" |" \
    "    sed '1s/^.//; \$s/.\$//; s/Adopted for $adopted_for/Adopted for @user@/' |" \
    "    vault write $mount/roles/$name creation_statements=-"
}

warn_of_adoption() {
  [ -n "$adopted_for" ] || echo "an earlier release made $mount/roles/$name without noting its user, so the script takes it for that of @user@" \
    "=> if it was made for another user, leave its rights as they are, and give @user@ another --name"
}

# Vault stores a connection only after it has logged in with it.
try_connection() {  # try_connection NAME USER FIELD...
  path=$mount/config/$1 account=$2
  shift 2
  [ -z "$ca_field" ] || set -- "$@" "$ca_field"
  printf %s "$password" | with_connection_fields vault write "$path" "plugin_name=$plugin" \
    "connection_url=$url" "username=$account" verify_connection=true "$@" >/dev/null 2>"$work/error"
}

refuse_connection() {
  refuse "$(cat "$work/error")" "$1: check --address, --tls, --ca and the server's rules." \
    "$(connection_advice)"
}

# A new password cures only a refused login, so any other error ends the script.
write_connection() {
  try_connection "$@" && return
  grep -Eq "$refused_login" "$work/error" || refuse_connection "Vault cannot log in as $2 at @address@"
  return 1
}

name_a_probe() {
  make_password
  probe=probe-$(od -An -N6 -tx1 /dev/urandom | tr -d ' \n')
}

# A server that refuses an unknown user has been reached, and its certificate was accepted.
server_answered() { grep -Eq "$refused_login|${unknown_user:-$refused_login}" "$work/error"; }
report_rules() {
  ! grep -Eq "$refused_login" "$work/error" || return 0
  print_if_any "WARNING: the server's rules refused the test's user. If they do not let Vault's users in either:" connection_advice
}
test_address() {
  name_a_probe
  if [ -z "$mount_type" ]; then
    echo "Not tested: whether Vault reaches @address@, since the engine $mount/ is not enabled yet."
    echo "  To test that too, first run: vault secrets enable -path=$mount database"
    if try_address >"$work/error" 2>&1 || server_answered; then
      report_rules
      return
    fi
    echo "WARNING: the client cannot connect to @address@ with --tls @tls@, so Vault may fail too:"
    { cat "$work/error"; connection_advice; } | sed 's/^/  /'
    return
  fi
  if try_connection "$probe" "$probe" password=-; then
    vault delete "$mount/config/$probe" >/dev/null
  elif grep -q '^Code: 403' "$work/error"; then
    echo "Not tested: whether Vault reaches @address@, since you may not write $mount/config/probe-*."
    return
  else
    server_answered || refuse_connection "Vault cannot connect to @address@"
  fi
  echo "Tested: Vault reaches a server at @address@, with --tls @tls@."
  report_rules
}

vault_logs_in() {
  [ -n "$details" ] || set -- "$@" "allowed_roles=$name"
  # The time in a user's name finds its lease. MySQL allows 32 characters.
  contains "$details" username_template: ||
    set -- "$@" 'username_template=v-{{.RoleName | truncate 8}}-{{random 10}}-{{unix_time}}'
  write_connection "$name" '@admin@' "$@"
}

# If the client reached another server than Vault does, a new password would lock Vault out there.
# So Vault first logs in with an account that the client has just created.
prove_one_server() {
  name_a_probe
  create_probe
  is_one_server=true
  (write_connection "$probe" "$probe" password=-) || is_one_server=false
  drop_probe
  "$is_one_server" || refuse "Vault cannot log in with an account that the client has created." \
    "Point the client at the server of @address@. @admin@ keeps its password."
  vault delete "$mount/config/$probe" >/dev/null
}

store_a_working_login() {
  if [ "$present_admin" = '@admin@' ] && vault_logs_in; then return; fi  # the stored password
  if vault_logs_in password=-; then return; fi  # the account was created in this run
  prove_one_server
  make_password
  set_admin_password
  vault_logs_in password=- || refuse "$(cat "$work/error")"
}

show_connection() {
  echo "-- Server-wide rights that @admin@ gets: $server_rights"
  echo "-- Vault replaces that account's password with: $root_rotation"
  [ -n "$admin_exists" ] || return 0
  echo
  echo "-- only if the server refuses Vault's present password"
  probe='probe-<random>'
  create_probe
  drop_probe
  set_admin_password
}

connect_vault() {
  if [ -n "$dry_run" ]; then
    show_connection
    return
  fi
  [ -n "$mount_type" ] || vault secrets enable "-path=$mount" database >/dev/null
  case $present_url in "$url&"*) url=$present_url ;; esac  # keep parameters that were added
  store_a_working_login
  vault write -f "$mount/rotate-root/$name" >/dev/null
}

# An existing role keeps its lifetimes and added statements; the proof tests it.
write_role() {
  if [ -z "$role_connection" ]; then
    set -- "default_ttl=$default_ttl" "max_ttl=$max_ttl"
    fields='creation_statements revocation_statements'
  else
    fields=$(outdated_fields)
  fi
  for field in $fields; do
    "$field" >"$work/commented"
    sed '/^ *--/d; /^\/\//d' "$work/commented" >"$work/$field"
    set -- "$@" "$field=@$work/$field"
  done
  if [ -n "$dry_run" ]; then
    note_rights
    show_role
  else
    [ -z "$fields" ] || vault write "$mount/roles/$name" "db_name=$name" "$@" >/dev/null
    note_rights
  fi
}

show_role() {
  for field in creation_statements revocation_statements; do
    printf "\n-- Vault's %s, for each credential and once in the script's test\n" "$field"
    if contains "$fields" "$field"; then
      cat "$work/$field"
    else
      kept=$(vault read "-field=$field" "$mount/roles/$name")
      printf '%s\n' "$kept" | sed '1s/^.//; $s/.$//; /^$/d'  # Vault prints a list in brackets
    fi
  done
}

# --- the proof ---

issued() { printf '%s\n' "$credential" | awk -v key="$1" '$1 == key { print $2 }'; }
session_said() { grep -q "^proof:$1" "$work/session"; }

# `session SECONDS` logs in and says proof:in, reads and says proof:read, waits, reads again and says
# proof:usable. This returns once it waits, or has ended.
open_session() {
  : >"$work/session"
  { session 40 || true; printf '\nproof:ended\n'; } >>"$work/session" 2>&1 &
  until session_said read || session_said ended; do sleep 0.2; done
  ! session_said ended
}

# A socket or a trusted host may need no password, and then shows nothing about the application's login.
prove_login() {
  route=address
  (make_password; session 0) >"$work/wrong" 2>&1 || true
  if open_session; then
    if grep -q '^proof:in' "$work/wrong"; then
      unproved_login="At @address@, the server lets the client in with any password."
    else
      echo "  $login $session_proves, by password at @address@" >&2
    fi
    return
  fi
  unproved_login=$(sed '/^proof:/d; /^$/d' "$work/session"; login_advice)
  route=client
  if open_session; then return; fi
  # The present user may be limited to other hosts, and so is Vault's.
  limit=$(why_no_login)
  [ -n "$limit" ] || refuse "$unproved_login" "$(sed '/^proof:/d' "$work/session")" \
    "$login cannot log in and read, neither at @address@ nor as the client connects."
  unproved_login=$limit
  revoked='it is gone or locked; no open session was tested'
}

# compare_rights starts each line with "gained", "lost", "unknown", "wider" for a gained right that
# the application may use by now, or "denied" for a lost right to read, write or call something.
rights() { sed -n "s/^$1 //p" "$work/rights"; }
prove_rights() {
  compare_rights >"$work/rights"
  [ -s "$work/rights" ] || echo "  $login has the same rights in @database@ as @user@" >&2
  rights unknown | sed 's/^/  rights not compared: /' >&2
  [ -n "$(rights gained)$(rights denied)" ] || return 0
  print_if_any "Vault's users would have these rights, which @user@ lacks:" rights gained >&2
  print_if_any "Vault's users would be denied what @user@ may use:" rights denied >&2
  if [ -z "$role_connection" ]; then  # nobody uses the role yet, and nobody should
    vault lease revoke -sync "$proof_lease" >/dev/null
    proof_lease=''
    vault delete "$mount/roles/$name" >/dev/null
    done_steps="$done_steps
  remove that role again, so that no service gets it"
  fi
  exit 3
}

prove() {
  credential=$(vault read "$mount/creds/$name")
  proof_lease=$(issued lease_id)
  login=$(issued username)
  password=$(issued password)
  case $login$password in '' | *[\'\"\\]*)
    refuse "Vault's credential has a quote or a backslash: remove them from its password policy." ;;
  esac
  prove_rights
  session_proves='logs in and reads'
  prepare_read
  unproved_login='' revoked='its open session is unusable, and its login is refused'
  prove_login
  list_session_warnings >"$work/session_warnings"

  vault lease revoke -sync "$proof_lease" >/dev/null
  proof_lease=''
  ! session_said usable ||
    refuse "The revocation of $login took longer than the test's session stays open (40 s), so it was not tested." \
      "Check whether Vault or the database is overloaded."
  wait
  advice="Correct the revocation_statements of $mount/roles/$name: this script has working ones."
  ! session_said usable || refuse "The open session of $login outlived its revocation." "$advice"
  session 0 >"$work/session" 2>&1 || true
  # A server that is down refuses logins too, so it is also asked for its users.
  users=$(dynamic_users)
  if session_said in || contains "$users" "$login"; then
    refuse "$login still logs in after its revocation." "$advice"
  fi
  echo "  $login is revoked: $revoked" >&2
}

# --- the report ---

issue_times() {  # issue_times WORD ROLE
  leases=$(leases_of "$2") || exit 1
  for lease in $leases; do
    time=$(vault write -field=issue_time sys/leases/lookup "lease_id=$lease") || exit 1
    echo "$1 $time"
  done
}

# A restore can bring back users that Vault has revoked. The script only names them, and locks nobody.
users_without_lease() {
  [ -n "$users" ] || return 0
  short_name=$(printf %.8s "$name")
  issue_times lease "$name" >"$work/times"
  # The users of a role with a similar name look like this one's. Listing the roles needs its own right.
  for role in $(vault list "sys/leases/lookup/$mount/creds/" 2>/dev/null | sed '1,2d; s|/$||'); do
    case $role in "$name") ;; "$short_name"*) (issue_times other "$role" 2>/dev/null) || true ;; esac
  done >>"$work/times"
  cat >"$work/program" <<'AWK'
@include without_lease.awk@
AWK
  { printf '%s\n' "$users" | grep -F -e "-$short_name" | sed 's/^/user /'; sort "$work/times"; } |
    awk -f "$work/program"
}

users_that_are() { sed -n "s/^$1 //p" "$work/without_lease" | sort; }
report_users_without_lease() {
  users_without_lease >"$work/without_lease"
  [ -s "$work/without_lease" ] || return 0
  if [ -n "$(users_that_are stray)" ]; then
    echo
    echo "WARNING: these users can log in, but seem to have no lease, so nothing will revoke them."
    echo "Unless the list of users in use (below) has them, or another role of Vault made them, run in the database:"
    for stray in $(users_that_are stray); do retirement_of "$stray" | sed 's/^/  /'; done
  fi
  if [ -n "$(users_that_are uncertain)" ]; then
    echo
    echo "WARNING: it is uncertain which of these users have a lease, since Vault's leases show only their time."
    echo "Some may be in use. The others can log in too, and nothing will revoke them:"
    users_that_are uncertain | sed 's/^/  /'
    echo "For each one that the list of users in use (below) lacks, run this in the database, with its name for USERNAME:"
    retirement_of USERNAME | sed 's/^/  /'
    echo "If anything but a bridge takes credentials from $mount/, do not go by that list."
    echo "Replace all the credentials of these users instead, and run this script again."
  fi
  cat <<TEXT

To list the users in use, run this for each bridge that uses the role. It covers all of that bridge's secrets:
  vault-bridge status --vault --json | grep '"user": "'
The list is complete once each secret of the role is Synced, and has a user in it.
TEXT
}

print_list() {  # print_list TITLE COMMAND...
  title=$1
  shift
  lines=$("$@")
  printf '\n%s\n' "$title"
  printf '%s\n' "${lines:-nothing}" | sed 's/^/  /; s/ => /\
      remedy: /'
}

print_if_any() {  # print_if_any TITLE COMMAND...
  title=$1
  shift
  lines=$("$@")
  [ -z "$lines" ] || print_list "$title" printf %s "$lines"
}

describe_lifetime() {  # describe_lifetime FIELD VALUE_OF_A_NEW_ROLE
  ttl=$2
  [ -z "$role_connection" ] || ttl=$(vault read "$mount/roles/$name" | awk -v key="$1" '$1 == key { print $2 }')
  if [ "$ttl" = 0s ]; then echo "the engine's $1"; else echo "$1=$ttl"; fi
}

list_changes() {
  if [ "$present_admin" = '@admin@' ]; then
    echo "Vault's account @admin@ gets a new password, which only Vault knows"
  else
    echo "Vault gets the account @admin@ in the database, and logs in with it ($mount/config/$name)"
  fi
  echo "for each credential, Vault creates a database user ($mount/roles/$name); these are \"Vault's users\" below"
  echo "each user's lease lasts for $(describe_lifetime default_ttl "$default_ttl")," \
    "and can be renewed up to $(describe_lifetime max_ttl "$max_ttl"); a lower limit in Vault shortens both"
  list_moves
}

report_on_the_server() {
  print_if_any "Take care:" list_warnings
  print_if_any "The login that Vault's users replace:" former_login
}

has_precheck() { [ "$scheme" != mongodb ]; }  # the bridge has no driver for MongoDB

# The bridge sends a password there, so it verifies the server as Vault does.
precheck_line() {
  has_precheck || return 0
  case $ca in '' | /*) ca_path=$ca ;; *) ca_path=$PWD/$ca ;; esac
  printf '\n    precheck: {url: "%s", sslmode: %s%s}' "$scheme://@address@/@database@" "$tls" "${ca_path:+, ca_file: \"$ca_path\"}"
}

precheck_note() {
  has_precheck || return 0
  printf '\n%s' "With 'precheck', the bridge logs in with each credential, so it must reach @address@." \
    "If the database is a swarm service, add its network to the service 'bridge' in bridge.yml:" \
    "docs/how-to/database-in-the-swarm.md shows how."
  [ -z "$ca" ] || printf '\n%s' "Give that service the CA too, as a Docker secret whose target is the path of 'ca_file'."
}

print_next_steps() {
  cat <<TEXT

In bridge.yaml, set 'custody: {}' below 'vault', and add this below 'secrets'.
If the application reaches the database at another address than Vault does, change it in the template.

  @secret@:
    database: {mount: "$mount", role: "$name"}
    template: "$scheme://{{ username }}:{{ password | urlencode }}@@address@/@database@$query"$(precheck_line)
    alias: true
    lease:
      rotate_on: {mount: "@kv_mount@", path: rotate/$name}
      rotate_every: 7d
      grace: 30s
$(precheck_note)$(dsn_note)
Next:
  vault-bridge policy --commands | sh
  vault-bridge deploy
  vault-bridge sync @secret@
Name @secret@ in the application's stack file, and deploy that. Then rotate, as you also must after each restore:
  vault-bridge rotate @secret@ --wait=ended
TEXT
}

# In a dry run, each step prints its statements in place of sending them.
make_changes() {
  ! "$is_repair" || prepare_repair
  make_password
  step "create the accounts that Vault needs" create_accounts
  step "connect Vault, and give its account a password that only Vault knows" connect_vault
  step "give Vault's users the rights of @user@" grant_rights
  move_objects
  step "set up the role $mount/roles/$name" write_role
}

main() {
  new_address=''
  for argument; do
    case $argument in
      --dry-run) dry_run=yes ;;
      --new-address) new_address=yes ;;
      *) echo "Usage: sh FILE [--dry-run] [--new-address]" >&2; exit 2 ;;
    esac
  done
  [ -z "$ca_field" ] || [ -r "$ca" ] || refuse "The file $ca of --ca cannot be read."
  read_vault
  refuse_what_others_own
  if [ -n "$details" ] && [ -z "$new_address" ] && ! has_this_address; then
    refuse "$mount/config/$name has another address than @address@." \
      "For another database, or if that server still runs, print the script with another --mount." \
      "If the database has moved here, run the script with --new-address."
  fi
  # After a restore the present user may be missing, and the administrator may own everything.
  is_repair=false
  [ -z "$details$new_address" ] || is_repair=true
  refuse_a_second_user
  check_plugin
  check_database
  "$is_repair" || refuse_a_second_vault

  if [ -n "$dry_run" ]; then
    echo "The real run would make its changes with these statements. They are for review; do not run them yourself."
    (make_changes)  # in a subshell, so that no step counts as done
    print_list "With this setup:" list_changes
    print_list "Rights and objects that would not pass to Vault's users:" list_stays
    report_on_the_server
    warn_of_restore
    echo
    test_address
    echo "Not tested: the logins of @admin@ and of Vault's users, their rights, and a revocation."
    echo "Nothing was changed. To apply this, run the script without --dry-run."
    return
  fi
  make_changes
  step "test the role: take a credential, log in with it, and revoke it" prove
  print_list "Rights and objects that do not pass to Vault's users:" list_stays
  print_if_any "Rights that @user@ has, and Vault's users lack:" rights lost
  print_if_any "WARNING: Vault's users have more rights than @user@. The script takes none away, since the application may use them:" \
    rights wider
  print_if_any "WARNING: no login by password over the network was proved, so the application may be refused:" \
    printf %s "$unproved_login"
  print_if_any "WARNING: behind a pool of connections, a rotation can break the application:" cat "$work/session_warnings"
  report_on_the_server
  report_users_without_lease
  print_next_steps
  warn_of_restore  # last, since it changes those steps
}

main "$@" </dev/null
