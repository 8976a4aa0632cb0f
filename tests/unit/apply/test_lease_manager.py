"""Only the leader makes irreversible Vault writes, however long its reads took."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from bridge.apply.lease_manager import LeaseManager
from bridge.errors import AnswerLost, SwarmError, VaultRefused
from bridge.leader.lease import LeaderLease
from bridge.model.configuration.desired import Content, Format
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.actions import CredentialStep, MintGeneration, TendGeneration
from bridge.model.cycle.memory import Result
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import (
    ACCESSOR,
    LEASE,
    PRECHECKED,
    QUARANTINE,
    RETIRING,
    ROLE,
    identity_labels,
)
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.servers.issued_logins import IssuedLogins
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kind import NewCredential, PreparedCredential
from bridge.sources.static.source import StaticRoles
from tests.support.builders import NOW, generation_secret, service_of, task_of
from tests.support.builders import ROLE as DYNAMIC
from tests.support.fakes import Clock, FakeSwarm
from tests.unit.decide.credentials.certificate_scenes import certificate

STATIC = StaticRoles("", "database", ("a", "b"))
TTL = 30.0
SLOW = 40.0
"""Seconds that a read takes while a manager is cut off; longer than the leader's lease."""

WRITES = frozenset(
    ("issue", "rotate", "renew_token", "shorten", "revoke", "revoke_token", "set_secret_labels")
) | {"write"}


def _static(role: str, name: str = "db", age: float = 100.0, retiring: str = "") -> DockerSecret:
    identity = Identity(STATIC, ROLE_PATH_CREATED, 1, timestamp(NOW - age))
    labels = {**identity_labels("default", name, identity), ROLE: role, RETIRING: retiring}
    return DockerSecret(f"id-{name}_{role}", f"{name}_{role}", NOW - age, labels)


@dataclass
class Scene:
    """Stub servers that record each call, and whose reads may be slow.

    Attributes:
        calls: The names of the calls, in order.
        slow: Called within each call that is not a write.
        created: The labels of the Docker secret that was created.
        services, tasks: The objects that a read of the swarm returns.
    """

    secrets: tuple[DockerSecret, ...]
    calls: list[str] = field(default_factory=list)
    slow: Callable[[], None] = lambda: None
    created: dict[str, str] = field(default_factory=dict)
    fence: Callable[[], bool] = lambda: True
    services: tuple[Service, ...] = ()
    tasks: tuple[Task, ...] = ()

    def _stub(self, name: str, answer: Any) -> Callable[..., Any]:
        def call(*_: Any, **__: Any) -> Any:
            self.calls.append(name)
            if name not in WRITES:
                self.slow()
            return answer

        return call

    def _fenced(self) -> bool:
        self.calls.append("fence")
        return self.fence()

    def _create(self, _name: str, _data: bytes, labels: dict[str, str], _driver: str) -> None:
        self.calls.append("create_secret")
        self.created.update(labels)

    def _raw(self, secret_id: str) -> Any:
        self.calls.append("secret")
        self.slow()
        secret = next(s for s in self.secrets if s.id == secret_id)
        return {"Version": {"Index": 1}, "Spec": {"Name": secret.name, "Labels": secret.labels}}

    def lease_manager(self) -> LeaseManager:
        view = SwarmView(as_of=NOW, secrets=self.secrets, services=self.services, tasks=self.tasks)
        rotated = SimpleNamespace(rotated=timestamp(NOW - 100), fields={}, period=0.0)
        issued = SimpleNamespace(lease="l", accessor="a", fields={}, issued=timestamp(NOW))
        names = (
            "renew",
            "renew_token",
            "shorten",
            "revoke",
            "revoke_token",
            "lease",
            "revoke_token_unless_held",
        )
        leases = {name: self._stub(name, None) for name in names}
        leases |= {"token": self._stub("token", {}), "is_ours": self._stub("is_ours", True)}
        leases["issue"] = self._stub("issue", issued)
        statics = {name: self._stub(name, rotated) for name in ("role", "rotate", "password")}
        vault = SimpleNamespace(
            leases=SimpleNamespace(**leases),
            statics=SimpleNamespace(**statics),
            write=self._stub("write", {"revocation_time": 1}),
            namespace="",
        )
        swarm = SimpleNamespace(
            secret=self._raw,
            set_secret_labels=self._stub("set_secret_labels", None),
            create_secret=self._create,
        )
        return LeaseManager(
            cast("Vault", vault),
            cast("Swarm", swarm),
            logins=IssuedLogins(lambda: 0.0),
            instance="default",
            read_swarm=self._stub("look", view),
            fence=self._fenced,
        )

    def do(self, action: TendGeneration | MintGeneration) -> Result:
        lease_manager = self.lease_manager()
        if isinstance(action, TendGeneration):
            return lease_manager.renew_or_revoke(action).result
        try:
            return lease_manager.issue(action).result
        except Exception:  # noqa: BLE001 - the stubs' answers make it fail after the write
            return Result.DONE

    @property
    def written(self) -> list[str]:
        return [call for call in self.calls if call in WRITES]


