"""Services whose tasks exit by design: migrations, and services that a scheduler scales up."""

import json
import time

import pytest

from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import STACK_LABEL
from bridge.report.next_step import next_step
from tests.support.processes import eventually
from tests.support.swarm import IMAGE, SLEEPER

pytestmark = pytest.mark.delivery

IN_A_STACK = {"Labels": {STACK_LABEL: "shop"}}
SHORT_FIRST_RUN = {"bake": "1s", "timeout": "20s"}


def _create(lab, name, restart, replicas=1, script="true", **container):
    secret = lab.swarm.secret(lab.name("db_v1"))
    file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
    reference = {"File": file, "SecretID": secret["ID"], "SecretName": lab.name("db_v1")}
    container |= {"Image": IMAGE, "Command": ["sh", "-c", script], "Secrets": [reference]}
    policy = {"Condition": restart, "Delay": 10**9}
    spec = {
        "Name": lab.name(name),
        "TaskTemplate": {"ContainerSpec": container, "RestartPolicy": policy},
        "Mode": {"Global": {}} if replicas is None else {"Replicated": {"Replicas": replicas}},
        "UpdateConfig": {"Parallelism": 1, "Monitor": 10**9},
    }
    lab.swarm.call("POST", "/services/create", spec)


def _runs(lab, name):
    """Return the version and the state of each task that a service has had."""
    tasks = lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [lab.name(name)]}))
    return sorted(
        (
            int(task["Spec"]["ContainerSpec"]["Secrets"][0]["SecretName"][-1]),
            task["Status"]["State"],
        )
        for task in tasks
    )


def _scale(lab, name, replicas):
    mode = {"Replicated": {"Replicas": replicas}}
    lab.swarm.update_service(lab.name(name), lambda spec: spec.update(Mode=mode))


def _mirror(lab):
    lab.secret("db", {})
    lab.rotate("db")
    lab.sync()


def _declare(lab, name, kind):
    lab.settings(rollout={"bake": "1s", "services": {lab.name(name): {"kind": kind}}})


def test_a_migration_without_a_kind_is_not_interrupted_in_its_first_run(lab):
    _mirror(lab)
    (runs := lab.folder / "runs").mkdir()
    script = (
        "echo begin >>/runs/log; until [ -e /runs/go ]; do sleep 0.2; done; echo end >>/runs/log"
    )
    mounts = [{"Type": "bind", "Source": str(runs), "Target": "/runs"}]
    _create(lab, "migrate", "on-failure", script=script, Mounts=mounts)
    eventually((runs / "log").exists)
    lab.rotate("db")
    lab.settings(rollout={"bake": "1s", "timeout": "10m"})
    lab.start().wait_for("mirrored", docker_secret=lab.name("db_v2"))
    eventually(lambda: "may be a job" in lab.status(code=None)["db"]["message"])

    (runs / "go").touch()

    eventually(lambda: _runs(lab, "migrate") == [(1, "complete")])
    assert "`kind: job`" in lab.status(code=3)["db"]["to_do"]
    assert (runs / "log").read_text().split() == ["begin", "end"]


@pytest.mark.parametrize("replicas", [1, None])
def test_a_migration_is_not_run_again_and_is_healthy_with_its_kind(lab, replicas):
    _mirror(lab)
    _create(lab, "migrate", "on-failure", replicas)
    eventually(lambda: _runs(lab, "migrate") == [(1, "complete")])
    assert lab.sync().conditions[0].state == State.DEGRADED
    _declare(lab, "migrate", "job")
    assert lab.sync().conditions[0].state == State.SYNCED
    lab.rotate("db")
    assert lab.sync().conditions[0].reason == Reason.WOULD_RERUN
    assert _runs(lab, "migrate") == [(1, "complete")]
    assert "WouldRerun" in lab.cli("check")


def test_a_migration_that_failed_runs_once_on_the_version_that_repairs_it(lab):
    _mirror(lab)
    _create(lab, "migrate", "on-failure", script="grep -q right /run/secrets/db")
    eventually(lambda: (1, "failed") in _runs(lab, "migrate"))
    lab.vault.write(lab.mount, "db", password="right")
    assert "`kind: job`" in next_step(lab.sync().conditions[0])
    _declare(lab, "migrate", "job")
    assert lab.sync().conditions[0].state == State.SYNCED
    assert [run for run in _runs(lab, "migrate") if run[0] == 2] == [(2, "complete")]


def test_a_server_that_exits_with_0_on_a_bad_version_is_rolled_back(lab):
    _mirror(lab)
    script = f"grep -q wrong /run/secrets/db && exit 0; {SLEEPER[-1]}"
    lab.settings(rollout=SHORT_FIRST_RUN)
    _create(lab, "api", "on-failure", script=script)
    lab.swarm.wait_running(lab.name("api"), 1)
    lab.sync()
    lab.vault.write(lab.mount, "db", password="wrong")
    assert lab.sync().conditions[0].state == State.DEGRADED
    assert (1, "running") in _runs(lab, "api")


