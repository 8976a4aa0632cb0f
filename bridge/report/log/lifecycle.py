"""Logs who leads, and what keeps cycles from running. Each change is logged once."""

from __future__ import annotations

from typing import Any

from bridge.errors import SwarmError
from bridge.model.reporting.events import Event
from bridge.runtime.logs import where


class Lifecycle:
    """Remembers which problem was logged last.

    Args:
        log: A structlog logger.
    """

    def __init__(self, log: Any) -> None:
        self._log = log
        self._trouble: type[Exception] | None = None

    def tell_lead(self, leader: str, *, leads: bool) -> None:
        """Log that this bridge leads now, or that another one with a known host does."""
        if leads:
            self._log.info(Event.LEADS)
        elif leader:
            self._log.info(Event.STANDS_BY, leader=leader)

    def tell_given_up(self, error: Exception) -> None:
        """Log that a cycle was abandoned."""
        self._log.warning(Event.CYCLE_CANCELLED, message=str(error))

    def tell_trouble(self, error: Exception) -> str:
        """Log why a cycle failed, once for the same kind of problem; return the reason in words.

        The words contain no value.
        """
        known = isinstance(error, SwarmError)
        words = str(error) if known else f"unexpected error: {where(error)}"
        kind = SwarmError if known else type(error)
        if self._trouble == kind:
            return words
        self._trouble = kind
        if known:
            self._log.warning(Event.SWARM_UNREACHABLE, message=words)
        else:
            self._log.error(Event.CYCLE_FAILED, error=where(error))
        return words

    def tell_cycle(self) -> None:
        """Log that cycles run again, at the first one after a problem."""
        if self._trouble is not None:
            self._log.info(Event.CYCLES_RESUMED)
        self._trouble = None
