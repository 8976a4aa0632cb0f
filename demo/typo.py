"""The demo's part with a precheck: PostgreSQL refuses a typo, so no task gets it."""

import json
import secrets

from psycopg.sql import SQL, Literal

from bridge.errors import Exit
from demo.narrator import ROTATION_TIMEOUT, Narrator
from demo.scene import MOUNT, Scene
from tests.support.postgres import Postgres
from tests.support.processes import eventually

SECRET = "reports_password"
_SERVICE = "shop_reports"
_PATH = "shop/reports"


class Typo:
    """Mistypes a password and corrects it, and judges by Swarm's tasks."""

    def __init__(self, scene: Scene, narrator: Narrator, database: Postgres) -> None:
        self._scene = scene
        self._narrator = narrator
        self._database = database
        self._precheck = f"postgresql://reports@{database.host}:{database.port}/postgres"
        database.execute("create role reports login")
        scene.vault.write(MOUNT, _PATH, password=self._new_password())

    def entry(self) -> dict[str, object]:
        """Return the password's entry in the bridge's configuration."""
        source = {"mount": MOUNT, "path": _PATH, "field": "password"}
        return {"kv": source, "alias": True, "precheck": self._precheck}

    def start_service(self) -> None:
        """Create the service that has the password, once the bridge has mirrored that."""
        engine = self._scene.engine
        eventually(lambda: SECRET in engine.secret_names(SECRET), ROTATION_TIMEOUT)
        engine.create_service(_SERVICE, replicas=1, secrets=[(SECRET, "password")])

    def rotate(self) -> bool:
        """Return whether the typo started no task, and the corrected password was rolled out."""
        narrator = self._narrator
        narrator.headline("A typo: with a precheck, PostgreSQL must accept a password first")
        narrator.step(f"precheck: {self._precheck}")
        before = self._task_ids()
        password = self._new_password()
        narrator.step("PostgreSQL has a new password for the user reports")
        is_held = self._write_and_wait(password[:-1], "a character is missing") == Exit.HELD
        started = self._task_ids() - before
        narrator.step(f"{len(started)} tasks were started with the typo", "green")

        is_done = self._write_and_wait(password, "corrected") == Exit.DONE
        has_arrived = self._scene.engine.read(_SERVICE, "password") == [password]
        return is_held and not started and is_done and has_arrived

    def _new_password(self) -> str:
        password = secrets.token_urlsafe(16)
        self._database.execute(SQL("alter role reports password {}").format(Literal(password)))
        return password

    def _write_and_wait(self, password: str, remark: str) -> int:
        self._scene.vault.write(MOUNT, _PATH, password=password)
        self._narrator.step(f"vault kv put {MOUNT}/{_PATH} password=…   # {remark}", "bold")
        return self._narrator.run("vault-bridge", "wait", f"{MOUNT}/{_PATH}", "--until", "unused")

    def _task_ids(self) -> set[str]:
        """Return the service's tasks, including any that has ended."""
        filters = json.dumps({"service": [_SERVICE]})
        return {task["ID"] for task in self._scene.engine.call("GET", "/tasks", filters=filters)}
