"""The command line as people and scripts use it: its output and exit codes."""

import json
import os
import re
import signal
import socket
import subprocess

import pytest

from tests.support.lab import Lab
from tests.support.log_lines import log_lines
from tests.support.processes import WAIT_TIMEOUT, eventually
from tests.support.proxy import Cut, Exchange, Phase, pass_through

_EIGHT_ERRORS = """\
instance: default
vault:
  address: "hunter2-address"
  auth: {method: token}
docker: {host: hunter2-host}
poll: {interval: 10}
rollout: {bakee: hunter2-bake}
secrets:
  db:
    kv: {mount: secret, path: hunter2//x, field: password}
    services:
      api: {uid: 1000, mode: 400}
"""


def test_eight_errors_give_eight_messages_without_a_value(lab: Lab) -> None:
    lab.write_config()
    lab.config.write_text(_EIGHT_ERRORS)
    result = subprocess.run(
        lab.command("plan"), capture_output=True, text=True, env=lab.environ(), check=False
    )
    assert result.returncode == 2
    errors = result.stderr.splitlines()
    assert [line.removeprefix(f"{lab.config}:").split(": ")[:2] for line in errors] == [
        ["3", "vault.address"],
        ["4", "vault.auth.token_file"],
        ["5", "docker.host"],
        ["6", "poll.interval"],
        ["7", "rollout.bakee"],
        ["10", "secrets.db.kv.path"],
        ["12", "secrets.db.services.api.mode"],
        ["12", "secrets.db.services.api.uid"],
    ]
    assert "hunter2" not in result.stdout + result.stderr


def test_plan_shows_the_changes_and_writes_nothing(lab: Lab) -> None:
    """The plan includes the rollout after a creation, and internal notes only with `-v`."""
    _, engine = lab.through_proxies()
    lab.service("api", replicas=1, labels={"com.docker.stack.namespace": "shop"})
    lab.secret("db", {"api": {"target": "db"}, "worker": {}})
    lab.rotate("db")
    db, api, worker = lab.name("db"), lab.name("api"), lab.name("worker")
    lines = lab.cli("plan", code=3).splitlines()
    create, roll, held, to_do, blank, count, estimate, unverified = lines
    assert to_do.strip().startswith("To do: deploy the service")
    assert estimate.startswith("That takes about ")
    expected = f"+ {db}_v1 version 1 of {lab.mount}/db, value not checked"
    assert create.split() == expected.split()
    assert roll.split() == ["~", api, "add", f"{db}_v1"]
    assert held.split()[:4] == ["!", worker, f"{db}:", "ServiceMissing:"]
    assert (blank, count) == ("", "Plan: 1 to create, 1 to roll, 1 held.")
    assert unverified.startswith("One value was not checked, since a plan reads no values.")
    more = lab.cli("-v", "plan", code=3)
    assert f"NewVersion: version 1 of {lab.mount}/db is new" in more
    assert "note in the state config" in more
    comment = lab.cli("plan", "--format", "markdown", code=3)
    assert f"| ~ | `{api}` | add {db}_v1 | NewVersion |" in comment
    plan = lab.json("plan", "--exit-code", code=10)
    assert plan["actions"][0]["reason"] == "NewVersion"
    assert [(c["change"], c["stack"], c["now"]) for c in plan["changes"]] == [
        ("create", "", True),
        ("roll", "shop", False),
    ]
    (move,) = plan["changes"][1]["moves"]
    assert move == {"secret": db, "from": "", "to": f"{db}_v1", "asked_by": "file"}
    assert plan["counts"]["unverified"] == 1
    assert engine.writes() == []

    lab.service("worker", replicas=1)
    lab.cli("sync")
    assert lab.cli("plan").strip() == "No changes. 1 secret and 2 services are up to date."
    lab.cli("plan", "--exit-code")


