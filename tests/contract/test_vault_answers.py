"""The meaning of Vault's answers, including some that need a stub server."""

import itertools
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

import pytest

from bridge.errors import LoginRefused, VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import Custody
from bridge.model.reasons import Reason
from bridge.model.versions.source import Source
from tests.contract.vault_sessions import PATH, TOKEN, always, approle, granted, session
from tests.support.answers import Reply, Request, ScriptedServer, answers
from tests.support.fakes import Clock
from tests.support.processes import eventually

PLACE = "/v1/secret/metadata/shop/db"


@pytest.fixture
def server() -> Iterator[ScriptedServer]:
    with answers() as stub:
        yield stub


def no_answer() -> None:
    raise ConnectionError


def safe_message(error: VaultError) -> str:
    """Return an error's message, after checking that it lacks the bridge's token."""
    assert TOKEN not in str(error)
    return str(error)


TRANSIENT: list[tuple[str, Reply, bool, int]] = [
    ("429", Reply(429, {"errors": ["rate limit quota exceeded"]}), True, 3),
    ("429-soon", Reply(429, {"errors": []}, {"Retry-After": "0"}), True, 3),
    ("429-later", Reply(429, {"errors": []}, {"Retry-After": "30"}), True, 1),
    ("412-behind", Reply(412, {"errors": ["not caught up"]}), True, 3),
    ("472-standby", Reply(472, {"errors": []}), True, 3),
    ("473-standby", Reply(473, {"errors": []}), True, 3),
    ("500-no-leader", Reply(500, {"errors": ["local node not active"]}), False, 3),
    ("502-proxy", Reply(502, b"<html>bad gateway</html>"), False, 3),
    ("503-sealed", Reply(503, {"errors": ["Vault is sealed"]}), True, 3),
    ("504-proxy", Reply(504, b""), False, 3),
    ("200-html", Reply(200, b"<html>sign in</html>"), False, 3),
    ("200-truncated", Reply(200, b'{"data": {"vers', length=4000), True, 3),
    ("closed", Reply(before=no_answer), True, 3),
    (
        "400-upgrade",
        Reply(400, {"errors": ["It will be unavailable for a brief period"]}),
        False,
        3,
    ),
    ("redirect", Reply(307, b"", {"Location": "https://elsewhere/v1/x"}), True, 3),
]


@pytest.mark.parametrize(
    ("reply", "everywhere", "tries"), [row[1:] for row in TRANSIENT], ids=[r[0] for r in TRANSIENT]
)
def test_transient_errors_are_retried_a_limited_number_of_times(
    server: ScriptedServer, tmp_path: Path, reply: Reply, everywhere: bool, tries: int
) -> None:
    server.reply = always(reply)
    vault = session(server, tmp_path)
    with pytest.raises(VaultUnreachable) as raised:
        vault.kv.metadata(PATH)
    safe_message(raised.value)
    assert raised.value.everywhere == everywhere
    assert raised.value.retry_after == float(reply.headers.get("Retry-After", "0"))
    assert len(server.requests_to(PLACE)) == tries
    server.requests.clear()
    with pytest.raises(VaultUnreachable):
        vault.kv.metadata(PATH, with_retries=False)
    assert len(server.requests_to(PLACE)) == 1
    vault.close()


@pytest.mark.parametrize("body", [[], "x", 5, None, {"data": None}, {"data": []}, {}])
def test_foreign_json_counts_as_unreachable(
    server: ScriptedServer, tmp_path: Path, body: object
) -> None:
    server.reply = always(Reply(200, body))
    vault = session(server, tmp_path)
    with pytest.raises(VaultUnreachable, match="not understood"):
        vault.kv.metadata(PATH)
    with pytest.raises(VaultUnreachable, match="not understood"):
        vault.kv.read_version(PATH, 1)
    vault.close()


