"""The rules for one instance's Docker secrets, configs and services. They are pure.

Labels prove that a Docker secret is the instance's, so the rules bind those labels to names: the
configured ones. Each ``check`` raises ``GuardRefusal``.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from bridge.guard.refusals import GuardRefusal, GuardRule, OutdatedObject
from bridge.guard.requests import parse_secret_reference, secret_references_in, task_count_in
from bridge.model.configuration.desired import (
    MAX_FILES,
    Desired,
    DesiredSecret,
    FileFields,
    files_of_field,
    may_request_secret_by_label,
)
from bridge.model.configuration.hand_made_names import match_hand_made_name, why_not_adoptable
from bridge.model.cycle.leadership import leader_lease_config_name
from bridge.model.stored.alias import (
    labels_of_other_tools,
    read_foreign_labels,
    write_foreign_labels,
)
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.allowed import (
    AllowedReferenceChanges,
    forbidden_change,
    secret_name_in_labels,
)
from bridge.model.swarm.file_fields import read_request_label, secret_request_labels
from bridge.model.swarm.service import GUARD_LABEL, Reference
from bridge.model.versions.labels import (
    ADOPTED,
    ALIAS_FILE,
    ALIAS_OF,
    FILE,
    FOREIGN_LABELS,
    INSTANCE,
    PARTS,
    ROLL,
    read_labels_with_prefix,
)
from bridge.model.versions.names import (
    is_valid_name,
    is_version_name,
    state_config_name,
)

Json = Mapping[str, Any]
Labels = Mapping[str, str]
DockerSecrets = Mapping[str, DockerSecret]

MAX_WOKEN_LABEL_LENGTH = 64 * 1024
"""Characters of the one label that may be written on a service; it lists nodes that went down."""

_FIXED = (INSTANCE, SECRET, FILE, PARTS, ALIAS_FILE)


class GuardRules:
    """The rules that follow from one configuration."""

    def __init__(self, desired: Desired, max_versions: int) -> None:
        self.instance = desired.instance
        self._desired = desired
        self._max_versions = max_versions
        self._listed = {secret.name: secret for secret in desired.secrets}
        paths = [(tree.max_secrets, tree.content) for tree in desired.trees]
        paths += [(1, secret.content) for secret in desired.secrets if secret.content.every_field]
        self._max_tree_secrets = 2 * sum(n * (MAX_FILES if c.every_field else 1) for n, c in paths)

    def configured(self, name: str | None) -> list[DesiredSecret]:
        """Return the entry of a name, or else what each tree or ``files: all`` would make of it."""
        if name is None or not is_valid_name(name):
            return []
        if name in self._listed:
            return [self._listed[name]]
        # Only Vault knows the fields of `files: all`, so any `_` may be the one before a field.
        splits = ((name[:at], name[at + 1 :]) for at, sign in enumerate(name) if sign == "_")
        of_fields = (
            whole.secrets_of_fields((field,))[0]
            for start, field in splits
            for whole in self._whole_paths(start)
            if whole.content.every_field
        )
        return [*self._whole_paths(name), *of_fields]

    def _whole_paths(self, name: str) -> list[DesiredSecret]:
        if name in self._listed:
            return [self._listed[name]]
        # Only Vault knows the paths of a tree, so the source is a stand-in.
        trees = (tree for tree in self._desired.trees if tree.could_produce_name(name))
        return [tree.secret(name, tree.folder.below(name)) for tree in trees]

    # --- Docker secrets and configs --------------------------------------------------------------

    def check_docker_config_name(self, name: str) -> None:
        """Allow only the instance's state and its leader's lease."""
        if name not in (state_config_name(self.instance), leader_lease_config_name(self.instance)):
            raise GuardRefusal(GuardRule.OWNER, f"the config {name} is not of {self.instance}")

    def check_secret_creation(self, new: DockerSecret, siblings: Collection[DockerSecret]) -> None:
        """Allow a version, a file or an alias of a configured secret.

        Args:
            siblings: The Docker secrets that this secret has already.
        """
        entries = self.configured(secret_name_in_labels(new.labels, self.instance))
        named = [secret for secret in entries if _has_allowed_name(secret, new)]
        if not named:
            raise GuardRefusal(
                GuardRule.NAME, f"{new.name} is no version or alias of a configured secret"
            )
        if ADOPTED in new.labels or any(label.startswith(ROLL) for label in new.labels):
            raise GuardRefusal(
                GuardRule.LABELS, f"{new.name} is new, so neither adopted nor rolled out"
            )
        if any(label.startswith(FOREIGN_LABELS) for label in new.labels):
            raise GuardRefusal(
                GuardRule.LABELS, f"{new.name} is new, so it has saved no labels of others"
            )
        # A template reads its service's environment. An alias is a copy, also of an older template.
        drivers = {"", *(secret.content.template_driver for secret in named)}
        drivers |= {
            each.template_driver for each in siblings if each.id == new.labels.get(ALIAS_OF)
        }
        if new.template_driver not in drivers:
            raise GuardRefusal(GuardRule.DRIVER, f"{new.name} has no such `template_driver`")
        self._check_quota_of_secret(named[0], new, siblings)

    def _check_quota_of_secret(
        self, secret: DesiredSecret, new: DockerSecret, siblings: Collection[DockerSecret]
    ) -> None:
        most = self._max_versions * len(secret.names)
        if len(siblings) >= most and ALIAS_OF not in new.labels:  # no switch fails for old versions
            remedy = "lower `retain`, or raise the guard's --max-versions"
            raise GuardRefusal(
                GuardRule.QUOTA, f"{secret.name} has {most} Docker secrets: {remedy}"
            )

    def has_own_entry(self, name: str) -> bool:
        """Return whether a secret has an entry of its own, and is of no tree."""
        return name in self._listed

    def check_tree_quota(self, own: Iterable[DockerSecret]) -> int:
        """Allow a further secret of a tree, and return for how many there is room.

        Paths that are gone keep their versions for a time.
        """
        names = {each.labels.get(SECRET) for each in own} - self._listed.keys()
        room = self._max_tree_secrets - sum(bool(self.configured(name)) for name in names)
        if room <= 0:
            remedy = "`forget` those that are gone, or raise `max_secrets`"
            raise GuardRefusal(
                GuardRule.QUOTA, f"the trees have {self._max_tree_secrets} secrets: {remedy}"
            )
        return room

    def check_secret_removal(self, present: DockerSecret) -> None:
        """Allow it for the instance's own."""
        if secret_name_in_labels(present.labels, self.instance) is None:
            raise GuardRefusal(GuardRule.OWNER, f"{present.name} is not of {self.instance}")

    def check_value_comparison(self, present: DockerSecret) -> None:
        """Allow a guess of the content for the instance's own, and for what it may adopt."""
        is_own = secret_name_in_labels(present.labels, self.instance) is not None
        if not is_own and not any(self.may_adopt(name, present) for name in self._listed):
            raise self._not_adoptable_error(present)

    def check_labels(self, present: DockerSecret, wanted: Labels) -> None:
        """Allow new labels on the instance's own, an adoption, and the end of one."""
        name = secret_name_in_labels(present.labels, self.instance)
        was_adopted = ADOPTED in present.labels
        adopts = name is None or (ADOPTED in wanted and not was_adopted)
        adopter = secret_name_in_labels(wanted, self.instance)
        if adopts and adopter and not self.configured(adopter):
            raise GuardRefusal(GuardRule.NAME, f"{adopter} is no configured secret")
        if adopts and not self.may_adopt(adopter, present):
            raise self._not_adoptable_error(present)
        self._check_new_alias(present, wanted)
        if name is None:
            return
        if not wanted and was_adopted and name not in self._listed:
            return  # `forget` gives it back; a created one would escape the quota that way
        if self._is_conversion_to_field(name, present.labels, wanted):
            return
        for label in _FIXED:
            if wanted.get(label) != present.labels.get(label):
                raise GuardRefusal(
                    GuardRule.LABELS, f"the label {label} of {present.name} is fixed"
                )

    def _is_conversion_to_field(self, name: str, present: Labels, wanted: Labels) -> bool:
        """Return whether a file of a secret with ``files: all`` becomes that field's secret."""
        file = present.get(FILE) or present.get(ALIAS_FILE)
        fixed = {label: wanted[label] for label in _FIXED if label in wanted}
        is_of_field = bool(file) and fixed == {INSTANCE: self.instance, SECRET: f"{name}_{file}"}
        return is_of_field and any(secret.content.every_field for secret in self.configured(name))

    def _check_new_alias(self, present: DockerSecret, wanted: Labels) -> None:
        """Let no other Docker secret pass for an alias, of which the guard shows all labels."""
        if ALIAS_OF in present.labels or ALIAS_OF not in wanted:
            return
        entries = self.configured(secret_name_in_labels(wanted, self.instance))
        aliases = {alias for secret in entries for _, alias in secret.aliases}
        if present.name not in aliases:
            raise GuardRefusal(GuardRule.NAME, f"{present.name} is no alias of a configured secret")

    def may_adopt(self, name: str | None, present: DockerSecret) -> bool:
        """Return whether a secret may adopt a Docker secret. A tree's pattern could match any."""
        secret = self._listed.get(name or "")
        if secret is None or present.labels.get(INSTANCE, self.instance) != self.instance:
            return False
        if secret.content.every_field:
            return False
        if any(present.name == alias for _, alias in secret.aliases):
            return True
        match = match_hand_made_name(secret, present.name)
        return match is not None and match.is_adoptable and not why_not_adoptable(secret)

    def _not_adoptable_error(self, present: DockerSecret) -> GuardRefusal:
        remedy = "to adopt it, name it in `adopt_names` of an entry below `secrets`"
        return GuardRefusal(GuardRule.OWNER, f"{present.name} is not of {self.instance}: {remedy}")

    # --- services --------------------------------------------------------------------------------

    def check_rollout_record(
        self,
        names: Collection[str],
        record: RollRecord,
        service: Json,
        docker_secrets: DockerSecrets,
    ) -> None:
        """Allow a roll record to name only what the secret may replace, or an earlier one names.

        Args:
            names: The secret's name, and its former one if its file becomes a field's secret.
            docker_secrets: Those that the service has, and all of this secret.
        """
        allowances = self._allowed_reference_changes(names, service, docker_secrets)
        name = max(names)
        allowed_references = [
            ref
            for each in allowances
            for ref in (*each.replaceable_references, *each.restorable_references)
        ]
        for reference in map(parse_secret_reference, record.before):
            if reference in allowed_references:
                continue
            if record.index < service["Version"]["Index"]:
                raise OutdatedObject  # a deploy has come since the bridge decided
            message = f"{service['Spec']['Name']} has no {reference.secret_name} of {name} there"
            raise GuardRefusal(GuardRule.RECORD, message)

    def check_recorded_count(
        self, record: RollRecord, service: Json, docker_secrets: DockerSecrets
    ) -> None:
        """Allow a roll record to keep only a count that the service has, or an earlier one kept."""
        count = task_count_in(service["Spec"]) or 0
        if record.scaled_from <= max(count, self._recorded_count(service, docker_secrets)):
            return
        if record.index < service["Version"]["Index"]:
            raise OutdatedObject  # somebody has scaled it since the bridge decided
        message = f"{service['Spec']['Name']} has no count of {record.scaled_from}"
        raise GuardRefusal(GuardRule.RECORD, message)

    def check_restored_count(
        self, service: Json, count: int, docker_secrets: DockerSecrets
    ) -> None:
        """Allow a job at 0 its recorded count, right after somebody's ``--force``.

        Args:
            docker_secrets: All of the instance's secrets that the job has.
        """
        spec = service["Spec"]
        name = spec["Name"]
        if GUARD_LABEL in (spec.get("Labels") or ()):
            raise GuardRefusal(GuardRule.SERVICE, f"{name} is a guard")
        if not _is_replicated_and_runs_to_completion(spec):
            raise GuardRefusal(
                GuardRule.SERVICE, f"{name} is no replicated job, so its count is fixed"
            )
        if _force_counter(spec) <= _force_counter(service.get("PreviousSpec") or spec):
            raise GuardRefusal(GuardRule.SERVICE, f"nobody has started {name} with `--force`")
        if not 0 < count <= self._recorded_count(service, docker_secrets):
            raise GuardRefusal(GuardRule.SERVICE, f"{name} was not scaled to 0 from {count}")

    def _recorded_count(self, service: Json, docker_secrets: DockerSecrets) -> int:
        """Return the highest count of a service that the instance's roll records keep."""
        label = ROLL + service["ID"]
        records = (
            RollRecord.read(each.labels[label])
            for each in docker_secrets.values()
            if label in each.labels and secret_name_in_labels(each.labels, self.instance)
        )
        return max((record.scaled_from for record in records if record), default=0)

    def secrets_with_changed_references(
        self, service: Json, after: Collection[Reference], docker_secrets: DockerSecrets
    ) -> set[str]:
        """Return the names of the instance's secrets whose references an update changes."""
        changed = set(secret_references_in(service["Spec"])).symmetric_difference(after)
        return self.own_secret_names_in(changed, docker_secrets)

    def check_service_update(
        self,
        service: Json,
        after: list[Reference],
        woken: str,
        docker_secrets: DockerSecrets,
        *,
        to_zero: bool = False,
    ) -> None:
        """Allow an update of a service's references, or of its label ``woken``.

        Args:
            woken: The label's new value; empty if it stays.
            docker_secrets: Those that both specs and ``after`` name, and all of
                ``secrets_with_changed_references``.
            to_zero: Whether the update also sets the service's count to 0.
        """
        spec = service["Spec"]
        name, before = spec["Name"], secret_references_in(spec)
        if GUARD_LABEL in (spec.get("Labels") or ()):
            raise GuardRefusal(GuardRule.SERVICE, f"{name} is a guard")
        _check_job_update(spec, to_zero=to_zero, moves=set(after) != set(before))
        if after == before and not woken:
            raise GuardRefusal(GuardRule.SERVICE, f"the update of {name} changes no reference")
        if len(woken) > MAX_WOKEN_LABEL_LENGTH:
            raise GuardRefusal(
                GuardRule.BODY, f"the label `woken` has over {MAX_WOKEN_LABEL_LENGTH} characters"
            )
        if woken and not self._service_has_or_may_get_own_secrets(service, docker_secrets):
            raise GuardRefusal(GuardRule.SERVICE, f"{name} has no secret of {self.instance}")
        moved = self.secrets_with_changed_references(service, after, docker_secrets)
        allowances = self._allowed_reference_changes(moved, service, docker_secrets)
        if forbidden := forbidden_change(before, after, allowances):
            raise GuardRefusal(GuardRule.REFERENCES, f"{name}: {forbidden}")

    def _service_has_or_may_get_own_secrets(
        self, service: Json, docker_secrets: DockerSecrets
    ) -> bool:
        spec = service["Spec"]
        references = secret_references_in(spec) + secret_references_in(
            service.get("PreviousSpec") or {}
        )
        if self.own_secret_names_in(references, docker_secrets):
            return True
        names = (*self._listed, *secret_request_labels(spec.get("Labels") or {}))
        return any(
            self._allowed_file_fields(secret, spec)
            for name in names
            for secret in self.configured(name)
        )

    def own_secret_names_in(
        self, references: Iterable[Reference], docker_secrets: DockerSecrets
    ) -> set[str]:
        """Return the names of the instance's secrets that some of the references belong to."""
        named = (docker_secrets.get(reference.secret_id) for reference in references)
        return {
            name
            for each in named
            if each and (name := secret_name_in_labels(each.labels, self.instance))
        }

    def _allowed_reference_changes(
        self, names: Iterable[str], service: Json, docker_secrets: DockerSecrets
    ) -> list[AllowedReferenceChanges]:
        label, allowances = ROLL + service["ID"], []
        for name in names:
            own = [
                s
                for s in docker_secrets.values()
                if secret_name_in_labels(s.labels, self.instance) == name
            ]
            records = [RollRecord.read(each.labels[label]) for each in own if label in each.labels]
            allowances += [
                AllowedReferenceChanges(
                    instance=self.instance,
                    secret=secret,
                    files=()
                    if secret.content.every_field
                    else self._allowed_file_fields(secret, service["Spec"]),
                    present=secret_references_in(service["Spec"]),
                    records=list(filter(None, records)),
                    docker_secrets=docker_secrets,
                )
                for secret in self.configured(name)
            ]
        return allowances

    def _allowed_file_fields(self, secret: DesiredSecret, spec: Json) -> tuple[FileFields, ...]:
        """Return the files that the configuration lists for a service, or grants to its label."""
        for mapping in secret.services:
            if mapping.service == spec["Name"]:
                return mapping.files
        name = secret.field_of or secret.name
        value = secret_request_labels(spec.get("Labels") or {}).get(name)
        if value is None or not may_request_secret_by_label(
            self._desired.discovery, spec["Name"], name
        ):
            return ()
        fields = read_request_label(value)
        files = (fields,) if isinstance(fields, FileFields) else ()
        return files_of_field(files, secret.content.field or "") if secret.field_of else files


