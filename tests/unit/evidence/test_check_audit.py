"""``check`` reports whether evidence could be written and signed, without doing either."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from bridge.check.outputs import check_audit
from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import (
    AuditSettings,
    DockerSettings,
    Settings,
    TransitKey,
    VaultSettings,
)
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Level

KEY = TransitKey(mount="transit", key="k")


class _Vault:
    def __init__(self, granted: list[str] | None, *, has_key: bool = True) -> None:
        self.granted = granted
        self.has_key = has_key
        self.transit = self

    def is_valid(self, key: TransitKey, text: str, signature: str) -> bool:
        del text, signature
        if not self.has_key:
            what = f"Vault answered 400 key not found for {key.mount}/verify/{key.key}"
            raise VaultRefused(Reason.VAULT_REFUSED, what)
        return False

    def capabilities(self, paths: list[str]) -> dict[str, list[str]]:
        if self.granted is None:
            raise VaultUnreachable("no answer")
        return dict.fromkeys(paths, self.granted)


def _findings(
    audit: AuditSettings | None, granted: list[str] | None = None, *, has_key: bool = True
) -> list[tuple[Level, str, str]]:
    vault = VaultSettings(
        address="http://v", auth=TokenFile(""), transit=audit.transit if audit else None
    )
    settings = Settings(vault=vault, docker=DockerSettings("unix:///d"), audit=audit)
    findings = check_audit(cast("Any", _Vault(granted, has_key=has_key)), settings)
    return [(finding.level, finding.where, finding.message) for finding in findings]


def test_audit_file_needs_an_existing_folder(tmp_path: Path) -> None:
    assert _findings(None) == []
    ((level, where, _),) = _findings(AuditSettings(str(tmp_path / "audit.jsonl")))
    assert (level, where) == (Level.OK, "audit.file")
    ((level, _, message),) = _findings(AuditSettings(str(tmp_path / "none" / "audit.jsonl")))
    assert level == Level.WARNING
    assert "does not exist" in message


@pytest.mark.parametrize(
    ("blocks", "files", "words"),
    [(0, 9, "nothing is free"), (5, 9, "20 KiB are free"), (9999, 0, "no file can be made")],
)
def test_full_disk_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, blocks: int, files: int, words: str
) -> None:
    disk = SimpleNamespace(f_bavail=blocks, f_frsize=4096, f_files=9, f_favail=files)
    monkeypatch.setattr("os.statvfs", lambda _: disk)
    ((level, _, message),) = _findings(AuditSettings(str(tmp_path / "audit.jsonl")))
    assert level == Level.ERROR
    assert message.startswith(words)


@pytest.mark.parametrize(
    ("granted", "levels"),
    [
        (["update"], [Level.OK]),
        (["deny"], [Level.ERROR, Level.ERROR]),
        (None, [Level.WARNING]),
    ],
)
def test_transit_key_needs_sign_and_verify_capabilities(
    granted: list[str] | None, levels: list[Level]
) -> None:
    findings = _findings(AuditSettings(transit=KEY), granted)
    assert [level for level, _, _ in findings] == levels
    if granted == ["deny"]:
        assert "transit/sign/k" in findings[0][2]


def test_a_key_that_does_not_exist_signs_nothing() -> None:
    """The token may have capabilities on a key's path although the key does not exist."""
    ((level, where, message),) = _findings(AuditSettings(transit=KEY), ["update"], has_key=False)
    assert (level, where) == (Level.ERROR, "audit.transit")
    assert "key not found" in message
