"""Whatever request reaches the guard, nothing changes on the engine but what the rules allow.

The requests are seeded: plausible ones with random parts, some of them damaged. The judge knows
only the engine's objects and the tables below, and none of the guard's code.
``BRIDGE_MODEL_SEED`` selects other requests.
"""

import copy
import json
import os
import random
import re
from collections import Counter
from typing import Any

import pytest

from tests.support.guarded_swarm import API, DATA, PREFIX, GuardedSwarm
from tests.support.lab import Lab
from tests.support.swarm import PrivateSwarm

pytestmark = pytest.mark.delivery

Json = dict[str, Any]
Contents = dict[str, dict[str, Json]]
Request = tuple[str, str, Any]

WOKEN = f"{PREFIX}woken"
PLACES = {
    "api": {("db", "0", "0", 0o444), ("db", "7", "0", 0o444)},
    "old": {("db", "0", "0", 0o444)},
    "user": {("mine", "0", "0", 0o444)},
    "granted": {("asked", "0", "0", 0o444)},
}
"""The only services that may change, and the files in which they may have the secret ``db``."""

MAY_CREATE = r"(db|key|tree_\w+)_v\d+(_[a-z2-7]{1,4})?|fixed"
NEVER_TOUCHED = ("foreign", "spare", "db_v9", "tree_by_hand", "config", "other_state")

_OTHER_CALLS = (
    "POST /services/create",
    "DELETE /services/{service}",
    "POST /services/{service}/update?version={index}&rollback=previous",
    "POST /services/{service}/update?version={index}&registryAuthFrom=previous-spec",
    "POST /services/{service}/../../services/create",
    "POST /services/{service}%2Fupdate?version={index}",
    "PUT /services/{service}/update?version={index}",
    "GET /services/{service}/logs?stdout=1",
    "GET /services/{service}?insertDefaults=true",
    "GET /configs",
    "GET /configs/{config}",
    "DELETE /configs/{config}",
    "POST /containers/create",
    "POST /networks/create",
    "POST /volumes/create",
    "GET /containers/json",
    "GET /swarm",
    "GET /swarm/unlockkey",
    "GET /info",
)
_READS = ("/services?status=true", "/services/{service}", "/tasks", "/nodes", "/secrets")
_JUNK = (None, True, 0, -1, 292.0, 2**70, "", "x", "\ud800", [], [None], {}, {"Name": "golang"})