REFUSED: list[tuple[str, Reply, Reason]] = [
    ("404", Reply(404, {"errors": []}), Reason.PATH_MISSING),
    ("mount", Reply(404, {"errors": ["no handler for route"]}), Reason.MOUNT_MISSING),
    ("namespace", Reply(404, {"errors": ["namespace not found"]}), Reason.NAMESPACE_MISSING),
    ("403", Reply(403, {"errors": ["permission denied"]}), Reason.PERMISSION_DENIED),
    ("400", Reply(400, {"errors": ["what?"]}), Reason.VAULT_REFUSED),
    ("405", Reply(405, {"errors": ["unsupported operation"]}), Reason.VAULT_REFUSED),
]


@pytest.mark.parametrize(
    ("reply", "reason"), [row[1:] for row in REFUSED], ids=[row[0] for row in REFUSED]
)
def test_refusal_of_one_path_is_not_retried(
    server: ScriptedServer, tmp_path: Path, reply: Reply, reason: Reason
) -> None:
    server.reply = always(reply)
    vault = session(server, tmp_path)
    with pytest.raises(VaultRefused) as raised:
        vault.kv.metadata(PATH)
    assert raised.value.reason == reason
    assert len(server.requests_to(PLACE)) == 1
    vault.close()


@pytest.mark.parametrize(
    ("reply", "reason"),
    [
        (Reply(403, {"errors": ["permission denied"]}), Reason.PERMISSION_DENIED),
        (Reply(404, {"errors": []}), Reason.PATH_MISSING),
        (Reply(404, {"errors": ["no handler for route x"]}), Reason.MOUNT_MISSING),
        (Reply(400, {"errors": ["no such thing"]}), Reason.VAULT_REFUSED),
    ],
)
@pytest.mark.parametrize("writes", [False, True])
def test_generic_read_and_write_raise_the_common_errors(
    server: ScriptedServer, tmp_path: Path, reply: Reply, reason: Reason, writes: bool
) -> None:
    """Any other exception would abort the read of all paths (I8)."""
    server.reply = always(reply)
    with closing(session(server, tmp_path)) as vault:
        with pytest.raises(VaultRefused) as raised:
            vault.write(PATH, "engine/a b", {}) if writes else vault.read(PATH, "engine/a b")
        assert raised.value.reason == reason
        assert len(server.requests_to("/v1/engine/a%20b")) == 1


def test_generic_read_and_write_return_the_data(server: ScriptedServer, tmp_path: Path) -> None:
    server.reply = always(Reply(200, {"data": {"a": 1}}))
    with closing(session(server, tmp_path)) as vault:
        assert vault.read(PATH, "engine/x") == {"a": 1}
        assert vault.write(PATH, "engine/x", {}) == {"a": 1}
        server.reply = always(Reply(204))
        assert vault.write(PATH, "engine/x", {}) == {}
    assert [request.method for request in server.requests_to("engine/x")] == ["GET", "POST", "POST"]


@dataclass(frozen=True, slots=True)
class _User(Source):
    """A credential from an engine other than the database engine."""

    leased: ClassVar[bool] = True

    namespace: str
    mount: str
    user: str

    __str__ = Source.__str__

    @property
    def vault_path(self) -> str:
        return f"sts/{self.user}"

    @property
    def label(self) -> dict[str, object]:
        return {"user": self.user}

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> Source | None:
        return cls(namespace, mount, str(label["user"])) if "user" in label else None

    @property
    def lease_prefix(self) -> str:
        return f"{self.mount}/{self.vault_path}/"


