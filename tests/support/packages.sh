#!/bin/sh
# packages.sh LIST: checks Python, then installs the Debian or Ubuntu packages that a target of
# `make` uses, and no others. $PYTHON is the interpreter.
#
# The host gets programs and no services: nothing that is installed starts, now or at boot, and no
# package is removed. Without root it names the packages, and the tests say what they cannot do.
set -eu

list=$1
PYTHON=${PYTHON:-python3}
PATH=$PATH:/usr/sbin:/sbin # which only root has by default
POLICY=/usr/sbin/policy-rc.d
BUSYBOX=build/busybox
missing=""

# --- what each target uses -------------------------------------------------------------------------

need() { # need COMMAND PACKAGE
	command -v "$1" >/dev/null 2>&1 || missing="$missing $2"
}

is_static() {
	[ -x "$1" ] && ! ldd "$1" >/dev/null 2>&1
}

engine() {
	need docker docker-cli
	need setpriv util-linux
	if may_install && ! sh "$(dirname "$0")/engine_probe.sh" >/dev/null; then
		return # it could not run; the tests say why
	fi
	need dockerd docker.io
	need unshare util-linux
	need nsenter util-linux
	need ip iproute2
	need iptables iptables
	is_static /bin/busybox || is_static $BUSYBOX || missing="$missing busybox-static"
}

postgres() {
	sh "$(dirname "$0")/postgres_folder.sh" >/dev/null || missing="$missing postgresql"
}

servers() {
	engine
	postgres
	need openssl openssl
}

browser() {
	need chromium chromium
	# Playwright brings its own Node.js, but not this library of it.
	ldconfig -p 2>/dev/null | grep -q libatomic.so.1 || missing="$missing libatomic1"
}

delivery() {
	servers
	need git git
	need jq jq
	need shellcheck shellcheck
	need faketime faketime
	need ssh openssh-client
	need /usr/sbin/sshd openssh-server
	need /usr/sbin/haproxy haproxy
	need nginx nginx-light
	need docker-registry docker-registry
	need prometheus prometheus
	need /usr/sbin/debootstrap debootstrap
	browser
	need /lib/systemd/systemd systemd
	need dbus-daemon dbus
}

backends() {
	servers
	need faketime faketime
	need mariadbd mariadb-server
	need redis-server redis-server
	need rabbitmq-server rabbitmq-server
	need slapd slapd
	need nginx nginx-light
	need pgbouncer pgbouncer
	need javac default-jdk-headless
}

list_missing() {
	case $list in
	python) ;;
	demo | playground) [ -n "${DOCKER_HOST:-}" ] || { engine; postgres; } ;;
	test) servers; need git git ;;
	servers) servers ;;
	clocks) servers; need faketime faketime ;;
	engines) servers; need docker-registry docker-registry ;;
	picture) browser ;;
	delivery) delivery ;;
	backends) backends ;;
	acceptance) delivery; backends; need strip binutils ;;
	machines)
		servers
		need qemu-system-x86_64 qemu-system-x86
		need depmod kmod
		need cpio cpio
		need mkfs.ext4 e2fsprogs
		;;
	*) refuse "$0: no list of packages is called $list" ;;
	esac
}

# --- Python ----------------------------------------------------------------------------------------

refuse() {
	printf '%s\n' "$@" >&2
	exit 2
}

check_python() {
	"$PYTHON" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null || refuse \
		"Python 3.15 or newer is needed, and $PYTHON is $("$PYTHON" -V 2>/dev/null || echo missing). Nothing was installed." \
		"Install one beside the system's, and name it:" \
		"  micromamba create --yes --prefix ~/python3.15 --channel conda-forge python=3.15" \
		"  export PYTHON=~/python3.15/bin/python"
	"$PYTHON" -c 'import ensurepip' 2>/dev/null && return
	venv=$("$PYTHON" -c 'import sys; print("python%d.%d-venv" % sys.version_info[:2])')
	may_install || refuse "$PYTHON cannot create a virtual environment: install $venv."
	missing="$missing $venv"
}

# --- installing ------------------------------------------------------------------------------------

may_install() {
	[ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1
}

# `apt-cache show` also succeeds for a name that other packages only mention.
is_installable() {
	LC_ALL=C apt-cache policy "$1" 2>/dev/null | grep -q 'Candidate: [0-9]'
}

names_on_this_system() {
	for package in $missing; do
		case $package in
		# Only newer Debian has docker's command line in a package of its own.
		docker-cli) is_installable docker-cli || package=docker.io ;;
		# Ubuntu has a snap only. Without it, the tests of the status page are skipped.
		chromium) is_installable chromium || continue ;;
		esac
		echo "$package"
	done | sort -u | xargs
}

