"""The steps of the model for leased credentials: faults, operators and changes of the servers."""

import contextlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, cast

from bridge.errors import AnswerLost, OutOfSequence, SwarmRefused, VaultUnreachable
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    KvLease,
    LeaseRules,
    Mapping,
    Retain,
    Waves,
)
from bridge.model.configuration.probe import Probe
from bridge.model.cycle.plan import Plan
from bridge.model.stored.leased import custody_token_metadata
from bridge.model.stored.secret_version import SecretVersion
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import NoSuchSecret, Operator
from bridge.servers.swarm import Swarm
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from bridge.sources.static.source import StaticRoles
from tests.model.harness.bench import FAILING, HOLDS_DRIFT, LATE_ANSWERS, SETTLE
from tests.model.harness.runs import EITHER, step, tuples
from tests.model.judges.promises import Promises
from tests.support.fakes import LATE, POISON, Crash, Failing, Json
from tests.support.fakes.leases import Lease
from tests.support.rollout_rules import serial_rollout

LEASED = {"db": ("a", "b"), "mq": ("b",)}
SERVICES = {"a": ("db", "key"), "b": ("db", "mq")}
PAIR = ("db_a", "db_b")
GRACE = 3.0
OVERLAP_MAX = 40.0
TIMEOUT = 20.0
PROVISIONAL = 20.0
"""The fake's ``provisional_ttl``."""

ONE_ROLL = 10
"""Seconds from a new generation to the last task that gets it."""

RECOVERY = 2 * TIMEOUT + ONE_ROLL
"""Seconds without faults within which a service leaves an invalid credential.

A running rollout times out, one backoff passes, and the next generation is rolled out.
"""

LOOKUPS = ("sys/leases/lookup", "auth/token/lookup-accessor")
RENEWALS = ("sys/leases/renew", "auth/token/renew-accessor")
REVOCATIONS = ("sys/leases/revoke", "auth/token/revoke-accessor")
LEASE_RIGHTS = (*LOOKUPS, *RENEWALS, *REVOCATIONS)

NAMES = list(LEASED)
WRITES = range(5)


