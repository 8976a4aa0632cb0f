"""Services that log in to PostgreSQL with a user and password from KV, and exit if they cannot."""

from psycopg.sql import SQL, Identifier, Literal

from tests.support.as_a_user import create_service, mount, system_mounts
from tests.support.lab import Lab
from tests.support.postgres import Postgres
from tests.support.requirements import postgres_programs
from tests.support.swarm import IMAGE, SLEEP

_LOG_IN = """\
read -r PGUSER PGPASSWORD </run/secrets/key
export PGUSER PGPASSWORD
"$PSQL" --no-password --command "SELECT 1" >/dev/null || exit 1
: >"/logins/$TASK"
"""
_HOLD_A_CONNECTION = """\
trap "exit 0" TERM
"$PSQL" --no-password --command "SELECT pg_sleep(99999)" & wait
exit 1
"""


class PasswordClients:
    """Two users of a database, and the services that log in as one of them.

    Attributes:
        former, new: The value of a secret for each user.
    """

    def __init__(self, lab: Lab, postgres: Postgres) -> None:
        self._lab = lab
        self._postgres = postgres
        self._logins = lab.folder / "logins"
        self._logins.mkdir()
        self.former = self._create_user("former")
        self.new = self._create_user("new")

    def _create_user(self, name: str) -> str:
        user = self._lab.name(name)
        password = self._lab.canary()
        statement = SQL("CREATE ROLE {} LOGIN PASSWORD {}")
        self._postgres.execute(statement.format(Identifier(user), Literal(password)))
        return f"{user} {password}"

    def revoke_former(self) -> None:
        user = Identifier(self._lab.name("former"))
        self._postgres.execute(SQL("ALTER ROLE {} PASSWORD NULL").format(user))

    def create(self, service: str, secret: str, *options: str, connected: bool = False) -> None:
        """Create a service with Docker's defaults, whose task logs in as it starts.

        Args:
            connected: Whether the task also holds a connection, and exits when that breaks.
        """
        environ = {
            "PSQL": f"{postgres_programs()}/psql",
            "PGHOST": "/sockets",
            "PGPORT": self._postgres.port,
            "PGDATABASE": "postgres",
            "TASK": "{{.Task.ID}}",
        }
        script = _LOG_IN + (_HOLD_A_CONNECTION if connected else SLEEP)
        create_service(
            *(self._lab, service, secret, *options),
            *(f"--env={name}={value}" for name, value in environ.items()),
            *system_mounts(),
            mount(self._postgres.sockets, "/sockets"),
            f"--mount=type=bind,source={self._logins},target=/logins",
            *(IMAGE, "sh", "-c", script),
        )

    def up_since(self, service: str) -> float | None:
        """Return when a running task of the service logged in, by the wall clock."""
        for task in self._lab.swarm.tasks(self._lab.name(service)):
            login = self._logins / task["ID"]
            if login.exists():
                return login.stat().st_mtime
        return None