def rollout_records_to_check(
    present: Labels, wanted: Labels
) -> tuple[dict[str, RollRecord], dict[str, RollRecord]]:
    """Return the roll records that give a service something new to return to, by its id.

    The first result has those with a new baseline, and the second those with a higher count.
    """
    changed = {label: text for label, text in wanted.items() if present.get(label) != text}
    before = read_labels_with_prefix(
        {label: present.get(label, "") for label in changed}, ROLL, RollRecord.read
    )
    new_baselines, higher_counts = {}, {}
    for service_id, record in read_labels_with_prefix(changed, ROLL, RollRecord.read).items():
        former = before.get(service_id, RollRecord(before=(), index=0, at=""))
        if record.before and record.before != former.before:
            new_baselines[service_id] = record
        if record.scaled_from > max(former.scaled_from, 0):
            higher_counts[service_id] = record
    return new_baselines, higher_counts


def changed_saved_alias_labels(present: Labels, wanted: Labels) -> dict[str, str]:
    """Return the labels ``others.<alias>`` that a write sets or changes, by the alias's name."""
    return {
        label.removeprefix(FOREIGN_LABELS): text
        for label, text in wanted.items()
        if label.startswith(FOREIGN_LABELS) and present.get(label) != text
    }


def check_saved_alias_labels(saved: Labels, siblings: Iterable[DockerSecret]) -> None:
    """Allow saving only the labels that other tools have really put on an alias.

    They may grant access, and the next alias of that name gets them.
    """
    actual = {
        each.name: write_foreign_labels(each.labels) for each in siblings if ALIAS_OF in each.labels
    }
    if any(actual.get(name) != text for name, text in saved.items()):
        # somebody may have changed or removed the alias since the bridge read it
        raise OutdatedObject


