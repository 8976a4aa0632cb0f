"""A stack with credentials in variables follows "Move in", under requests, with only Docker."""

import hashlib
import json
import re
import subprocess
import uuid
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from tests.docs.hand_rotated import ADOPT, CONVERT, COPY, INCLUDE, PAGE, ROTATE
from tests.docs.pages import blocks, for_a_test, script_of, sections
from tests.docs.stack_edits import merge_printed_edit
from tests.docs.stack_site import IMAGE, site
from tests.support.backends import Redis
from tests.support.images import debian, docker, import_django, wheels
from tests.support.lab import ROOT
from tests.support.processes import eventually
from tests.support.relay import Relay
from tests.support.swarm import PrivateSwarm

__all__ = ["site"]  # fixtures

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(1800)]

_STACK = """\
version: "3.8"
services:
  web:
    image: web:local
    environment:
      DATABASE_URL: postgresql://shop:{password}%2F@{host}:{postgres}/postgres
      REDIS_URL: redis://vault:{redis_password}@{host}:{redis}/0
      SECRET_KEY: {secret_key}
      API_KEY: {api_key}
      LOG_LEVEL: info
    healthcheck: {{interval: 3s, timeout: 60s, retries: 1, start_period: 300s}}
    deploy:
      replicas: 2
      endpoint_mode: dnsrr
      update_config: {{order: start-first, failure_action: rollback}}
  worker:
    image: shop:local
    command: python -m twelve_factor.worker
    stop_signal: KILL
    deploy: {{endpoint_mode: dnsrr}}
  backup:
    image: busybox:local
    command: cp /run/secrets/db_password /dev/null
    secrets: [db_password]
    deploy: {{endpoint_mode: dnsrr, mode: replicated-job}}
secrets:
  db_password: {{external: true}}
"""

# The worker's image has no shell. This one has, and its own entrypoint, command and health check.
_WEB_IMAGE = """\
docker run --name web --network none -v /bin/busybox:/busybox:ro shop:local /busybox sh -c \\
  'mkdir -p /bin && cp /busybox /bin/busybox && /bin/busybox --install -s /bin'
docker commit --change 'ENV PATH=/opt/vault-bridge/bin:/bin' \\
  --change 'ENTRYPOINT ["python", "-m", "gunicorn", "-b", ":8000", "--threads", "2"]' \\
  --change 'CMD ["django.core.wsgi:get_wsgi_application()"]' \\
  --change 'HEALTHCHECK CMD test -n "$SECRET_KEY" && wget -qO- http://127.0.0.1:8000/' web web:local
"""

_CUSTOMER = """\
docker service create --detach --no-resolve-image --name customer --network shop_default \\
  --endpoint-mode dnsrr busybox:local sh -c \\
  'while :; do echo "$(wget -qO- http://web:8000/ 2>&1 || echo failed)"; sleep 0.3; done'
"""


