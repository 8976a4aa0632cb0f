"""No change breaks a pair of certificate and key that fits (I18).

Say that `web` has `crt_v1` and `key_v1`, and that only `crt_v2` is written. `web` keeps both until
`key_v2` is there, and then gets the two in one update. A signing key beside an unrelated
certificate never was a pair, and a version without the label ``keys`` cannot be judged.

The rule applies to any set of files that reach a task together: a service's, or its aliases.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Command, Shell, Step, Steps, Write
from bridge.model.content.flaws import DamageSign
from bridge.model.content.public_keys import NO_KEYS, FileKeys, broken_halves, paired_keys
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds

_File = tuple[str, str]

Files = Mapping[_File, SecretVersion]
"""The version of each file, by the names of its secret and of the file."""

Changes = Mapping[str, SecretVersion | None]
"""The next version of each secret that changes; None for a hand-made Docker secret."""

_SHARED_REASONS = (Reason.CONTENT_DAMAGED, Reason.LOOKING_AGAIN, Reason.WISHED)
"""The reasons that a half takes over from the other. The advice of the rest would not fit it."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Split:
    """A pair that some changes would break.

    Attributes:
        secrets: The secrets that have a half of it.
        moving: Those whose change brings other public keys.
        fault: What would be wrong, for a message.
        earlier: The Docker name of the version to which a lone half would go back, if any.
    """

    secrets: frozenset[str]
    moving: frozenset[str]
    fault: str
    earlier: str | None


def files_of_service(service: Service, swarm: SwarmView) -> Files:
    """Return the files in a service's spec that are of a version."""
    versions = ((ref.file, swarm.version_by_id.get(ref.secret_id)) for ref in service.references)
    return {(version.secret, file): version for file, version in versions if version}


def _keys_after(files: Files, changes: Changes) -> dict[_File, FileKeys]:
    """Return the public keys of each file after the changes; leave out those that are unknown."""
    keys = {}
    for (name, file), present in files.items():
        version = changes.get(name, present)
        if version and version.keys is not None and file in version.as_stored_in_labels.files:
            keys[name, file] = version.keys.get(file, NO_KEYS)
    return keys


def files_of_fitting_pairs(
    version: SecretVersion, service: Service, swarm: SwarmView, now: float
) -> set[str]:
    """Return a version's files that are just a certificate or key whose other half fits.

    The other half is in the version, or in another of the service's secrets. A file that is made
    of more fields than halves is left out, since one of those may be a password. A certificate
    fits nothing if it has expired, or if clients may refuse it, as one from a staging CA.
    """
    if not (version.keys and version.fields):
        return set()
    own = {(version.secret, file): keys for file, keys in version.keys.items()}
    of_service = _keys_after(files_of_service(service, swarm), {}) | own
    paired = paired_keys({file: k for file, k in of_service.items() if now < (k.expires or inf)})
    paired.difference_update(*(k.certificates for k in of_service.values() if not k.is_renewal))
    fitting = set()
    for file, keys in version.keys.items():
        fields = version.fields.files.get(file, version.fields.dates)
        halves = bool(keys.certificates) + bool(keys.private_keys)
        if keys.loadable and 0 < len(fields) <= halves and keys.public_keys <= paired:
            fitting.add(file)
    return fitting


def split_pairs(files: Files, changes: Changes) -> Iterator[Split]:
    """Yield each pair among the files that the changes would break."""
    if not any(version.keys for version in files.values()):
        return
    before, after = _keys_after(files, {}), _keys_after(files, changes)
    broken = list(broken_halves(before, after))
    for public_key in sorted(paired_keys(before)):
        halves = {file for file, keys in before.items() if public_key in keys.public_keys}
        if not halves <= after.keys():
            continue  # a guess never holds a change
        moving = {file for file in halves if _halves_in(before[file]) != _halves_in(after[file])}
        # The file that changes is the likelier culprit.
        faults = sorted((f for f in broken if f[0] in halves), key=lambda f: f[0] not in moving)
        if moving and faults:
            yield _describe_split(files, changes, halves, moving, faults[0])


def _describe_split(
    files: Files,
    changes: Changes,
    halves: set[_File],
    moving: set[_File],
    fault: tuple[_File, DamageSign],
) -> Split:
    (name, file), sign = fault
    version = changes.get(name) or files[name, file]
    is_lone_rollback = len(moving) == 1 and version.order < files[name, file].order
    return Split(
        secrets=frozenset(name for name, _ in halves),
        moving=frozenset(name for name, _ in moving),
        fault=f"{version.as_stored_in_labels.files[file].name} {sign.value}",
        earlier=version.docker_name if is_lone_rollback else None,
    )


def _halves_in(keys: FileKeys) -> tuple[set[str], set[str]]:
    return set(keys.certificates), set(keys.private_keys)


