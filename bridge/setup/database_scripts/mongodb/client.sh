# --- MongoDB ---

# As a file, the statements stop at the first error, and stay out of the shell's history.
javascript() {
  {
    echo 'const app = db.getSiblingDB("@database@"), admin = db.getSiblingDB("admin");'
    cat
  } | client --quiet --norc --file /dev/stdin
}
with_password() { printf 'const password = "%s";\n' "$password"; "$@"; }

is_our_connection() { [ "$present_admin" = '@admin@' ] && contains "$present_url" mongodb; }
is_our_role() { contains "$creation" '{"role": "@owner@", "db": "@database@"}'; }
