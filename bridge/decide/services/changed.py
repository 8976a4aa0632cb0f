"""When did the secrets of a service change there, and which one changed last?

If a service fails on versions that were good for it, that one is the first to suspect.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from bridge.decide.services.bindings import Binding
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.text.times import moment


def changed_at(service: Service, mirrors: Iterable[SecretVersion]) -> float | None:
    """Return when a roll of a service to one of these versions last began or ended.

    In seconds since the epoch; None where nobody has rolled it. Of a roll that Swarm rolled back,
    the mark alone is left.
    """
    changes: list[float] = []
    for mirror in mirrors:
        record, mark = mirror.records.get(service.id), mirror.asides.get(service.id)
        block = mirror.blocks.get(service.id)
        changes += [moment(record.done or record.at)] if record else []
        changes += [moment(found.at) for found in (mark, block) if found]
    return max(changes, default=None)


def changed_last(service: Service, wants: Collection[Binding]) -> frozenset[str]:
    """Return the names of the secrets that changed last at a service, several if in one update.

    Empty where that tells nothing: nobody has rolled it, or all changed at once.
    """
    found = ((want.name, changed_at(service, want.target.own)) for want in wants)
    times = {name: at for name, at in found if at is not None}
    latest = max(times.values(), default=None)
    last = frozenset(name for name, at in times.items() if at == latest)
    return last if len(last) < len(wants) else frozenset()
