"""The model of KV secrets with requests through Vault: each takes effect once, and in order."""

import contextlib
from collections import Counter

import pytest

from bridge.errors import SwarmError
from bridge.model.stored.vault_requests import VAULT_REQUESTS, RequestLog
from bridge.model.text.times import parse_nanoseconds
from tests.model.harness.process import SETTINGS
from tests.model.harness.runs import EITHER, in_batches, run, run_batch, step
from tests.model.models.kv_model import Model
from tests.model.models.machine import CANARY
from tests.support.requests import PATH, WITH_REQUESTS, snapshot

COMMANDS = ["pause", "resume", "retry", "approve", CANARY]


class Requests(Model):
    """Judges each write to the state config, by the labels before and after it.

    Attributes:
        due: The ``created_time`` of each request that was written while the path was followed.
        answered: How often each of these was answered.
    """

    settings = WITH_REQUESTS

    def __init__(self) -> None:
        super().__init__()
        self.due: set[str] = set()
        self.answered: Counter[str] = Counter()
        self._by_reason: dict[str, str] = {}
        self._restore = snapshot(self.vault)
        self._labels: dict[str, str] = {}
        write = self.swarm.set_config_labels

        def judged_write(config, labels):
            try:
                return write(config, labels)
            finally:
                self.verdicts.kept(self._judge_labels)()

        self.swarm.set_config_labels = judged_write

    def _judge_labels(self) -> None:
        config = self.swarm.config("vault-bridge.default.state")
        before, self._labels = self._labels, dict(config["Spec"]["Labels"]) if config else {}
        assert CANARY not in str(self._labels)
        former, log = (RequestLog.read(x.get(VAULT_REQUESTS)) for x in (before, self._labels))
        if not log.after:
            self.due.clear()
        new = [a.created for a in log.answers if a not in former.answers and a.result != "skipped"]
        for created in new:
            assert created in self.due, "it was written while requests were off"
            assert all(
                parse_nanoseconds(created) > parse_nanoseconds(other) for other in self.answered
            )
            self.answered[created] += 1
        for reason, created in self._by_reason.items():
            if reason in str(self._labels) and reason not in str(before):
                assert new == [created], "a request takes effect without its answer"

    @step(commands=[(a, b) for a in COMMANDS for b in COMMANDS], name=["", "db", "key"])
    def requested(self, commands: tuple[str, ...], name: str) -> None:
        """Two requests are written between two polls."""
        for command in commands:
            reason = f"reason-{len(self._by_reason)}."
            secret = {"secret": name} if name else {}
            number = self.vault.put(PATH, {"command": command, "reason": reason, **secret})
            created = self.vault.documents[PATH]["versions"][str(number)]["created_time"]
            self._by_reason[reason] = created
            if self.look().vault_requests.after:
                self.due.add(created)

    @step(command=COMMANDS[:2], after=range(2), done=EITHER, lost=EITHER)
    def interrupted_request(self, command: str, after: int, done: bool, lost: bool) -> None:
        self.cycle()
        self.requested((command, "pause"), "db")
        (self.an_answer_is_lost if lost else self.killed)(after, done)
        self.time_passes(2)

    @step(restore=EITHER)
    def requests_saved_or_restored(self, restore: bool) -> None:
        if restore:
            self._restore()
        else:
            self._restore = snapshot(self.vault)

    @step()
    def requests_are_off_for_a_while(self) -> None:
        self.settings = SETTINGS
        self.restart()
        self.cycle()
        self.requested(("pause",), "")
        self.settings = WITH_REQUESTS
        self.restart()

    def _run(self, step, *, reads_anew=True, hears_events=True):
        """A failed write of an answer ends the cycle, as for the running bridge."""
        if reads_anew and not self.has_trouble:
            return super()._run(step)
        with contextlib.suppress(SwarmError):
            return super()._run(step, reads_anew=reads_anew, hears_events=hears_events)
        return self.plan

    def teardown(self) -> None:
        self.vault.away = False
        self.time_passes(4)
        versions = self.vault.documents.get(PATH, {}).get("versions", {}).values()
        present = {version["created_time"] for version in versions}
        if self.look().has_state:
            newest = max(map(parse_nanoseconds, self.answered), default=0)
            assert not [
                created for created in present & self.due if parse_nanoseconds(created) > newest
            ]
        self.vault.delete_metadata(PATH)
        super().teardown()


def test_faults_around_requests() -> None:
    model = Requests()
    model.begin(("rollback",) * 3, (1, 1, 1), 3, everybody=False, lags=False, keep=2)
    model.time_passes(2)
    model.requested(("pause", "resume"), "db")
    model.requests_saved_or_restored(restore=False)
    for done in EITHER:
        model.interrupted_request("resume", 0, done, lost=done)
    model.requested(("resume", CANARY), "db")
    model.one_cycle()
    model.a_stale_look()
    model.another_bridge_acts()
    model.requests_saved_or_restored(restore=True)
    model.requested(("pause", "approve"), "key")
    model.one_cycle()
    model.requests_are_off_for_a_while()
    model.time_passes(2)
    assert list(model.answered.values()) == [1] * 10
    assert set(model.look().pauses) == {"key"}
    model.teardown()


@pytest.mark.acceptance
@pytest.mark.parametrize("seed", range(6))
def test_short_random_runs(seed: int) -> None:
    run(Requests, seed, steps=20)


@in_batches
def test_many_random_runs(batch: int) -> None:
    run_batch(Requests, batch, examples=100, steps=40)
