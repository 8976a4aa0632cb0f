"""The real server's answers in states that the fake lacks, and the bridge's reading of them."""

import contextlib
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bridge.errors import LoginRefused, VaultRefused, VaultUnreachable
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Identity
from bridge.servers.vault import Vault
from bridge.sources.kv.metadata import parse_kv_metadata
from bridge.sources.kv.source import KvPath
from tests.support.lab import Lab
from tests.support.processes import eventually


@contextlib.contextmanager
def _session(lab: Lab, token: str | None = None, namespace: str = "") -> Iterator[Vault]:
    file = Path(lab.folder / "token-of-session")
    file.write_text(token or lab.vault.token)
    vault = Vault(
        VaultSettings(
            address=lab.vault.address, auth=TokenFile(str(file)), namespace=namespace, max_rps=1e6
        )
    )
    try:
        yield vault
    finally:
        vault.close()


def _path(lab: Lab, path: str = "db") -> KvPath:
    return KvPath("", lab.mount, path)


def _current(lab: Lab, vault: Vault) -> Identity | tuple[Reason, str]:
    return _current_at(lab, parse_kv_metadata(vault.kv.metadata(_path(lab))), time.time())


def _current_at(lab: Lab, document: KvDocument, now: float) -> Identity | tuple[Reason, str]:
    _, current = _path(lab).current(document, now)
    assert current is not None
    return current


def _refusal_reason(vault: Vault, path: KvPath) -> str:
    with pytest.raises(VaultRefused) as raised:
        vault.kv.metadata(path)
    return raised.value.reason


def test_metadata_without_any_version(lab: Lab) -> None:
    lab.vault.put(f"{lab.mount}/metadata/db", custom_metadata={"owner": "shop"})
    with _session(lab) as vault:
        current = _current(lab, vault)
    assert isinstance(current, tuple)
    assert current[0] == Reason.NO_VERSION


def test_metadata_changes_and_undelete_keep_the_identity(lab: Lab) -> None:
    """`updated_time` is no evidence of a new version either way."""
    lab.rotate("db")
    with _session(lab) as vault:
        first = _current(lab, vault)
        lab.vault.put(f"{lab.mount}/metadata/db", custom_metadata={"owner": "shop"})
        assert _current(lab, vault) == first
        lab.vault.call("DELETE", f"{lab.mount}/data/db")
        deleted = _current(lab, vault)
        assert isinstance(deleted, tuple)
        assert deleted[0] == Reason.VERSION_DELETED
        with pytest.raises(VaultRefused) as raised:
            vault.kv.read_version(_path(lab), 1)
        assert raised.value.reason == Reason.VERSION_DELETED
        lab.vault.put(f"{lab.mount}/undelete/db", versions=[1])
        assert _current(lab, vault) == first
        lab.vault.put(f"{lab.mount}/destroy/db", versions=[1])
        lab.vault.put(f"{lab.mount}/undelete/db", versions=[1])
        destroyed = _current(lab, vault)
    assert isinstance(destroyed, tuple)
    assert destroyed[0] == Reason.VERSION_DESTROYED


def test_the_same_value_written_again_is_a_new_version(lab: Lab) -> None:
    value = lab.rotate("db")
    with _session(lab) as vault:
        first = _current(lab, vault)
        lab.vault.write(lab.mount, "db", password=value)
        second = _current(lab, vault)
    assert isinstance(first, Identity)
    assert isinstance(second, Identity)
    assert first < second


def test_version_is_readable_until_its_deletion_time(lab: Lab) -> None:
    lab.vault.put(f"{lab.mount}/metadata/db", delete_version_after="1h")
    lab.rotate("db")
    with _session(lab) as vault:
        document = parse_kv_metadata(vault.kv.metadata(_path(lab)))
        ends = document.versions[1].deletion_time
        assert ends is not None
        assert isinstance(_current_at(lab, document, ends - 1), Identity)
        expired = _current_at(lab, document, ends)
        assert vault.kv.read_version(_path(lab), 1)["data"]
    assert isinstance(expired, tuple)
    assert expired[0] == Reason.VERSION_DELETED


def test_trimmed_versions_are_missing(lab: Lab) -> None:
    lab.vault.put(f"{lab.mount}/metadata/db", max_versions=2)
    for _ in range(12):
        lab.rotate("db")
    with _session(lab) as vault:
        document = parse_kv_metadata(vault.kv.metadata(_path(lab)))
        assert (document.current, sorted(document.versions)) == (12, [11, 12])
        with pytest.raises(VaultRefused) as raised:
            vault.kv.read_version(_path(lab), 3)
    assert raised.value.reason == Reason.PATH_MISSING


def test_missing_path_mount_and_namespace_have_distinct_reasons(lab: Lab) -> None:
    old = f"{lab.mount}-v1"
    lab.vault.mount_kv(old, version=1)
    with _session(lab) as vault:
        assert _refusal_reason(vault, _path(lab, "nothing")) == Reason.PATH_MISSING
        assert _refusal_reason(vault, KvPath("", "nowhere", "db")) == Reason.MOUNT_MISSING
        assert _refusal_reason(vault, KvPath("", old, "db")) == Reason.NOT_KV_V2
    if lab.vault.has_namespaces():
        with _session(lab, namespace="nowhere") as vault:
            assert _refusal_reason(vault, _path(lab)) == Reason.NAMESPACE_MISSING
    lab.vault.unmount(old)


