"""What becomes of a command that no bridge has carried out yet, when another one is given?

The later one wins, and what does not contradict it is carried out too.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from bridge.decide.versions.lifted import lifted
from bridge.model.stored.requests import Do, OperatorRequest
from bridge.model.stored.secret_version import SecretVersion

_LIFTING = frozenset({Do.RETRY, Do.RESUME})
_STAYS = _LIFTING | {Do.ROTATE, Do.RESYNC}


def joined(wish: OperatorRequest, pending: OperatorRequest | None) -> OperatorRequest:
    """Return what to write in place of a pending wish.

    1. ``retry`` and ``resume`` only let versions be used again. So they cancel neither each other
       nor what makes a new version. They come first, since that may have to wait for Vault.
    2. A leaked credential is still ended at once where ``rotate`` is repeated without that option.
    3. Everything else takes the place of what is pending.
    """
    earlier = _queue(pending)
    if wish.do in _LIFTING:  # 1
        return replace(wish, then=tuple(w for w in earlier if w.do in _STAYS - {wish.do}))
    if wish.do == Do.ROTATE:  # 2
        same = [wish, *(w for w in earlier if w.do == Do.ROTATE)]
        at_once, first = any(w.at_once for w in same), any(w.first for w in same)
        return replace(wish, at_once=at_once, first=first)
    return wish  # 3


def cancelled(wish: OperatorRequest, pending: OperatorRequest | None) -> tuple[Do, ...]:
    """Return the pending commands that are not carried out any more because of a later one."""
    written = joined(wish, pending)
    kept = {written.do, *(w.do for w in written.then)}
    return tuple(w.do for w in _queue(pending) if w.do not in kept)


def is_rolled_back(own: Iterable[SecretVersion], pending: OperatorRequest | None) -> bool:
    """Return whether an operator has set a version aside, or a rollback is to do so."""
    return any(lifted(m, Do.RESUME) for m in own) or (
        pending is not None and pending.do == Do.ROLLBACK
    )


def _queue(pending: OperatorRequest | None) -> tuple[OperatorRequest, ...]:
    if pending is None or pending.refused:
        return ()
    return pending.alone, *pending.then
