"""Writes operators' requests to the swarm, for the running bridge to carry out.

This needs only Docker: the leader reads Vault for a request that chooses a version. A request that
the present state rules out is refused at once. The running bridge decides the rest, and
``operate.follow`` waits for its answer.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from bridge import encode
from bridge.decide.commands.requested_version import (
    ApprovalRefusal,
    ApprovalRequest,
    ExpectedVersion,
    rotation_path_of,
    with_latest_vault_deletions,
)
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.decide.inputs.trees import tree_that_provides_secret
from bridge.decide.services.restart_harm import (
    KEEPS_FIRST_VALUE,
    Harm,
    describe_harms,
    services_awaiting_restart,
    steps_that_prevent_harms,
    would_lose_data,
)
from bridge.decide.versions.approvals import (
    damage_awaiting_approval,
    failed_precheck,
    has_passed_limits,
    merge_with_earlier_approval,
    version_to_approve,
)
from bridge.decide.versions.command_messages import (
    command_warnings,
    describe_retry,
    describe_rollback,
    resume_effect,
)
from bridge.decide.versions.commands import (
    merge_with_pending,
    quarantines_lifted_by,
)
from bridge.decide.versions.databases import database_values, databases_against_deploy_of
from bridge.decide.versions.late_writes import unmirrored_vault_versions
from bridge.decide.versions.notices import why_resync_is_impossible
from bridge.decide.versions.pairs import would_break_pair
from bridge.decide.versions.writes import secrets_written_with
from bridge.errors import BridgeError, Exit
from bridge.leader.lease import read_lease_holder
from bridge.model.advice.spelling import RequestChannel
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.window import next_window_opening
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.stored.requests import (
    APPROVED,
    REQUEST_PREFIX,
    AdoptionMatch,
    Approval,
    OperatorRequest,
    Pause,
    RequestCommand,
    pause_label,
    resumed_label,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.state_size import MAX_REASON_LENGTH, shortened
from bridge.model.stored.vault_reads import VaultReadAnswer
from bridge.model.swarm.variables import VARIABLES, Place, write_places
from bridge.model.swarm.view import SwarmView
from bridge.model.text.suggestions import closest_name
from bridge.model.text.times import exact_timestamp, parse_seconds, timestamp
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Identity, InvalidatedBy, Source
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.fields import rollback_targets_of_fields, rollback_targets_of_login
from bridge.operate.refusal import RequestRefused
from bridge.operate.rollback import (
    choose_rollback_target,
    rollback_targets_of_pair,
    target_may_be_revoked_error,
    with_alternative_rollback_target,
)
from bridge.runtime.clock import Clock
from bridge.servers.label_writes import write_state_config_labels
from bridge.servers.swarm import Swarm

_NO_BRIDGE = (
    "No bridge is running. Start one, for example with `vault-bridge deploy`, and it carries this"
    " out. To do without one, run `vault-bridge sync`."
)

_LOST_AUDIT_HEAD = {AUDIT: AuditHead(lost=True).write()}
"""Keeps the next leader from taking a recreated state config for that of a new installation."""

_PAUSED_AFTER_LOSS = (
    "The state config was gone, and with it what was paused. So all secrets are paused until"
    " {resume}, which lifts every pause."
)

_STAY_ON_VERSION_HINT = "`--to` with the version in use keeps a recent write out"

_MAX_ACCOUNT = 256

RESUME_RECORDED_SECONDS = 7 * 86400.0
"""Seconds after which a bridge with evidence has surely recorded who lifted a pause."""


class NoSuchSecret(BridgeError):
    """The name is neither in the configuration nor among the mirrored secrets."""

    exit_code = Exit.USAGE


class ReasonTooLong(BridgeError):
    """The reason of a request exceeds ``MAX_REASON_LENGTH``."""

    exit_code = Exit.USAGE


@dataclass(kw_only=True, slots=True)
class _Batch:
    """One command for several fields: what it has read for all, and what it is to write."""

    view: SwarmView
    fresh: VaultReadAnswer
    names: Collection[str]
    put: dict[str, str] = field(default_factory=dict)
    drop: list[str] = field(default_factory=list)


class Operator:
    """Writes operators' requests. Each public method returns the text to print.

    Args:
        by: The account of the operator, for the evidence.
        clock: Seconds since the epoch, from a clock that nobody sets while it runs.
        read_vault: Reads the paths of the named secrets now. Without it, the swarm alone counts.

    Attributes:
        expected: The versions that its requests lead to.
        has_requested: Whether it has stored a request that a bridge has yet to carry out.
    """

    _spelling = RequestChannel.SHELL

    def __init__(
        self,
        swarm: Swarm,
        desired: Desired,
        *,
        by: str = "",
        clock: Callable[[], float] | None = None,
        read_vault: Callable[[Sequence[str]], VaultReadAnswer] | None = None,
    ) -> None:
        self._read_vault = read_vault
        self._swarm = swarm
        self._desired = desired
        self._by = shortened(by, _MAX_ACCOUNT)
        self._clock = clock or Clock()
        self._read_began = 0.0
        self._batch: _Batch | None = None
        self.has_requested = False
        self.expected: list[ExpectedVersion] = []

    def pause(self, name: str, why: str) -> str:
        """Hold the rollouts of a secret, or of all secrets if no name is given.

        A pause that is repeated without a reason keeps its time and reason. A reason that is too
        long is cut, not refused: an incident must not wait for a second attempt.
        """
        view = self._read_swarm()
        if name and not self._fields_of(name, view):
            self._versions_of_secret(view, name)
        resume_command = self._spelling.command("resume", name)
        before = view.pauses.get(name)
        if before and before.at and not why:
            paused = encode.line(before.text)
            return f"{name or 'Everything'} is already {paused}; {resume_command} lifts the pause."
        reason = _validated_reason_text(shortened(why, MAX_REASON_LENGTH), self._spelling)
        pause = Pause(timestamp(self._clock()), reason, self._by)
        warnings = self._write_labels_and_pause_all_if_state_lost(
            view, {pause_label(name): pause.write()}, [resumed_label(name)]
        )
        cut = (
            f" The reason was cut to {MAX_REASON_LENGTH:,} characters."
            if len(why) > MAX_REASON_LENGTH
            else ""
        )
        message = f"The rolls of {name or 'all secrets'} are held until {resume_command}.{cut}"
        return "\n".join((message, *warnings))

    def resume(self, name: str, why: str) -> str:
        """Lift a pause, or else undo a rollback; without a name, for all secrets."""
        view = self._read_swarm()
        names = [name] if name else [secret.name for secret in self._desired_secrets(view)]
        names = self._fields_of(name, view) or names
        if not names:  # the rest of the configuration cannot be read
            names = sorted(
                {m.secret for m in view.versions if m.instance == self._desired.instance}
            )
        if name and name not in view.pauses:
            self._refuse_if_paused_with_others(name, view)
        request = self._build_request(RequestCommand.RESUME, why)
        by_secret = {n: self._versions_of_secret(view, n) for n in names}
        effect = resume_effect(name, request, by_secret, view, spelling=self._spelling)
        resumed_by = Pause(request.at, request.why, self._by).write()
        put = {resumed_label(n): resumed_by for n in effect.pauses}
        put |= _request_labels(dict.fromkeys(effect.released, request), view)
        if view.has_lost_state_config(self._desired.instance):
            put |= _LOST_AUDIT_HEAD
        since = self._clock() - RESUME_RECORDED_SECONDS
        outdated = [n for n, earlier in view.resumed.items() if parse_seconds(earlier.at) < since]
        self._write_state_labels(
            put, [*map(pause_label, effect.pauses), *map(resumed_label, outdated)]
        )
        return self._format_reply(*effect.said) if effect.released else "\n".join(effect.said)

    def _refuse_if_paused_with_others(self, name: str, view: SwarmView) -> None:
        whole = view.paused_as(name)
        if whole is not None:
            others = f"all fields of {whole}" if whole else "all secrets"
            paused = encode.line(view.pauses[whole].text)
            raise RequestRefused(
                f"{name} alone cannot be resumed, since {others} are {paused}",
                hint=f"{self._spelling.command('resume', whole)} resumes all",
            )

    def adopt(
        self,
        matches: Mapping[str, Iterable[AdoptionMatch]],
        why: str,
        *,
        restarts: Collection[str] = (),
    ) -> str:
        """Adopt hand-made Docker secrets, given by the name of the secret they are versions of.

        The running bridge need not know these names yet.

        Args:
            restarts: The services that a bridge with this configuration will restart.
        """
        requests = self.adoption_requests(matches, why)
        put = {f"{REQUEST_PREFIX}{name}": request.write() for name, request in requests.items()}
        warnings = self._write_labels_and_pause_all_if_state_lost(self._read_swarm(), put)
        effect = "No service is restarted, so keep the present values valid."
        if restarts:
            effect = f"That restarts {', '.join(sorted(restarts))}. Keep the present values valid."
        message = (
            f"The hand-made secrets of {', '.join(matches)} will be adopted once a bridge runs with"
            f" this configuration. {effect}"
        )
        return self._format_reply(message, *warnings)

    def record_variables(self, records: Mapping[str, Collection[Place]]) -> str:
        """Store which places have a value of each named secret; return any warning."""
        if not records:
            return ""
        put = {VARIABLES + name: write_places(of) for name, of in records.items() if of}
        drop = [VARIABLES + name for name, of in records.items() if not of]
        return "\n".join(
            self._write_labels_and_pause_all_if_state_lost(self._read_swarm(), put, drop)
        )

    def adoption_requests(
        self, matches: Mapping[str, Iterable[AdoptionMatch]], why: str
    ) -> dict[str, OperatorRequest]:
        """Return the requests that ``adopt`` would write, by the name of the secret."""
        return {
            name: self._build_request(RequestCommand.ADOPT, why, adopts=tuple(adopts))
            for name, adopts in matches.items()
        }

    def rollback(self, name: str, to: int | str | None, why: str) -> str:
        """Roll services back to a version, and keep them there.

        Args:
            to: Number of the version, or name of its Docker secret; by default the latest earlier
                version that is usable and has other content.

        Raises:
            RequestRefused: There is no such version in the swarm, or none is usable.
        """
        view, fresh = self._read_vault_then_swarm(name)
        roll_back = self._roll_back_fields if self._fields_of(name, view) else self._roll_back_one
        return roll_back(name, to, why, view, fresh)

    def _roll_back_one(
        self, name: str, to: int | str | None, why: str, view: SwarmView, fresh: VaultReadAnswer
    ) -> str:
        versions = self._versions_of_secret(view, name)
        path = _kv_path(versions)
        document = fresh.documents.get(path) if path else None
        versions = with_latest_vault_deletions(versions, document, self._clock())
        unmirrored = unmirrored_vault_versions(document, versions)
        is_unchecked = path is not None and document is None
        has_new_value = bool(unmirrored) and not fresh.is_unchanged
        pending = view.operator_requests.get(name)

        until = self._rollback_cutoff_for_vault_writes(fresh, unmirrored, is_unchecked=is_unchecked)
        request = self._build_request(RequestCommand.ROLLBACK, why, written_until=until)
        try:
            request, target = choose_rollback_target(
                request, name, to, versions, pending, vault_is_ahead=has_new_value
            )
        except RequestRefused as refusal:
            if is_unchecked and self._read_vault and to is None:
                hint = (
                    f"{refusal.hint}. {_vault_not_read_message(name, fresh)}: "
                    f"{_STAY_ON_VERSION_HINT}"
                )
                raise RequestRefused(refusal.message, hint=hint) from None
            raise
        if is_unchecked and to is None:
            if target.declared_unused_at and self._read_vault:
                raise target_may_be_revoked_error(
                    target, versions, pending, _vault_not_read_message(name, fresh)
                )
            request = with_alternative_rollback_target(request, versions, pending)

        lines = [describe_rollback(name, request, versions, view)]
        if unmirrored:
            lines.append(f"Version {unmirrored[0].version}, which no service has, is set aside.")
        if is_unchecked and self._read_vault:
            lines.append(_warning_for_rollback_without_vault(name, request, fresh))
        lines += self._warnings_of_held_services(name, view)
        return self._submit_rollback(request, target, view, lines)

    def _roll_back_fields(
        self, name: str, to: int | str | None, why: str, view: SwarmView, fresh: VaultReadAnswer
    ) -> str:
        by_field = {f: self._versions_of_secret(view, f) for f in self._fields_of(name, view)}
        document = next(iter(fresh.documents.values()), None)
        targets = rollback_targets_of_fields(name, to, by_field, document)
        batch = _Batch(view=view, fresh=fresh, names=targets)
        return self._for_each(
            batch, lambda each: self._roll_back_one(each, targets[each], why, view, fresh)
        )

    def _submit_rollback(
        self, request: OperatorRequest, target: SecretVersion, view: SwarmView, lines: list[str]
    ) -> str:
        """Write a rollback, and one for each other half of its pair; return the text to print."""
        requests = {target.secret: request}
        in_batch = self._batch.names if self._batch else ()
        mates = rollback_targets_of_login(target, self._secret_named(target.secret, view), view)
        of_login = (mate for mate in mates if mate.secret not in in_batch)
        targets = rollback_targets_of_pair(target, of_login, view, self._clock())
        for half in targets[1:]:
            requests[half.secret] = self._build_request(
                RequestCommand.ROLLBACK,
                request.why,
                to=half.identity.version,
                secret=half.docker_name,
                deletion=half.deletion.value,
            )
            lines.append(
                f"{half.secret} makes a pair with it, and is rolled back too, to version"
                f" {half.identity.version}. `resume` both to undo that."
            )
        lines += [
            f"The same write changed {name}, which is not rolled back. If the two work only"
            f" together, run `vault-bridge rollback {name}` too."
            for name in secrets_written_with(target, view)
            if name not in (*requests, *in_batch)
        ]
        self.expected += [
            ExpectedVersion(secret=v.secret, version=v.identity.version, created=v.identity.created)
            for v in targets
        ]
        return self._submit_requests(requests, view, "\n".join(lines))

    def _rollback_cutoff_for_vault_writes(
        self, fresh: VaultReadAnswer, unmirrored: Sequence[Identity], *, is_unchecked: bool
    ) -> str | None:
        """Return ``OperatorRequest.written_until`` for a rollback."""
        if is_unchecked:
            now = fresh.began or self._clock()  # a server's clock is closer to Vault's
            return exact_timestamp(now)
        return unmirrored[0].created if unmirrored else None

    def retry(self, name: str, why: str, *, more: Sequence[str] = ()) -> str:
        """Retry versions that were set aside after a failure, and blocked rollouts, at once.

        Services that somebody moved away from their version are moved back.

        Args:
            more: Further secrets. A service gets the versions of all in one update.

        Raises:
            RequestRefused: No version is set aside, no roll is blocked, and no service was moved
                away.
        """
        view = self._read_swarm()
        names = [each for given in (name, *more) for each in self._failed_fields_of(given, view)]
        by_secret = {each: self._versions_of_secret(view, each) for each in names}
        together = tuple(sorted(by_secret)) if len(by_secret) > 1 else ()
        request = self._build_request(RequestCommand.RETRY, why, together=together)
        lines = []
        for each, versions in by_secret.items():
            message = describe_retry(each, versions, view)
            if not message:
                rolled_back = any(
                    quarantines_lifted_by(version, RequestCommand.RESUME) for version in versions
                )
                resume = self._spelling.command("resume", each)
                raise RequestRefused(
                    f"no version of {each} is set aside for having failed",
                    hint=f"{resume} undoes the rollback" if rolled_back else "",
                )
            lines.append(message)
        return self._submit_requests(dict.fromkeys(by_secret, request), view, "\n".join(lines))

    def _failed_fields_of(self, name: str, view: SwarmView) -> list[str]:
        """Return the fields of a ``files: all`` that `retry` concerns; else just the name."""
        fields = self._fields_of(name, view)
        failed = [f for f in fields if describe_retry(f, self._versions_of_secret(view, f), view)]
        return failed or fields[:1] or [name]

    def rotate(self, name: str, why: str, *, at_once: bool, first: bool) -> str:
        """Request a new generation of a leased credential.

        Args:
            at_once: Revoke the former credential without grace.
            first: Revoke it before services are rolled, since a leak is worse than an outage.

        Raises:
            RequestRefused: It is not a leased credential, or services could not follow.
        """
        view = self._read_swarm()
        versions = self._versions_of_secret(view, name)
        secret = self._secret_named(name, view)
        _require_rotatable(name, secret, revoke=at_once or first)
        pause = view.pause_of(name)
        if first and pause:
            paused = encode.line(pause.text)
            message = f"{name} is {paused}: nothing would replace the revoked credential"
            raise RequestRefused(
                message,
                hint=f"run {self._spelling.command('resume', view.paused_as(name) or '')} first",
            )
        if first and view.has_lost_state_config(self._desired.instance):
            message = "the state config is gone: nothing would replace the revoked credential"
            raise RequestRefused(message, hint="run `vault-bridge resume` first")
        newest = versions[0].identity.version if versions else 0
        request = self._build_request(
            RequestCommand.ROTATE, why, to=newest, at_once=at_once or first, first=first
        )
        revocation = "; the current credentials will be revoked first" if first and newest else ""
        reply = f"A new credential of {name} will be issued{revocation}."
        opening = next_window_opening(self._desired.rollout.windows, self._clock())
        if opening is not None and not first:
            reply += (
                f" It waits for a window until {timestamp(opening)} (rollout.windows),"
                " or until the credential in use expires; `--revoke-first` does not wait."
                f" `vault-bridge approve {name} --outside-windows` lets it begin now."
            )
        reply = "\n".join((reply, *self._warnings_of_held_services(name, view)))
        return self._submit_requests({name: request}, view, reply)

    def _warnings_of_held_services(self, name: str, view: SwarmView) -> Iterator[str]:
        """Yield a sentence if services may not follow a command, since a restart may harm them."""
        for secret in self._named_secret_or_all_in_use(name, view):
            if held := services_awaiting_restart(secret, None, self._desired, view):
                yield (
                    f"A restart may harm {', '.join(held)}, which may be held as `RestartUnsafe`."
                    f" `vault-bridge status {name}` then gives the next steps."
                )

    def resync(self, name: str, why: str) -> str:
        """Request that the current version is recreated with the present configuration.

        Raises:
            RequestRefused: It is a leased credential, or no longer in the configuration.
        """
        view = self._read_swarm()
        if fields := self._fields_of(name, view):
            batch = _Batch(view=view, fresh=VaultReadAnswer(), names=fields)
            return self._for_each(batch, lambda each: self.resync(each, why), or_none=True)
        versions = self._versions_of_secret(view, name)
        secret = self._secret_named(name, view)
        if secret is None:
            raise RequestRefused(f"{name} is not in the configuration")
        refusal = why_resync_is_impossible(secret)
        if refusal:
            raise RequestRefused(refusal)
        if versions and not versions[0].quarantined and versions[0].shape == secret.content.shape:
            return f"{versions[0].docker_name} has the configured content already: nothing changes."
        message = f"The current version of {name} will be recreated with the present configuration."
        request = self._build_request(RequestCommand.RESYNC, why, shape=secret.content.shape)
        return self._submit_requests({name: request}, view, message)

    def approve(
        self, name: str, why: str, *, all_waves: bool = False, outside_windows: bool = False
    ) -> str:
        """Let the newest version roll although it touches more services than ``limits`` allow.

        Without a name, approve the newest versions of all secrets. With a name and no option, also
        accept a value that looks damaged, or else the restart of services that it may harm.

        Args:
            all_waves: Also exempt all services from waiting for earlier waves.
            outside_windows: Also let it pass closed windows. This needs a name.

        Raises:
            RequestRefused: Nothing waits for an approval.
        """
        is_plain = bool(name) and not (all_waves or outside_windows)
        if not is_plain:
            self._require_waves_or_windows(
                name, all_waves=all_waves, outside_windows=outside_windows
            )
        view, fresh = self._read_vault_then_swarm(name)
        if fields := self._fields_of(name, view):
            approve = partial(
                self.approve, why=why, all_waves=all_waves, outside_windows=outside_windows
            )
            # A field with a verdict comes first, since its refusal says most.
            fields.sort(key=lambda each: each not in view.verdicts)
            return self._for_each(
                _Batch(view=view, fresh=fresh, names=fields), approve, or_none=True
            )
        is_for_damage = is_plain and self._approves_damage(name, view, fresh)
        held, restarts = self._services_awaiting_restart(name, view, fresh, is_plain=is_plain)
        if is_plain and not (is_for_damage or restarts):
            self._refuse_if_held_with_other_secret(name, view)
            self._refuse_if_restart_loses_data(held)
            self._require_waves_or_windows(name, all_waves=False, outside_windows=False)
        terms = Approval(
            version=0,
            created="",
            at=timestamp(self._clock()),
            why=_validated_reason_text(why, self._spelling),
            by=self._by,
            all_waves=all_waves,
            outside_windows=outside_windows,
            damaged=is_for_damage,
            restarts=restarts,
        )
        request = ApprovalRequest(
            terms=terms,
            swarm=view,
            is_after_request=self._was_written_after_request,
            has_no_options=is_plain,
        )
        approvals = self._build_approvals(name, request, fresh)
        unchecked = self._unread_path_warnings(
            name, view, fresh, "a newer write there needs another approval"
        )
        if not name:
            unchecked += self._messages_about_damaged_values(view)
        if not approvals:
            raise self._nothing_to_approve_error(
                name, view, unchecked, outside_windows=outside_windows
            )
        put = {f"{APPROVED}{n}": approval.write() for n, approval in approvals.items()}
        warnings = self._write_labels_and_pause_all_if_state_lost(view, put)
        lines = [
            _approval_message(n, approval, view, self._spelling)
            for n, approval in approvals.items()
        ]
        if held:
            lines += _restart_messages(name, approvals[name], held, self._spelling)
        self.expected += [
            ExpectedVersion(secret=n, version=approval.version, created=approval.created)
            for n, approval in approvals.items()
        ]
        return "\n".join((*lines, *unchecked, *warnings))

    def _refuse_if_held_with_other_secret(self, name: str, view: SwarmView) -> None:
        secret = self._secret_named(name, view)
        newest = version_to_approve(self._versions_of_secret(view, name))
        if secret is None or newest is None or self._desired.max_services is not None:
            return
        databases = database_values(resolve_without_vault(self._desired, view), view).get(
            secret.source, ()
        )
        for database in databases_against_deploy_of(newest, databases, view):
            raise RequestRefused(
                f"{name} is held with {database.secret}, which the database {database.service} has",
                hint=f"run {self._spelling.command('approve', database.secret)}",
            )

    def _refuse_if_restart_loses_data(self, held: Mapping[str, Sequence[Harm]]) -> None:
        if self._desired.max_services is not None:
            return  # the approval may be for that limit
        for service, harms in held.items():
            if would_lose_data(harms):
                raise RequestRefused(
                    f"no approval restarts {service}, since {describe_harms(service, harms)}",
                    hint=steps_that_prevent_harms(service, harms)[0].text,
                )

    def _approves_damage(self, name: str, view: SwarmView, fresh: VaultReadAnswer) -> bool:
        """Return whether a plain approval can only be for a value that is damaged, or no pair.

        A pipeline may approve each write for ``max_services``, before it writes the other half.
        """
        has_no_limit = self._desired.max_services is None
        if failed_precheck(name, view):
            return True
        if self._may_have_damaged_version(name, view, fresh):
            return has_no_limit  # even if no poll has seen the value yet
        newest = version_to_approve(view.versions_of(self._desired.instance, name))
        if newest is None or not (has_no_limit or has_passed_limits(newest, view)):
            return False
        return would_break_pair(newest, view)

    def _services_awaiting_restart(
        self, name: str, view: SwarmView, fresh: VaultReadAnswer, *, is_plain: bool
    ) -> tuple[dict[str, list[Harm]], bool]:
        """Return the services that a restart may harm, and whether this request approves that.

        It does only if it can mean nothing else. So an operator who answers `ContentDamaged` or
        `NeedsApproval` seals no Vault by that.
        """
        secret = self._secret_named(name, view)
        if secret is None:
            return {}, False
        versions = self._versions_of_secret(view, name)
        is_unmirrored = self._may_have_damaged_version(name, view, fresh)
        newest = None if is_unmirrored else version_to_approve(versions)
        held = services_awaiting_restart(secret, newest, self._desired, view)
        awaits_other = damage_awaiting_approval(name, view) or failed_precheck(name, view)
        # The approval of a database's value frees its clients, even if the database stays held.
        helps = any(KEEPS_FIRST_VALUE in h or not would_lose_data(h) for h in held.values())
        if not (helps and is_plain) or awaits_other:
            return held, False
        if newest and would_break_pair(newest, view):
            return held, False
        if self._desired.max_services is None:
            return held, True
        return held, newest is not None and has_passed_limits(newest, view)

    def _nothing_to_approve_error(
        self, name: str, view: SwarmView, unchecked: Sequence[str], *, outside_windows: bool
    ) -> RequestRefused:
        is_leased = any(s.name == name and s.leased for s in self._desired_secrets(view))
        hint = "request a new credential first, by `rotate` or `lease.rotate_on`"
        return RequestRefused(
            f"no version of {name or 'any secret'} waits for approval",
            hint=" ".join(unchecked) or (hint if is_leased and outside_windows else ""),
        )

    def _may_have_damaged_version(self, name: str, view: SwarmView, fresh: VaultReadAnswer) -> bool:
        """Return whether a secret has a version that is held as damaged, or is yet to be read."""
        versions = view.versions_of(self._desired.instance, name)
        path = _kv_path(versions)
        document = fresh.documents.get(path) if path else None
        return bool(
            damage_awaiting_approval(name, view) or unmirrored_vault_versions(document, versions)
        )

    def _messages_about_damaged_values(self, view: SwarmView) -> list[str]:
        return [
            f"{name} looks damaged, and needs {self._spelling.command('approve', name)}."
            for name in sorted(view.verdicts)
            if damage_awaiting_approval(name, view)
        ]

    def _require_waves_or_windows(
        self, name: str, *, all_waves: bool, outside_windows: bool
    ) -> None:
        has_windows = bool(self._desired.rollout.windows)
        for_waves = self._spelling.flag("all-waves")
        for_windows = self._spelling.flag("outside-windows")
        if outside_windows and not name:
            raise RequestRefused(f"{for_windows} is for one secret", hint="name it")
        if self._desired.max_services is not None or all_waves or (outside_windows and has_windows):
            return
        if not name and (damaged := self._messages_about_damaged_values(self._read_swarm())):
            raise RequestRefused("a damaged value is approved only by name", hint=" ".join(damaged))
        message = "nothing waits for approval: there is no `limits.max_services`"
        if outside_windows:
            raise RequestRefused(f"{message}, and no `rollout.windows`")
        hint = f"{for_waves} is for services that wait for the waves before their own"
        if has_windows:
            hint += f", and {for_windows} for those that wait for a window"
        raise RequestRefused(message, hint=hint)

    def _build_approvals(
        self, name: str, request: ApprovalRequest, fresh: VaultReadAnswer
    ) -> dict[str, Approval]:
        """Return the approvals of one secret, or of all. Raises ``RequestRefused`` only for one."""
        view = request.swarm
        secrets = {secret.name: secret for secret in self._named_secret_or_all_in_use(name, view)}
        approvals = {}
        for each in secrets or filter(None, [name]):
            secret = secrets.get(each)
            result = request.resolve(
                secret, self._versions_of_secret(view, each), _fresh_kv_metadata_of(secret, fresh)
            )
            if isinstance(result, Approval):
                approvals[each] = merge_with_earlier_approval(result, view.approvals.get(each))
            elif isinstance(result, ApprovalRefusal) and name:
                raise RequestRefused(result.message, hint=result.hint)
        return approvals

    def _unread_path_warnings(
        self, name: str, view: SwarmView, fresh: VaultReadAnswer, effect: str
    ) -> list[str]:
        """Return the warning about paths that were not read, if there are any."""
        secrets = self._named_secret_or_all_in_use(name, view)
        names = [
            s.name
            for s in secrets
            if rotation_path_of(s) and _fresh_kv_metadata_of(s, fresh) is None
        ]
        if not (names and self._read_vault):
            return []
        subject = names[0] if len(names) == 1 else f"{len(names)} secrets"
        return [f"{_vault_not_read_message(subject, fresh)}: {effect}."]

    def add_latest_vault_writes_to_wait_for(self, name: str) -> list[str]:
        """Let ``--wait`` await what Vault has now; return the warnings to print."""
        is_leased = any(secret.name == name and secret.leased for secret in self._desired.secrets)
        if is_leased or any(each.is_named for each in self.expected):
            return []  # the request has named its version, or the bridge issues it
        view, fresh = self._read_vault_then_swarm(name)
        for secret in self._named_secret_or_all_in_use(name, view):
            document = fresh.documents.get(secret.source)
            versions = view.versions_of(self._desired.instance, secret.name)
            for write in unmirrored_vault_versions(document, versions)[:1]:
                self.expected.append(
                    ExpectedVersion(
                        secret=secret.name,
                        version=write.version,
                        created=write.created,
                        is_named=False,
                    )
                )
        return self._unread_path_warnings(name, view, fresh, "a newer write there is not awaited")

    def forget(self, name: str, why: str) -> str:
        """Release a secret that is no longer in the configuration.

        Raises:
            RequestRefused: It is in the configuration, or a service needs it from a tree.
        """
        if any(secret.name == name for secret in self._desired.secrets):
            raise RequestRefused(f"{name} is in the configuration: take it out there first")
        view = self._read_swarm()
        if fields := self._fields_of(name, view):
            batch = _Batch(view=view, fresh=VaultReadAnswer(), names=fields)
            return self._for_each(batch, lambda each: self.forget(each, why))
        request = self._build_request(RequestCommand.FORGET, why)
        forgotten = dict.fromkeys(self._batch.names if self._batch else [name], request)
        afterwards = replace(view, operator_requests={**view.operator_requests, **forgotten})
        if self._secret_named(name, afterwards):
            raise RequestRefused(
                f"services ask for {name} or refer to it: take it out of them first"
            )
        versions = view.versions_of(self._desired.instance, name)
        if not versions:
            return self._nothing_to_forget_message(name, view)
        message = "\n".join(_effects_of_forget(name, versions, self._desired, view))
        holder = read_lease_holder(self._swarm, self._desired.instance)
        if holder and holder.leads(self._clock()) and not holder.has_configuration(self._desired):
            message += (
                f"\nThe bridge on {holder.host} has another configuration, and refuses if {name} is"
                " still in it: let it read the new one (SIGHUP), and repeat this."
            )
        return self._submit_requests({name: request}, view, message)

    def _nothing_to_forget_message(self, name: str, view: SwarmView) -> str:
        """Say that a secret has no versions. Raises ``NoSuchSecret`` if the name seems mistyped.

        It is no error otherwise. An adopted alias may be a secret's only version, and users remove
        the alias before they run ``forget``.
        """
        stored = {v.secret for v in view.versions if v.instance == self._desired.instance}
        others = sorted(stored - {secret.name for secret in self._desired_secrets(view)})
        if similar := closest_name(re.sub(r"_v\d+$", "", name), others):
            raise NoSuchSecret(f"there is no secret {name}", hint=f"did you mean {similar}?")
        message = f"The bridge has no version of {name}, so there is nothing to forget."
        if others:
            message += f" It still has versions of {', '.join(others)}."
        return message

    def secret_called(self, name: str) -> str:
        """Return the name of the secret that has a file or alias of this name; else ``name``."""
        if not name or any(secret.name == name for secret in self._desired.secrets):
            return name  # saves a read of the swarm
        return resolve_without_vault(self._desired, self._read_swarm()).secret_called(name)

    # --- secrets with `files: all` ---------------------------------------------------------------

    def fields_of(self, name: str) -> list[str]:
        """Return the secrets of the fields of a ``files: all``; none for any other name."""
        return self._fields_of(name, self._read_swarm()) if name else []

    def _fields_of(self, name: str, view: SwarmView) -> list[str]:
        mirrored = {v.secret for v in view.versions_of_fields(self._desired.instance, name)}
        if not (mirrored and view.verdicts):
            return sorted(mirrored)
        return sorted(mirrored.union(resolve_without_vault(self._desired, view).fields_of(name)))

    def _for_each(self, batch: _Batch, run: Callable[[str], str], *, or_none: bool = False) -> str:
        """Run a command for several fields, in one write: no cycle may see half of a unit.

        Args:
            or_none: Whether it is enough that some field does not refuse it.
        """
        replies, refusals, self._batch = [], [], batch
        try:
            for name in batch.names:
                try:
                    replies += run(name).splitlines()
                except RequestRefused as refusal:
                    refusals.append(refusal)
        finally:
            self._batch = None
        if refusals and not (or_none and replies):
            raise refusals[0]
        if batch.put or batch.drop:
            self._write_state_labels(batch.put, batch.drop)
        return "\n".join(reversed(dict.fromkeys(reversed(replies))))

    # --- the servers -----------------------------------------------------------------------------

    def _read_vault_then_swarm(self, name: str) -> tuple[SwarmView, VaultReadAnswer]:
        """Read the paths of one secret, or of all, and then the swarm."""
        if self._batch:
            return self._batch.view, self._batch.fresh
        self._read_began = self._clock()
        has_no_path = any(s.name == name and not rotation_path_of(s) for s in self._desired.secrets)
        if self._read_vault is None or has_no_path:
            return self._read_swarm(), VaultReadAnswer()
        names = (
            self.fields_of(name) or [name]
            if name
            else [s.name for s in self._named_secret_or_all_in_use("", self._read_swarm())]
        )
        fresh = self._read_vault(names)
        return self._read_swarm(), fresh

    def _was_written_after_request(self, time: str) -> bool:
        """Return whether something was written while the command waited for its read.

        A time in the future only shows that Vault's clock is ahead.
        """
        return self._read_began < parse_seconds(time) <= self._clock()

    def _named_secret_or_all_in_use(self, name: str, view: SwarmView) -> list[DesiredSecret]:
        """Return the secret with this name, or without one all that services have."""
        if name:
            return [secret for secret in self._desired_secrets(view) if secret.name == name]
        return [secret for secret in self._desired_secrets(view) if secret.services]

    def _read_swarm(self) -> SwarmView:
        if self._batch:
            return self._batch.view
        desired = self._desired
        return read_swarm_view(
            self._swarm, desired.instance, self._clock(), rollout=desired.rollout
        )

    def _desired_secrets(self, view: SwarmView) -> tuple[DesiredSecret, ...]:
        """Return the configured secrets, and those of trees that are mirrored and used."""
        return resolve_without_vault(self._desired, view).secrets

    def _secret_named(self, name: str, view: SwarmView) -> DesiredSecret | None:
        return next((s for s in self._desired_secrets(view) if s.name == name), None)

    def _versions_of_secret(self, view: SwarmView, name: str) -> list[SecretVersion]:
        """Return the mirrored versions of a secret, newest first. Raises ``NoSuchSecret``."""
        configured = self._secret_named(name, view)
        versions = [
            version
            for version in view.versions_of(self._desired.instance, name)
            if configured is None or version.identity.source == configured.source
        ]
        if configured is None and not versions:
            names = [secret.name for secret in self._desired_secrets(view)]
            similar = closest_name(re.sub(r"_v\d+$", "", name), names)
            suggestion = f"did you mean {similar}? " if similar else ""
            listed = ", ".join(names) or "none"
            raise NoSuchSecret(
                f"there is no secret {name}", hint=f"{suggestion}known are: {listed}"
            )
        return versions

    def _build_request(self, do: RequestCommand, why: str, **more: Any) -> OperatorRequest:
        return OperatorRequest(
            do=do,
            at=timestamp(self._clock()),
            why=_validated_reason_text(why, self._spelling),
            by=self._by,
            **more,
        )

    def _submit_requests(
        self, requests: Mapping[str, OperatorRequest], view: SwarmView, message: str
    ) -> str:
        """Write each secret's request in place of a pending one; return the text, with cautions.

        It is one write, so that no cycle sees only some of them.
        """
        effects: list[str] = []
        for name, request in requests.items():
            versions = self._versions_of_secret(view, name)
            effects += command_warnings(name, request, versions, view, spelling=self._spelling)
        warnings = self._write_labels_and_pause_all_if_state_lost(
            view, _request_labels(requests, view)
        )
        return self._format_reply(message, *effects, *warnings)

    def _write_labels_and_pause_all_if_state_lost(
        self, view: SwarmView, put: dict[str, str], drop: list[str] | None = None
    ) -> tuple[str, ...]:
        """Write the labels of any command but ``resume``; return the warnings to print.

        The write creates a lost state config again. That ends ``StateLost``, so a pause of all
        secrets takes its place: nobody knows which of them were paused.
        """
        if not view.has_lost_state_config(self._desired.instance):
            self._write_or_add_to_batch(put, drop)
            return ()
        # It is dated before the request, since only a later rollback overrides a pause.
        pause = Pause(timestamp(view.as_of), "the state config was lost", self._by)
        self._write_or_add_to_batch({pause_label(""): pause.write()} | _LOST_AUDIT_HEAD | put, drop)
        return (_PAUSED_AFTER_LOSS.format(resume=self._spelling.command("resume")),)

    def _write_or_add_to_batch(self, put: dict[str, str], drop: list[str] | None) -> None:
        if self._batch is None:
            self._write_state_labels(put, drop)
        else:
            self._batch.put |= put
            self._batch.drop += drop or []

    def _format_reply(self, *lines: str) -> str:
        """Join the lines to print, adding a note if no bridge is running."""
        holder = read_lease_holder(self._swarm, self._desired.instance)
        has_leader = holder is not None and holder.leads(self._clock())
        return "\n".join(lines if has_leader else (*lines, _NO_BRIDGE))

    def _write_state_labels(self, put: dict[str, str], drop: list[str] | None = None) -> None:
        write_state_config_labels(
            self._swarm, self._desired.instance, put, dict.fromkeys(drop or [])
        )
        self.has_requested |= any(label.startswith(REQUEST_PREFIX) for label in put)


def _request_labels(requests: Mapping[str, OperatorRequest], view: SwarmView) -> dict[str, str]:
    """Return the label for each secret's request, merged with its pending one."""
    return {
        f"{REQUEST_PREFIX}{name}": merge_with_pending(
            request, view.operator_requests.get(name)
        ).write()
        for name, request in requests.items()
    }


