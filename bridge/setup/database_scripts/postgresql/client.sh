# --- PostgreSQL ---

sql_in() {
  client --no-psqlrc --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 --set VERBOSITY=terse \
    "--dbname=$1"
}
client_database='@database@'
sql() { { echo 'SET client_min_messages = warning;'; cat; } | sql_in "$client_database"; }
find_user() { echo "SELECT rolname FROM pg_roles WHERE rolname = '$1'" | sql; }

# \password sends only a hash, so the server's log never has the password. An MD5 hash would log in.
set_password() {  # set_password USER
  if [ -n "$dry_run" ]; then
    echo "ALTER USER \"$1\" PASSWORD '<hash>';"
    return
  fi
  printf '%s\n' "$password" "$password" | client_without_terminal --no-psqlrc '--dbname=@database@' \
    "--command=SET password_encryption = 'scram-sha-256'" "--command=\\password \"$1\"" >"$work/error" 2>&1 ||
    refuse "$(cat "$work/error")"
}

# Runs COMMAND's statements, with those that Vault's role has now as the variable :creation.
with_present_creation() {  # with_present_creation COMMAND...
  json=$(vault read -format=json -field=creation_statements "$mount/roles/$name")
  {
    printf '%s\n' "SELECT string_agg(rtrim(value, E'; \\n') || ';', E'\\n') AS creation" \
      "FROM json_array_elements_text(\$json\$$json\$json\$::json) \\gset"
    "$@"
  } | sql
}

is_our_connection() { [ "$present_admin" = '@admin@' ] && contains "$present_url?" '/@database@?'; }
# The manual of release 0.4.0 wrote the name without quotes.
is_owners_role() { contains "$1" 'IN ROLE "@owner@";' || contains "$1" 'IN ROLE @owner@;'; }
is_our_role() { is_owners_role "$creation" || contains "$creation" 'IN ROLE "@name@_users";'; }
