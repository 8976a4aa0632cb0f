"""Turns one request from Vault into the labels that the operator's command would write."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from bridge.decide.credentials.due import rotation_request
from bridge.decide.vault_requests import (
    BadRequest,
    VaultRequest,
    is_paused_since,
    require_not_overtaken,
    understand,
)
from bridge.decide.versions.approvals import approval_for, for_next_generation
from bridge.model.advice.spelling import Spelling
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.stored.requests import NEXT_GENERATION, Approval
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import instant
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Source
from bridge.operate.requests import Operator
from bridge.servers.swarm import Swarm

_COMMAND = re.compile(r"`vault-bridge (approve|pause|resume|retry)(?: ([^\s`]+))?`")
_FLAG = re.compile(r"`--(all-waves|outside-windows)`")


def in_request_terms(text: str) -> str:
    """Rewrite the commands and flags that a text advises as the fields of a request.

    It stays for other programs. It would also rewrite a quoted reason, so replies use ``Spelling``.
    """
    text = _COMMAND.sub(lambda m: f"`command={m[1]}" + (f" secret={m[2]}`" if m[2] else "`"), text)
    text = _FLAG.sub(lambda m: f"`{m[1].replace('-', '_')}=true`", text)
    return text.replace("--reason", "`reason`")


@dataclass(frozen=True, kw_only=True, slots=True)
class Origin:
    """Where a request comes from.

    Attributes:
        by: The name for labels and evidence.
        written: Vault's ``created_time`` of the request.
        read_versions: Reads a KV path's metadata now. Raises ``VaultError``.
    """

    by: str
    written: str
    read_versions: Callable[[Source], KvDocument]


@dataclass(slots=True)
class LabelChanges:
    """Changes to the state config that are yet to be written."""

    put: dict[str, str] = field(default_factory=dict)
    drop: list[str] = field(default_factory=list)


class VaultOperator(Operator):
    """An operator who acts on one view, and whose labels the caller writes with the answer.

    Attributes:
        changes: The labels of the request, after ``carry_out``.
    """

    _spelling = Spelling.VAULT

    def __init__(
        self,
        swarm: Swarm,
        desired: Desired,
        view: SwarmView,
        origin: Origin,
        clock: Callable[[], float],
    ) -> None:
        super().__init__(swarm, desired, by=origin.by, clock=clock)
        self._view = view
        self._origin = origin
        self._only_version: int | None = None
        self._is_for_one = False
        self.changes = LabelChanges()

    def understand(self, fields: dict[str, object]) -> VaultRequest:
        """Parse a version's fields. Raises ``BadRequest``."""
        names = {secret.name for secret in self._secrets(self._view)}
        names.update(version.secret for version in self._own_versions(""))
        return understand(fields, sorted(names))

    def carry_out(self, request: VaultRequest) -> str:
        """Return the command's reply. Raises ``BadRequest``, and as the command does."""
        name, why = request.secret, request.reason
        require_not_overtaken(request, self._origin.written, self._own_versions(name), self._view)
        if request.command == "pause":
            # Without a reason, the later pause stays as it is, so no waiting `resume` can lift it.
            is_overtaken = is_paused_since(name, self._origin.written, self._view)
            return self.pause(name, "" if is_overtaken else why)
        if request.command == "resume":
            return self.resume(name, why)
        if request.command == "retry":
            return self.retry(name, why)
        self._only_version, self._is_for_one = request.version, bool(name)
        return self.approve(
            name, why, all_waves=request.all_waves, outside_windows=request.outside_windows
        )

    def _own_versions(self, name: str) -> list[SecretVersion]:
        own = (v for v in self._view.mirrors if v.instance == self._desired.instance)
        return [version for version in own if name in ("", version.secret)]

    # --- the version that an approval reaches ----------------------------------------------------

    def _approval_of(self, name: str, terms: Approval, view: SwarmView) -> Approval | None:
        """Approve only what existed, or was requested, when the request was written."""
        versions = self._versions(view, name)
        approval = approval_for(terms, versions, view)
        secret = next((s for s in self._secrets(view) if s.name == name), None)
        if secret and self._is_for_one:
            # The bridge may not have seen yet what was written just before the request.
            if secret.leased:
                approval = self._of_requested_generation(secret, terms, versions) or approval
            else:
                approval = self._of_current_version(secret, terms, approval, versions)
        if approval is None:
            return None
        if self._came_later(approval, versions):
            if not self._is_for_one:
                return None
            raise BadRequest(
                f"version {approval.version} of {name} is newer than this request",
                hint="write the request again if you mean that version",
            )
        if self._only_version not in (None, approval.version):
            raise BadRequest(
                f"the version of {name} that waits is {approval.version}, not that one"
            )
        return approval

    def _of_current_version(
        self,
        secret: DesiredSecret,
        terms: Approval,
        of_mirrored: Approval | None,
        versions: list[SecretVersion],
    ) -> Approval | None:
        """Return the approval of Vault's current version, which need not be mirrored yet."""
        document = self._origin.read_versions(secret.source)
        readable = secret.source.versions(document, self._clock())
        current = next((i for i in readable if i.version == document.current), None)
        if current is None:
            raise BadRequest(f"{secret.source} has no current version", hint="write one first")
        if all(version.identity != current for version in versions):
            return replace(terms, version=current.version, created=current.created)
        return of_mirrored if of_mirrored and of_mirrored.covers(current) else None

    def _of_requested_generation(
        self, secret: DesiredSecret, terms: Approval, versions: list[SecretVersion]
    ) -> Approval | None:
        """Return the approval of the generation that ``lease.rotate_on`` has requested, if any."""
        path = secret.lease.rotate_on
        if not (path and versions and terms.outside_windows):
            return None
        rotation = rotation_request(path, self._origin.read_versions(path), versions[0])
        if rotation is None or self._is_later(rotation.created):
            return None
        return for_next_generation(terms, versions)

    def _came_later(self, approval: Approval, versions: list[SecretVersion]) -> bool:
        if approval.created == NEXT_GENERATION:
            rotation = self._view.wishes.get(versions[0].secret)
            return rotation is not None and self._is_later(rotation.at)
        version = next((v for v in versions if approval.covers(v.identity)), None)
        if version and version.requested:
            return self._is_later(version.requested.created)  # a generation is as old as its cause
        return self._is_later(approval.created)

    def _is_later(self, time: str) -> bool:
        try:
            return instant(time) > instant(self._origin.written)
        except ValueError:
            return True  # nothing shows that it existed

    # --- in place of the swarm -------------------------------------------------------------------

    def _read_swarm(self) -> SwarmView:
        return self._view

    def _reply(self, *lines: str) -> str:
        return "\n".join(lines)

    def _write(self, put: dict[str, str], drop: list[str] | None = None) -> None:
        self.changes = LabelChanges(put, drop or [])
