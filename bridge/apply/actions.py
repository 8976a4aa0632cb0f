"""Carries out a plan, action by action. Each action first checks its preconditions.

``order.py`` says which go first, and how long a cycle mirrors. No action begins after 10 s.
"""

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace
from functools import partial

from bridge.apply.aliases import AliasSwitcher, IssuedCredentialValues
from bridge.apply.content_dates import (
    FieldComparer,
    content_dates_of,
    inherited_quarantines,
    version_that_introduced_content,
    versions_replaced_by,
)
from bridge.apply.contents import (
    ContentComparer,
    FileContents,
    create_version_secrets,
    has_content,
    is_content_of,
    labels_naming_equal_secrets,
    stored_files,
)
from bridge.apply.damage import (
    RenderedVersion,
    assess_damage,
    broken_by_template,
    keys_beside_earlier_versions,
)
from bridge.apply.key_labels import KeyLabeller
from bridge.apply.label_copies import SwarmWithLabelCopies
from bridge.apply.lease_manager import LeaseManager
from bridge.apply.new_values import Contained, NewValues, with_contained_values
from bridge.apply.order import PlanSchedule
from bridge.apply.prechecks import Prechecker
from bridge.apply.removal import SecretRemover
from bridge.apply.returned_values import ReturnedValues
from bridge.apply.shared_values import SharedValueLabeller
from bridge.apply.version_reader import version_reader
from bridge.decide.context import Context
from bridge.errors import (
    AnswerLost,
    BridgeError,
    Cancelled,
    ContentRefused,
    DatabaseUnreachable,
    LeaseNotRevoked,
    LoginRefused,
    NameTaken,
    NotFound,
    NotGranted,
    OutOfSequence,
    SwarmRefused,
    SwarmUnreachable,
    VaultRefused,
    VaultUnreachable,
)
from bridge.model.content.flaws import describe_flaws
from bridge.model.content.payload import render_files
from bridge.model.content.public_keys import write_keys
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    Chain,
    CreateSecret,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    SwitchAlias,
    TendGeneration,
    WakeUpdater,
    backoff_key_of,
)
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import StoredFile, read_extra_files
from bridge.model.stored.leased import split_content_and_lease
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.stored.replaced import write_replaced_versions
from bridge.model.swarm.fingerprint import fingerprint
from bridge.model.swarm.spec import spec_with_count, spec_with_swaps
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.labels import (
    CONTENT,
    CONTENT_ORIGIN,
    FIELD_OF,
    FIELDS,
    FILE,
    KEYS,
    REMADE,
    REPLACES,
    SAME_BUT_FOR_NEWLINE,
    SAME_BYTES,
    SHAPE,
    WOKEN,
    origin_of,
)
from bridge.runtime.clock import boot_clock
from bridge.runtime.logs import describe_traceback
from bridge.servers.label_writes import (
    retry_on_conflict,
    update_state_config_if_exists,
    write_labels,
    write_state_config_labels,
)
from bridge.servers.precheck_runner import PrecheckRunner
from bridge.servers.swarm.calls import spec_name
from bridge.servers.swarm.writable import WritableSwarm
from bridge.servers.vault import Vault
from bridge.servers.vault.background import BackgroundWrites, WriteStillRunning
from bridge.sources.kv.digests import ValueDigests

_MAX_RECORD_LENGTH = 32_000
"""Characters of the label ``fields``, enough for hundreds. Other Docker secrets keep copies of it.

A version with more fields gets no record, and counts as not compared.
"""

_SMALLEST_BATCH = 2
"""Fewest rollout records for one Docker secret that are written in a single request."""

MAX_APPLY_SECONDS = 10.0
"""Seconds after which no further action begins."""

COPY_SECONDS = 1.0
"""Seconds for which one cycle updates the copies of labels. The others follow in the next."""

COPY_RETRY_DELAY = 30.0
"""Seconds after which a refused update of copies is tried again."""

MAX_REMOVALS = 100
"""Most Docker secrets that are removed for one plan."""


