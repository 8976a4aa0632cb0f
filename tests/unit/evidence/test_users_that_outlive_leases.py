"""The records never show the end of a lease as the end of a user that has outlived it."""

from bridge.decide.credentials.stage import lease_action
from bridge.evidence.records import credential_validity_fields, leases_failing_revocation
from bridge.model.cycle.actions import Annotate, CredentialStep, MintGeneration
from bridge.model.reasons import Reason
from bridge.model.stored.leased import USER_LEFT, GenerationView, Gone
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import RETIRING
from tests.support.builders import (
    NOW,
    actions_of,
    generation_secret,
    leased_world,
    plan_of,
    service_of,
)
from tests.unit.evidence.validity_scenes import DESIRED


def test_a_user_that_is_left_has_no_confirmed_end():
    left = generation_secret(1, labels={USER_LEFT: "it moved", RETIRING: timestamp(NOW - 99)})
    lookups = {"db_v1": GenerationView(NOW, Gone(), Gone())}
    world = leased_world([left], [service_of("api", "db_v1")], lookups)
    (version,) = world.swarm.versions
    plan = plan_of(DESIRED, world)
    assert [stuck for stuck, _ in leases_failing_revocation(plan, world, NOW)] == [version]

    (issue,) = actions_of(plan, MintGeneration)
    assert not credential_validity_fields(issue, [version], world).get("invalid")
    release = lease_action(version, CredentialStep.RELEASE, Reason.RETIRING, "")
    mark = Annotate.for_version(version, reason=Reason.CREDENTIAL_ENDED, why="")
    for action in (release, mark):
        assert credential_validity_fields(action, [version], world) == {"unconfirmed": True}
