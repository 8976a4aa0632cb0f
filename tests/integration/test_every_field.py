"""Files that come and go with the fields of a path, through the guard."""

import subprocess

import pytest

from tests.integration.poison import POISON
from tests.integration.vault_status import enable, wait
from tests.support.lab import ROOT, Lab
from tests.support.processes import eventually

_MOUNTS = {
    "mailer": {"MAIL": "pw", "DB": "db"},
    "api": {"DB": "db", "KEY": "key"},
    "pay": {"KEY": "key"},
}
_UNUSED = ("--until", "unused", "--assume-tested")


def _task_ids(lab, service):
    return {task["ID"] for task in lab.swarm.tasks(lab.name(service))}


def test_a_listed_service_gets_every_field_that_has_a_usable_name(lab: Lab):
    lab.behind_guard()
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, files="all", alias=True)
    lab.vault.write(lab.mount, "db", user="u")
    lab.cli("check", "--values")
    lab.cli("plan")
    lab.cli("sync", lab.name("db_user"))

    lab.vault.write(lab.mount, "db", user="u", **{"pass word": lab.canary()})
    assert "'pass word'" in lab.cli("check", code=3)
    assert "'pass word'" in lab.cli("sync", code=3)

    password = lab.rotate("db", user="u")
    lab.cli("sync", lab.name("db_password"))
    assert lab.swarm.read(lab.name("api"), lab.name("db_password")) == [password]
    assert lab.name("db_password_v3") in lab.cli("status", lab.name("db_password"))
    assert "there is no secret" in lab.run("sync", lab.name("db_pasword"), code=2).stderr


def test_a_file_that_is_added_to_the_list_can_be_deployed_at_once(lab: Lab):
    lab.behind_guard()
    files = {"user": {"field": "user"}}
    lab.secret("db", {}, files=files, alias=True)
    password = lab.rotate("db", user="u")
    lab.sync()
    lab.service("api", replicas=1, secrets=[(lab.name("db_user"), "user")])
    lab.sync()
    tasks = _task_ids(lab, "api")

    lab.change("db", files=files | {"password": {"field": "password"}})
    lab.cli("sync", lab.name("db_password"))
    lab.service("worker", replicas=1, secrets=[(lab.name("db_password"), "password")])
    lab.sync()
    assert lab.swarm.read(lab.name("worker"), "password") == [password]
    assert _task_ids(lab, "api") == tasks


def test_further_fields_cost_no_request_at_rest(lab: Lab):
    proxies = lab.through_proxies()
    tree = {"kv": {"mount": lab.mount, "prefix": "apps/"}, "name": lab.name("{path}")}
    lab.settings(trees=[tree | {"files": "all", "alias": True, "mirror": "always"}])

    def requests_of_a_plan(fields):
        for path in ("a", "b", "c"):
            lab.vault.write(lab.mount, f"apps/{path}", **{f"F{n}": "x" for n in range(fields)})
        lab.sync()
        assert lab.name(f"c_F{fields - 1}") in lab.swarm.secret_names()
        for proxy in proxies:
            proxy.exchanges.clear()
        with lab.loop() as loop:
            assert not loop.plan()[1].chains
        # A set, since a slow run polls twice. The fakes count requests.
        return {each.path.partition("?")[0] for proxy in proxies for each in proxy.exchanges}

    one = requests_of_a_plan(1)
    assert requests_of_a_plan(10) <= one


def test_a_rollback_lasts_until_the_field_that_it_undid_is_replaced(lab: Lab):
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, files="all", alias=True)
    first = lab.rotate("db", user="u")
    lab.sync()
    second = lab.rotate("db", user="u")
    lab.sync()
    lab.cli("rollback", lab.name("db"))
    lab.cli("sync", code=3)
    assert lab.name("db_user") in lab.cli("status", lab.name("db"), code=3)
    for others in ({"user": "u2"}, {"user": "u3", "host": "h"}):
        lab.vault.write(lab.mount, "db", password=second, **others)
        lab.cli("sync", code=3)
        assert lab.status(code=3)["db_password"]["reason"] == "SetAside"
    assert lab.swarm.read(lab.name("api"), lab.name("db_password")) == [first]

    third = lab.rotate("db", **others)
    lab.sync()
    assert lab.swarm.read(lab.name("api"), lab.name("db_password")) == [third]


