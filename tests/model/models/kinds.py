"""Models in which the service ``a`` is a job, a timer or a worker."""

from collections import Counter
from dataclasses import dataclass, replace

from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause
from bridge.model.swarm.service import CRONJOB_LABEL, RECENT_FAILURE_SECONDS, STACK_LABEL
from tests.model.harness.runs import EITHER, step, tuples
from tests.model.judges.promises import Promises, Update, held_by, ids
from tests.model.models.deploy_models import KvStack, LeasedDeploys
from tests.model.models.kv_model import Model
from tests.model.models.machine import Machine
from tests.model.models.stack import LONGEST_ROTATION, Stack
from tests.support.fakes import Json
from tests.support.fakes.cluster import has_finished
from tests.support.fakes.store import count_of, forced, replicas_of, secrets_of, with_count

_NANO = 10**9


@dataclass(frozen=True, kw_only=True)
class Form:
    """A way in which a service exits by design. Times are seconds.

    Attributes:
        first_runs: The lengths of the runs that come before those of length ``run``.
        delay: The restart delay; None if tasks are not restarted.
        starter: What starts a job: a ``deploy``, ``swarm-cronjob``, or ``cron`` with ``--force``.
    """

    kind: ServiceKind
    run: int
    first_runs: tuple[int, ...] = ()
    delay: int | None = 0
    is_replicated_job: bool = False
    starter: str = "deploy"

    @property
    def labels(self) -> dict[str, str]:
        return {STACK_LABEL: "shop"} | (
            {CRONJOB_LABEL: "true"} if self.starter == "swarm-cronjob" else {}
        )

    @property
    def restart_policy(self) -> Json:
        if self.delay is None:
            return {"Condition": "none"}
        condition = "on-failure" if self.is_replicated_job else "any"
        return {"Condition": condition, "Delay": self.delay * _NANO}


JOBS = {
    "migration": Form(kind=ServiceKind.JOB, run=3, delay=None),
    "long migration": Form(kind=ServiceKind.JOB, run=30, delay=None),
    "replicated job": Form(kind=ServiceKind.JOB, run=3, is_replicated_job=True),
    "long replicated job": Form(kind=ServiceKind.JOB, run=30, is_replicated_job=True),
}
SCHEDULED_JOBS = {
    "swarm-cronjob": Form(kind=ServiceKind.JOB, run=3, delay=None, starter="swarm-cronjob"),
    "cron": Form(kind=ServiceKind.JOB, run=3, delay=None, starter="cron"),
    "cron, replicated job": Form(
        kind=ServiceKind.JOB, run=3, is_replicated_job=True, starter="cron"
    ),
}
WORKERS = {
    "timer": Form(kind=ServiceKind.WORKER, run=2, delay=15),
    "hourly timer": Form(kind=ServiceKind.WORKER, run=2, delay=3600),
    "worker": Form(kind=ServiceKind.WORKER, run=8, first_runs=(40,), delay=1),
}
FORMS = JOBS | SCHEDULED_JOBS | WORKERS


