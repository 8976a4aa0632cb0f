"""Dual validity: the old and the new credential are valid together while services roll."""

import itertools
import signal
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial

import pytest

from bridge.config import load
from bridge.model.wait_until import WaitUntil
from bridge.operate.follow import RequestTimedOut, wait_for_request
from bridge.servers.swarm import Swarm
from tests.integration.windows import closed_window
from tests.support.inbox import WebInbox
from tests.support.lab import OWN_PID_NAMESPACE, BridgeProcess, Lab
from tests.support.leases import ROTATE_ON_PATH, LeasedDatabase
from tests.support.processes import eventually
from tests.support.proxy import Cut, Exchange, Phase, Proxy, pass_through

Make = Callable[..., LeasedDatabase]


@pytest.fixture
def make(leased_database: Make) -> Make:
    return leased_database


def _is_newest(leased: LeasedDatabase, version: int) -> bool:
    return leased.newest() == version


@pytest.mark.parametrize(
    ("rotations", "least", "pause", "replicas"),
    [
        (1, 50, 0.25, 2),
        pytest.param(
            *(20, 10_000, 0.02, 3), marks=[pytest.mark.acceptance, pytest.mark.timeout(1800)]
        ),
    ],
)
def test_no_login_is_refused_and_the_former_user_is_dropped(
    lab: Lab, make: Make, rotations: int, least: int, pause: float, replicas: int
) -> None:
    """Rotations are requested in Vault alone; both users exist while the service rolls."""
    leased = make(lease={"grace": "6s"})  # the test must get to see both
    leased.issue_first_generation()
    load = leased.load(replicas=replicas, pause=pause)
    lab.start()
    leased.settle_on(1)
    for rotation in range(1, rotations + 1):
        former = leased.credential()
        leased.ask()
        eventually(partial(_is_newest, leased, rotation + 1))
        eventually(lambda: len(load.users_seen() & leased.users()) > 1)
        assert leased.can_login(former)  # both are valid
        leased.settle_on(rotation + 1)
        assert former[0] not in leased.users()
        assert not leased.can_login(former)
        load.wait_for(least * rotation // rotations, 600.0)
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert totals.ok >= least
    assert len(load.users_seen()) == rotations + 1


def test_sync_warns_that_its_credential_expires_unless_a_bridge_runs(lab: Lab, make: Make) -> None:
    """`status` warns too, but not for a secret without a lease."""
    warning = "Nobody renews the leases"
    make(services=(), default_ttl="10m")
    lab.secret("plain", {})
    assert warning in lab.cli("sync", code=None)
    assert warning in lab.cli("status", lab.name("db"))
    assert warning not in lab.cli("status", lab.name("plain"), code=None)
    lab.start().wait_for("leads")
    assert warning not in lab.cli("sync", code=None)


# --- I10 -----------------------------------------------------------------------------------------

CALLS = 18
"""The mutating calls of a rotation, except for the login and the leader's lease."""

_VAULT = ("/creds/", "/auth/token/create/", "/renew-accessor", "/revoke-accessor", "/leases/renew")


def _is_mutating(exchange: Exchange) -> bool:
    if exchange.path.startswith("/v1.") or "/v1." in exchange.path:
        engine = exchange.path.partition("/configs/")
        return exchange.writes and not engine[1]
    return any(path in exchange.path for path in _VAULT)


class _Crash:
    """Kills a bridge at one of its rotation's calls, or drops that call's answer."""

    def __init__(self, proxies: tuple[Proxy, Proxy], number: int, mode: str) -> None:
        self.calls: list[str] = []
        self.process: BridgeProcess | None = None
        self._number = number
        self._mode = mode
        for proxy in proxies:
            proxy.hook = self._hook

    def _hook(self, exchange: Exchange, phase: Phase) -> None:
        if not _is_mutating(exchange):
            return
        if phase == Phase.BEFORE:
            self.calls.append(f"{exchange.method} {exchange.path}")
        is_due = len(self.calls) == self._number
        if not is_due or phase != (Phase.BEFORE if self._mode == "before" else Phase.AFTER):
            return
        self._number = 0
        if self._mode != "lost":
            eventually(lambda: self.process is not None)  # the call may precede the assignment
            assert self.process
            self.process.kill()
        raise Cut


_MODES = ("before", "after", "lost")
_EVERY_CALL = tuple(range(1, CALLS + 1))
_LONG = [pytest.mark.acceptance, pytest.mark.timeout(1800)]


@pytest.mark.parametrize(
    ("modes", "numbers"),
    [
        pytest.param(("after",), (3,), id="sample"),
        *(pytest.param((mode,), _EVERY_CALL, id=mode, marks=_LONG) for mode in _MODES),
    ],
)
def test_a_crash_at_any_call_costs_no_login(
    lab: Lab, make: Make, modes: tuple[str, ...], numbers: tuple[int, ...]
) -> None:
    """After a kill before or after a call, or a lost answer, one user and its lease remain."""
    proxies = lab.through_proxies()
    # A long TTL prevents renewals, which would change the sequence of calls.
    leased = make(default_ttl="10m", provisional_ttl="10s" if len(numbers) < CALLS else "30s")
    leased.issue_first_generation()
    long = len(numbers) == CALLS
    load = leased.load(replicas=2 if long else 1, pause=0.05 if long else 0.25)
    lab.sync()
    crashed_at: list[str] = []
    for mode, number in itertools.product(modes, numbers):
        before = leased.newest()
        leased.ask()
        crash = _Crash(proxies, number, mode)
        crash.process = lab.start("sync")
        assert crash.process.wait() == (0 if mode == "lost" else -9)
        crashed_at.append(crash.calls[number - 1])
        leased.note_canaries()
        for proxy in proxies:
            proxy.hook = pass_through
        lab.cli("sync")
        assert leased.newest() == before + 1
        leased.settle_on(before + 1)
        eventually(lambda: leased.users() == {leased.credential()[0]})
        assert leased.database.leases("app") == [leased.lease(leased.newest())]
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    if len(numbers) == CALLS:
        assert any("creds" in call for call in crashed_at)
        assert any("services" in call for call in crashed_at)
        assert any("revoke-accessor" in call for call in crashed_at)


# --- Failures ------------------------------------------------------------------------------------


def test_failed_generation_is_revoked_and_the_former_one_stays_valid(lab: Lab, make: Make) -> None:
    """New users may not log in: the service is rolled back, and a later generation is good.

    Whether Swarm's own rollback or the bridge's comes first is a race that either may win.
    """
    leased = make(default_ttl="12s", rollout={"timeout": "12s"})
    bridge = leased.start()
    load = leased.load(replicas=1, order="stop-first")
    leased.settle_on(1)
    former, since = leased.credential(), time.monotonic()
    leased.database.role("app", default_ttl="12s", login=False)
    leased.ask()
    eventually(partial(_is_newest, leased, 2))
    leased.database.role("app", default_ttl="12s")  # before a third one is issued
    failed = leased.lease(2)
    bridge.wait_for("set_aside")
    eventually(lambda: leased.refers_to() != 2)
    eventually(lambda: failed not in leased.database.leases("app"))
    assert leased.users() >= {former[0]}
    eventually(lambda: time.monotonic() > since + 13 or not leased.can_login(former))
    assert leased.can_login(former)  # beyond its first 12 s
    leased.settle_on(3)
    assert leased.users() == {leased.credential()[0]}
    refused = {login.user for login in load.refusals() + load.others()}
    assert former[0] not in refused
    assert leased.credential()[0] not in refused


@pytest.mark.acceptance
def test_sync_waits_for_vault_to_retry_a_revocation(lab: Lab, make: Make) -> None:
    """If the database fails, Vault retries after 14 to 30 s, and again after 50 s."""
    leased = make(default_ttl="10m")
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    lab.sync()
    leased.database.role("app", default_ttl="10m", failures=2)
    leased.ask()
    lab.cli("sync")
    assert leased.is_settled_on(2)
    assert leased.database.tries() == 3
    assert leased.users() == {leased.credential()[0]}


def test_repeated_losses_of_a_lease_only_delay_its_replacement(lab: Lab, make: Make) -> None:
    leased = make()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    bridge = lab.start()
    leased.settle_on(1)
    for version in (1, 2):
        leased.database.revoke(leased.lease(version))
        leased.settle_on(version + 1)
        assert leased.can_login(leased.credential())
    issued = bridge.lines("minted")
    assert [line["reason"] for line in issued] == ["LeaseVanished", "LeaseVanished"]
    leased.database.revoke(leased.lease(3))
    bridge.wait_for("held", reason="LeaseUnstable")
    assert leased.newest() == 3
    leased.ask()  # a request does not wait for the pause
    leased.settle_on(4)
    assert leased.can_login(leased.credential())


@pytest.mark.acceptance
def test_rotation_before_max_ttl_overrides_a_closed_window(lab: Lab, make: Make) -> None:
    """The role's max_ttl is short and the window is closed, so the rollout is forced."""
    leased = make(
        default_ttl="15s",
        max_ttl="90s",
        rollout={"timeout": "20s", "windows": [{"allow": closed_window()}]},
    )
    leased.issue_first_generation()
    bridge = lab.start()
    load = leased.load(replicas=2)
    for version in (2, 3):
        eventually(partial(_is_newest, leased, version))
        leased.settle_on(version)
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert {line["reason"] for line in bridge.lines("minted")} == {"ForcedByExpiry"}
    assert {line["reason"] for line in bridge.lines("forced")} == {"ForcedByExpiry"}


def test_operator_rotations_finish_and_a_retired_credential_is_no_rollback_target(
    lab: Lab, make: Make
) -> None:
    """Covers `rotate`, `--now` and `--revoke-first`, and rollbacks to retired credentials."""
    leased = make(lease={"grace": "1h"})
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    bridge = lab.start()
    name = lab.name("db")
    eventually(lambda: "good" in leased.labels()[1])
    former = leased.credential()
    assert lab.status()["db"]["leases"][0]["user"] == former[0]
    bridge.signal(signal.SIGSTOP)  # or it may finish before the command's first read
    command = lab.start("rotate", name, "--now", "--wait=ended")
    eventually(lambda: "Waiting for " in command.log.read_text())
    bridge.signal(signal.SIGCONT)
    assert command.wait() == 0
    output = command.log.read_text()
    assert lab.swarm.references(lab.name("api"))["db"] == lab.name("db_v2")
    assert leased.is_settled_on(2)  # without the hour's grace
    assert not leased.can_login(former)
    waited = [line for line in output.splitlines() if line.startswith("Waiting for ")]
    assert waited[0] == "Waiting for the bridge to carry out `rotate`."
    assert f"Waiting for services: {lab.name('api')}." in waited
    assert "The former credential is no longer valid." in output
    output = lab.run("rollback", name, "--to", "1", code=3).stderr
    assert "CredentialEnded" in output
    assert "rotate" in output
    former = leased.credential()
    lab.cli("rotate", name, "--revoke-first", "--reason", "it leaked")
    eventually(lambda: not leased.can_login(former))
    spec = lab.swarm.references(lab.name("api"))["db"]
    assert spec in {lab.name("db_v2"), lab.name("db_v3")}
    leased.settle_on(3)
    assert lab.cli("rotate", "--wait", name).endswith("\nDone.\n")  # its health check logs in
    eventually(lambda: "retiring" in leased.labels().get(3, {}))
    configuration = load(str(lab.config), {})
    with (
        closing(Swarm(configuration.settings.docker)) as swarm,
        pytest.raises(RequestTimedOut, match="the revocation of the former credential"),
    ):
        wait_for_request(swarm, configuration.desired, name, 2.0, until=WaitUntil.ENDED)
    old = next(lease for lease in lab.status()["db"]["leases"] if lease["version"] == 3)
    assert old["next"] == "its credential expires"
    assert "as planned" in lab.cli("status", name)
    assert lab.run("rollback", name, "--to", "3", code=3).stderr


def test_unconfigured_secret_is_renewed_until_it_is_forgotten(lab: Lab, make: Make) -> None:
    leased = make(default_ttl="20s")
    leased.issue_first_generation()
    lab.remove_from_config("db")
    bridge = lab.start()
    leased.load(replicas=1, pause=1.0)
    credential = leased.credential()
    eventually(lambda: len(bridge.lines("lease_renewed")) >= 2)
    assert leased.can_login(credential)
    lab.cli("forget", lab.name("db"))
    lab.swarm.remove_service(lab.name("api"))
    eventually(lambda: not lab.versions("db"))
    assert leased.users() == set()


@pytest.mark.acceptance
def test_without_a_token_role_each_credential_has_its_own_login(lab: Lab, make: Make) -> None:
    """The login's period is renewed along with the lease."""
    leased = make(custody=False, default_ttl="8s", period="8s")
    leased.issue_first_generation()
    bridge = lab.start()
    load = leased.load(replicas=1)
    leased.settle_on(1)
    leased.ask()
    leased.settle_on(2)
    bridge.wait_for("custody_renewed")
    eventually(lambda: len(bridge.lines("custody_renewed")) >= 3)
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert leased.users() == {leased.credential()[0]}


# --- Outages -------------------------------------------------------------------------------------


@pytest.mark.parametrize("how", ["sealed", pytest.param("restarted", marks=pytest.mark.acceptance)])
def test_vault_outage_of_half_a_lease_during_a_rollout_costs_no_login(
    lab: Lab, make: Make, inbox: WebInbox, how: str
) -> None:
    lab.notify(f"json://{inbox.address}/hook", events=["held", "recovered", "rotated"])
    leased = make(default_ttl="60s")
    leased.issue_first_generation()
    bridge = lab.start()
    load = leased.load(replicas=1 if how == "sealed" else 2)
    leased.settle_on(1)
    leased.ask()
    bridge.wait_for("rolling")
    if how == "sealed":
        lab.vault.seal()
    else:
        lab.vault.stop()
    stopped_at = time.monotonic()
    bridge.wait_for("held", reason="VaultUnreachable")
    first = f"No lease is renewed meanwhile: the first, of {lab.name('db')}, expires in "
    assert first in lab.cli("status", code=None)
    eventually(lambda: time.monotonic() > stopped_at + 31)
    if how == "sealed":
        lab.vault.unseal()
    else:
        lab.vault.start()
    leased.settle_on(2)
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert leased.users() == {leased.credential()[0]}
    eventually(lambda: len(inbox.got) == 3)
    name, bridge_name = lab.name("db"), f"[vault-bridge {lab.name('bridge')}]"
    assert sorted(inbox.titles) == [
        f"Held: {name} (VaultUnreachable) {bridge_name}",
        f"Recovered: {name} (VaultUnreachable) {bridge_name}",
        f"Rotated: {name} {bridge_name}",
    ]
    assert first.removesuffix("expires in ") in repr(inbox.got)
    leased.note_canaries()
    assert not [canary for canary in lab.canaries if canary in repr(inbox.got)]


def test_postgresql_outage_costs_no_login_outside_the_outage(lab: Lab, make: Make) -> None:
    """Nothing is refused, and the delayed issue and revocation happen afterwards."""
    leased = make(default_ttl="20s")
    leased.issue_first_generation()
    bridge = lab.start()
    load = leased.load(replicas=1)
    leased.settle_on(1)
    leased.postgres.stop()
    stopped_at = time.time()
    leased.ask()
    bridge.wait_for("failed")
    eventually(lambda: "connection refused" in lab.status(code=None)["db"]["message"])
    eventually(lambda: time.time() > stopped_at + 10)
    leased.postgres.start()
    restarted_at = time.time()
    leased.settle_on(2)
    assert load.refusals() == []
    assert [
        login for login in load.others() if not stopped_at - 1 < login.time < restarted_at + 1
    ] == []
    assert leased.users() == {leased.credential()[0]}


@pytest.mark.acceptance
def test_leader_killed_while_issuing_leaves_one_generation(lab: Lab, make: Make) -> None:
    """Its user expires with the provisional custody, and the other bridge issues another."""
    vault, _ = lab.through_proxies()
    leased = make(default_ttl="10m", provisional_ttl="8s")
    leased.issue_first_generation()
    load = leased.load(replicas=2)
    leader = lab.start(within=OWN_PID_NAMESPACE)
    leased.settle_on(1)
    other = lab.start(within=OWN_PID_NAMESPACE)
    other.wait_for("stands_by")

    def kill(exchange: Exchange, phase: Phase) -> None:
        if "/creds/" in exchange.path and phase == Phase.AFTER:
            leader.signal(signal.SIGKILL)
            raise Cut

    vault.hook = kill
    leased.ask()
    assert leader.wait() != 0
    vault.hook = pass_through
    assert len(leased.users()) == 2
    other.wait_for("leads")
    leased.settle_on(2)
    eventually(lambda: leased.users() == {leased.credential()[0]})
    assert leased.newest() == 2
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()


# --- Other cases ---------------------------------------------------------------------------------


def test_two_credentials_of_one_service_that_are_due_together_are_one_roll(
    lab: Lab, make: Make
) -> None:
    _, engine = lab.through_proxies()
    leased = make()
    rules = {"grace": "1s", "rotate_on": {"mount": lab.mount, "path": ROTATE_ON_PATH}}
    role = {"mount": leased.database.mount, "role": "app"}
    lab.leased("more", {"api": {"target": "more"}}, role, lease=rules)
    leased.issue_first_generation()
    lab.service(
        "api", secrets=[(lab.name("db_v1"), "db"), (lab.name("more_v1"), "more")], replicas=1
    )
    eventually(lambda: bool(lab.swarm.tasks(lab.name("api"))))
    lab.sync()
    assert "good" in leased.labels()[1]
    before = lab.updates(engine, "api")
    leased.ask()
    plan = lab.sync()
    held = lab.swarm.references(lab.name("api"))
    wanted = {"db": lab.name("db_v2"), "more": lab.name("more_v2")}
    assert held == wanted, (plan.holds, plan.conditions)
    assert lab.updates(engine, "api") == before + 1
    assert len(leased.users()) == 2


def test_check_reports_settings_that_endanger_leases(lab: Lab, make: Make) -> None:
    leased = make(default_ttl="10m")
    output = lab.cli("check", code=3)
    assert "`default_ttl` to 24m or more" in " ".join(output.split())
    leased.database.role("app", default_ttl="1h", max_ttl="48h")
    lab.service("api", replicas=1)
    lab.cli("check")
    vault = lab.vault
    policy = lab.json("policy")["policies"]["swarm-bridge"]
    without = "\n".join(line for line in policy.splitlines() if "sys/leases/renew" not in line)
    vault.policy(lab.name("swarm-bridge"), without)
    output = lab.cli("check", code=3)
    assert 'path "sys/leases/renew" { capabilities = ["update"] }' in " ".join(output.split())
    vault.policy(lab.name("swarm-bridge"), policy)
    role = f"auth/token/roles/{leased.token_role}"
    vault.put(role, orphan=False, token_type="default-batch")
    output = " ".join(lab.cli("check", code=3).split())
    assert "its tokens are not orphans" in output
    assert "its tokens need not be service tokens" in output
    vault.call("DELETE", role)
    output = " ".join(lab.cli("check", code=3).split())
    assert f"there is no such token role: `vault write {role} allowed_policies=" in output
    vault.put(f"auth/{leased.mount}/role/bridge", token_type="batch")
    assert "batch token" in " ".join(lab.cli("check", code=3).split())


def test_status_reports_why_no_credential_can_be_issued(lab: Lab, make: Make) -> None:
    leased = make(services=())
    leased.issue_first_generation()
    lab.vault.call("DELETE", f"auth/token/roles/{leased.token_role}")
    leased.ask()
    bridge = lab.start()
    bridge.wait_for("failed")
    eventually(lambda: lab.status(code=None)["db"]["reason"] == "CustodyRefused")
