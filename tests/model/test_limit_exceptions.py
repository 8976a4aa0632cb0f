"""Scripts in which I7 lets an update exceed ``max_in_flight``, and its judge must know that."""

import pytest

from tests.model.harness.bench import is_being_updated
from tests.model.judges.promises import ids
from tests.model.models.kv_model import Model
from tests.model.models.tidy_models import TidyLeasedDeploys


def test_the_repair_of_a_service_between_two_crashes_takes_no_place():
    model = Model()
    model.begin(
        actions=("pause", "continue", "pause"),
        replicas=(1, 0, 0),
        in_flight=1,
        everybody=False,
        lags=True,
        keep=1,
        waves=(("b",),),
        verified=True,
        settle=0.0,
        holds_drift=False,
        failing="crash",
    )
    model.deadlines_are_suspended()
    model.falls_ill(name="a")
    model.a_failed_service_is_removed(path="db", away=8)
    assert model.swarm.writes.count(f"update {model.ids['c']}") == 1
    model.teardown()


class CountsExempt(TidyLeasedDeploys):
    """Counts the updates that leave an alias with a failed version while another is in flight."""

    exempt = 0

    def is_limited(self, service_id, before):
        is_limited = super().is_limited(service_id, before)
        had = map(self.look().version_by_id.get, self.version_ids(ids(before)))
        has_failed = any(version and version.has_failed for version in had)
        others = (raw for raw in self.swarm.services() if raw["ID"] != service_id)
        self.exempt += has_failed and not is_limited and any(map(is_being_updated, others))
        return is_limited


@pytest.mark.acceptance
def test_an_alias_with_a_failed_version_is_freed_for_an_unproven_one_at_once():
    model = CountsExempt()
    model.begin(
        actions=("pause", "rollback"),
        replicas=(2, 2),
        in_flight=1,
        everybody=True,
        lags=False,
        default=20.0,
        longest=120.0,
        every=None,
        verified=False,
        kind="dynamic",
        crashes=False,
        settle=8.0,
        holds_drift=True,
        waves=(),
        max_services=None,
        failing="crash",
    )
    model.deadlines_are_suspended()
    model.the_database_is_away(times=3)
    model.deployed_in_a_loop(every=15)
    model.ill_during_a_rotation(name="a", seconds=90)
    model.a_role_changes(name="mq", default=60.0, longest=100000.0)
    model.cleaned_up_during_a_rotation(name="db", kind="poison", cycles=3, stopped=True)
    model.deployed_again(name="b", replicas=1, away=8, same=True)
    model.the_swarm_is_lost_during_a_rotation(name="db", cycles=0, standby=True)
    model.time_passes(times=2)
    model.a_role_changes(name="db", default=20.0, longest=100000.0)
    model.configs_are_cleaned_up(seconds=5, pauses_one=True)
    model.ill_during_a_rotation(name="b", seconds=25)
    model.teardown()
    assert model.exempt