class Exiting(Promises):
    """Turns the service ``a`` of a model into one that exits by design.

    Attributes:
        count: The count of ``a`` in its stack file.
        cut_short: Ids of the secrets that the spec of a worker had when a deploy came.
    """

    def __init__(self) -> None:
        super().__init__()
        self.form: Form | None = None
        self.count = 0
        self.cut_short: set[str] = set()
        self.b_has_exited = False

    def a_becomes(
        self,
        form: str,
        count: int,
        action: str,
        *,
        scales: bool,
        declared: bool,
        order: str = "stop-first",
    ) -> None:
        """Deploy ``a`` in a form, and let its first run end.

        Args:
            scales: Whether ``on_finished_job`` is ``scale_to_zero``.
            declared: Whether ``a`` has its ``kind`` configured. If a worker has none,
                ``guess_workers`` is true, or it would confirm no version.
        """
        self.form, self.count = FORMS[form], count
        rules = (ServiceRule("a", self.form.kind),) if declared else ()
        rollout = replace(self.desired.rollout, scales_finished_jobs=scales, services=rules)
        is_guessed = self.form.kind == ServiceKind.WORKER and not declared
        self.desired = replace(self.desired, rollout=replace(rollout, guesses_workers=is_guessed))
        self._deploy_a(action, order)
        if self.form.starter != "deploy":
            self.a_is_due()
        self.seconds_pass(max(self.form.run, *self.form.first_runs, 0) + 3)
        if is_guessed and self.form.delay < RECENT_FAILURE_SECONDS:
            self.seconds_pass(self.form.delay + self.form.run + 3)  # one exit may be a server's

    def _deploy_a(self, action: str, order: str) -> None:
        """Replace the server ``a``. The new one has Swarm's default ``Monitor``."""
        secrets = self.first_references()
        self.swarm.remove_service(self.ids["a"])
        self.swarm.workers["a"] = self.form.run
        self.swarm.runs["a"] = [*self.form.first_runs] * self.count
        self.ids["a"] = self.swarm.deploy(
            "a",
            self.count,
            action,
            secrets=secrets,
            restart=self.form.restart_policy,
            job=self.form.is_replicated_job,
            labels=self.form.labels,
            Order=order,
            Monitor=5 * _NANO,
        )

    def first_references(self) -> list[Json]:
        """Return the references with which ``a`` is first deployed."""
        return secrets_of(self.spec_of_a()["TaskTemplate"])

    def spec_of_a(self) -> Json:
        return self.swarm.service(self.ids["a"])["Spec"]

    @property
    def has_a_job(self) -> bool:
        return self.form is not None and self.form.kind == ServiceKind.JOB

    @property
    def holds_its_job(self) -> bool:
        if not self.has_a_job:
            return False
        return self.form.starter == "cron" or not self.desired.rollout.scales_finished_jobs

    @step()
    def a_is_due(self) -> None:
        """Its scheduler starts it. Only swarm-cronjob also sets the count."""
        if self.form.starter == "deploy":
            return
        self.swarm.edit(self.ids["a"], lambda spec: spec.update(forced(spec)))
        if self.form.starter == "swarm-cronjob":
            self.scale_a(self.count)

    @step(seconds=[3, 15])
    def a_server_exits_with_0(self, seconds: int) -> None:
        """The engine stops the tasks of an ``on-failure`` server. Any change of its count fails."""

        def restart_on(condition: str) -> None:
            self.swarm.edit(
                self.ids["b"],
                lambda spec: spec["TaskTemplate"]["RestartPolicy"].update(Condition=condition),
            )

        self.is_blameless, self.swarm_was_impaired = False, True
        self.b_has_exited = True
        restart_on("on-failure")
        self.time_passes(6)
        self.swarm.workers["b"] = 0
        self.time_passes(2)
        del self.swarm.workers["b"]
        self.db_is_rotated()
        self.time_passes(seconds)
        restart_on("any")

    def db_is_rotated(self) -> None:
        self.rotate("db", "good")

    def scale_a(self, count: int) -> None:
        self.swarm.edit(self.ids["a"], lambda spec: spec.update(with_count(spec, count)))

    # --- I3, and jobs are neither run nor stopped ------------------------------------------------

    def an_update_is_sent(self, service_id: str, before: Json, after: Json) -> None:
        """I3: a finished job's count goes to 0 with its references; no other count changes."""
        if self.has_a_job and service_id == self.ids["a"] and count_of(before):
            assert count_of(after) == 0, "the update runs the job again"
            assert not self.holds_its_job, "the job is scaled to 0 under `hold`"
            assert ids(before) != ids(after), "the job is scaled to 0 for nothing"
            assert not self.unfinished_tasks_of_a(), "the job is cut short"
            before = with_count(before, 0)
        super().an_update_is_sent(service_id, before, after)

    def unfinished_tasks_of_a(self) -> list[Json]:
        """Return the tasks that Swarm still wants to run."""
        tasks = self.swarm.tasks([self.ids["a"]])
        return [
            t for t in tasks if not has_finished(t) and t["DesiredState"] in ("running", "complete")
        ]

    # --- what counts as a task of `a` ------------------------------------------------------------

    def running(self, service_id: str) -> list[Json]:
        """A task of ``a`` that ran to its end counts until the next one of its slot starts."""
        if self.form is None or service_id != self.ids["a"]:
            return super().running(service_id)
        latest = {}
        for task in self.swarm.tasks([service_id]):
            if task["Status"]["State"] in ("running", "complete", "failed"):
                latest[task["Slot"]] = task
        well = [
            task
            for task in latest.values()
            if task["Status"]["State"] != "failed" and task["DesiredState"] != "remove"
        ]
        return well[: count_of(self.spec_of_a())]

    def _slots_that_rest(self, raw: Json) -> set[int]:
        resting = (t for t in self.running(raw["ID"]) if t["Status"]["State"] == "complete")
        return {task["Slot"] for task in resting}

    def _is_in_flight(self, update: Update, raw: Json) -> bool:
        """An update of ``a`` has converged once each slot has started a task, or is resting."""
        if self.form is None or raw["ID"] != self.ids["a"]:
            return super()._is_in_flight(update, raw)
        slots = {task["Slot"] for task in self.up_to_date(raw)}
        for task in self.swarm.tasks([raw["ID"]]):
            if task["DesiredState"] == "ready" and task["Spec"] == update.template:
                slots |= {task["Slot"]} & self._slots_that_rest(raw)
        has_converged = len(slots) >= replicas_of(raw)
        return not has_converged and super()._is_in_flight(update, raw)


