"""Switches aliases: removes each one, and creates it again with the value of another version.

Vault returns some credentials only when it issues them, so their values are kept in memory for the
switch.

Other tools' labels on an alias are saved on the versions before the alias is removed, so that a
crash does not lose them. Such a label may grant access, so the guard allows only the labels that
the former alias had.
"""

from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager, suppress
from typing import Any

from bridge.apply.contents import FileContents, has_content
from bridge.apply.label_copies import SwarmWithLabelCopies
from bridge.apply.version_reader import ReadVersion
from bridge.errors import ContentRefused, NameTaken, NotFound, SwarmRefused, VaultRefused
from bridge.model.content.payload import render_files
from bridge.model.cycle.actions import SwitchAlias
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.alias import Alias, alias_labels, former_aliases_label, read_former_aliases
from bridge.model.stored.leased import split_content_and_lease
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import (
    ALIAS_OF,
    ALIASED,
    COPY,
    QUARANTINE,
    RETIRING,
    UNUSED,
    WOKEN,
)
from bridge.servers.label_writes import write_labels

_ALIAS_DEPLOYED_MESSAGE = "a deploy has named the alias in the meantime"


class IssuedCredentialValues:
    """Keeps the values of issued credentials, to create their aliases later.

    Vault returns such a value only once. It is kept while its generation is valid. It stays in
    memory, because no secret value may be written to a file or label (I6).
    """

    def __init__(self) -> None:
        self._values: dict[str, FileContents] = {}
        self._once_valid: set[str] = set()

    @property
    def names(self) -> frozenset[str]:
        """Names of the versions whose value is kept."""
        return frozenset(self._values)

    def keep(self, name: str, data: FileContents) -> None:
        """Keep the value of a credential that is about to become the Docker secret ``name``."""
        self._values[name] = data
        self._once_valid.discard(name)

    def get(self, name: str) -> FileContents | None:
        """Return the value of a version, if it is kept."""
        return self._values.get(name)

    def forget(self, name: str) -> None:
        """Drop the value of a version."""
        self._values.pop(name, None)
        self._once_valid.discard(name)

    def forget_invalid(self, valid: Collection[str]) -> None:
        """Drop the values of the credentials that were valid at an earlier call, and no longer are.

        ``valid`` has the Docker names of the generations that are valid now. A value is kept if no
        call has listed its name yet: its credential may be newer than the latest read of the swarm.
        """
        for name in self._once_valid.difference(valid):
            self.forget(name)
        self._once_valid.update(name for name in valid if name in self._values)