class Applier:
    """Carries out plans.

    Args:
        read_swarm: Reads the whole swarm, for actions that need a fresh view.
        fence: Renews the leader's lease, to make sure that this bridge still leads; returns whether
            that succeeded.
        grace_period: Returns a context in which code gets some time to finish after a stop.
        on_outcome: Called with each outcome as soon as it is known, before the next action begins.
        clock: Monotonic seconds.
        writes: Continues slow Vault writes in the background. A later call of ``apply`` returns
            their outcomes.
    """

    def __init__(
        self,
        vault: Vault,
        swarm: WritableSwarm,
        *,
        instance: str,
        read_swarm: Callable[[], SwarmView],
        fence: Callable[[], bool],
        grace_period: Callable[[], AbstractContextManager[None]] = nullcontext,
        on_outcome: Callable[[Outcome], object] = lambda _: None,
        clock: Callable[[], float] = boot_clock,
        writes: BackgroundWrites | None = None,
        prechecks: PrecheckRunner | None = None,
        digests: ValueDigests | None = None,
    ) -> None:
        self._writes = writes or BackgroundWrites(vault)
        self._vault = vault
        self._digests = digests or ValueDigests()
        self._read_version = version_reader(vault, self._digests)
        self._swarm = SwarmWithLabelCopies(swarm, instance)
        self._instance = instance
        self._on_outcome = on_outcome
        self._clock = clock
        self._batches: dict[str, tuple[Annotate, ...]] = {}
        self._batched_action_ids: set[int] = set()
        self._applied_at = clock()
        self._copy_retry_at: dict[str, float] = {}
        self._remover = SecretRemover(
            self._swarm, instance=instance, read_swarm=read_swarm, clock=clock
        )
        prechecks = prechecks or PrecheckRunner(clock)
        self._prechecker = Prechecker(prechecks)
        self._context: Context | None = None
        self._new_values: NewValues | None = None
        self.key_labeller = KeyLabeller(vault, self._swarm, clock)
        self.shared_values = SharedValueLabeller(vault, self._swarm, self._digests, clock)
        self.values = IssuedCredentialValues()
        self._switcher = AliasSwitcher(self._swarm, values=self.values, grace_period=grace_period)
        self._lease_manager = LeaseManager(
            vault,
            self._swarm,
            instance=instance,
            read_swarm=read_swarm,
            fence=fence,
            grace_period=grace_period,
            writes=self._writes,
            values=self.values,
            logins=prechecks.issued,
        )

    def set_view(self, context: Context) -> None:
        """Store the inputs of the next plan, in which a new version finds other secrets' values."""
        self._context = context
        self._new_values = NewValues(context.desired, context.world, self._digests)

    def update_label_copies(self, view: SwarmView, stopping: Callable[[], bool]) -> None:
        """Update the copies of versions' labels; call this before applying a plan for ``view``.

        No plan lists these writes, because they depend only on the swarm and change no service.
        Only a failed write is reported.
        """
        now = self._clock()
        self._copy_retry_at = {key: at for key, at in self._copy_retry_at.items() if at > now}
        with suppress(SwarmUnreachable, Cancelled):  # the next cycle, if any, reports it
            for note in self._swarm.plan_label_copy_updates(view):
                if stopping() or self._clock() >= now + COPY_SECONDS:
                    return
                if backoff_key_of(note) in self._copy_retry_at:
                    continue
                outcome = self._run_action_catching_errors(
                    note, partial(self._swarm.apply_label_copy_update, note)
                )
                if outcome.result == Result.FAILED:
                    self._copy_retry_at[backoff_key_of(note)] = now + COPY_RETRY_DELAY
                    self._on_outcome(outcome)

    def apply(self, plan: Plan, stopping: Callable[[], bool]) -> tuple[Outcome, ...]:
        """Carry out a plan's actions, and return their outcomes.

        The actions come in sequences, called chains, and a failed action ends only its own chain.

        No further action starts once ``stopping`` returns True, once the swarm is unreachable, or
        after ``MAX_APPLY_SECONDS`` seconds. If the time has run out, the next cycle follows at
        once.
        """
        outcomes: list[Outcome] = []
        try:
            with suppress(SwarmUnreachable, Cancelled):  # the next cycle, if any, reports it
                for outcome in self._run_plan(plan, stopping):
                    outcomes.append(outcome)
                    self._on_outcome(outcome)
        finally:
            self._read_version = version_reader(self._vault, self._digests)  # forget the values
        self._applied_at = self._clock()
        return tuple(outcomes)

    def _run_plan(self, plan: Plan, stopping: Callable[[], bool]) -> Iterator[Outcome]:
        # Filter before collecting finished writes: the plan was made without their results.
        chains = [chain for chain in plan.chains if not self._must_wait_for_background_write(chain)]
        deadline, removals = self._clock() + MAX_APPLY_SECONDS, 0
        for action, finish in self._writes.finished():
            if stopping():
                return
            yield self._run_action_catching_errors(action, finish)
        self._remover.discard_cached_swarm_read()
        self._batches, self._batched_action_ids = _rollout_records_by_secret(chains), set()
        schedule = PlanSchedule(plan, self._clock, self._clock() - self._applied_at)
        for chain in sorted(chains, key=schedule.turn_of):
            if self._clock() >= deadline:
                break
            removals += isinstance(chain[0], RemoveSecret)
            too_many = isinstance(chain[0], RemoveSecret) and removals > MAX_REMOVALS
            if not (too_many or self._must_wait_for_background_write(chain)):
                yield from self._run_chain(chain, schedule, stopping)

    def _must_wait_for_background_write(self, chain: Chain) -> bool:
        return any(map(self._writes.blocks, chain))

    def _run_chain(
        self, chain: Chain, schedule: PlanSchedule, stopping: Callable[[], bool]
    ) -> Iterator[Outcome]:
        for action in chain:
            if not schedule.take_time_for(action):
                return
            if stopping():
                raise Cancelled("nothing more may be begun")
            try:
                outcome = self._run_action_catching_errors(action, partial(self._dispatch, action))
            except WriteStillRunning:
                return
            yield outcome
            if outcome.result != Result.DONE:
                return

    def _run_action_catching_errors(
        self, action: Action, operation: Callable[[], Outcome]
    ) -> Outcome:
        try:
            return operation()
        except (OutOfSequence, NotFound) as error:
            return Outcome(action, Result.MOVED, str(error))
        except AnswerLost as error:
            return Outcome(action, Result.UNKNOWN, str(error))
        except SwarmUnreachable, Cancelled, WriteStillRunning:
            raise
        except BridgeError as error:
            return Outcome(
                action,
                Result.FAILED,
                str(error),
                reason=_failure_reason(error),
                lease_left=isinstance(error, LeaseNotRevoked),
            )
        except Exception as error:  # noqa: BLE001 - one action must not abort the others (I8)
            message = f"unexpected {describe_traceback(error)}"
            return Outcome(action, Result.FAILED, message)

    def _dispatch(self, action: Action) -> Outcome:
        if isinstance(action, RemoveSecret):
            return self._remover.remove(action)
        self._remover.discard_cached_swarm_read()
        match action:
            case CreateSecret():
                return self._prechecker.outcome_while_waiting(action) or self._create_version(
                    action
                )
            case MintGeneration():
                return self._lease_manager.issue(action)
            case TendGeneration():
                return self._lease_manager.renew_or_revoke(action)
            case Annotate():
                return self._write_version_labels(action)
            case RollService():
                return self._roll_service(action)
            case WakeUpdater():
                return self._write_service(action)
            case SwitchAlias():
                return self._switcher.switch(action, self._read_version)
            case NoteState():
                return self._update_state_config(action)

    # --- actions ---------------------------------------------------------------------------------

    def _create_version(self, action: CreateSecret) -> Outcome:
        identity = action.identity
        try:
            kv_fields = self._read_version(identity)
            if kv_fields is None:
                message = f"{identity.source} was written again in the meantime"
                return Outcome(action, Result.MOVED, message)
            fields, lease_labels = split_content_and_lease(kv_fields, action.content)
            data = render_files(fields, action.content)
        except ContentRefused as error:
            return self._outcome_for_refused_content(action, Reason(error.reason), error.message)
        except VaultRefused as error:
            if error.reason == Reason.VERSION_DELETED:
                return Outcome(action, Result.MOVED, str(error))
            raise
        version = RenderedVersion(fields=fields, content=action.content, files=data)
        comparer = ContentComparer(self._swarm, data)
        damage = assess_damage(
            version,
            action.predecessors,
            self._read_version,
            comparer.has_same_bytes,
            now=time.time(),
            is_approved=action.preceding is not None and not action.predecessors,
        )
        returned = ReturnedValues(action, self._digests, self._read_version, comparer)
        if held := damage.held or returned.flaws():
            message = describe_flaws(held)
            return self._outcome_for_refused_content(action, Reason.CONTENT_DAMAGED, message)
        is_resync = action.reason == Reason.CONTENT_CHANGED
        if is_resync and (broken := broken_by_template(damage.flaws, fields)):
            message = describe_flaws(broken)
            return self._outcome_for_refused_content(action, Reason.TEMPLATE_FAILED, message)
        contained: Contained = {}
        prechecked: dict[str, str] | Outcome = {}
        if (others := self._new_values) and (context := self._context):
            contained = others.contained_in(action, self._read_version)
            if outcome := others.outcome_if_held(action, contained, self._read_version):
                return outcome
            prechecker = self._prechecker
            prechecked = prechecker.labels_or_outcome(action, fields, context, self._read_version)
        if isinstance(prechecked, Outcome):
            return prechecked
        labels = {**action.labels, **lease_labels, **damage.labels, **prechecked}
        earlier = action.earlier_content.versions
        keys = keys_beside_earlier_versions(version, earlier, self._read_version)
        labels[KEYS] = write_keys(keys)
        return self._create_secrets_with_history_labels(
            action, version, labels, comparer, contained
        )

    def _create_secrets_with_history_labels(
        self,
        action: CreateSecret,
        version: RenderedVersion,
        labels: dict[str, str],
        comparer: ContentComparer,
        contained: Contained,
    ) -> Outcome:
        """Create a version's Docker secrets, with labels on how it differs from earlier versions.

        The swarm may already have a Docker secret for this Vault version, ``action.former``. If
        that holds the same bytes, nothing is created. Only its label ``shape`` is updated, which
        records the settings with which the content was rendered.
        """
        data = version.files
        if action.former and has_content(self._swarm, stored_files(action, action.former), data):
            write_labels(self._swarm, action.former[0], {SHAPE: action.labels[SHAPE]})
            return Outcome(action, Result.DONE, f"{action.former[1]} holds the same bytes")
        labels = labels | labels_naming_equal_secrets(self._swarm, action, data, comparer)
        if action.content.lease:
            labels |= self._lease_manager.read_user_location_label(action.content.lease.role)
        record = FieldComparer(
            action, version.fields, comparer, self._read_version, self._digests
        ).record()
        record = with_contained_values(record, contained, action.identity)
        if FIELD_OF in labels:
            record = record.without_unread_fields()  # labels must not grow with their siblings
        if len(text := record.write()) <= _MAX_RECORD_LENGTH:
            labels[FIELDS] = text
        labels |= self.shared_values.labels_for(action)
        labels |= inherited_quarantines(action, labels.get(SAME_BYTES), record, self._read_version)
        dates = content_dates_of(comparer, action, data, record)
        if dates:
            labels[CONTENT] = dates.write()
        since = version_that_introduced_content(
            self._read_version,
            action,
            data,
            labels.get(SAME_BYTES),
            partial(is_content_of, self._swarm, action.preceding),
        )
        repeats_values = (
            dates and dates.unchanged and action.identity.created not in dates.files.values()
        )
        if since and repeats_values and SAME_BUT_FOR_NEWLINE in labels:
            since = replace(since, rotated=False)  # only a trailing newline is new
        if since:
            labels[CONTENT_ORIGIN] = since.write()
        if replaced := versions_replaced_by(action, since, data, comparer):
            labels[REPLACES] = write_replaced_versions(replaced)
        return replace(self._create_docker_secrets(action, data, labels), content_dates=dates)

    def _create_docker_secrets(
        self, action: CreateSecret, data: FileContents, labels: dict[str, str]
    ) -> Outcome:
        try:
            created = create_version_secrets(self._swarm, action, data, labels)
        except NameTaken:
            return self._resolve_name_clash(action, data)
        except NotGranted:
            raise
        except SwarmRefused as error:
            return self._outcome_for_refused_content(action, Reason.SWARM_REFUSED, error.message)
        return Outcome(action, Result.DONE, created=created)

    def _resolve_name_clash(self, action: CreateSecret, data: FileContents) -> Outcome:
        """Return the outcome when the name of a new Docker secret is already taken.

        The action is done if the existing Docker secret is this version with this content. It is
        refused if only the content differs. Otherwise the next cycle decides again.
        """
        name = action.docker_name.lower()  # Docker ignores the case
        taken = (raw for raw in self._swarm.secrets() if str(spec_name(raw)).lower() == name)
        existing = next(taken, None)
        labels = (existing["Spec"].get("Labels") or {}) if existing else {}
        ours = origin_of(labels) == origin_of(action.labels)
        if not existing or not ours or labels.get(REMADE) != action.labels.get(REMADE):
            # The next read of the swarm shows who holds the name.
            return Outcome(action, Result.MOVED, f"the name {action.docker_name} is taken")
        first = StoredFile(existing["ID"], action.docker_name)
        if not has_content(
            self._swarm, {labels.get(FILE, ""): first, **read_extra_files(labels)}, data
        ):
            message = f"{action.docker_name} exists with this version's labels and other content"
            return self._outcome_for_refused_content(action, Reason.CONTENT_DIFFERS, message)
        return Outcome(action, Result.DONE)

    def _outcome_for_refused_content(
        self, action: CreateSecret, reason: Reason, message: str
    ) -> Outcome:
        verdict = ContentVerdict(action.identity, action.content.shape, reason, message)
        return Outcome(action, Result.REFUSED, message, verdict)

    def _write_version_labels(self, action: Annotate) -> Outcome:
        if action.gone and action.gone & {raw["ID"] for raw in self._swarm.services()}:
            return Outcome(action, Result.MOVED, "a service is there again that was missing")
        if id(action) not in self._batched_action_ids and not self._write_rollout_records_together(
            action
        ):
            write_labels(self._swarm, action.secret_id, action.put, action.drop)
        return Outcome(action, Result.DONE)

    def _write_rollout_records_together(self, action: Annotate) -> bool:
        """Write all of the plan's rollout records for one Docker secret in a single request.

        Return False if ``action`` is not one of several such records, or if Docker refuses the
        request. The caller then writes each record separately, so that one service's problem holds
        up no other service (I8).

        A record may thus be written for a service whose update is never sent. That is harmless: a
        crash leaves the same state, and the next cycle sends the update or drops the record.
        """
        records = self._batches.pop(action.secret_id, ())
        if len(records) < _SMALLEST_BATCH or not any(record is action for record in records):
            return False
        put = {label: text for record in records for label, text in record.put.items()}
        try:
            write_labels(self._swarm, action.secret_id, put)
        except SwarmRefused:
            return False
        self._batched_action_ids.update(map(id, records))
        return True

    def _roll_service(self, action: RollService) -> Outcome:
        if action.job_index is None:
            return self._write_service(action)

        # A job gets one try, on the very state in which it had no task left to run.
        raw = self._swarm.service(action.service_id)
        if raw["Version"]["Index"] != action.job_index:
            return Outcome(action, Result.MOVED, "the service was changed in the meantime")
        spec = spec_with_swaps(raw["Spec"], action.swaps)
        if action.count is not None:
            spec = spec_with_count(spec, action.count)
        self._swarm.update_service(action.service_id, action.job_index, spec)
        return Outcome(action, Result.DONE)

    def _write_service(self, action: RollService | WakeUpdater) -> Outcome:
        """Give a service its new references, or the label that wakes Swarm's updater.

        Nothing is sent if the service's task template has changed since the plan was made. Other
        changes made since then, such as new labels or a new scale, are kept.

        If the service's tasks are never restarted, a new scale also prevents the update. A
        scheduler may just have started a run, which the update would restart.
        """

        def read_and_write() -> Outcome:
            raw = self._swarm.service(action.service_id)
            spec = raw["Spec"]
            if fingerprint(spec) != action.template:
                return Outcome(action, Result.MOVED, "the service was changed in the meantime")
            if isinstance(action, RollService):
                wanted = spec_with_swaps(spec, action.swaps)
            else:
                wanted = {**spec, "Labels": {**(spec.get("Labels") or {}), WOKEN: action.token}}
            if wanted == spec:
                return Outcome(action, Result.MOVED, "the service is there already")
            self._swarm.update_service(action.service_id, raw["Version"]["Index"], wanted)
            return Outcome(action, Result.DONE)

        return retry_on_conflict(read_and_write)

    def _update_state_config(self, action: NoteState) -> Outcome:
        is_creation = not (action.put or action.drop)
        write = write_state_config_labels if is_creation else update_state_config_if_exists
        if not write(self._swarm, self._instance, action.put, action.drop):
            return Outcome(action, Result.MOVED, "the state config is another than was seen")
        return Outcome(action, Result.DONE)


def _rollout_records_by_secret(chains: Iterable[Chain]) -> dict[str, tuple[Annotate, ...]]:
    """Return the label writes that precede service updates, by the Docker secret's id."""
    notes = (note for *before, last in chains if isinstance(last, RollService) for note in before)
    return group_by_key(
        (note.secret_id, note)
        for note in notes
        if isinstance(note, Annotate) and not (note.drop or note.gone)
    )


_REASONS = (
    (DatabaseUnreachable, Reason.DATABASE_UNREACHABLE),
    (VaultUnreachable, Reason.VAULT_UNREACHABLE),
    (LoginRefused, Reason.LOGIN_REFUSED),
    (SwarmRefused, Reason.SWARM_REFUSED),
)


def _failure_reason(error: BridgeError) -> Reason:
    if isinstance(error, VaultRefused):
        return Reason(error.reason)
    return next(
        (reason for kind, reason in _REASONS if isinstance(error, kind)), Reason.TRYING_AGAIN
    )