def test_exited_server_with_a_health_check_is_unhealthy(lab):
    _mirror(lab)
    health = {"Test": ["CMD", "true"], "Interval": 10**8}
    _create(lab, "api", "on-failure", script="sleep 1", Healthcheck=health)
    eventually(lambda: _runs(lab, "api") == [(1, "complete")])
    assert lab.status(code=3)["db"]["reason"] == Reason.SERVICE_UNHEALTHY


def test_a_server_without_a_health_check_that_exits_after_its_bake_is_down(lab):
    _mirror(lab)
    script = "trap 'exit 0' TERM USR1; while :; do sleep 1 & wait; done"
    lab.settings(rollout=SHORT_FIRST_RUN)
    _create(lab, "api", "on-failure", script=script)
    lab.swarm.wait_running(lab.name("api"), 1)
    lab.rotate("db")
    assert lab.sync().conditions[0].state == State.SYNCED
    time.sleep(1)  # a record has whole seconds
    running = json.dumps({"service": [lab.name("api")], "desired-state": ["running"]})
    (task,) = lab.swarm.call("GET", "/tasks", filters=running)
    container = task["Status"]["ContainerStatus"]["ContainerID"]
    lab.swarm.call("POST", f"/containers/{container}/kill", signal="USR1")
    eventually(lambda: (2, "complete") in _runs(lab, "api"))
    assert lab.status(code=3)["db"]["reason"] == Reason.SERVICE_UNHEALTHY
    lab.swarm.update_service(lab.name("api"), lambda s: s["TaskTemplate"].update(ForceUpdate=1))
    lab.swarm.wait_running(lab.name("api"), 1)
    assert lab.sync().conditions[0].state == State.SYNCED


def test_a_scheduled_service_is_updated_between_its_runs(lab):
    _mirror(lab)
    _create(lab, "report", "none", replicas=0)
    lab.rotate("db")
    assert lab.sync().conditions[0].state == State.SYNCED
    assert _runs(lab, "report") == []
    _scale(lab, "report", 1)
    eventually(lambda: _runs(lab, "report") == [(2, "complete")])
    assert lab.sync().conditions[0].state == State.SYNCED
    lab.rotate("db")
    assert lab.sync().conditions[0].reason == Reason.WOULD_RERUN
    _scale(lab, "report", 0)
    assert lab.sync().conditions[0].state == State.SYNCED
    assert lab.swarm.references(lab.name("report")) == {"db": lab.name("db_v3")}


def test_a_run_that_begins_just_before_the_update_is_not_restarted(lab):
    _, engine = lab.through_proxies()
    _mirror(lab)
    _create(lab, "report", "none", replicas=0)
    inspect = f"/services/{lab.swarm.service(lab.name('report'))['ID']}"

    def scheduler(exchange, _phase):
        if exchange.path.endswith(inspect) and not _runs(lab, "report"):
            _scale(lab, "report", 1)
            eventually(lambda: _runs(lab, "report") == [(1, "complete")])

    engine.hook = scheduler
    lab.rotate("db")
    assert lab.sync().conditions[0].reason == Reason.WOULD_RERUN
    assert _runs(lab, "report") == [(1, "complete")]


def test_a_held_job_raises_the_alarm_before_its_credential_expires(lab, leased_database):
    leased = leased_database(services=(), default_ttl="30s", max_ttl="30s")
    leased.issue_first_generation()
    (user,) = leased.users()
    _create(lab, "report", "none")
    bridge = lab.start()
    bridge.wait_for("held", reason="LeaseEnding", service=lab.name("report"))
    assert user in leased.users()
    status = lab.status(code=3)["db"]
    assert status["reason"] == Reason.LEASE_ENDING
    assert "WouldRerun" in status["message"]
    _scale(lab, "report", 0)
    eventually(lambda: leased.refers_to("report") > 1)


def _redeploy(lab, name, mode):
    """Set the count and the alias again, as a deploy of the unchanged stack does."""
    alias = lab.swarm.secret(lab.name("db"))

    def as_in_the_stack(spec):
        spec["Mode"] = mode
        (reference,) = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
        reference.update(SecretID=alias["ID"], SecretName=lab.name("db"))

    lab.swarm.update_service(lab.name(name), as_in_the_stack)


