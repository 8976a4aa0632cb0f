# --- MySQL and MariaDB ---

# These undo the settings of an option file, such as ~/.my.cnf, that change the client's output.
with_plain_output() {
  "$@" --batch --raw --skip-column-names --skip-force --skip-reconnect --skip-table --skip-tee \
    --skip-show-warnings --skip-vertical --skip-html --skip-xml --skip-binary-as-hex
}

sql() {
  answer=$({
    echo "SET NAMES utf8mb4; SET sql_mode = 'STRICT_ALL_TABLES', lock_wait_timeout = 10, autocommit = 1,
      sql_quote_show_create = 1, sql_safe_updates = 0, sql_select_limit = DEFAULT, sql_big_selects = 1;"
    cat
  } | with_plain_output client) || exit
  [ -z "$answer" ] || printf '%s\n' "$answer" | sed '/^Logging to file /d'
}
ask() { printf '%s\n' "$@" | sql; }

# For objects.sql. The file homes lists the application's databases, each in hexadecimal and then by name.
sql_with_homes() { { echo "SET @homes = '$(cut -f1 "$work/homes" | paste -sd, -)';"; cat; } | sql; }

# Every statement of the setup that writes goes through here.
change() {
  if [ -n "$dry_run" ]; then sed '/^ *--/d; /^$/d'; else sql; fi
}

server=$(ask "SELECT IF(VERSION() LIKE '%MariaDB%', 'mariadb', 'mysql')")
! contains "$server" SELECT || refuse "The client prints more than results: remove 'verbose' from its options."
[ "$server" = '@kind@' ] || refuse "The server is of another kind: print the script with --kind $server."

variables=$(ask 'SHOW GLOBAL VARIABLES')
is_on() { printf '%s\n' "$variables" | grep -q "^$1[[:space:]]ON\$"; }
# An administrator can write to a replica too, which would set it apart from its primary.
! is_on read_only || refuse "The server is read-only: point the client and --address at the primary."

hosts_of() { ask "SELECT Host FROM mysql.user WHERE User = '$1'"; }

# The client repeats a statement that fails, so its messages lose the password.
change_with_password() {
  messages=$(printf '%s\n' "$@" | change 2>&1) || refuse "$(without_passwords "$messages")"
  [ -z "$dry_run" ] || without_passwords "$messages"
}
without_passwords() { printf '%s\n' "$1" | sed 's/Pw-[-0-9A-Za-z_]*/<password>/g; s/[*][0-9A-F]\{40\}/<hash>/g'; }

@include passwords.sh@

# Prints a field of a role in Vault, one statement to a line.
statements_of() {  # statements_of FIELD [MOUNT]
  vault read -format=json "-field=$1" "${2:-$mount}/roles/$name" >"$work/field" || return
  awk '
    sub(/^ *"/, "") {
      sub(/",?$/, "")
      gsub(/\\\\/, "\001"); gsub(/\\[nrt]/, " "); gsub(/\\"/, "\"")
      gsub(/\\u003c/, "<"); gsub(/\\u003e/, ">"); gsub(/\\u0026/, "\\&")
      count = split($0, statements, ";")
      for (i = 1; i <= count; i++) {
        gsub(/^ +| +$/, "", statements[i])
        if (statements[i] != "") print statements[i] ";"
      }
    }' "$work/field" | tr '\001' '\134' | sed 's/{{username}}/{{name}}/g'
}

# The recipe of release 0.4.0, also with wider rights on this database.
is_outdated_role() {
  [ -n "$role_connection" ] || return 1
  statements=$(vault read -field=revocation_statements "$mount/roles/$name") || exit 1
  account="'[{][{]name[}][}]'@'%'"
  creates="CREATE USER $account IDENTIFIED BY '[^;]*'"
  grants="GRANT [A-Z, ]*(INSERT|ALL)[A-Z, ]* ON .?@database@.?[.][*] TO $account"
  printf '%s\n' "$creation$statements" | tr -s '\n ' ' ' |
    grep -Eq "^.$creates; $grants;? ?..(DROP|ALTER) USER [^;]*; KILL USER '[^;]*';? ?. \$"
}

is_our_role() {
  case $(printf %s "$creation" | sed 's/\\_/_/g; s/`//g') in
    *"DO 'For @database@, with "*) ;;
    *"DO 'For "*) return 1 ;;
    *'ON @database@.'*) ;;  # of a release up to 0.5.0
    '[]') ;;  # emptied, so that the rights are copied anew
    *) return 1 ;;
  esac
  contains "$(vault read -field=revocation_statements "$mount/roles/$name")" '@tools@' || is_outdated_role
}

is_our_connection() {
  contains "$present_url" '@tcp(' || return 1
  [ "$present_admin" != '@admin@' ] || return 0
  [ "$present_admin" = vault ] && allows_only_this_role && is_outdated_role
}
