"""Can a service have the files of all its secrets at once?

The configuration is checked for that when it is read, and labels of services are not.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.services.bindings import Binding
from bridge.decide.services.files import obstacle
from bridge.model.swarm.service import Reference, Service
from bridge.model.swarm.spec import Raw, moved
from bridge.model.swarm.view import SwarmView


def kept_apart(service: Service, wants: Sequence[Binding], swarm: SwarmView) -> Sequence[Binding]:
    """Return the wants of a service, with those held whose files cannot be beside another's.

    One update moves all secrets of a service, and the engine refuses it as a whole. So a mistaken
    target would hold up the rotations of all others (I8). What changes no file goes first.
    """
    if not any(map(_has_new_files, wants)) or sum(want.swap is not None for want in wants) <= 1:
        return wants
    references: list[Raw] = [reference.write() for reference in service.references]
    found: dict[str, Binding] = {}
    for want in sorted(wants, key=_has_new_files):
        found[want.name] = want
        if want.swap is None:
            continue
        after = moved(references, want.swap)
        hold = None
        if _has_new_files(want):
            hold = obstacle(service, want.swap, tuple(map(Reference.read, after)), swarm)
        if hold:
            found[want.name] = replace(want, swap=None, hold=hold)
        else:
            references = after
    return [found[want.name] for want in wants]


def _has_new_files(want: Binding) -> bool:
    return want.swap is not None and bool(want.swap.adds or want.swap.changes)