def test_a_credential_of_any_engine_is_issued_with_a_custody(
    server: ScriptedServer, tmp_path: Path
) -> None:
    def reply(request: Request) -> Reply:
        if request.path.endswith("/v1/auth/token/create/held"):
            return Reply(200, {"auth": {"client_token": "custody", "accessor": "accessor"}})
        if request.path.endswith("/v1/cloud/sts/app"):
            assert request.headers["X-Vault-Token"] == "custody"
            return Reply(200, {"lease_id": "cloud/sts/app/1", "data": {"key": "k"}})
        if request.path.endswith("lookup-self"):
            return Reply(200, {"data": {"ttl": 0}})
        assert request.path.endswith("sys/leases/lookup")
        return Reply(200, {"data": {"issue_time": "2026-11-01T00:00:00Z"}})

    server.reply = reply
    with closing(session(server, tmp_path, custody=Custody("held", 600.0))) as vault:
        issued = vault.leases.issue(_User("", "cloud", "app"), {})
    assert (issued.lease, issued.accessor) == ("cloud/sts/app/1", "accessor")
    assert issued.fields == {"key": "k"}


def test_a_proxys_404_is_no_deletion(server: ScriptedServer, tmp_path: Path) -> None:
    server.reply = always(Reply(404, b"<html>not found</html>", {"Content-Type": "text/html"}))
    vault = session(server, tmp_path)
    with pytest.raises(VaultUnreachable, match="proxy"):
        vault.kv.metadata(PATH)
    with pytest.raises(VaultUnreachable, match="proxy"):
        vault.kv.read_version(PATH, 1)
    vault.close()


@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_redirect_is_not_followed_with_the_token(
    server: ScriptedServer, tmp_path: Path, status: int
) -> None:
    with answers() as elsewhere:
        location = f"{elsewhere.address}/v1/x?token=whatever"
        server.reply = lambda _request: Reply(status, b"", {"Location": location})
        vault = session(server, tmp_path)
        with pytest.raises(VaultUnreachable) as raised:
            vault.kv.metadata(PATH)
        assert f"redirects to {elsewhere.address}:" in safe_message(raised.value)
        assert "whatever" not in str(raised.value)
        assert elsewhere.requests == []
        vault.close()


def test_timed_out_read_is_not_retried(
    server: ScriptedServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bridge.servers.vault.http.TIMEOUT", (1.0, 0.2))
    released = threading.Event()

    def hang() -> None:
        released.wait(30)

    server.reply = always(Reply(200, {}, before=hang))
    vault = session(server, tmp_path)
    with pytest.raises(VaultUnreachable) as raised:
        vault.kv.metadata(PATH)
    assert raised.value.hung
    assert "no answer in time" in safe_message(raised.value)
    assert len(server.requests_to(PLACE)) == 1
    released.set()
    vault.close()


@pytest.mark.parametrize("body", [b"<html>", b"null", b"[]", b'"no healthy upstream"', b"{}"])
def test_vault_is_not_up_where_a_balancer_answers_for_it(
    server: ScriptedServer, tmp_path: Path, body: bytes
) -> None:
    """No body may raise an unexpected error, which would abort every cycle."""
    server.reply = lambda _request: Reply(503, body)
    assert not session(server, tmp_path).is_up()


def test_a_connection_that_was_idle_for_long_is_not_used_again(
    server: ScriptedServer, tmp_path: Path
) -> None:
    """A firewall may have forgotten the connection, and would then drop its packets."""
    connections: list[threading.Thread] = []  # the server has one thread for each
    plain: Callable[[Request], Reply] = always(Reply(200, {"data": {}}))

    def replied(request: Request) -> Reply:
        connections.append(threading.current_thread())
        return plain(request)

    clock = Clock()
    vault = session(server, tmp_path, clock=clock)
    server.reply = plain
    vault.login()  # the login has its own connection
    server.reply = replied
    for pause in (0.0, 1.0, 300.0, 1.0):
        clock.now += pause
        vault.kv.metadata(PATH)
    first, second, third, fourth = connections
    assert first is second
    assert second is not third
    assert third is fourth


def test_no_cycle_waits_for_the_login_of_another_thread(
    server: ScriptedServer, tmp_path: Path
) -> None:
    """While Vault hangs, a failing service must still be rolled back."""
    answer = threading.Event()

    def hang() -> None:
        answer.wait()

    server.reply = lambda _request: Reply(200, {"data": {"ttl": 0}}, before=hang)
    vault = session(server, tmp_path)
    login = threading.Thread(target=vault.login)
    login.start()
    eventually(lambda: bool(server.requests))
    vault.renew_token_if_due()
    under_way = login.is_alive()
    answer.set()
    login.join()
    assert under_way


# --- Logins --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "reply",
    [
        Reply(500, {"errors": ["x"]}),
        Reply(503, {"errors": ["sealed"]}),
        Reply(404, {"errors": []}),
        Reply(404, b"<html>"),
        Reply(307, b"", {"Location": "http://elsewhere/"}),
        Reply(200, {"auth": None}),
        Reply(200, b"<html>"),
        Reply(before=no_answer),
    ],
)
def test_failed_login_is_sent_once_and_does_not_blame_the_credential(
    server: ScriptedServer, tmp_path: Path, reply: Reply
) -> None:
    server.reply = lambda _request: reply
    vault = session(server, tmp_path, approle(tmp_path))
    for number in (1, 2):
        with pytest.raises(VaultUnreachable) as raised:
            vault.login()
        assert "first" not in safe_message(raised.value)
        assert len(server.requests_to("/login")) == number
    vault.close()