def test_status_as_text_and_as_json(lab: Lab) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    heads, row, service, _, leader = lab.cli("status").splitlines()
    titles = "SECRET VAULT RUNNING STATE REASON TASKS CHANGED AGE"
    assert heads.split() == titles.split()
    assert row.split()[:-2] == [lab.name("db"), "v1", "v1", "Synced", "UpToDate"]
    assert service.split()[:-1] == [lab.name("api"), "v1", "Synced", "UpToDate", "1/1"]
    assert leader == "No bridge is running."
    (secret,) = lab.json("status")["secrets"]
    created = lab.vault.get(f"{lab.mount}/metadata/db")["versions"]["1"]["created_time"]
    assert secret.pop("created") == created[:19] + "Z"
    assert secret.pop("changed") >= secret["services"][0].pop("changed") >= created[:19] + "Z"
    assert secret == {
        "name": lab.name("db"),
        "vault_version": 1,
        "running_version": 1,
        "state": "Synced",
        "reason": "UpToDate",
        "cause": "UpToDate",
        "unchecked": None,
        "message": "",
        "to_do": "",
        "versions": [1],
        "running_name": None,
        "unused_names": [],
        "unused_fields": {},
        "former": [],
        "tested": False,
        "stale_deploy": None,
        "unused": [],
        "failing": [],
        "leases": [],
        "aliases": [],
        "overdue": False,
        "overdue_at": None,
        "services": [
            {
                "name": lab.name("api"),
                "version": 1,
                "state": "Synced",
                "reason": "UpToDate",
                "message": "",
                "version_name": None,
                "tasks_ready": 1,
                "tasks_desired": 1,
                "asked_by": "file",
                "phase": "Idle",
                "failure": None,
            }
        ],
    }


def test_status_of_one_secret_shows_its_details(lab: Lab) -> None:
    """The details are its versions and their users, its rollouts, and who set a mark and why."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.secret("other", {})
    for _ in range(2):
        lab.rotate("db")
        lab.rotate("other")
        lab.sync()
    db, api = lab.name("db"), lab.name("api")
    lab.cli("rollback", db, "--reason", "it locks accounts")
    lab.cli("sync", code=None)
    output = lab.cli("status", db, code=None)
    assert lab.name("other") not in output
    head = output.splitlines()[0]
    assert f"from {lab.mount}/db, version 2 in Vault" in head
    rows = [line.split() for line in output.splitlines()]
    (new,) = [row for row in rows if row[:2] == ["v2", f"{db}_v2"]]
    (old,) = [row for row in rows if row[:2] == ["v1", f"{db}_v1"]]
    created = lab.vault.get(f"{lab.mount}/metadata/db")["versions"]["1"]["created_time"]
    assert old[2] == f"{created[:19]}Z"
    assert (new[-1], old[-1]) == ("-", api)
    assert any(row[:3] == [api, "v1", "1/1"] for row in rows)
    assert "an operator rolled back: it locks accounts" in output
    assert f"v1 on {api}: begun " in output
    details = lab.json("status", db, code=None)["secrets"]
    assert [d["services"] for d in details[0]["version_details"]] == [[], [api]]
    assert "did you mean" in lab.run("status", db + "x", code=2).stderr
    wide = lab.cli("status", "--wide", code=None)
    assert "KEPT" in wide
    assert "v1 v2" in wide


def _cut(_exchange: Exchange, _phase: Phase) -> None:
    raise Cut


def test_status_is_watched_until_it_is_interrupted(lab: Lab) -> None:
    """The watch survives an engine outage, as during the managers' leader election."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    _, engine = lab.through_proxies()
    watch = lab.start("status", "--watch")
    eventually(lambda: "no version" in watch.log.read_text() or "SECRET" in watch.log.read_text())
    engine.hook = _cut
    eventually(lambda: "Error: no usable answer" in watch.log.read_text())
    engine.hook = pass_through
    lab.rotate("db")
    lab.sync()
    eventually(lambda: "UpToDate" in watch.log.read_text())
    assert watch.stop(signal.SIGINT) == 0
    lab.cli("status", "--watch", "--json", code=2)


_CLEAR = "\x1b[2;1H\x1b[J\x1b[H\x1b[2K"
"""Clears a terminal line by line: tmux and others save a screen that is erased at once."""


