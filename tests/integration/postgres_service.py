"""A real PostgreSQL as a service, with the secret `key` as its password."""

from tests.support.as_a_user import create_service, system_mounts
from tests.support.processes import eventually
from tests.support.requirements import postgres_programs
from tests.support.swarm import IMAGE

# As the official image does, this reads the password only for an empty data directory.
_POSTGRES = """
mkdir -p {folder} && chown nobody {folder} && chmod go+x /var /var/lib /var/lib/postgresql
run="/usr/bin/setpriv --reuid=nobody --regid=65534 --clear-groups"
[ -s {folder}/PG_VERSION ] || $run {programs}/initdb -D {folder} -U admin --no-sync --no-locale \
  --auth-local=trust --auth-host=md5 --pwfile=/run/secrets/key
export PGDATA={folder}
exec $run {programs}/postgres -c unix_socket_directories=/dev/shm -c fsync=off
"""
QUICK = ("--update-monitor=1s", "--restart-delay=1s", "--stop-grace-period=5s")


def set_up(lab):
    """Return the first value of the secret `key`, which the ordinary service `api` has too."""
    lab.behind_guard()
    auth = {"method": "token", "token_file": str(lab.token_file)}
    status = {"mount": lab.mount, "annotate": True}
    lab.settings(vault={"address": lab.vault_address, "auth": auth, "status": status})
    value = lab.rotate("key")
    lab.secret("key", {}, alias=True)
    lab.sync()
    lab.service("api", replicas=1, secrets=[(lab.name("key_v1"), "key")])
    return value


def start_postgres(lab, *options, folder="/pgdata", mounted=None, image=IMAGE, secret="key_v1"):
    """Start PostgreSQL. In the default folder, nothing shows that it is a database."""
    volume = f"--mount=source={lab.name('data')},target={mounted or folder}"
    script = _POSTGRES.format(programs=postgres_programs(), folder=folder)
    options = (*system_mounts(), volume, *QUICK, *options)
    create_service(lab, "db", secret, *options, image, "sh", "-c", script)
    eventually(lambda: sql(lab, "select 'up'") == "up")


def sql(lab, statement, password=None):
    """Run a statement in the database's task; only a login with a password is checked."""
    login = ("PGHOST=127.0.0.1", f"PGPASSWORD={password}") if password else ("PGHOST=/dev/shm",)
    psql = (f"{postgres_programs()}/psql", "-U", "admin", "-d", "postgres", "-Atc", statement)
    return "".join(lab.swarm.run(lab.name("db"), "env", *login, *psql)).strip()
