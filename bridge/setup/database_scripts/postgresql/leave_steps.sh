static_statements() {
  cat <<'STATEMENTS'
@include static.sql@
STATEMENTS
}

find_user() { echo "SELECT rolname FROM pg_roles WHERE rolname = '$1'" | sql; }

# \password sends only a hash, so the server's log never has this lasting password.
create_static_user() {
  static_statements | sql
  printf '%s\n' "$password" "$password" | client_without_terminal --no-psqlrc '--dbname=@database@' \
    '--command=\password "@static@"' >"$work/error" 2>&1 || refuse "$(cat "$work/error")"
}

drop_admin() { echo 'DROP ROLE IF EXISTS "@admin@"' | sql; }
