static_statements() {
  cat <<'STATEMENTS'
@include static.js@
STATEMENTS
}

remove_statements() {
  cat <<'STATEMENTS'
@include remove.js@
STATEMENTS
}

find_user() { echo "if (app.getUser('$1') || admin.getUser('$1')) print('$1');" | javascript; }
create_static_user() { with_password static_statements | javascript >&2; }
drop_admin() { remove_statements | javascript; }
warn_of_definers() { :; }  # a view has no definer