def _kv_path(versions: Sequence[SecretVersion]) -> Source | None:
    """Return the path by the labels, since `rollback` works with an invalid configuration too."""
    sources = (version.identity.source for version in versions)
    return next((source for source in sources if not source.leased), None)


def _fresh_kv_metadata_of(
    secret: DesiredSecret | None, fresh: VaultReadAnswer
) -> KvDocument | None:
    path = rotation_path_of(secret) if secret else None
    return fresh.documents.get(path) if path else None


def _vault_not_read_message(subject: str, fresh: VaultReadAnswer) -> str:
    cause = fresh.error or "the running bridge has another configuration"
    return f"Vault was not read for {subject} ({encode.line(cause)})"


def _warning_for_rollback_without_vault(
    name: str, request: OperatorRequest, fresh: VaultReadAnswer
) -> str:
    line = (
        f"{_vault_not_read_message(name, fresh)}, so recent writes and deletions are unchecked."
        " Whatever was written before now stays out."
    )
    if request.target_if_newer:
        stay = f"vault-bridge rollback {name} --to {request.target_if_newer}"
        line += (
            f" If the bridge finds one in time, services stay on {request.target_if_newer}."
            f" To be sure of that, run `{stay}`."
        )
    return line


def _validated_reason_text(why: str, spelling: RequestChannel) -> str:
    """Return a reason to store, with ``?`` for invalid UTF-8. Raises ``ReasonTooLong``."""
    if len(why) > MAX_REASON_LENGTH:
        raise ReasonTooLong(
            f"{spelling.reason} has {len(why):,} characters, "
            f"and the limit is {MAX_REASON_LENGTH:,}",
            hint="shorten it, or name a ticket. Nothing was requested",
        )
    return why.encode(errors="replace").decode()


