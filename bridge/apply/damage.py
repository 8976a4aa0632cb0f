"""Decides whether a new version's files are held as damaged, warned of, or sound.

A field is compared with that of the version's *predecessors*, which
``reference_versions_for_damage_check`` chooses. A flaw that one of them had too does not count. For
a certificate, a version is held only where the one in use passed that same test. So nothing is held
that works in spite of a flaw.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bridge.apply.contents import FileContents
from bridge.apply.version_reader import ReadVersion, field_names_in_vault, read_kv_fields
from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content
from bridge.model.content.certificates import (
    Presentation,
    certificate_flaws,
    has_pem,
    public_keys_in,
)
from bridge.model.content.fields import (
    fields_as_strings,
    leaves_of,
    maps_and_lists_among,
    parents_of,
)
from bridge.model.content.flaws import BROKEN_PEM, DamageSign, Flaw, flaw_warning, flaws_of
from bridge.model.content.payload import Concealed, fields_used, leaves_used, render_files
from bridge.model.content.public_keys import (
    NO_KEYS,
    FileKeys,
    KeysByFile,
    broken_halves,
    no_longer_loadable,
)
from bridge.model.content.written import fields_that_break_a_url
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import FLAWS, WARNED

Fields = Mapping[str, object]


@dataclass(frozen=True, kw_only=True, slots=True)
class Damage:
    """The signs of damage in a version.

    Attributes:
        held: Those of ``flaws`` that hold the version.
        is_warned_of: Whether the status warns of the version even if it is not the first.
    """

    flaws: Sequence[Flaw] = ()
    held: Sequence[Flaw] = ()
    is_warned_of: bool = False

    @property
    def labels(self) -> dict[str, str]:
        """The labels of a version that is mirrored with this damage."""
        warning = flaw_warning(self.flaws)
        if warning is None:
            return {}
        return {FLAWS: warning, WARNED: "true"} if self.is_warned_of else {FLAWS: warning}


@dataclass(frozen=True, kw_only=True, slots=True)
class RenderedVersion:
    """A version in Vault with the files of one secret."""

    fields: Fields = field(repr=False)
    content: Content
    files: FileContents

    @property
    def keys(self) -> KeysByFile | None:
        """The public keys in its files; None if Docker completes one of them."""
        files = _without_docker_templates(self.files, self.content)
        return public_keys_in(files) if len(files) == len(self.files) else None

    def presentation(self, file: str) -> Presentation:
        """Return the names and the chains of a file's certificates."""
        texts = fields_as_strings(leaves_of(self.fields)).values()
        return Presentation.of(self.files[file], texts)

    def certificate_flaws(self, now: float) -> list[Flaw]:
        """Return the flaws of its certificates and keys."""
        flaws = certificate_flaws(_without_docker_templates(self.files, self.content), now)
        return [flaw for flaw in flaws if not self._is_intended(flaw, now)]

    def all_flaws(self, now: float) -> list[Flaw]:
        """Return the flaws of its fields, certificates and keys."""
        return [*flaws_of(self.fields, self.content, self.files), *self.certificate_flaws(now)]

    def _is_intended(self, flaw: Flaw, now: float) -> bool:
        """Return whether it is the template that indents a whole block, or escapes its lines."""
        if flaw.sign != DamageSign.REFORMATTED or self.content.by_file[flaw.file].template is None:
            return False
        return flaw.sign not in _signs_in_fields(self.fields, now)


def _without_docker_templates(files: FileContents, content: Content) -> FileContents:
    """Return the files that tasks get as they are. Docker completes the others for each task."""
    if not content.template_driver:
        return files
    return {file: data for file, data in files.items() if b"{{" not in data.reveal()}


