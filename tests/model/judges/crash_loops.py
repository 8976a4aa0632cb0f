"""I16: a service that keeps crashing, as the fakes' tasks show, is not exit 0 for long."""

from dataclasses import dataclass, replace

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.report.status.exits import exit_code
from tests.model.harness.bench import Bench
from tests.support.fakes import Json
from tests.support.fakes.store import replicas_of, secrets_of

LONGEST_GAP = 8.0
"""Seconds between two crashes of one loop."""

LONGEST_SILENCE = 25.0
"""Seconds of crashes for which ``status`` may exit with 0."""

_CHECK_EVERY = 7.0


@dataclass
class _Loop:
    spec: object
    first: float
    latest: float


class CrashLoops(Bench):
    """A bridge beside which somebody runs ``status`` while a service keeps crashing."""

    def __init__(self) -> None:
        super().__init__()
        self._loops: dict[str, _Loop] = {}
        self._counted_crashes: set[str] = set()
        self._loops_checked_at = 0.0

    def tick(self) -> None:
        super().tick()
        for task in self.swarm.tasks():
            if task["ID"] in self.swarm.crashed and task["ID"] not in self._counted_crashes:
                self._counted_crashes.add(task["ID"])
                self._count_crash(task)

    def _count_crash(self, task: Json) -> None:
        now = self.clock()
        for raw in self.swarm.services():
            if raw["ID"] == task["ServiceID"] and raw["Spec"]["TaskTemplate"] == task["Spec"]:
                loop = self._present_loop(raw) or _Loop(_spec_of(raw), now, now)
                loop.latest = now
                self._loops[raw["ID"]] = loop

    def _present_loop(self, raw: Json) -> _Loop | None:
        loop = self._loops.get(raw["ID"])
        if loop and loop.spec == _spec_of(raw) and self.clock() - loop.latest <= LONGEST_GAP:
            return loop
        return None

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        super().a_plan_is_made(world, plan)
        is_due = self.clock() - self._loops_checked_at >= _CHECK_EVERY
        if self._loops and self.reads_anew and is_due:
            self._loops_checked_at = self.clock()
            self.verdicts.kept(self._no_crash_loop_is_exit_0)()

    def _no_crash_loop_is_exit_0(self) -> None:
        for raw in self.swarm.services():
            loop = self._present_loop(raw)
            if loop is None or loop.latest - loop.first <= LONGEST_SILENCE:
                continue
            if secrets_of(raw["Spec"]["TaskTemplate"]):
                name = raw["Spec"]["Name"]
                plan = self.plan_of_status()
                assert exit_code(_without_others(plan, name)), (
                    f"{name} keeps crashing, with exit 0: {plan.conditions}"
                )

    def plan_of_status(self) -> Plan:
        """Return the plan of a ``status`` that has neither Vault nor the leader's memory."""
        swarm, now = self.look(), self.clock()
        vault = infer_vault_view(self.desired, swarm, now, {})
        return decide(self.desired, World(vault, swarm), Memory(), now)


def _spec_of(raw: Json) -> object:
    """Return the parts of a service after whose change its tasks deserve another chance."""
    started = (raw.get("UpdateStatus") or {}).get("StartedAt")
    return raw["Spec"]["TaskTemplate"], replicas_of(raw), started


def _without_others(plan: Plan, service: str) -> Plan:
    """Drop the other services, so that their failures do not pass for this one's."""
    conditions = []
    for condition in plan.conditions:
        own = tuple(each for each in condition.services if each.name == service)
        if own:
            conditions.append(replace(condition, services=own, state=own[0].state))
    holds = tuple(hold for hold in plan.holds if hold.service in ("", service))
    return replace(plan, conditions=tuple(conditions), holds=holds)