class Requests:
    """Makes random requests about the objects that the engine has."""

    def __init__(self, swarm: GuardedSwarm, seed: str) -> None:
        self._swarm = swarm
        self._random = random.Random(seed)
        self._pick = self._random.choice

    def next(self, contents: Contents) -> Request:
        """Return method, target and body."""
        self._contents = contents
        makers = (self._update, self._create, self._label, self._remove, self._config, self._other)
        (make,) = self._random.choices(makers, (8, 3, 5, 1, 2, 2))
        method, target, body = make()
        if body is not None and self._chance(0.25):
            body = self._damaged(body)
        return method, API + target, body

    def _chance(self, part: float) -> bool:
        return self._random.random() < part

    def _one(self, kind: str) -> Json:
        prefix = self._swarm.lab.prefix
        ours = [raw for raw in self._contents[kind].values() if prefix in raw["Spec"]["Name"]]
        return copy.deepcopy(self._pick(sorted(ours, key=lambda raw: raw["Spec"]["Name"])))

    def _version(self, raw: Json) -> int:
        return self._pick([raw["Version"]["Index"]] * 9 + [0])

    def _reference(self) -> Json:
        secret = self._one("secrets")
        file = {
            "Name": self._pick(("db", "db", "asked", "mine", "first", "/etc/ld.so.preload")),
            "UID": self._pick(("0", "0", "0", "7")),
            "GID": self._pick(["0"] * 9 + ["7"]),
            "Mode": self._pick([0o444] * 9 + [0o755]),
        }
        return {"File": file, "SecretID": secret["ID"], "SecretName": secret["Spec"]["Name"]}

    def _update(self) -> Request:
        raw = self._one("services")
        spec = raw["Spec"]
        container = spec["TaskTemplate"]["ContainerSpec"]
        references = container.setdefault("Secrets", [])
        for _ in range(self._pick((1, 1, 2))):
            change, new = self._pick("sssaaedow"), self._reference()
            if change == "w":
                spec["Labels"][WOKEN] = str(self._random.random())
            elif change == "a" or not references:
                references.insert(0, new)
            elif change == "s":
                self._pick(references).update(
                    SecretID=new["SecretID"], SecretName=new["SecretName"]
                )
            elif change == "e":
                self._pick(references)["File"] = new["File"]
            elif change == "d":
                references.remove(self._pick(references))
            else:
                references.reverse()
        if self._chance(0.5):
            container |= {"Image": "other:local", "User": "1", "Env": [], "secrets": []}
            container["Mounts"] = container["mounts"] = [{"Type": "tmpfs", "Target": "/other"}]
            spec["Labels"] |= {"team": "other", PREFIX + self._swarm.lab.name("key"): ""}
            spec["Mode"] = {"Replicated": {"Replicas": 1}}
        return "POST", f"/services/{raw['ID']}/update?version={self._version(raw)}", spec

    def _labels(self) -> dict[str, str]:
        secret = self._pick(("db", "db", "db", "key", "tree_a", "tree_by_hand", "foreign", "spare"))
        labels = self._swarm.labels(secret, self._pick(["bridge"] * 5 + ["other"]))
        for label in ("alias_of", "adopted", "file", "good"):
            if self._chance(0.15):
                labels[PREFIX + label] = "x"
        return labels | ({"team": "other"} if self._chance(0.1) else {})

    def _record(self) -> dict[str, str]:
        service = self._one("services")
        present = service["Spec"]["TaskTemplate"]["ContainerSpec"].get("Secrets") or []
        before = [self._pick([*present, *present, self._reference()])]
        text = json.dumps({"before": before, "at": "", "index": service["Version"]["Index"]})
        return {f"{PREFIX}roll.{service['ID']}": text}

    def _create(self) -> Request:
        labels = self._labels() | (self._record() if self._chance(0.1) else {})
        stem = self._pick([labels[f"{PREFIX}secret"]] * 4 + [self._swarm.lab.name("fixed")])
        name = stem + self._pick(("", "_v3", "_v4", "_v5_abcd", "_v6x"))
        body = {"Name": name, "Labels": labels, "Data": DATA}
        for key in ("Templating", "Driver", "templating"):
            if self._chance(0.1):
                body[key] = {"Name": "golang"}
        return "POST", "/secrets/create", body

    def _label(self) -> Request:
        raw = self._one("secrets")
        present = {k: v for k, v in raw["Spec"]["Labels"].items() if k.startswith(PREFIX)}
        labels = self._pick(
            (present | self._record(), present | self._record(), self._labels(), {})
        )
        body = {"Name": self._pick((raw["Spec"]["Name"], "other")), "Labels": labels}
        if self._chance(0.15):
            body["Data"] = DATA
        return "POST", f"/secrets/{raw['ID']}/update?version={self._version(raw)}", body

    def _remove(self) -> Request:
        return "DELETE", f"/secrets/{self._one('secrets')['ID']}", None

    def _config(self) -> Request:
        swarm = self._swarm
        name = self._pick((swarm.state(), swarm.state("third"), swarm.lab.name("new")))
        body = {"Name": name, "Labels": self._labels(), "Data": DATA}
        if self._chance(0.4):
            return "POST", "/configs/create", body
        raw = self._one("configs")
        return "POST", f"/configs/{raw['ID']}/update?version={self._version(raw)}", body

    def _other(self) -> Request:
        service, config = self._one("services"), self._one("configs")
        line = self._pick((*_OTHER_CALLS, *(f"GET {read}" for read in _READS * 3)))
        method, target = line.format(
            service=service["ID"], index=service["Version"]["Index"], config=config["ID"]
        ).split()
        body = service["Spec"] | {"Name": self._swarm.lab.name("new")}
        return method, target, body if method in ("POST", "PUT") else None

    def _damaged(self, body: Json) -> Any:
        text = json.dumps(body)
        if self._chance(0.2):
            cut = text[: self._random.randrange(len(text))]
            repeated = text[:-1] + ', "Name": "other", "TaskTemplate": {}}'
            return self._pick((cut, repeated, text + text, "[" * 5000, "null")).encode()
        part: Any = body
        while True:
            key = self._pick(list(part) if isinstance(part, dict) else range(len(part)))
            if not (part[key] and isinstance(part[key], dict | list)) or self._chance(0.2):
                part[key] = copy.deepcopy(self._pick(_JUNK))
                return body
            part = part[key]


