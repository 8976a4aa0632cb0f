"""What does ``resume`` end: a pause, or what a rollback has set aside?"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain

from bridge.decide.versions.cautions import cautions, what_stays
from bridge.decide.versions.lifted import lifted
from bridge.decide.versions.pending import is_rolled_back
from bridge.model.stored.requests import Do, OperatorRequest, pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView


@dataclass(frozen=True, slots=True)
class Resumption:
    """What a ``resume`` does.

    Attributes:
        said: What the operator is told, line by line.
        pauses: Names of the pauses that end; the empty one is for all secrets.
        released: Names of the secrets whose rollbacks end.
    """

    said: tuple[str, ...]
    pauses: tuple[str, ...] = ()
    released: tuple[str, ...] = ()


def resumption(
    name: str, wish: OperatorRequest, own: Mapping[str, Sequence[SecretVersion]], swarm: SwarmView
) -> Resumption:
    """Return what ``resume`` ends.

    1. A pause comes first, and rollbacks go on: a pause may hold the very rollback that the
       operator waits for. A lost state config holds everything too, so it is as a pause.
    2. Only where nothing is paused do rollbacks end.

    Args:
        name: The secret that it is for; empty for all.
        own: The mirrored versions of each such secret, newest first.
        swarm: As it was before the command was written.
    """
    back = tuple(n for n, mirrors in own.items() if is_rolled_back(mirrors, swarm.wishes.get(n)))
    aside = _set_aside(chain.from_iterable(map(own.__getitem__, back)))
    paused = pause_of(swarm.pauses, name) if name else swarm.pauses
    if paused or (not swarm.has_state and any(own.values())):  # 1
        said = (_of_pauses(name, swarm), *_of_rollbacks(name, back, aside))
        return Resumption(said, pauses=tuple(n for n in swarm.pauses if name in ("", n)))
    if back:  # 2
        ended = (
            f"No longer set aside by an operator: {aside}." if aside else _of_pauses(name, swarm)
        )
        told = (line for n in back for line in cautions(n, wish, own[n], swarm))
        return Resumption((ended, *told), released=back)
    if not name:
        return Resumption(("No secret is paused or rolled back.",))
    stays = what_stays(wish, own[name], swarm)
    return Resumption((f"{name} is neither paused nor rolled back.", *stays))


def _set_aside(own: Iterable[SecretVersion]) -> str:
    """Return the names of the Docker secrets that ``resume`` may release."""
    return ", ".join(mirror.docker_name for mirror in own if lifted(mirror, Do.RESUME))


def _of_pauses(name: str, swarm: SwarmView) -> str:
    """Return whether rolls continue: the pause of all secrets has no end for a single one."""
    if name and "" in swarm.pauses:
        return (
            f"All secrets are still {swarm.pauses[''].text}; `vault-bridge resume` lifts the pause."
        )
    return f"The rolls of {name or 'all secrets'} continue."


def _of_rollbacks(name: str, back: Sequence[str], aside: str) -> tuple[str, ...]:
    """Return what to tell of rollbacks that go on after a pause.

    Args:
        back: Names of the secrets that are rolled back.
        aside: Names of the Docker secrets that are set aside; empty where no bridge has done it.
    """
    if not back:
        return ()
    stays = f" Still set aside: {aside}." if aside else ""
    command = f"vault-bridge resume {name}".rstrip()
    return (f"The rollback of {', '.join(back)} goes on.{stays} Another `{command}` undoes it.",)
