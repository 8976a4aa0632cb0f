"""Checks of what the bridge tells operators after a cycle, by its words alone."""

import re

from bridge.model.reasons import Reason
from bridge.report.next_step import next_step

_COMMAND = re.compile(r"`(?:vault-bridge|vault|docker) ")
_KIND = re.compile(r"declare (\S+) a \w+[^`]*`kind: (\w+)`")
_SCALED = re.compile(r"scale (\S+) to 0[^`]*`[^`]*`: `on_finished_job: scale_to_zero`")


def messages_hold_no_command(plan):
    """Commands are the steps' business, which know when they help."""
    services = (service for condition in plan.conditions for service in condition.services)
    for reported in (*plan.holds, *plan.notices, *plan.conditions, *services):
        assert not _COMMAND.search(reported.message), reported.message


def no_advised_key_is_set(desired, world, plan):
    """The advice on any reason that a secret or its services have names no key that is set."""
    secrets = {secret.name: secret for secret in desired.secrets}
    services = world.swarm.service_by_name
    for condition in plan.conditions:
        secret = secrets.get(condition.name)
        causes = {condition.root_reason, *(service.reason for service in condition.services)}
        for cause in causes - {Reason.UP_TO_DATE} if secret else ():
            text = next_step(condition, cause=cause)
            assert not (secret.aliases and "`alias: true`" in text), text
            assert not (secret.lease.rotate_every and "`lease.rotate_every`" in text), text
            assert all(
                services[name].configured_kind != kind for name, kind in _KIND.findall(text)
            ), text
            assert not any(services[name].scales_to_zero for name in _SCALED.findall(text)), text
