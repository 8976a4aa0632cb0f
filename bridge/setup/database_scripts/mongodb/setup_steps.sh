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
server_rights='none; it manages users only in the databases that these statements name'
root_rotation="its plugin's own updateUser"

survey_statements() {
  cat <<'STATEMENTS'
@include survey.js@
STATEMENTS
}

# mongosh starts slowly, so one call finds all that the script says about the server.
findings_statements() {
  cat <<'STATEMENTS'
const say = (list, line) => print(`${list} ${line}`);
@include refusals.js@
@include moves.js@
@include stays.js@
@include former_login.js@
if (isAdopted) say("adopted", "yes");
if (admin.getUser("@admin@")) say("admin", "yes");
STATEMENTS
}
findings() { sed -n "s/^$1 //p" "$work/findings"; }

grants_statements() {
  cat <<'STATEMENTS'
@include grants.js@
STATEMENTS
}

rights_statements() {
  cat <<'STATEMENTS'
@include rights.js@
STATEMENTS
}

accounts_statements() {
  cat <<'STATEMENTS'
@include accounts.js@
STATEMENTS
}

session_statements() {
  cat <<'STATEMENTS'
@include session.js@
STATEMENTS
}

creation_statements() {
  surveyed cat <<'STATEMENTS'
@include creation.js@
STATEMENTS
}

revocation_statements() {
  cat <<'STATEMENTS'
@include revocation.jsonc@
STATEMENTS
}

surveyed() { { survey_statements; "$@"; } | javascript; }

change() {  # change COMMAND...
  [ -z "$dry_run" ] || password='<password>'
  {
    echo "const isDryRun = Boolean('$dry_run');"
    cat <<'STATEMENTS'
@include change.js@
STATEMENTS
    with_password "$@"
  } | javascript
}

# A driver asks a replica set for its members, and then uses their own names. Behind a published
# port, Vault cannot reach those.
read_replica_set() {
  echo 'const hello = db.hello();
    print([hello.isWritablePrimary, hello.setName, hello.hosts].join(" "));' | javascript >"$work/hello"
  read -r is_primary replica_set members <"$work/hello"
  [ "$is_primary" = true ] || refuse "The client has not reached the primary: give it --host $replica_set/$members"
  topology=''
  [ -n "$replica_set" ] || return 0
  if has_this_address; then  # an existing connection keeps its way
    topology=$(printf %s "$present_url" | grep -Eo '&(replicaSet|directConnection)=[^&]*' | tr -d '\n')
    contains "$present_url" "$url" || url=$url$topology
  else
    topology='&directConnection=true'
    if contains '@address@' , || contains ",$members," ',@address@,' && contains "$members" ,; then
      topology="&replicaSet=$replica_set"
    fi
    url=$url$topology
  fi
  query=$query$topology
}

check_database() {
  read_replica_set
  surveyed findings_statements >"$work/findings"
  admin_exists=$(findings admin)
  refusals=$(findings refusals)
  [ -z "$refusals" ] || refuse "$refusals"
}

list_moves() { findings moves; }
list_stays() { findings stays; }

list_warnings() {
  [ -z "$(findings adopted)" ] || warn_of_adoption
  contains "$topology" directConnection=true && contains "$members" , || return 0
  echo "Vault reaches one member of $replica_set, and can create and revoke users only while that is the primary" \
    "=> let Vault reach all, print the script with --address $members, and run it with --new-address"
}

former_login() { findings login; }

connection_advice() {
  if grep -q certificate "$work/error"; then
    echo "Give the server's CA as --ca. --tls require encrypts without verifying."
    return
  fi
  # The driver retries a failed handshake until Vault gives up, which loses the cause.
  if grep -q 'deadline exceeded' "$work/error"; then
    echo "Vault also reports a timeout when TLS fails. A server without TLS needs --tls disable."
    echo "For one with TLS, give its CA as --ca. --tls require encrypts without verifying."
  fi
  if contains "$topology" replicaSet; then
    echo "Vault must reach the members by the names that the replica set has for them: $members"
  fi
}

# A client in a container lacks the file of --ca, so the proof encrypts without verifying.
unverified_uri() {
  encryption='tls=true&tlsAllowInvalidCertificates=true'
  [ "$tls" != disable ] || encryption=tls=false
  echo "mongodb://@address@/?$encryption$topology&serverSelectionTimeoutMS=10000"
}

try_address() {
  javascript <<STATEMENTS
const verified = "mongodb://@address@/$query${ca:+&tlsCAFile=$ca}&serverSelectionTimeoutMS=10000";
const verifies = "$tls" === "verify-full" && (!"$ca" || require("fs").existsSync("$ca"));
new Mongo(verifies ? verified : "$(unverified_uri)").getDB("admin").hello();
STATEMENTS
}

grant_rights() { { survey_statements; grants_statements; } | change cat; }
compare_rights() { { echo "const login = '$login';"; rights_statements; } | surveyed cat; }
why_no_login() {
  surveyed echo 'if (group.inheritedAuthenticationRestrictions?.length) print("The authenticationRestrictions of @owner@ keep the client out.");'
}

create_accounts() { change accounts_statements; }
move_objects() { :; }  # collections and views have no owner
set_admin_password() { change echo 'change(admin, "changeUserPassword", "@admin@", password);'; }
create_probe() { change echo "change(admin, 'createUser', {user: '$probe', pwd: password, roles: []});"; }
drop_probe() { change echo "change(admin, 'dropUser', '$probe');"; }
outdated_fields() { echo creation_statements; }  # only its copy of the role's definition changes
with_connection_fields() { "$@"; }
prepare_repair() { :; }  # restored users take effect at once
note_rights() { :; }  # the creation statement has them
warn_of_restore() { :; }  # a dump of collections names no account
list_session_warnings() { :; }  # a session has no role that a pool could reset
login_advice() { :; }  # the server has no rules beside those of a user
dsn_note() { :; }  # drivers agree on the parameters
prepare_read() { :; }  # the session chooses its collection

session() {
  {
    echo "const login = '$login', seconds = $1, route = '$route', uri = '$(unverified_uri)';"
    with_password session_statements
  } | javascript
}

dynamic_users() {
  echo 'app.getUsers({filter: {"roles.role": "@owner@"}}).users.forEach(each => print(each.user));' | javascript
}

retirement_of() { echo "db.getSiblingDB('@database@').dropUser('$1');"; }
