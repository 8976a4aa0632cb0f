# --- PostgreSQL ---

sql_in() {
  client --no-psqlrc --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 --set VERBOSITY=terse \
    "--dbname=$1"
}
sql() { { echo 'SET client_min_messages = warning;'; cat; } | sql_in '@database@'; }
with_password() { printf '\\set password %s\n' "$password"; "$@"; }

is_our_connection() { [ "$present_admin" = '@admin@' ] && contains "$present_url?" '/@database@?'; }
# The manual of release 0.4.0 wrote the name without quotes.
is_our_role() { contains "$creation" 'IN ROLE "@owner@";' || contains "$creation" 'IN ROLE @owner@;'; }
