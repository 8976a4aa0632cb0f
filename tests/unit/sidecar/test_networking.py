"""`init --network`, and the networks that a command of the launcher needs."""

from unittest.mock import Mock

import pytest

from bridge.errors import Exit
from bridge.model.reporting.findings import Finding, Level
from bridge.sidecar.checks import with_network_hint_if_unreachable
from bridge.sidecar.stack_file import Networking, read_stack
from tests.unit.sidecar.initialised import init


def networks(folder):
    return read_stack(folder / "bridge.yml", {"BRIDGE_IMAGE": "any"}).networking.networks


@pytest.mark.parametrize("name", ["infra", "vault", "nowhere", "default", "no", "1.0"])
def test_any_name_is_joined_beside_the_stacks_own_network(tmp_path, name):
    assert init(tmp_path, "--guard", "--network", name, "--network", "data").exit_code == 0
    assert networks(tmp_path) == {"bridge_vault", name, "data"}


def test_a_stack_that_is_written_again_keeps_its_networks(tmp_path):
    init(tmp_path, "--guard", "--network", "infra")
    again = "--existing", "--network", "data"
    assert init(tmp_path, *again, "--guard").exit_code == 2
    assert init(tmp_path, *again, "--write-stack", "--force").exit_code == 0
    assert networks(tmp_path) == {"bridge_vault", "infra", "data"}


@pytest.mark.parametrize("words", [["host"], ["a,b"], [""], ["infra", "--run-as", "machine"]])
def test_an_unusable_network_writes_nothing(tmp_path, words):
    assert init(tmp_path, "--network", *words).exit_code == 2
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "[::1]"])
@pytest.mark.parametrize("run_as", ["stack", "machine"])
def test_only_a_stack_is_warned_of_a_loopback_address(tmp_path, host, run_as):
    result = init(tmp_path, "--address", f"http://{host}:8200", "--run-as", run_as)
    assert result.exit_code == 0
    assert ("-dev-listen-address" in result.stderr) == (run_as == "stack")


@pytest.mark.parametrize("hosts", [["db:fd00::1"], ["db=fd00::1"], {"db": "fd00::1"}])
def test_a_task_equals_its_stack_file(hosts):
    service = {"networks": {"a": None, "b": {}}, "extra_hosts": hosts, "dns": "10.0.0.2"}
    container = {"Hosts": ["fd00::1 db"], "DNSConfig": {"Nameservers": ["10.0.0.2"]}}
    specs = {"Name": "s_a"}, {"Name": "infra"}, {"Name": "ingress", "Ingress": True}
    attachments = [{"Network": {"Spec": spec}} for spec in specs]
    task = {"Spec": {"ContainerSpec": container}, "NetworksAttachments": attachments}
    definitions = {"a": None, "b": {"external": {"name": "infra"}}}
    assert Networking.of_compose(service, definitions, "s") == Networking.of_task(task)


def test_a_command_that_cannot_join_the_networks_only_warns(monkeypatch):
    monkeypatch.delenv("BRIDGE_STAND_IN", raising=False)
    finding = Finding(Level.ERROR, "secrets.db.precheck", "", Exit.HELD, unreachable="db")
    assert with_network_hint_if_unreachable(finding, Mock()).code == Exit.DONE
