"""Removing the Docker secrets and configs that Docker calls unused does no harm."""

from contextlib import suppress

from docker.errors import APIError

from bridge.model.reasons import Reason
from tests.support.processes import eventually

TEAMS = "io.portainer.accesscontrol.teams"


def _remove_unused_secrets(lab):
    for name in lab.swarm.secret_names(lab.prefix):
        with suppress(APIError):
            lab.swarm.call("DELETE", f"/secrets/{lab.swarm.secret(name)['ID']}")


def _add_label(lab, name, label, value):
    raw = lab.swarm.secret(name)
    raw["Spec"]["Labels"][label] = value
    index = raw["Version"]["Index"]
    lab.swarm.call("POST", f"/secrets/{raw['ID']}/update", raw["Spec"], version=index)


def test_a_credential_on_an_alias_outlasts_a_clean_up_behind_the_guard(lab, leased_database):
    lab.behind_guard()
    leased = leased_database(services=(), default_ttl="30s")
    lab.change("db", alias=True)
    alias = lab.name("db")
    bridge = lab.start()
    eventually(lambda: alias in lab.swarm.secret_names())
    lab.service("api", replicas=1, secrets=[(alias, "db")])
    eventually(lambda: "good" in leased.labels()[1])
    first, lease = leased.credential(), leased.lease(1)
    (task,) = lab.swarm.tasks(lab.name("api"))
    bridge.stop()
    _add_label(lab, alias, TEAMS, "shop")

    _remove_unused_secrets(lab)
    assert lab.swarm.secret_names(lab.prefix) == {alias}

    def expiry():
        return lab.vault.put("sys/leases/lookup", lease_id=lease)["data"]["expire_time"]

    before = expiry()
    lab.start()
    eventually(lambda: expiry() > before)
    assert [running["ID"] for running in lab.swarm.tasks(lab.name("api"))] == [task["ID"]]
    assert lab.name("db_v1") in lab.status()["db"]["message"]

    leased.ask()
    eventually(lambda: first[0] not in leased.users())
    assert leased.refers_to() == 2
    assert leased.users() == {leased.credential()[0]}
    assert lab.swarm.secret(alias)["Spec"]["Labels"][TEAMS] == "shop"

    state = lab.swarm.config_id(f"vault-bridge.{lab.name('bridge')}.state")
    lab.swarm.call("DELETE", f"/configs/{state}")
    assert lab.status(code=3)["db"]["reason"] == Reason.STATE_LOST


def test_the_guard_lets_an_unlisted_service_leave_a_removed_version(lab):
    lab.behind_guard()
    lab.secret("db", {}, alias=True)
    value = lab.rotate("db")
    lab.sync()
    api, alias = lab.name("api"), lab.name("db")
    lab.service("api", replicas=1, secrets=[(lab.name("db_v1"), "db")])
    lab.sync()

    def name_the_alias(spec):
        (reference,) = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
        reference.update(SecretID=lab.swarm.secret(alias)["ID"], SecretName=alias)

    lab.swarm.update_service(api, name_the_alias)
    eventually(lambda: lab.swarm.service(api).get("UpdateStatus", {}).get("State") == "completed")
    _remove_unused_secrets(lab)
    lab.swarm.roll_back(api)
    assert lab.swarm.references(api) == {"db": lab.name("db_v1")}

    lab.start()
    eventually(lambda: lab.swarm.references(api) == {"db": alias})
    eventually(lambda: lab.swarm.read(api, "db") == [value])