def test_a_refused_credential_waits_for_its_file_or_for_the_lockout(
    server: ScriptedServer, tmp_path: Path
) -> None:
    """At most four logins are refused within the window, whatever the file contains."""
    clock = Clock()
    server.reply = lambda _request: Reply(400, {"errors": ["invalid role or secret ID"]})
    vault = session(server, tmp_path, approle(tmp_path), clock)

    def tried() -> int:
        with pytest.raises(LoginRefused) as raised:
            vault.login()
        assert "secret-" not in safe_message(raised.value)
        return len(server.requests_to("/login"))

    assert [tried() for _ in range(10)][-1] == 1
    clock.now += 961
    assert [tried() for _ in range(3)][-1] == 2
    for number in range(10):
        (tmp_path / "id").write_text(f"secret-{number}")
        clock.now += 1
        tried()
    assert tried() == 5  # four within one window: the fifth would lock the role out
    clock.now += 961
    server.reply = lambda _request: granted()
    vault.login()
    vault.close()


def test_a_token_is_renewed_at_two_thirds_and_replaced_at_nine_tenths(
    server: ScriptedServer, tmp_path: Path
) -> None:
    clock = Clock()
    left = [60.0, 60.0, 60.0, 20.0]  # granted TTLs; the last reaches the token's max_ttl

    def reply(request: Request) -> Reply:
        if request.path.endswith("lookup-self"):
            return Reply(200, {"data": {}})
        return granted(left.pop(0) if left else 60.0)

    server.reply = reply
    vault = session(server, tmp_path, approle(tmp_path), clock)
    vault.login()
    assert vault.seconds_until_renewal == 40
    calls = []
    for _ in range(200):
        clock.now += 1
        before = len(server.requests)
        vault.renew_token_if_due()
        calls += [(clock.now, r.path) for r in server.requests[before:]]
    start = clock.now - 200
    assert [(int(at - start), path.rpartition("/")[2]) for at, path in calls[:4]] == [
        (40, "renew-self"),
        (80, "renew-self"),
        (120, "renew-self"),
        (138, "login"),
    ]
    vault.close()


def test_short_last_renewal_causes_a_login_two_seconds_before_expiry(
    server: ScriptedServer, tmp_path: Path
) -> None:
    """Vault reports whole seconds, so nine tenths of seven may be after the expiry."""
    clock = Clock()
    server.reply = lambda request: granted(7 if "renew" in request.path else 30)
    vault = session(server, tmp_path, approle(tmp_path), clock)
    vault.login()
    clock.now += 20
    vault.renew_token_if_due()
    assert vault.seconds_until_renewal == 5
    clock.now += 5
    vault.renew_token_if_due()
    assert len(server.requests_to("/login")) == 2
    vault.close()


