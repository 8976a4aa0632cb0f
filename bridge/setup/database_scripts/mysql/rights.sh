# --- rights ---
# A list of rights is a file with the fields HOST, RIGHT and TARGET on each line, such as: % SELECT `shop`.*
# The rights LOGIN (with REQUIRE and limits), PLUGIN, ROLE and DEFAULT ROLE describe the account.

cat >"$work/common.awk" <<'AWK'
@include rights/common.awk@
AWK

cat >"$work/parse.awk" <<'AWK'
@include rights/parse.awk@
AWK

cat >"$work/narrow.awk" <<'AWK'
@include rights/narrow.awk@
AWK

cat >"$work/passable.awk" <<'AWK'
@include rights/passable.awk@
AWK

cat >"$work/beyond.awk" <<'AWK'
@include rights/beyond.awk@
AWK

cat >"$work/statements.awk" <<'AWK'
@include rights/statements.awk@
AWK

cat >"$work/grantor.awk" <<'AWK'
@include rights/grantor.awk@
AWK

cat >"$work/homes.awk" <<'AWK'
@include rights/homes.awk@
AWK

cat >"$work/describe.awk" <<'AWK'
@include rights/describe.awk@
AWK

database_rights='SELECT,INSERT,UPDATE,DELETE,CREATE,DROP,REFERENCES,INDEX,ALTER,CREATE TEMPORARY TABLES'
database_rights="$database_rights,LOCK TABLES,EXECUTE,CREATE VIEW,SHOW VIEW,CREATE ROUTINE,ALTER ROUTINE,EVENT,TRIGGER"
privileges=$(ask 'SHOW PRIVILEGES')
for privilege in 'DELETE HISTORY' 'SHOW CREATE ROUTINE'; do
  if printf '%s\n' "$privileges" | grep -qi "^$privilege"; then database_rights=$database_rights,$privilege; fi
done
has_wildcards=yes whole_database="\`@database_pattern@\`.*"
! is_on partial_revokes || has_wildcards='' whole_database="\`@database@\`.*"
has_roles=''
[ "$server" != mysql ] || has_roles=$(ask "SELECT DISTINCT 'yes' FROM mysql.role_edges WHERE TO_USER = '@user@'")
export database_rights has_wildcards has_roles
tab=$(printf '\t')

apply() {  # apply PROGRAM [FILE...]
  program=$1
  shift
  (cd "$work" && LC_ALL=C awk -f common.awk -f "$program.awk" "$@")
}

where() {  # where FILE CONDITION
  LC_ALL=C awk "$(cat "$work/common.awk")
    { right = \$2; target = \$3; reason = \$4 } $2 { print \$1, \$2, \$3 }" "$work/$1"
}

parse_answer() {  # parse_answer HOST STATEMENTS
  shown=$(LC_ALL=C; export LC_ALL; ask "$2")  # it has hashes, so it goes to no file
  printf '%s\n' "$shown" | apply parse "host=$1" -
}

# Writes the rights of a role, and of the roles that it has, to the file of_role.
read_role() {  # read_role HOST ROLE
  pending=$2 asked=''
  while [ "$pending" != "$asked" ]; do
    asked=$pending
    parse_answer "$1" "$(printf '%s\n' "$asked" | sed 's/.*/SHOW GRANTS FOR &;/')" >"$work/of_role"
    pending=$({ printf '%s\n' "$asked"; where of_role 'right == "ROLE"' | cut -f3; } | LC_ALL=C sort -u)
  done
}

# Lists what a user may do after its login, also through roles. Notes the roles that cannot pass.
read_rights() {  # read_rights USER FILE
  hosts=$(loaded_hosts_of "$1")
  show_hash_as_hex=''
  ! contains "$variables" print_identified_with_as_hex || show_hash_as_hex='SET print_identified_with_as_hex = 1;'
  for host in $hosts; do
    parse_answer "$host" "$show_hash_as_hex SHOW CREATE USER '$1'@'$host'; SHOW GRANTS FOR '$1'@'$host'" >"$work/own"
    # On MariaDB, Vault could set a default role only with the right to write to the database mysql.
    where own '"@kind@" == "mysql" || right != "DEFAULT ROLE"'
    where own 'right == "ROLE"' | cut -f3 | while read -r role; do
      read_role "$host" "$role"
      if is_on activate_all_roles_on_login || grep -qxF "$host${tab}DEFAULT ROLE$tab$role" "$work/own"; then
        where of_role 'right !~ /^(DEFAULT )?ROLE$/'
      fi
      if [ -n "$(where of_role 'is_administrative(right, target)')" ]; then
        printf '%s\tadministrative\n' "$role" >>"$work/kept_roles"
      elif ! client_can_grant_role "$role"; then
        printf '%s\tungrantable\n' "$role" >>"$work/kept_roles"
      fi
    done
  done >"$work/held"
  apply narrow held >"$work/narrowed"
  LC_ALL=C sort -u "$work/narrowed" >"$work/$2"
}

client_has() { [ -n "$(where of_client "right == \"$1\" || right == \"ALL PRIVILEGES\"")" ]; }

client_can_grant_role() {
  grep -qF "${tab}ROLE$tab$1" "$work/of_client" ||
    [ -n "$(where of_client '"@kind@" == "mysql" && right ~ /^(SUPER|ROLE_ADMIN)$/')" ]
}

describe() {  # describe OPENING REMEDY
  apply describe | while read -r line; do printf '%s\n' "$1$line${2:+ => $2}"; done
}
