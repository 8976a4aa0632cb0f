"""A bridge at rest does little but read metadata, so a read may cost no more than hvac's own.

Bytecode instructions are counted, so that neither the machine nor its load matters.
"""

from contextlib import closing
from pathlib import Path

import hvac

from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.runtime.cancellation import Cancellation
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath
from tests.bench.stubs import MOUNT, VaultStub, path_of
from tests.unit.instructions import instructions

MOST = 0.95
"""Limit for the cost of a read, relative to hvac's; letting hvac build each request gives 1.17."""


def test_a_read_costs_less_than_one_of_hvac(tmp_path: Path) -> None:
    (tmp_path / "token").write_text("t")
    with closing(VaultStub(1)) as stub:
        path = path_of(0)
        settings = VaultSettings(address=stub.address, auth=TokenFile(str(tmp_path / "token")))
        client = hvac.Client(url=stub.address, token="t")
        # The cost of hvac's search for proxies depends on the environment and on Python's version.
        client.session.trust_env = False
        with closing(Vault(settings).for_thread(Cancellation().for_background_thread())) as vault:

            def ours() -> object:
                return vault.kv.metadata(KvPath("", MOUNT, path))

            def theirs() -> object:
                return client.secrets.kv.v2.read_secret_metadata(path, mount_point=MOUNT)["data"]

            assert ours() == theirs()  # which connects both of them
            cost, bare = instructions(ours), instructions(theirs)
    assert cost < MOST * bare, cost / bare