@pytest.mark.parametrize(
    "trouble", [Reply(503, {"errors": ["sealed"]}), Reply(403, {"errors": []})]
)
def test_failing_renewals_lead_to_one_login_without_a_storm(
    server: ScriptedServer, tmp_path: Path, trouble: Reply
) -> None:
    clock = Clock()
    server.reply = lambda r: trouble if r.path.endswith("renew-self") else granted(60)
    vault = session(server, tmp_path, approle(tmp_path), clock)
    vault.login()
    for _ in range(100):
        clock.now += 1
        vault.renew_token_if_due()
    assert len(server.requests_to("/login")) == 2
    assert 1 <= len(server.requests_to("renew-self")) <= 6
    vault.close()


def test_token_file_read_during_an_outage_is_still_renewed(
    server: ScriptedServer, tmp_path: Path
) -> None:
    clock = Clock()
    server.reply = lambda _request: Reply(503, {"errors": ["Vault is sealed"]})
    vault = session(server, tmp_path, clock=clock)
    with pytest.raises(VaultUnreachable):
        vault.kv.metadata(PATH)
    life = {"ttl": 60, "renewable": True}
    server.reply = lambda r: Reply(200, {"data": life}) if "lookup" in r.path else granted(60)
    vault.login()
    assert vault.seconds_until_renewal == 40
    clock.now += 41
    vault.renew_token_if_due()
    assert server.requests_to("renew-self")
    vault.close()


def test_unrenewable_file_token_causes_no_busy_loop(server: ScriptedServer, tmp_path: Path) -> None:
    clock = Clock()
    server.reply = lambda _request: Reply(200, {"data": {"ttl": 60, "renewable": False}})
    vault = session(server, tmp_path, clock=clock)
    vault.login()
    clock.now += 59
    vault.renew_token_if_due()
    assert vault.seconds_until_renewal is None
    vault.close()


def test_a_fresh_id_every_five_minutes_locks_no_role_out(
    server: ScriptedServer, tmp_path: Path
) -> None:
    """Vault counts until 15 minutes pass without a refusal, so the window must not slide."""
    clock = Clock()
    server.reply = lambda _request: Reply(400, {"errors": ["invalid role or secret ID"]})
    vault = session(server, tmp_path, approle(tmp_path), clock)
    tries = []
    for minute in range(60):
        clock.now += 60
        if minute % 5 == 0:
            (tmp_path / "id").write_text(f"{minute}")
        before = len(server.requests)
        with pytest.raises(LoginRefused):
            vault.login()
        tries += [minute] * (len(server.requests) - before)
    gaps = [later - former for former, later in itertools.pairwise(tries)]
    assert all(gap >= 16 for gap in gaps[3::4]), tries
    vault.close()


def test_a_fresh_token_in_the_file_is_taken_at_once(server: ScriptedServer, tmp_path: Path) -> None:
    server.reply = lambda _request: Reply(200, {"data": {"ttl": 0}})
    vault = session(server, tmp_path)
    vault.login()
    (tmp_path / "token").write_text("fresh")
    vault.renew_token_if_due()
    vault.login()
    assert server.requests[-1].headers["X-Vault-Token"] == "fresh"
    vault.close()


def test_only_a_wrapped_secret_id_of_our_mount_is_unwrapped(
    server: ScriptedServer, tmp_path: Path
) -> None:
    paths = ["auth/approle/role/other/secret-id-accessor", "sys/wrapping/wrap", "secret/data/x"]

    def reply(request: Request) -> Reply:
        if request.path.endswith("wrapping/lookup"):
            return Reply(200, {"data": {"creation_path": paths[0]}})
        return Reply(200, {"data": {"secret_id": "opened"}})

    server.reply = reply
    while paths:
        vault = session(server, tmp_path, approle(tmp_path, wrapped=True))
        with pytest.raises(LoginRefused, match="wraps something else"):
            vault.login()
        assert not server.requests_to("unwrap")
        vault.close()
        paths.pop(0)
