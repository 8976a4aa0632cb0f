"""The leader lease, which decides which of an instance's bridges acts.

The lease is a label on a separate Docker config, so that its heartbeats wake no bridge and
overwrite no request.
"""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from bridge.errors import PARSE_ERRORS
from bridge.model.advice.stored import read_steps, write_steps
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds
from bridge.model.vault.view import (
    Unusable,
    VaultErrors,
    advice_for_vault_error,
    unusable_version_number,
)
from bridge.model.versions.labels import PREFIX

HOLDER_LABEL = f"{PREFIX}holder"

VAULT_ERRORS_LABEL = f"{PREFIX}seen"
"""The label with the leader's Vault errors, for commands that do not query Vault."""

_STEPS = "/steps"
"""The key in the ``seen`` label that holds the next steps, by secret name."""

_KEYS = ("id", "host", "process", "configuration", "at")

LEADER_LEASE_TTL = 30.0
"""Seconds for which an unrenewed lease excludes other bridges.

It must outlast an election of the swarm's own leader, which blocks writes for 10 to 20 s.
"""

_FINISHED_STATES = frozenset(("complete", "failed", "shutdown"))


def task_has_finished(tasks: Iterable[Mapping[str, Any]], container: str) -> bool:
    """Return whether the swarm knows that the task in a container has finished.

    The task must be ``complete``, ``failed`` or ``shutdown``. Its node reports these states after
    the container exits, and they are final. A stale answer from a manager can therefore miss an
    exit, but never show one that did not happen. ``rejected`` and ``orphaned`` do not count,
    because managers also set them without hearing from the node.
    """
    for task in tasks:
        with suppress(KeyError, TypeError):  # a malformed task shows nothing
            status = task["Status"]
            is_own = container and status["ContainerStatus"]["ContainerID"] == container
            if is_own and status["State"] in _FINISHED_STATES:
                return True
    return False


@dataclass(frozen=True, kw_only=True, slots=True)
class LeaderLeaseHolder:
    """The description that the leading bridge stores of itself in a Docker config.

    That config is the *leader lease*: the leader renews it, and a standby takes over if it expires.

    Attributes:
        id: A unique id that is never reused.
        host: The name of its machine or container, for display.
        process: Its process identity, by which a bridge on the same kernel can check whether it is
            still running; see ``leader``.
        configuration: The fingerprint of its configuration (``Desired.digest_for_peers``).
        at: When it last renewed the lease, RFC 3339, by its own clock; for display only.
        container: The id of its container; empty outside a container.
        vault_errors: The errors that it has seen in Vault, by secret name. Each says why the
            secret's current version cannot be used.
        watch_period: Seconds between its polls of each Vault path; 0 if not reported.
        has_exited: Whether this machine or the swarm shows that it has exited.
        unchecked: Why it cannot test a credential in use by logging in to the database
            (``precheck``), by secret name.
    """

    id: str
    host: str
    process: str
    configuration: str
    at: str
    container: str = ""
    vault_errors: VaultErrors = field(default_factory=dict)
    watch_period: float = 0.0
    has_exited: bool = False
    unchecked: Mapping[str, WhyCredentialIsUnchecked] = field(default_factory=dict)

    def write(self) -> str:
        """Serialise this description of the leader for the lease's label ``holder``."""
        raw = {key: getattr(self, key) for key in (*_KEYS, "container", "watch_period")}
        if self.unchecked:
            raw["unchecked"] = dict(self.unchecked)
        return json.dumps(raw)

    @classmethod
    def read(cls, labels: Mapping[str, str]) -> LeaderLeaseHolder | None:
        """Parse the leader's description from the labels of the Docker config that stores it.

        Return None if no bridge claims to lead, or if the label is damaged.
        """
        try:
            raw = json.loads(labels[HOLDER_LABEL])
            required = {key: str(raw[key]) for key in _KEYS}
            holder = cls(
                **required,
                container=str(raw.get("container", "")),
                vault_errors=read_vault_errors(labels.get(VAULT_ERRORS_LABEL, "{}")),
                watch_period=float(raw.get("watch_period", 0.0)),
                has_exited=False,
                unchecked=_read_why_credentials_are_unchecked(raw.get("unchecked")),
            )
            parse_nanoseconds(holder.at)
        except ValueError, KeyError, TypeError:
            return None
        return holder

    def age(self, now: float) -> float:
        """Return the seconds since the leader last renewed its claim to lead.

        This assumes that the leader's clock agrees with the clock of ``now``.
        """
        return max(0.0, now - parse_nanoseconds(self.at) / 1e9)

    def is_unexpired(self, now: float) -> bool:
        """Return whether the leader renewed its claim to lead within ``LEADER_LEASE_TTL``.

        This assumes that the leader's clock agrees with the clock of ``now``. Even if the claim has
        not expired, another bridge may take over if the leader has exited.
        """
        return self.age(now) <= LEADER_LEASE_TTL

    def leads(self, now: float) -> bool:
        """Return whether this bridge's claim to lead is unexpired, and no exit of it is known."""
        return self.is_unexpired(now) and not self.has_exited

    def has_configuration(self, desired: Desired) -> bool:
        """Return whether the leader runs with exactly this configuration."""
        return self.configuration == desired.digest_for_peers


def _read_why_credentials_are_unchecked(raw: object) -> dict[str, WhyCredentialIsUnchecked]:
    """Parse why the leader cannot test credentials by a database login, by secret name.

    A cause that only a later release knows is read as ``INCONCLUSIVE``.
    """
    if not isinstance(raw, dict):
        return {}
    causes_by_value = {cause.value: cause for cause in WhyCredentialIsUnchecked}
    return {
        name: causes_by_value.get(str(cause), WhyCredentialIsUnchecked.INCONCLUSIVE)
        for name, cause in raw.items()
    }


def write_vault_errors(errors: VaultErrors) -> str:
    """Serialise the leader's Vault errors for the ``seen`` label."""
    raw: dict[str, object] = {
        name: [error.reason, error.message, error.everywhere, unusable_version_number(error)]
        for name, error in errors.items()
    }
    steps = {
        name: write_steps(own)
        for name, error in errors.items()
        if (own := advice_for_vault_error(error))
    }
    if steps:
        raw[_STEPS] = [steps]
    return json.dumps(raw, ensure_ascii=False)


def read_vault_errors(text: str) -> VaultErrors:
    """Parse the leader's Vault errors from the label ``seen``, by secret name.

    Damaged entries and unknown reasons are skipped.
    """
    errors: dict[str, Unusable] = {}
    try:
        entries = json.loads(text).items()
    except ValueError, AttributeError:
        return errors
    for name, entry in entries:
        with suppress(ValueError, TypeError):
            reason, message, everywhere, version = entry
            number = None if version is None else int(version)
            errors[name] = Unusable(Reason(reason), str(message), bool(everywhere), version=number)
    with suppress(*PARSE_ERRORS):
        (steps,) = dict(entries)[_STEPS]
        for name in errors.keys() & steps.keys():
            errors[name] = replace(errors[name], steps=read_steps(steps[name]))
    return errors


def leader_lease_config_name(instance: str) -> str:
    """Return the name of the Docker config that records which bridge of an instance leads."""
    return f"{PREFIX}{instance}.leader"