def test_status_watch_fits_a_small_terminal(lab: Lab) -> None:
    """It scrolls only once, at the start, which preserves the earlier output."""
    rows = 8
    for number in range(10):
        lab.secret(f"db{number}", {})
    with lab.watched("status", "--watch", rows=rows) as (process, screen, _):
        eventually(lambda: screen.text.count("SECRET") == 3)
        process.send_signal(signal.SIGINT)
        assert process.wait(WAIT_TIMEOUT) == 0
    before, *pictures = screen.text.replace("\r\n", "\n").split(_CLEAR)
    assert before == "\n" * (rows - 1)
    for picture in pictures:
        lines = picture.split("\n")[:rows]
        assert "SECRET" in lines[0]
        assert lab.name("db0") in lines[1]
        assert re.fullmatch(r"… \d+ more lines", lines[rows - 2])
        assert lines[rows - 1] == ""  # where the cursor stays
    assert [picture.count("\n") for picture in pictures] == [rows - 1, rows - 1, rows]


def test_json_flag_works_before_or_after_the_command(lab: Lab) -> None:
    """Operators' commands print one document too, with or without `--wait`."""
    lab.secret("db", {})
    lab.rotate("db")
    lab.sync()
    assert json.loads(lab.cli("--json", "status")) == lab.json("status")
    name = lab.name("db")
    confirmation = f"The rolls of {name} are held until `vault-bridge resume {name}`."
    assert lab.json("pause", lab.name("db")) == {"asked": confirmation, "done": False}
    confirmation = f"The rolls of {lab.name('db')} continue."
    assert lab.json("resume", lab.name("db"), "--wait") == {"asked": confirmation, "done": True}


