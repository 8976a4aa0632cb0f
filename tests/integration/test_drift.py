"""Manual changes in the swarm are repaired or held: docs/design/drift.md.

The mark ``drift`` lists the first cells of the page's rows that a test covers.
"""

import json
import re
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import docker
import pytest
import yaml

from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually

Json = dict[str, Any]


def _references(spec: Json) -> list[Json]:
    references: list[Json] = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
    return references


def _mirror(lab: Lab, *names: str) -> None:
    """Mirror a new version of each secret. Without services this needs no rollout."""
    for name in names:
        lab.rotate(name)
    lab.sync()


def _with_versions(lab: Lab, **files: str) -> dict[str, Any]:
    """Return the arguments for a service that starts on these versions, by target.

    Rolling it there would take seconds.
    """
    return {"secrets": [(lab.name(version), target) for target, version in files.items()]}


def _move(lab: Lab, service: str, to: str) -> None:
    """Point a service at another version, as `docker service update` does."""
    secret = lab.swarm.secret(lab.name(to))

    def moved(spec: Json) -> None:
        _references(spec)[0] |= {"SecretID": secret["ID"], "SecretName": lab.name(to)}

    lab.swarm.update_service(lab.name(service), moved)


def _remove_references(lab: Lab, *services: str) -> None:
    """Remove all references from services, as a deploy of a stack without them does."""
    for service in services:
        lab.swarm.update_service(lab.name(service), lambda spec: _references(spec).clear())


def _label(lab: Lab, name: str, labels: Json) -> None:
    """Replace the labels of a Docker secret."""
    secret = lab.swarm.secret(lab.name(name))
    path = f"/secrets/{secret['ID']}/update?version={secret['Version']['Index']}"
    lab.swarm.call("POST", path, {"Name": lab.name(name), "Labels": labels})


def _labels(lab: Lab, name: str) -> Json:
    labels: Json = lab.swarm.secret(lab.name(name))["Spec"]["Labels"]
    return labels


def _relabel(lab: Lab, name: str, **labels: str) -> None:
    """Change single labels of a Docker secret."""
    changed = {f"vault-bridge.{key}": value for key, value in labels.items()}
    _label(lab, name, _labels(lab, name) | changed)


def _unlabel(lab: Lab, name: str, start: str) -> None:
    """Remove the labels of a Docker secret that begin with ``start``."""
    labels, start = _labels(lab, name), f"vault-bridge.{start}"
    assert any(label.startswith(start) for label in labels)
    _label(lab, name, {k: v for k, v in labels.items() if not k.startswith(start)})


def _step_until_references(lab: Lab, service: str, **wanted: str) -> None:
    """Run cycles until a service refers to these versions, by target.

    Other tests cover the rest of the rollout, which would take seconds more.
    """
    files = {target: lab.name(version) for target, version in wanted.items()}
    with lab.loop() as loop:
        loop.step(vault=True)

        def has_references() -> bool:
            loop.step()
            return files.items() <= lab.swarm.references(lab.name(service)).items()

        eventually(has_references)


def _first_service_status(lab: Lab, code: int = 3) -> Json:
    service: Json = lab.status(code=code)["db"]["services"][0]
    return service