def _shop(lab, **release):
    """Return a bridge and a function that patches the path, once three services run its aliases."""
    fields = {name: lab.canary() for name in ("DB", "KEY", "MAIL")}

    def patch(**changed):
        fields.update(changed)
        if changed:
            lab.vault.write(lab.mount, "key", **fields)
        return fields

    lab.secret("key", {}, files="all", alias=True)
    lab.settings(rollout={"bake": "6s"}, retain={"versions": 5, "min_age": "1h"})
    enable(lab, lab.mount, trigger=False)
    patch(**fields)
    bridge = lab.start(within=("env",), **release)
    eventually(lambda: lab.name("key_MAIL") in lab.swarm.secret_names())
    for name, mounts in _MOUNTS.items():
        secrets = [(lab.name(f"key_{field}"), target) for field, target in mounts.items()]
        update = {"FailureAction": "rollback", "Order": "start-first"}
        lab.service(name, replicas=1, command=POISON, secrets=secrets, update=update)
        lab.swarm.wait_running(lab.name(name), 1)
    eventually(
        lambda: "vault-bridge.good" in lab.swarm.secret(lab.name("key_DB_v1"))["Spec"]["Labels"]
    )
    return bridge, patch


def test_a_typo_in_one_field_holds_up_no_other(lab: Lab):
    lab.behind_guard()
    _, patch = _shop(lab)
    mail = patch()["MAIL"]
    patch(MAIL="poison")
    wait(lab, "--instance", lab.name("bridge"), code=5)
    fields = patch(DB=lab.canary())
    assert "DB was replaced" in wait(lab, *_UNUSED)
    assert lab.swarm.read(lab.name("mailer"), "db") == [fields["DB"]]
    assert lab.swarm.read(lab.name("mailer"), "pw") == [mail]
    assert lab.versions("key_KEY") == {1}


@pytest.mark.acceptance
@pytest.mark.parametrize("has_failed", [False, True], ids=["rolling", "failed"])
def test_a_swarm_of_release_0_11_0_with_one_version_for_all_fields(lab: Lab, has_failed):
    former = lab.folder / "former"
    former.mkdir()
    archive = subprocess.check_output(["git", "archive", "4893797f", "bridge"], cwd=ROOT)
    subprocess.run(["tar", "-xC", former], input=archive, check=True)
    bridge, patch = _shop(lab, PYTHONPATH=str(former), PYTHONSAFEPATH="1")
    mail = patch()["MAIL"]

    def labels():
        return [
            raw["Spec"]["Labels"]
            for raw in map(lab.swarm.secret, lab.swarm.secret_names(lab.prefix))
        ]

    patch(MAIL="poison")
    wait(lab, "--instance", lab.name("bridge"), code=5)
    if not has_failed:
        patch(MAIL=mail, KEY=lab.canary())
        bridge.wait_for("rolling", service=lab.name("api"))
    assert any("vault-bridge.parts" in each for each in labels())
    bridge.stop()

    tasks = {name: _task_ids(lab, name) for name in _MOUNTS}
    lab.behind_guard()
    lab.start()
    eventually(lambda: not any("vault-bridge.file" in each for each in labels()))
    text = wait(lab, "--instance", lab.name("bridge"), *_UNUSED, code=5 if has_failed else 0)
    assert has_failed or "KEY was replaced" in text
    started = {name: len(_task_ids(lab, name) - tasks[name]) for name in _MOUNTS}
    assert started["mailer"] == 0
    assert max(started.values()) <= (0 if has_failed else 1)

    fields = patch(DB=lab.canary())
    assert "DB was replaced" in wait(lab, *_UNUSED)
    for name, mounts in _MOUNTS.items():
        for field, target in mounts.items():
            assert lab.swarm.read(lab.name(name), target) == [(fields | {"MAIL": mail})[field]]
