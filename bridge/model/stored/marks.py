"""The labels that record a version's rollouts: rollout records, quarantines and blocks.

A *rollout record* is written on a Docker secret before a service is rolled to it. A bridge that
restarts or takes over in mid-rollout learns from it what the service had before, and that the
update is the bridge's own. Service labels could not hold this: a rollback by Swarm restores the
former labels, and a stack deploy removes those that its file lacks.

A *quarantine* excludes a version from rollouts. Labels and messages call this "set aside".

A *block* records that a service could not start for an unrelated reason, such as no node having
capacity or the image. That is no evidence against the version, so it is not quarantined.

A *stale deploy* records that a stack file gave a service a version which is already retired.

The label ``unconfirmed`` keeps a version from being reported as good while services only exit
with 0 on it.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any

from bridge.errors import PARSE_ERRORS
from bridge.model.reasons import Reason
from bridge.model.text.masking import mask_engine_text
from bridge.model.versions.labels import BLOCKED, QUARANTINE, none_if_damaged, only_set

VERSION_ID_KEY = "Of"
"""The key in a recorded reference that holds the version id, if it differs from ``SecretID``."""


def version_ids_in_references(references: Iterable[Mapping[str, Any]]) -> frozenset[str]:
    """Return the ids of the versions or hand-made secrets in a rollout record's references."""
    return frozenset(ref.get(VERSION_ID_KEY) or ref["SecretID"] for ref in references)


@dataclass(frozen=True, kw_only=True, slots=True)
class RollRecord:
    """The record of one service's rollout, written to the version's labels before the update.

    Attributes:
        before: The baseline: the replaced references as the engine had them, restored after a
            failure. Empty if the rollout adds the first reference, or is a rollback.
        index: The service's version index that was sent with the update.
        at: When the record was written, RFC 3339.
        done: When the service had converged and baked, RFC 3339; empty until then.
        template_hash: The template hash at that time: a fingerprint of the TaskTemplate without its
            secrets.
        unhealthy: Whether the service had fewer tasks than desired at that time.
        started: When the preceding update started, by the engine's clock; 0 if there was none. Only
            a later update can be this rollout.
        is_rollback: Whether this is a rollback. An empty ``before`` then does not mean that the
            service had no reference.
        baked: Whether the service has baked on this version before. ``is_rollback`` does not imply
            that, since the rollback target may be a version that the service skipped.
        repairs: Whether the rollout only undoes a manual change of the service. A later
            ``docker service rollback`` then restores that change, and is no evidence against the
            version.
        untried: Whether the service is a job or was scaled to 0, so that no task could bake.
            ``before`` is then kept, and the record reopens once the service has tasks.
        skipped: Whether the service already had this version's content, and kept its tasks.
        run: The shortest run, in seconds, after which a task exited with 0 before this rollout; 0
            if its tasks stayed up.
        job: Whether release 0.2.0 guessed that the service is a job. The value is kept in the
            label, but no rule reads it.
        longest_run: The longest run that is known of a worker, in seconds; 0 if none is.
        scaled_from: The count that a job had when the bridge scaled it to 0; else 0.
        uptime: A server's longest uptime, as releases up to 0.10.0 stored it; no rule reads it.
        starts_in_vain: Whether deploys have repeatedly replaced the service's tasks before any was
            up.
        left_alias: Whether the service has left the alias, and the bridge is to return it there.
    """

    before: tuple[Mapping[str, Any], ...]
    index: int
    at: str
    done: str = ""
    template_hash: str = ""
    unhealthy: bool = False
    started: float = 0.0
    is_rollback: bool = False
    baked: bool = False
    repairs: bool = False
    untried: bool = False
    skipped: bool = False
    run: float = 0.0
    job: bool = False
    longest_run: float = 0.0
    scaled_from: int = 0
    uptime: int = 0
    starts_in_vain: bool = False
    left_alias: bool = False

    @property
    def is_done_and_cannot_reopen(self) -> bool:
        """Whether the rollout has finished and cannot be opened again.

        A rollout to a job or to a service at 0 replicas (``untried``) does not count, even if it is
        done. It may be opened again once the service has tasks.
        """
        return bool(self.done) and not self.untried

    @property
    def baseline_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets that a rollback would need."""
        return version_ids_in_references(self.before)

    def write(self) -> str:
        """Serialise the rollout record for a version's label ``roll.<service id>``."""
        numbers = only_set(
            run=self.run, longest=self.longest_run, scaled=self.scaled_from, up=self.uptime
        )
        if self.is_done_and_cannot_reopen:
            details = only_set(repairs=self.repairs, skipped=self.skipped, **numbers, job=self.job)
            details |= only_set(alias=self.left_alias)
            return json.dumps({"at": self.at, "done": self.done, **details})
        raw = {
            "before": list(self.before),
            "index": self.index,
            "at": self.at,
            "frame": self.template_hash,
            "started": self.started,
        }
        optional = only_set(
            done=self.done,
            **numbers,
            ill=self.unhealthy,
            back=self.is_rollback,
            baked=self.baked,
            repairs=self.repairs,
            untried=self.untried,
            in_vain=self.starts_in_vain,
            job=self.job,
            alias=self.left_alias,
        )
        return json.dumps(raw | optional)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> RollRecord:
        """Parse a version's label ``roll.<service id>``; return None if it is damaged."""
        raw = json.loads(text)
        before = tuple(dict(ref) for ref in raw.get("before", ()))
        record = cls(
            before=before,
            index=int(raw.get("index", 0)),
            at=str(raw["at"]),
            done=str(raw.get("done", "")),
            template_hash=str(raw.get("frame", "")),
            unhealthy=bool(raw.get("ill")),
            started=float(raw.get("started", 0.0)),
            is_rollback=bool(raw.get("back")),
            baked=bool(raw.get("baked")),
            repairs=bool(raw.get("repairs")),
            untried=bool(raw.get("untried")),
            skipped=bool(raw.get("skipped")),
            run=float(raw.get("run", 0.0)),
            job=bool(raw.get("job")),
            longest_run=float(raw.get("longest", 0.0)),
            scaled_from=int(raw.get("scaled", 0)),
            uptime=int(raw.get("up", 0)),
            starts_in_vain=bool(raw.get("in_vain")),
            left_alias=bool(raw.get("alias")),
        )
        _ = record.baseline_ids  # raises if a reference is malformed
        return record