def _effects_of_forget(
    name: str, versions: Sequence[SecretVersion], desired: Desired, view: SwarmView
) -> Iterator[str]:
    """Yield sentences on what `forget` will do, and on what it leaves to the operator."""
    kept = sorted(version.docker_name for version in versions if version.identity.is_hand_made)
    if kept:
        yield (
            f"The bridge never removes a value that Vault lacks, so it leaves {', '.join(kept)} in"
            " the swarm, where `status` no longer shows it. Once no service or stack file needs"
            f" that, run `{encode.shell('docker', 'secret', 'rm', *kept)}`."
        )
    if len(kept) < len(versions):
        which = "other versions" if kept else "versions"
        yield f"The {which} of {name} will be removed once nothing refers to them."
    source = versions[0].identity.source
    tree = tree_that_provides_secret(name, source, desired.trees)
    if tree and tree.mirror_all:
        yield f"Its tree has `mirror: always`, so this lapses unless {source} is deleted in Vault."
    alias_names = {alias.name for alias in view.aliases_of(desired.instance, name)}
    if aliases := sorted(alias_names.difference(kept)):
        remove = encode.shell("docker", "secret", "rm", *aliases)
        yield f"Its alias keeps one of them. Once no stack file names it, run `{remove}`."
    yield from _credentials_that_outlast_forget(versions, view)


