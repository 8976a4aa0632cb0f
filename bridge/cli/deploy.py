"""The command ``deploy``, which applies an edit or a new image to the bridge's own stack."""

from typing import Any

import click

from bridge.cli.shared import Duration, Options, command
lazy from bridge.cli.deploy_steps import deploy_stack


@command
@click.option(
    "--image",
    metavar="IMAGE",
    help="The bridge's image; or $BRIDGE_IMAGE. Default: the deployed one.",
)
@click.option(
    "--proxy-image",
    metavar="IMAGE",
    envvar="HAPROXY_IMAGE",
    help="HAProxy's image, for `init --publish`; or $HAPROXY_IMAGE. Default: the deployed one, at"
    " first haproxy:3.0.",
)
@click.option("--with-registry-auth", is_flag=True, help="Send your registry login to the swarm.")
@click.option("--dry-run", is_flag=True, help="Check and show the plan; deploy nothing.")
@click.option("--force", is_flag=True, help="Deploy a valid file although `check` finds errors.")
@click.option("--yes", is_flag=True, help="Do not ask, even if this folder is a stale copy.")
@click.option("--timeout", cls=Duration, default="10m", help="How long to wait for the new bridge.")
@click.pass_obj
def deploy(options: Options, /, **given: Any) -> None:
    """Apply an edited configuration, or a new image, to the bridge's own stack.

    It checks the files with the bridge's login, names missing Vault rights, and shows the plan and
    the load on Vault. On an error the running bridge stays untouched; a secret or service that is
    held without the edit too is only a warning. Otherwise it deploys the stack, and waits until a
    new bridge leads. It exits with 5 if the new tasks fail, and with 3 after the timeout.

    It needs the launcher that `init` writes.
    """
    deploy_stack(options, given)
