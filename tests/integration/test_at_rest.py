"""An installation at rest: its requests, the guard's log, and commands between two polls."""

import re
import signal
import time
from collections import Counter
from contextlib import closing

import pytest

from bridge.leader.lease import LeaderLease
from bridge.model.configuration.settings import DockerSettings
from bridge.model.stored.requests import REQUEST_PREFIX, OperatorRequest, RequestCommand
from bridge.model.text.times import timestamp
from bridge.servers.label_writes import update_state_config_if_exists
from bridge.servers.swarm import Swarm
from tests.support.audit_log import AuditedVault
from tests.support.database import Database
from tests.support.granted import grant
from tests.support.lab import Lab
from tests.support.processes import eventually


def test_wait_names_the_next_read_and_a_request_does_not_wait_for_it(lab):
    lab.secret("db", {})
    lab.rotate("db")
    lab.settings(poll={"at_rest": "1000d"})
    grant(lab, status={"mount": lab.mount})
    lab.start().wait_for("mirrored")
    wait = ("wait", f"{lab.mount}/db")
    login = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
    lab.run(*wait, **login)

    lab.rotate("db")
    said = lab.cli(*wait, "--timeout", "2s", code=4, **login)
    assert "has not seen v2 yet; it reads the path every 1000d, next by 20" in said
    assert lab.versions("db") == {1}

    # Only the request itself: a command on another manager cannot prompt this bridge.
    request = OperatorRequest(do=RequestCommand.RETRY, at=timestamp(time.time()))
    with closing(Swarm(DockerSettings(lab.swarm.host))) as swarm:
        update_state_config_if_exists(
            swarm, lab.name("bridge"), {REQUEST_PREFIX + lab.name("db"): request.write()}, {}
        )
    eventually(lambda: 2 in lab.versions("db"))


def test_a_revoked_lease_is_replaced_while_its_role_rests(lab, database):
    database.role("app", default_ttl="1h", max_ttl="2h")
    lab.leased("db", {}, {"mount": database.mount, "role": "app"})
    lab.settings(poll={"at_rest": "1000d"})
    grant(lab, status={"mount": lab.mount})
    bridge = lab.start()
    eventually(lambda: 1 in lab.versions("db"))

    database.revoke(*database.leases("app"))
    eventually(lambda: 2 in lab.versions("db"))
    assert bridge.stop() == 0


def test_the_guard_logs_changes_of_leader_and_counts_renewals(lab):
    guard = lab.behind_guard()
    lab.write_config()
    with closing(Swarm(DockerSettings(guard.address))) as swarm:
        for renewals in (3, 2):
            lease = LeaderLease(swarm, instance=lab.name("bridge"))
            assert lease.take_or_renew_if_due()
            assert all(lease.renew() for _ in range(renewals))
            if renewals == 3:
                lease.release()
    guard.processes[0].send_signal(signal.SIGTERM)
    assert guard.processes[0].wait(30) == 0
    lines = guard.lines("guard_allowed")
    assert [(line.get("count"), "leader" in line) for line in lines] == [
        *((None, True), (3, True), (None, False)),
        *((None, True), (2, True)),
    ]


def test_the_guard_survives_being_suspended(lab):
    guard = lab.behind_guard()
    lab.write_config()
    (process,) = guard.processes
    for number in (signal.SIGSTOP, signal.SIGCONT) * 2:
        time.sleep(0.5)  # longer than any of its waits
        process.send_signal(number)
    process.send_signal(signal.SIGHUP)
    eventually(lambda: bool(guard.lines("configuration_reloaded", "stopped")))
    assert not guard.lines("stopped")
    assert process.poll() is None


def _configure_every_part(lab, database):
    for number in range(10):
        lab.secret(f"s{number}", {}, kv={"path": f"s{number}/db"})
        lab.rotate(f"s{number}/db")
    database.role("app")
    lab.leased("dynamic", {}, {"mount": database.mount, "role": "app"})
    for name, roles in (("single", ["a"]), ("pair", ["b", "c"])):
        for role in roles:
            database.static_role(role)
        lab.leased(name, {}, {"mount": database.mount, "roles": roles})
    lab.vault.put("sys/mounts/pki", type="pki", config={"max_lease_ttl": "8760h"})
    lab.vault.put("pki/root/generate/internal", common_name="root", key_type="ec", ttl="8760h")
    lab.vault.put("pki/roles/web", key_type="ec", max_ttl="720h", allow_any_name=True)
    lab.issued("tls", {}, pki={"mount": "pki", "role": "web", "common_name": "web"}, format="json")
    lab.settings(poll={"at_rest": "30s", "trigger": {"mount": lab.mount, "path": "trigger"}})
    grant(lab, status={"mount": lab.mount}, requests={"mount": lab.mount})


_PART_BY_PATH = {
    "bridge-status": "`vault.status`",
    "bridge-requests": "`vault.requests`",
    "/trigger": "`poll.trigger`",
    "/metadata/": "KV paths",
    "static-roles/a": "single static roles",
    "static-roles/[bc]": "pairs of static roles",
    "lookup|pki/cert/": "leases and certificates",
    "": "roles",
}


def _part_of(path, issuer_serial):
    if issuer_serial in path:
        return "roles"
    return next(part for pattern, part in _PART_BY_PATH.items() if re.search(pattern, path))


@pytest.mark.acceptance
def test_each_part_of_the_estimate_is_what_vault_counts(tmp_path, running_swarm, postgres):
    seconds = 180
    with closing(AuditedVault(tmp_path / "vault")) as vault:
        vault.start()
        with (
            closing(Lab(tmp_path, running_swarm, vault)) as lab,
            closing(Database(vault, postgres, lab.prefix)) as database,
        ):
            _configure_every_part(lab, database)
            (issuer_serial,) = vault.call("LIST", "pki/certs")["data"]["keys"]
            said = lab.cli("check", "--json", code=None)
            lab.sync()
            bridge = lab.start()
            time.sleep(30 + seconds)
            until = time.time()
            assert bridge.stop() == 0
            paths = [entry["request"]["path"] for entry in vault.requests(until - seconds, until)]
    counted = Counter(_part_of(path, issuer_serial) for path in paths)
    (parts,) = re.findall(r"of audit log a day \(([^)]+)\)", said)
    estimated = {
        part: int(daily.replace(",", "")) * seconds / 86400
        for daily, part in re.findall(r"(\d[\d,]*) for ([^,]+)", parts)
    }
    assert counted == pytest.approx(estimated, rel=0.15, abs=2), Counter(paths)
