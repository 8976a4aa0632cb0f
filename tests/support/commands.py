"""Operators' commands beside the bridge of a ``Bench``, which runs whenever they wait."""

import json
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock, patch

from click.testing import CliRunner

from bridge.cli import cli
from bridge.cli.shared import Options
from bridge.config import Configuration
from bridge.errors import BridgeError
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.operate import follow  # noqa: F401 - imported before `Swarm` is patched
from bridge.operate.fresh_read import ask_leader_to_read_vault
from bridge.operate.requests import Operator


def at_rest(settings, seconds=30.0):
    """Return the settings with the pace that `init` writes."""
    return replace(settings, poll_interval=None, poll_at_rest=seconds)


def _holder(bench, *_):
    seen = bench.plan.vault_errors if bench.plan else {}
    return LeaderLeaseHolder(
        id="1", host="m1", process="", configuration="", at=bench.clock.text, vault_errors=seen
    )


def read_by_leader(bench, secrets):
    with patch("bridge.operate.fresh_read.read_lease_holder", partial(_holder, bench)):
        return ask_leader_to_read_vault(
            bench.swarm, "default", bench.clock, secrets, sleep=lambda _: bench.seconds_pass(1)
        )


def local_operator(bench):
    read_vault = partial(read_by_leader, bench)
    return Operator(bench.swarm, bench.desired, clock=bench.clock, read_vault=read_vault)


def run_command(bench, line, then=lambda: None):
    """Run a command line; return its exit code and its reply.

    Args:
        then: Called once, as soon as the request is stored or refused.
    """
    once = Mock(side_effect=then)

    def sleep(_):
        if not once.called:
            once()
        bench.seconds_pass(1)

    configuration = Configuration(bench.desired, bench.settings)
    operator = local_operator(bench)
    with (
        patch.object(Options, "load", return_value=configuration),
        patch.object(Options, "screen"),
        patch.object(bench.swarm, "close", create=True),
        patch("bridge.cli.requests.Swarm", return_value=bench.swarm),
        patch("bridge.cli.requests.Operator", return_value=operator),
        patch("bridge.operate.follow.read_lease_holder", partial(_holder, bench)),
        patch("bridge.operate.follow.Clock", return_value=bench.clock),
        patch("bridge.operate.follow.time", SimpleNamespace(sleep=sleep)),
    ):
        try:
            result = CliRunner().invoke(cli, [*line.split(), "--json"], catch_exceptions=False)
            outcome = result.exit_code, json.loads(result.stdout)["asked"]
        except BridgeError as error:
            outcome = error.exit_code, str(error)
    if not once.called:
        once()
    return outcome
