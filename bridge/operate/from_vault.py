"""Turns one request from Vault into the labels that the operator's command would write.

Commands such as `pause` are stored as labels on a Docker config, the *state config*. A team without
access to Docker requests them by a write to a KV path. The request may be read long after it was
written, so it must not undo a later command, or approve a later version.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from bridge.decide.commands.requested_version import ApprovalRequest
from bridge.decide.commands.vault_requests import (
    BadRequest,
    VaultRequest,
    is_paused_since,
    parse_request,
    require_no_later_command,
)
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.model.advice.spelling import RequestChannel
from bridge.model.configuration.desired import Desired
from bridge.model.stored.requests import Approval
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.vault_reads import VaultReadAnswer
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Source
from bridge.operate.fresh_read import (
    mark_if_writes_repeat_current_value,
    read_vault_paths_of_secrets,
)
from bridge.operate.requests import Operator
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault


@dataclass(frozen=True, kw_only=True, slots=True)
class RequestOrigin:
    """Where a request comes from.

    Attributes:
        by: The name for labels and evidence.
        written: Vault's ``created_time`` of the request.
        read_versions: Reads a KV path's metadata now. Raises ``VaultError``.
        vault: Reads the fields of ``files: all``, to see which of them a write has changed.
    """

    by: str
    written: str
    read_versions: Callable[[Source], KvDocument]
    vault: Vault | None = None


@dataclass(slots=True)
class LabelChanges:
    """Changes to the state config that are yet to be written."""

    put: dict[str, str] = field(default_factory=dict)
    drop: list[str] = field(default_factory=list)


class OperatorForVaultRequests(Operator):
    """Runs a command on a fixed view of the swarm, and collects its labels instead of writing them.

    The caller writes them together with the reply, so that a request is carried out only once.

    Attributes:
        changes: The labels of the request, after ``carry_out``.
    """

    _spelling = RequestChannel.VAULT

    def __init__(
        self,
        swarm: Swarm,
        desired: Desired,
        view: SwarmView,
        origin: RequestOrigin,
        clock: Callable[[], float],
    ) -> None:
        super().__init__(
            swarm, desired, by=origin.by, clock=clock, read_vault=self._read_vault_paths
        )
        self._view = view
        self._origin = origin
        self._version_to_approve: int | None = None
        self.changes = LabelChanges()

    def parse_request(self, fields: dict[str, object]) -> VaultRequest:
        """Parse a version's fields. Raises ``BadRequest``."""
        names = {secret.name for secret in self._desired_secrets(self._view)}
        for version in self._versions_of_this_instance(""):
            names.update((version.secret, version.field_of or version.secret))
        return parse_request(fields, sorted(names))

    def carry_out(self, request: VaultRequest) -> str:
        """Return the command's reply.

        Raises ``BadRequest`` if a later command supersedes it, and whatever the command raises.
        """
        name, why = request.secret, request.reason
        for each in (name, *request.other_secrets):
            part = replace(request, secret=each)
            require_no_later_command(
                part, self._origin.written, self._versions_of_this_instance(each), self._view
            )
        if request.command == "pause":
            # A later pause must stay as it is, or a `resume` that was written before it could lift
            # it. `pause` without a reason leaves an existing pause alone.
            is_overtaken = is_paused_since(name, self._origin.written, self._view)
            return self.pause(name, "" if is_overtaken else why)
        if request.command == "resume":
            return self.resume(name, why)
        if request.command == "retry":
            return self.retry(name, why, more=request.other_secrets)
        self._version_to_approve = request.version
        return self.approve(
            name, why, all_waves=request.all_waves, outside_windows=request.outside_windows
        )

    def _versions_of_this_instance(self, name: str) -> list[SecretVersion]:
        own = (v for v in self._view.versions if v.instance == self._desired.instance)
        return [version for version in own if name in ("", version.secret, version.field_of)]

    # --- overrides of `Operator`: the version that an approval reaches ---------------------------

    def _read_vault_paths(self, secrets: Sequence[str]) -> VaultReadAnswer:
        desired = resolve_without_vault(self._desired, self._view)
        fresh = read_vault_paths_of_secrets(
            desired, secrets, self._origin.read_versions, self._clock
        )
        if self._origin.vault is None or not any(secret.field_of for secret in desired.secrets):
            return fresh
        return mark_if_writes_repeat_current_value(
            fresh, secrets, desired, self._view, self._origin.vault, self._swarm
        )

    def _build_approvals(
        self, name: str, request: ApprovalRequest, fresh: VaultReadAnswer
    ) -> dict[str, Approval]:
        if name and fresh.error:
            # The request's author reads only `done` or `refused`, and would overlook a warning.
            raise BadRequest(fresh.error, hint="write the request again once that path can be read")
        approvals = super()._build_approvals(name, request, fresh)
        approval = approvals.get(name)
        if approval and self._version_to_approve not in (None, approval.version):
            raise BadRequest(
                f"the version of {name} that waits is {approval.version}, not that one"
            )
        return approvals

    def _was_written_after_request(self, time: str) -> bool:
        try:
            return parse_nanoseconds(time) > parse_nanoseconds(self._origin.written)
        except ValueError:
            return True  # a version of unknown age is not approved

    # --- overrides of `Operator`: in place of the swarm ------------------------------------------

    def _read_swarm(self) -> SwarmView:
        return self._view

    def _format_reply(self, *lines: str) -> str:
        return "\n".join(lines)

    def _write_state_labels(self, put: dict[str, str], drop: list[str] | None = None) -> None:
        self.changes = LabelChanges(put, drop or [])
