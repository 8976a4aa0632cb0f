"""The session's answer to a lasting 403, a rate limit and a large document, on the real server."""

import re
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.report.vault_status.documents import pack_as_string
from bridge.runtime.cancellation import Cancellation
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import JsonLimitExceeded, KvDocumentStore
from bridge.sources.kv.source import KvPath
from tests.support.answers import Reply, answers
from tests.support.fakes import Clock
from tests.support.lab import Lab

NEW_LOGIN = "needs a new login"


class Role:
    """An AppRole that may read the path ``old``, and a policy for ``new`` that it lacks."""

    def __init__(self, lab: Lab, *, may_look_up: bool = True, **more: Any) -> None:
        self.lab, self.mount, self.clock = lab, lab.name("approle"), Clock()
        lookup = f'path "auth/{self.mount}/role/bridge/secret-id/lookup" {{ policy = "write" }}'
        for path in ("old", "new"):
            lab.rotate(path)
            rule = f'path "{lab.mount}/metadata/{path}" {{ capabilities = ["read"] }}'
            lab.vault.policy(lab.name(path), f"{rule}\n{lookup if may_look_up else ''}")
        ids = lab.vault.make_approle(self.mount, lab.name("old"), **more)
        self.files = (lab.folder / "role_id", lab.folder / "secret_id")
        for file, value in zip(self.files, ids, strict=True):
            file.write_text(value)
        self.proxy, _ = lab.through_proxies()
        auth = AppRole(*map(str, self.files), mount=self.mount)
        self.settings = VaultSettings(address=lab.vault_address, auth=auth, max_rps=1e6)
        self.vault = Vault(self.settings, self.clock)

    def grant(self) -> None:
        policies = [self.lab.name("old"), self.lab.name("new")]
        self.lab.vault.put(f"auth/{self.mount}/role/bridge", token_policies=policies)

    def refusal_after(self, seconds: int, path: str = "new") -> VaultRefused | None:
        """Read a path every five seconds; return the last refusal."""
        refusal = None
        for _ in range(max(1, seconds // 5)):
            self.clock.now += 5
            try:
                self.vault.kv.metadata(KvPath("", self.lab.mount, path))
                refusal = None
            except VaultRefused as error:
                refusal = error
        return refusal

    def count(self, end: str) -> int:
        return sum(exchange.path.endswith(end) for exchange in self.proxy.exchanges)


def test_a_second_policy_reaches_the_bridge_at_a_bounded_rate_of_logins(lab: Lab) -> None:
    role = Role(lab)
    assert role.refusal_after(60, "old") is None
    assert role.count("/login") == 1

    refusal = role.refusal_after(300)
    assert refusal
    assert refusal.reason == Reason.PERMISSION_DENIED
    assert NEW_LOGIN not in refusal.hint
    assert 5 <= role.count("/login") <= 10
    assert role.count("/revoke-self") == role.count("/login") - 1
    assert role.vault.login_count == 1

    role.grant()
    assert role.refusal_after(65) is None
    logins = role.count("/login")
    assert role.refusal_after(120) is None
    assert role.count("/login") == logins


@pytest.mark.parametrize(
    ("uses", "may_look_up", "no_default"),
    [(1, True, False), (3, True, False), (3, False, False), (3, True, True), (3, False, True)],
)
def test_a_secret_id_with_limited_uses_is_not_spent(
    lab: Lab, uses: int, may_look_up: bool, no_default: bool
) -> None:
    """Without the policy ``default``, the token may not look itself up either."""
    more = {"secret_id_num_uses": uses, "token_no_default_policy": no_default}
    role = Role(lab, may_look_up=may_look_up, **more)
    role.refusal_after(5)
    role.grant()
    refusal = role.refusal_after(120)
    assert refusal
    assert NEW_LOGIN in refusal.hint
    assert role.count("/login") == 1
    assert role.refusal_after(5, "old") is None

    role.files[1].write_text(lab.vault.make_secret_id(role.mount))
    assert role.refusal_after(65) is None


def test_a_revoked_token_that_may_not_look_itself_up_is_replaced(lab: Lab) -> None:
    role = Role(lab, may_look_up=False, secret_id_num_uses=3, token_no_default_policy=True)
    assert role.refusal_after(5, "old") is None
    lab.vault.put(f"sys/leases/revoke-prefix/auth/{role.mount}")
    assert role.refusal_after(5, "old") is None
    assert role.count("/login") == 2


def test_a_token_for_other_addresses_names_that_cause_and_spends_no_secret_id(lab: Lab) -> None:
    role = Role(lab, secret_id_num_uses=3, token_bound_cidrs="192.0.2.0/24")
    refusal = role.refusal_after(300, "old")
    assert refusal
    assert "token_bound_cidrs" in refusal.hint
    assert NEW_LOGIN in refusal.hint
    assert role.count("/login") == 1


def test_a_token_from_a_file_is_said_to_need_a_successor(lab: Lab) -> None:
    role, file = Role(lab), lab.folder / "own-token"
    file.write_text(lab.vault.make_token(lab.name("old")))
    role.vault = Vault(replace(role.settings, auth=TokenFile(str(file))), role.clock)
    refusal = role.refusal_after(30)
    assert refusal
    assert NEW_LOGIN in refusal.hint
    assert str(file) in refusal.hint


def test_a_command_reads_all_paths_under_a_rate_limit(lab: Lab) -> None:
    for number in range(12):
        lab.rotate(f"p{number}")
        lab.secret(f"p{number}", {})
    quota = f"sys/quotas/rate-limit/{lab.name('quota')}"
    lab.vault.call("PUT", quota, {"path": lab.mount, "rate": 8})
    try:
        assert "429" not in lab.cli("plan")
        assert "429" not in lab.cli("status", "--vault", code=None)
    finally:
        lab.vault.call("DELETE", quota)


class _Sleeper(Cancellation):
    """Moves a clock instead of sleeping."""

    def __init__(self, clock: Clock) -> None:
        super().__init__()
        self._moved = clock

    def sleep(self, seconds: float) -> None:
        self._moved.now += seconds


@pytest.mark.parametrize("headers", [{}, {"Retry-After": "30"}])
def test_a_command_waits_out_a_quota_that_never_yields_only_once(
    tmp_path: Path, headers: dict[str, str]
) -> None:
    (tmp_path / "token").write_text("t")
    clock, limited = Clock(), Reply(429, {"errors": ["rate limit quota exceeded"]}, headers)
    with answers() as server:
        server.reply = lambda r: limited if "secret" in r.path else Reply(200, {"data": {}})
        settings = VaultSettings(address=server.address, auth=TokenFile(str(tmp_path / "token")))
        vault, start = Vault.for_command(settings, clock), clock.now
        vault.set_cancellation(_Sleeper(clock))
        for path in ("a", "b", "c"):
            with pytest.raises(VaultUnreachable):
                vault.kv.metadata(KvPath("", "secret", path), with_retries=False)
    assert 60 <= clock.now - start < 100


def test_a_document_with_too_many_entries_is_accepted_as_one_string(lab: Lab) -> None:
    """OpenBao and Vault have different limits and words for it, and Vault answers 500."""
    version = lab.vault.call("GET", "sys/health")["version"]
    if [int(number) for number in re.findall(r"\d+", version)[:3]] < [1, 20, 3]:
        pytest.skip("Vault limits the entries of a document only from 1.20.3 on")
    settings = VaultSettings(address=lab.vault.address, auth=TokenFile(""))
    with closing(Vault.with_token(settings, lab.vault.token)) as vault:
        store = KvDocumentStore(vault.session, lab.mount)
        for data in ({"paths": {f"p{n}": "x" for n in range(11_000)}}, {"rows": ["x"] * 11_000}):
            with pytest.raises(JsonLimitExceeded):
                store.write("index", data)
            assert store.write("index", pack_as_string(data)).version