class Shop:
    """The application, and an operator whose commands and edits are counted."""

    def __init__(self, site):
        self.site, self.file = site, site.manager.home / "shop.yml"
        self.commands, self.edits = [], 0
        redis = site.exit_stack.enter_context(closing(Redis(site.folder / "redis")))
        for port in (site.postgres.port, redis.port):
            relay = Relay(site.nodes.namespace("m1"), PrivateSwarm.ADDRESS, port)
            site.exit_stack.enter_context(closing(relay))
        self.values = {
            name: f"x{uuid.uuid4().hex}" for name in ("password", "secret_key", "api_key")
        }
        self.values["redis_password"] = redis.password
        site.postgres.execute(f"create user shop password '{self.values['password']}/'")
        site.swarm.create_secret("db_password", f"{self.values['password']}/\n".encode())
        import_django(site.swarm, "shop:local", Path(__file__).with_name("twelve_factor"))
        site.sh(_WEB_IMAGE)

        places = {"host": PrivateSwarm.ADDRESS, "postgres": site.postgres.port, "redis": redis.port}
        stack = yaml.safe_load(_STACK.format(**self.values, **places))
        stack["services"]["worker"]["environment"] = dict(stack["services"]["web"]["environment"])
        self.file.write_text(yaml.safe_dump(stack))
        site.sh(for_a_test("docker stack deploy -c shop.yml shop"))
        eventually(lambda: len(site.swarm.tasks("shop_web")) == 2, seconds=300)
        site.sh(_CUSTOMER)

    def type_in(self, script):
        """Run a page's commands, and count each; a pipeline is one."""
        lines = (line for line in script.splitlines() if not line.startswith("set -"))
        self.commands += [each for line in lines for each in line.split("&&") if each.strip()]
        output = self.site.sh(for_a_test(script))
        assert not self.has_value(output)
        return output

    def has_value(self, text):
        return any(value in text for value in self.values.values())

    def answers(self):
        """Wait for more requests; return the signature and key of the latest. None has failed."""
        count = len(self.site.log_of("customer").splitlines())
        eventually(lambda: len(self.site.log_of("customer").splitlines()) >= count + 10)
        answers = self.site.log_of("customer").splitlines()
        assert [each for each in answers if not re.fullmatch(r"\S+ [0-9a-f]{64}", each)] == []
        (answer,) = set(answers[-10:])
        eventually(lambda: f"ok {answer}" in self.site.log_of("shop_worker"))
        return answer.split()

    def has_moved(self):
        specs = [t["Spec"] for s in ("shop_web", "shop_worker") for t in self.site.swarm.tasks(s)]
        state = self.site.swarm.service("shop_web").get("UpdateStatus", {}).get("State")
        return state == "completed" and len(specs) == 3 and not self.has_value(json.dumps(specs))


def prepare_a_bare_manager(site):
    """Leave the manager with a clone and a base image, and without Python or `make`."""
    docker(site.swarm, "image", "rm", IMAGE)
    docker(site.swarm, "import", str(debian()), "python:3.15-slim")
    subprocess.run(["git", "clone", "--quiet", ROOT, site.manager.home / "clone"], check=True)
    site.manager.environ["WHEELS"] = str(wheels())
    for name in ("python", "python3", "python3.15", "make"):
        (site.manager.home / "tools" / name).symlink_to("/bin/false")


def test_no_request_fails_and_nobody_types_a_value(site):
    site = site(1)
    shop = Shop(site)
    signature, api_key = shop.answers()
    prepare_a_bare_manager(site)

    (installation,) = blocks(sections(PAGE)["Install the bridge"])
    build, init, deploy = installation.splitlines()
    shop.type_in(f"(cd clone; {build})\n{init}")
    site.hurry()
    site.manager.edit("bridge.yaml", "# at_rest: 30s", "at_rest: 1s")
    shop.type_in(deploy)
    site.manager.edit("bridge.yaml", "\ninstance:", f"\n{INCLUDE}instance:")
    shop.edits += 1
    shop.type_in(script_of(PAGE, CONVERT))
    copied = shop.type_in(script_of(PAGE, COPY))
    assert "The image of shop_worker has no shell" in copied
    assert "DATABASE_URL of shop_web, shop_worker" in shop.type_in(script_of(PAGE, ADOPT))
    assert "HandMadeInUse" in site.sh("vault-bridge status")
    merge_printed_edit(shop.file, copied)
    shop.edits += 1
    shop.type_in(script_of(PAGE, "Variables"))
    assert (len(shop.commands), shop.edits) == (10, 2), shop.commands

    eventually(shop.has_moved, seconds=300)
    assert shop.answers() == [signature, api_key]
    specs = site.sh("docker service inspect --format '{{json .Spec}}' $(docker service ls -q)")
    assert not shop.has_value(specs + site.sh("cat shop.yml; grep -rh '' /etc/vault-bridge"))
    paths = site.vault.call("LIST", "secret/metadata/shop")["data"]["keys"]
    assert paths == ["api_key", "db_password", "redis_password", "secret_key"]

    assert "revoke" in site.sh(f"new=second\n{script_of(PAGE, ROTATE)}")
    assert shop.answers() == [signature, hashlib.sha256(b"second").hexdigest()]
    assert "HandMadeInUse" not in site.sh("vault-bridge status")
    assert site.guards_log("guard_allowed")
    assert site.refusals() == []
    print(f"{len(site.log_of('customer').splitlines())} requests")
