"""While a service has a dead credential, its failures blame no other secret (I17)."""

import pytest

from bridge.model.stored.secret_version import SecretVersion
from tests.model.models.leased_model import LeasedModel, at_rest
from tests.support.fakes import POISON

ACTIONS = ["rollback", "pause"]


def newest(model: LeasedModel, name: str) -> SecretVersion:
    return model.look().versions_of("default", name)[0]


def locked_out(action: str) -> LeasedModel:
    """Return a model whose services crash on ``db``, which a pause keeps from being replaced."""
    model = at_rest([action, action], crashes=True)
    model.pause("db")
    model.somebody_revokes("db", 0, custody=False)
    model.time_passes(3)
    return model


def pass_without_blame(model: LeasedModel, name: str, seconds: int) -> None:
    for _ in range(seconds):
        model.time_passes(1)
        assert not newest(model, name).quarantined, newest(model, name).quarantines


@pytest.mark.parametrize("action", ACTIONS)
@pytest.mark.parametrize("name", ["key", "mq"])
def test_version_that_arrives_in_a_lockout_is_never_set_aside(name: str, action: str) -> None:
    model = locked_out(action)
    if name == "key":
        model.the_plain_one_is_rotated()
    else:
        model.rotate("mq", "", "")
    pass_without_blame(model, name, 30)
    assert not model.is_reported_synced(name)
    model.resume_all()
    pass_without_blame(model, name, 45)
    assert (newest(model, name).identity.version, bool(newest(model, name).good)) == (2, True)
    assert model.is_reported_synced("db")


@pytest.mark.parametrize("action", ACTIONS)
@pytest.mark.parametrize("seconds", [2, 4])
def test_credential_that_dies_during_a_rollout_does_not_fail_it(seconds: int, action: str) -> None:
    model = at_rest([action, action], crashes=True)
    model.the_plain_one_is_rotated()
    model.time_passes(seconds)
    model.somebody_revokes("db", 0, custody=False)
    pass_without_blame(model, "key", 50)
    assert model.is_reported_synced("key")


@pytest.mark.parametrize("action", ACTIONS)
def test_bad_version_is_still_found_once_the_credential_is_replaced(action: str) -> None:
    model = locked_out(action)
    model.vault.write("key", POISON)
    model.time_passes(15)
    model.resume_all()
    model.seconds_pass(100)
    assert newest(model, "key").failed_service_ids
    assert newest(model, "key").id not in model.look().services_by_secret
    assert model.is_reported_synced("db"), model.plan.holds
