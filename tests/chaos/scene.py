"""The servers, the stack and the two bridges of a chaos run."""

import sys
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path

import yaml
from psycopg.sql import SQL, Identifier, Literal

from tests.chaos import client, layout
from tests.chaos.guards import Guards
from tests.support.database import Database
from tests.support.deploy_loop import Deployer
from tests.support.granted import grant
from tests.support.lab import ROOT, BridgeProcess, Json, Lab
from tests.support.logins import HEALTH, LoginLoad
from tests.support.nodes import MultiNodeSwarm
from tests.support.postgres import Postgres
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import IMAGE
from tests.support.vault import VaultServer

STATUS_PREFIX = "status"
PKI = "pki"


class _Lab(Lab):
    """A lab whose configuration can be fixed, so that several threads may run commands."""

    fixed = False

    def write_config(self) -> Path:
        return self.config if self.fixed else super().write_config()


class Scene:
    """Three managers that also run the tasks, Vault, PostgreSQL, and a bridge on two managers.

    Attributes:
        bridges: The latest bridge of each manager that has one.
        all_bridges: Those, and the ones that were killed.
        values: The credential of each KV version, by secret and version.
    """

    def __init__(self, cleanup: ExitStack, *, guarded: bool = False) -> None:
        directory = RunDirectory()
        cleanup.callback(directory.close)
        self.postgres = Postgres(directory.path / "postgres")
        cleanup.callback(self.postgres.close)
        self.postgres.start()
        self.vault = VaultServer(directory.path / "vault")
        cleanup.callback(self.vault.close)
        self.vault.start()
        self.nodes = MultiNodeSwarm(directory.path / "nodes", managers=3, workers=0)
        cleanup.callback(self.nodes.close)
        (directory.path / "lab").mkdir()
        self.lab = _Lab(directory.path / "lab", self.nodes.engine("m1"), self.vault)
        self.database = Database(self.vault, self.postgres, self.lab.prefix)
        self.load = LoginLoad(
            self.lab, self.postgres, self.database, "all", secret="", create=False
        )
        self.runs = self.lab.folder / "runs"
        self.runs.mkdir()
        self.hosts = {name: self.nodes.engine(name).host for name in self.nodes.managers}
        self.guards = Guards(self.lab, self.hosts) if guarded else None
        if self.guards:
            cleanup.callback(self.guards.close)
        self.bridges: dict[str, BridgeProcess] = {}
        self.all_bridges: list[BridgeProcess] = []
        self.values: dict[str, dict[int, str]] = {name: {} for name in layout.KV}
        self._releases = dict.fromkeys(layout.SERVICES, 1)
        self._configure()
        cleanup.callback(self._kill_bridges)

    def start(self) -> None:
        """Start the bridges, and deploy the stacks once they have mirrored every secret."""
        self.start_bridge("m1")
        names = {self._first_name(secret) for secret in layout.SECRETS}
        eventually(lambda: names <= self.lab.swarm.secret_names())
        self.start_bridge("m2")
        error = self.deploy() or self.redeploy()
        assert not error, error

    def start_bridge(self, manager: str) -> None:
        host = self.guards.address(manager) if self.guards else self.hosts[manager]
        self.bridges[manager] = self.lab.start(DOCKER_HOST=host)
        self.all_bridges.append(self.bridges[manager])

    def _kill_bridges(self) -> None:
        for bridge in self.bridges.values():
            bridge.kill()

    def command(self, *arguments: str, manager: str = "m1") -> str:
        """Run a command of the bridge on a manager; return its output, whatever the exit code."""
        return self.lab.cli(*arguments, code=None, DOCKER_HOST=self.hosts[manager])

    # --- secrets ---------------------------------------------------------------------------------

    def write_value(self, secret: str, *, valid: bool = True) -> str:
        """Write a new login to a KV path, and return its fingerprint. Earlier ones stay valid."""
        user = f"{secret}-{len(self.values[secret]) + 1}"
        password = self.lab.canary()
        if valid:
            create = SQL("create role {} login password {}")
            self.postgres.execute(create.format(Identifier(user), Literal(password)))
        version = self.vault.write(self.lab.mount, secret, username=user, password=password)
        self.values[secret][version] = client.fingerprint(user, password)
        return self.values[secret][version]

    def write_role(self, secret: str, *, login: bool = True) -> None:
        self.database.role(secret, default_ttl=f"{layout.TTL}s", login=login)

    def request_rotation(self, secret: str) -> None:
        self.vault.write(self.lab.mount, f"rotate/{secret}", why="chaos")

    def dynamic_users(self) -> set[str]:
        """Return the users of dynamic roles that PostgreSQL has."""
        prefixes = tuple(f"{self.database.prefix}{secret}-" for secret in layout.DYNAMIC)
        return {user for user in self.database.users() if user.startswith(prefixes)}

    def _configure(self) -> None:
        lab = self.lab
        self.vault.put(f"sys/mounts/{PKI}", type="pki", config={"max_lease_ttl": "100h"})
        self.vault.put(f"{PKI}/root/generate/internal", common_name="ca", ttl="99h", key_type="ec")
        self.vault.put(f"{PKI}/roles/web", allow_any_name=True, key_type="ec", ttl="10h")
        for secret in layout.KV:
            self.write_value(secret)
        for secret in layout.DYNAMIC:
            self.write_role(secret)
        for secret in layout.ISSUED:
            self.request_rotation(secret)  # before the static roles exist, so it asks for nothing
        for role in ("a", "b"):
            self.database.static_role(role)
        for secret in layout.SECRETS:
            file: Json = {"target": f"{client.FOLDER}/{secret}"}
            if secret == layout.CERTIFICATE:
                file["file"] = "crt"
            users = [name for name, service in layout.SERVICES.items() if secret in service.secrets]
            lab.issued(
                secret, {layout.full_name(name): file for name in users}, **self._keys(secret)
            )
        lab.settings(
            docker={},  # each process names its manager by DOCKER_HOST
            audit={"file": str(lab.folder / "audit.jsonl")},
            poll={"interval": f"{layout.POLL}s"},
            retain={"min_age": "2m"},  # the bridge says `unused` only of versions that it keeps
            rollout={
                "bake": f"{layout.BAKE}s",
                "timeout": f"{layout.TIMEOUT}s",
                "start_with_one": True,
                "max_in_flight": 5,
                "services": {
                    "*_timer": {"kind": "worker"},
                    "*_consumer": {"kind": "worker"},
                    "*": {"restart": "safe"},  # their mounts hold only logs
                },
                "on_finished_job": "scale_to_zero",
            },
        )
        custody = {
            "token_role": lab.name("policy"),
            "provisional_ttl": f"{layout.PROVISIONAL_TTL}s",
        }
        grant(lab, custody=custody, status={"mount": lab.mount, "prefix": STATUS_PREFIX})
        lab.write_config()
        lab.fixed = True

    def _keys(self, secret: str) -> Json:
        """Return a secret's configuration, without its services."""
        mount = self.database.mount
        keys: Json = {"alias": secret in layout.ALIASED}
        if secret in layout.KV:
            return {**keys, "kv": {"mount": self.lab.mount, "path": secret}, "format": "json"}
        rotate_on = {"mount": self.lab.mount, "path": f"rotate/{secret}"}
        keys["lease"] = {"grace": f"{layout.GRACE}s", "rotate_on": rotate_on}
        if secret == layout.CERTIFICATE:
            keys["pki"] = {"mount": PKI, "role": "web", "common_name": "shop.test", "revoke": True}
            fields = {"crt": "certificate", "key": "private_key"}
            return {**keys, "files": {file: {"field": field} for file, field in fields.items()}}
        if secret == layout.STATIC:
            keys["static"] = {"mount": mount, "roles": ["a", "b"]}
        elif secret in layout.LEASED:
            keys["leased"] = {"path": f"{mount}/creds/{secret}"}
        else:
            keys["database"] = {"mount": mount, "role": secret}
        if secret == layout.PRECHECKED:
            server = f"{self.postgres.host}:{self.postgres.port}"
            keys["precheck"] = f"postgresql://{server}/{self.database.name}"
        return {**keys, "format": "json"}

    # --- the stacks ------------------------------------------------------------------------------

    def deploy(self, *released: str) -> str | None:
        """Deploy as a pipeline does, by aliases and ``render``; return the error, if any.

        Args:
            released: The services of which it brings a new release.
        """
        for service in released:
            self._releases[service] += 1
        rendered = yaml.safe_load(self.command("render"))
        if not rendered:
            return "`render` failed"
        names = {}
        for secret in layout.SECRETS:
            key = self._key(secret)
            name = key if secret in layout.ALIASED else rendered["secrets"].get(key, {}).get("name")
            if not name:
                return f"`render` has no version of {secret}"
            names[secret] = name
        return self._deploy(layout.RENDERED_STACK, layout.RELEASED, names)

    def redeploy(self) -> str | None:
        """Deploy the file that never changes, as a GitOps tool does; return the error, if any."""
        names = {secret: self._key(secret) for secret in layout.ALIASED}
        return self._deploy(layout.UNCHANGED_STACK, layout.UNCHANGED, names)

    def _deploy(self, stack: str, services: Iterable[str], names: dict[str, str]) -> str | None:
        document = {
            "services": {name: self._service(name) for name in services},
            "secrets": {secret: {"external": True, "name": name} for secret, name in names.items()},
        }
        deployer = Deployer(self.lab, stack, document)
        return None if deployer.deploy() else deployer.failures[-1][1].strip()

    def _key(self, secret: str) -> str:
        return self.lab.name(f"{secret}_crt" if secret == layout.CERTIFICATE else secret)

    def _first_name(self, secret: str) -> str:
        return self._key(secret) if secret in layout.ALIASED else f"{self._key(secret)}_v1"

    def _service(self, name: str) -> Json:
        service = layout.SERVICES[name]
        volumes = [
            f"{mount['Source']}:{mount['Target']}:{'ro' if mount['ReadOnly'] else 'rw'}"
            for mount in self.load.mounts
        ]
        arguments = [str(self.postgres.port), self.database.name, *service.required]
        update = {"order": service.order, "monitor": "1s"}
        server: Json = {
            "image": IMAGE,
            "command": [sys.executable, "-B", "-m", client.__name__, *arguments],
            "environment": {"TASK": "{{.Task.ID}}", "RELEASE": str(self._releases[name])},
            "volumes": [*volumes, f"{ROOT / 'tests'}:/tests:ro", f"{self.runs}:{client.RUNS}"],
            "secrets": [{"source": s, "target": f"{client.FOLDER}/{s}"} for s in service.secrets],
            "healthcheck": {
                "test": HEALTH["Test"],
                "interval": "1s",
                "timeout": "90s",
                "retries": 30,
            },
            "stop_grace_period": "2s",
            "deploy": {
                "replicas": service.replicas,
                "endpoint_mode": "dnsrr",
                "restart_policy": {"delay": f"{service.restart_delay}s"},
                "update_config": {**update, "failure_action": "rollback"},
                "rollback_config": update,
            },
        }
        return _exiting(name, server) if service.runs else server


def _exiting(name: str, server: Json) -> Json:
    """Return a service that exits by design: without a health check, with Swarm's defaults."""
    service = layout.SERVICES[name]
    restart = {"condition": "none"} if service.is_job else server["deploy"]["restart_policy"]
    runs = {"SERVICE": name, "RUNS": " ".join(map(str, service.runs))}
    return {
        **{key: value for key, value in server.items() if key != "healthcheck"},
        "environment": server["environment"] | runs,
        "deploy": {"endpoint_mode": "dnsrr", "restart_policy": restart},
    }
