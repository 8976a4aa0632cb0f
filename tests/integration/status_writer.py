"""The writer of the status on a real Vault, with a made-up swarm."""

import uuid
from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from bridge.cli.wait.follow import wait_exit_code
from bridge.cli.wait.reader import RotationStatusReader
from bridge.config import Configuration
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import (
    DockerSettings,
    Settings,
    StatusSettings,
    VaultSettings,
)
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.versions.labels import GOOD, identity_labels
from bridge.publish.vault_status.writer import StatusWriter
from bridge.servers.vault import Vault
from bridge.sources.kv.metadata import parse_kv_metadata
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    desired_of,
    plan_of,
    service_of,
    wanted,
    world_of,
)
from tests.support.policies import policy_hcl
from tests.support.proxy import Proxy

DOCUMENT = "bridge-status/default/secrets/db"


class Scene:
    """The path `db`, and a bridge with the printed policy whose service has its current version."""

    def __init__(self, server, proxy):
        self.server, self.proxy, self.now, self.log = server, proxy, 0.0, Mock()
        self.policy = uuid.uuid4().hex
        self.mount = f"team/{self.policy}"
        server.mount_kv(self.mount)
        server.write(self.mount, "db", password="one")
        self.path = KvPath("", self.mount, "db")
        self.desired = desired_of(secrets=[wanted("db", "api", path=self.path)])
        status = StatusSettings(self.mount, annotate=True)
        self.settings = VaultSettings(
            address=proxy.address, auth=TokenFile(""), max_rps=1e4, status=status
        )
        self.grant()
        token = server.make_token(self.policy, no_default_policy=True)
        self.vault = Vault.with_token(self.settings, token)
        self.user = Vault.with_token(replace(self.settings, address=server.address), server.token)
        self.writer = self.new_writer()

    def close(self):
        self.vault.close()
        self.user.close()
        self.server.unmount(self.mount)

    def grant(self, deny=""):
        denied = f'path "{self.mount}/data/{deny}" {{ capabilities = ["deny"] }}' * bool(deny)
        self.server.policy(self.policy, policy_hcl(self.desired, self.settings) + denied)

    def new_writer(self):
        return StatusWriter(
            self.vault.session,
            self.settings.status,
            self.desired.instance,
            self.log,
            lambda: self.now,
        )

    def configuration(self):
        return Configuration(self.desired, Settings(vault=self.settings, docker=DockerSettings("")))

    def metadata(self):
        return self.server.get(f"{self.mount}/metadata/db")

    def world(self, tasks=None):
        document = parse_kv_metadata(self.metadata())
        labels = identity_labels(self.desired.instance, "db", self.path.current(document, 0)[1])
        secret = DockerSecret("id-db_v1", "db_v1", 0.0, {**labels, GOOD: PATH_CREATED})
        service = service_of("api", "db_v1", update_started=0.0)
        return world_of({self.path: document}, [secret], [service], tasks)

    def cycle(self, world=None, *, writer=None, after=1.0):
        """Return the requests that a cycle causes."""
        world, writer = world or self.world(), writer or self.writer
        self.now += after
        self.proxy.exchanges.clear()
        writer.update_from_cycle(self.configuration(), world, plan_of(self.desired, world), NOW)
        while writer.write():
            pass
        return [(e.method, e.path.rpartition("/")[2]) for e in self.proxy.exchanges]

    def waiting(self, *instances, path="db"):
        reader = RotationStatusReader(self.user, f"{self.mount}/{path}", (), instances)
        goal = reader.goal(None, until_unused=False)
        return lambda: wait_exit_code(reader.poll(goal))

    def code(self, *instances, path="db"):
        return self.waiting(*instances, path=path)()

    def read(self, path=DOCUMENT):
        return self.server.get(f"{self.mount}/data/{path}")["data"]

    def delete(self, path, part="metadata"):
        self.server.call("DELETE", f"{self.mount}/{part}/{path}")


@pytest.fixture
def scene(vault, tmp_path):
    with closing(Proxy(vault.address, tmp_path)) as proxy, closing(Scene(vault, proxy)) as scene:
        assert scene.code() == 3
        scene.cycle()
        assert scene.code() == 0
        assert not scene.log.mock_calls
        yield scene


def writes(sent):
    return [name for method, name in sent if method != "GET"]
