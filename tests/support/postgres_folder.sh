#!/bin/sh
# postgres_folder.sh [VERSIONS]: prints the folder of a PostgreSQL server's programs, or exits with 1.
# The newest in Debian's folder of versions comes first, and then the one whose `initdb` is in the PATH.
set -eu

# The server does not run as root, so it cannot start from a folder such as /root.
is_open_to_all() {
	[ "$1" = / ] || { [ -n "$(find "$1" -maxdepth 0 -perm -o+x)" ] && is_open_to_all "$(dirname "$1")"; }
}

# The client's package has Debian's folder too, so look for a program of the server.
initdb=$(printf '%s\n' "${1:-/usr/lib/postgresql}"/*/bin/initdb | sort -V | tail -n 1)
[ -x "$initdb" ] || initdb=$(command -v initdb) || exit 1
folder=$(dirname "$(readlink -f "$initdb")")
[ -x "$folder/postgres" ] || exit 1
if ! is_open_to_all "$folder"; then
	echo "PostgreSQL does not run as root, and other users cannot enter $folder. Install it elsewhere, as in /opt." >&2
	exit 1
fi
echo "$folder"
