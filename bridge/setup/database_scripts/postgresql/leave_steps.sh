static_statements() {
  cat <<'STATEMENTS'
@include static.sql@
STATEMENTS
}

remove_statements() {
  cat <<'STATEMENTS'
@include remove.sql@
STATEMENTS
}

create_static_user() {
  if [ -n "$static_user" ]; then
    echo 'ALTER ROLE "@static@" LOGIN' | sql
  else
    [ -n "$role_connection" ] ||
      refuse "There is no $mount/roles/$name, whose rights @static@ would get: first finish the setup's script."
    with_present_creation static_statements
  fi
  set_password '@static@'
}

drop_admin() { remove_statements | sql; }
warn_of_definers() { :; }  # a revocation hands all objects to a lasting role
