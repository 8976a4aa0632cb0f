rotation="ALTER USER '{{username}}'@'%' IDENTIFIED BY '{{password}}'"
lasting_password='PASSWORD EXPIRE NEVER PASSWORD REQUIRE CURRENT OPTIONAL'
right_to_kill=CONNECTION_ADMIN
rights_to_dump='SHOW_ROUTINE ON *.*,FLUSH_TABLES ON *.*'
# With GTIDs and without the last option, mysqldump needs FLUSH_TABLES, and its dump cannot be loaded twice.
dump_options='--single-transaction --routines --events --no-tablespaces --set-gtid-purged=OFF'
time_limit=max_execution_time
backup_password='RANDOM PASSWORD'
account_table=mysql.user
is_unlocked="account_locked = 'N'"
locking="account_locked = 'Y'"

# With GRANT OPTION on the server, a user can also grant a dynamic right that it lacks.
client_can_grant_kill() { [ -n "$(where of_client 'right == "GRANT OPTION" && target == "*.*"')" ]; }

statements_to_keep_health_check() { :; }  # the official image has no account for one

list_logged_passwords() {
  ! is_on log_raw || echo "with log_raw, the general log gets every password, and this script cannot prevent it" \
    "=> SET PERSIST log_raw = OFF; then run this script again, and rotate"
}