def labels_inherited_from_former_alias(
    name: str, wanted: Labels, siblings: Iterable[DockerSecret]
) -> dict[str, str]:
    """Return a new alias's labels of other tools if they were saved from its predecessor."""
    others = labels_of_other_tools(wanted)
    saved = (read_foreign_labels(each.labels.get(FOREIGN_LABELS + name, "")) for each in siblings)
    return others if ALIAS_OF in wanted and others in saved else {}


def _check_job_update(spec: Json, *, to_zero: bool, moves: bool) -> None:
    """Allow a count of 0 only for a job, and no update that would run a job again.

    Args:
        moves: Whether the update changes a reference.
    """
    name = spec["Name"]
    if _is_job(spec) and not to_zero and task_count_in(spec) != 0:
        raise GuardRefusal(GuardRule.SERVICE, f"{name} is a job, which the update would run again")
    if to_zero and not _is_replicated_and_runs_to_completion(spec):
        raise GuardRefusal(GuardRule.SERVICE, f"{name} is no replicated job, so its count is fixed")
    if (to_zero or _is_job(spec)) and not moves:
        raise GuardRefusal(GuardRule.SERVICE, f"the job {name} is updated only with a reference")


def _force_counter(spec: Json) -> int:
    return int(spec["TaskTemplate"].get("ForceUpdate") or 0)


def _is_job(spec: Json) -> bool:
    return not {"ReplicatedJob", "GlobalJob"}.isdisjoint(spec.get("Mode") or ())


def _is_replicated_and_runs_to_completion(spec: Json) -> bool:
    """Return whether a service has a count, and leaves a task alone that has run to its end."""
    mode = spec.get("Mode") or ()
    restart = (spec["TaskTemplate"].get("RestartPolicy") or {}).get("Condition")
    return "ReplicatedJob" in mode or ("Replicated" in mode and restart in ("none", "on-failure"))


def _has_allowed_name(secret: DesiredSecret, new: DockerSecret) -> bool:
    file = new.labels.get(ALIAS_FILE if ALIAS_OF in new.labels else FILE, "")
    if secret.content.every_field:
        return False  # only its fields are stored
    if ALIAS_OF in new.labels:
        return (file, new.name) in secret.aliases
    stem = secret.names.get(file)
    return stem is not None and is_version_name(stem, new.name)
