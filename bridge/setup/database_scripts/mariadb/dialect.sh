# Of SET PASSWORD, the binary log has only the hash.
rotation="SET SESSION slow_query_log = 0; SET PASSWORD = PASSWORD('{{password}}')"
lasting_password='PASSWORD EXPIRE NEVER'
right_to_kill='CONNECTION ADMIN'
rights_to_dump='SELECT ON mysql.proc'
dump_options='--single-transaction --routines --events --no-tablespaces'
time_limit=max_statement_time
backup_password='<a password in quotes>'
account_table=mysql.global_priv
is_unlocked="NOT COALESCE(JSON_CONTAINS(Priv, 'true', '\$.account_locked'), FALSE)"
locking="Priv = JSON_SET(Priv, '\$.account_locked', TRUE)"

client_can_grant_kill() { client_has "$right_to_kill"; }

# The image's health check logs in with a password from a file in its volume, which no dump replaces.
# SHOW CREATE USER answers from memory, and so has that password's hash until the reload.
statements_to_keep_health_check() {
  for host in 127.0.0.1 ::1 localhost; do
    is_loaded healthcheck "$host" || continue
    shown=$(ask "SHOW CREATE USER healthcheck@'$host'") || exit 1
    hash=$(printf '%s\n' "$shown" | sed -n "s/.* BY PASSWORD '\([*][0-9A-F]\{40\}\)'.*/\1/p")
    row=$(ask "SELECT Priv FROM $account_table WHERE User = 'healthcheck' AND Host = '$host'") || exit 1
    # A needless statement would reach the replicas, which have passwords of their own.
    if [ -z "$hash" ] || contains "$row" "$hash"; then continue; fi
    echo "INSERT INTO $account_table VALUES ('$host', 'healthcheck'," \
      "JSON_OBJECT('plugin', 'mysql_native_password', 'authentication_string', '$hash'))" \
      "ON DUPLICATE KEY UPDATE Priv = JSON_MERGE_PATCH(Priv, VALUES(Priv));"
  done
}

list_logged_passwords() {
  afterwards='then run this script again, and rotate'
  ! is_on general_log || echo "the general log gets every password that Vault sets, also its own, and this script" \
    "cannot prevent it => SET GLOBAL general_log = OFF; $afterwards"
  ! is_on server_audit_logging || echo "an audit log of queries gets the passwords that Vault sets" \
    "=> add @admin@ to server_audit_excl_users; $afterwards"
  ! is_on performance_schema || echo "the statement history of performance_schema, if it is enabled, shows the" \
    "passwords that Vault sets => let only administrators read performance_schema and sys"
  is_on log_bin || return 0
  if refuses_hashes; then
    echo "the binary log gets the passwords of Vault's users, since the server's password policy refuses hashes" \
      "=> guard that log and its copies like a password, or SET GLOBAL strict_password_validation = OFF; and rotate"
  fi
  if grep -v '[.]create_user(' "$work/creation" | grep -qF '{{password}}'; then
    echo "the binary log gets the passwords of Vault's users, from an edited statement of the role => $copy_anew"
  elif contains "$creation" 'IDENTIFIED BY'; then
    echo "the role's former statements wrote the application's present password to the binary log" \
      "=> after the setup: vault-bridge rotate @secret@ --wait=ended"
  fi
}
