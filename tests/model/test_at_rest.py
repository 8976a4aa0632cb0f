"""The models with ``poll.at_rest``, and with commands between a write and its poll."""

import pytest

from bridge.operate.refusal import RequestRefused
from bridge.sources.kv.source import KvPath
from tests.model.harness.runs import EITHER, in_batches, run, run_batch, step
from tests.model.judges.promises import ids
from tests.model.models import leased_model
from tests.model.models.kv_model import Model
from tests.model.models.machine import NAMES
from tests.support.commands import at_rest, local_operator, run_command
from tests.support.requests import PATH, WITH_REQUESTS


class AtRest(Model):
    """The bridge polls at its real pace, so most cycles do not know what Vault has."""

    @step(**Model.begin.choices, period=[5, 30])
    def begin(self, period, **choices):
        self.period = period
        self.approved = set()
        self.settings = at_rest(self.settings, period)
        super().begin(**choices)

    @property
    def operator(self):
        return local_operator(self)

    def _polled_versions(self, path):
        document = self.former.vault.result_for(KvPath("", "kv", path))
        return {version.created: version for version in getattr(document, "versions", {}).values()}

    def polled_fate(self, write):
        """A cycle that gets only outdated answers cannot know of a deletion since that poll."""
        version = self._polled_versions(write.path).get(write.created)
        if version and not (version.destroyed or version.deletion_time):
            return "readable"
        return super().polled_fate(write)

    def reported_write(self, path):
        """A status is as of the latest poll."""
        polled = self._polled_versions(path)
        writes = self.ledger.writes_to(path)
        return next((write for write in reversed(writes) if write.created in polled), writes[-1])

    def cycles_come_to_rest(self):
        self.seconds_pass(self.period + 5)
        super().cycles_come_to_rest()

    def earlier_waves_have_the_version(self, service_id, before, after):
        """Only the value that preceded `approve --all-waves` may pass them."""
        passing = {i for i in after if any(value in self.swarm.value(i) for value in self.approved)}
        super().earlier_waves_have_the_version(service_id, before, after - passing)

    def _write_in_the_gap(self, path, times):
        self.restart()  # a path that has just changed is polled quickly
        self.cycle()
        for _ in range(times):
            self.rotate(path, "good")
        return self.current_value(path)

    def _services_with(self, value):
        specs = {name: self.swarm.service(self.ids[name])["Spec"] for name in NAMES}
        files = {name: "".join(map(self.swarm.value, ids(spec))) for name, spec in specs.items()}
        return {name for name, text in files.items() if value in text}

    @step(path=["db", "key"], times=[1, 2], sealed=EITHER)
    def a_write_is_rolled_back(self, path, times, sealed):
        value = self._write_in_the_gap(path, times)
        self.vault.away = sealed
        try:
            self.operator.rollback(path, None, "")
        except RequestRefused:
            return
        finally:
            self.vault.away = False
        self.a_rollback_is_requested(path, by_name=False)
        self.time_passes(self.period + 5)
        request = self.look().operator_requests.get(path)
        assert (request and request.refused) or not self._services_with(value)

    @step(path=["db", "key"], times=[1, 2])
    def a_write_is_approved(self, path, times):
        self.approved.add(self._write_in_the_gap(path, times))
        self.tick()
        self.operator.approve(path, "", all_waves=True)
        assert self.look().approvals[path].version == self.vault.current(path)


@pytest.mark.parametrize("seed", range(6))
def test_a_few_random_examples(seed):
    run(AtRest, seed, steps=20)


@in_batches
def test_many_random_examples(batch):
    run_batch(AtRest, batch, examples=200, steps=40)


@pytest.mark.parametrize(
    ("command", "code", "generation"),
    [
        ("approve db --outside-windows --wait", 0, 2),
        ("resume db --wait", 0, 2),
        ("rotate db --wait", 0, 2),
        ("pause db", 0, 1),
        ("retry db", 3, 2),
        ("resync db", 3, 2),
        ("rollback db", 3, 2),
        ("approve", "done", 2),
        ("resume", "done", 2),
        ("pause", "done", 1),
        ("retry", "refused", 2),
    ],
)
def test_a_request_after_an_unread_write_to_rotate_on(command, code, generation):
    """A command without a name is a request in Vault."""
    model = leased_model.at_rest(["rollback", "rollback"])
    model.settings = at_rest(WITH_REQUESTS)
    if "approve" in command:
        model.close_window(3600)
    if "resume" in command:
        model.operator.pause("db", "")
    model.restart()
    model.seconds_pass(2)
    model.vault.write("go", "2")
    model.tick()

    def generations():
        view = model.look()
        used = (v for v in view.versions_of("default", "db") if v.id in view.services_by_secret)
        return [version.identity.version for version in used]

    if isinstance(code, int):
        assert run_command(model, command)[0] == code
        assert code or generations() == [generation]
    else:
        flags = {"outside_windows": True} if command == "approve" else {}
        model.vault.put(PATH, {"command": command, "secret": "db", **flags})
        model.cycle()
        assert [answer.result for answer in model.look().vault_requests.answers] == [code]
    model.seconds_pass(50)
    assert generations() == [generation]