class QuarantineCause(StrEnum):
    """Why a version was set aside, which determines when it may be rolled out again."""

    FAILURE = "failure"  # a service failed on it, and nothing else was to blame
    SUSPECT = "suspect"  # it was rolled out together with another version, and that failed
    SERVICE = "service"  # the service was unhealthy before, or is on the former version too
    OPERATOR = "operator"  # an operator rolled back
    RESTORE = "restore"  # Vault was restored from a snapshot that predates it


FAILURE_CAUSES = frozenset(
    {QuarantineCause.FAILURE, QuarantineCause.SUSPECT, QuarantineCause.SERVICE}
)
"""The causes that result from a service failing on the version."""


@dataclass(frozen=True, kw_only=True, slots=True)
class RetriesWithoutVerdict:
    """The record of retrying a version on a service that fails on its former version too.

    It is then unknown whether the new version is to blame, so the bridge rolls it out again.

    Attributes:
        template_hash: The service's template hash at its failure. A change of the hash ends the
            retries.
        at: When the latest try began, or the version first failed; RFC 3339.
        count: The number of tries so far. The pause between tries grows with it.
        on_healthy: The number of tries that have stopped healthy tasks.
        is_late: Whether the service failed on the former version so much later that the two outages
            are probably unrelated. No healthy task then gets the version, and the version counts as
            failed again once the service has recovered.
    """

    template_hash: str
    at: str
    count: int = 0
    on_healthy: int = 0
    is_late: bool = False

    def write(self) -> dict[str, object]:
        """Return the ``tries`` field of a quarantine's label."""
        raw = {"frame": self.template_hash, "at": self.at, "count": self.count}
        return raw | {"on_healthy": self.on_healthy} | only_set(is_late=self.is_late)

    @classmethod
    def read(cls, raw: Mapping[str, Any]) -> RetriesWithoutVerdict:
        """Parse the ``tries`` field of a quarantine's label."""
        return cls(
            template_hash=str(raw["frame"]),
            at=str(raw["at"]),
            count=int(raw["count"]),
            on_healthy=int(raw["on_healthy"]),
            is_late=bool(raw.get("is_late")),
        )


