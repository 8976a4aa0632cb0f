"""Writes copies of versions' labels, and lets actions use them once a version is removed.

Say that a clean-up removes `db_v1` because no spec names it, while its lease must still be revoked.
`db_v2` has a copy of the labels of `db_v1`, so actions read and write that copy instead. A Docker
secret that stores copies is called a *holder* or *keeper*.

``model/stored/copies.py`` says more about the copies.

The leader updates the copies before it carries out a plan, so a generation is copied before any
service gets it. It does so again after issuing one or setting a version aside. Only a crash just
before that, followed by a clean-up, loses such a record.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from bridge.decide.versions.copy_holders import CopyHolders, label_copies_among
from bridge.errors import NotFound, OutOfSequence
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import Annotate, NoteState
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.alias import (
    Alias,
    labels_of_other_tools,
    read_foreign_labels,
    write_foreign_labels,
)
from bridge.model.stored.copies import LabelCopy, latest_label_copies, write_label_copy
from bridge.model.stored.docker_secret import SECRET
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.labels import COPY, FOREIGN_LABELS, INSTANCE
from bridge.model.versions.names import state_config_name
from bridge.servers.label_writes import update_state_config_if_exists, write_labels
from bridge.servers.swarm.connection import Json
from bridge.servers.swarm.writable import SwarmWrapper, WritableSwarm


class SwarmWithLabelCopies(SwarmWrapper):
    """A Swarm client that can still read and write a version's labels after the version's removal.

    It then uses the copies of those labels, which are stored on other Docker secrets or on the
    state config.
    """

    def __init__(self, swarm: WritableSwarm, instance: str) -> None:
        super().__init__(swarm)
        self._instance = instance
        self._view = SwarmView(as_of=0.0, secrets=(), services=(), tasks=())
        self._copy_holders: dict[str, CopyHolders] = {}
        self._in_state: Mapping[str, tuple[LabelCopy, ...]] = {}
        self._due: dict[str, list[Annotate]] = {}

    # --- keeping the copies up to date -----------------------------------------------------------

    def plan_label_copy_updates(self, view: SwarmView) -> list[Annotate | NoteState]:
        """Return the writes that bring the copies of versions' labels up to date.

        This also stores ``view``, which the other methods use while the next plan is carried out.
        """
        if view is not self._view:
            if view.copies != self._view.copies:
                copies = latest_label_copies([view.copies]).values()
                self._in_state = group_by_key(
                    (copy.labels.get(SECRET, ""), copy) for copy in copies
                )
            before, self._view = self._view, view
            if _inputs_affecting_label_copies(view) != _inputs_affecting_label_copies(before):
                self._choose_secrets_for_label_copies()
        if view.has_unparsed_objects:
            return []  # a Docker secret that is not understood may be a keeper, or a version
        # A new tree has thousands of writes due, of which a cycle makes only the first.
        by_use = group_by_key(
            (bool(self._copy_holders[name].in_specs), note)
            for name, notes in self._due.items()
            for note in notes
        )
        return [*by_use.get(True, ()), *self._state_config_updates(), *by_use.get(False, ())]

    def _choose_secrets_for_label_copies(self) -> None:
        before, self._copy_holders = self._copy_holders, {}
        for holders in self._copy_holders_in(self._view):
            name = holders.name
            if holders == before.get(name):
                self._copy_holders[name] = before[name]
            else:
                self._copy_holders[name] = holders
                # On a copy, since what it parses and caches is larger than the labels themselves.
                self._due[name] = list(replace(holders).label_writes())
        self._due = {name: self._due[name] for name in self._copy_holders}

    def _copy_holders_in(self, view: SwarmView) -> Iterator[CopyHolders]:
        in_specs = frozenset[str]().union(*(service.docker_ids for service in view.services))
        own = (s for s in view.secrets if s.labels.get(INSTANCE) == self._instance)
        for name, secrets in group_by_key((s.labels.get(SECRET, ""), s) for s in own).items():
            # After a rollback a spec may name a removed one, which protects nothing.
            existing = [secret for secret in secrets if not secret.removed]
            yield CopyHolders(
                name=name,
                versions=view.versions_of(self._instance, name),
                existing=existing,
                in_specs=[secret.id for secret in existing if secret.id in in_specs],
                in_state_config={copy.id: copy for copy in self._in_state.get(name, ())},
            )

    def _state_config_updates(self) -> Iterator[NoteState]:
        """Yield the write, if one is due, that updates the state config's copies of labels."""
        present = label_copies_among(self._view.copies)
        wanted: dict[str, str] = {}
        for name, holders in self._copy_holders.items():
            if holders.in_state_config and self._due[name]:  # its keepers get their copies first
                wanted |= {COPY + id_: present[COPY + id_] for id_ in holders.in_state_config}
            wanted |= holders.copies_for_state_config
        if wanted != present and self._view.has_state:
            put = {label: text for label, text in wanted.items() if present.get(label) != text}
            drop = {label: text for label, text in present.items() if wanted.get(label) != text}
            why = "it keeps copies of the labels of secrets that no service has"
            yield NoteState("", put, drop, Reason.SUPERSEDED, why)

    def apply_label_copy_update(self, note: Annotate | NoteState) -> Outcome:
        """Write copies of labels, unless they have changed since the write was planned."""
        if isinstance(note, NoteState):
            is_written = update_state_config_if_exists(
                self._swarm, self._instance, note.put, note.drop
            )
            return Outcome(note, Result.DONE if is_written else Result.MOVED)
        raw = self._swarm.secret(note.secret_id)
        labels = _spec_labels(raw)
        if label_copies_among(labels) != label_copies_among(
            self._view.secret_by_id[note.secret_id].labels
        ):
            return Outcome(note, Result.MOVED, "its copies were changed in the meantime")
        wanted = {label: text for label, text in labels.items() if label not in note.drop}
        wanted |= note.put
        index = raw["Version"]["Index"]
        self._swarm.set_secret_labels(note.secret_id, index, note.docker_name, wanted)
        return Outcome(note, Result.DONE)

    # --- labels for a new alias ------------------------------------------------------------------

    def label_copies_for_alias(self, version: SecretVersion) -> dict[str, str]:
        """Return the copies of versions' labels that a new alias of ``version`` must carry.

        The alias needs them from the moment that it is created. A deploy may follow at once and put
        the alias in place of the version in every spec. The alias is then the only one of the
        secret's Docker secrets that Docker would refuse to remove.
        """
        holders = self._copy_holders.get(version.secret)
        return holders.copies | holders.copy_of(version) if holders else {}

    def saved_labels_of_other_tools(self, secret: str) -> dict[str, dict[str, str]]:
        """Return the saved labels that other tools had put on a secret's aliases, by alias name."""
        holders = self._copy_holders.get(secret)
        return {
            label.removeprefix(FOREIGN_LABELS): read_foreign_labels(text)
            for holder in (holders.existing if holders else ())
            for label, text in holder.labels.items()
            if label.startswith(FOREIGN_LABELS)
            and holder.id in self._copy_holders[secret].holder_ids
        }

    def save_labels_of_other_tools(self, alias: Alias) -> dict[str, str]:
        """Save the labels that other tools have put on an alias, and return them.

        They are saved on the secret's versions. Call this before the alias is removed, so that a
        crash does not lose them.
        """
        labels = _spec_labels(self._swarm.secret(alias.id))
        label, text = FOREIGN_LABELS + alias.name, write_foreign_labels(labels)
        if text or alias.name in self.saved_labels_of_other_tools(alias.secret):
            for holder_id in self._ids_of_secrets_storing_copies(alias.secret, label):
                if holder_id not in self._view.alias_by_id:
                    self._write_label(holder_id, label, text)
        return labels_of_other_tools(labels)

    # --- calls that may concern a removed version ------------------------------------------------

    def secret(self, secret_id: str) -> Json:
        """Inspect a Docker secret; for a removed version, answer from the copy of its labels.

        Raises ``NotFound``.
        """
        if not self._is_version_removed(secret_id):
            return self._swarm.secret(secret_id)
        copy = self._latest_copy(secret_id)
        spec = {"Name": copy.name, "Labels": dict(copy.labels)}
        spec["Templating"] = {"Name": copy.template_driver}
        return {"ID": secret_id, "Version": {"Index": copy.revision}, "Spec": spec}

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        """Replace all labels of a Docker secret; for a removed version, rewrite their copies."""
        if not self._is_version_removed(secret_id):
            self._swarm.set_secret_labels(secret_id, index, name, labels)
            return
        copy = self._latest_copy(secret_id)
        if copy.revision != index:
            raise OutOfSequence(f"the copy of {name} was changed in the meantime")
        text = write_label_copy(replace(copy, labels=labels, revision=index + 1))
        holder_ids = self._ids_of_secrets_storing_copies(copy.labels[SECRET], COPY + secret_id)
        written = [self._write_label(holder_id, COPY + secret_id, text) for holder_id in holder_ids]
        if self._has_copy_in_state_config(secret_id):
            written.append(
                update_state_config_if_exists(
                    self._swarm, self._instance, {COPY + secret_id: text}, {}
                )
            )
        if not any(written):
            raise NotFound(f"no copy of {name} is left")

    def remove_secret(self, secret_id: str) -> None:
        """Remove the copies of a Docker secret's labels, and then the Docker secret.

        If a copy were left, the next read of the swarm would show the version again.
        """
        version = self._view.version_by_id.get(secret_id)
        holders = self._copy_holders.get(version.secret) if version else None
        label = COPY + secret_id
        if holders and (
            label in holders.copies or any(label in s.labels for s in holders.existing)
        ):
            for holder_id in self._ids_of_secrets_storing_copies(holders.name, label):
                self._write_label(holder_id, label, None)
        if self._has_copy_in_state_config(secret_id):
            update_state_config_if_exists(self._swarm, self._instance, {}, {label: None})
        if not self._is_version_removed(secret_id):
            self._swarm.remove_secret(secret_id)

    def holds(self, secret_id: str, name: str, data: Concealed) -> bool:
        """Return whether a Docker secret's content equals ``data``.

        If the Docker secret was removed, the alias that has its value is compared instead.
        """
        if not self._view.exists(secret_id):
            secret_id, name = self._view.alias_by_removed_secret_id.get(
                secret_id, (secret_id, name)
            )
        return self._swarm.holds(secret_id, name, data)

    def _is_version_removed(self, secret_id: str) -> bool:
        version = self._view.version_by_id.get(secret_id)
        return version is not None and version.removed

    def _latest_copy(self, secret_id: str) -> LabelCopy:
        version = self._view.version_by_id[secret_id]
        holders = []
        for holder_id in self._ids_of_secrets_storing_copies(version.secret, COPY + secret_id):
            with suppress(NotFound):
                holders.append(_spec_labels(self._swarm.secret(holder_id)))
        if self._has_copy_in_state_config(secret_id):
            config = self._swarm.config(state_config_name(self._instance))
            holders.append(_spec_labels(config) if config else {})
        copy = latest_label_copies(holders).get(secret_id)
        if copy is None:
            raise NotFound(f"no copy of {version.docker_name} is left")
        return copy

    def _has_copy_in_state_config(self, secret_id: str) -> bool:
        """Return whether the state config has, or is due to get, a copy of a version's labels."""
        version = self._view.version_by_id.get(secret_id)
        holders = self._copy_holders.get(version.secret) if version else None
        if holders is None:
            return False
        return (
            secret_id in holders.in_state_config
            or COPY + secret_id in holders.copies_for_state_config
        )

    def _ids_of_secrets_storing_copies(self, secret: str, label: str) -> list[str]:
        """Return the ids of the Docker secrets that have ``label``, or are chosen to store copies.

        Only existing Docker secrets that belong to the bridge's secret ``secret`` count.
        """
        holders = self._copy_holders.get(secret)
        if holders is None:
            return []
        return [s.id for s in holders.existing if s.id in holders.holder_ids or label in s.labels]

    def _write_label(self, holder_id: str, label: str, text: str | None) -> bool:
        """Set a label on a Docker secret, or drop it if ``text`` is None.

        Return False if the Docker secret no longer exists.
        """
        try:
            if text is None:
                write_labels(self._swarm, holder_id, {}, [label])
            else:
                write_labels(self._swarm, holder_id, {label: text})
        except NotFound:
            return False
        return True


def _spec_labels(raw: Json) -> dict[str, str]:
    return raw["Spec"].get("Labels") or {}


def _inputs_affecting_label_copies(view: SwarmView) -> tuple[object, ...]:
    return view.secrets, view.versions, view.services, view.copies
