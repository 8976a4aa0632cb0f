"""A team that rotates by hand follows the pages for a week, through the launcher and the guard.

Its Vault is a company's: see ``Company``.
"""

from functools import partial

import pytest

from tests.docs.hand_rotated import (
    ROTATE,
)
from tests.docs.stack_site import site
from tests.docs.team import NAMESPACE, Team, assert_shows_the_example
from tests.support.company import Company, documented_rights

__all__ = ["site"]  # fixtures

pytestmark = [pytest.mark.delivery, pytest.mark.timeout(3000)]


def _first_days(site):
    team = Team(site)
    team.move_in()
    team.deploy_the_edited_file()
    assert_shows_the_example(team.rotate("second"), ROTATE)
    team.replace_the_certificate()
    team.take_a_secret_away_and_remove_a_service()
    return team


def test_the_first_days(site):
    assert _first_days(site(1, company=Company)).needless_advice == []


def test_the_first_days_in_a_namespace(site, vault):
    if not vault.has_namespaces():
        pytest.skip("HashiCorp Vault has namespaces only with a licence")
    company = partial(Company, namespace=NAMESPACE)
    assert _first_days(site(1, company=company)).needless_advice == []


@pytest.mark.acceptance
def test_the_whole_week_with_a_worker_node(site):
    rights = documented_rights("To install and move in", "To set up a database", "To leave")
    team = _first_days(site(1, workers=1, company=partial(Company, rights=rights)))
    team.move_to_a_dynamic_role()
    team.remove_the_former_entry()
    team.publish_the_page()
    team.rotate("third")
    team.leave()
    assert team.needless_advice == []