_API = {
    "data": ("{mount}", "data/apps/db", "`path: apps/db`"),
    "metadata": ("{mount}", "metadata/apps/db", "`path: apps/db`"),
    "mount": ("{mount}", "{mount}/apps/db", "`path: apps/db`"),
    "whole": ("{mount}", "v1/{mount}/data/apps/db", "`path: apps/db`"),
    "mount's": ("{mount}/data", "apps/db", "`mount: {mount}`"),
    "both": ("{mount}/metadata", "/metadata/apps/db", "`mount: {mount}` and `path: apps/db`"),
}


@pytest.mark.parametrize("spelling", _API)
def test_path_with_an_api_segment_gets_the_correct_path_suggested(lab: Lab, spelling: str) -> None:
    """A least-privilege token gets a 403 for such a path, where root gets a 404."""
    lab.vault.write(lab.mount, "apps/db", password=lab.canary())
    rules = f'path "{lab.mount}/metadata/apps/db" {{ capabilities = ["read"] }}'
    lab.vault.policy(lab.name("least"), rules)
    mount, path, remedy = (part.format(mount=lab.mount) for part in _API[spelling])
    wrong = KvPath("", mount, path.strip("/"))
    for token in (lab.vault.token, lab.vault.make_token(lab.name("least"))):
        with _session(lab, token) as vault, pytest.raises(VaultRefused) as raised:
            vault.kv.metadata(wrong)
        assert raised.value.reason in {Reason.PATH_MISSING, Reason.PERMISSION_DENIED}
        assert f"write {remedy}" in str(raised.value)


def test_existing_path_with_an_api_segment_is_read_as_written(lab: Lab) -> None:
    """Another path is suggested only if this one is missing and the other exists."""
    lab.vault.write(lab.mount, "data/apps/db", password=lab.canary())
    with _session(lab) as vault:
        assert vault.kv.metadata(_path(lab, "data/apps/db"))["current_version"] == 1
        with pytest.raises(VaultRefused) as raised:
            vault.kv.metadata(_path(lab, "metadata/apps/db"))
    assert raised.value.reason == Reason.PATH_MISSING
    assert "which is there" not in str(raised.value)


def test_dead_token_is_distinguished_from_a_missing_policy(lab: Lab) -> None:
    lab.rotate("db")
    with _session(lab, lab.vault.make_token("default")) as vault:
        assert _refusal_reason(vault, _path(lab)) == Reason.PERMISSION_DENIED
    token = lab.vault.make_token(ttl="1h")
    with _session(lab, token) as vault:
        vault.kv.metadata(_path(lab))
        lab.vault.put("auth/token/revoke", token=token)
        with pytest.raises(LoginRefused) as raised:
            vault.kv.metadata(_path(lab))
    assert not raised.value.everywhere
    assert token not in str(raised.value)


def test_rate_limit_is_a_transient_error(lab: Lab) -> None:
    lab.rotate("db")
    quota_path = f"sys/quotas/rate-limit/{lab.name('quota')}"
    lab.vault.put("sys/quotas/config", enable_rate_limit_response_headers=True)
    lab.vault.call("PUT", quota_path, {"path": lab.mount, "rate": 1, "interval": "60s"})
    try:
        with _session(lab) as vault, pytest.raises(VaultUnreachable) as raised:
            _read_for_ever(vault, _path(lab))
        assert raised.value.everywhere
        assert "429" in str(raised.value)
    finally:
        lab.vault.call("DELETE", quota_path)


def _read_for_ever(vault: Vault, path: KvPath) -> None:
    while True:
        vault.kv.metadata(path)


@pytest.mark.parametrize("how", ["sealed", "stopped"])
def test_session_survives_a_sealed_or_stopped_vault(lab: Lab, how: str) -> None:
    lab.rotate("db")
    with _session(lab) as vault:
        assert vault.is_up()
        vault.kv.metadata(_path(lab))
        (lab.vault.seal if how == "sealed" else lab.vault.stop)()
        try:
            with pytest.raises(VaultUnreachable) as raised:
                vault.kv.metadata(_path(lab))
            assert raised.value.everywhere
            assert ("sealed" if how == "sealed" else "connection refused") in str(raised.value)
            assert not vault.is_up()
        finally:
            (lab.vault.unseal if how == "sealed" else lab.vault.start)()
        assert vault.is_up()
        eventually(lambda: bool(vault.kv.metadata(_path(lab))))


@pytest.mark.acceptance
def test_token_counts_as_revoked_if_vault_stopped_while_revoking_it(lab):
    token = lab.vault.put("auth/token/create-orphan", policies=["default"], ttl="1h")["auth"]
    accessor = token["accessor"]
    for number in range(500):  # the revocation must remove these, which takes a while
        lab.vault.call("PUT", f"cubbyhole/{number}/key", {"a": "b"}, token["client_token"])

    def uses_left():
        return lab.vault.put("auth/token/lookup-accessor", accessor=accessor)["data"]["num_uses"]

    with ThreadPoolExecutor() as pool:
        revocation = pool.submit(lab.vault.put, "auth/token/revoke-accessor", accessor=accessor)
        while not uses_left():
            assert not revocation.done()
        lab.vault.stop()
    lab.vault.start()

    with _session(lab) as vault:
        with pytest.raises(VaultRefused, match="token not found"):
            vault.leases.revoke_token(accessor)
        assert vault.leases.token(accessor) is None
