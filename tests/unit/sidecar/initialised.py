"""An `init` that needs no swarm."""

from click.testing import CliRunner

from bridge.cli import cli
from tests.unit.cli.init_options import ADDRESS, NONE


def init(folder, *words):
    environ = NONE | {"VAULT_ADDR": ADDRESS}
    if "--existing" in words:  # it asks the swarm for the login
        environ["DOCKER_HOST"] = f"unix://{folder}/no-engine"
    return CliRunner().invoke(cli, ["-c", f"{folder}/bridge.yaml", "init", *words], env=environ)
