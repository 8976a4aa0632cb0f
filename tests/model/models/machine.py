"""The steps of the model for KV secrets: faults, operators and changes of the servers."""

import contextlib
from dataclasses import replace
from typing import cast

from bridge.errors import AnswerLost, OutOfSequence, SwarmRefused
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
    Retain,
    Waves,
)
from bridge.model.configuration.probe import Probe
from bridge.model.stored.marks import FAILURE_CAUSES
from bridge.model.stored.secret_version import SecretVersion
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.servers.swarm import Swarm
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import FAILING, HOLDS_DRIFT, LATE_ANSWERS, SETTLE
from tests.model.harness.runs import EITHER, step, tuples
from tests.model.judges.ledger import Ledger
from tests.model.judges.promises import Promises, held_by
from tests.support.fakes import FIRST, LATE, POISON, Crash, Failing, Json
from tests.support.rollout_rules import serial_rollout

NAMES = {"a": ("db",), "b": ("db", "key"), "c": ("key",)}
WAVES: list[Waves] = [(), (("b",),), (("[ac]",), ("b",))]
TIMEOUT = 20.0
CANARY = "c4n4ry"
"""Part of every good value."""

BAD = (POISON, LATE, FIRST)


class Machine(Promises):
    """Two secrets, three services and one bridge, with the steps that can happen to them.

    Attributes:
        failed: Ids of the versions that a task had when it failed, or failed its verification.
    """

    def __init__(self) -> None:
        super().__init__()
        self.ledger = Ledger(self.clock, self.vault, self.swarm)
        self.ids: dict[str, str] = {}
        self.kept: set[tuple[str, str]] = set()
        self.failed: set[str] = set()
        self.values = 0

    def tick(self) -> None:
        self.ledger.update()
        super().tick()
        self.ledger.update()
        self.failed |= self.swarm.failed
        refuted = {self.ids[name] for name in self.refuted if self.desired.verify}
        for task in self.swarm.tasks() if refuted else ():
            if task["ServiceID"] in refuted:
                self.failed |= held_by(task)

    @property
    def operator(self) -> Operator:
        """The operator's commands."""
        return Operator(cast("Swarm", self.swarm), self.desired, clock=self.clock)

    @step(
        actions=tuples(["rollback", "pause", "continue"], 3),
        replicas=tuples(range(4), 3),
        in_flight=range(1, 4),
        everybody=EITHER,
        lags=EITHER,
        keep=range(1, 3),
        waves=WAVES,
        verified=EITHER,
        settle=SETTLE,
        holds_drift=HOLDS_DRIFT,
        failing=FAILING,
    )
    def begin(
        self,
        actions: tuple[str, str, str],
        replicas: tuple[int, int, int],
        in_flight: int,
        everybody: bool,
        lags: bool,
        keep: int,
        waves: Waves = (),
        verified: bool = False,
        settle: float = 0.0,
        holds_drift: bool = False,
        failing: str = Failing.CRASH,
    ) -> None:
        self.swarm.fail_by(Failing(failing))
        self.swarm.lags = lags
        for name, action, count in zip(NAMES, actions, replicas, strict=True):
            self.ids[name] = self.swarm.deploy(name, count, action)
        self.desired = Desired(
            instance="default",
            secrets=tuple(
                DesiredSecret(
                    name=secret,
                    source=KvPath("", "kv", secret),
                    content=Content(format=Format.RAW, field="password"),
                    services=tuple(
                        Mapping(s, (FileFields(secret),))
                        for s, has in NAMES.items()
                        if secret in has
                    ),
                )
                for secret in ("db", "key")
            ),
            rollout=serial_rollout(
                max_in_flight=in_flight,
                bake=2.0,
                timeout=TIMEOUT,
                rolls_back_all=everybody,
                waves=waves,
                settle=settle,
                settle_max=2 * settle,
                holds_drift=holds_drift,
            ),
            retain=Retain(keep, 0.0),
            verify=(Probe(services="*"),) if verified else (),
        )
        for path in ("db", "key"):
            self.rotate(path, "good")

    # --- the bridge ------------------------------------------------------------------------------

    @step()
    def one_cycle(self) -> None:
        self.cycle()

    @step(times=range(1, 9))
    def time_passes(self, times: int) -> None:
        for _ in range(times):
            self.tick()
            self.cycle()

    @step(times=range(1, 5))
    def time_passes_unseen(self, times: int) -> None:
        for _ in range(times):
            self.tick()

    @step(after=range(7), done=EITHER)
    def killed(self, after: int, done: bool) -> None:
        """I10: before or after any write."""
        self.cycle_with_trouble(after, done, Crash())

    @step(after=range(5), done=EITHER)
    def an_answer_is_lost(self, after: int, done: bool) -> None:
        """I13: the bridge cannot know whether the write was carried out."""
        self.cycle_with_trouble(after, done, AnswerLost("no answer"))

    @step(after=range(5))
    def somebody_is_quicker(self, after: int) -> None:
        self.cycle_with_trouble(after, False, OutOfSequence("update out of sequence"))

    @step()
    def a_stale_look(self) -> None:
        """A partitioned manager answers with outdated state."""
        self.cycle_on_a_stale_read()

    @step(late=LATE_ANSWERS)
    def answers_of_vault_come_late(self, late: list[str]) -> None:
        """Vault is polled in the background, path by path."""
        self.cycle_with_late_answers(late)

    @step()
    def another_bridge_acts(self) -> None:
        """For a moment, two bridges believe that they lead."""
        self.alone = False
        self.cycle_of_another_bridge()

    @step()
    def restarted(self) -> None:
        self.restart()

    def ids_with_value_of(self, version: SecretVersion) -> set[str]:
        """Return the ids of all Docker secrets that the ledger shows with a version's value."""
        self.ledger.update()
        files = self.ledger.files
        own = files.get(version.id)
        return {
            version.id,
            *(id_ for id_, file in files.items() if own and file.value == own.value),
        }

    # --- the security team -----------------------------------------------------------------------

    repeats_typos = False
    """Whether all bad values of a kind have the same bytes."""

    @step(path=["db", "key"], kind=["good"] * 3 + [POISON, LATE])
    def rotate(self, path: str, kind: str) -> None:
        self.values += 1
        # Bytes that have failed are not tried again, so only some bad values repeat the last one.
        password = f"{CANARY}-{self.values}." if kind == "good" else kind
        if kind in BAD and not self.repeats_typos:
            password += f"~{self.values // 2}"
        self.ledger.write(path, {"password": password})

    @step(path=["db", "key"], kind=["good", POISON, LATE, FIRST])
    def a_whole_rotation(self, path: str, kind: str) -> None:
        """A rotation runs undisturbed until it has succeeded or failed."""
        self.rotate(path, kind)
        self.time_passes(12)

    @step(path=["db", "key"], back=range(3))
    def deleted(self, path: str, back: int) -> None:
        self.vault.delete(path, self.vault.current(path) - back)

    @step(path=["db", "key"], back=range(3))
    def undeleted(self, path: str, back: int) -> None:
        self.vault.undelete(path, self.vault.current(path) - back)

    @step(path=["db", "key"], back=range(3))
    def destroyed(self, path: str, back: int) -> None:
        self.vault.destroy(path, self.vault.current(path) - back)

    @step(
        path=["db", "key"],
        hold=["pause", "approval", "window", "wave"],
        destroy=EITHER,
        undelete=EITHER,
    )
    def withdrawn_while_held(self, path: str, hold: str, destroy: bool, undelete: bool) -> None:
        """I15: a version is mirrored and waits; it is withdrawn, and then the wait ends."""
        configured = self.desired
        self.begin_hold(path, hold)
        self.rotate(path, "good")
        self.time_passes(3)
        (self.destroyed if destroy else self.deleted)(path, 0)
        self._end_hold(path, hold)
        self.time_passes(8)
        if undelete:
            self.undeleted(path, 0)
            self.time_passes(8)
        self.desired = configured

    def begin_hold(self, path: str, hold: str) -> None:
        """Hold the next version of a path."""
        if hold == "pause":
            self.pause(path)
        elif hold == "approval":
            self.desired = replace(self.desired, max_services=1)
        elif hold == "window":
            self.close_window(4)
        elif not self.desired.rollout.waves:
            self.configure_rollout(waves=(("b",),))

    def _end_hold(self, path: str, hold: str) -> None:
        """Lift a hold; that of a wave lifts by itself."""
        with contextlib.suppress(RequestRefused):
            if hold == "pause":
                self.operator.resume(path, "")
            elif hold == "approval":
                self.operator.approve(path, "")
        if hold == "window":
            self.seconds_pass(60 - int(self.clock()) % 60)

    @step(path=["db", "key"], after=[0, 3, 20], seconds=[4, 14])
    def a_late_crash(self, path: str, after: int, seconds: int) -> None:
        """I16: a value passes the bake, and some time later tasks crash on it."""
        self.rotate(path, "good")
        self.seconds_pass(30, rest=1)
        self.seconds_pass(after)
        values = self.ledger.writes_to(path)[-1].values
        self.swarm.rejected.update(value.text for value in values if value.field == "password")
        self.time_passes(seconds)

    @step(path=["db", "key"], again=EITHER)
    def gone(self, path: str, again: bool) -> None:
        """I12: the path is deleted, and a later write recreates it."""
        self.vault.delete_metadata(path)
        if again:
            self.rotate(path, "good")

    @step(times=range(1, 4))
    def away(self, times: int) -> None:
        """I9: nothing is created or removed while Vault is unreachable."""
        self.vault.away = True
        before = len(self.swarm.writes)
        for _ in range(times):
            self.tick()
            self.cycle()
        changes = [w for w in self.swarm.writes[before:] if w.startswith(("create", "remove"))]
        assert changes == []
        self.vault.away = False

    @step(after=range(5), unseen=range(4))
    def the_engine_restarts(self, after: int, unseen: int) -> None:
        self.engine_restarts(after, unseen)

    # --- machines --------------------------------------------------------------------------------

    @step(node=["n2", "n3"])
    def a_node_dies(self, node: str) -> None:
        self.swarm.node_down(node)

    @step(node=["n2", "n3"])
    def a_node_is_drained(self, node: str) -> None:
        self.swarm.drain(node)

    @step(node=["n2", "n3"])
    def a_node_comes_back(self, node: str) -> None:
        self.swarm.node_up(node)

    # --- operators and others --------------------------------------------------------------------

    @step(name=["db", "key"], form=["raw", "json"])
    def configured_anew(self, name: str, form: str) -> None:
        """The format changes; it applies after ``resync``, or with the next version."""
        content = Content(format=Format(form), field="password" if form == Format.RAW else None)
        changed = (
            replace(s, content=content) if s.name == name else s for s in self.desired.secrets
        )
        self.desired = replace(self.desired, secrets=tuple(changed))

    @step(
        name=["db", "key"],
        do=["rollback", "retry", "resume", "resync"],
    )
    def wish(self, name: str, do: str) -> None:
        with contextlib.suppress(RequestRefused):
            if do == "rollback":
                self.operator.rollback(name, None, "")
                self.a_rollback_is_requested(name, by_name=False)
            else:
                getattr(self.operator, do)(name, "")

    @step(name=["db", "key"], back=range(1, 3))
    def rolled_back_to(self, name: str, back: int) -> None:
        """``--to`` with the name of a Docker secret, which may be any that is left."""
        for version in self.look().versions_of("default", name)[back : back + 1]:
            with contextlib.suppress(RequestRefused):
                self.operator.rollback(name, version.docker_name, "")
                self.a_rollback_is_requested(name, by_name=True)

    def a_rollback_is_requested(self, name: str, *, by_name: bool) -> None:
        """Record an accepted rollback request."""

    @step(name=["", "db", "key"])
    def pause(self, name: str) -> None:
        self.operator.pause(name, "")

    @step(name=list(NAMES))
    def rolled_back_by_hand(self, name: str) -> None:
        with contextlib.suppress(SwarmRefused):
            self.swarm.roll_back(self.ids[name])

    @step(name=list(NAMES), which=[0, -1], back=[1, 1, 2, None])
    def an_old_file_is_deployed(self, name: str, which: int, back: int | None) -> None:
        self.move_by_hand(self.ids[name], NAMES[name][which], back)

    @step(name=list(NAMES), what=["label", "scale", "env"])
    def edited(self, name: str, what: str) -> None:
        self.values += 1

        def change(spec: Json) -> None:
            if what == "label":
                spec["Labels"][f"l{self.values}"] = "x"
            elif what == "scale":
                spec["Mode"]["Replicated"]["Replicas"] = self.values % 4
            else:
                spec["TaskTemplate"]["ContainerSpec"]["Env"] = [f"E={self.values}"]

        self.edit_service(self.ids[name], change)

    @step(
        name=list(NAMES),
        replicas=range(4),
        away=[0, 1, 8],
        same=EITHER,
    )
    def deployed_again(self, name: str, replicas: int, away: int, same: bool) -> None:
        """A stack is removed and deployed again: nothing of a service is left but its name."""
        (self.ids[name],) = self.deploy_again([self.ids[name]], replicas, away, same=same)

    @step(path=["db", "key"], away=[1, 8])
    def a_failed_service_is_removed(self, path: str, away: int) -> None:
        """I15: its stack is removed as soon as a version has failed on it, and deployed again."""
        self.rotate(path, POISON)
        for _ in range(12):
            self.time_passes(1)
            for newest in self.look().versions_of("default", path)[:1]:
                for name, service_id in self.ids.items():
                    mark = newest.quarantines.get(service_id)
                    if mark and mark.by in FAILURE_CAUSES:
                        self.deployed_again(name, replicas=1, away=away, same=False)
                        return

    @step(path=["db", "key"], replicas=range(4), same=EITHER)
    def all_deployed_again_after_a_rollback(self, path: str, replicas: int, same: bool) -> None:
        """No service uses the operator's rollback target for a while."""
        self.a_whole_rotation(path, "good")
        self.wish(path, "rollback")
        self.time_passes(8)
        new_ids = self.deploy_again(list(self.ids.values()), replicas, 4, same=same)
        self.ids.update(zip(self.ids, new_ids, strict=True))

    @step(name=list(NAMES))
    def falls_ill(self, name: str) -> None:
        self.swarm.sick.add(name)

    @step(name=list(NAMES))
    def no_longer_passes(self, name: str) -> None:
        """Its tasks stay up, and its verification fails, if there is one."""
        self.refuted.add(name)

    @step()
    def all_are_cured(self) -> None:
        self.swarm.sick.clear()
        self.swarm.rejected.clear()
        self.refuted.clear()

    @step(name=list(NAMES), image=EITHER)
    def cannot_be_started(self, name: str, image: bool) -> None:
        """No node takes its tasks, or its image is on none."""
        (self.swarm.imageless if image else self.swarm.unplaced).add(name)

    @step(name=list(NAMES), times=range(1, 3))
    def a_rotation_that_cannot_be_started(self, name: str, times: int) -> None:
        """Tasks stay unscheduled, for two rotations even beyond the timeout."""
        self.swarm.unplaced.add(name)
        for _ in range(times):
            self.rotate("db" if "db" in NAMES[name] else "key", "good")
            self.time_passes(15)

    @step(name=list(NAMES))
    def an_image_goes_missing(self, name: str) -> None:
        """Swarm rolls back a healthy service, because its new tasks never start."""
        self.swarm.sick.discard(name)
        self.swarm.unplaced.discard(name)
        self.swarm.imageless.discard(name)
        self.edit_service(
            self.ids[name], lambda spec: spec["UpdateConfig"].update(FailureAction="rollback")
        )
        self.time_passes(8)
        self.swarm.imageless.add(name)
        self.rotate("db" if "db" in NAMES[name] else "key", "good")
        self.time_passes(8)

    @step()
    def all_can_be_started(self) -> None:
        self.swarm.unplaced.clear()
        self.swarm.imageless.clear()
