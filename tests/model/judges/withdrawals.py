"""I15: a withdrawn, retired or failed value of a KV secret reaches no further task."""

from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored.docker_secret import is_extra_file_of_version, read_extra_files
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.stored.requests import REQUEST_PREFIX, OperatorRequest, RequestCommand
from bridge.model.versions.labels import ROLL
from tests.model.judges.ledger import Fate, File, Write
from tests.model.judges.promises import ids
from tests.model.models.machine import Machine
from tests.support.fakes import Json


def _has_baked(labels: dict[str, str], service_id: str) -> bool:
    record = RollRecord.read(labels.get(ROLL + service_id, ""))
    return record is not None and record.is_done_and_cannot_reopen


class Withdrawals(Machine):
    """A machine that checks each Docker secret that the bridge gives to a service."""

    def __init__(self) -> None:
        super().__init__()
        self._known_fates: dict[Write, Fate] = {}
        self._retired: set[Write] = set()
        self._picked: dict[Write, Fate] = {}
        self._verdicts: dict[tuple[str, str], QuarantineCause] = {}
        self._marked_before: set[Write] = set()

    # --- deletions, retirements, failures and requests -------------------------------------------

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        super().a_plan_is_made(world, plan)
        self._follow_retirements()
        self._follow_failures()

    def a_cycle_has_ended(self) -> None:
        super().a_cycle_has_ended()
        self._follow_retirements()
        self._follow_failures()
        if self._reads_vault() and not self.has_trouble:
            self._known_fates = {write: self.polled_fate(write) for write in self.ledger.mirrored()}

    def polled_fate(self, write: Write) -> Fate:
        """Return a version's state as of the latest poll; here, each cycle polls."""
        return self.ledger.fate(write)

    def cycle_of_another_bridge(self) -> None:
        """A path that one answer misses is in no label yet, so only that bridge knows of it."""
        known_before = self._known_fates
        super().cycle_of_another_bridge()
        for write in self._known_fates:
            if write.path not in self.vault.documents:
                self._known_fates[write] = known_before.get(write, "readable")

    def _reads_vault(self) -> bool:
        return self.reads_anew and not self.vault.away

    def _follow_retirements(self) -> None:
        """A version stays retired, whatever becomes of its label, until a spec has it again."""
        self.ledger.update()
        for write in self.ledger.marked_unused - self._marked_before:
            self._retired.add(write)
            if not self._is_requested(RequestCommand.ROLLBACK, write.path):
                self._picked.pop(write, None)
        self._marked_before = set(self.ledger.marked_unused)
        in_specs = self.ledger.in_specs()
        for write in list(self._retired):
            later = (other.values for other in self.ledger.later_than(write))
            if write.values.difference(*later) & in_specs:
                self._retired.discard(write)

    def _follow_failures(self) -> None:
        """A verdict is remembered here, since its label may go with its service."""
        retried = [path for path in ("db", "key") if self._is_requested(RequestCommand.RETRY, path)]
        resumed = [
            path for path in ("db", "key") if self._is_requested(RequestCommand.RESUME, path)
        ]
        for secret_id, labels in self.ledger.labels.items():
            if is_extra_file_of_version(labels):
                continue  # the first file has the marks of all
            files = {secret_id, *(part.id for part in read_extra_files(labels).values())}
            path = self.ledger.files[secret_id].write.path
            # `resume` undoes an operator's rollback from a version, even from one that had failed.
            general = labels.get(quarantine_label_name())
            is_rolled_back = general and Quarantine.read(general).by == QuarantineCause.OPERATOR
            if path in retried or (path in resumed and is_rolled_back):
                self._verdicts = {k: by for k, by in self._verdicts.items() if k[1] not in files}
                continue
            for service_id in self.ledger.specs:
                mark = labels.get(quarantine_label_name(service_id))
                for key in ((service_id, file_id) for file_id in files):
                    if mark:
                        # A failure may turn out to be the service's own fault.
                        self._verdicts[key] = Quarantine.read(mark).by
                    elif self._verdicts.get(key) == QuarantineCause.SUSPECT:
                        del self._verdicts[key]  # it has passed its try
                    elif _has_baked(labels, service_id):
                        self._verdicts.pop(key, None)  # it could not leave, and has recovered

    def _is_requested(self, command: RequestCommand, path: str) -> bool:
        label = self.state_labels().get(REQUEST_PREFIX + path)
        request = OperatorRequest.read(label) if label else None
        return bool(request and request.do == command and not request.refused)

    def a_rollback_is_requested(self, name: str, *, by_name: bool) -> None:
        request = self.look().operator_requests[name]
        self.ledger.update()
        for version in self.look().versions_of("default", name):
            if version.docker_name == request.secret:
                write = self.ledger.files[version.id].write
                fate = self.ledger.fate(write)
                # Only `--to` may pick a destroyed version.
                self._picked[write] = "deleted" if fate == "destroyed" and not by_name else fate

    def is_retired(self, file: File) -> bool:
        """Return whether a value was declared unused, and no operator has returned to it."""
        is_kept = any(file.value in later.values for later in self.ledger.later_than(file.write))
        return file.write in self._retired and not (is_kept or file.write in self._picked)

    def _known_fate(self, write: Write) -> Fate:
        fate = self.ledger.fate(write)
        if self._reads_vault() or fate == self._known_fates.get(write):
            return fate
        return "readable"

    # --- invariants ------------------------------------------------------------------------------

    def a_file_is_changed(self, service_id: str, before: Json, after: Json) -> None:
        """Check the files that an update adds."""
        super().a_file_is_changed(service_id, before, after)
        self.ledger.update()
        present = [self.ledger.files[secret_id] for secret_id in ids(before)]
        for secret_id in sorted(ids(after) - ids(before)):
            file = self.ledger.files[secret_id]
            left = [other for other in present if other.write.path == file.write.path]
            if any(other.write is file.write for other in left):
                continue  # the service has this version, and keeps it
            update = f"{after['Name']} gets {file.name}"
            if self._restores_skipped_file(file, left):
                continue
            self._assert_not_withdrawn(service_id, file, left, update)
            if self.alone and file.write not in self._picked:
                assert file.write not in self._retired, f"{update}, which was declared unused"
                self._assert_not_failed(service_id, secret_id, update)

    def _restores_skipped_file(self, file: File, left: list[File]) -> bool:
        """Return whether a rollback restores a file with which a later version was skipped."""
        return any(
            file.value in later.values
            and later.created < other.write.created
            and self._known_fate(later) != "destroyed"
            and later not in self._retired
            for later in self.ledger.later_than(file.write)
            for other in left
        )

    def _assert_not_withdrawn(
        self, service_id: str, file: File, left: list[File], update: str
    ) -> None:
        fate = self._known_fate(file.write)
        if fate in ("readable", self._picked.get(file.write)):
            return
        if self._picked.get(file.write) == "destroyed":
            return  # an operator chose it so, and the deletion of its path adds nothing to that
        assert fate != "destroyed", f"{update}, which is destroyed in Vault"
        # A deleted version is only for a rollback, and only for a service that had it.
        is_older = any(file.write.created < other.write.created for other in left)
        undoes_rollback = any(other.write in self._picked for other in left)
        had_it = (service_id, file.value) in self.ledger.had
        assert had_it and (is_older or undoes_rollback), (  # noqa: PT018 - one rule, one message
            f"{update}, which is deleted in Vault"
        )

    def _assert_not_failed(self, service_id: str, secret_id: str, update: str) -> None:
        """A suspect gets its try alone, but not once the service that it failed on is gone."""
        started = [file_id for other, file_id in self.swarm.started if other == service_id]
        if secret_id in self.version_ids(started):
            return  # it returns to that version; I11 checks whether it may
        for (other, file_id), by in self._verdicts.items():
            is_orphan = by == QuarantineCause.SUSPECT and other not in self.ledger.specs
            has_failed = file_id == secret_id and (by == QuarantineCause.FAILURE or is_orphan)
            assert not has_failed, f"{update}, which has failed"
