"""A secret whose precheck tries it every five minutes, and what its outputs say."""

from dataclasses import replace

from bridge.decide.inputs.shared_prechecks import with_shared_prechecks
from bridge.model.configuration.probe import Engine
from bridge.model.reasons import Reason, State
from bridge.report.next_step import next_step
from bridge.report.revocation import revocation_lines
from tests.unit.decide.versions.checked import PRECHECK, Checked

LOGIN = replace(PRECHECK, every=300.0)
API = replace(LOGIN, engine=Engine.HTTP, url="https://api/me")
DAY = 86400


def watched(precheck=LOGIN, *more, **settings):
    bench = Checked(*more, precheck=precheck, share=with_shared_prechecks, **settings)
    bench.settle()
    return bench


def later(bench, seconds):
    bench.clock.now += seconds
    bench.seconds_pass(6)


def said(bench):
    return " ".join([*revocation_lines(bench.plan.conditions), next_step(bench.condition("pw"))])


def shown(bench, name="pw"):
    return bench.condition(name).state, bench.condition(name).reason


REFUSED = State.DEGRADED, Reason.CREDENTIAL_ENDED
FINE = State.SYNCED, Reason.UP_TO_DATE
DOUBTFUL = State.SYNCED, Reason.PRECHECK_FAILED
