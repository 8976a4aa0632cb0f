"""The end of `adopt --copy`: the edit by which services get their variables from secrets."""

import time
from collections.abc import Mapping, Sequence
from typing import Any

from bridge import encode
from bridge.cli.output import say
from bridge.decide.services.restart_harm import harms_to_data
from bridge.model.configuration.desired import Desired
from bridge.model.swarm.view import group_by_key
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.copy_values import CopyOutcome, CopyResult, VariableInUse
from bridge.servers.swarm import Swarm
from bridge.setup.stack_edit import ServiceToEdit, describe_edits, services_with_value_in_command
from bridge.sidecar.image_shell import image_has_shell


def edits_for_variables(
    outcomes: Sequence[CopyOutcome],
    specs: Sequence[Mapping[str, Any]],
    swarm: Swarm,
    host: str,
    desired: Desired,
) -> tuple[list[str], bool]:
    """Return the edits that end the move of the copied variables, and whether none is missing.

    What the operator must do besides is printed on stderr.
    """
    values = [each.value for each in outcomes if isinstance(each.value, VariableInUse)]
    if any(each.result is CopyResult.LEFT and each.value in values for each in outcomes):
        return [], False  # a partial edit would cost the services a second restart
    by_service = group_by_key((value.variable.service, value) for value in values)
    hidden = set[str]().union(*(value.variable.texts for value in values))
    services, is_complete = [], True
    view = read_swarm_view(swarm, desired.instance, time.time())
    for spec in sorted(specs, key=lambda spec: spec["Name"]):
        name = spec["Name"]
        if name not in by_service or name not in view.service_by_name:
            continue
        image_name = spec["TaskTemplate"]["ContainerSpec"]["Image"]
        image = swarm.image(image_name)
        if image is None:
            pull = encode.shell("docker", "pull", image_name)
            say(f"The edit for {name} needs its image. Run `{pull}`, and repeat this.", err=True)
            is_complete = False
            continue
        services.append(
            ServiceToEdit(
                spec=spec,
                image=image.get("Config") or {},
                has_shell=_has_shell(name, image["Id"], host),
                secrets={value.variable.name: value.docker_name for value in by_service[name]},
                hidden=hidden,
                harms=harms_to_data(view.service_by_name[name], desired, view),
            )
        )

    for name in services_with_value_in_command(specs, hidden):
        say(
            f"Warning: {name} has one of these values in its command or health check, where no"
            " rotation replaces it. Let a shell read it there from a variable or a secret's file.",
            err=True,
        )
    return list(describe_edits(services)), is_complete


def _has_shell(service: str, image: str, host: str) -> bool:
    if not host.startswith("unix://"):
        # That client has neither the TLS nor the ssh settings of the configuration.
        say(f"Note: the edit assumes that the image of {service} has /bin/sh.", err=True)
        return True
    if image_has_shell(host, image):
        return True
    say(
        f"The image of {service} has no shell, so the edit mounts /bin/busybox. Install a static"
        " one on each node that may run the service, as with `apt-get install busybox-static`.",
        err=True,
    )
    return False