def holds_to_keep_pairs(
    files: Files,
    changes: Changes,
    *,
    upcoming: Changes,
    targets: Mapping[str, SecretTarget],
    holds: Sequence[Hold],
    swarm: SwarmView,
    service: str = "",
) -> list[Hold]:
    """Return a hold for each of the changes that must wait, so that no pair breaks.

    Args:
        upcoming: The changes that are due, including those that something else holds.
        holds: The reasons why those wait.
    """
    remaining = dict(changes)
    result: list[Hold] = []
    newest = {name: target.versions[0] for name, target in targets.items() if target.versions}
    while True:
        for split in split_pairs(files, remaining):
            others = [targets[n] for n in sorted(split.secrets - split.moving) if n in targets]
            expected = {**newest, **upcoming}
            cause = _cause_of_split(split, files, expected, others, holds)
            if cause or not all(_is_approved(remaining[n], split, swarm) for n in split.moving):
                break
        else:
            return result
        for name in sorted(split.moving):
            result.append(_hold_for_split(name, service, split, cause, targets))
            del remaining[name]


def _is_approved(version: SecretVersion | None, split: Split, swarm: SwarmView) -> bool:
    approval = swarm.approvals.get(version.secret) if version else None
    if not (version and approval and approval.damaged and approval.covers(version.identity)):
        return False
    # An approval from before it was mirrored was for a lost name. Nobody had heard of this split.
    is_renewal = all(keys.is_renewal for keys in (version.keys or {}).values())
    return is_renewal or len(split.secrets) == 1 or parse_seconds(approval.at) > version.created


def _cause_of_split(
    split: Split,
    files: Files,
    expected: Changes,
    others: Sequence[SecretTarget],
    holds: Sequence[Hold],
) -> Hold | None:
    """Return why the other half is not ready, if Vault may have it. An approval then waits too."""
    is_sound = not any(each.secrets == split.secrets for each in split_pairs(files, expected))
    for target in others:
        name = target.secret.name
        if target.create:
            message = "its newest version is being mirrored"
            return Hold(secret=name, reason=Reason.LOOKING_AGAIN, message=message, waits=True)
        if target.hold:
            return target.hold
        version = expected.get(name)
        if not (is_sound and version) or version in files.values():
            continue
        state = "is set aside" if version.quarantined else "is not ready"
        message = f"{version.docker_name} {state}"
        fallback = Hold(
            secret=name, reason=Reason.SET_ASIDE, message=message, waits=not version.quarantined
        )
        own = (hold for hold in holds if hold.secret == name)
        return min(own, key=lambda hold: hold.waits, default=fallback)
    return None


def steps_to_release(target: SecretTarget) -> Steps:
    """Return the advice for another secret, which waits because this one is held."""
    name, newest = target.secret.name, target.newest
    steps = [
        Step(f"see what holds {name}", Shell(("vault-bridge", "status", name), only_shows=True))
    ]
    if target.hold and target.hold.reason == Reason.FIELD_MISSING:
        steps.append(
            Step(
                f"take {name} out of the configuration",
                when="its field is gone for good",
                then=True,
            )
        )
    elif newest and newest.quarantined:
        command = Shell(("vault-bridge", "retry" if newest.has_failed else "resume", name))
        steps.append(
            Step(
                f"let {newest.docker_name} go along", command, when="its value is right", then=True
            )
        )
    return tuple(steps)


def _hold_for_split(
    name: str, service: str, split: Split, cause: Hold | None, targets: Mapping[str, SecretTarget]
) -> Hold:
    hold = Hold(secret=name, service=service, reason=Reason.CONTENT_DAMAGED, message=split.fault)
    if cause:
        return replace(
            hold,
            reason=cause.reason if cause.reason in _SHARED_REASONS else Reason.WAITING_FOR_TURN,
            message=f"it is half of a pair, and waits for {cause.secret}: {cause.message}",
            waits=cause.waits,
            steps=() if cause.waits else steps_to_release(targets[cause.secret]),
        )
    steps: Steps = (
        Step("write a corrected value", Write(corrects=True)),
        Step("approve it", Command("approve"), when="the value is meant to be so"),
    )
    if missing := ", ".join(sorted(split.secrets - split.moving)):
        hold = replace(hold, message=f"{split.fault}; no version of {missing} fits it yet")
        steps = (Step(f"write the other half to {missing}"), *steps)
    if split.earlier:
        steps = (Step("roll both halves back", Command("rollback", to=split.earlier)),)
    return replace(hold, steps=steps)


def would_break_pair(version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether a version breaks a service's pair even beside its other secrets' newest."""
    if not any(each.keys for each in swarm.versions_of(version.instance, version.secret)):
        return False
    for files in _files_of_services_with(version, swarm):
        newest = {name: swarm.versions_of(v.instance, name)[0] for (name, _), v in files.items()}
        changes = newest | {version.secret: version}
        if any(version.secret in split.moving for split in split_pairs(files, changes)):
            return True
    return False


def _files_of_services_with(version: SecretVersion, swarm: SwarmView) -> Iterable[Files]:
    """Return the files of each service that has any version of this version's secret."""
    versions = swarm.versions_of(version.instance, version.secret)
    services = {s.id: s for v in versions for s in swarm.services_by_secret.get(v.id, ())}
    return (files_of_service(service, swarm) for service in services.values())


def secrets_paired_with(version: SecretVersion, swarm: SwarmView) -> set[str]:
    """Return the other secrets with which this version's secret makes a pair in some service."""
    names: set[str] = set()
    for files in _files_of_services_with(version, swarm):
        keys = _keys_after(files, {})
        for public_key in paired_keys(keys):
            holders = {name for (name, _), each in keys.items() if public_key in each.public_keys}
            if version.secret in holders:
                names |= holders
    return names - {version.secret}
