#!/bin/sh
# Lets Vault create the users of the @kind@ database @database@, at @address@.
# Review it, then run it with `vault` and the database's client logged in as administrators.
#
#   sh FILE --dry-run       list what would move and what would stay behind; change nothing
#   sh FILE                 set up, or repair after a restore; safe to repeat
#   sh FILE --new-address   the same, for a database that was set up at another address
#
# It takes no right from the application. `main`, at the end, has the order of the steps.
@include common.sh@

tls='@tls@'
ca='@ca@'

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
  refuse "The database has users of a Vault, but this one has no $mount/config/$name:" "$users" \
    "Correct VAULT_ADDR or VAULT_NAMESPACE. If this is a copy, or that Vault is gone, add --new-address."
}

# Vault stores a connection only after it has logged in with it. A new password cures only a refused
# login, so any other error ends the script.
write_connection() {  # write_connection NAME USER FIELD...
  path=$mount/config/$1 account=$2
  shift 2
  [ -z "$ca_field" ] || set -- "$@" "$ca_field"
  printf %s "$password" | vault write "$path" "plugin_name=$plugin" "connection_url=$url" \
    "username=$account" verify_connection=true "$@" >/dev/null 2>"$work/error" && return
  grep -Eq "$refused_login" "$work/error" || refuse "$(cat "$work/error")" \
    "Vault cannot log in as $account at @address@: check --address, --tls, --ca and the server's rules."
  return 1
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
  make_password
  probe=probe-$(od -An -N6 -tx1 /dev/urandom | tr -d ' \n')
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

connect_vault() {
  [ -n "$mount_type" ] || vault secrets enable "-path=$mount" database >/dev/null
  case $present_url in "$url&"*) url=$present_url ;; esac  # keep parameters that were added
  store_a_working_login
  vault write -f "$mount/rotate-root/$name" >/dev/null
}

# An existing role keeps its lifetimes and added statements; the proof tests it.
write_role() {
  if [ -z "$role_connection" ]; then
    set -- default_ttl=168h max_ttl=720h
    fields='creation_statements revocation_statements'
  else
    fields=$(outdated_fields)
    [ -n "$fields" ] || return 0
  fi
  for field in $fields; do
    "$field" | sed '/^ *--/d; /^\/\//d' >"$work/$field"
    set -- "$@" "$field=@$work/$field"
  done
  vault write "$mount/roles/$name" "db_name=$name" "$@" >/dev/null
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

prove() {
  credential=$(vault read "$mount/creds/$name")
  proof_lease=$(issued lease_id)
  login=$(issued username)
  password=$(issued password)
  case $login$password in '' | *[\'\"\\]*)
    refuse "Vault's credential has a quote or a backslash: remove them from its password policy." ;;
  esac
  prepare_read

  # The client's own way may take no password, as with a socket. Then Vault's address is tried.
  route=client
  if ! open_session; then
    first_error=$(cat "$work/session")
    route=address
    open_session || refuse "$first_error" "$(cat "$work/session")" \
      "$login cannot log in and read, neither as the client connects nor at @address@."
  fi
  echo "  $login logs in and reads" >&2

  vault lease revoke -sync "$proof_lease" >/dev/null
  proof_lease=''
  wait
  advice="Correct the revocation_statements of $mount/roles/$name: this script has working ones."
  ! session_said usable || refuse "The open session of $login outlived its revocation." "$advice"
  session 0 >"$work/session" 2>&1 || true
  # A server that is down refuses logins too, so it is also asked for its users.
  users=$(dynamic_users)
  if session_said in || contains "$users" "$login"; then
    refuse "$login still logs in after its revocation." "$advice"
  fi
  echo "  revoked: its open session is unusable, and its login is refused" >&2
}

# --- the report ---

# A restore can bring back users that Vault has revoked. Vault does not name a lease's user, so each
# lease accounts for the user that was named last before it. That is a guess, so nobody is locked.
users_without_lease() {
  [ -n "$users" ] || return 0
  leases=$(leases_of "$name") || exit 1
  printf '%s\n' "$users" | grep -F -e "-$(printf %.8s "$name")" | sed 's/^/user /' >"$work/times"
  for lease in $leases; do
    time=$(vault write -field=issue_time sys/leases/lookup "lease_id=$lease") || exit 1
    echo "lease $time" >>"$work/times"
  done
  awk '
    function unix_time(text,  part, count, year, days, offset) {
      count = split(text, part, /[-T:+Z]/)
      year = part[1] - (part[2] < 3)  # years begin in March, so that a leap day comes last
      days = 365 * year + int(year / 4) - int(year / 100) + int(year / 400) - 719469
      days += int((153 * ((part[2] + 9) % 12) + 2) / 5) + part[3]
      offset = count == 8 ? part[7] * 3600 + part[8] * 60 : 0
      if (text !~ /[+]/) offset = -offset
      return days * 86400 + part[4] * 3600 + part[5] * 60 + int(part[6]) - offset
    }
    $1 == "user" && match($2, /-[0-9]+$/) && RLENGTH == 11 { named[$2] = substr($2, RSTART + 1) }
    $1 == "lease" {
      nearest = ""
      shortest = 10
      for (user in named) {
        age = unix_time($2) - named[user]
        if (age >= 0 && age < shortest) { nearest = user; shortest = age }
      }
      delete named[nearest]
    }
    END { for (user in named) print user }' "$work/times"
}

report_users_without_lease() {
  strays=$(users_without_lease)
  [ -n "$strays" ] || return 0
  echo
  echo "WARNING: these users can log in, but seem to have no lease, so nothing will revoke them."
  echo "Unless 'vault-bridge status @secret@' or another role has them, run in the database:"
  for stray in $strays; do retirement_of "$stray" | sed 's/^/  /'; done
}

print_list() {  # print_list TITLE FUNCTION
  lines=$("$2")
  printf '\n%s\n' "$1"
  printf '%s\n' "${lines:-nothing}" | sed 's/^/  /; s/ => /\
      remedy: /'
}

print_next_steps() {
  cat <<TEXT

In bridge.yaml, set 'custody: {}' below 'vault', and add this below 'secrets'.
The template needs the address at which the application reaches the database.

  @secret@:
    database: {mount: "$mount", role: "$name"}
    template: "$scheme://{{ username }}:{{ password | urlencode }}@@address@/@database@$query"
    alias: true
    lease:
      rotate_on: {mount: secret, path: rotate/$name}
      rotate_every: 7d
      grace: 30s

Next:
  vault-bridge policy --commands | sh
  vault-bridge deploy
  vault-bridge sync
Name @secret@ in the application's stack file, and deploy that. Then, and after each restore:
  vault-bridge rotate @secret@ --wait=ended
TEXT
}

main() {
  dry_run='' new_address=''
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
  check_plugin
  check_database
  "$is_repair" || refuse_a_second_vault

  if [ -n "$dry_run" ]; then
    print_list "Would move:" list_moves
    print_list "Would stay behind:" list_stays
    printf '\n%s\n' "Vault would log in as @admin@, with $mount/config/$name and $mount/roles/$name."
    echo "Nothing was changed."
    return
  fi
  make_password
  step "create the accounts, and grant their rights" create_accounts
  move_objects
  step "connect Vault, and let it rotate its password" connect_vault
  step "set up the role $mount/roles/$name" write_role
  step "prove a credential and its revocation" prove
  print_list "Stays behind:" list_stays
  report_users_without_lease
  print_next_steps
}

main "$@" </dev/null
