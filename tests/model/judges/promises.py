"""The invariants that hold for every kind of secret: I1, I2, I3 and I7.

They are checked against the engine's state and the writes that it gets, never against the plan.
"""

import json
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from bridge.model.reasons import State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds
from bridge.model.versions.labels import COPY, GOOD, NO_TASK, REFUSED_WRITE, ROLL, WAS_UP, WOKEN
from bridge.model.versions.names import state_config_name
from tests.model.harness.bench import LONGEST_PAUSE
from tests.model.harness.runs import step
from tests.model.judges.crash_loops import CrashLoops
from tests.support.fakes import Json
from tests.support.fakes.cluster import has_finished
from tests.support.fakes.store import replicas_of, secrets_of

QUIET_MINUTE = 60.0

FULL_READ = 60.0
"""Seconds until a full read of the swarm shows that no task has failed."""


@dataclass(frozen=True)
class Update:
    """An update that the bridge sent, with the ids of the tasks that had ended before it."""

    at: float
    template: Json
    history: frozenset[str]
    is_rollback: bool
    mends_fault: bool = False
    brings: frozenset[str] = frozenset()


class Promises(CrashLoops):
    """A bridge whose writes to the swarm are checked.

    Attributes:
        in_flight: The updates that have neither converged nor failed, by service id.
    """

    def __init__(self) -> None:
        super().__init__()
        self.in_flight: dict[str, Update] = {}
        self._down_at_tick: set[str] = set()
        self._finished_versions: set[str] = set()
        self._given: dict[str, set[str]] = {}  # the secrets in each service's latest update
        self.swarm.seen_update = self.verdicts.kept(self._judge_update)
        self.swarm.seen_removal = self.verdicts.kept(self.a_version_is_removed)

    def tick(self) -> None:
        super().tick()
        self._down_at_tick = self.nodes_down()
        self._follow_updates()

    @step(seconds=(0, 1, 4, 12))
    def events_are_lost(self, seconds: int) -> None:
        """The bridge hears of no change, not even its own, and must still write nothing wrong."""
        self.cycle_without_events()
        for _ in range(seconds):
            self.tick()
            self.cycle_without_events()

    def a_version_is_removed(self, secret_id: str) -> None:
        """I1."""
        for raw in self.swarm.services():
            assert secret_id not in ids(raw["Spec"]) | ids(raw.get("PreviousSpec")), raw
        for task in self.swarm.tasks():
            assert has_finished(task) or secret_id not in held_by(task), task
        assert secret_id not in self.rollback_targets(deferred=True)

    def rollback_targets(self, *, deferred: bool = False) -> set[str]:
        """Return the ids of the Docker secrets that open records would put back.

        Args:
            deferred: Whether to include services that got an unproven version at 0 replicas.
        """
        targets: set[str] = set()
        services = self.swarm.services()
        for secret in self.swarm.secrets():
            labels = secret["Spec"]["Labels"]
            for raw in services:
                record = json.loads(labels.get(ROLL + raw["ID"], "{}"))
                unproven = GOOD not in labels and secret["ID"] in ids(raw["Spec"])
                if not record.get("done") or (deferred and unproven):
                    targets |= self.version_ids(ref["SecretID"] for ref in record.get("before", ()))
        return targets

    def _judge_update(self, service_id: str, before: Json, after: Json) -> None:
        if ids(before) != ids(after):
            self.a_file_is_changed(service_id, before, after)
        self.an_update_is_sent(service_id, before, after)

    def a_file_is_changed(self, service_id: str, before: Json, after: Json) -> None:
        """Check an update's Docker secrets, before it is carried out."""

    def an_update_is_sent(self, service_id: str, before: Json, after: Json) -> None:
        """I2, and I3: no update is a no-op; one label may change alone, to wake a hung updater.

        The node may be back by then, which lets the engine pause the update for the lost task.
        """
        assert unmanaged_parts(before) == unmanaged_parts(after)
        if before["TaskTemplate"] == after["TaskTemplate"]:
            assert before["Labels"].get(WOKEN) != after["Labels"].get(WOKEN)
            status = self.swarm.service(service_id).get("UpdateStatus") or {}
            raw = self.swarm.service(service_id)
            is_up = len(self.up_to_date(raw)) >= replicas_of(raw)
            restarts_nothing = status.get("State") == "rollback_paused" and is_up
            assert self.nodes_down() or status.get("State") == "paused" or restarts_nothing
            return
        versions = self.look().version_by_id
        had, gets = self.version_ids(ids(before)), self.version_ids(ids(after))
        assert len({versions[i].secret for i in gets}) == len(gets), after
        old, new = ([r["File"] for r in secrets_of(s["TaskTemplate"])] for s in (before, after))
        assert [file for file in old if file in new] == [file for file in new if file in old]
        is_limited = self.is_limited(service_id, before) and not self._is_down(service_id)
        if self.alone and is_limited:
            self.not_too_many_are_in_flight(service_id, had, gets)
        self.a_service_is_moved(service_id, had, gets)
        history = frozenset(
            task["ID"] for task in self.swarm.tasks([service_id]) if has_finished(task)
        )
        self.in_flight.pop(service_id, None)
        if gets - had and is_limited:
            self.in_flight[service_id] = Update(
                self.clock(),
                after["TaskTemplate"],
                history,
                self._is_rollback(service_id, had, gets),
                mends_fault=self._mends_fault(service_id, had, gets)
                or self._has_yet_to_recover(service_id),
                brings=gets - had,
            )
        self._given[service_id] = {versions[i].secret for i in gets}

    def version_ids(self, secret_ids: Iterable[str]) -> frozenset[str]:
        """Return the ids of some Docker secrets, with each alias replaced by its version."""
        return frozenset(secret_ids)

    def is_limited(self, service_id: str, before: Json) -> bool:
        """Return whether an update counts for ``max_in_flight``."""
        return True

    def a_service_is_moved(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """Check a change of references before it is carried out."""

    def not_too_many_are_in_flight(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """I7. A repair waits only for repairs, and a rollback after lost tasks not at all."""
        self._follow_updates()
        raw = self.swarm.service(service_id)
        is_rollback = self._is_rollback(service_id, before, after)
        if after - before and not (is_rollback and len(self.up_to_date(raw)) < replicas_of(raw)):
            others = self.in_flight.keys() - {service_id}
            if is_rollback or self._is_repair(service_id, before, after):
                others = {other for other in others if self.in_flight[other].is_rollback}
            elif self.desired.rollout.starts_with_one:
                self._a_version_starts_with_one(after - before, others)
            assert len(others) < self.desired.rollout.max_in_flight, (service_id, others)

    def _a_version_starts_with_one(self, version_ids: Iterable[str], others: set[str]) -> None:
        """I7. No second service gets a version before some service has finished its update."""
        for version_id in version_ids:
            version = self.look().version_by_id[version_id]
            if version.good or version_id in self._finished_versions:
                continue
            ahead = [other for other in others if version_id in self.in_flight[other].brings]
            assert not ahead, f"{version.docker_name} is still on its way to {ahead}"

    def _note_finished_versions(self) -> None:
        """Note the versions of each service that has outlasted its Monitor on them."""
        for raw in self.swarm.services():
            is_job = any(mode.endswith("Job") for mode in raw["Spec"]["Mode"])
            if not is_job and replicas_of(raw) and self._has_outlasted_monitor(raw):
                self._finished_versions |= self.version_ids(ids(raw["Spec"]))

    def _is_down(self, service_id: str) -> bool:
        """Return whether no task runs after a failure, or all have exited and none follows."""
        tasks = self.swarm.tasks([service_id])
        states = {task["Status"]["State"] for task in tasks}
        if "complete" in states and all(map(has_finished, tasks)):
            return True
        return not self.running(service_id) and self._has_failed_tasks(service_id)

    def _has_yet_to_recover(self, service_id: str) -> bool:
        """Return whether no task has outlasted its Monitor, as just after the start of a repair."""
        monitor = _monitor_of(self.swarm.service(service_id))
        starts = (parse_seconds(task["UpdatedAt"]) for task in self.running(service_id))
        is_steady = any(self.clock() - start >= monitor for start in starts)
        return not is_steady and self._has_failed_tasks(service_id)

    def _has_failed_tasks(self, service_id: str) -> bool:
        return any(map(self.swarm.has_failed, self.swarm.tasks([service_id])))

    def _is_rollback(self, service_id: str, before: frozenset[str], after: frozenset[str]) -> bool:
        versions = self.look().version_by_id
        left = {versions[i].secret: versions[i].order for i in before - after if i in versions}
        if any(versions[i].order < left.get(versions[i].secret, ()) for i in after - before):
            return True
        return self._undoes_a_failed_update(self.swarm.service(service_id), before, after)

    def _is_repair(self, service_id: str, before: frozenset[str], after: frozenset[str]) -> bool:
        """Return whether an update mends a fault, or replaces a leaked value."""
        left = filter(None, map(self.look().version_by_id.get, before - after))
        is_leaked = any(version.leased and version.leased.at_once for version in left)
        return is_leaked or self._mends_fault(service_id, before, after)

    def _mends_fault(self, service_id: str, before: frozenset[str], after: frozenset[str]) -> bool:
        """Return whether an update replaces a lost value, or is a try in an outage."""
        if self._fails_in_every_slot(service_id):
            return True
        versions = self.look().version_by_id
        for left in map(versions.get, before - after):
            if left is None or left.removed or left.declared_unused_at or self.has_ended(left):
                return True
            if left.leased and left.leased.is_retiring_or_invalid:
                return True
        for new in (versions[i] for i in after - before):
            own = self.look().versions_of("default", new.secret)
            had_it = any(version.good or version.finished_rollout_to(service_id) for version in own)
            was_given = new.secret in self._given.get(service_id, ())
            needs_it = had_it or was_given or self._has_looping_slot(service_id)
            is_missing = needs_it and before.isdisjoint(version.id for version in own)
            is_withdrawn = any(v.deletion for v in own if v.id in before and v.order < new.order)
            if is_withdrawn and any(v.good and v.id not in before for v in own):
                return True  # a deploy has brought back a value that may be revoked
            if is_missing or (new.has_failed and self._has_failed_tasks(service_id)):
                return True
        return False

    def _has_looping_slot(self, service_id: str) -> bool:
        """Return whether a slot has failed twice, and no task has stayed up in it since."""
        failures = Counter(
            task.get("Slot")
            for task in self.swarm.tasks([service_id])
            if self.swarm.has_failed(task) or task["Status"]["State"] == "rejected"
        )
        for task in self.running(service_id):
            if self.clock() - parse_seconds(task["UpdatedAt"]) >= QUIET_MINUTE:
                del failures[task.get("Slot")]
        return any(count > 1 for count in failures.values())

    def _fails_in_every_slot(self, service_id: str) -> bool:
        """Return whether no task is healthy, although one may be between two crashes."""
        starts = (parse_seconds(task["UpdatedAt"]) for task in self.running(service_id))
        if any(self.clock() - start >= QUIET_MINUTE for start in starts):
            return False
        raw = self.swarm.service(service_id)
        failed = filter(self._looks_failed, self.swarm.tasks([service_id]))
        failures = Counter(t.get("Slot") for t in failed if held_by(t) == ids(raw["Spec"]))
        return 0 < replicas_of(raw) <= sum(count > 1 for count in failures.values())

    def has_ended(self, version: SecretVersion | None) -> bool:
        """Return whether a version's credential is invalid, so that any newer one is better."""
        return False

    def _undoes_a_failed_update(
        self, raw: Json, before: frozenset[str], after: frozenset[str]
    ) -> bool:
        """Return whether a service leaves a version that its tasks fail on for its previous one.

        That may be the newer one, if the update was an operator's rollback.
        """
        previous = self.version_ids(ids(raw.get("PreviousSpec") or raw["Spec"]))
        failed = (t for t in self.swarm.tasks([raw["ID"]]) if self.swarm.has_failed(t))
        fails_on = self.version_ids(set[str]().union(*map(held_by, failed)))
        return after - before <= previous and bool((before - after) & fails_on)

    def _follow_updates(self) -> None:
        if self.desired.rollout.starts_with_one:
            self._note_finished_versions()
        if self.in_flight:
            services = {raw["ID"]: raw for raw in self.swarm.services()}
            self.in_flight = {
                key: update
                for key, update in self.in_flight.items()
                if key in services and self._is_in_flight(update, services[key])
                # The service may have been between two crashes when its repair was sent.
                if not ((update.is_rollback or update.mends_fault) and self._is_down(key))
            }

    def _is_in_flight(self, update: Update, raw: Json) -> bool:
        """Return whether an update is neither replaced, nor failed, nor past its Monitor."""
        now, spec = self.clock(), raw["Spec"]
        tasks = (t for t in self.swarm.tasks([raw["ID"]]) if t["ID"] not in update.history)
        if (
            spec["TaskTemplate"] != update.template
            or now >= update.at + self.desired.rollout.timeout
            or (raw.get("UpdateStatus") or {}).get("State") == "paused"
            or any(
                "Err" in task["Status"] or self.swarm.has_failed(task)
                for task in tasks
                if task["Spec"] == update.template
            )
        ):
            return False
        return not self._has_outlasted_monitor(raw)

    def _has_outlasted_monitor(self, raw: Json) -> bool:
        """Return whether all tasks run the spec's secrets, and one has for the Monitor period."""
        monitor = _monitor_of(raw)
        ages = [self.clock() - parse_seconds(task["UpdatedAt"]) for task in self.up_to_date(raw)]
        replicas = replicas_of(raw)
        return not replicas or (len(ages) >= replicas and max(ages) >= monitor)

    def up_to_date(self, raw: Json) -> list[Json]:
        """Return the tasks of a service that run with the secrets of its spec."""
        return [task for task in self.running(raw["ID"]) if held_by(task) == ids(raw["Spec"])]

    def running(self, service_id: str) -> list[Json]:
        """Return a service's tasks that run, and are desired to, on nodes that are up."""
        down = self.nodes_down()
        return [
            task
            for task in self.swarm.tasks([service_id])
            if task["Status"]["State"] == task["DesiredState"] == "running"
            and task.get("NodeID") not in down
        ]

    def nodes_down(self) -> set[str]:
        """Return the ids of the nodes that are down."""
        return {node["ID"] for node in self.swarm.nodes() if node["Status"]["State"] == "down"}

    def silent_nodes(self) -> set[str]:
        """Return the nodes that are down, or that came back and have yet to end their old tasks."""
        return self.nodes_down() | self._down_at_tick

    def is_reported_synced(self, name: str) -> bool:
        """Return whether the bridge claims ``Synced``; a claim is checked and excuses nothing."""
        assert self.plan
        return any(c.name == name and c.state == State.SYNCED for c in self.plan.conditions)

    def crash_loops_run_out(self) -> None:
        """I16: success is due only once a full read shows that no task has failed for a minute."""
        failed = filter(self._looks_failed, self.swarm.tasks())
        latest = max((parse_seconds(task["UpdatedAt"]) for task in failed), default=0.0)
        left = latest + QUIET_MINUTE + FULL_READ + LONGEST_PAUSE - self.clock()
        if left > 0:
            self.seconds_pass(int(left))
            self.cycles_come_to_rest()

    def _looks_failed(self, task: Json) -> bool:
        """Return whether a task has failed, or has exited with 0 as an unhealthy one may."""
        is_checked = "Healthcheck" in task["Spec"]["ContainerSpec"]
        return self.swarm.has_failed(task) or (is_checked and task["Status"]["State"] == "complete")

    def idle_cycles_write_nothing(self, seconds: int) -> None:
        """I5: before and after a restart. Only the label of a resolved problem may be removed."""
        writes, state = len(self.swarm.writes), self.state_labels()
        labels = self.secret_labels()
        self.seconds_pass(seconds)
        self.restart()
        self.seconds_pass(seconds)
        written = self.swarm.writes[writes:]
        changed = labels ^ self.secret_labels()
        own = {(name, label, text) for name, label, text in changed if not label.startswith(COPY)}
        assert own <= labels
        assert own or not changed  # a copy changes only with its original
        # An outage is over only when a task has outlived its health check, which may take minutes.
        for name, label, _ in changed & labels:
            assert label.startswith((WAS_UP, NO_TASK, COPY)), (name, label)
            if f"label {name}" in written:  # one write may remove several
                written.remove(f"label {name}")
        dropped = state.keys() - self.state_labels().keys()
        assert all(label.startswith(REFUSED_WRITE) for label in dropped), dropped
        assert self.state_labels().items() <= state.items()
        assert set(written) <= {f"config {state_config_name('default')}"}, written
        assert len(written) <= len(dropped), written

    def secret_labels(self) -> set[tuple[str, str, str]]:
        """Return each label of each Docker secret: the secret's name, the key and the value."""
        specs = (raw["Spec"] for raw in self.swarm.secrets())
        return {(spec["Name"], *label) for spec in specs for label in spec["Labels"].items()}

    def state_labels(self) -> dict[str, str]:
        """Return the labels of the state config."""
        config = self.swarm.config(state_config_name("default"))
        return config["Spec"]["Labels"] if config else {}


def _monitor_of(raw: Json) -> float:
    """Return the seconds of a service's Monitor; Swarm's default if its spec has none."""
    return raw["Spec"].get("UpdateConfig", {}).get("Monitor", 5e9) / 1e9


def ids(spec: Json | None) -> frozenset[str]:
    """Return the ids of the secrets that a service's spec refers to."""
    return frozenset(ref["SecretID"] for ref in (secrets_of(spec["TaskTemplate"]) if spec else ()))


def held_by(task: Json) -> frozenset[str]:
    """Return the ids of the secrets that a task refers to."""
    return frozenset(ref["SecretID"] for ref in secrets_of(task["Spec"]))


def unmanaged_parts(spec: Json) -> Json:
    """Return a spec without the parts that the bridge may change."""
    template = spec["TaskTemplate"]
    container = {**template["ContainerSpec"], "Secrets": None}
    labels = {**spec["Labels"], WOKEN: None}
    return {**spec, "Labels": labels, "TaskTemplate": {**template, "ContainerSpec": container}}