def _credentials_that_outlast_forget(
    versions: Sequence[SecretVersion], view: SwarmView
) -> Iterator[str]:
    """Yield sentences on the credentials that the bridge cannot revoke."""
    for version in versions:
        source, leased = version.identity.source, version.leased
        if leased is None or leased.gone_at:
            continue
        if source.invalidation == InvalidatedBy.ROTATION and not view.is_credential_shared(
            version.id
        ):
            rotate = encode.shell(
                "vault", "write", "-f", f"{source.mount}/rotate-role/{leased.role}"
            )
            yield f"The password of {version.docker_name} stays valid."
            yield f"Once nothing uses its role, run `{rotate}`."
        elif not source.revokes:
            yield f"The credential of {version.docker_name} stays valid until it expires."


def _approval_message(
    name: str, approval: Approval, view: SwarmView, spelling: RequestChannel
) -> str:
    line = f"Version {approval.version} of {name} may be rolled"
    verdict = damage_awaiting_approval(name, view)
    if approval.untested:
        line += " untested, if the server of its precheck still cannot be asked"
    elif verdict and approval.covers(verdict.identity):
        line += f", although {encode.line(verdict.message)}"
    elif approval.damaged:
        line += ", even if it looks damaged"
    if approval.outside_windows:
        line += ", even while the windows are closed"
    if pause := view.pause_of(name):
        resume = spelling.command("resume", view.paused_as(name) or "")
        line += f". It is {encode.line(pause.text)}. No service is rolled before {resume}"
    return f"{line}."