@pytest.mark.drift(
    "moves a service to another version, as a stack's file with an old name does",
    "changes a file's target, owner or mode",
    "removes a secret that a service uses",
    "removes an unused secret",
    "removes its labels",
)
def test_manual_changes_are_repaired_or_held(lab: Lab) -> None:
    """The page's cases run one after the other on one swarm."""
    file = {"target": "pw", "uid": "0", "mode": "0444"}
    services = ("api", "web", "worker")
    lab.secret("db", dict.fromkeys(services, file))
    lab.secret("spare", {})
    _mirror(lab, "db", "spare")
    for name in services:
        lab.service(name, replicas=0)
    _mirror(lab, "db", "spare")

    # Move a reference, remove one, rename a file, and remove unused Docker secrets.
    with pytest.raises(docker.errors.APIError, match="is in use"):
        lab.swarm.call("DELETE", f"/secrets/{lab.name('db_v2')}")
    _move(lab, "api", "db_v1")
    _remove_references(lab, "worker")
    lab.swarm.update_service(
        lab.name("web"), lambda spec: _references(spec)[0]["File"].update(Name="odd", UID="7")
    )
    for version in (1, 2):
        lab.swarm.call("DELETE", f"/secrets/{lab.name(f'spare_v{version}')}")
    lab.cli("sync", "--apply-fields")
    wanted = {"pw": lab.name("db_v2")}
    assert [lab.swarm.references(lab.name(name)) for name in services] == [wanted] * 3
    spec = lab.swarm.service(lab.name("web"))["Spec"]
    assert _references(spec)[0]["File"]["UID"] == "0"
    assert lab.versions("spare") == {2}

    # A changed mode is reported, and corrected by the next rollout.
    lab.swarm.update_service(
        lab.name("api"), lambda spec: _references(spec)[0]["File"].update(Mode=0o400)
    )
    (notice,) = lab.json("plan")["notices"]
    assert "mode 0400 -> 0444" in notice["message"]

    # With `on_drift: hold`, the service stays where it was put until `retry`.
    lab.settings(rollout={"bake": "1s", "on_drift": "hold"})
    _move(lab, "api", "db_v1")
    lab.cli("sync", code=3)
    assert _first_service_status(lab)["reason"] == "Drifted"
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("db_v1")}
    lab.cli("retry", lab.name("db"))
    lab.cli("sync")
    assert lab.swarm.references(lab.name("api")) == wanted
    spec = lab.swarm.service(lab.name("api"))["Spec"]
    assert _references(spec)[0]["File"]["Mode"] == 0o444

    # Removing the labels of the version in use moves no service to an older one.
    _label(lab, "db_v2", {})
    lab.cli("sync", code=3)
    assert _first_service_status(lab)["reason"] == "NotOwned"
    before = lab.swarm.service(lab.name("api"))["Version"]["Index"]
    lab.cli("adopt", lab.name("db"))
    lab.cli("sync")
    assert lab.status()["db"]["versions"] == [1, 2]
    assert lab.swarm.service(lab.name("api"))["Version"]["Index"] == before
    assert lab.swarm.references(lab.name("api")) == wanted


@pytest.mark.drift("removes an unused secret")
def test_removed_leased_credential_is_reissued(
    lab: Lab, leased_database: Callable[..., LeasedDatabase]
) -> None:
    """No service has it, so the state config has kept its lease and its number."""
    leased = leased_database(default_ttl="5s")
    leased.issue_first_generation()
    former = leased.labels()[1]["user"]
    leased.note_canaries()
    lab.swarm.call("DELETE", f"/secrets/{lab.name('db_v1')}")
    lab.sync()
    (new,) = leased.labels().values()
    assert (new["version"], new["user"] != former) == ("2", True)
    eventually(lambda: former not in leased.users())


@pytest.mark.drift("runs `docker service rollback` in the middle of a roll, or after it")
def test_rollback_that_restores_a_manual_change_blames_no_version(lab: Lab) -> None:
    """`docker service rollback` after a stack deploy, and after the bridge has repaired that."""
    lab.secret("db", {"api": {"target": "pw"}, "worker": {"target": "pw"}})
    _mirror(lab, "db")
    lab.service("api", replicas=1)
    lab.service("worker", replicas=1)
    value = lab.rotate("db")
    lab.sync()
    _move(lab, "api", "db_v1")
    _remove_references(lab, "worker")
    lab.sync()
    for service in ("api", "worker"):
        lab.swarm.roll_back(lab.name(service))
    assert lab.swarm.references(lab.name("worker")) == {}
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "pw") == [value]
    assert lab.swarm.read(lab.name("worker"), "pw") == [value]

    _move(lab, "api", "db_v1")
    lab.swarm.roll_back(lab.name("api"))
    lab.cli("sync")
    lab.cli("rollback", lab.name("db"))
    _step_until_references(lab, "api", pw="db_v1")


@pytest.mark.drift(
    "runs `docker service rollback` in the middle of a roll, or after it",
    "removes a service, or deploys it again",
)
def test_a_rollback_in_the_middle_of_a_roll_counts_until_the_service_is_deployed_again(
    lab: Lab,
) -> None:
    lab.secret("db", {"api": {"target": "pw"}})
    _mirror(lab, "db")
    lab.service("api", replicas=1, **_with_versions(lab, pw="db_v1"))
    api = lab.name("api")
    process = lab.start()
    process.wait_for("state", state="Synced")
    value = lab.rotate("db")
    process.wait_for("rolling", version=2)
    lab.swarm.roll_back(api)
    process.wait_for("set_aside", version=2)
    assert lab.swarm.references(api) == {"pw": lab.name("db_v1")}
    removed_id = lab.swarm.service(api)["ID"]
    lab.swarm.remove_service(api)
    lab.service("api", replicas=1, runs=False)
    eventually(lambda: lab.swarm.read(api, "pw") == [value])
    eventually(lambda: removed_id not in str(_labels(lab, "db_v2")))
    assert process.stop() == 0


