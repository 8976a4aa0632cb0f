"""Writes a secret's next steps for a user who can reach Vault, but not the swarm.

A step comes with a ``vault`` command wherever one exists. Otherwise it says whom to ask.
The user may write values, but not read them. A step that needs more says so before its command.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from bridge import encode
from bridge.decide.commands.vault_requests import FIELDS_BY_COMMAND
from bridge.decide.status.advice import (
    advice_for_unchecked_credential,
    advice_for_unconfirmed_users,
    advice_steps_for,
    join_advice_steps,
)
from bridge.model.advice.sentences import (
    sentences_with_then_or,
    step_sentence,
    step_sentence_with_command,
)
from bridge.model.advice.step import (
    Command,
    ReplaceIssuer,
    Shell,
    SourceTrait,
    Step,
    Steps,
    Undelete,
    Wait,
    Write,
    traits_of_source_type,
)
from bridge.model.configuration.settings import RequestSettings
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Owner, Reason, ReasonFamily, State
from bridge.model.versions.source import Source
from bridge.report.next_step import sole_affected_service, with_credential_expiry_sentence
from bridge.report.vault_status.explanation import ASK_OPERATORS, KEEP_FORMER_VALUE
from bridge.sources.pki.source import PkiRole

_RERUN_PIPELINE = "run the pipeline again"
_REVOKE_LEASE = ("vault", "lease", "revoke")
_NO_CURRENT_VERSION = (
    Reason.PATH_MISSING,
    Reason.NO_VERSION,
    Reason.VERSION_DELETED,
    Reason.VERSION_DESTROYED,
)
_OWNER_NAMES = {
    Owner.VAULT: "Vault's administrators and the swarm's operators",
    Owner.SERVICE: "the swarm's operators",
    Owner.BRIDGE: "the swarm's operators",
}
"""Whom to ask for a step that a user with access only to Vault cannot take."""


@dataclass(frozen=True, slots=True)
class RequestPath:
    """The KV path to which Vault's users write requests, such as ``pause``, for an instance."""

    settings: RequestSettings
    instance: str

    def command(self, command: str, secret: str, *flags: str) -> str:
        """Return the ``vault`` command that writes a request, between backticks.

        With an empty ``secret``, the request is for all secrets.
        """
        fields = [f"command={command}", *([f"secret={secret}"] if secret else []), *flags]
        return f"`{self.settings.command(self.instance, encode.shell(*fields))}`"


