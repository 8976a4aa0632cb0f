# --- MongoDB ---

# As a file, the statements stop at the first error, and stay out of the shell's history.
javascript() {
  {
    echo 'const app = db.getSiblingDB("@database@"), admin = db.getSiblingDB("admin");'
    # The creation statement that Vault's role has. It is passed as data, so that nothing in it can run.
    printf 'const [stored] = JSON.parse(Buffer.from("%s", "hex").toString());\n' \
      "$(printf %s "${creation:-[]}" | od -An -v -tx1 | tr -d ' \n')"
    cat
  } | client --quiet --norc --file /dev/stdin
}
# mongosh copies its input to a log file, unless that names a command which takes a password.
with_password() { printf 'const password = "%s"; // as for createUser\n' "$password"; "$@"; }

is_our_connection() { [ "$present_admin" = '@admin@' ] && contains "$present_url" mongodb; }
is_our_role() { contains "$(printf %s "$creation" | tr -d ' ')" '{"role":"@owner@","db":"@database@"}'; }