@pytest.mark.drift(
    "takes the reference out of a service that the configuration lists",
    "puts a Docker secret without a bridge's labels in its place",
)
def test_removed_and_foreign_references_are_repaired_or_held(lab: Lab) -> None:
    """A lost file is restored even outside a window. No service moves to an older version."""
    lab.settings(discovery={"allow_services": [lab.name("web")]})
    lab.secret("db", {"api": {"target": "pw"}})
    _mirror(lab, "db")
    asks = {f"vault-bridge.{lab.name('db')}": "target=pw"}
    lab.service("api", replicas=0)
    lab.service("web", replicas=0, labels=asks)
    lab.service("other", replicas=0, **_with_versions(lab, pw="db_v1"))
    _mirror(lab, "db")
    wanted = {"pw": lab.name("db_v2")}
    assert lab.swarm.references(lab.name("other")) == wanted

    hour = (datetime.now(UTC).hour + 6) % 24
    closed = [{"allow": f"{hour:02}:00-{hour:02}:30"}]
    lab.settings(rollout={"bake": "1s", "on_drift": "hold", "windows": closed})
    _remove_references(lab, "api", "web", "other")
    lab.cli("sync")
    references = [lab.swarm.references(lab.name(name)) for name in ("api", "web", "other")]
    assert references == [wanted, wanted, {}]

    lab.settings(rollout={"bake": "1s"})
    for name in ("db_v7", "mine"):
        lab.swarm.create_secret(lab.name(name), b"by hand")
    _move(lab, "api", "db_v7")
    _move(lab, "web", "mine")
    vault, lab.vault_address = lab.vault_address, "http://127.0.0.1:9"
    lab.cli("sync", code=4)
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("db_v7")}
    assert _first_service_status(lab, code=4)["reason"] == "NotOwned"
    lab.vault_address = vault
    lab.cli("sync", code=3)
    assert lab.swarm.references(lab.name("api")) == wanted
    assert lab.swarm.references(lab.name("web")) == {"pw": lab.name("mine")}
    assert lab.status(code=3)["db"]["reason"] == "TargetTaken"

    _move(lab, "web", "db_v2")
    _move(lab, "api", "db_v7")
    lab.vault.write(lab.mount, "db", other="no such field")
    lab.cli("sync", code=3)
    assert _first_service_status(lab)["reason"] == "NotOwned"
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("db_v7")}
    lab.rotate("db")
    _step_until_references(lab, "api", pw="db_v4")


@pytest.mark.drift(
    "the stack's file lacks the secret of a listed service; the bridge adds it again"
)
def test_a_deploy_without_the_secret_is_repaired_and_reported(lab: Lab) -> None:
    lab.secret("db", {"api": {"target": "pw"}})
    _mirror(lab, "db")
    stack = {"com.docker.stack.namespace": "shop"}
    lab.service("api", replicas=0, labels=stack, **_with_versions(lab, pw="db_v1"))
    _mirror(lab, "db")
    _remove_references(lab, "api")
    lab.cli("sync")
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("db_v2")}
    status = lab.status()["db"]
    assert (status["state"], status["reason"]) == ("Synced", "StaleDeploy")
    of_service = re.findall("`(secrets: .*?)`", status["to_do"])[0]
    (entry,) = yaml.safe_load(of_service)["secrets"]
    assert (entry["source"], entry["target"]) == (lab.name("db"), "pw")


@pytest.mark.drift("updates a service while it rolls")
def test_broken_update_during_a_rollout_does_not_blame_the_version(lab: Lab) -> None:
    lab.secret("db", {"api": {"target": "pw"}})
    _mirror(lab, "db")
    lab.service("api", replicas=1, **_with_versions(lab, pw="db_v1"))
    lab.rotate("db")
    api, swarm = lab.name("api"), lab.swarm

    def breaks(spec: Json) -> None:
        spec["TaskTemplate"]["ContainerSpec"]["Env"] = ["BROKEN=1"]
        spec["UpdateConfig"]["Monitor"] = 3600 * 10**9  # the update lasts until its task fails

    with lab.loop() as loop:
        loop.step(vault=True)
        loop.step()
        assert swarm.references(api) == {"pw": lab.name("db_v2")}
        swarm.update_service(api, breaks)
        eventually(
            lambda: ["Env" in t["Spec"]["ContainerSpec"] for t in swarm.tasks(api)] == [True]
        )
        value = lab.rotate("db")
        loop.step(vault=True)
        assert [hold.reason for hold in loop.step().plan.holds] == ["ServiceBusy"]
        # The task fails, and Swarm rolls back, between two observations.
        (broken,) = swarm.tasks(api)
        swarm.api.kill(broken["Status"]["ContainerStatus"]["ContainerID"])
        eventually(lambda: swarm.service(api)["UpdateStatus"]["State"] == "rollback_completed")
        loop.step()
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "pw") == [value]
    assert not [label for label in _labels(lab, "db_v2") if "aside" in label]