class ExitingInAStack(Stack, Exiting):
    """``a`` names the aliases from its first deploy, and each deploy restores its count."""

    def first_references(self) -> list[Json]:
        self.aliases()
        return self._references("a")

    def awaits_only_a_deploy(self, version_id: str) -> bool:
        """A deploy has stopped a worker's run on the version, and all servers have run it."""
        if version_id not in self.cut_short:
            return False
        secret = self.look().version_by_id[version_id].secret
        configured = self.entries()[secret]
        started = {
            service for service, id_ in self.swarm.started if version_id in self.version_ids([id_])
        }
        services = (self.swarm.service(self.ids[each.service]) for each in configured.services)
        return all(raw["ID"] in started for raw in services if replicas_of(raw))

    def a_deploy_begins(self) -> None:
        super().a_deploy_begins()
        if self.form and not self.has_a_job:
            self.cut_short |= ids(self.spec_of_a())
        if self.b_has_exited:
            # Nothing tells a server that has exited with 0, and is restarted, from a worker.
            self.cut_short |= ids(self.swarm.service(self.ids["b"])["Spec"])

    def as_in_the_file(self, spec: Json) -> None:
        if self.form and spec["Name"] == "a":
            spec.update(with_count(spec, self.count), Labels=self.form.labels)


class Kinds(Exiting, Model):
    """``a`` exits by design, and shares ``db`` with the server ``b``.

    Attributes:
        is_blameless: Whether nothing has happened yet that could justify a rollback, apart from
            failed tasks.
        had_no_image: The names of the services whose image was ever missing.
    """

    left_out = frozenset(
        (
            # These deploy or edit `a` as a server.
            *("deployed_again", "a_failed_service_is_removed", "an_image_goes_missing"),
            *("all_deployed_again_after_a_rollback", "edited"),
            # These change the references of a job, so that it runs again.
            *("rolled_back_by_hand", "an_old_file_is_deployed"),
        )
    )

    def __init__(self) -> None:
        super().__init__()
        self.is_blameless = True
        self.had_no_image: set[str] = set()

    @step(
        form=list(FORMS),
        scales=[True, True, False],
        declared=EITHER,
        action=["pause", "continue"],
        order=["stop-first", "start-first"],
        replicas=tuples(range(1, 3), 3),
        **{key: Machine.begin.choices[key] for key in ("in_flight", "everybody", "lags", "waves")},
    )
    def begin(  # type: ignore[override]
        self,
        form: str,
        scales: bool = True,
        declared: bool = False,
        action: str = "pause",
        replicas: tuple[int, int, int] = (1, 2, 1),
        order: str = "stop-first",
        **settings: object,
    ) -> None:
        """Begin at rest, after ``a`` has ended its first run."""
        settings = {"in_flight": 1, "everybody": False, "lags": False, "keep": 1} | settings
        super().begin(("rollback",) * 3, replicas, **settings)
        self.cycles_come_to_rest()
        self.a_becomes(form, replicas[0], action, scales=scales, declared=declared, order=order)

    # --- steps -----------------------------------------------------------------------------------

    @step()
    def a_is_deployed(self) -> None:
        """It gets its count again, and keeps its references, as with ``render``."""
        self.scale_a(self.count)

    @step(seconds=[0, 1, 2, 5])
    def rotated_while_a_runs(self, seconds: int) -> None:
        self.a_is_deployed()
        self.time_passes(seconds)
        self.a_whole_rotation("db", "good")

    @step()
    def a_long_run_comes(self) -> None:
        """The runs of a worker vary with its load."""
        if self.form.first_runs:
            self.swarm.runs["a"] = [*self.form.first_runs]

    @step(name=["b", "c"])
    def labelled(self, name: str) -> None:
        self.edited(name, "label")

    # --- a version that no task has failed on is not blamed --------------------------------------

    def tick(self) -> None:
        super().tick()
        self.had_no_image |= self.swarm.imageless
        nodes = self.swarm.nodes()
        is_drained = any(node["Spec"]["Availability"] != "active" for node in nodes)
        if is_drained or self.nodes_down() or self.swarm.unplaced or self.swarm.imageless:
            self.is_blameless = False

    def a_rollback_is_requested(self, name: str, *, by_name: bool) -> None:
        super().a_rollback_is_requested(name, by_name=by_name)
        self.is_blameless = False

    def a_service_is_moved(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        super().a_service_is_moved(service_id, before, after)
        if not self.is_blameless or self.swarm.failed or not self.alone:
            return
        versions = self.look().version_by_id
        left = {versions[i].secret: versions[i] for i in before - after}
        for version in (versions[i] for i in after - before):
            former = left.get(version.secret)
            if former and version.order < former.order:
                raise AssertionError(f"{former.docker_name} is rolled back, and no task failed")

    def the_bridge_has_written(self) -> None:
        super().the_bridge_has_written()
        for version in self.look().versions if self.is_blameless else ():
            mark = version.quarantines.get(self.ids["a"])
            if mark and mark.by in (
                QuarantineCause.FAILURE,
                QuarantineCause.SUSPECT,
                QuarantineCause.SERVICE,
            ):
                assert self.swarm.failed, f"{version.docker_name} has {mark}, and no task failed"

    def lacks_tasks(self, raw: Json) -> bool:
        """A job needs no task, and a worker's next one may be on its way."""
        return raw["ID"] != self.ids["a"] and super().lacks_tasks(raw)

    # --- teardown --------------------------------------------------------------------------------

    def cycles_come_to_rest(self) -> None:
        """The bridge rests once a job has outlasted the timeout, and goes on when it finishes."""
        super().cycles_come_to_rest()
        if self.has_a_job and self.unfinished_tasks_of_a():
            self.seconds_pass(self.form.run)
            super().cycles_come_to_rest()

    def crash_loops_run_out(self) -> None:
        """A server that has exited with 0 confirms a version only by a long life."""
        super().crash_loops_run_out()
        if self.b_has_exited and any(h.reason == Reason.KIND_UNKNOWN for h in self.plan.holds):
            self.seconds_pass(int(RECENT_FAILURE_SECONDS))
            self.cycles_come_to_rest()

    def left_behind(self) -> list[tuple[str, str]]:
        """A job needs the value only in its spec, and a resting slot only in its next task."""
        pairs = super().left_behind()
        if ("a", "db") in pairs and (self.has_a_job or self._only_resting_slots_lag()):
            files = [self.swarm.value(secret_id) for secret_id in ids(self.spec_of_a())]
            if any(self.current_value("db") in file for file in files):
                pairs.remove(("a", "db"))
        return pairs

    def _only_resting_slots_lag(self) -> bool:
        """Return whether a slot of ``a`` has run on its spec, and all others wait to do so.

        If a run ends during an update, Swarm gives its successor the new spec and the whole delay.
        """
        raw = self.swarm.service(self.ids["a"])
        have_run = {task["Slot"] for task in self.up_to_date(raw)}
        will_run = {
            task["Slot"]
            for task in self.swarm.tasks([raw["ID"]])
            if task["DesiredState"] == "ready" and held_by(task) == ids(raw["Spec"])
        }
        slots = have_run | (will_run & self._slots_that_rest(raw))
        return bool(have_run) and len(slots) >= replicas_of(raw)

    def trouble_ends(self) -> None:
        super().trouble_ends()
        if "a" in self.had_no_image:
            # Swarm itself tries the image again only after the restart delay.
            self.time_passes_unseen(self.form.delay or 0)
        if self.holds_its_job:
            self.the_job_is_held()
            self.scale_a(0)
        elif self.form.is_replicated_job and self.crashes("a"):
            self.the_crashing_job_is_held()

    def the_crashing_job_is_held(self) -> None:
        """Swarm retries it for ever, and no job is cut short. So an operator must be called."""
        self.seconds_pass(90)
        if not self.unfinished_tasks_of_a() or not self.crashes("a"):
            return
        for hold in self.plan.holds:
            assert not (hold.reason == Reason.WOULD_RERUN and hold.waits), hold
        self.scale_a(0)

    def the_job_is_held(self) -> None:
        """Under ``hold`` a rotation does not end, and says which key would end it."""
        self.scale_a(self.count)
        self.rotate("db", "good")
        self.seconds_pass(60 + self.form.run)
        assert not self.wait_succeeds("db")
        assert not self.is_reported_synced("db")
        for hold in self.plan.holds:
            if hold.reason == Reason.WOULD_RERUN:
                assert "on_finished_job" in format_steps(hold.steps), hold


class KindDeploys(KvStack, ExitingInAStack, Kinds):
    """The same with aliases, in a stack whose file never changes."""

    def __init__(self) -> None:
        super().__init__()
        self._seconds_run: Counter[tuple[str, str]] = Counter()

    def tick(self) -> None:
        super().tick()
        for service_id in self._apparent_workers():
            tasks = self.swarm.tasks([service_id])
            running = (task for task in tasks if task["Status"]["State"] == "running")
            held = set().union(*map(held_by, running))
            self._seconds_run.update((service_id, secret_id) for secret_id in held)

    def _apparent_workers(self) -> list[str]:
        return [self.ids["a"], self.ids["b"]] if self.b_has_exited else [self.ids["a"]]

    def lacks_only_a_run(self, service_id: str, version_id: str) -> bool:
        is_cut_short = service_id in self._apparent_workers() and version_id in self.cut_short
        seconds = self._seconds_run[service_id, version_id]
        return is_cut_short and seconds >= self.desired.rollout.bake

    def a_is_deployed(self) -> None:
        self.deployed()

    def servers(self) -> list[str]:
        return [self.ids["b"], self.ids["c"]]

    def a_rotation_ends_in_a_loop(self, every: int) -> None:
        """A job is never cut short, so it must have the time to finish between two deploys."""
        if self.has_a_job:
            every = max(every, self.form.run + 12)
        if not self.holds_its_job:
            super().a_rotation_ends_in_a_loop(every)


class LeasedKinds(ExitingInAStack, LeasedDeploys):
    """The same forms with leased secrets and aliases."""

    left_out = frozenset(
        (
            # These deploy or edit `a` as a server, or change the references of a job.
            *("deployed_again", "scaled", "rolled_back_by_hand", "an_old_file_is_deployed"),
        )
    )

    @step(
        form=list(FORMS),
        declared=EITHER,
        crashes=EITHER,
        **{key: LeasedDeploys.begin.choices[key] for key in ("in_flight", "everybody", "lags")},
    )
    def begin(  # type: ignore[override]
        self, form: str, declared: bool = False, crashes: bool = True, **settings: object
    ) -> None:
        """Begin at rest, after ``a`` has ended its first run."""
        settings = {"in_flight": 1, "everybody": False, "lags": False} | settings
        leases = {"default": 60.0, "longest": 1e5, "every": None}
        super().begin(
            ("rollback",) * 2, (1, 2), verified=False, crashes=crashes, **leases, **settings
        )
        self.seconds_pass(30, rest=3)
        self.a_becomes(form, 1, "pause", scales=True, declared=declared)

    def db_is_rotated(self) -> None:
        self.rotate("db", "", "")

    def note_trouble(self) -> None:
        """I17 leaves out a service that an update would run again, for as long as that is so."""
        super().note_trouble()
        would_run_again = self.has_a_job and count_of(self.spec_of_a())
        if would_run_again and (self.holds_its_job or self.unfinished_tasks_of_a()):
            self.troubled("a")
        policy = self.swarm.service(self.ids["b"])["Spec"]["TaskTemplate"]["RestartPolicy"]
        if policy["Condition"] == "on-failure":
            self.troubled("b")

    def teardown(self) -> None:
        """A job proves no credential, so only the checks of each second apply, and one rotation."""
        self.trouble_ends()
        if self.holds_its_job or (self.has_a_job and self.unfinished_tasks_of_a()):
            self.scale_a(0)
        self.services_recover()
        self.holds_end()
        former = self.look().versions_of("default", "db")
        self.db_is_rotated()
        self.seconds_pass(LONGEST_ROTATION, rest=30)
        if any(map(self.is_valid, former)) and self._awaits_its_first_run():
            self.seconds_pass((self.form.delay or 0) + LONGEST_ROTATION)
        assert not any(map(self.is_valid, former)), f"a rotation does not end: {self.plan.holds}"
        self.no_value_was_logged()

    def _awaits_its_first_run(self) -> bool:
        """If a run ends during an update, Swarm gives its successor the whole restart delay."""
        service_id = self.ids["a"]
        delayed = (t for t in self.swarm.tasks([service_id]) if t["DesiredState"] == "ready")
        held = {(service_id, secret_id) for task in delayed for secret_id in held_by(task)}
        return not held <= self.swarm.started