class LeasedMachine(Promises):
    """Two leased secrets, a KV secret and two services, with the steps that can happen to them.

    ``mq`` is a dynamic role. ``db`` is one too, or a static pair, or a lease that a pipeline
    writes to KV.

    Attributes:
        good_cycles: The times of the cycles that ran in a second without an outage or a fault.
        trouble_at: The time of each secret's and service's latest own problem, by name.
        requested: The secrets for which a new generation was requested.
        revoked: The secrets whose credentials people revoked, once for each time.
        removed: The entries that the configuration lacks, each with the time of its return.
        denied: The API paths that the policy lacks, each with the time of its return.
        crashes: Whether tasks exit when their credential is invalid.
    """

    def __init__(self) -> None:
        super().__init__()
        self.leases = self.vault.leases
        self.ids: dict[str, str] = {}
        self.good_cycles: list[float] = []
        self._last_fault_at = 0.0
        self.trouble_at: dict[str, float] = {}
        self.requested: set[str] = set()
        self.revoked: list[str] = []
        self.removed: dict[str, tuple[DesiredSecret, float]] = {}
        self.denied: dict[str, float] = {}
        self.kind = "dynamic"
        self.crashes = False

    @step(
        actions=tuples(["rollback", "pause"], 2),
        replicas=tuples(range(1, 4), 2),
        in_flight=range(1, 3),
        everybody=EITHER,
        lags=EITHER,
        default=[20.0, 60.0],
        longest=[120.0, 200.0, 1e5, 1e5],
        every=[None, None, 90.0],
        verified=EITHER,
        kind=["dynamic", "dynamic", "static", "pipeline"],
        crashes=EITHER,
        settle=SETTLE,
        holds_drift=HOLDS_DRIFT,
        waves=[(), (), (("a",),), (("b",),)],
        max_services=[None, None, 1],
        failing=FAILING,
    )
    def begin(
        self,
        actions: Sequence[str],
        replicas: Sequence[int],
        in_flight: int,
        everybody: bool,
        lags: bool,
        default: float,
        longest: float,
        every: float | None,
        verified: bool,
        kind: str = "dynamic",
        crashes: bool = False,
        settle: float = 0.0,
        holds_drift: bool = False,
        waves: Waves = (),
        max_services: int | None = None,
        failing: str = Failing.CRASH,
    ) -> None:
        self.swarm.fail_by(Failing(failing))
        self.kind, self.crashes = kind, crashes
        self.swarm.lags = lags
        for name, action, count in zip(SERVICES, actions, replicas, strict=True):
            self.ids[name] = self.swarm.deploy(name, count, action)
        rules = LeaseRules(1 / 3, every, KvPath("", "kv", "go"), GRACE, OVERLAP_MAX)
        content = Content(format=Format.RAW, field="password")
        db, mq = (
            DesiredSecret(
                name=name,
                source=DatabaseRole("", "db", name),
                content=content,
                services=tuple(Mapping(service, (FileFields(name),)) for service in services),
                lease=rules,
            )
            for name, services in LEASED.items()
        )
        plain = DesiredSecret(
            name="key",
            source=KvPath("", "kv", "key"),
            content=content,
            services=(Mapping("a", (FileFields("key"),)),),
        )
        self.desired = Desired(
            instance="default",
            secrets=(_with_source_kind(db, kind), mq, plain),
            rollout=serial_rollout(
                max_in_flight=in_flight, bake=2.0, timeout=TIMEOUT, rolls_back_all=everybody
            ),
            retain=Retain(1, 0.0),
            verify=(Probe(services="*"),) if verified else (),
        )
        for name in LEASED:
            self.leases.set_role(name, default, longest)
        self.vault.write("go", "1")
        self.vault.write("key", "plain")
        for role in PAIR if kind == "static" else ():
            self.vault.statics.set_role(role, longest)
        if kind == "pipeline":
            self.rotate("db", "", "")
        self.time_passes(12)
        self.configure_rollout(holds_drift=holds_drift, waves=waves)
        if settle:
            self.configure_rollout(settle=settle, settle_max=2 * settle)
        if max_services:
            self.desired = replace(self.desired, max_services=max_services)

    def credential(self, version: SecretVersion) -> Lease:
        """Return Vault's record of the credential in a Docker secret."""
        assert version.leased
        if version.leased.lease:
            return self.leases.history[version.leased.lease]
        return self.vault.statics.history[version.identity.created]

    def is_valid(self, version: SecretVersion) -> bool:
        """Return whether the database accepts the credential in a Docker secret."""
        self.vault.statics.settle()
        life = self.credential(version)
        return self.leases.valid(life.username) if life.username else not life.over

    def has_ended(self, version):
        return bool(version and version.leased) and not self.is_valid(version)

    def is_issued_by_us(self, name: str) -> bool:
        """Return whether the bridge can replace a secret's credential."""
        return (name, self.kind) != ("db", "pipeline")

    # --- the bridge ------------------------------------------------------------------------------

    def troubled(self, *names: str) -> None:
        """Record that secrets or services have a problem now."""
        self.trouble_at |= dict.fromkeys(names, self.clock())

    def cycle(self) -> Plan:
        plan = super().cycle()
        if self.leases.away or self.leases.database_away or self.cannot_keep_leases():
            self._last_fault_at = self.clock()
        if self._last_fault_at != self.clock():
            self.good_cycles.append(self.clock())
        return plan

    def trouble_in(self, after: int, done: bool, error: BaseException) -> None:
        """Inject an error into a write, whether it goes to Vault or to the swarm."""
        self._last_fault_at = self.clock()
        hook = self.failing(after, done, error)

        def in_vault(what: str, is_done: bool) -> None:
            try:
                hook(what, is_done)
            except AnswerLost, OutOfSequence:
                raise VaultUnreachable("no answer") from None

        self.swarm.trouble, self.leases.trouble = hook, in_vault

    def no_trouble(self) -> None:
        super().no_trouble()
        self.leases.trouble = lambda _what, _done: None

    @step(times=range(1, 9))
    def time_passes(self, times: int) -> None:
        for _ in range(times):
            self.tick()
            self.cycle()

    @step(times=[20, 35, 50, 90])
    def a_long_time_passes(self, times: int) -> None:
        self.seconds_pass(times)

    @step(times=[1, 2, 5, 12, 25])
    def time_passes_unseen(self, times: int) -> None:
        for _ in range(times):
            self.tick()

    @step(after=WRITES, done=EITHER)
    def killed(self, after: int, done: bool) -> None:
        """I10: before or after any write, to Vault or to the swarm."""
        self.cycle_with_trouble(after, done, Crash())

    @step(after=WRITES, done=EITHER)
    def an_answer_is_lost(self, after: int, done: bool) -> None:
        """I13."""
        self.cycle_with_trouble(after, done, AnswerLost("no answer"))

    @step(
        name=NAMES,
        cycles=range(3),
        after=WRITES,
        done=EITHER,
        killed=EITHER,
    )
    def trouble_with_a_new_one(
        self, name: str, cycles: int, after: int, done: bool, killed: bool
    ) -> None:
        """I10, I13: a fault while a generation is issued, made permanent, or rolled out."""
        self.rotate(name, "", "")
        self.time_passes(cycles)
        self.cycle_with_trouble(after, done, Crash() if killed else AnswerLost("no answer"))

    @step(after=WRITES)
    def somebody_is_quicker(self, after: int) -> None:
        self.cycle_with_trouble(after, False, OutOfSequence("update out of sequence"))

    @step()
    def restarted(self) -> None:
        self.restart()

    @step(fence=EITHER)
    def a_stale_look(self, fence: bool) -> None:
        """A bridge that was suspended acts on its read from before.

        Args:
            fence: Whether it still leads.
        """
        self.fence = fence
        self.cycle_on_a_stale_read()
        self.fence = True

    @step(late=LATE_ANSWERS)
    def answers_of_vault_come_late(self, late: list[str]) -> None:
        """Vault is polled in the background, path by path."""
        self.cycle_with_late_answers(late)

    @step(fence=EITHER)
    def another_bridge_acts(self, fence: bool) -> None:
        """For a moment, two bridges believe that they lead."""
        unreported = [lease for lease in self.leases.leases.values() if not lease.loss_reported]
        self.fence = fence
        self.cycle_of_another_bridge()
        self.fence = True
        for lease in unreported:
            lease.loss_reported = None  # only the other bridge was told, and it acts no more

    # --- the configuration and the policy --------------------------------------------------------

    @step(name=NAMES, lasts=[10, 60, 250], seconds=[0, 5, 130])
    def an_entry_is_removed(self, name: str, lasts: int, seconds: int) -> None:
        """Services keep their files. Later steps go on without the entry, while that ``lasts``."""
        self.removed[name] = self.entries()[name], self.clock() + lasts
        self._configure_entries(self.entries())
        self.seconds_pass(min(seconds, lasts))

    @step(
        paths=[*tuples(LEASE_RIGHTS, 1), REVOCATIONS, LEASE_RIGHTS],
        lasts=[10, 30, 130],
        seconds=[0, 5, 70],
    )
    def a_lease_operation_is_denied(self, paths: Sequence[str], lasts: int, seconds: int) -> None:
        """Later steps go on without the rights, while that ``lasts``."""
        self.denied |= dict.fromkeys(paths, self.clock() + lasts)
        self.leases.forbidden.update(paths)
        self.seconds_pass(min(seconds, lasts))

    def cannot_keep_leases(self) -> bool:
        return not self.leases.forbidden.isdisjoint(LOOKUPS + RENEWALS)

    def tick(self) -> None:
        super().tick()
        self.entries_and_rights_return(self.clock())

    def entries_and_rights_return(self, due_by: float) -> None:
        for path, returns_at in list(self.denied.items()):
            if returns_at <= due_by:
                del self.denied[path]
                self.leases.forbidden.discard(path)
        for name, (entry, returns_at) in list(self.removed.items()):
            if returns_at <= due_by:
                del self.removed[name]
                self._configure_entries(self.entries() | {name: entry})

    def entries(self) -> dict[str, DesiredSecret]:
        entries = super().entries() | {name: entry for name, (entry, _) in self.removed.items()}
        return {name: entries[name] for name in (*LEASED, *entries) if name in entries}

    def _configure_entries(self, entries: dict[str, DesiredSecret]) -> None:
        secrets = (entries[name] for name in (*LEASED, "key") if name not in self.removed)
        self.desired = replace(self.desired, secrets=tuple(secrets))

    # --- Vault and its database ------------------------------------------------------------------

    @step(times=[1, 3, 8, 30])
    def vault_is_away(self, times: int) -> None:
        """I9."""
        self.vault.away = True
        self.time_passes(times)
        self.vault.away = False

    @step(times=[1, 3, 8, 30])
    def the_database_is_away(self, times: int) -> None:
        self.leases.database_away = True
        self.time_passes(times)
        self.leases.database_away = False

    @step(name=NAMES, back=range(2), custody=EITHER)
    def somebody_revokes(self, name: str, back: int, custody: bool) -> None:
        self.troubled(name)
        own = self.look().versions_of("default", name)
        if len(own) > back and own[back].leased:
            leased = own[back].leased
            assert leased
            self.revoked.append(name)
            if not leased.lease:
                self.vault.statics.rotated(leased.role, "people")
            elif custody:
                self.leases.revoke_token_as_admin(leased.accessor)
            else:
                self.leases.revoke_as_admin(leased.lease)

    @step(first=NAMES, gap=[0, 0, 2, 8])
    def all_credentials_are_lost(self, first: str, gap: int) -> None:
        """I17: service ``b`` loses both, at once or while the first is being replaced."""
        self.somebody_revokes(first, 0, custody=False)
        self.time_passes(gap)
        (second,) = LEASED.keys() - {first}
        self.somebody_revokes(second, 0, custody=False)

    @step(name=NAMES, times=[3, 4, 6], gap=[8, 15])
    def somebody_keeps_revoking(self, name: str, times: int, gap: int) -> None:
        """I17: each replacement is revoked too."""
        for _ in range(times):
            self.somebody_revokes(name, 0, custody=False)
            self.time_passes(gap)

    @step(name=NAMES, back=range(2))
    def a_user_is_lost(self, name: str, back: int) -> None:
        """The database is restored from an older dump; only a renewal reports that."""
        own = self.look().versions_of("default", name)
        leased = own[back].leased if len(own) > back else None
        if leased and leased.lease:
            self.troubled(name)
            self.revoked.append(name)
            self.leases.drop_user(leased.lease)

    @step(seconds=[0, 3, 20])
    def a_role_is_moved_and_deleted(self, seconds: int) -> None:
        """``mq`` moves to a new role, and its former role is deleted some time later."""
        former = self.role_of("mq")
        lifetimes = self.leases.role(DatabaseRole("", "db", former))
        self.leases.set_role(f"{former}x", lifetimes.default_ttl, lifetimes.max_ttl)
        moved = replace(self.entries()["mq"], source=DatabaseRole("", "db", f"{former}x"))
        if "mq" in self.removed:
            self.removed["mq"] = moved, self.removed["mq"][1]
        self._configure_entries(self.entries() | {"mq": moved})
        self.requested.add("mq")
        self.troubled("mq")
        self.time_passes(seconds)
        self.leases.drop_role(former)

    def role_of(self, name: str) -> str:
        """Return the name of a secret's dynamic role."""
        return self.entries()["mq"].source.role_name if name == "mq" else name

    @step(name=NAMES, default=[20.0, 60.0], longest=[200.0, 1e5])
    def a_role_changes(self, name: str, default: float, longest: float) -> None:
        """A lease may have less than the role's new maximum left, and be replaced early."""
        self.requested.add(name)
        self.troubled(name)
        self.leases.set_role(self.role_of(name), default, longest)

    @step()
    def somebody_asks_for_a_rotation(self) -> None:
        self.requested |= LEASED.keys()
        self.vault.write("go", "again")

    @step()
    def the_plain_one_is_rotated(self) -> None:
        self.vault.write("key", "plain")

    # --- operators -------------------------------------------------------------------------------

    @property
    def operator(self) -> Operator:
        """The operator's commands."""
        return Operator(cast("Swarm", self.swarm), self.desired, clock=self.clock)

    @step(
        name=NAMES,
        kind=["", "", "", POISON, LATE],
        how=["", "now", "first"],
    )
    def rotate(self, name: str, kind: str, how: str) -> None:
        self.troubled(name)
        self.requested.add(name)
        self.leases.passwords = [kind] if kind else []
        if not self.is_issued_by_us(name):
            issued = self.leases.issue(
                DatabaseRole("", "db", name), custody_token_metadata("default", name)
            )
            user, password = issued.fields["username"], issued.fields["password"]
            self.vault.write(
                name, password, username=user, id=issued.lease, accessor=issued.accessor
            )
            return
        with contextlib.suppress(RequestRefused, NoSuchSecret):  # as `--revoke-first` in a pause
            self.operator.rotate(name, "", at_once=how == "now", first=how == "first")

    @step(
        name=NAMES,
        kind=["", POISON, LATE],
        how=["", "now", "first"],
    )
    def a_whole_rotation(self, name: str, kind: str, how: str) -> None:
        """A rotation runs undisturbed until it has succeeded or failed."""
        self.rotate(name, kind, how)
        self.seconds_pass(20)

    @step(name=NAMES, do=["rollback", "rollback", "retry", "resume"])
    def wish(self, name: str, do: str) -> None:
        self.troubled(name)
        command: Any = getattr(self.operator, do)
        with contextlib.suppress(RequestRefused, NoSuchSecret):
            _ = command(name, None, "") if do == "rollback" else command(name, "")

    @step(name=["", *LEASED])
    def pause(self, name: str) -> None:
        with contextlib.suppress(NoSuchSecret):
            self.operator.pause(name, "")

    @step()
    def resume_all(self) -> None:
        self.operator.resume("", "")

    @step(seconds=[4, 120, 3600])
    def the_window_closes(self, seconds: int) -> None:
        """It may stay closed for longer than a credential lasts."""
        self.close_window(seconds)

    @step(name=["", *LEASED], all_waves=EITHER, outside_windows=EITHER)
    def approved(self, name: str, all_waves: bool, outside_windows: bool) -> None:
        rollout = self.desired.rollout
        with contextlib.suppress(RequestRefused, NoSuchSecret):
            self.operator.approve(
                name,
                "",
                all_waves=all_waves and bool(rollout.waves),
                outside_windows=outside_windows and bool(name and rollout.windows),
            )

    # --- the swarm -------------------------------------------------------------------------------

    @step(times=[8, 30, 70], standby=EITHER)
    def the_swarm_is_away(self, times: int, standby: bool) -> None:
        """No cycle finishes, maybe for longer than a TTL. Leases last until the deadline.

        That holds for those in use, and for each secret's newest, which services may yet get.
        """
        self.cycle()
        if standby:
            self.process("standby").stand_by()
        renewer = self.process("standby" if standby else "first").renewer()
        view = self.look()
        versions = [v for v in view.versions if v.leased and v.leased.lease]
        retired = [
            self.credential(v) for v in versions if v.leased and v.leased.is_retiring_or_invalid
        ]
        ends_of_retired = [life.ends for life in retired]
        newest = [own[0] for name in LEASED if (own := view.versions_of("default", name))]
        wanted = view.secret_ids_of_running_tasks | {
            v.id for v in newest if not v.is_quarantined_for_all and not v.has_failed
        }
        kept = [v for v in versions if v.id in wanted and self._is_renewable(v)]
        leases_before, swarm_writes = set(self.leases.history), len(self.swarm.writes)
        ended_by_bridge = self._ended_by_bridge()
        for _ in range(times):
            renewer.renew()
            deadlines = renewer.outage(0.0).deadlines
            self.tick()
            for version in kept:
                if not self.is_valid(version):
                    life = self.credential(version)
                    assert life.ends >= life.started + life.longest - 1.5, life
                    if version.id in view.secret_ids_of_running_tasks:
                        assert deadlines[version.secret] <= self.clock() + 1, deadlines
        assert [life.ends for life in retired] == ends_of_retired
        assert set(self.leases.history) == leases_before
        assert self._ended_by_bridge() == ended_by_bridge
        assert len(self.swarm.writes) == swarm_writes
        self._processes.pop("standby", None)

    @step(name=NAMES, cycles=range(4), standby=EITHER)
    def the_swarm_is_lost_during_a_rotation(self, name: str, cycles: int, standby: bool) -> None:
        """The outage begins when a generation is just stored, provisional, or without a task."""
        self.rotate(name, "", "")
        self.time_passes(cycles)
        self.the_swarm_is_away(70, standby)

    def _is_renewable(self, version: SecretVersion) -> bool:
        """Return whether a lease is valid and not retired, and there is time to renew it."""
        assert version.leased
        token, lease = self.leases.tokens.get(version.leased.accessor), self.credential(version)
        if token is None or self.cannot_keep_leases() or not self.leases.has_role(lease.role):
            return False
        has_time = min(lease.ends, token.ends) > self.clock() + 1
        return self.is_valid(version) and has_time and not version.leased.is_retiring_or_invalid

    def _ended_by_bridge(self) -> set[str]:
        return {life.id for life in self.leases.history.values() if life.by == "bridge"}

    @step(node=["n2", "n3"])
    def a_node_dies(self, node: str) -> None:
        self.swarm.node_down(node)

    @step(node=["n2", "n3"])
    def a_node_comes_back(self, node: str) -> None:
        self.swarm.node_up(node)

    @step(name=list(SERVICES))
    def rolled_back_by_hand(self, name: str) -> None:
        self.troubled(name)
        with contextlib.suppress(SwarmRefused):
            self.swarm.roll_back(self.ids[name])

    @step(
        name=list(SERVICES),
        replicas=range(4),
        away=[0, 1, 8],
        same=EITHER,
    )
    def deployed_again(self, name: str, replicas: int, away: int, same: bool) -> None:
        """A stack is removed and deployed again."""
        self.troubled(name)
        (self.ids[name],) = self.deploy_again([self.ids[name]], replicas, away, same=same)
        self.troubled(name)

    @step(name=list(SERVICES), which=range(2), back=[1, 1, 2, None])
    def an_old_file_is_deployed(self, name: str, which: int, back: int | None) -> None:
        self.troubled(name)
        self.move_by_hand(self.ids[name], SERVICES[name][which], back)

    @step(after=WRITES, unseen=range(4))
    def the_engine_restarts(self, after: int, unseen: int) -> None:
        self.engine_restarts(after, unseen)

    @step(name=list(SERVICES), count=range(4))
    def scaled(self, name: str, count: int) -> None:
        self.troubled(name)

        def change(spec: Json) -> None:
            spec["Mode"]["Replicated"]["Replicas"] = count

        self.edit_service(self.ids[name], change)

    @step(name=list(SERVICES))
    def falls_ill(self, name: str) -> None:
        self.swarm.sick.add(name)

    @step(name=list(SERVICES))
    def no_longer_passes(self, name: str) -> None:
        """Its tasks stay up, and its verification fails, if there is one."""
        self.refuted.add(name)

    @step(name=list(SERVICES), seconds=[10, 25, 90])
    def ill_during_a_rotation(self, name: str, seconds: int) -> None:
        """The retry budget may be spent meanwhile, and the credential may expire."""
        self.falls_ill(name)
        self.rotate("db", "", "")
        self.seconds_pass(seconds)
        self.all_are_cured()
        self.seconds_pass(60)

    @step()
    def all_are_cured(self) -> None:
        self.swarm.sick.clear()
        self.refuted.clear()


def _with_source_kind(secret: DesiredSecret, kind: str) -> DesiredSecret:
    if kind == "static":
        return replace(secret, source=StaticRoles("", "db", PAIR))
    if kind == "pipeline":
        return replace(
            secret,
            source=KvPath("", "kv", secret.name),
            content=replace(secret.content, lease=KvLease("id", "accessor", secret.source)),
            lease=replace(secret.lease, rotate_every=None, rotate_on=None),
        )
    return secret