@dataclass(frozen=True, slots=True)
class Quarantine:
    """A label that excludes a version from rollouts ("set aside"), for one service or for all.

    Attributes:
        at: When the version was quarantined, RFC 3339.
        why: The explanation shown to users.
        tried: For a suspect: whether it was already tried alone.
        tries: The retries of a version whose service fails on the former version too. None if the
            version is not to be retried, as in the labels of releases up to 0.5.0.
        is_final: Whether a task that started after the failure has stayed up on the former version.
    """

    by: QuarantineCause
    at: str
    why: str
    tried: bool = False
    tries: RetriesWithoutVerdict | None = None
    is_final: bool = field(default=False, kw_only=True)

    @property
    def is_undecided(self) -> bool:
        """Whether it is unknown if the version is to blame, so that it is tried again.

        That is so if the service has failed on its former version too.
        """
        if self.tries is None:
            return False
        return self.by == QuarantineCause.SERVICE or (
            self.by == QuarantineCause.SUSPECT and self.tries.count > 0
        )

    def write(self) -> str:
        """Serialise the quarantine for a version's ``aside`` label."""
        tries = self.tries.write() if self.tries else None
        optional = only_set(tries=tries, final=self.is_final, tried=self.tried)
        return json.dumps({"by": self.by, "at": self.at, "why": self.why, **optional})

    @classmethod
    def read(cls, text: str) -> Quarantine:
        """Parse a version's label ``aside``; a damaged label counts as an operator's quarantine."""
        try:
            raw = json.loads(text)
            by, at, why = QuarantineCause(raw["by"]), str(raw["at"]), str(raw["why"])
            # an operator's reason must stay equal to the request's
            if by != QuarantineCause.OPERATOR:
                why = mask_engine_text(why)  # earlier releases stored task errors unmasked
            tries = RetriesWithoutVerdict.read(raw["tries"]) if "tries" in raw else None
            return cls(by, at, why, bool(raw.get("tried")), tries, is_final=bool(raw.get("final")))
        except PARSE_ERRORS:
            return cls(QuarantineCause.OPERATOR, "", "its label `aside` cannot be read")


def quarantine_label_name(service_id: str = "") -> str:
    """Return the name of the quarantine label for one service, or for all."""
    return f"{QUARANTINE}.{service_id}" if service_id else QUARANTINE


@dataclass(frozen=True, slots=True, kw_only=True)
class BlockedRollout:
    """The record of a rollout whose tasks could not start, as for lack of a node or an image.

    It is also written if Swarm rolled a worker back only for finishing its run (``short_run``).
    Neither is evidence against the version, so the rollout is retried automatically.

    Attributes:
        why: The explanation shown to users, with the engine's masked error.
        at: When the rollout was blocked or retried, RFC 3339.
        tries: The number of consecutive blocked attempts.
        fingerprint: A fingerprint of the nodes and the service at that time. A change triggers an
            immediate retry.
        is_rollback: Whether the service is rolled back. False if somebody else has changed it
            since.
        again: Whether a retry is in progress.
        short_run: Whether Swarm rolled back because a worker finished its run within ``monitor``.
    """

    reason: Reason
    why: str
    at: str
    tries: int = 1
    fingerprint: str = ""
    is_rollback: bool = False
    again: bool = False
    short_run: bool = False

    def write(self) -> str:
        """Serialise this record for a version's label ``blocked.<service id>``."""
        raw = {"reason": self.reason, "why": self.why, "at": self.at, "tries": self.tries}
        optional = only_set(
            seen=self.fingerprint, back=self.is_rollback, again=self.again, short_run=self.short_run
        )
        return json.dumps(raw | optional)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> BlockedRollout:
        """Parse a version's label ``blocked.<service id>``; return None if it is damaged.

        A rollout with a damaged label is therefore retried.
        """
        raw = json.loads(text)
        return cls(
            reason=Reason(raw["reason"]),
            why=mask_engine_text(str(raw["why"])),  # as in ``Quarantine.read``
            at=str(raw["at"]),
            tries=int(raw.get("tries", 1)),
            fingerprint=str(raw.get("seen", "")),
            is_rollback=bool(raw.get("back")),
            again=bool(raw.get("again")),
            short_run=bool(raw.get("short_run")),
        )


