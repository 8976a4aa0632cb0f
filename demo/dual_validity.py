"""The demo's last part: a dynamic PostgreSQL credential is rotated while tasks log in."""

import subprocess
import sys

from bridge.errors import Exit
from demo.narrator import ROTATION_TIMEOUT, Narrator
from demo.scene import MOUNT, CannotRun, Scene
from tests.support.lab import ROOT, Lab
from tests.support.logins import HEALTH, LoginLoad
from tests.support.postgres import Postgres
from tests.support.processes import eventually

SECRET = "shop_dsn"
_SERVICE = "shop_orders"
_ROTATE_ON = "rotate/shop"
_REPLICAS = 2


class _Database:
    """The shop's database, set up by the script that users run."""

    name = "shop"

    def __init__(self, scene: Scene, server: Postgres) -> None:
        self.server = server
        options = ["--kind=postgresql", f"--database={self.name}", "--user=postgres"]
        options += [f"--address={server.host}:{server.port}", "--tls=disable"]
        # There is no configuration yet, and this command needs none.
        command = [sys.executable, "-m", "bridge", "database", "setup", *options]
        script = subprocess.check_output(command, cwd=ROOT, text=True)
        result = subprocess.run(
            ["sh"], input=script, env=scene.environ(), capture_output=True, text=True, check=False
        )
        if result.returncode:
            raise CannotRun(f"the script of `database setup` failed: {result.stderr}")

    def users(self) -> set[str]:
        """Return the users that Vault has created."""
        rows = self.server.rows("select rolname from pg_roles where rolname ~ '^v-'")
        return {name for (name,) in rows}


class DualValidity:
    """Rotates from Vault, and judges by PostgreSQL's users and the tasks' logins alone."""

    def __init__(self, scene: Scene, narrator: Narrator, server: Postgres) -> None:
        self._scene = scene
        self._narrator = narrator
        self._database = _Database(scene, server)
        lab = Lab(scene.folder, scene.engine, scene.vault)
        self._load = LoginLoad(
            lab, self._database.server, self._database, _SERVICE, secret="", pause=0.1, create=False
        )

    def entry(self) -> dict[str, object]:
        """Return the credential's entry in the bridge's configuration."""
        return {
            "database": {"mount": "database", "role": self._database.name},
            "format": "json",
            "alias": True,
            "lease": {"rotate_on": {"mount": MOUNT, "path": _ROTATE_ON}, "grace": "2s"},
        }

    def start_service(self) -> None:
        """Create the service whose tasks log in, once the bridge has issued a credential."""
        engine = self._scene.engine
        eventually(lambda: SECRET in engine.secret_names(SECRET), ROTATION_TIMEOUT)
        engine.create_service(
            _SERVICE,
            replicas=_REPLICAS,
            command=self._load.command,
            secrets=[(SECRET, "db")],
            update={"Order": "start-first"},
            Env=["TASK={{.Task.ID}}"],
            Mounts=self._load.mounts,
            Healthcheck=HEALTH,
        )

    def rotate(self) -> bool:
        """Return whether both users worked together, the former is gone, and no login failed."""
        narrator, load, database = self._narrator, self._load, self._database
        load.wait_for(1)
        narrator.headline("A PostgreSQL credential is rotated from Vault while tasks log in")
        (former,) = database.users()
        earlier = load.totals()
        narrator.step(f"{_SERVICE}: {_REPLICAS} tasks log in as {former}", "green")

        self._scene.vault.write(MOUNT, _ROTATE_ON, reason="audit")
        narrator.step(f"vault kv put {MOUNT}/{_ROTATE_ON} reason=audit", "bold")
        eventually(lambda: load.users_seen() != {former}, ROTATION_TIMEOUT)
        (new,) = load.users_seen() - {former}
        eventually(lambda: max(self._login_times(former)) > min(self._login_times(new)))
        narrator.step(f"PostgreSQL accepts both users: {former} and {new}", "green")

        narrator.waiting("until no task needs the former user")
        eventually(lambda: database.users() == {new}, ROTATION_TIMEOUT)
        narrator.step(f"PostgreSQL has dropped {former}", "green")
        load.wait_for(load.totals().ok + 10)
        totals = load.totals()
        narrator.step(
            f"{totals.ok - earlier.ok} logins succeeded, {totals.refused} were refused", "green"
        )
        for login in load.others():
            narrator.step(f"a login failed: {login.text}", "red")

        code = narrator.run("vault-bridge", "wait", f"{MOUNT}/{_ROTATE_ON}", "--until", "unused")
        return code == Exit.DONE and totals.refused == totals.other == 0

    def _login_times(self, user: str) -> list[float]:
        logins = self._load.logins()
        return [login.time for login in logins if login.user == user and login.kind == "ok"]
