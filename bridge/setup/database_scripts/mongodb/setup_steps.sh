plugin=mongodb-database-plugin
scheme=mongodb
case $tls in
  verify-full) query='?tls=true' ;;
  require) query='?tlsInsecure=true&tls=true' ;;
  *) query='?tls=false' ;;
esac
url="mongodb://{{username}}:{{password}}@@address@/admin$query"
ca_field=${ca:+tls_ca=@$ca}
refused_login='AuthenticationFailed'

accounts_statements() {
  cat <<'STATEMENTS'
@include accounts.js@
STATEMENTS
}

stays_statements() {
  cat <<'STATEMENTS'
@include stays.js@
STATEMENTS
}

session_statements() {
  cat <<'STATEMENTS'
@include session.js@
STATEMENTS
}

creation_statements() {
  cat <<'STATEMENTS'
@include creation.jsonc@
STATEMENTS
}

revocation_statements() {
  cat <<'STATEMENTS'
@include revocation.jsonc@
STATEMENTS
}

check_database() {
  found=$(echo 'print(Boolean(app.getUser("@user@") || admin.getUser("@user@") || app.getRole("@owner@")))' | javascript)
  "$is_repair" || contains "$found" true ||
    refuse "The user @user@ exists neither in @database@ nor in admin: correct --user."
}

list_moves() { echo "no object: Vault's users get readWrite and dbAdmin on @database@, through the role @owner@"; }
list_stays() { stays_statements | javascript; }
create_accounts() { with_password accounts_statements | javascript; }
move_objects() { :; }  # collections and views have no owner
set_admin_password() { with_password echo 'admin.changeUserPassword("@admin@", password);' | javascript; }
create_probe() { with_password echo "admin.createUser({user: '$probe', pwd: password, roles: []});" | javascript; }
drop_probe() { echo "admin.dropUser('$probe');" | javascript; }
outdated_fields() { :; }  # no release had a recipe
prepare_read() { :; }  # the session chooses its collection

session() {
  {
    echo "const login = '$login', seconds = $1, route = '$route', query = '$query';"
    with_password session_statements
  } | javascript
}

dynamic_users() {
  echo 'app.getUsers({filter: {"roles.role": "@owner@"}}).users.forEach(each => print(each.user));' | javascript
}

retirement_of() { echo "db.getSiblingDB('@database@').dropUser('$1');"; }