def test_sync_shows_progress_on_a_terminal_and_otherwise_the_log(lab: Lab) -> None:
    """Never both, since each covers the whole rotation."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    piped = lab.run("sync")
    assert piped.stdout.splitlines()[0].startswith("SECRET ")
    events = [line["event"] for line in log_lines(piped.stderr)]
    assert [e for e in events if e != "state"] == [
        *("leads", "mirrored", "rolling", "converged", "good")
    ]

    lab.rotate("db")
    with lab.watched("sync") as (process, screen, out):
        assert process.wait(2 * WAIT_TIMEOUT) == 0
        out.seek(0)
        assert out.read().decode().startswith("SECRET ")
    assert '"event"' not in screen.text
    api, move = lab.name("api"), f"{lab.name('db_v1')} -> v2"
    (done_line,) = [line for line in screen.text.splitlines() if "✓" in line]
    assert (api in done_line, "1/1 new" in done_line, move in done_line) == (True, True, True)

    lab.rotate("db")
    lab.settings(rollout={"bake": "10m"})
    with lab.watched("sync") as (process, screen, _):
        eventually(lambda: bool(re.search(rf"~\S* {api}", screen.text)))  # it has a colour
        process.send_signal(signal.SIGINT)
        assert process.wait(WAIT_TIMEOUT) == 3
    assert f"Interrupted. Swarm completes the update of {api};" in " ".join(screen.text.split())
    assert screen.text.rfind("\x1b[?25h") > screen.text.rfind("\x1b[?25l")  # the cursor is back
    lab.settings(rollout={"bake": "1s"})
    assert lab.json("sync")["finished"] is True


def test_sync_gives_up_after_its_timeout(lab: Lab) -> None:
    lab.settings(rollout={"bake": "10m"})
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    assert "db" in lab.cli("sync", "--timeout", "3", code=3)


def test_check_reports_errors_with_their_remedies(lab: Lab) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}})
    lab.rotate("db")
    lab.cli("check")
    lab.secret("other", {"worker": {}})
    lab.token_file.write_text(lab.vault.make_token("default"))
    findings = {f["where"]: f for f in lab.json("check", code=3)["findings"]}
    db = findings[f"secrets.{lab.name('db')}"]
    assert db["level"] == "error"
    assert f'"{lab.mount}/metadata/db"' in db["message"]
    missing = findings[f"secrets.{lab.name('other')}.services.{lab.name('worker')}"]
    assert f"did you mean {lab.name('api')}?" in missing["message"]


@pytest.mark.parametrize("what", ["vault", "docker"])
def test_unreachable_server_exits_with_4(lab: Lab, what: str) -> None:
    lab.secret("db", {})
    lab.rotate("db")
    if what == "vault":
        lab.vault_address = "http://127.0.0.1:9"
    else:
        lab.docker_host = f"unix://{lab.folder}/nothing.sock"
    for command in ("check", "plan", "status", "sync"):
        lab.cli(command, code=4)


def test_wrong_usage_exits_with_2(lab: Lab) -> None:
    lab.cli("not-a-command", code=2)
    lab.cli("sync", "--timeout", "soon", code=2)


def test_a_full_disk_is_named_without_a_traceback(lab: Lab) -> None:
    with open("/dev/full", "w") as full:  # noqa: PTH123
        command = lab.command("--help")
        result = subprocess.run(
            command, stdout=full, stderr=subprocess.PIPE, check=False, text=True
        )
    assert (result.returncode, result.stderr) == (1, "Error: the disk to write to is full\n")


def test_sighup_reloads_the_configuration(lab: Lab) -> None:
    """An invalid file leaves the former configuration in force, and the bridge running."""
    lab.service("api", replicas=1)
    lab.secret("db", {})
    lab.rotate("db")
    process = lab.start()
    process.wait_for("state", secret=lab.name("db"))
    written = lab.config.read_text()
    lab.config.write_text("secrets: {")
    process.process.send_signal(signal.SIGHUP)
    process.wait_for("configuration_rejected")
    lab.config.write_text(written)
    lab.secret("db", {"api": {"target": "db"}})
    lab.write_config()
    process.process.send_signal(signal.SIGHUP)
    process.wait_for("good", secret=lab.name("db"))
    assert list(lab.swarm.references(lab.name("api"))) == ["db"]
    assert process.stop(signal.SIGINT) == 0


def test_sigterm_right_after_sighup_stops_the_bridge(lab: Lab) -> None:
    lab.secret("db", {})
    lab.rotate("db")
    process = lab.start()
    process.wait_for("state", secret=lab.name("db"))
    process.process.send_signal(signal.SIGHUP)
    assert process.stop() == 0


def test_rotation_is_logged_under_one_rotation_id(lab: Lab) -> None:
    """Each JSON line has secret, versions, service and reason, and no value.

    ``Lab.close`` validates each against ``config/log-line.schema.json``.
    """
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    process = lab.start()
    process.wait_for("started")
    lab.rotate("db")
    process.wait_for("good", secret=lab.name("db"))
    eventually(lambda: bool(process.lines("state")[1:]))
    lab.vault.write(lab.mount, "db", other="field")
    process.wait_for("refused", secret=lab.name("db"), version=3)
    lab.vault.call("DELETE", f"{lab.mount}/data/db")
    process.wait_for("held", reason="VersionDeleted")
    assert process.stop() == 0
    assert len(process.lines("held")) == 1  # a refused version is not also logged as held
    (mirrored,), (rolling,) = process.lines("mirrored"), process.lines("rolling")
    assert mirrored["docker_secret"] == lab.name("db_v2")
    assert mirrored["version"] == 2
    assert {
        "service": lab.name("api"),
        "secret": lab.name("db"),
        "docker_secret": lab.name("db_v2"),
        "former": 1,
        "version": 2,
        "reason": "NewVersion",
    }.items() <= rolling.items()
    rotation = mirrored["rotation"]
    assert rotation.startswith(f"{lab.name('db')}@2-")
    events = [line["event"] for line in process.lines() if line.get("rotation") == rotation]
    steps = [event for event in events if event != "state"]
    assert steps[:4] == ["mirrored", "rolling", "converged", "good"]
    owners = {(line["instance"], line["bridge"]) for line in process.lines()}
    assert owners == {(lab.name("bridge"), socket.gethostname())}


def test_a_stop_while_the_configuration_is_read_is_no_failure(lab: Lab) -> None:
    """This happens when a service is stopped right after its start."""
    lab.write_config()
    lab.config.unlink()
    os.mkfifo(lab.config)
    process = subprocess.Popen(lab.command("run"), env=lab.environ(), stderr=subprocess.PIPE)
    with lab.config.open("w"):  # the bridge is reading now
        process.send_signal(signal.SIGTERM)
    # Python handles a signal that comes just before `read` only after it, so the read must end,
    # as that of a file does. A bridge that missed the signal then refuses the empty configuration.
    _, stderr = process.communicate(timeout=WAIT_TIMEOUT)
    assert (process.returncode, stderr) == (0, b"")