def assess_damage(
    version: RenderedVersion,
    predecessors: Sequence[SecretVersion],
    read: ReadVersion,
    has_same_bytes: Callable[[StoredFile, str], bool],
    *,
    now: float,
    is_approved: bool = False,
) -> Damage:
    """Return the damage in a KV version. Raises ``VaultError``.

    Args:
        predecessors: As ``reference_versions_for_damage_check`` gives them; the last is in use.
    """
    flaws = list(flaws_of(version.fields, version.content, version.files))
    leaves = leaves_of(version.fields)
    held = _vanished_fields(leaves, version.content, predecessors, read)
    held += _new_field_flaws(flaws, leaves, predecessors, read, has_same_bytes)
    in_use = predecessors[-1] if predecessors else None
    held += _newly_broken_urls(version, in_use, read) if in_use else []
    damage = Damage()
    lost_names: list[Flaw] = []
    if has_pem(version.files):
        damage = _damage_to_certificates(version, in_use, read, now, is_approved=is_approved)
        lost_names = _lost_names(version, in_use, read) if in_use else []
    held = [*held, *damage.held] or _losses(version, in_use)
    held += lost_names
    return replace(damage, flaws=[*flaws, *damage.flaws], held=held)


def _newly_broken_urls(
    version: RenderedVersion, in_use: SecretVersion, read: ReadVersion
) -> list[Flaw]:
    """Some programs read such URLs. So a field passes if it had such a character in ``in_use``."""
    names = set(fields_that_break_a_url(version.fields, version.content))
    if names and (former := read_kv_fields(in_use, read)):
        names.difference_update(fields_that_break_a_url(former, version.content))
    return [Flaw(sign=DamageSign.BREAKS_URL, file="", field=name) for name in sorted(names)]


def keys_beside_earlier_versions(
    version: RenderedVersion, earlier: Sequence[SecretVersion], read: ReadVersion
) -> KeysByFile | None:
    """Return a version's keys, with ``is_renewal``. Raises ``VaultError``.

    Each version that has worked counts, since tasks stay up on a staging CA's certificate too.

    Args:
        earlier: The secret's versions, newest first.
    """
    keys = version.keys
    worked = [each for each in earlier if each.counts_as_working]
    if not (keys and worked and any(each.certificates for each in keys.values())):
        return keys
    formers = [_rendered_as_in_use(version, v, read_kv_fields(v, read) or {}) for v in worked]

    def is_renewal(file: str, own: FileKeys) -> bool:
        before = (worked[0].keys or {}).get(file, NO_KEYS)
        is_repeated = (own.certificates, own.expires) == (before.certificates, before.expires)
        if is_repeated and not before.is_renewal:
            return False
        new = version.presentation(file)
        renews_all = all(new.renews(former.presentation(file)) for former in formers if former)
        return renews_all and (is_repeated or formers[0] is not None)

    return {
        file: replace(own, is_renewal=is_renewal(file, own)) if own.certificates else own
        for file, own in keys.items()
    }


def _damage_to_certificates(
    version: RenderedVersion,
    in_use: SecretVersion | None,
    read: ReadVersion,
    now: float,
    *,
    is_approved: bool,
) -> Damage:
    found = version.certificate_flaws(now)
    former_fields = read_kv_fields(in_use, read) if in_use else None
    if in_use is None or former_fields is None:
        # Without its fields, the labels of the version in use may still show that it has passed.
        has_passed = in_use is not None and bool(in_use.keys) and in_use.flaws is None
        is_warned_of = bool(found) and not is_approved
        return Damage(flaws=found, held=found if has_passed else (), is_warned_of=is_warned_of)

    held = _new_certificate_flaws(found, version, in_use, former_fields, now)
    was_approved = in_use.flaws is not None and not in_use.is_warned_of
    # A program that has been reading reformatted PEM gives no cause for a warning.
    is_serious = any(flaw.sign != DamageSign.REFORMATTED for flaw in found)
    return Damage(flaws=found, held=held, is_warned_of=is_serious and not was_approved)


def _new_certificate_flaws(
    found: Sequence[Flaw],
    version: RenderedVersion,
    in_use: SecretVersion,
    former_fields: Fields,
    now: float,
) -> list[Flaw]:
    if former := _rendered_as_in_use(version, in_use, former_fields):
        return _not_in_former_files(found, former.certificate_flaws(now))
    # Its files are unknown, since its template was another. Its fields and its label remain.
    known = _signs_in_fields(former_fields, now)
    return [f for f in found if f.sign not in known and f.text not in (in_use.flaws or "")]


