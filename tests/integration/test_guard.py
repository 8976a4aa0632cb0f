"""The guard before a real engine: what a bridge needs passes, and each rule refuses the rest."""

import base64
import json
import signal
import stat
import threading
import time
from contextlib import closing
from dataclasses import replace
from typing import Any
from urllib.parse import quote_plus

import pytest

from bridge.guard.server import MAX_BODY
from bridge.model.configuration.settings import DockerSettings
from bridge.model.reasons import Reason
from bridge.model.swarm.engine_rights import config_filters
from bridge.model.swarm.service import STACK_LABEL
from bridge.observe.swarm.read import read_swarm_view
from bridge.servers.swarm import Swarm
from tests.support.guarded_swarm import API, DATA, PREFIX, GuardedSwarm
from tests.support.lab import Lab
from tests.support.processes import WAIT_TIMEOUT, eventually
from tests.support.swarm import SLEEP, PrivateSwarm

Answer = tuple[int, Any]


@pytest.fixture(autouse=True)
def private_engine(lab: Lab) -> None:
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("it needs an engine that nobody else uses")


def _rule(swarm: GuardedSwarm, answer: Answer) -> str:
    """Return the rule that refused a request, as the log has it; empty if it was carried out."""
    status, body = answer
    if status == 200:
        return ""
    assert status == 403, body
    line = swarm.guard.refusals()[-1]
    assert line["message"] in body["message"]
    return line["rule"]


