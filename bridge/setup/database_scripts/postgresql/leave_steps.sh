static_statements() {
  cat <<'STATEMENTS'
@include static.sql@
STATEMENTS
}

find_user() { echo "SELECT rolname FROM pg_roles WHERE rolname = '$1'" | sql; }
create_static_user() { with_password static_statements | sql; }
drop_admin() { echo 'DROP ROLE IF EXISTS "@admin@"' | sql; }