def _issue_action(source: DatabaseRole | StaticRoles, role: str = "") -> MintGeneration:
    return MintGeneration(
        secret="db",
        source=source,
        version=9,
        content=Content(format=Format.JSON),
        docker_name="db_v9",
        labels={},
        reason=Reason.ROTATION_DUE,
        why="it is due",
        role=role,
        rotate=bool(role),
    )


def _step_action(step: CredentialStep, secret: DockerSecret) -> TendGeneration:
    return TendGeneration(
        secret="db",
        secret_id=secret.id,
        docker_name=secret.name,
        step=step,
        reason=Reason.RETIRING,
        why="",
        at=NOW,
    )


PLAIN = generation_secret(1)
MARKED = generation_secret(1, labels={RETIRING: timestamp(NOW - 5)})
MARKED_STATIC = _static("a", retiring=timestamp(NOW - 5))
CERTIFICATE = certificate(1, 1, **{RETIRING: timestamp(NOW - 5)})

LASTING = [
    pytest.param(PLAIN, _issue_action(DYNAMIC), id="mint"),
    pytest.param(_static("b"), _issue_action(STATIC, "a"), id="mint static"),
    pytest.param(PLAIN, _step_action(CredentialStep.MAKE_PERMANENT, PLAIN), id="make permanent"),
    pytest.param(PLAIN, _step_action(CredentialStep.RETIRE, PLAIN), id="retire"),
    pytest.param(MARKED, _step_action(CredentialStep.SHORTEN, MARKED), id="shorten"),
    pytest.param(MARKED, _step_action(CredentialStep.REVOKE, MARKED), id="revoke"),
    pytest.param(MARKED, _step_action(CredentialStep.RELEASE, MARKED), id="release"),
    pytest.param(MARKED_STATIC, _step_action(CredentialStep.ROTATE, MARKED_STATIC), id="rotate"),
    pytest.param(
        CERTIFICATE, _step_action(CredentialStep.REVOKE_CERTIFICATE, CERTIFICATE), id="certificate"
    ),
]
lasting = pytest.mark.parametrize(("secret", "action"), LASTING)


@lasting
def test_nothing_comes_between_the_fence_and_the_write(
    secret: DockerSecret, action: TendGeneration | MintGeneration
) -> None:
    scene = Scene((secret,))
    assert scene.do(action) == Result.DONE
    assert len(scene.written) == 1
    written = scene.calls.index(scene.written[0])
    assert scene.calls[written - 1] == "fence"
    assert {"look", "secret"} & set(scene.calls[: written - 1])


@lasting
def test_failed_fence_prevents_the_write(
    secret: DockerSecret, action: TendGeneration | MintGeneration
) -> None:
    scene = Scene((secret,), fence=lambda: False)
    assert scene.do(action) == Result.MOVED
    assert scene.written == []


@lasting
def test_nothing_is_written_if_the_lease_is_taken_over_during_a_slow_read(
    secret: DockerSecret, action: TendGeneration | MintGeneration
) -> None:
    clock = Clock()
    swarm = cast("Swarm", FakeSwarm(clock))
    ours, other = (LeaderLease(swarm, instance="default", ttl=TTL, clock=clock) for _ in range(2))
    assert ours.take_or_renew_if_due()
    assert not other.take_or_renew_if_due()
    taken: list[bool] = []

    def slow() -> None:
        clock.now += SLOW
        taken.append(other.take_or_renew_if_due())

    scene = Scene((secret,), slow=slow, fence=ours.renew)
    assert scene.do(action) == Result.MOVED
    assert taken[0]
    assert scene.written == []