# The package would replace the host's busybox, which its initramfs is made of.
unpack_busybox() {
	echo "Unpacking a static busybox to $BUSYBOX ..."
	scratch=$(mktemp -d)
	(cd "$scratch" && apt-get -qq -o APT::Sandbox::User=root download busybox-static && dpkg -x ./*.deb .)
	install -D "$(find "$scratch" -type f -path '*/bin/busybox')" $BUSYBOX
	rm -r "$scratch"
}

# Links that enable a unit, and the files that let PostgreSQL's unit start a cluster. A link that
# a removed package left leads nowhere, so it counts as new when the package returns.
boot_entries() {
	find /etc/systemd -type l -xtype f 2>/dev/null || true
	ls /etc/postgresql/*/*/start.conf 2>/dev/null || true
}

installed_packages() {
	dpkg-query --show --showformat '${db:Status-Status} ${binary:Package}\n' |
		awk '$1 != "config-files" && $1 != "not-installed" { print $2 }'
}

added() { # added LINES-BEFORE: filters its input
	grep -vxF "${1:-/}" || true
}

# Packages ask this program before they start or restart a service. It refuses for our apt-get alone,
# so it does no harm if a loss of power leaves it there.
forbid_starts() {
	if ! grep -qs VAULT_BRIDGE_INSTALLS $POLICY && { [ -e $POLICY ] || [ -L $POLICY ]; }; then
		mv $POLICY $POLICY.of-the-host
	fi
	cat >$POLICY <<-SH
		#!/bin/sh
		[ -z "\$VAULT_BRIDGE_INSTALLS" ] || exit 101
		[ ! -x $POLICY.of-the-host ] || exec $POLICY.of-the-host "\$@"
	SH
	chmod 755 $POLICY
}

allow_starts() {
	rm -f $POLICY
	if [ -e $POLICY.of-the-host ] || [ -L $POLICY.of-the-host ]; then
		mv $POLICY.of-the-host $POLICY
	fi
}

# This works on the links, since a name may also be that of the user's own unit, which stays enabled.
disable_new_services() {
	boot_entries | added "$entries_before" | while read -r entry; do
		case $entry in
		*/start.conf) echo manual >"$entry" ;;
		*) rm "$entry" ;;
		esac
	done
	for package in $(installed_packages | added "$packages_before"); do
		for script in $(dpkg-query --listfiles "$package" | sed -n 's|^/etc/init.d/||p'); do
			for link in /etc/rc?.d/S[0-9][0-9]"$script"; do
				[ ! -L "$link" ] || mv "$link" "${link%/*}/K01$script"
			done
		done
	done
	[ ! -d /run/systemd/system ] || systemctl daemon-reload
}

apt_install() {
	# Ubuntu's needrestart would restart the host's services after an upgrade of a library.
	VAULT_BRIDGE_INSTALLS=yes NEEDRESTART_SUSPEND=yes DEBIAN_FRONTEND=noninteractive \
		apt-get -qq install --yes --no-install-recommends --no-remove "$@" >/dev/null ||
		refuse "apt-get cannot add these packages to those of this host: $missing" \
			"Install them, or the same programs from the source of your others, and try again."
}

install_missing() {
	echo "Installing these system packages, and starting none of their services: $missing"
	apt_install --download-only $missing
	entries_before=$(boot_entries)
	packages_before=$(installed_packages)
	trap 'allow_starts; disable_new_services' EXIT
	trap 'exit 130' HUP INT TERM
	forbid_starts
	apt_install $missing
}

check_python
list_missing
[ -n "$missing" ] || exit 0

if ! may_install; then
	missing=$(names_on_this_system)
	[ -n "$missing" ] || exit 0
	echo "Please install: $missing" >&2
	echo "(names of Debian and Ubuntu packages; as root on these they are installed by themselves)" >&2
	exit 0
fi

echo "Some programs are missing. Updating the list of system packages ..."
apt-get -qq update || echo "Going on with the lists that could be read." >&2
case "$missing " in *" busybox-static "*)
	if [ -e /bin/busybox ]; then
		unpack_busybox
		missing=$(echo "$missing" | sed 's/ busybox-static//g')
	fi
	;;
esac
missing=$(names_on_this_system)
[ -z "$missing" ] || install_missing