class AliasSwitcher:
    """Switches aliases: removes each one, and creates it with the value of another version.

    Args:
        grace_period: Returns a context in which code gets some time to finish after a stop.
        swarm: Also supplies the labels for a new alias: copies of versions' labels, and the labels
            that other tools had put on the former alias.
    """

    def __init__(
        self,
        swarm: SwarmWithLabelCopies,
        *,
        values: IssuedCredentialValues,
        grace_period: Callable[[], AbstractContextManager[None]],
    ) -> None:
        self._swarm = swarm
        self._values = values
        self._grace = grace_period

    def switch(self, action: SwitchAlias, read: ReadVersion) -> Outcome:
        """Switch the aliases of one secret.

        Between the removal of an alias and its creation, deploys that name it fail. To keep that
        gap short, every check that may fail is made before the removal.
        """
        spec = self._swarm.secret(action.version.id)["Spec"]
        marks = {UNUSED, RETIRING}
        if not action.version.rolled_back:  # otherwise services run it despite its quarantine
            marks.add(QUARANTINE)
        if not marks.isdisjoint(spec.get("Labels") or {}):
            return Outcome(action, Result.MOVED, "the version was withdrawn in the meantime")
        data = self._checked_value_for_alias(action, read) if action.creates else {}
        if data is None:
            return Outcome(action, Result.MOVED, "the value of the version is no longer at hand")
        for service_id in action.previous_of:
            if not self._replace_previous_spec(service_id, action):
                return Outcome(action, Result.MOVED, _ALIAS_DEPLOYED_MESSAGE)
        driver = (spec.get("Templating") or {}).get("Name") or ""
        try:
            with self._grace():
                files_by_alias = self._replace_aliases(action, data, driver)
        except NameTaken:
            return Outcome(action, Result.MOVED, "somebody has taken the name in the meantime")
        except SwarmRefused as error:
            if "is in use" not in error.message:
                raise
            return Outcome(action, Result.MOVED, _ALIAS_DEPLOYED_MESSAGE)
        # A clean-up may remove an alias as soon as no spec names it, while tasks still have it.
        # A label on the version then shows which version those tasks run.
        with suppress(NotFound):
            labels = self._swarm.secret(action.version.id)["Spec"].get("Labels") or {}
            recorded = read_former_aliases(labels.get(ALIASED, ""))
            if not files_by_alias.keys() <= recorded.keys():
                label = former_aliases_label(recorded, files_by_alias)
                write_labels(self._swarm, action.version.id, {ALIASED: label})
        return Outcome(action, Result.DONE)

    def _checked_value_for_alias(
        self, action: SwitchAlias, read: ReadVersion
    ) -> FileContents | None:
        """Return the value for a new alias, after checking that the version holds the same bytes.

        The value comes from memory, or is read from Vault and rendered again. Return None if it is
        no longer available. Raises ``VaultRefused`` if the rendered value differs from the
        version's Docker secret, because Vault's data or the configuration has changed.
        """
        version = action.version
        if kept := self._values.get(version.docker_name):
            if self._version_has_content(version, kept):
                return kept
            self._values.forget(version.docker_name)  # another bridge issued that generation
            return None
        if version.identity.source.is_issued_once:
            return None
        fields = read(action.write or version.identity)
        if fields is None:
            return None
        with suppress(ContentRefused):
            content_fields, _ = split_content_and_lease(fields, action.content)
            data = render_files(content_fields, action.content)
            if self._version_has_content(version, data):
                return data
        raise VaultRefused(
            Reason.ALIAS_OUTDATED,
            f"Vault and the configuration no longer give the bytes of {version.docker_name}",
        )

    def _version_has_content(self, version: SecretVersion, data: FileContents) -> bool:
        """Return whether a version holds ``data``; removed Docker secrets are not compared."""
        if data.keys() != version.as_stored_in_labels.files.keys():
            return False
        available = version.available_files
        return has_content(self._swarm, available, {file: data[file] for file in available})

    def _replace_previous_spec(self, service_id: str, action: SwitchAlias) -> bool:
        """Overwrite a service's ``PreviousSpec`` if it names an alias that will be removed.

        A rollback to a spec with a removed Docker secret would fail, so no previous spec may still
        name the alias (I1). This changes a label of the service. Swarm then makes the current spec
        the previous one, without restarting a task.

        Returns:
            False if a deploy has put the alias into the current spec since the decision. The
            service is then left alone, because that deploy would lose its rollback target.
        """
        with suppress(NotFound):
            raw = self._swarm.service(service_id)
            if _spec_names_any_alias(raw["Spec"], action.removes):
                return False
            if not _spec_names_any_alias(raw.get("PreviousSpec") or {}, action.removes):
                return True  # the switch of another secret has just replaced it
            labels = {**(raw["Spec"].get("Labels") or {}), WOKEN: f"alias {action.removes[0].id}"}
            spec = {**raw["Spec"], "Labels": labels}
            self._swarm.update_service(service_id, raw["Version"]["Index"], spec)
        return True

    def _replace_aliases(
        self, action: SwitchAlias, data: FileContents, driver: str
    ) -> dict[str, str]:
        """Remove a secret's aliases, and create them again with the value in ``data``.

        All aliases are removed before any is created, so that no deploy gets files of two versions.

        Returns:
            The file name of each alias that now belongs to the version, by the alias's id.
        """
        version = action.version
        copies = self._swarm.label_copies_for_alias(version)
        others = self._swarm.saved_labels_of_other_tools(version.secret)
        for alias in action.removes:
            others[alias.name] = self._swarm.save_labels_of_other_tools(alias)
        for alias in action.removes:
            self._swarm.remove_secret(alias.id)
        for alias in action.relabels:
            own_copy = {label: copies[label] for label in copies.keys() & {COPY + version.id}}
            write_labels(self._swarm, alias.id, {ALIAS_OF: version.id, **own_copy})
        files_by_alias = {alias.id: alias.file for alias in action.relabels}
        for file, name in action.creates:
            labels = alias_labels(version.instance, version.secret, file, version.id)
            labels |= copies | others.get(name, {})
            alias_id = self._swarm.create_secret(name, data[file], labels, driver)
            files_by_alias[alias_id] = file
        return files_by_alias


def _spec_names_any_alias(spec: Mapping[str, Any], aliases: Collection[Alias]) -> bool:
    container = (spec.get("TaskTemplate") or {}).get("ContainerSpec") or {}
    secret_ids = {reference["SecretID"] for reference in container.get("Secrets") or ()}
    return any(alias.id in secret_ids for alias in aliases)