@dataclass(frozen=True, slots=True)
class Advice:
    """A secret's next steps, in three forms. All three are empty if there is nothing to do.

    Attributes:
        to_do: All steps as one text.
        next_step: The first step that is not optional, in a few words.
        steps: ``to_do`` with each step as a line.
    """

    to_do: str = ""
    next_step: str = ""
    steps: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class VaultUserAdviser:
    """Writes the advice about one secret for a user who can reach Vault, but not the swarm.

    Attributes:
        source: The path or role of the secret; None if it is not configured.
        good: The version of the path that ``vault kv rollback`` can restore, if any.
        requests: The KV path to which the user can write requests; None if ``vault.requests`` is
            not configured.
    """

    condition: Condition
    source: Source | None = None
    good: int | None = None
    requests: RequestPath | None = None

    def advice(self, awaited: Iterable[Steps] = ()) -> Advice:
        """Return the advice on the secret's most pressing problem.

        Args:
            awaited: The steps for each obstacle that the secret's rotation waits for, such as a
                missing service or a node that is down.
        """
        condition = self.condition
        # The condition may show a worse problem than a pause or a closed window.
        holds = {hold.reason for hold in condition.delivery.holds}
        gates = [
            reason for reason in Reason if reason in holds and reason.family == ReasonFamily.GATE
        ]
        cause = _reason_to_advise_on(condition, gates)
        steps = advice_steps_for(condition, cause, gates=gates) if cause else ()
        # The steps for a hold or a failure come first; those for a mere warning come last.
        is_stuck = bool(steps) and condition.state in (State.HELD, State.DEGRADED)
        # Each job and missing service is an obstacle, so `awaited` has the steps for this cause.
        is_obstacle = cause in (Reason.WOULD_RERUN, Reason.SERVICE_MISSING)
        if (is_obstacle or not is_stuck) and (obstacle_steps := join_advice_steps(awaited)):
            is_warned = cause is not None and cause.family == ReasonFamily.DEPLOY
            warning_steps = steps if is_warned else ()
            return self.advice_from_steps(join_advice_steps((obstacle_steps, warning_steps)), None)
        if not steps and condition.state == State.SYNCED:
            doubts = advice_for_unconfirmed_users(condition.unconfirmed_users)
            unchecked = advice_for_unchecked_credential(condition)
            return self.advice_from_steps(join_advice_steps((doubts, unchecked)), None)
        return self.advice_from_steps(steps, cause)

    def advice_from_steps(self, steps: Steps, cause: Reason | None = None) -> Advice:
        """Put steps into words, adding whom to ask for each step that the user cannot take."""
        condition = self.condition
        if cause and cause.owner == Owner.WRITER:
            # The reader can act without a look into the swarm.
            steps = tuple(
                s for s in steps if not (isinstance(s.action, Shell) and s.action.only_shows)
            )
        if not steps:
            return Advice()
        service = sole_affected_service(condition, cause) if cause else ""
        addressed = ""

        def sentence_of(step: Step) -> str:
            nonlocal addressed
            before, addressed = addressed, self._whom_to_ask_for_step(step)
            text = self._sentence_with_vault_command(step) or step_sentence_with_command(
                step, condition.name, service
            )
            return f"ask {addressed} to {text}" if addressed not in ("", before) else text

        *lines, last = sentences_with_then_or(steps, sentence_of)
        lines.append(with_credential_expiry_sentence(last, condition))
        if cause and _must_warn_against_revoking(cause, condition):
            lines.append(KEEP_FORMER_VALUE)
        needed = [step for step in steps if not step.optional]
        brief = self._short_step_text(needed[0]) if needed else ""
        return Advice(". ".join(lines), brief, tuple(lines))

    def _short_step_text(self, step: Step) -> str:
        if self._whom_to_ask_for_step(step):
            is_in_vault = step.by == Owner.VAULT
            return "ask Vault's administrators" if is_in_vault else "ask the swarm's operators"
        if isinstance(step.action, Wait):
            return "wait"
        return _RERUN_PIPELINE if self._is_write_by_pipeline(step) else step.text

    def _whom_to_ask_for_step(self, step: Step) -> str:
        """Return whom to ask for a step; empty if a user with access only to Vault can take it."""
        if isinstance(step.action, Wait) or self._sentence_with_vault_command(step):
            return ""
        return _OWNER_NAMES.get(step.by, "")

    def _is_write_by_pipeline(self, step: Step) -> bool:
        return isinstance(step.action, Write) and SourceTrait.PIPELINE in traits_of_source_type(
            self.condition.kind
        )

    def _sentence_with_vault_command(self, step: Step) -> str | None:
        """Return a step's sentence with the ``vault`` command for it; None if there is none."""
        if isinstance(step.action, Command):
            return self._sentence_with_vault_request(step, step.action)
        if isinstance(step.action, Shell) and step.action.words[:3] == _REVOKE_LEASE:
            command = encode.shell(*step.action.words)
            return _sentence_with_right(step, "update sys/leases/revoke/*", command)
        if (source := self.source) is None:
            return None
        match step.action:
            case Write() if self._is_write_by_pipeline(step):
                text = step_sentence(Step(_RERUN_PIPELINE, when=step.when))
                return f"{text}: it writes a new lease to {source}"
            case Write(rolls_back_first=True):
                return step_sentence(step)  # the step before it has both commands
            case Write(corrects):
                # `put` would drop the path's other fields, and `patch` needs a current version.
                reasons = {self.condition.reason, self.condition.cause}
                command = "patch" if reasons.isdisjoint(_NO_CURRENT_VERSION) else "put"
                text = step_sentence(step, f"{_vault_kv_command(command, source)} @fields.json")
                if corrects and self.good:
                    restore = _vault_kv_command("rollback", source, f"-version={self.good}")
                    go_back = Step(f"go back to v{self.good}, unless it has leaked")
                    right = f"read {source.mount}/data/{source.vault_path}"
                    text += f". Or {_sentence_with_right(go_back, right, restore)}"
                return text
            case Undelete():
                flag = f"-versions={self.condition.vault_version}"
                right = f"update {source.mount}/undelete/{source.vault_path}"
                return _sentence_with_right(
                    step, right, _vault_kv_command("undelete", source, flag)
                )
            case ReplaceIssuer() if isinstance(source, PkiRole):
                return _replace_issuer_sentence(step, source)
        return None

    def _sentence_with_vault_request(self, step: Step, command: Command) -> str | None:
        """Return a step's sentence with a write to Vault in place of its ``vault-bridge`` command.

        The ``vault-bridge`` command needs access to the swarm. The user can request the same by
        writing to the path in ``lease.rotate_on`` or ``vault.requests``. The result is None if
        neither path accepts this command.
        """
        condition = self.condition
        rotate_on = condition.delivery.rotate_on
        if command == Command("rotate") and rotate_on:
            return step_sentence(step, f"{_vault_kv_command('put', rotate_on)} reason=rotate")
        if self.requests is None or command.name not in FIELDS_BY_COMMAND:
            return None
        flags = [f"{command.flag.replace('-', '_')}=true"] if command.flag else []
        is_numbered = bool(condition.kind) and SourceTrait.WRITTEN in traits_of_source_type(
            condition.kind
        )
        if command.name == "approve" and is_numbered and not command.for_all:
            # Name the version, so that the request cannot approve a later, unreviewed one.
            flags += [f"version={condition.vault_version}"] if condition.vault_version else []
        name = "" if command.for_all else ",".join(command.secrets) or condition.name
        request = self.requests.command(command.name, name, *flags)
        return f"{step_sentence(step)} (needs the requester's policy): {request}"