@lasting
def test_nothing_is_written_while_the_renewals_of_the_lease_are_lost(
    secret: DockerSecret, action: TendGeneration | MintGeneration
) -> None:
    clock = Clock()
    fake = FakeSwarm(clock)
    ours = LeaderLease(cast("Swarm", fake), instance="default", ttl=TTL, clock=clock)
    assert ours.take_or_renew_if_due()

    def lost(_what: str, _after: bool) -> None:
        raise AnswerLost("node lost leader status")

    def fence() -> bool:
        try:
            return ours.renew()
        except SwarmError:
            return False

    fake.trouble = lost
    scene = Scene((secret,), fence=fence)
    assert ours.take_or_renew_if_due()  # the recent acknowledgement suffices for reversible writes
    assert scene.do(action) == Result.MOVED
    assert scene.written == []


@pytest.mark.parametrize(
    ("action", "secrets"),
    [
        pytest.param(_issue_action(STATIC, "a"), (_static("a", "former"),), id="mint"),
        pytest.param(
            _step_action(CredentialStep.ROTATE, MARKED_STATIC),
            (MARKED_STATIC, _static("a", "former", 50.0)),
            id="rotate",
        ),
    ],
)
def test_no_role_is_rotated_whose_password_services_have_by_another_name(
    action: TendGeneration | MintGeneration, secrets: tuple[DockerSecret, ...]
) -> None:
    """I4. The secret was renamed in the configuration, and services still read its former file."""
    scene = Scene(secrets, services=(service_of("api", "former_a"),))
    assert scene.do(action) == Result.MOVED
    assert scene.written == []
    scene.services = ()
    assert scene.do(action) == Result.DONE
    assert scene.written == ["rotate"]


def test_role_is_rotated_although_services_have_a_superseded_password() -> None:
    """After ``docker service rollback`` to it, only the next password lets them log in."""
    superseded = _static("a", age=500.0)
    scene = Scene((superseded, _static("b")), services=(service_of("api", superseded.name),))
    assert scene.do(_issue_action(STATIC, "a")) == Result.DONE
    assert scene.written == ["rotate"]


def test_no_role_is_rotated_whose_password_another_secret_took_over() -> None:
    """Services are about to be rolled to it."""
    scene = Scene((MARKED_STATIC, _static("a", "ledger")))
    assert scene.do(_step_action(CredentialStep.ROTATE, MARKED_STATIC)) == Result.MOVED
    assert scene.written == []


def test_leaked_password_is_rotated_whichever_secrets_share_it() -> None:
    """``--revoke-first``."""
    scene = Scene(
        (MARKED_STATIC, _static("a", "ledger")),
        services=(service_of("api", "db_a", "ledger_a"),),
    )
    leaked = replace(_step_action(CredentialStep.ROTATE, MARKED_STATIC), even_used=True)
    assert scene.do(leaked) == Result.DONE
    assert scene.written == ["rotate"]


ENDING = [param for param in LASTING if param.id in ("retire", "shorten", "revoke", "rotate")]


@pytest.mark.parametrize(("secret", "action"), ENDING)
def test_a_task_whose_node_came_back_counts_again(
    secret: DockerSecret, action: TendGeneration
) -> None:
    """I4, checked by the read immediately before the write."""
    task = task_of(service_of("api"), secret.name, desired_state="shutdown", lost=True)
    action = replace(action, absent=frozenset({task.id}))
    returned = Scene((secret,), tasks=(replace(task, lost=False),))
    assert returned.do(action) == Result.MOVED
    assert returned.written == []
    assert Scene((secret,), tasks=(task,)).do(action) == Result.DONE


@pytest.mark.parametrize(("secret", "action"), ENDING)
def test_nothing_is_retired_or_revoked_after_an_inconsistent_read(
    secret: DockerSecret, action: TendGeneration
) -> None:
    """The service may have been rolled back to the credential during the read."""
    scene = Scene((secret,), services=(service_of("api", is_inconsistent=True),))
    assert scene.do(action) == Result.MOVED
    assert scene.written == []


def test_a_renewal_of_a_lease_needs_no_fence() -> None:
    scene = Scene((PLAIN,), fence=lambda: False)
    assert scene.do(_step_action(CredentialStep.RENEW_LEASE, PLAIN)) == Result.DONE
    assert scene.do(_step_action(CredentialStep.RENEW_CUSTODY, PLAIN)) == Result.DONE