def _lost_names(version: RenderedVersion, in_use: SecretVersion, read: ReadVersion) -> list[Flaw]:
    former = _rendered_as_in_use(version, in_use, read_kv_fields(in_use, read) or {})
    if former is None:
        return []  # it goes out as untested
    flaws = []
    for file in version.files:
        new = version.presentation(file)
        if new.names:  # other signs describe a file that presents no leaf
            lost = new.lost_names(former.presentation(file))
            flaws += [Flaw(sign=DamageSign.NAME_LOST, file=file, lost_name=name) for name in lost]
    return flaws


def _losses(version: RenderedVersion, in_use: SecretVersion | None) -> list[Flaw]:
    """Return a flaw for each file that has lost a loadable block, or a pair within its own secret.

    The label ``keys`` is enough for this, so Vault need not have the version in use. No other
    version can mend such a loss, so this one is not even mirrored, and `render` cannot hand it out.
    """
    if in_use is None or not in_use.keys or (keys := version.keys) is None:
        return []
    after = {file: keys.get(file, NO_KEYS) for file in version.files}
    losses = list(broken_halves(in_use.keys, after))
    if in_use.shape in ("", version.content.shape):  # new rules may be meant for another reader
        losses += no_longer_loadable(in_use.keys, after)
    return [Flaw(sign=sign, file=file) for file, sign in losses]


def _rendered_as_in_use(
    version: RenderedVersion, in_use: SecretVersion, fields: Fields
) -> RenderedVersion | None:
    """Return the version in use with its files; None if they were made by other rules."""
    content = version.content
    if in_use.shape not in ("", content.shape):
        return None
    try:
        return RenderedVersion(fields=fields, content=content, files=render_files(fields, content))
    except ContentRefused:
        return None


def _not_in_former_files(flaws: Sequence[Flaw], former: Sequence[Flaw]) -> list[Flaw]:
    """Return the new flaws. One that has only moved, as from `cert` to `old_cert`, is not new."""
    grown = Counter(flaw.sign for flaw in flaws) - Counter(flaw.sign for flaw in former)
    return [flaw for flaw in flaws if flaw.sign in grown and flaw not in former]


def _signs_in_fields(fields: Fields, now: float) -> set[DamageSign]:
    texts = fields_as_strings(fields)
    files = {name: Concealed(text.encode(errors="replace")) for name, text in texts.items()}
    return {flaw.sign for flaw in certificate_flaws(files, now)}


def broken_by_template(flaws: Iterable[Flaw], fields: Fields) -> list[Flaw]:
    """Return the flaws of PEM blocks that are whole in the fields, so a template is at fault."""
    broken = [flaw for flaw in flaws if flaw.sign in BROKEN_PEM]
    known = _signs_in_fields(fields, now=0.0) if broken else set()
    return [flaw for flaw in broken if flaw.sign not in known]


def is_template_in_use(content: Content, generations: Iterable[SecretVersion]) -> bool:
    """Return whether a credential that has not failed was made by these content rules.

    Its successor is then issued even if the template looks broken. Some programs read what OpenSSL
    does not, and a refusal would let their certificate expire.
    """
    return any(
        version.shape in ("", content.shape)
        and (version.counts_as_working_anywhere or not version.quarantined)
        for version in generations
    )


