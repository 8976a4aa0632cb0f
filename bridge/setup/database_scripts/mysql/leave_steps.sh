find_user() { echo "SELECT User FROM mysql.user WHERE User = '$1'" | sql; }

create_static_user() {
  if [ -n "$static_user" ]; then
    set_password 'ALTER USER' '@static@'
  else
    set_password 'CREATE USER' '@static@'
  fi
  sql <<'STATEMENTS'
@include static.sql@
STATEMENTS
}

drop_admin() {
  if [ "$present_admin" = vault ]; then
    echo "  Others may share the account vault. If nobody does, run: DROP USER vault@'%';" >&2
    return
  fi
  sql <<'STATEMENTS'
@include remove.sql@
STATEMENTS
}
