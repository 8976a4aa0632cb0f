"""The repeated `precheck` of a lease: only a clear and confirmed refusal counts."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from bridge.model.configuration.desired import Desired
from bridge.model.configuration.probe import Engine, Precheck, PrecheckFailure
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.sources.database.source import DatabaseRole
from tests.model.harness.bench import Bench
from tests.model.harness.providers import answered_by
from tests.support.builders import leased
from tests.support.rollout_rules import serial_rollout

PRECHECK = Precheck(engine=Engine.MYSQL, host="db", port=3306)
AWAY = PrecheckFailure("it cannot be reached", is_refusal=False)
DENIED = PrecheckFailure("denied", is_refusal=True)
OTHER_ERROR = PrecheckFailure("no such database", is_refusal=False, is_answer=True)


class Scene(Bench):
    """One service with a lease, and a database that gives scripted answers, and then accepts."""

    def __init__(self):
        super().__init__()
        self.answers = []
        self.swarm.deploy("api", 1, "pause")
        secret = replace(leased("api", role=DatabaseRole("", "db", "db")), prechecks=(PRECHECK,))
        self.vault.leases.set_role("db", 36000.0, 1e6)
        self.desired = Desired(
            instance="default", secrets=(secret,), rollout=serial_rollout(bake=2.0)
        )

    def try_value(self, _precheck, _fields):
        return self.answers.pop(0) if self.answers else None

    def is_replaced_after(self, *answers):
        """Let the next try come, and return whether its answers have cost the credential."""
        before = self.plan.conditions[0].vault_version
        self.answers = list(answers)
        self.clock.now += 60 - self.clock() % 60
        self.seconds_pass(15)
        assert not self.answers
        return self.plan.conditions[0].vault_version != before

    def reload(self, precheck):
        runner = self.process().prechecks
        secret = replace(self.desired.secrets[0], prechecks=(precheck,))
        self.desired = replace(self.desired, secrets=(secret,))
        self.restart()
        with patch("bridge.loop.wiring.PrecheckRunner", lambda _clock: runner):
            self.process()

    @property
    def unchecked(self):
        return self.plan.conditions[0].unchecked


@pytest.fixture
def scene():
    scene = Scene()
    with answered_by(scene.try_value), patch("bridge.apply.lease_manager.log_in", return_value=""):
        scene.seconds_pass(15)
        yield scene


def test_two_refusals_replace_the_credential(scene):
    assert scene.is_replaced_after(DENIED, DENIED)


def test_an_outage_a_single_refusal_or_another_error_proves_nothing(scene):
    for answers in ([None], [AWAY], [DENIED, None], [DENIED, AWAY], [OTHER_ERROR]):
        assert not scene.is_replaced_after(*answers)


def test_another_database_counts_only_after_it_has_accepted_the_login(scene):
    scene.reload(replace(PRECHECK, host="typo"))
    assert not scene.is_replaced_after(DENIED)
    assert scene.unchecked == WhyCredentialIsUnchecked.INCONCLUSIVE
    assert not scene.is_replaced_after(None)
    assert scene.is_replaced_after(DENIED, DENIED)


def test_a_replaced_credential_is_not_tried_again(scene):
    scene.is_replaced_after(DENIED, DENIED)
    scene.answers = [None, DENIED]
    scene.clock.now += 60 - scene.clock() % 60
    scene.seconds_pass(15)
    assert scene.answers == [DENIED]


def test_a_login_is_unchecked_while_tries_prove_nothing(scene):
    assert scene.unchecked is None
    scene.is_replaced_after(AWAY)
    assert scene.unchecked == WhyCredentialIsUnchecked.INCONCLUSIVE
    scene.is_replaced_after(None)
    assert scene.unchecked is None


def test_another_process_has_no_password(scene):
    scene.restart()
    scene.cycle()
    assert scene.unchecked == WhyCredentialIsUnchecked.NO_PASSWORD
    scene.process().prechecks.keeps_running = False
    scene.cycle()
    assert scene.unchecked == WhyCredentialIsUnchecked.NO_BRIDGE
