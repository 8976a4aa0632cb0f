"""A swarm with one of everything that the guard must tell apart, for requests of any kind."""

import base64
import json
from typing import Any

from tests.support.lab import Lab

Json = dict[str, Any]

API = "/v1.41"
PREFIX = "vault-bridge."
DATA = base64.b64encode(b"content").decode()


class GuardedSwarm:
    """The services have no tasks, so that an update costs nothing.

    ======== ===================================================================
    api      listed for ``db`` with a target and an owner; has ``foreign`` too
    old      listed for ``db``; has the hand-made ``db``
    user     not listed, but has ``db_v1``
    granted  asks for ``db`` by label, and may
    denied   asks for ``db`` by label, and may not
    stranger has ``foreign``, and another instance's version
    job      a job that is listed
    guard    a guard that is listed
    ======== ===================================================================

    Attributes:
        hidden: A text in everything that no answer may show.
        ids: Of the services and Docker secrets at the start, by their short names.
    """

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.guard = lab.behind_guard(may_refuse=True)
        self.instance = lab.name("bridge")
        self.hidden = lab.canary()
        listed = {name: {"target": "db"} for name in ("old", "job", "guard")}
        lab.secret("db", {"api": {"target": "db", "uid": "7"}, **listed}, alias=lab.name("fixed"))
        lab.secret("key", {})
        tree = {"kv": {"mount": lab.mount, "prefix": "tree"}, "format": "json", "max_secrets": 2}
        lab.settings(
            discovery={"allow_services": [lab.name("granted")]},
            trees=[{**tree, "name": lab.name("tree_{path}")}],
        )
        lab.write_config()
        self.ids = self._create_secrets()
        self.ids |= self._create_services()
        for name, short in ((lab.name("config"), "config"), (self.state("other"), "other_state")):
            spec = {"Name": name, "Data": DATA, "Labels": {f"{PREFIX}note": self.hidden}}
            self.ids[short] = lab.swarm.call("POST", "/configs/create", spec)["ID"]

    def state(self, instance: str = "bridge") -> str:
        """Return the name of an instance's state config."""
        return f"{PREFIX}{self.lab.name(instance)}.state"

    def labels(self, secret: str, instance: str = "bridge", **more: str) -> dict[str, str]:
        """Return the labels that make a Docker secret an instance's."""
        own = {"instance": self.lab.name(instance), "secret": self.lab.name(secret), **more}
        return {PREFIX + key: value for key, value in own.items()}

    def _create_secrets(self) -> dict[str, str]:
        labels = {
            "db_v1": self.labels("db") | {"team": self.hidden},
            "db_v2": self.labels("db"),
            "key_v1": self.labels("key"),
            "db_v9": self.labels("db", "other", lease=self.hidden, accessor=self.hidden),
            "db": {},
            "foreign": {"team": self.hidden},
            "spare": {},
            "tree_by_hand": {},
        }
        create = self.lab.swarm.create_secret
        return {
            name: create(self.lab.name(name), b"content", each) for name, each in labels.items()
        }

    def _create_services(self) -> dict[str, str]:
        lab = self.lab
        asks = {PREFIX + lab.name("db"): "target=asked"}
        services: dict[str, tuple[dict[str, str], dict[str, str]]] = {
            "api": ({"foreign": "first", "db_v1": "db", "db_v9": "last"}, {}),
            "old": ({"db": "db"}, {}),
            "user": ({"db_v1": "mine", "foreign": "first"}, {}),
            "granted": ({}, asks),
            "denied": ({}, asks),
            "stranger": ({"foreign": "first", "db_v9": "db"}, {}),
            "guard": ({"db_v1": "db"}, {"vault-bridge-guard": ""}),
        }
        ids = {
            name: lab.swarm.create_service(
                lab.name(name),
                replicas=0,
                command=["sh", self.hidden],
                secrets=[(lab.name(secret), target) for secret, target in secrets.items()],
                labels={"team": self.hidden, **labels},
                Image=f"{self.hidden}:local",
                Env=[f"PASSWORD={self.hidden}"],
                Args=[self.hidden],
                Mounts=[{"Type": "tmpfs", "Target": f"/{self.hidden}"}],
                Healthcheck={"Test": ["CMD", self.hidden]},
            )
            for name, (secrets, labels) in services.items()
        }
        job = lab.swarm.service(lab.name("old"))["Spec"]
        job |= {"Name": lab.name("job"), "Mode": {"GlobalJob": {}}}
        job["TaskTemplate"]["Placement"] = {"Constraints": ["node.hostname==none"]}
        del job["UpdateConfig"], job["RollbackConfig"]
        return ids | {"job": lab.swarm.call("POST", "/services/create", job)["ID"]}

    def add_unplaced(self, name: str, mode: Json, restart: str, reference: Json) -> None:
        """Add a service that is not listed, and whose tasks no node takes."""
        template = {
            "ContainerSpec": {"Image": "none:local", "Secrets": [reference]},
            "Placement": {"Constraints": ["node.hostname==none"]},
            "RestartPolicy": {"Condition": restart},
        }
        spec = {"Name": self.lab.name(name), "Mode": mode, "TaskTemplate": template}
        self.ids[name] = self.lab.swarm.call("POST", "/services/create", spec)["ID"]

    def contents(self) -> dict[str, dict[str, Json]]:
        """Return this test's services, secrets and configs as the engine has them, by id."""
        return {
            kind: {
                raw["ID"]: raw
                for raw in self.lab.swarm.call("GET", f"/{kind}")
                if kind != "services" or raw["Spec"]["Name"].startswith(self.lab.prefix)
            }
            for kind in ("services", "secrets", "configs")
        }

    def reference(self, secret: str, target: str, **file: object) -> Json:
        """Return a reference to one of the Docker secrets of the start."""
        return {
            "File": {"Name": target, "UID": "0", "GID": "0", "Mode": 0o444, **file},
            "SecretID": self.ids[secret],
            "SecretName": self.lab.name(secret),
        }

    def write(self, kind: str, name: str, body: Json) -> tuple[int, Any]:
        """Send an update of an object at its present version."""
        while True:
            index = self.lab.swarm.call("GET", f"/{kind}/{self.ids[name]}")["Version"]["Index"]
            target = f"{API}/{kind}/{self.ids[name]}/update?version={index}"
            status, answer = self.guard.send("POST", target, body)
            # Swarm writes the status of a service's latest update meanwhile.
            if kind != "services" or "out of sequence" not in str(answer):
                return status, answer

    def give(self, service: str, *references: Json) -> tuple[int, Any]:
        """Ask that a service has exactly these references."""
        body = {"TaskTemplate": {"ContainerSpec": {"Secrets": references}}}
        return self.write("services", service, body)

    def record(self, service: str, *before: Json) -> dict[str, str]:
        """Return the label of an open roll record."""
        text = json.dumps({"before": before, "at": "2026-01-01T00:00:00Z", "index": 10**9})
        return {f"{PREFIX}roll.{self.ids[service]}": text}

    def create(self, name: str, labels: dict[str, str], **more: object) -> tuple[int, Any]:
        """Ask for a new Docker secret."""
        body = {"Name": self.lab.name(name), "Labels": labels, "Data": DATA, **more}
        return self.guard.send("POST", f"{API}/secrets/create", body)
