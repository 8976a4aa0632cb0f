"""A version with several files: one verdict, one update, and never files of two versions."""

import re

import pytest
import yaml

from tests.support.processes import eventually
from tests.support.proxy import Cut, Phase, pass_through
from tests.support.swarm import SLEEP

FILES = {"user": {"field": "user"}, "password": {"template": "{{ password }}"}}
BOTH = [{"file": "user", "target": "u"}, {"file": "password", "target": "p", "mode": "0400"}]
PICKY = ["sh", "-c", f"grep -qs poison /run/secrets/p && exit 3\n{SLEEP}"]


def write(lab, password=None):
    values = [lab.canary(), password or lab.canary()]
    lab.vault.write(lab.mount, "db", user=values[0], password=values[1])
    return values


def login(lab, service="api", targets=("u", "p")):
    return [value for target in targets for value in lab.swarm.read(lab.name(service), target)]


def names(lab):
    return {name.removeprefix(lab.prefix) for name in lab.swarm.secret_names(lab.prefix)}


def pair(*versions):
    return {f"db_{file}_v{version}" for file in FILES for version in versions}


def assert_no_task_had_two_versions(lab):
    tasks = lab.swarm.call("GET", "/tasks")
    held = [[r["SecretName"] for r in t["Spec"]["ContainerSpec"].get("Secrets", ())] for t in tasks]
    ours = [
        secret_names
        for secret_names in held
        if secret_names and secret_names[0].startswith(lab.prefix)
    ]
    assert ours
    assert all(
        len({re.split(r"_v(?=\d)", name)[-1] for name in secret_names}) == 1
        for secret_names in ours
    ), ours


def test_files_of_a_secret_roll_fail_and_are_pruned_together(lab):
    _, engine = lab.through_proxies()
    lab.service("api", replicas=1, command=PICKY)
    lab.service("all", replicas=1)
    lab.secret("db", {"api": BOTH, "all": {}}, files=FILES)
    first = write(lab)
    plan = lab.cli("plan")
    assert all(lab.name(name) in plan for name in pair(1))
    lab.sync()
    assert login(lab) == login(lab, "all", (lab.name("db_user"), lab.name("db_password"))) == first
    assert lab.swarm.run(lab.name("api"), "stat", "-c", "%a", "/run/secrets/u", "/run/secrets/p")[
        0
    ].split() == ["444", "400"]
    lab.swarm.remove_service(lab.name("all"))
    lab.secret("db", {"api": BOTH}, files=FILES)

    write(lab, "poison")
    lab.cli("sync", code=5)
    assert login(lab) == first
    assert lab.status(code=5)["db"]["reason"] == "RollFailed"

    third, _ = write(lab), lab.sync()
    fourth, _ = write(lab), lab.sync()
    assert (login(lab), lab.updates(engine, "api"), names(lab)) == (fourth, 4, pair(3, 4))
    rendered = yaml.safe_load(lab.cli("render"))["secrets"]
    assert {key: entry["name"] for key, entry in rendered.items()} == {
        lab.name(f"db_{file}"): lab.name(f"db_{file}_v4") for file in FILES
    }

    lab.cli("rollback", lab.name("db"))
    lab.cli("sync", code=3)
    assert login(lab) == third
    assert_no_task_had_two_versions(lab)


@pytest.mark.parametrize("kind", ["kv", "database"])
def test_a_crash_between_two_creations_leaves_nothing_behind(lab, request, kind):
    _, engine = lab.through_proxies()
    lab.service("api", replicas=1)
    if kind == "kv":
        lab.secret("db", {"api": BOTH}, files=FILES)
        values = write(lab)
    else:
        leased = request.getfixturevalue("leased_database")()
        files = {"user": {"field": "username"}, "password": FILES["password"]}
        lab.leased(
            "db", {"api": BOTH}, {"mount": leased.database.mount, "role": "app"}, files=files
        )
    started = []

    def kill(exchange, phase):
        if exchange.path.endswith("/secrets/create") and phase == Phase.AFTER:
            eventually(lambda: bool(started))
            started[0].kill()
            raise Cut

    engine.hook = kill
    started.append(lab.start("sync"))
    assert started[0].wait() == -9
    engine.hook = pass_through
    assert names(lab) == {"db_password_v1"}
    stray = lab.swarm.secret(lab.name("db_password_v1"))["ID"]

    lab.cli("sync")
    assert names(lab) == pair(1)
    assert lab.swarm.secret(lab.name("db_password_v1"))["ID"] != stray
    assert login(lab) == values if kind == "kv" else leased.can_login(tuple(login(lab)))


def test_a_secret_becomes_files_and_recovers_from_a_removed_one(lab):
    """Cleanup scripts remove any unreferenced Docker secret, even a file of a version in use."""
    name = lab.name("db")
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "p"}})
    values = write(lab)
    lab.sync()
    lab.secret("db", {"api": BOTH[1]}, files=FILES)
    assert lab.status()["db"]["reason"] == "ContentChanged"
    values = write(lab)
    lab.sync()
    assert lab.swarm.references(lab.name("api")) == {"p": f"{name}_password_v2"}

    lab.swarm.call("DELETE", f"/secrets/{name}_user_v2")
    lab.secret("db", {"api": BOTH}, files=FILES)
    lab.sync()
    assert login(lab) == values
    assert lab.status()["db"]["reason"] == "UpToDate"


def test_a_wrong_file_or_field_holds_only_its_secret(lab, leased_database):
    leased = leased_database()
    role = {"mount": leased.database.mount, "role": "app"}
    lab.service("api", replicas=1)
    lab.leased("db", {"api": {}}, role, files={"user": {"field": "user"}})
    lab.secret("kv", {"api": {"file": "pasword"}}, files={"password": {"field": "password"}})
    lab.secret("key", {"api": {"target": "key"}})
    lab.token_file.write_text(lab.vault.token)
    auth = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(vault=lab.vault_settings() | {"auth": auth})
    lab.rotate("kv")
    value = lab.rotate("key")

    findings = lab.json("check", code=3)["findings"]
    errors = {f["where"]: f["message"] for f in findings if f["level"] == "error"}
    assert "file user" in errors[f"secrets.{lab.name('db')}.files"]
    assert (
        "did you mean password?" in errors[f"secrets.{lab.name('kv')}.services.{lab.name('api')}"]
    )
    lab.cli("sync", code=3)
    states = {
        name: (status["state"], status["reason"]) for name, status in lab.status(code=3).items()
    }
    held = ("Held", "FieldMissing")
    assert states == {"db": held, "kv": held, "key": ("Synced", "UpToDate")}
    assert lab.swarm.read(lab.name("api"), "key") == [value]
    assert not leased.users()
