"""`init --existing` leaves out the commands only for a login of the configured method."""

from unittest.mock import Mock

import pytest

from bridge.cli.init import stack as init_stack
from tests.unit.sidecar.initialised import init


@pytest.mark.parametrize(
    ("method", "secrets", "services", "exists"),
    [
        ("approle", ["vault_role_id", "vault_secret_id"], [], True),
        ("approle", ["vault_role_id", "vault_secret_id_v2"], ["bridge_bridge"], True),
        ("approle", ["vault_role_id"], [], False),
        ("jwt", ["vault_role_id", "vault_secret_id"], ["bridge_bridge"], False),
        ("jwt", ["vault_jwt"], [], False),
        ("jwt", ["vault_jwt"], ["bridge_bridge"], True),
    ],
)
def test_commands_are_printed_unless_the_login_exists(
    tmp_path, monkeypatch, method, secrets, services, exists
):
    swarm = Mock()
    swarm.secrets.return_value = [{"Spec": {"Name": name}} for name in secrets]
    swarm.services.return_value = [{"Spec": {"Name": name}} for name in services]
    monkeypatch.setattr(init_stack, "operator_swarm_client", lambda _: swarm)
    init(tmp_path, "--auth", method)
    output = init(tmp_path, "--existing", "--guard").stdout
    assert ("The login exists" in output) == exists
    assert ("vault write" in output) != exists
