"""A Django application follows the database page under requests, and then leaves the bridge."""

import json
import re
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.docs.pages import for_a_test, script_of, steps
from tests.docs.stack_site import DATABASE, LEAVE, Site
from tests.support.images import import_django
from tests.support.processes import eventually
from tests.support.relay import Relay
from tests.support.swarm import PrivateSwarm

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(1800)]

_STACK = """\
version: "3.8"
services:
  api:
    image: shop:local
    command: python -m gunicorn -b :8000 --threads 2 django.core.wsgi:get_wsgi_application()
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8000/"]
      interval: 8s
      timeout: 300s
      start_period: 300s
    deploy: {replicas: 2, update_config: {order: start-first, failure_action: rollback}}
    secrets:
      - db_password
      - former_dsn
secrets:
  db_password: {external: true}
  former_dsn: {external: true}
"""

_CUSTOMER = """\
docker service create --detach --no-resolve-image --name customer --network shop_default \\
  --endpoint-mode dnsrr shop:local python -m django_shop.customer
"""


class DjangoSite(Site):
    """The README's installation, with an application that logs in as the administrator."""

    def hurry(self):
        """Run one bridge with few health checks, which compete with the shop for processors."""
        super().hurry()
        self.manager.edit("bridge.yml", "interval: 4s", "interval: 15s")
        self.manager.edit("bridge.yml", "timeout: 30s", "timeout: 300s")
        self.manager.edit("bridge.yml", "replicas: 2", "replicas: 1")

    def log_in_as_a_master(self):
        """A managed database has such a user in place of a superuser."""
        password = self.manager.environ["PGPASSWORD"]
        self.postgres.execute(f"create user shop_master createrole createdb password '{password}'")
        self.manager.environ |= {"PGUSER": "shop_master", "APP_USER": "shop_master"}

    def start_shop(self):
        import_django(self.swarm, "shop:local", Path(__file__).with_name("django_shop"))
        relay = Relay(self.nodes.namespace("m1"), PrivateSwarm.ADDRESS, self.postgres.port)
        self.exit_stack.callback(relay.close)
        self.sh("createdb shop")
        (self.manager.home / "shop.yml").write_text(for_a_test(_STACK))
        dsn = "postgresql://$PGUSER:$PGPASSWORD@db:5432/shop"
        self.run(f"printf %s {dsn} | docker secret create former_dsn -")
        self.run("vault-bridge sync; docker stack deploy -c shop.yml shop")
        is_api = json.dumps({"name": ["shop_api"]})
        eventually(lambda: bool(self.swarm.call("GET", "/containers/json", filters=is_api)))
        self.migrate("0001")
        self.wait_for("former_dsn")
        self.sh(_CUSTOMER)

    def run(self, script):
        address = f"{PrivateSwarm.ADDRESS}:{self.postgres.port}"
        return self.sh(for_a_test(script).replace("db:5432", address))

    def migrate(self, number):
        newest = "$(docker ps -q -f name=shop_api | sed -n 1p)"
        output = self.sh(f"docker exec {newest} python -m django migrate django_shop {number}")
        assert f"Applying django_shop.{number}" in output

    def answers(self):
        return self.log_of("customer").splitlines()

    def serving_user(self):
        """Wait for more requests, and return their database user. None so far has failed."""
        count = len(self.answers())
        eventually(lambda: len(self.answers()) >= count + 20)
        answers = self.answers()
        assert [answer for answer in answers if not answer.startswith("ok ")] == []
        (answer,) = set(answers[-10:])
        return answer.removeprefix("ok ")

    def roles(self):
        return {name for (name,) in self.postgres.rows("select rolname from pg_roles")}

    def custody_tokens(self):
        accessors = self.vault.call("LIST", "auth/token/accessors")["data"]["keys"]
        tokens = [self.vault.put("auth/token/lookup-accessor", accessor=a) for a in accessors]
        return [token for token in tokens if token["data"].get("role") == "swarm-bridge"]


@pytest.fixture(params=["superuser", "master"])
def site(request, run_directory, clean, stack_can_run):
    with ExitStack() as exit_stack:
        site = DjangoSite(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, clean)
        site.init()
        site.sh("vault-bridge deploy --yes")
        if request.param == "master":
            site.log_in_as_a_master()
        site.start_shop()
        yield site


def test_no_request_fails(site):
    log = site.postgres.folder / "log"
    former_roles = site.roles()
    assert site.serving_user() == site.manager.environ["PGUSER"]

    *prepare, switch, rotate = steps(DATABASE)
    log_start = len(log.read_text())
    output = site.run(script_of(DATABASE, *prepare))
    proof_user = re.search(r"(v-\S+) logs in", output)[1]
    assert site.serving_user() == site.manager.environ["PGUSER"]
    assert "may be away for 112h before shop_dsn" in site.sh("vault-bridge check")

    site.run(script_of(DATABASE, switch))
    site.wait_for("shop_dsn")
    site.migrate("0002")
    first = site.serving_user()
    assert first.startswith("v-")
    (token,) = site.custody_tokens()
    assert token["data"]["ttl"] > 168 * 3600

    site.run(script_of(DATABASE, rotate))
    site.migrate("0003")
    second = site.serving_user()
    assert second != first
    assert site.roles() - former_roles == {"shop_owner", "shop_vault_admin", second}

    for step in steps(LEAVE):
        site.run(script_of(LEAVE, step))
    site.migrate("0004")
    assert site.serving_user() == "shop_static"
    assert site.roles() - former_roles == {"shop_owner", "shop_static"}
    assert site.custody_tokens() == []
    owners = "select relowner::regrole::text from pg_class where relnamespace = %s::regnamespace"
    assert set(site.postgres.rows(owners, "public", database="shop")) == {("shop_owner",)}
    # The pool would hide a refused login from the requests, by trying again.
    refusal = r".*(?:authentication failed|not permitted to log in|permission denied).*"
    refusals = re.findall(refusal, log.read_text()[log_start:])
    # Only the script is refused: the dry run's unknown user, and in the proof a wrong password
    # and the credential that it has revoked.
    assert len(refusals) == 3, refusals
    assert 'user "probe-' in refusals[0]
    assert proof_user in refusals[1]
    assert proof_user in refusals[2]
    print(f"{len(site.answers())} requests")
