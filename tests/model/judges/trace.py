"""A record of what happened in a script, for assertions that no exception of a model can disarm."""

from collections.abc import Callable
from dataclasses import dataclass

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import ALIAS_OF
from tests.model.harness.status import Status
from tests.model.judges.promises import Promises, ids
from tests.support.fakes import Json
from tests.support.fakes.store import replicas_of, secrets_of


@dataclass(frozen=True, kw_only=True)
class Sent:
    """An update by the bridge.

    Attributes:
        added: The names of the Docker secrets that it added.
    """

    at: float
    service: str
    added: set[str]
    is_no_op: bool


@dataclass(frozen=True, kw_only=True)
class Frame:
    """The servers after one cycle. Services and Docker secrets go by their names.

    Attributes:
        specs: The Docker secrets that each service names.
        dangling: The services that name a removed Docker secret.
        dangling_rollbacks: The services whose previous spec does.
        converged: The services that have all their tasks, on the secrets of their spec.
        aliases: The version that each alias holds.
        valid: The generations that the database accepts.
        locked_out: Each service and secret whose spec has another generation.
    """

    at: float
    desired: Desired
    world: World
    plan: Plan
    specs: dict[str, set[str]]
    dangling: set[str]
    dangling_rollbacks: set[str]
    converged: set[str]
    versions: dict[str, SecretVersion]
    aliases: dict[str, str]
    valid: set[str]
    locked_out: set[tuple[str, str]]

    def works(self, service: str) -> bool:
        """Return whether a service has all its tasks, and new ones could start and log in."""
        is_locked_out = any(name == service for name, _ in self.locked_out)
        return service in self.converged - self.dangling and not is_locked_out

    def runs(self, service: str, *versions: str) -> bool:
        """Return whether a service works on some versions, or on their aliases."""
        named = {self.aliases.get(name, name) for name in self.specs[service]}
        return self.works(service) and named.issuperset(versions)

    def marks(self, version: str) -> set[QuarantineCause]:
        """Return the causes of a version's quarantines."""
        if version not in self.versions:
            return set()
        return {mark.by for mark in self.versions[version].quarantines.values()}

    def holds(self, secret: str) -> set[Reason]:
        return {hold.reason for hold in self.plan.holds if hold.secret == secret}

    def status(self) -> Status:
        return Status(self.desired, self.world, self.plan)


class Trace:
    """Watches a model, and changes nothing in it.

    Attributes:
        recovered: The frame at which ``teardown`` has let services recover without help.
        rotated: The frame at which its first rotation of all secrets has come to rest.
    """

    recovered: Frame
    rotated: Frame

    def __init__(self, model: Promises) -> None:
        self._model = model
        self.frames: list[Frame] = []
        self.updates: list[Sent] = []
        self._after("a_cycle_has_ended", self._record_cycle)
        self._after("an_update_is_sent", self._record_update)
        self._after("services_recover", lambda: setattr(self, "recovered", self.latest))
        self._after("crash_loops_run_out", lambda: setattr(self, "rotated", self.latest))

    @property
    def latest(self) -> Frame:
        return self.frames[-1]

    def since(self, start: float) -> list[Frame]:
        return [frame for frame in self.frames if frame.at > start]

    def given_to(self, service: str) -> list[set[str]]:
        """Return the Docker secrets that each update of a service added."""
        return [update.added for update in self.updates if update.service == service]

    def _after(self, name: str, record: Callable[..., None]) -> None:
        method = getattr(self._model, name)

        def recording(*arguments: object) -> None:
            method(*arguments)
            record(*arguments)

        setattr(self._model, name, recording)

    def _has_converged(self, raw: Json) -> bool:
        return len(self._model.up_to_date(raw)) >= replicas_of(raw)

    def _record_update(self, _service_id: str, before: Json, after: Json) -> None:
        sent = Sent(
            at=self._model.clock(),
            service=after["Name"],
            added=_names(after) - _names(before),
            is_no_op=before == after,
        )
        self.updates.append(sent)

    def _record_cycle(self) -> None:
        model = self._model
        services = {raw["Spec"]["Name"]: raw for raw in model.swarm.services()}
        secrets = model.swarm.stored_secrets()
        versions = model.look().version_by_id
        generations = [version for version in versions.values() if version.leased]
        valid = {version.docker_name for version in generations if model.is_valid(version)}
        aliases = {}
        for raw in secrets.values():
            if version := versions.get(raw["Spec"]["Labels"].get(ALIAS_OF)):
                aliases[raw["Spec"]["Name"]] = version.docker_name
        locked_out = set()
        for name, raw in services.items():
            named = model.version_ids(ids(raw["Spec"]))
            for version in generations:
                if version.id in named and version.docker_name not in valid:
                    locked_out.add((name, version.secret))
        frame = Frame(
            at=model.clock(),
            desired=model.desired,
            world=model.former,
            plan=model.plan,
            specs={name: _names(raw["Spec"]) for name, raw in services.items()},
            dangling={name for name, raw in services.items() if ids(raw["Spec"]) - secrets.keys()},
            dangling_rollbacks={
                name
                for name, raw in services.items()
                if ids(raw.get("PreviousSpec")) - secrets.keys()
            },
            converged={name for name, raw in services.items() if self._has_converged(raw)},
            versions={version.docker_name: version for version in versions.values()},
            aliases=aliases,
            valid=valid,
            locked_out=locked_out,
        )
        self.frames.append(frame)


def _names(spec: Json) -> set[str]:
    return {reference["SecretName"] for reference in secrets_of(spec["TaskTemplate"])}