@pytest.mark.drift(
    "changes its `version`, `created` or `source`",
    "removes `good` or a record of a roll",
    "removes `aside`",
    "creates one with the name that the next version would get",
)
def test_edited_labels_and_taken_names_are_repaired_or_held(lab: Lab) -> None:
    """One secret for each change, and one service with all of them."""
    again = ("lower", "created", "source")
    names = ("higher", *again, "odd", "good", "record", "aside", "name")
    for name in names:
        lab.secret(name, {"api": {"target": name}})
    _mirror(lab, *names)
    _mirror(lab, *names)
    lab.cli("rollback", lab.name("aside"), "--to", "1")
    lab.service("api", replicas=1)
    lab.cli("sync", code=3)
    assert lab.swarm.references(lab.name("api"))["aside"] == lab.name("aside_v1")

    _relabel(lab, "higher_v2", version="9")
    _relabel(lab, "lower_v2", version="1")
    _relabel(lab, "created_v2", created="2020-01-01T00:00:00Z")
    _relabel(lab, "source_v2", source=_labels(lab, "good_v2")["vault-bridge.source"])
    _relabel(lab, "odd_v2", version="two")
    _unlabel(lab, "good_v2", "good")
    _unlabel(lab, "record_v2", "roll.")
    _unlabel(lab, "aside_v2", "aside")
    value = lab.rotate("name")
    lab.swarm.create_secret(lab.name("name_v3"), value.encode())
    lab.cli("sync", code=3)
    reasons = {name: secret["reason"] for name, secret in lab.status(code=3).items()}
    held = {"higher": "VersionWentBack", "odd": "NotOwned", "name": "NotOwned"}
    assert reasons == dict.fromkeys(names, "UpToDate") | held
    mirrored = lab.swarm.secret_names()
    copies = {n: [c for c in mirrored if c.startswith(lab.name(f"{n}_v2_"))] for n in again}
    assert [len(copies[name]) for name in again] == [1, 1, 1]
    # The service keeps a file with the same bytes, unless its labels name another path.
    references = lab.swarm.references(lab.name("api"))
    assert references == {n: lab.name(f"{n}_v2") for n in names} | {"source": copies["source"][0]}
    assert "vault-bridge.good" in _labels(lab, "good_v2")

    lab.rotate("higher")
    for name in ("odd", "name"):
        lab.cli("adopt", lab.name(name))
    _step_until_references(lab, "api", higher="higher_v3", odd="odd_v2", name="name_v3")


@pytest.mark.drift("removes a pause from it", "edits a request in it", "removes the leader's lease")
def test_edits_to_the_bridges_configs_take_effect(lab: Lab) -> None:
    """Two bridges run meanwhile, one of which leads."""
    names = ("db", "key")
    for name in names:
        lab.secret(name, {"api": {"target": name}})
    _mirror(lab, *names)
    lab.service("api", replicas=0, **_with_versions(lab, db="db_v1", key="key_v1"))
    for name in names:
        lab.cli("pause", lab.name(name))

    def runs_on(db: int, key: int) -> bool:
        wanted = {"db": lab.name(f"db_v{db}"), "key": lab.name(f"key_v{key}")}
        return lab.swarm.references(lab.name("api")) == wanted

    def state(**labels: str | None) -> None:
        """Write labels of the state config, or remove them."""
        raw = lab.swarm.call("GET", f"/configs/vault-bridge.{lab.name('bridge')}.state")
        new = raw["Spec"]["Labels"] | {
            f"vault-bridge.{kind}.{lab.name(name)}": value
            for kind, _, name, value in ((*key.partition("_"), v) for key, v in labels.items())
        }
        spec = {**raw["Spec"], "Labels": {k: v for k, v in new.items() if v is not None}}
        lab.swarm.call(
            "POST", f"/configs/{raw['ID']}/update", spec, version=raw["Version"]["Index"]
        )

    state(pause_db="odd")
    processes = [lab.start(), lab.start()]
    for name in names:
        lab.rotate(name)
    state(pause_key=None)
    eventually(lambda: runs_on(db=1, key=2))
    state(pause_db=None)
    eventually(lambda: runs_on(db=2, key=2))

    request = {"do": "rollback", "at": datetime.now(UTC).isoformat(), "to": 1}
    state(wish_key="odd", wish_db=json.dumps(request))
    eventually(lambda: runs_on(db=1, key=2))

    lease = lab.swarm.config_id(f"vault-bridge.{lab.name('bridge')}.leader")
    lab.swarm.call("DELETE", f"/configs/{lease}")
    for name in names:
        lab.rotate(name)
    eventually(lambda: runs_on(db=3, key=3))
    assert lab.swarm.config_id(f"vault-bridge.{lab.name('bridge')}.leader") != lease
    assert [process.stop() for process in processes] == [0, 0]
