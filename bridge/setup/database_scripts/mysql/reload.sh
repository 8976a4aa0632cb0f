# --- after a restore ---
# A dump of all databases replaces the tables of accounts. The server goes on with the accounts in
# its memory until it reloads those tables.

read_loaded_accounts() {
  ask 'SELECT DISTINCT GRANTEE FROM information_schema.USER_PRIVILEGES' >"$work/loaded"
  # Without that right, the server shows only the client's own account.
  [ -n "$(sed 1d "$work/loaded")" ] ||
    refuse "The client's user lacks SELECT ON mysql.*, and sees no other account: log in as an administrator."
}
is_loaded() { grep -qxF "'$1'@'$2'" "$work/loaded"; }

# SHOW GRANTS fails for an account that is only in the tables.
loaded_hosts_of() {
  listed_hosts=$(hosts_of "$1") || exit 1
  read_loaded_accounts || exit 1
  for listed_host in $listed_hosts; do
    if is_loaded "$1" "$listed_host"; then echo "$listed_host"; fi
  done
}

# Writes Vault's users that cannot log in now, but could after a reload, to the file returning.
find_returning_users() {
  # The tables are read first, so that a user which Vault creates meanwhile is not taken for one.
  ask "SELECT User, Host FROM $account_table WHERE User REGEXP '^v-[-A-Za-z0-9_.]+\$' AND $is_unlocked" >"$work/unlocked"
  read_loaded_accounts
  # A new server has seen no revocation, so the users of other roles may well be valid.
  prefix=v-
  is_loaded '@admin@' % || prefix=v-$(printf %.8s "$name")-
  while read -r unlocked_user host; do
    case $unlocked_user in "$prefix"*) ;; *) continue ;; esac
    if is_loaded "$unlocked_user" "$host"; then
      shown=$(LC_ALL=C; export LC_ALL; ask "SHOW CREATE USER '$unlocked_user'@'$host'")
      contains "$shown" ' ACCOUNT LOCK' || continue
    fi
    echo "$unlocked_user $host"
  done <"$work/unlocked" >"$work/returning"
}

can_reload() { client_has RELOAD || client_has FLUSH_PRIVILEGES; }

reload_accounts() {
  find_returning_users
  keeping=$(statements_to_keep_health_check)
  [ -z "$keeping" ] || change_with_password "$keeping"
  # MariaDB's ALTER USER works only after the reload, when a revoked password would already be valid.
  {
    while read -r returning_user host; do
      echo "UPDATE $account_table SET $locking WHERE User = '$returning_user' AND Host = '$host';"
    done <"$work/returning"
    echo 'FLUSH PRIVILEGES;'
  } | change
  [ -z "$dry_run" ] || return 0
  sed 's/\(.*\) \(.*\)/  locked \1@\2, which a dump has brought back/' "$work/returning" >&2
  (ask 'DO 0') || refuse "The passwords of the loaded dump hold now: give the client the one that its user had then."
  # On MariaDB mysql.user is a view, for which a dump has a stand-in of one row until its end.
  [ "$(ask 'SELECT COUNT(*) > 1 FROM mysql.user')" = 1 ] ||
    refuse "A dump has stopped halfway, and left mysql.user incomplete. Its accounts exist now, so load it again."
  check_database
}

prepare_repair() {
  can_reload || return 0
  step "reload the server's accounts, in case a dump has replaced them" reload_accounts
}

warn_of_reload() {
  if ! can_reload; then
    echo "the client's user lacks RELOAD, so the accounts of a loaded dump do not take effect" \
      "=> after a dump of all databases, run this script as a user that has it"
  elif [ -n "$dry_run" ]; then
    echo "if you have loaded a dump of all databases, FLUSH PRIVILEGES activates all its passwords and rights, also root's," \
      "and ends newer accounts, such as the application's; the statements after it then follow the dump's rights" \
      "=> rotate right after the script, and repeat each lock and change of a password since the dump"
  fi
}