def _restart_messages(
    name: str, approval: Approval, held: Mapping[str, Sequence[Harm]], spelling: RequestChannel
) -> Iterator[str]:
    staying = [service for service, harms in held.items() if would_lose_data(harms)]
    names = ", ".join(service for service in held if service not in staying)
    if names and approval.restarts:
        yield f"That ends the hold of {names}, although a restart may do harm."
    elif names:
        command = spelling.command("approve", name)
        yield f"A restart may harm {names}. That needs a further {command}."
    if staying:
        yield (
            f"No approval restarts {', '.join(staying)}, since that could lose data."
            f" `vault-bridge status {name}` names the cure."
        )


def _require_rotatable(name: str, secret: DesiredSecret | None, *, revoke: bool) -> None:
    """Raise ``RequestRefused`` unless the bridge issues the credentials and can revoke if asked."""
    if secret and secret.content.lease:
        raise RequestRefused(
            f"the bridge does not make the credentials of {name}",
            hint=f"run the pipeline that writes them to {secret.source}",
        )
    if secret is None or not secret.leased:
        raise RequestRefused(
            f"{name} is not a leased credential",
            hint="write a new version to its path in Vault: that is its rotation",
        )
    if revoke and not secret.source.revokes:
        hint = "set `revoke: true` for it and update the policy, or rotate without this option"
        raise RequestRefused(f"nothing of {name} is revoked", hint=hint)