def test_finished_jobs_are_scaled_to_0_and_run_once_on_the_switched_alias(lab):
    modes = {
        "migrate": {"Replicated": {"Replicas": 1}},
        "seed": {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}},
    }
    (runs := lab.folder / "runs").mkdir()
    lab.secret("db", {"api": {"target": "db"}}, alias=True)
    lab.settings(rollout={"bake": "1s", "on_finished_job": "scale_to_zero"})
    lab.service("api", replicas=1)
    first = lab.rotate("db")
    lab.sync()
    file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
    alias = {"SecretID": lab.swarm.secret(lab.name("db"))["ID"], "SecretName": lab.name("db")}
    for name, mode in modes.items():
        script = "until [ -e /runs/go ]; do sleep 0.2; done"
        script += f"; echo $(cat /run/secrets/db) >>/runs/{name}"
        container = {
            "Image": IMAGE,
            "Command": ["sh", "-c", script],
            "Secrets": [{"File": file, **alias}],
            "Mounts": [{"Type": "bind", "Source": str(runs), "Target": "/runs"}],
        }
        template = {"ContainerSpec": container, "RestartPolicy": {"Condition": "none"}}
        spec = {"Name": lab.name(name), "TaskTemplate": template, "Mode": mode, **IN_A_STACK}
        lab.swarm.call("POST", "/services/create", spec)

    def values():
        return {name: (runs / name).read_text().split() for name in modes if (runs / name).exists()}

    second = lab.rotate("db")
    bridge = lab.start()
    bridge.wait_for("good", docker_secret=lab.name("db_v2"))
    assert [lab.swarm.service(lab.name(name))["Spec"]["Mode"] for name in modes] == [
        *modes.values()
    ]

    (runs / "go").touch()
    bridge.wait_for("unused", docker_secret=lab.name("db_v1"))
    assert values() == {name: [first] for name in modes}

    for name, mode in modes.items():
        _redeploy(lab, name, mode)
    eventually(lambda: values() == {name: [first, second] for name in modes})
    assert lab.status()["db"]["state"] == State.SYNCED
    for name in modes:
        (runs / name).unlink()  # the values are canaries


def test_a_file_that_only_a_migration_takes_reaches_its_alias_and_is_proved_by_the_next_run(lab):
    files = {"user": {"field": "username"}, "password": {"field": "password"}}
    lab.secret("db", {"api": {"file": "user", "target": "user"}}, files=files, alias=True)
    lab.settings(rollout={"bake": "1s", "on_finished_job": "scale_to_zero"})
    lab.service("api", replicas=1)
    lab.vault.write(lab.mount, "db", username="first", password="right at first")
    lab.sync()

    def alias(name):
        secret = lab.swarm.secret(lab.name(name))
        return {"SecretID": secret["ID"], "SecretName": lab.name(name)}

    file = {"Name": "password", "UID": "0", "GID": "0", "Mode": 0o444}
    container = {
        "Image": IMAGE,
        "Command": ["grep", "-q", "right", "/run/secrets/password"],
        "Secrets": [{"File": file, **alias("db_password")}],
    }
    template = {"ContainerSpec": container, "RestartPolicy": {"Condition": "none"}}
    once = {"Replicated": {"Replicas": 1}}
    spec = {"Name": lab.name("migrate"), "TaskTemplate": template, "Mode": once, **IN_A_STACK}
    lab.swarm.call("POST", "/services/create", spec)
    former = alias("db_password")

    lab.vault.write(lab.mount, "db", username="second", password="right again")
    bridge = lab.start()
    bridge.wait_for("alias_switched")
    assert alias("db_password") != former
    details = lab.json("status", lab.name("db"))["secrets"][0]["version_details"]
    assert (details[0]["version"], details[0]["good"]) == (2, None)

    def as_in_the_stack(spec):
        spec["Mode"] = once
        spec["TaskTemplate"]["ContainerSpec"]["Secrets"][0].update(alias("db_password"))

    lab.swarm.update_service(lab.name("migrate"), as_in_the_stack)
    bridge.wait_for("unused")
    assert lab.status()["db"]["state"] == State.SYNCED


def test_the_advice_for_a_job_that_keeps_crashing_ends_the_rotation(lab):
    lab.secret("db", {"api": {"target": "db"}}, alias=True)
    lab.settings(rollout={"bake": "1s", "on_finished_job": "scale_to_zero"})
    lab.service("api", replicas=1)
    lab.vault.write(lab.mount, "db", password="wrong")
    lab.sync()

    def deploy_job():
        file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
        alias = {"SecretID": lab.swarm.secret(lab.name("db"))["ID"], "SecretName": lab.name("db")}
        container = {
            "Image": IMAGE,
            "Command": ["grep", "-q", "right", "/run/secrets/db"],
            "Secrets": [{"File": file, **alias}],
        }
        restart = {"Condition": "on-failure", "Delay": 10**9}
        spec = {
            "Name": lab.name("migrate"),
            "TaskTemplate": {"ContainerSpec": container, "RestartPolicy": restart},
            "Mode": {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}},
            **IN_A_STACK,
        }
        lab.swarm.call("POST", "/services/create", spec)

    def states():
        filters = json.dumps({"service": [lab.name("migrate")]})
        tasks = lab.swarm.call("GET", "/tasks", filters=filters)
        return [task["Status"]["State"] for task in tasks]

    deploy_job()
    eventually(lambda: states().count("failed") >= 3)
    lab.vault.write(lab.mount, "db", password="right")
    bridge = lab.start()
    eventually(lambda: ", and deploy it again" in json.dumps(lab.status(code=None)))
    assert not bridge.lines("unused")

    lab.swarm.remove_service(lab.name("migrate"))
    bridge.wait_for("unused", docker_secret=lab.name("db_v1"))
    deploy_job()
    eventually(lambda: states() == ["complete"])
    eventually(lambda: lab.status(code=None)["db"]["state"] == State.SYNCED)
