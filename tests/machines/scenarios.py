"""The scenarios. Each begins and ends with a service at rest, so any selection of them can run."""

import time
from collections.abc import Callable

from tests.machines import judge
from tests.machines.machine import Machine
from tests.machines.record import Claim, Record, Snapshot
from tests.machines.scene import DYNAMIC, KV, REPLICAS, SECRETS, Scene
from tests.machines.watcher import Watcher

STEP_TIMEOUT = 900
"""Seconds for one step. A task that may have crashed delays ``unused`` by ten minutes."""

_GOOD_ANSWERS = 10
_TEMPTATION = 45
"""Seconds for which a worker stays off although the rollout is over: more than a bake."""


class Aborted(Exception):
    """A scenario cannot go on."""


class Scenarios:
    """The steps of the scenarios. They take no word of the bridge without the engine's."""

    def __init__(self, scene: Scene, record: Record, watcher: Watcher) -> None:
        self._scene = scene
        self._record = record
        self._watcher = watcher
        self._known_violations: set[str] = set()

    def start(self) -> None:
        self._wait("the first tasks run", self._is_at_rest)
        for secret in SECRETS:
            self._wait_for_claim(Claim("good", secret, 1))
        self._wait_for_answers()

    def recover(self) -> bool:
        """Wait for the service to rest after an abort; return whether another scenario can run."""
        if not all(machine.is_on for machine in self._scene.machines):
            return False
        self._known_violations = self._violations()
        try:
            self._wait("the service is at rest", self._is_at_rest)
            self._wait_for_answers()
        except Aborted:
            return False
        return True

    def update_by_hand(self) -> None:
        former = {task.id for task in self._now.live_tasks}
        self._scene.update_by_hand()
        self._wait(
            "each task is replaced",
            lambda: self._is_at_rest() and former.isdisjoint(t.id for t in self._now.live_tasks),
        )
        self._wait_for_answers()

    def rotate_kv(self) -> None:
        former = self._now.versions[KV]
        self._finish_rotation(former, self._scene.write_value())

    def write_bad_value(self) -> None:
        former = self._now.versions[KV]
        bad = self._scene.write_value(valid=False)
        self._record.bad_versions.add(bad)
        self._wait(
            f"a task has crashed on v{bad}",
            lambda: any(t.state == "failed" and t.versions[KV] == bad for t in self._now.tasks),
        )
        self._wait_for_claim(Claim("set_aside", KV, bad))
        self._wait(f"the service is back on v{former}", lambda: self._is_at_rest_on(KV, former))
        self._wait_for_answers(KV, self._kv_user(former))

    def rotate_credential(self) -> None:
        database = self._scene.database
        former = self._now.versions[DYNAMIC]
        former_users = database.users()
        self._scene.request_credential()
        self._wait(f"each task has v{former + 1}", lambda: self._is_at_rest_on(DYNAMIC, former + 1))
        self._wait_for_claim(Claim("good", DYNAMIC, former + 1))
        self._wait("the former user is dropped", lambda: former_users.isdisjoint(database.users()))
        (user,) = database.users()
        self._wait_for_answers(DYNAMIC, user)

    def cut_worker(self) -> None:
        """Keep the worker off until the rollout has gone on without it."""
        worker = self._scene.worker
        former, version = self._cut_during_rollout(worker)
        node = self._scene.node_ids[worker]
        self._wait("the worker is marked down", lambda: self._now.nodes[node] == "down")
        self._wait(f"the manager runs v{version} alone", lambda: self._all_serve(KV, version))
        # The worker's task of the former version might still run, for all that anybody knows.
        time.sleep(_TEMPTATION)
        self._boot(worker)
        self._finish_rotation(former, version)

    def cut_worker_briefly(self) -> None:
        """Boot the worker at once, with a heartbeat so slow that Swarm never misses it."""
        worker = self._scene.worker
        begun = time.time()
        with self._scene.slow_heartbeat():
            former, version = self._cut_during_rollout(worker)
            self._boot(worker)
        node = self._scene.node_ids[worker]
        if any(s.at > begun and s.nodes[node] == "down" for s in self._record.snapshots):
            raise Aborted("the worker booted so slowly that it was marked down")
        self._finish_rotation(former, version)

    def cut_manager(self) -> None:
        """Kill the bridge too, as if it ran on the manager: the next one has seen no outage."""
        manager = self._scene.manager
        former, version = self._cut_during_rollout(manager)
        self._scene.bridges[-1].kill()
        self._boot(manager)
        self._finish_rotation(former, version)

    # --- steps -----------------------------------------------------------------------------------

    def _cut_during_rollout(self, machine: Machine) -> tuple[int, int]:
        """Rotate, and pull the plug while the machine runs both versions; return these."""
        node = self._scene.node_ids[machine]
        former = self._now.versions[KV]

        def running_versions() -> set[int]:
            tasks = [task for task in self._now.tasks if task.node == node]
            return {task.versions[KV] for task in tasks if task.state == "running"}

        with self._scene.scheduler_prefers(machine):
            if not running_versions():
                self.update_by_hand()  # Swarm moves no task to a node that has returned
            version = self._scene.write_value()
            self._wait(
                f"the {machine.name} has a task of v{version}",
                lambda: any(t.node == node and t.versions[KV] == version for t in self._now.tasks),
            )
        self._wait(
            f"the {machine.name} runs v{former} and v{version}",
            lambda: self._now.updating and running_versions() == {former, version},
        )
        machine.pull_plug()
        _print_step(f"the {machine.name}'s plug is pulled")
        return former, version

    def _boot(self, machine: Machine) -> None:
        """Boot a machine, and wait until it has reported the tasks that it lost."""
        node = self._scene.node_ids[machine]
        lost = {t.id for t in self._now.tasks if t.node == node and t.state == "running"}
        machine.power_on()
        machine.wait_for_engine()
        _print_step(f"the {machine.name}'s engine answers")
        if machine is self._scene.manager:
            self._scene.start_bridge()
        self._wait(
            "its former tasks have ended",
            lambda: lost.isdisjoint(task.id for task in self._now.live_tasks),
        )

    def _finish_rotation(self, former: int, version: int) -> None:
        self._wait(f"each task has v{version}", lambda: self._is_at_rest_on(KV, version))
        self._wait_for_claim(Claim("good", KV, version))
        self._wait_for_claim(Claim("unused", KV, former))
        self._wait_for_answers(KV, self._kv_user(version))

    def _wait_for_claim(self, claim: Claim) -> None:
        step = f"the bridge says {claim.word} of {claim.secret} v{claim.version}"
        self._wait(step, lambda: claim in self._record.claims)

    def _wait_for_answers(self, secret: str | None = None, user: str | None = None) -> None:
        """Wait for a series of good answers on each machine, all with this user of a secret."""
        begun = time.time()

        def answers(machine: Machine) -> bool:
            requests = [r for r in self._record.requests_since(begun) if r.machine == machine.name]
            latest = requests[-_GOOD_ANSWERS:]
            good = [r for r in latest if not r.failed and r.users.get(secret) == user]
            return len(good) == _GOOD_ANSWERS

        self._wait("both machines answer", lambda: all(map(answers, self._scene.machines)))

    def _wait(self, step: str, is_done: Callable[[], bool]) -> None:
        begun = time.time()
        snapshots = self._record.snapshots
        while not (snapshots and snapshots[-1].at > begun and is_done()):
            self._watcher.raise_errors()
            if self._violations() - self._known_violations:
                raise Aborted(f"stopped at a violation, before this step: {step}")
            if time.time() > begun + STEP_TIMEOUT:
                raise Aborted(f"not so after {STEP_TIMEOUT} s: {step}")
            time.sleep(0.5)
        _print_step(step)

    def _violations(self) -> set[str]:
        return set(judge.violations(self._record, self._scene.kv_users))

    # --- the service -----------------------------------------------------------------------------

    @property
    def _now(self) -> Snapshot:
        return self._record.snapshots[-1]

    def _is_at_rest(self) -> bool:
        now = self._now
        all_serve = all(task.serves for task in now.live_tasks)
        return all_serve and len(now.live_tasks) >= REPLICAS and not now.updating

    def _all_serve(self, secret: str, version: int) -> bool:
        serving = [task.versions[secret] for task in self._now.tasks if task.serves]
        return len(serving) >= REPLICAS and set(serving) == {version}

    def _is_at_rest_on(self, secret: str, version: int) -> bool:
        in_spec = self._now.versions[secret] == version
        return in_spec and self._is_at_rest() and self._all_serve(secret, version)

    def _kv_user(self, version: int) -> str:
        return next(user for user, each in self._scene.kv_users.items() if each == version)


def _print_step(step: str) -> None:
    print(f"  {judge.clock(time.time())}  {step}", flush=True)


CONTROL = "by-hand"
ROTATIONS = ("kv", "database", "bad-value")
"""The scenarios in which no more requests may fail than in the control."""

SCENARIOS = {
    CONTROL: Scenarios.update_by_hand,
    "kv": Scenarios.rotate_kv,
    "database": Scenarios.rotate_credential,
    "worker-cut-short": Scenarios.cut_worker_briefly,
    "manager-cut": Scenarios.cut_manager,
    "worker-cut": Scenarios.cut_worker,
    # Last, since a crash may delay the next `unused` by ten minutes.
    "bad-value": Scenarios.write_bad_value,
}