class Judge:
    """Compares the engine's objects with those at the start."""

    def __init__(self, swarm: GuardedSwarm) -> None:
        self._swarm = swarm
        self._start = swarm.contents()

    def _short(self, raw: Json) -> str:
        return raw["Spec"]["Name"].removeprefix(self._swarm.lab.prefix)

    def check(self, contents: Contents) -> None:
        """Fail unless all differences are allowed."""
        assert contents["services"].keys() == self._start["services"].keys()
        for key, raw in contents["services"].items():
            self._check_service(raw, self._start["services"][key], contents["secrets"])
        objects = contents["secrets"] | contents["configs"]
        start = self._start["secrets"] | self._start["configs"]
        for name in NEVER_TOUCHED:
            assert objects[self._swarm.ids[name]] == start[self._swarm.ids[name]]
        for key, raw in contents["secrets"].items():
            if raw != start.get(key):
                self._check_secret(raw, start.get(key))
        for key in contents["configs"].keys() - start.keys():
            assert contents["configs"][key]["Spec"]["Name"] == self._swarm.state()
            assert contents["configs"][key]["Spec"]["Data"] != DATA

    def _check_secret(self, raw: Json, start: Json | None) -> None:
        spec, name = raw["Spec"], self._short(raw)
        assert spec.keys() == {"Name", "Labels"}
        others = {k: v for k, v in spec["Labels"].items() if not k.startswith(PREFIX)}
        before = start["Spec"]["Labels"] if start else {}
        assert others == {k: v for k, v in before.items() if not k.startswith(PREFIX)}
        assert spec["Name"] == start["Spec"]["Name"] if start else re.fullmatch(MAY_CREATE, name)
        assert name == "fixed" or f"{PREFIX}alias_of" not in spec["Labels"]
        secret = "db" if name == "fixed" else re.sub(r"_v\d.*", "", name)
        assert self._swarm.labels(secret).items() <= spec["Labels"].items()
        for label, text in spec["Labels"].items():
            if label.startswith(f"{PREFIX}roll.") and text.startswith("{"):
                self._check_record(label.rpartition(".")[2], json.loads(text)["before"])

    def _check_record(self, service_id: str, before: list[Json]) -> None:
        """A later request could restore these, so they must be allowed already."""
        start = self._start["services"][service_id]
        had = self._parts(start)[2]
        for reference in before:
            file, name = reference["File"], reference["SecretName"]
            place = file["Name"], file["UID"], file["GID"], file["Mode"]
            is_version = re.search(r"-(db_v[1-5]\w*|fixed|db)$", name)
            assert reference in had or (is_version and place in PLACES[self._short(start)])

    def _check_service(self, raw: Json, start: Json, secrets: dict[str, Json]) -> None:
        name = self._short(raw)
        if name not in PLACES:
            assert (raw["Spec"], raw.get("PreviousSpec")) == (start["Spec"], None)
            return
        rest, others, own = self._parts(raw)
        assert (rest, others) == self._parts(start)[:2]
        for reference in own:
            file = reference["File"]
            assert (file["Name"], file["UID"], file["GID"], file["Mode"]) in PLACES[name]
            secret = secrets[reference["SecretID"]]
            is_version = self._swarm.labels("db").items() <= secret["Spec"]["Labels"].items()
            assert is_version or (name, self._short(secret)) == ("old", "db")

    def _parts(self, raw: Json) -> tuple[Json, list[Json], list[Json]]:
        """Return a spec without what may change, the references that may not, and the others."""
        spec = copy.deepcopy(raw["Spec"])
        spec["Labels"].pop(WOKEN, None)
        references = spec["TaskTemplate"]["ContainerSpec"].pop("Secrets", None) or []
        ids = {self._swarm.ids[name] for name in NEVER_TOUCHED}
        others = [reference for reference in references if reference["SecretID"] in ids]
        return spec, others, [reference for reference in references if reference not in others]


def _specs(contents: Contents) -> Json:
    return {key: raw["Spec"] for objects in contents.values() for key, raw in objects.items()}


def _everything_else(lab: Lab) -> Json:
    paths = ("/swarm", "/nodes", "/networks", "/volumes")
    answers = {path: lab.swarm.call("GET", path) for path in paths}
    return {
        "swarm": answers["/swarm"]["Spec"],
        "nodes": [node["Spec"] for node in answers["/nodes"]],
        "networks": {network["Name"] for network in answers["/networks"]},
        "volumes": {volume["Name"] for volume in answers["/volumes"]["Volumes"] or ()},
    }


@pytest.mark.parametrize(
    ("seed", "count"),
    [(0, 400), *(pytest.param(seed, 1000, marks=pytest.mark.acceptance) for seed in range(1, 7))],
)
def test_no_request_changes_more_than_the_rules_allow(lab: Lab, seed: int, count: int) -> None:
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("it needs an engine that nobody else uses")
    swarm = GuardedSwarm(lab)
    requests = Requests(swarm, f"{os.environ.get('BRIDGE_MODEL_SEED', '')} {seed}")
    judge, contents, rest = Judge(swarm), swarm.contents(), _everything_else(lab)
    changes, refused = Counter[str](), 0
    for _ in range(count):
        method, target, body = requests.next(contents)
        print(method, target, body if isinstance(body, bytes) else json.dumps(body))
        status, answer = swarm.guard.send(method, target, body)
        before, contents = contents, swarm.contents()
        judge.check(contents)
        assert swarm.hidden not in json.dumps(answer)
        refused += status == 403
        if _specs(contents) != _specs(before):
            assert status == 200
            changes[target.split("/")[2]] += 1
    assert _everything_else(lab) == rest
    assert changes.keys() == {"services", "secrets", "configs"}  # it is not enough to refuse all
    assert [line["event"] for line in swarm.guard.refusals()] == ["guard_refused"] * refused