def test_references_change_only_as_configured(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    ref = swarm.reference
    first, last = ref("foreign", "first"), ref("db_v9", "last")
    for service, references, rule in (
        ("api", [first, ref("db_v2", "db", Mode=0o755), last], "references"),
        ("api", [first, ref("db_v2", "/etc/ld.so.preload"), last], "references"),
        ("api", [first, ref("key_v1", "db"), last], "references"),
        ("api", [first, ref("spare", "db"), last], "references"),
        ("api", [last, ref("db_v2", "db"), first], "references"),
        ("api", [ref("db_v2", "db"), last], "references"),
        ("api", [first, ref("db_v1", "db"), last], "service"),
        ("api", [first, ref("db_v2", "db", UID="7"), last], ""),
        ("user", [first], "references"),
        ("user", [ref("db_v2", "db"), first], "references"),
        ("user", [ref("db_v2", "mine"), first], ""),
        ("denied", [ref("db_v1", "asked")], "references"),
        ("granted", [ref("db_v1", "db")], "references"),
        ("granted", [ref("db_v1", "asked")], ""),
        ("granted", [], ""),
        ("stranger", [first, ref("db_v1", "db")], "references"),
        ("job", [ref("db_v1", "db")], "service"),
        ("guard", [ref("db_v2", "db")], "service"),
    ):
        assert _rule(swarm, swarm.give(service, *references)) == rule, (service, references)
    for service, rule in (("denied", "service"), ("granted", "")):
        body = {"Labels": {f"{PREFIX}woken": "1"}}
        assert _rule(swarm, swarm.write("services", service, body)) == rule


def test_a_count_changes_only_to_zero_for_a_job_and_with_its_references(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    old, new, spare = (swarm.reference(name, "mine") for name in ("db_v1", "db_v2", "spare"))

    def replicas(count: int) -> dict[str, Any]:
        return {"Replicated": {"Replicas": count}}

    def job(count: int, concurrent: int = 3) -> dict[str, Any]:
        return {"ReplicatedJob": {"MaxConcurrent": concurrent, "TotalCompletions": count}}

    swarm.add_unplaced("none", replicas(2), "none", old)
    swarm.add_unplaced("on-failure", replicas(2), "on-failure", old)
    swarm.add_unplaced("server", replicas(2), "any", old)
    swarm.add_unplaced("counted", job(2), "none", old)
    swarm.add_unplaced("by-0-2-0", job(2), "none", old)
    swarm.add_unplaced("everywhere", {"Global": {}}, "none", old)
    for name, reference, mode, rule, result in (
        ("server", new, replicas(0), "service", replicas(2)),
        ("everywhere", new, replicas(0), "service", {"Global": {}}),
        ("job", old, job(0), "service", {"GlobalJob": {}}),
        ("none", old, replicas(0), "service", replicas(2)),
        ("none", spare, replicas(0), "references", replicas(2)),
        ("none", new, replicas(1), "", replicas(2)),
        ("none", old, replicas(0), "", replicas(0)),
        ("none", new, replicas(2), "", replicas(0)),
        ("on-failure", new, replicas(0), "", replicas(0)),
        ("counted", new, job(2), "service", job(2)),
        ("counted", old, job(0), "service", job(2)),
        ("counted", new, job(0, concurrent=9), "", job(0)),
        ("counted", new, job(0), "service", job(0)),
        ("counted", old, job(0), "", job(0)),
        ("by-0-2-0", new, job(2, concurrent=0), "", job(0)),
    ):
        body = {
            "Labels": {f"{PREFIX}woken": lab.canary()},
            "TaskTemplate": {"ContainerSpec": {"Secrets": [reference]}},
            "Mode": mode,
        }
        assert _rule(swarm, swarm.write("services", name, body)) == rule, (name, mode)
        assert lab.swarm.service(lab.name(name))["Spec"]["Mode"] == result, (name, mode)


def test_only_a_forced_job_gets_a_count_back_and_no_more_than_it_had(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    old, new = (swarm.reference(name, "mine") for name in ("db_v1", "db_v2"))

    def record(name: str, count: int) -> str:
        text = json.dumps({"at": "2026-01-01T00:00:00Z", "index": 10**9, "scaled": count})
        labels = swarm.labels("db") | {f"{PREFIX}roll.{swarm.ids[name]}": text}
        return _rule(swarm, swarm.write("secrets", "db_v2", {"Labels": labels}))

    def scale(name: str, count: int) -> str:
        template = {"ContainerSpec": {"Secrets": [new]}}
        body = {"TaskTemplate": template, "Mode": {"Replicated": {"Replicas": count}}}
        return _rule(swarm, swarm.write("services", name, body))

    def force(name: str) -> None:
        def change(spec: dict[str, Any]) -> None:
            spec["TaskTemplate"]["ForceUpdate"] += 1
            spec["Mode"]["Replicated"]["Replicas"] = 0

        lab.swarm.update_service(lab.name(name), change)

    swarm.add_unplaced("backup", {"Replicated": {"Replicas": 2}}, "none", old)
    assert [record("backup", 3), record("backup", 2), scale("backup", 0)] == ["record", "", ""]
    assert [record("backup", 3), scale("backup", 2)] == ["record", "service"]
    force("backup")
    assert [scale("backup", count) for count in (3, -1, 2)] == ["service", "service", ""]
    assert lab.swarm.service(lab.name("backup"))["Spec"]["Mode"] == {"Replicated": {"Replicas": 2}}

    swarm.add_unplaced("stopped", {"Replicated": {"Replicas": 0}}, "none", new)
    force("stopped")
    assert [record("stopped", 1), scale("stopped", 1)] == ["record", "service"]

    swarm.add_unplaced("server", {"Replicated": {"Replicas": 2}}, "any", new)
    assert record("server", 2) == ""
    force("server")
    assert scale("server", 2) == "service"


def test_an_own_secret_may_leave_its_stack_and_join_none(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    own, shop = swarm.labels("db", adopted="x"), {STACK_LABEL: "shop"}
    for name in ("db_v5", "theirs"):
        swarm.ids[name] = lab.swarm.create_secret(lab.name(name), b"x", shop | {"team": "x"})
    shown = swarm.guard.send("GET", f"{API}/secrets/{swarm.ids['db_v5']}")[1]
    assert shown["Spec"]["Labels"] == shop
    for name, wanted, rule, result in (
        ("theirs", {}, "owner", shop),
        ("db_v5", own | {STACK_LABEL: "other"}, "labels", shop),
        ("db_v5", own | shop, "", own | shop),
        ("db_v5", own, "", own),
        ("db_v5", own | shop, "labels", own),
    ):
        assert _rule(swarm, swarm.write("secrets", name, {"Labels": wanted})) == rule, wanted
        assert lab.swarm.secret(lab.name(name))["Spec"]["Labels"] == result | {"team": "x"}


def test_a_record_restores_only_what_the_service_had(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    ref, own = swarm.reference, swarm.labels("db")

    def record(service: str, reference: dict[str, Any]) -> str:
        labels = own | swarm.record(service, reference)
        return _rule(swarm, swarm.write("secrets", "db_v2", {"Labels": labels}))

    assert record("old", ref("spare", "db")) == "record"
    assert record("old", ref("db", "/bin/sh")) == "record"
    assert record("api", ref("foreign", "first")) == "record"  # it has that, but not of `db`
    forged = own | swarm.record("old", ref("spare", "db"))
    assert _rule(swarm, swarm.create("db_v3", forged)) == "labels"
    assert record("old", ref("db", "db")) == ""
    assert _rule(swarm, swarm.give("old", ref("db_v2", "db"))) == ""
    assert _rule(swarm, swarm.give("granted", ref("db", "db"))) == "references"
    assert _rule(swarm, swarm.give("old", ref("db", "db"))) == ""


def test_only_its_own_secrets_and_configs_are_touched(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    labels, send = swarm.labels, swarm.guard.send
    golang = {"Name": "golang"}
    for name, wanted, more, rule in (
        ("db_v3", labels("db"), {}, ""),
        ("fixed", labels("db", alias_of=""), {}, ""),
        ("tree_a_v1", labels("tree_a"), {}, ""),
        ("tree_b", labels("tree_b", alias_of=""), {}, "name"),
        ("key_v2", labels("db"), {}, "name"),
        ("other_v1", labels("other"), {}, "name"),
        ("db_v4", labels("db", "other"), {}, "name"),
        ("db_v4", labels("db") | {"team": "x"}, {}, "labels"),
        ("db_v4", labels("db"), {"Templating": golang}, "driver"),
        ("db_v4", labels("db"), {"Driver": golang}, "driver"),
    ):
        assert _rule(swarm, swarm.create(name, wanted, **more)) == rule, name
    for name, wanted, rule in (
        ("db_v1", labels("db", good="x"), ""),
        ("db_v1", labels("key"), "labels"),
        ("db_v1", {}, "labels"),
        ("db_v9", labels("db"), "owner"),
        ("foreign", labels("db"), "owner"),
        ("tree_by_hand", labels("tree_by_hand"), "owner"),
        ("db", labels("db", adopted="x"), ""),
    ):
        assert _rule(swarm, swarm.write("secrets", name, {"Labels": wanted})) == rule, name
    assert lab.swarm.secret(lab.name("db_v1"))["Spec"]["Labels"]["team"] == swarm.hidden
    assert _rule(swarm, swarm.write("secrets", "foreign", {"Data": DATA})) == "owner"
    for name, rule in (("spare", "owner"), ("db_v9", "owner"), ("db_v2", "")):
        assert _rule(swarm, send("DELETE", f"{API}/secrets/{swarm.ids[name]}")) == rule
    assert _rule(swarm, swarm.write("configs", "other_state", {})) == "owner"
    query = quote_plus(config_filters(swarm.state("other")))
    assert _rule(swarm, send("GET", f"{API}/configs?filters={query}")) == "owner"
    assert _rule(swarm, send("GET", f"{API}/swarm")) == "call"


def test_bodies_and_versions_have_limits(lab: Lab) -> None:
    lab.behind_guard(may_refuse=True).options = ("--max-versions", "3")
    swarm = GuardedSwarm(lab)
    own = swarm.labels("db")
    assert _rule(swarm, swarm.create("db_v3", own, Padding="x" * MAX_BODY)) == "body"
    assert [_rule(swarm, swarm.create(f"db_v{n}", own)) for n in (3, 4)] == ["", "quota"]
    assert _rule(swarm, swarm.create("fixed", swarm.labels("db", alias_of=""))) == ""
    made = (swarm.create(f"tree_{name}_v1", swarm.labels(f"tree_{name}")) for name in "abcde")
    assert [_rule(swarm, answer) for answer in made] == ["", "", "", "", "quota"]
    later = (swarm.create(f"tree_a_v{n}", swarm.labels("tree_a")) for n in (2, 3, 4))
    assert [_rule(swarm, answer) for answer in later] == ["", "", "quota"]


def test_the_bridge_sees_the_same_swarm_and_nothing_more(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    lab.service("runs", replicas=1, Env=[f"PASSWORD={swarm.hidden}"])
    lab.swarm.wait_running(lab.name("runs"), 1)
    with (
        closing(Swarm(DockerSettings(lab.swarm.host))) as direct,
        closing(Swarm(DockerSettings(swarm.guard.address))) as guarded,
    ):
        events = guarded.events()
        assert next(events) == {}
        lab.swarm.update_service(
            lab.name("api"), lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Image="new")
        )
        event = next(each for each in events if each["Actor"]["ID"] == swarm.ids["api"])
        events.close()
        answers = [
            guarded.services(),
            guarded.tasks(),
            [*guarded.secrets()],
            guarded.nodes(),
            event,
        ]
        assert swarm.hidden not in json.dumps(answers)
        assert PrivateSwarm.ADDRESS not in json.dumps(answers)

        def are_equal() -> bool:
            one, other = (read_swarm_view(each, swarm.instance, 0) for each in (direct, guarded))
            return replace(one, secrets=()) == replace(other, secrets=())

        eventually(are_equal, 30)


def test_a_rollout_that_began_without_it_is_rolled_back_behind_it(lab: Lab) -> None:
    """To a hand-made secret, by the record and the fingerprint that the real socket gave."""
    lab.docker_host = lab.swarm.host
    lab.swarm.create_secret(lab.name("db"), b"by hand")
    lab.service(
        "api",
        replicas=1,
        secrets=[(lab.name("db"), "db")],
        command=["sh", "-c", f"grep -q hand /run/secrets/db || exit 1; {SLEEP}"],
        update={"FailureAction": "continue"},
    )
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    with lab.loop() as loop:
        api = lab.name("api")
        eventually(lambda: loop.step() and lab.swarm.references(api) == {"db": lab.name("db_v1")})
    lab.behind_guard()
    lab.sync()
    assert lab.swarm.references(api) == {"db": lab.name("db")}


def test_a_successor_takes_the_socket_without_a_lost_request(lab: Lab) -> None:
    guard = lab.behind_guard()
    guard.options = ("--handover", "5m")
    lab.write_config()
    assert stat.S_IMODE(guard.socket.stat().st_mode) == 0o660
    (former,) = guard.processes
    former.send_signal(signal.SIGTERM)
    assert guard.send("GET", f"{API}/nodes")[0] == 200
    statuses: list[object] = []

    def ask() -> None:
        while former.poll() is None:
            try:
                statuses.append(guard.send("GET", f"{API}/nodes")[0])
            except OSError as error:
                statuses.append(error)

    asking = threading.Thread(target=ask)
    asking.start()
    guard.start()
    asking.join()
    assert (former.wait(), set(statuses)) == (0, {200})
    assert guard.send("GET", f"{API}/nodes")[0] == 200


def test_the_guard_that_is_left_takes_the_socket_back(lab: Lab) -> None:
    guard = lab.behind_guard()
    lab.write_config()

    def answers() -> bool:
        try:
            return guard.send("GET", f"{API}/nodes")[0] == 200
        except OSError:
            return False

    for number, end in enumerate((signal.SIGKILL, signal.SIGTERM)):
        successor = guard.start()
        taken = guard.socket.stat().st_ino
        time.sleep(1)  # for several checks, in which a living successor keeps the socket
        assert guard.socket.stat().st_ino == taken
        assert len(guard.lines("guard_listening")) == 2 + 2 * number
        successor.send_signal(end)
        successor.wait(30)
        eventually(answers, 30)
    guard.socket.unlink()
    eventually(answers, 30)
    assert stat.S_IMODE(guard.socket.stat().st_mode) == 0o660
    guard.processes[0].send_signal(signal.SIGTERM)
    assert guard.processes[0].wait(30) == 0


def test_each_allowed_write_is_logged_without_a_value(lab: Lab) -> None:
    swarm = GuardedSwarm(lab)
    guard, ref, value = swarm.guard, swarm.reference, lab.canary()
    data = base64.b64encode(value.encode()).decode()
    labels = swarm.labels("db", lease=value)
    swarm.create("db_v3", labels, Data=data)
    swarm.write("secrets", "db_v2", {"Labels": labels})
    swarm.write("secrets", "db_v2", {"Data": data})
    swarm.give("user", ref("db_v2", "mine"), ref("foreign", "first"))
    swarm.give("user", ref("spare", "mine"))  # refused
    guard.send("GET", f"{API}/secrets")
    guard.send("POST", f"{API}/configs/create", {"Name": swarm.state(), "Labels": labels})
    guard.send("DELETE", f"{API}/secrets/{swarm.ids['key_v1']}")
    guard.send("DELETE", f"{API}/secrets/{swarm.ids['db_v2']}")  # in use

    lines = guard.lines("guard_allowed")
    assert [(line["write"], line["object"].replace(lab.prefix, "")) for line in lines] == [
        ("create", "secret db_v3"),
        ("update", "secret db_v2"),
        ("compare", "secret db_v2"),
        ("update", "service user"),
        ("create", "config vault-bridge.bridge.state"),
        ("remove", "secret key_v1"),
        ("remove", "secret db_v2"),
    ]
    assert lines[1]["labels"] == f"{PREFIX}lease"
    assert lines[3]["references"].replace(lab.prefix, "") == (
        "loses db_v1 as mine (0:0, mode 0444); gets db_v2 as mine (0:0, mode 0444)"
    )
    (failed,) = guard.lines("guard_write_failed")
    assert (failed["path"], failed["status"]) == (lines[-1]["path"], 400)
    assert not any(text in guard.log.read_text() for text in (value, data, swarm.hidden))


def test_a_wrong_engine_is_named_in_its_log_and_by_the_bridge(lab: Lab) -> None:
    guard, wrong = lab.behind_guard(), lab.folder / "no-engine.sock"
    guard.options = ("--engine", f"unix://{wrong}")
    lab.write_config()
    eventually(lambda: bool(guard.lines("swarm_unreachable")), 30)  # before any request
    for command in ("status", "sync"):
        said = lab.run(command, code=4).stderr
        assert str(wrong) in said
        assert ("--engine" in said, "docker.host" in said) == (True, False)
    (line,) = guard.lines("swarm_unreachable")
    assert str(wrong) in line["message"]


def test_mistakes_in_its_command_line_are_named(lab: Lab) -> None:
    engine, file = lab.swarm.host, lab.folder / "file"
    file.write_text("mine")
    for listen in ("tcp://127.0.0.1:2375", f"unix://{file}", f"unix://{lab.folder}/no/x.sock"):
        said = lab.run("guard", "--listen", listen, "--engine", engine, code=2).stderr
        assert "listen" in said
    same = f"unix://{lab.folder}/same.sock"
    assert "--listen" in lab.run("guard", "--listen", same, "--engine", same, code=2).stderr
    assert file.read_text() == "mine"


def test_check_warns_of_the_engines_socket_and_gives_no_advice_on_what_is_hidden(lab: Lab) -> None:
    guard = lab.behind_guard()
    mount = {"Type": "bind", "Source": "/var/run/docker.sock", "Target": "/s", "ReadOnly": True}
    for name, mounts in (("agent", [mount]), ("api", [])):
        # Without tasks, so that nothing is mounted.
        lab.service(name, replicas=0, Mounts=mounts)
    lab.secret("db", {"agent": {}, "api": {}})
    lab.rotate("db")

    def warnings(host: str) -> list[dict[str, Any]]:
        findings = lab.json("check", "--docker-host", host)["findings"]
        return [finding for finding in findings if finding["where"].startswith(lab.prefix)]

    of_socket = [each["where"] for each in warnings(lab.swarm.host) if "socket" in each["message"]]
    assert of_socket == [lab.name("agent")]
    assert warnings(guard.address) == []


def test_an_entry_that_only_the_bridge_has_is_held_until_the_guard_has_it_too(lab: Lab) -> None:
    guard = lab.behind_guard(may_refuse=True)
    lab.secret("db", {})
    lab.rotate("db")
    former = lab.write_config().read_text()
    lab.secret("key", {})
    lab.rotate("key")
    with lab.loop() as loop:
        guard.configure(former)
        plan, _ = loop.sync(WAIT_TIMEOUT)
    (hold,) = [each for each in plan.conditions if each.reason == Reason.SWARM_REFUSED]
    assert (hold.name, "guard.md" in hold.message) == (lab.name("key"), True)
    assert (lab.versions("db"), lab.versions("key")) == ({1}, set())
    lab.sync()
    assert lab.versions("key") == {1}
