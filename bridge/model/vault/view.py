"""The observed state of Vault, path by path.

An error is stored as its path's result, so that one failing path does not stop the others (I8).
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from bridge.model.advice.step import Steps
from bridge.model.reasons import Reason
from bridge.model.stored.leased import GenerationView
from bridge.model.versions.documents import Document, Unreadable
from bridge.model.versions.source import Source


def writer_of(created_by: Mapping[str, object]) -> str:
    """Describe who wrote a Vault version; return an empty string if that is unknown.

    The result names the writer that Vault recorded, and also the writer in the path's custom
    metadata. A CI pipeline logs in as one entity on behalf of many people, so only the metadata can
    name the person.

    Args:
        created_by: As in ``KvVersion``.
    """
    writers = [str(created_by[key]) for key in ("actor", "entity_id") if created_by.get(key)][:1]
    if declared := created_by.get("declared"):
        writers.append(f"{declared} (by the path's custom metadata)")
    return ", ".join(writers) or str(created_by.get("client_id") or "")


@dataclass(frozen=True, slots=True)
class Unusable(Unreadable):
    """The reason why Vault's current version cannot be used.

    Attributes:
        version: The version's number, if known.
        steps: The leader's advice to the operator, where the usual steps for the reason do not fit.
    """

    version: int | None = None
    steps: Steps = field(default=(), kw_only=True)


NOT_READ_YET = Unreadable(Reason.LOOKING_AGAIN, "Vault has yet to be asked for it")
NOT_QUERIED = Unreadable(
    Reason.VAULT_UNREACHABLE, "unknown, since Vault was not asked: run `status --vault`"
)


def means_vault_unavailable(answer: Document | Unreadable | None) -> bool:
    """Return whether an answer means that Vault is unavailable, and says nothing of the path."""
    return isinstance(answer, Unreadable) and answer.is_vault_unavailable


def unusable_version_number(why: Unreadable) -> int | None:
    """Return the number of the unusable version; None if it is unknown."""
    return why.version if isinstance(why, Unusable) else None


def advice_for_vault_error(why: Unreadable) -> Steps:
    """Return the leader's advice for a Vault error; empty if the reason's usual advice applies."""
    return why.steps if isinstance(why, Unusable) else ()


ALL_SECRETS = ""
"""The key in ``VaultErrors`` for an error that affects all secrets."""

VaultErrors = Mapping[str, Unreadable]
"""Vault errors by secret name: why the secret's current version cannot be used."""


@dataclass(frozen=True, kw_only=True, slots=True)
class VaultView:
    """The latest result of reading each path and role in Vault.

    Attributes:
        as_of: When its newest part was requested, seconds since the epoch.
        paths: The metadata or error for each of ``Desired.sources``.
        next_read: When the next read is due, seconds since the epoch; None if none is scheduled.
        generations: Leases and custody tokens by the id of the generation's Docker secret.
        inferred: Whether this view was derived from the swarm, without querying Vault.
        query_times: When each of ``paths`` was queried, if that was before ``as_of``.
        unmet: In an inferred view: why a requested secret does not exist, as far as the leader has
            published that.
        unusable: In an inferred view: why a secret's current version cannot be used, by secret
            name, as far as the leader has published that. Another secret on the same path may still
            be able to use it.
        triggered: The ``created_time`` of the newest write to ``poll.trigger`` that this cycle has
            handled. The paths that the write names, their leases and the swarm were all read after
            it.
        former_roles: The roles that have left the configuration while their credentials are in use.
            They are read only for the lifetimes of those credentials, and never cause a static role
            to be rotated.
        last_read: For each path with ``files: all`` that is unreadable now, what was last read.
    """

    as_of: float
    paths: Mapping[Source, Document | Unreadable]
    next_read: float | None = None
    generations: Mapping[str, GenerationView] = field(default_factory=dict)
    inferred: bool = False
    query_times: Mapping[Source, float] = field(default_factory=dict)
    unmet: VaultErrors = field(default_factory=dict)
    unusable: VaultErrors = field(default_factory=dict)
    triggered: str = ""
    former_roles: Mapping[Source, Document | Unreadable] = field(default_factory=dict)
    last_read: Mapping[Source, Document] = field(default_factory=dict)

    def with_former_roles(self, roles: Collection[Source]) -> VaultView:
        """Return the view with these roles marked as no longer configured.

        Their results move from ``paths`` to ``former_roles``.
        """
        if not roles:
            return self
        former = {role: self.result_for(role) for role in roles}
        paths = {source: answer for source, answer in self.paths.items() if source not in former}
        return replace(self, paths=paths, former_roles=former)

    def role(self, source: Source) -> Document | Unreadable | None:
        """Return the result of reading a role in Vault; None if the bridge does not poll it.

        This includes a role that has left the configuration while its credentials are in use.
        """
        return self.paths.get(source) or self.former_roles.get(source)

    def result_for(self, source: Source) -> Document | Unreadable:
        """Return the result for a path or role; ``NOT_READ_YET`` if it was never queried."""
        return self.paths.get(source, NOT_READ_YET)

    def queried_at(self, source: Source) -> float:
        """Return when a path or role was queried, seconds since the epoch."""
        return self.query_times.get(source, self.as_of)

    @property
    def unreachable_message(self) -> str:
        """The error message if Vault was unreachable for every path; otherwise empty."""
        errors = [
            document.message
            for document in self.paths.values()
            if isinstance(document, Unreadable) and document.reason == Reason.VAULT_UNREACHABLE
        ]
        return errors[0] if errors and len(errors) == len(self.paths) else ""

    @property
    def login_refused(self) -> bool:
        """Whether Vault is reachable but refuses the login."""
        return any(
            isinstance(document, Unreadable) and document.reason == Reason.LOGIN_REFUSED
            for document in self.paths.values()
        )