def labels_with_engine_errors_masked(labels: Mapping[str, str]) -> dict[str, str]:
    """Return masked values for the labels that hold a Docker error which may quote a secret.

    No label may contain a secret value (I6). But earlier releases stored such errors unmasked, in
    the labels of quarantines and of rollouts whose tasks could not start.
    """
    masked = {}
    for label, text in labels.items():
        if not label.startswith((BLOCKED, QUARANTINE)):
            continue
        mark = BlockedRollout.read(text) if label.startswith(BLOCKED) else Quarantine.read(text)
        if mark is None or not mark.at:
            continue  # a damaged label stays as it is
        stored = json.loads(text)
        if str(stored["why"]) != mark.why:
            masked[label] = json.dumps(stored | {"why": mark.why})
    return masked


@dataclass(frozen=True, kw_only=True, slots=True)
class StaleDeploy:
    """A deploy that gave a service a retired version of a secret, or removed the secret from it.

    This record is stored in a label of the secret's newest version, since the retired version may
    be pruned at once.

    Attributes:
        named: Name of the retired Docker secret; empty if the deploy took the file away.
        started: When the deploy began, by the engine's clock. It identifies the update.
        at: When the bridge noticed it, RFC 3339.
        rolled_back: Whether Swarm rolled this update back.
        repeats: Whether it directly followed a deploy that Swarm rolled back.
        aliased: Whether the secret had an alias at that time.
    """

    named: str
    started: float
    at: str
    rolled_back: bool = False
    repeats: bool = False
    aliased: bool = False

    def write(self) -> str:
        """Serialise the stale deploy for a version's label ``deploy.<service id>``."""
        return json.dumps({key: value for key, value in asdict(self).items() if value is not False})

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> StaleDeploy:
        """Parse a version's label ``deploy.<service id>``; return None if it is damaged."""
        raw = json.loads(text)
        return cls(
            named=str(raw["named"]),
            started=float(raw["started"]),
            at=str(raw["at"]),
            rolled_back=bool(raw.get("rolled_back")),
            repeats=bool(raw.get("repeats")),
            aliased=bool(raw.get("aliased")),
        )


@dataclass(frozen=True, slots=True)
class UnconfirmedServices:
    """The services whose tasks have only exited with 0 on a version, which does not confirm it.

    Attributes:
        services: Their names. Unlike an id, a name outlasts ``docker stack rm`` and a deploy.
        was_confirmed: Whether the exits were found only after the version was reported as good.
    """

    services: frozenset[str] = frozenset()
    was_confirmed: bool = False

    def write(self) -> str:
        """Serialise the services' names for a version's label ``unconfirmed``."""
        return json.dumps({"services": sorted(self.services), "late": self.was_confirmed})

    @classmethod
    def read(cls, text: str) -> UnconfirmedServices:
        """Parse a version's label ``unconfirmed``. A damaged label is read as naming no service."""
        try:
            raw = json.loads(text)
            return cls(frozenset(map(str, raw["services"])), bool(raw.get("late")))
        except PARSE_ERRORS:
            return cls()