@pytest.mark.parametrize(
    "labels", [{}, {LEASE: "l", ACCESSOR: "a"}, {ROLE: "app", LEASE: "l"}, {ROLE: "app"}]
)
def test_credential_with_invalid_labels_is_revoked(
    monkeypatch: pytest.MonkeyPatch, labels: dict[str, str]
) -> None:
    """Otherwise each cycle would issue another one, each with a database user."""
    scene, revoked = Scene(()), list[str]()
    credential = NewCredential(
        {"password": "p"}, timestamp(NOW), labels, lambda: revoked.append("made")
    )
    faulty = _kind_that_issues(credential)
    monkeypatch.setattr("bridge.apply.lease_manager.kind_of", lambda _: faulty)
    with pytest.raises(ValueError, match="no generation"):
        scene.lease_manager().issue(_issue_action(DYNAMIC))
    assert revoked == ["made"]
    assert "create_secret" not in scene.calls


PRECHECK = Precheck(engine=Engine.POSTGRESQL, host="db", port=5432)
UNKNOWN = VaultRefused(Reason.PRECHECK_FAILED, "cannot be reached")


@pytest.mark.parametrize(
    ("answer", "untried", "marked"),
    [("", False, False), ("it may not log in", True, True), (UNKNOWN, True, False)],
    ids=["accepted", "refused", "unknown, and services are left with none"],
)
def test_a_credential_that_its_database_refuses_is_set_aside_from_the_start(
    monkeypatch: pytest.MonkeyPatch, answer: str | VaultRefused, untried: bool, marked: bool
) -> None:
    """The credential is then retired and replaced like any other failed generation."""
    _, labels = _prechecked(monkeypatch, answer, untried=untried)
    assert (QUARANTINE in labels) == marked
    if marked:
        mark = Quarantine.read(labels[QUARANTINE])
        assert (mark.by, mark.why) == (QuarantineCause.FAILURE, "it may not log in")


def test_credential_whose_precheck_cannot_run_is_revoked(monkeypatch: pytest.MonkeyPatch) -> None:
    revoked, labels = _prechecked(monkeypatch, UNKNOWN, untried=False)
    assert (revoked, labels) == (["made"], {})


@pytest.mark.parametrize(("answer", "passed"), [("", True), (UNKNOWN, False), ("refused", False)])
def test_only_an_accepted_login_has_passed_its_precheck(monkeypatch, answer, passed):
    _, labels = _prechecked(monkeypatch, answer, untried=True)
    assert (PRECHECKED in labels) == passed


def _prechecked(
    monkeypatch: pytest.MonkeyPatch, answer: str | VaultRefused, *, untried: bool
) -> tuple[list[str], dict[str, str]]:
    """Issue a credential; return the revocations and the Docker secret's labels."""
    scene, revoked = Scene(()), list[str]()
    labels = {LEASE: "database/creds/shop/l", ACCESSOR: "a", ROLE: "shop"}
    credential = NewCredential(
        {"password": "p"}, timestamp(NOW), labels, lambda: revoked.append("made")
    )
    kind = _kind_that_issues(credential)
    monkeypatch.setattr("bridge.apply.lease_manager.kind_of", lambda _: kind)

    def log_in(*_: object) -> str:
        if isinstance(answer, VaultRefused):
            raise answer
        return answer

    monkeypatch.setattr("bridge.apply.lease_manager.log_in", log_in)
    action = replace(
        _issue_action(DYNAMIC), precheck=PRECHECK, untried=untried, has_format_worked=True
    )
    with suppress(VaultRefused):
        scene.lease_manager().issue(action)
    return revoked, scene.created


@pytest.mark.parametrize(
    ("secret", "used"), [(CERTIFICATE, True), (certificate(1, 1), False), (MARKED, False)]
)
def test_only_a_marked_certificate_that_no_task_has_is_revoked(
    secret: DockerSecret, used: bool
) -> None:
    api = service_of("api")
    scene = Scene((secret,), services=(api,), tasks=(task_of(api, "db_v1"),) if used else ())
    assert scene.do(_step_action(CredentialStep.REVOKE_CERTIFICATE, secret)) == Result.MOVED
    assert scene.written == []


def _kind_that_issues(credential):
    return SimpleNamespace(
        prepare=lambda *_: PreparedCredential(lambda: credential), template_fault=lambda *_: None
    )
