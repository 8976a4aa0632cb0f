"""`rotate --wait=ended` ends for a credential that no service uses, and so never becomes good."""

from dataclasses import replace

import pytest

from bridge.decide.commands.pending_work import pending_revocations, still_valid_former_generations
from tests.unit.decide.credentials.revocation_site import DB, ENDINGS, Site


def _wait_until_ended(site):
    for _ in range(20):
        site.seconds_pass(1)
        view = site.look()
        if not pending_revocations(view.versions_of("default", "db"), view):
            (condition,) = site.plan_without_vault().conditions
            return still_valid_former_generations(condition)
    raise AssertionError("the command still waits")


@pytest.mark.parametrize("ending", ["rotate", "now", "revoke-first"])
def test_the_wait_ends_with_the_former_credential(ending):
    site = Site(replace(DB, services=()))
    ENDINGS[ending](site)
    assert _wait_until_ended(site) == []
    site.assert_revoked()


@pytest.mark.parametrize(("ending", "kept"), [("rotate", [1]), ("now", []), ("revoke-first", [])])
def test_the_good_credential_of_a_removed_service_is_revoked_or_reported(ending, kept):
    site = Site(DB)
    site.swarm.remove_service(site.api)
    site.settle()
    ENDINGS[ending](site)
    assert _wait_until_ended(site) == kept
    assert (site.first_users <= site.users()) == bool(kept)