def _new_field_flaws(
    flaws: Iterable[Flaw],
    fields: Mapping[str, object],
    predecessors: Sequence[SecretVersion],
    read: ReadVersion,
    has_same_bytes: Callable[[StoredFile, str], bool],
) -> list[Flaw]:
    """Return the signs of damage in a new version that no version in ``predecessors`` had.

    An example of such a flaw is a field that has become empty. The result is empty if there is no
    earlier version to compare with. Raises ``VaultError``.

    Args:
        has_same_bytes: Returns whether a Docker secret has the bytes of a file of the new version.
    """
    remaining = list(flaws) if predecessors else []
    for version in predecessors:
        stored = version.available_files
        remaining = [
            f
            for f in remaining
            if not (f.file in stored and has_same_bytes(stored[f.file], f.file))
        ]
        if remaining:
            in_vault = read_kv_fields(version, read)
            former = None if in_vault is None else leaves_of(in_vault)
            remaining = [flaw for flaw in remaining if _is_new_flaw(flaw, fields, former, version)]
    return remaining


def _vanished_fields(
    fields: Mapping[str, object],
    content: Content,
    predecessors: Sequence[SecretVersion],
    read: ReadVersion,
) -> list[Flaw]:
    """Return a flaw for each field that all ``predecessors`` gave their services, and that is gone.

    A field that the configuration no longer asks for does not count. Raises ``VaultError``.

    Args:
        fields: The new version's leaves.
    """
    earlier = (_fields_given_by(version, fields, content, read) for version in predecessors)
    missing = [_missing_leaves(names, fields) for names in earlier]
    gone = sorted(set.intersection(*missing)) if missing else []
    return [Flaw(sign=DamageSign.VANISHED, file="", field=name) for name in gone]


def _fields_given_by(
    version: SecretVersion, fields: Fields, content: Content, read: ReadVersion
) -> set[str]:
    """Return the leaves that an earlier version gave its services, and that are still asked for."""
    used, has_same_rules = fields_used(content), version.shape in ("", content.shape)
    names = set(version.fields.dates if version.fields else ())
    lacks_leaves = not version.fields or maps_and_lists_among(names, fields)
    if lacks_leaves and has_same_rules and (used is None or used - fields.keys()):
        names = field_names_in_vault(version, content, read) or names
    if lacks_leaves or not has_same_rules:
        names = leaves_used(content, names)
    if used is None and has_same_rules and _has_lost_empty_field(version, fields, content, read):
        names.add("(one without a value)")  # its name may be a mistyped secret value (I6)
    return names


def _missing_leaves(names: set[str], leaves: Mapping[str, object]) -> set[str]:
    """Return the names that a version lacks. A list is written whole, so it may get shorter."""
    present = set(leaves).union(*map(parents_of, leaves))
    missing = set()
    for name in names - present:
        first_absent = next(p for p in reversed([name, *parents_of(name)]) if p not in present)
        parent, _, key = first_absent.rpartition(".")
        if not (key.isdecimal() and f"{parent}.0" in present):
            missing.add(name)
    return missing


def _has_lost_empty_field(
    version: SecretVersion, fields: Mapping[str, object], content: Content, read: ReadVersion
) -> bool:
    """Return whether a field is gone for which a version's record has only a placeholder."""
    record = version.fields
    if record is None or not record.unread or maps_and_lists_among(record.dates, fields):
        return False
    # The files have all fields, so only the placeholders count as unread.
    unrecorded = fields.keys() - record.dates.keys()
    former = field_names_in_vault(version, content, read) - record.dates.keys()
    return len(unrecorded) < len(record.unread) or not former <= unrecorded


def _is_new_flaw(
    flaw: Flaw,
    fields: Mapping[str, object],
    former: Mapping[str, object] | None,
    predecessor: SecretVersion,
) -> bool:
    """Return whether a sign of damage is new, compared with the earlier version ``predecessor``.

    ``fields`` has the new version's leaves. ``former`` has the earlier version's leaves, or
    is None if Vault cannot supply them. Call this only for a file that was not found to have the
    same bytes in both versions.
    """
    if flaw.field is None:
        return True
    if flaw.sign == DamageSign.EMPTY:
        return bool(former and former.get(flaw.field))  # only if it is known to have had a value
    if former is not None:
        return former.get(flaw.field) != fields[flaw.field]
    # Without Vault's copy, the label shows whether that field had the flaw before.
    return flaw.is_raw or flaw.text not in (predecessor.flaws or "")
