"""The repeated `precheck`: only a confirmed refusal counts."""

from dataclasses import replace

import pytest

from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.reasons import Reason
from bridge.model.versions.labels import RETIRING
from bridge.servers import rechecks
from tests.support.builders import generation_secret, leased, leased_world
from tests.support.fakes import Clock

PRECHECK = Precheck(engine=Engine.MYSQL, host="db", port=3306)
UNREACHABLE = VaultRefused(Reason.PRECHECK_FAILED, "it cannot be reached")


class Scene:
    """One kept login, and a database that gives scripted answers."""

    def __init__(self) -> None:
        self.clock = Clock()
        self.rechecks = rechecks.PeriodicLoginChecks(self.clock)
        self.answers: list[str | VaultRefused] = []
        self.worked_before: list[bool] = []
        (self.version,) = leased_world([generation_secret(1)]).swarm.versions
        self.rechecks.remember_login("db", self.version.identity, {"password": "c4n4ry"}, PRECHECK)

    def log_in(self, _precheck, _fields, *, worked_before):
        self.worked_before.append(worked_before)
        answer = self.answers.pop(0)
        if isinstance(answer, VaultRefused):
            raise answer
        return answer

    def refusals_after(self, seconds, precheck=PRECHECK):
        secrets = [replace(leased(), prechecks=(precheck,))]
        self.rechecks.refusals(secrets, [self.version])
        self.clock.now += seconds
        self.rechecks.refusals(secrets, [self.version])
        # `threading.enumerate` omits a thread that is ending, although it is still alive.
        for thread in vars(self.rechecks)["_threads"].values():
            thread.join()
        return self.rechecks.refusals(secrets, [self.version])


@pytest.fixture
def scene(monkeypatch) -> Scene:
    scene = Scene()
    monkeypatch.setattr(rechecks, "log_in", scene.log_in)
    monkeypatch.setattr(rechecks, "CONFIRM_AFTER", 0.0)
    return scene


def test_two_refusals_count_once_the_interval_has_passed(scene: Scene) -> None:
    scene.answers = ["denied", "denied"]
    assert scene.refusals_after(59) == {}
    assert scene.refusals_after(1) == {"id-db_v1": "denied"}
    assert scene.worked_before == [True, True]
    assert "c4n4ry" not in repr(vars(scene.rechecks))


@pytest.mark.parametrize("answers", [[""], [UNREACHABLE], ["denied", ""], ["denied", UNREACHABLE]])
def test_an_outage_or_a_single_refusal_proves_nothing(scene: Scene, answers) -> None:
    scene.answers = list(answers)
    assert scene.refusals_after(60) == {}
    assert not scene.answers


def test_another_database_counts_only_after_it_has_accepted_the_login(scene: Scene) -> None:
    other = replace(PRECHECK, host="typo")
    scene.answers = ["denied", "", "denied", "denied"]
    assert scene.refusals_after(60, other) == {}
    assert scene.refusals_after(60, other) == {}
    assert scene.refusals_after(60, other) == {"id-db_v1": "denied"}


def test_the_login_of_a_retiring_generation_is_dropped(scene: Scene) -> None:
    valid = scene.version
    retiring = generation_secret(1, labels={RETIRING: "2027-01-01T00:00:00Z"})
    (scene.version,) = leased_world([retiring]).swarm.versions
    scene.refusals_after(60)
    scene.version = valid
    scene.refusals_after(60)
    assert not scene.worked_before


def test_a_login_is_unchecked_while_tries_prove_nothing(scene: Scene) -> None:
    scene.rechecks.keeps_running = True
    assert scene.rechecks.unchecked([scene.version]) == {}
    scene.answers = [UNREACHABLE, "", "denied"]
    scene.refusals_after(60)
    assert scene.rechecks.unchecked([scene.version]) == {
        "db": WhyCredentialIsUnchecked.INCONCLUSIVE
    }
    scene.refusals_after(60)
    assert scene.rechecks.unchecked([scene.version]) == {}
    scene.refusals_after(60, replace(PRECHECK, host="typo"))
    assert scene.rechecks.unchecked([scene.version]) == {
        "db": WhyCredentialIsUnchecked.INCONCLUSIVE
    }


def test_another_process_has_no_password(scene: Scene) -> None:
    restarted = rechecks.PeriodicLoginChecks()
    assert restarted.unchecked([scene.version]) == {"db": WhyCredentialIsUnchecked.NO_BRIDGE}
    restarted.keeps_running = True
    assert restarted.unchecked([scene.version]) == {"db": WhyCredentialIsUnchecked.NO_PASSWORD}
