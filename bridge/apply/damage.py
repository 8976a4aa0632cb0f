"""Decides whether a new version's files are held as damaged, warned of, or sound.

``new_flaws`` has the rule for damaged fields. Certificates have this one: a version is held only
where the one in use passed that same test. So nothing is held that works in spite of a flaw.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bridge.apply.contents import FileContents
from bridge.apply.new_flaws import new_flaws, vanished_fields
from bridge.apply.version_reader import ReadVersion, read_kv_fields
from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content
from bridge.model.content.certificates import certificate_flaws, has_pem, public_keys_in
from bridge.model.content.fields import fields_as_strings
from bridge.model.content.flaws import BROKEN_PEM, DamageSign, Flaw, flaw_warning, flaws_of
from bridge.model.content.payload import Concealed, render_files
from bridge.model.content.public_keys import NO_KEYS, KeysByFile, broken_halves, no_longer_loadable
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
    held = vanished_fields(version.fields, version.content, predecessors, read)
    held += new_flaws(flaws, version.fields, predecessors, read, has_same_bytes)
    in_use = predecessors[-1] if predecessors else None
    damage = Damage()
    if has_pem(version.files):
        damage = _damage_to_certificates(version, in_use, read, now, is_approved=is_approved)
    held = [*held, *damage.held] or _losses(version, in_use)
    return replace(damage, flaws=[*flaws, *damage.flaws], held=held)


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
