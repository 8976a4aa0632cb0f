"""A bridge with the settings that `init` writes, and the outputs that its users see."""

from unittest.mock import patch

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.reuse.planner import IncrementalPlanner
from bridge.decide.status.advice import advice_steps_for
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
)
from bridge.model.configuration.probe import Engine, Precheck, PrecheckFailure
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.observe.swarm.cache import ViewWithVersionsAndKinds
from bridge.operate.requests import Operator
from bridge.report.status.exits import exit_code
from bridge.report.vault_status.documents import Version
from bridge.report.vault_status.verdict import EXIT_CODES, WaitGoal
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.days.stack import HALVES, secrets_by_service, text_of
from tests.model.harness.bench import Bench
from tests.model.harness.process import SETTINGS
from tests.model.harness.providers import answered_by
from tests.model.harness.status import Status
from tests.support.commands import at_rest
from tests.support.rollout_rules import serial_rollout

LONGEST_SLEEP = 10
"""Seconds between two cycles while nothing changes."""

ALERT_RANGE = 120
"""The range of ``VaultBridgeRollFailed``, in seconds."""

PRECHECK = Precheck(engine=Engine.REDIS, host="db", port=6379, user_field="")


class Sidecar(Bench):
    """The bridge of one row.

    Attributes:
        ask_database: Returns whether the database accepts a value; None if it cannot be asked.

    Args:
        checks_reuse: Whether each reused result is also computed anew.
        guesses_workers: The value of ``rollout.guess_workers``.
        one_at_a_time: Whether ``max_in_flight`` is 1, without ``start_with_one``.
    """

    settings = at_rest(SETTINGS)

    def __init__(self, row, *, checks_reuse, guesses_workers=False, one_at_a_time=False):
        super().__init__()
        self.away_until = 0.0
        self.ask_database = lambda _value: True
        self._checks_reuse = checks_reuse
        self._alerted_until = {}
        self._has_written = True
        users = {}
        for service, names in secrets_by_service(row).items():
            for name in names:
                users.setdefault(name, []).append(service)
        self.desired = Desired(
            instance="default",
            secrets=tuple(_entry(row, name, services) for name, services in users.items()),
            rollout=serial_rollout(
                skips_unchanged=True,
                scales_finished_jobs=True,
                guesses_workers=guesses_workers,
                starts_with_one=not one_at_a_time,
                max_in_flight=1 if one_at_a_time else 5,
                part_in_flight=0.0 if one_at_a_time else 0.25,
            ),
        )

    def process(self, name="first"):
        if self._checks_reuse or name in self._processes:
            return super().process(name)
        with (
            patch("tests.model.harness.process.CheckedPlanner", lambda _: IncrementalPlanner()),
            patch("tests.model.harness.process.CheckedView", lambda _: ViewWithVersionsAndKinds()),
        ):
            return super().process(name)

    def cycle(self):
        with answered_by(self._try):
            return super().cycle()

    def _try(self, precheck, fields):
        accepts = self.ask_database(fields[precheck.password_field])
        return None if accepts else PrecheckFailure("no login", is_refusal=accepts is not None)

    def holds_refused_value(self):
        verdict = self.look().verdicts.get("db")
        is_held = any(each.reason == Reason.PRECHECK_FAILED for each in self.plan.conditions)
        return is_held and bool(verdict and verdict.tries.refused)

    def store(self, values):
        """Write the values of some secrets, by one write to each path; return the paths."""
        fields_by_path = {}
        for name, value in values.items():
            entry = self.entries()[name]
            path = name if entry.leased else entry.source.path
            fields_by_path.setdefault(path, {})[entry.content.field] = text_of(value)
        for path, fields in fields_by_path.items():
            self.vault.put(path, fields)
        return list(fields_by_path)

    def write(self, name, value):
        self.write_together({name: value})

    def write_together(self, values):
        """Write values and start `wait`, which has the bridge read their paths."""
        for path in self.store(values):
            self.process().trigger(f"kv/{path}", "+".join((path, *values.values())))
        self._has_written = True

    def retry(self, names):
        first, *more = names
        Operator(self.swarm, self.desired, clock=self.clock).retry(first, "", more=more)

    def run_if_due(self):
        """Run the cycles of this second; return whether there were any."""
        now, plan = self.clock(), self.plan
        if now < self.away_until:
            return False
        is_due = self._has_written or now - self._latest_cycle_at >= LONGEST_SLEEP
        if any(secret.prechecks for secret in self.desired.secrets):  # its answer causes no event
            is_due |= any(
                c.reason in (Reason.NEW_VERSION, Reason.VERIFYING) for c in plan.conditions
            )
        if self.swarm.contents() != self._contents_after_cycle:
            # Tasks cause no event, so only a bridge that has work in progress reads them at once.
            events = self.swarm.take_events()
            for event in events:
                self.process().reconciler.swarm_cache.on_event(event)
            is_due = is_due or bool(events) or not plan.finished
        if not (is_due or plan.doubtful or (plan.wake_at and plan.wake_at <= now)):
            return False
        for _ in range(4):  # a write is followed by another cycle at once
            writes = len(self.swarm.writes)
            self.cycle()
            self._has_written = len(self.swarm.writes) > writes
            if not self._has_written:
                break
        return True

    def a_plan_is_made(self, world, plan):
        super().a_plan_is_made(world, plan)
        for name, rollout in plan.rollouts.items():
            if rollout.down_after:
                self._alerted_until[name] = self.clock() + ALERT_RANGE

    def is_alerted(self, service):
        """Return whether the critical alert is on for a service."""
        states = (each for condition in self.plan.conditions for each in condition.services)
        if any((each.name, each.reason) == (service, Reason.ROLL_FAILED) for each in states):
            return True
        return self.clock() < self._alerted_until.get(service, 0.0)

    def status(self):
        """Return the exit code of `status`, and its advice for each secret."""
        swarm, now = with_service_kinds(self.look(), self.desired.rollout), self.clock()
        world = World(infer_vault_view(self.desired, swarm, now, {}), swarm)
        plan = decide(self.desired, world, Memory(), now)
        advice = {
            c.name: [step.action or step.text for step in advice_steps_for(c)]
            for c in plan.conditions
        }
        return exit_code(plan), advice

    def waits(self, names):
        """Return the exit code of `wait --until unused` for each secret's latest value."""
        status = Status(self.desired, self.former, self.plan, checks=self._checks_reuse)
        codes = {}
        for name in names:
            verdicts = status.verdicts(self._goal(name)).values()
            codes[name] = max(EXIT_CODES[verdict.result] for verdict in verdicts)
        return codes

    def _goal(self, name):
        if self.entries()[name].leased:
            newest = max(2, len(self.vault.leases.history))
            return WaitGoal(f"db/creds/{name}", Version(newest, ""), None, until_unused=True)
        path = self.entries()[name].source.path
        number = self.vault.current(path)
        created = self.vault.documents[path]["versions"][str(number)]["created_time"]
        version = Version(number, created)
        return WaitGoal(f"kv/{path}", version, version, until_unused=True)


def _entry(row, name, services):
    shares_a_path = name in HALVES and row.pair == "pair"
    source = {"source": KvPath("", "kv", "tls" if shares_a_path else name)}
    if name == "db" and row.is_leased:
        source = {"source": DatabaseRole("", "db", name), "lease": LeaseRules()}
    return DesiredSecret(
        name=name,
        content=Content(format=Format.RAW, field=name if name in HALVES else "password"),
        services=tuple(Mapping(service, (FileFields(name),)) for service in services),
        aliases=() if row.secret == "no-alias" else (("", name),),
        prechecks=(PRECHECK,) if name == "db" and row.has_precheck else (),
        **source,
    )
