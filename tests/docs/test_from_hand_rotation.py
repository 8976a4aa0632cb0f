"""A swarm that rotates by hand follows the migration page, behind the guard."""

from contextlib import closing

import pytest

from tests.docs.hand_rotated import HandRotated, install
from tests.docs.pages import for_a_test, instead
from tests.docs.reader import new_reader, reader
from tests.docs.stack_site import DEPLOY, EXAMPLE, INIT, ROTATE, SHOP, site
from tests.support.guard import GuardProcess
from tests.support.lab import FORKS

__all__ = ["new_reader", "reader", "site"]  # fixtures

pytestmark = [pytest.mark.delivery, pytest.mark.timeout(1800)]


def test_convert_says_what_the_guard_hides_from_it(reader):
    reader.swarm.create_secret("smtp_v1", b"first")
    reader.swarm.create_service("mail", replicas=0, secrets=[("smtp_v1", "smtp")])
    guard = GuardProcess(FORKS, reader.folder, reader.swarm.host)
    reader.exit_stack.enter_context(closing(guard))
    reader.edit("poll:", f"docker: {{host: '{guard.address}'}}\npoll:")
    guard.configure(reader.config.read_text())
    assert "The guard hides images" in reader.sh("vault-bridge config convert 2>&1")
    assert guard.refusals() == []


@pytest.mark.acceptance
def test_twenty_secrets_move_in_through_the_launcher(site):
    site = site(1)
    swarm = HandRotated(site.swarm, services=8, secrets=20)
    install(site)
    swarm.move_in(site)
    assert site.refusals() == []
    assert site.sh("vault-bridge config show | grep -c ' kv:'") == "20\n"
    assert "secrets: {}" in site.sh("vault-bridge config convert")


@pytest.mark.acceptance
@pytest.mark.parametrize("has_v1", [True, False])
def test_the_readme_gives_its_example_to_no_existing_service(site, has_v1):
    site = site(1)
    swarm = HandRotated(site.swarm, services=8 if has_v1 else 1, secrets=20)
    if not has_v1:
        site.sh("docker secret rm db_password_v1")
    before = swarm.state()
    output = site.sh(EXAMPLE + INIT)
    assert "the name db_password belongs to the hand-made" in output
    site.hurry()
    site.manager.edit("bridge.yaml", "# at_rest: 30s", "at_rest: 1s")
    rotate = instead(ROTATE, {" wait ": " wait --timeout 20s "})
    site.sh(for_a_test(f"set +e\n{DEPLOY}\n{SHOP}{rotate}true"))
    assert "vault-bridge adopt db_password" in site.sh("vault-bridge status", 3)
    assert swarm.state() == before
