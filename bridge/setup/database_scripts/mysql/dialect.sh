rotation="ALTER USER '{{username}}'@'%' IDENTIFIED BY '{{password}}'"
lasting_password='PASSWORD EXPIRE NEVER PASSWORD REQUIRE CURRENT OPTIONAL'
right_to_kill=CONNECTION_ADMIN
right_to_dump_routines='SHOW_ROUTINE ON *.*'
time_limit=max_execution_time
backup_password='RANDOM PASSWORD'

list_logged_passwords() {
  ! is_on log_raw || echo "with log_raw, the general log gets every password, and this script cannot prevent it" \
    "=> SET PERSIST log_raw = OFF; then run this script again, and rotate"
}
