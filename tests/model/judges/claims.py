"""I16: checks the bridge's claims about KV secrets against the ledger.

The claims are ``Synced``, ``unused`` in conditions and labels, the status documents for Vault, and
the verdict of ``wait`` on these.
"""

import itertools
from collections.abc import Iterator

from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import State
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.documents import SECRETS
from bridge.report.vault_status.verdict import WaitGoal
from tests.model.harness.bench import LONGEST_PAUSE
from tests.model.harness.runs import step
from tests.model.harness.status import Status
from tests.model.judges.ledger import Value, Write
from tests.model.judges.promises import ids
from tests.model.models.machine import BAD, Machine
from tests.support.fakes import Json
from tests.support.fakes.cluster import kind_of_value
from tests.support.fakes.store import replicas_of

DELAY = 10.0
"""Seconds for which the bridge may miss that tasks of a recently rotated service fail."""

RECENT = 300.0
"""Seconds for which a service counts as recently rotated after the bridge replaced a file."""

WHOLE_READ = 60.0 + LONGEST_PAUSE
"""The delay for other services."""


class Claims(Machine):
    """A machine that checks each claim of the bridge when it is made."""

    def __init__(self) -> None:
        super().__init__()
        self._marked: set[Write] = set()
        self._false_since: dict[str, float] = {}
        self._judged_at = 0.0
        self._questions = itertools.count(1)
        self._question = ""
        self._rotated_at: dict[str, float] = {}

    def a_file_is_changed(self, service_id: str, before: Json, after: Json) -> None:
        super().a_file_is_changed(service_id, before, after)
        if ids(before) - ids(after) and ids(after) - ids(before):
            self._rotated_at[service_id] = self.clock()

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        super().a_plan_is_made(world, plan)
        self.ledger.update()
        self._marked = set(self.ledger.marked_unused)
        if self.reads_anew:
            self.verdicts.kept(self._judge_cycle)(plan)

    def a_cycle_has_ended(self) -> None:
        super().a_cycle_has_ended()
        self.ledger.update()
        if self.reads_anew:
            for write in self.ledger.marked_unused - self._marked:
                self.the_mark_has_evidence(write)

    def _judge_cycle(self, plan: Plan) -> None:
        status = self.status()
        for condition in plan.conditions:
            if condition.state == State.SYNCED:
                self.all_have_the_current_values(condition.name)
            self._judge_status(status, condition.name)
        self.false_marks_are_withdrawn(plan)

    def _judge_status(self, status: Status, path: str) -> None:
        writes = self.ledger.writes_to(path)
        document = status.documents[SECRETS + path]
        if status.rows and status.rows[path].state == State.SYNCED:  # `list` has every secret
            self.all_have_the_current_values(path)
        if document and document.former == "unused":
            self.success_is_true(self.reported_write(path), until_unused=True)
        # `wait` itself refuses a version that is deleted. Check the latest two.
        for wanted in writes[-2:]:
            if self.ledger.fate(wanted) == "readable":
                for until_unused in (False, True):
                    if status.is_done(self.goal(wanted, until_unused=until_unused)):
                        self.success_is_true(wanted, until_unused=until_unused)

    def reported_write(self, path: str) -> Write:
        """Return the version that a status speaks of. `wait` names its own."""
        return self.ledger.writes_to(path)[-1]

    def status(self) -> Status:
        """Return the status documents of the latest cycle."""
        assert self.former
        assert self.plan
        return Status(self.desired, self.former, self.plan)

    def goal(self, wanted: Write, *, until_unused: bool) -> WaitGoal:
        """Return the goal of ``wait`` for a version."""
        current = self.ledger.writes_to(wanted.path)[-1]
        return WaitGoal(
            f"kv/{wanted.path}",
            Version(wanted.number, wanted.created),
            Version(current.number, current.created),
            until_unused,
        )

    def wait_succeeds(self, path: str, *, back: int = 0, until_unused: bool = True) -> bool:
        """Return whether ``wait`` exits with 0, for the current version or one before it."""
        wanted = self.ledger.writes_to(path)[-1 - back]
        return self.status().is_done(self.goal(wanted, until_unused=until_unused))

    @step(path=["db", "key"])
    def wait_writes_the_trigger(self, path: str) -> None:
        """No delay is allowed: the answer must be true at the time of the trigger."""
        self._question = f"write {next(self._questions)}"
        self.process().trigger(f"kv/{path}", self._question)
        self.ledger.update()
        current = self.ledger.writes_to(path)[-1]
        lacking = [
            raw["Spec"]["Name"]
            for raw in self.swarm.services()
            if current.values & self.ledger.values_of(ids(raw["Spec"])) and self.lacks_tasks(raw)
        ]
        self.cycle()
        if lacking and self.is_answered() and self.ledger.fate(current) == "readable":
            done = self.wait_succeeds(path, until_unused=False)
            assert not done, f"`wait` is done with {path}, and {lacking} lacked tasks when it asked"

    def lacks_tasks(self, raw: Json) -> bool:
        """Return whether fewer tasks of a service run than it should have."""
        return len(self.running(raw["ID"])) < replicas_of(raw)

    def is_answered(self) -> bool:
        """Return whether the heartbeat would name the latest write to the trigger."""
        assert self.former
        return self.former.vault.triggered == self._question

    # --- invariants ------------------------------------------------------------------------------

    def all_have_the_current_values(self, path: str) -> None:
        """Check ``Synced``. A node that is down reports nothing, so its tasks do not count."""
        current = self.reported_write(path)
        used = {value for value in self.ledger.in_use(self.silent_nodes()) if value.secret == path}
        assert used <= current.values, f"{path} is Synced, and {used - current.values} is in use"

    def success_is_true(self, wanted: Write, *, until_unused: bool) -> None:
        """Check exit 0 of ``wait``. Only ``--until unused`` waits for tasks on down nodes."""
        until = "unused" if until_unused else "running"
        claim = f"`wait --until {until}` is done with v{wanted.number} of {wanted.path}"
        former = self.ledger.former_values(wanted)
        used = former & self.ledger.in_use(() if until_unused else self.silent_nodes())
        assert not used, f"{claim}, and {used} is in use"
        aliased = former & {file.value for file in self.ledger.aliases()}
        assert not (until_unused and aliased), f"{claim}, and an alias has {aliased}"
        changed = {value.field for value in former}
        new = {value for value in wanted.values & self.ledger.in_specs() if value.field in changed}
        untried = new - self.ledger.tried()
        assert not untried, f"{claim}, and no task has tried {untried}"
        crashing = self._crashed_on() & wanted.values
        assert not crashing, f"{claim}, and tasks crash on {crashing}"

    def the_mark_has_evidence(self, write: Write) -> None:
        """Check a new label ``unused``: nothing contradicts it, and each changed file has run."""
        claim = f"v{write.number} of {write.path} is marked as unused"
        objections = list(self._objections(write))
        assert not objections, f"{claim}, and {objections[0]}"
        successors = {value for value in self.ledger.in_specs() if value.secret == write.path}
        untried = successors - write.values - self.ledger.tried()
        assert not untried, f"{claim}, and no task has tried {untried}"

    def false_marks_are_withdrawn(self, plan: Plan) -> None:
        """Check that a label or condition is withdrawn once it is false, while cycles run."""
        now = self.clock()
        if now - self._judged_at > LONGEST_PAUSE:
            self._false_since = {}
        self._judged_at = now
        listed = set[Write]().union(*map(self._listed_as_unused, plan.conditions))
        false = {
            f"v{write.number} of {write.path} is called unused, and {objection}": write
            for write in self.ledger.marked_unused | listed
            for objection in self._objections(write)
        }
        self._false_since = {claim: self._false_since.get(claim, now) for claim in false}
        for claim, since in self._false_since.items():
            # One cycle withdraws the label, and the next one the condition.
            assert now - since <= 2, claim
        if self.has_trouble:
            # The engine may refuse this cycle's withdrawal of a label. A condition needs no write.
            self._false_since = {c: at for c, at in self._false_since.items() if false[c] in listed}

    def _listed_as_unused(self, condition: Condition) -> set[Write]:
        own = (write for write in self.ledger.mirrored() if write.path == condition.name)
        listed = {*condition.unused, *(name.number for name, _ in condition.unused_fields)}
        return {write for write in own if write.number in listed}

    def _objections(self, write: Write) -> Iterator[str]:
        """Yield the reasons against revoking the values that later versions have replaced."""
        later = self.ledger.later_than(write)
        kept = frozenset[Value]().union(*(other.values for other in later))
        for value in (write.values - kept) & self.ledger.in_use():
            yield f"{value} is in use"
        for file in self.ledger.aliases():
            if file.value in write.values - kept:
                yield f"the alias {file.name} has {file.value}"
        successors = self.ledger.mirrored().intersection(later)
        newest = max(successors, key=lambda successor: successor.created, default=write)
        for value in (newest.values - write.values) & self._crashed_on():
            # A crash that has another cause is no reason to return to this version.
            if kind_of_value(value.text) in BAD or value.text in self.swarm.rejected:
                yield f"tasks crash on {value}"

    def _crashed_on(self) -> set[Value]:
        """Return the values on which tasks have crashed for longer than the bridge may miss it."""
        values: set[Value] = set()
        for service_id, seconds in self.ledger.crashing().items():
            is_recent = self.clock() - self._rotated_at.get(service_id, 0.0) <= RECENT
            delay = DELAY if is_recent else WHOLE_READ
            if seconds > delay:
                values |= self.ledger.values_of(self.ledger.specs[service_id])
        return values

    # --- teardown --------------------------------------------------------------------------------

    def the_rotation_is_done(self, path: str) -> None:
        """Check that, at rest after a rotation that tasks have run, all outputs report success."""
        current = self.ledger.writes_to(path)[-1]
        if not self.has_tasks_for_each_file(current):
            return
        # A path's first mirrored version replaces nothing, so `--until unused` refuses it.
        mirrored = (file.write for file in self.ledger.files.values())
        earlier = {w for w in mirrored if w.path == current.path and w is not current}
        for until_unused in sorted({False, bool(earlier)}):
            goal = self.goal(current, until_unused=until_unused)
            if until_unused and self._names_a_lost_version(goal, earlier):
                return
            assert self.status().is_done(goal), self.status().verdicts(goal)
        assert self.plan
        (condition,) = (candidate for candidate in self.plan.conditions if candidate.name == path)
        for file in self.ledger.present_files():
            # A file that a previous spec keeps may outlast its version, and is then in no list.
            is_shown = file.write.path == path and file.write.number in condition.versions
            # A version that has worked nowhere may have the present password, and is not listed.
            # Nor is its number, if a recreated path has given that to another version too.
            has_worked = is_shown and all(
                version.counts_as_working
                for version in self.look().versions_of("default", path)
                if version.identity.version == file.write.number
            )
            # A version that Vault cannot supply may have a present value under another field.
            is_comparable = self.ledger.fate(file.write) == "readable"
            if has_worked and is_comparable and file.value not in current.values:
                # A recreated path has a number twice; then the list leaves it out.
                is_listed = file.write.number in (*condition.unused, current.number) or any(
                    name.number == file.write.number and file.value.field in fields
                    for name, fields in condition.unused_fields
                )
                assert is_listed, f"`wait` is done, and {file.name} is not listed as unused"

    def _names_a_lost_version(self, goal, earlier: set[Write]) -> bool:
        """Unknown is no "revoke": `wait` says which former version Vault no longer supplies."""
        lost = (write for write in earlier if self.ledger.fate(write) != "readable")
        names = [name for w in lost for name in (f"version {w.number} of", f"_v{w.number},")]
        steps = (verdict.to_do for verdict in self.status().verdicts(goal).values())
        return not self.status().is_done(goal) and all(
            "could not read" in step and any(name in step for name in names) for step in steps
        )

    def has_tasks_for_each_file(self, write: Write) -> bool:
        """Return whether each file that a spec has is also in a service that is not scaled to 0."""
        scaled_up = (raw["ID"] for raw in self.swarm.services() if replicas_of(raw))
        running = set[Value]().union(
            *(self.ledger.values_of(self.ledger.specs[service_id]) for service_id in scaled_up)
        )
        return write.values & self.ledger.in_specs() <= running