def _reason_to_advise_on(condition: Condition, gates: list[Reason]) -> Reason | None:
    """Choose the reason that the advice on a secret should address; None if nobody has to act."""
    is_stuck = condition.state in (State.HELD, State.DEGRADED)
    if is_stuck or condition.cause or condition.reason == Reason.STALE_DEPLOY:
        return condition.root_reason
    if any(service.reason == Reason.SERVICE_UNHEALTHY for service in condition.services):
        return Reason.SERVICE_UNHEALTHY
    if condition.pause is not None:
        return Reason.PAUSED
    if gates:
        return gates[0]
    if condition.state == State.ROLLING:
        return None
    return Reason.OVERDUE if condition.overdue else condition.reason


def _must_warn_against_revoking(cause: Reason, condition: Condition) -> bool:
    """Return whether the advice must warn against revoking the former value.

    If a new version has failed, has bad content or is set aside, services stay on the former value.
    Whoever wrote the new version may believe that the former value was replaced.
    """
    if cause == Reason.CONTENT_DAMAGED and condition.state == State.SYNCED:
        return False  # the warning is about a first value
    is_bad = (
        cause.family in (ReasonFamily.FAILED, ReasonFamily.CONTENT)
        or cause == Reason.SET_ASIDE
        or (cause == Reason.PRECHECK_FAILED and not (condition.source and condition.source.leased))
    )
    has_former = condition.running_version is not None and not condition.has_lost_credential
    return is_bad and has_former and not condition.unrevoked


def _replace_issuer_sentence(step: Step, role: PkiRole) -> str:
    if role.issuer_ref:
        return (
            f"create a valid issuer in {role.mount}/. Then {ASK_OPERATORS} name it in `issuer_ref`"
        )
    # `vault write` would reset the role's other settings.
    path = f"{role.mount}/roles/{role.role}"
    patch = encode.shell("vault", "patch", *_namespace_flag(role), path, "issuer_ref=ISSUER")
    return _sentence_with_right(step, f"patch {path}", patch)


def _sentence_with_right(step: Step, right: str, command: str) -> str:
    """Return a step's sentence, which names the right that its command needs before the command."""
    lead = step_sentence(replace(step, page=None))
    return step_sentence(Step(f"{lead} (needs the right to {right})", page=step.page), command)


def _vault_kv_command(command: str, source: Source, *flags: str) -> str:
    return encode.shell("vault", "kv", command, *_namespace_flag(source), *flags, source.full_path)


def _namespace_flag(source: Source) -> list[str]:
    return [f"-namespace={source.namespace}"] if source.namespace else []
