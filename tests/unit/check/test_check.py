"""The findings of `check` on credential lifetimes, token roles, policies and the engine."""

from dataclasses import replace
from itertools import islice
from typing import cast

import pytest

from bridge.check import check
from bridge.check.swarm import check_label_requests
from bridge.check.vault import check_vault, token_role_faults
from bridge.errors import Exit
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.desired import KvLease
from bridge.model.configuration.settings import (
    Custody,
    DockerSettings,
    HttpSettings,
    Settings,
    VaultSettings,
)
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import (
    Document,
    RoleDocument,
    StaticDocument,
    StaticRole,
    Unreadable,
)
from bridge.model.versions.source import Source
from bridge.report.policy.rules import custody_hcl, pipeline_hcl, token_role_command
from bridge.servers.vault import Vault
from bridge.sources.database.kind import check_role_ttls
from bridge.sources.static.kind import check_static_roles
from bridge.sources.static.source import StaticRoles
from tests.support.builders import NOW, ROLE, desired_of, leased, wanted
from tests.support.rollout_rules import serial_rollout

ROLLOUT = serial_rollout(timeout=600.0)


@pytest.mark.parametrize(
    ("default", "longest", "level", "words"),
    [
        (3600.0, 86400.0, Level.OK, "gives leases of 1h, renewable up to 24h"),
        (2100.0, 86400.0, Level.ERROR, "set the role's `default_ttl` to 38m or more"),
        (3600.0, 3600.0, Level.OK, ""),
        (2300.0, 3000.0, Level.ERROR, "less than two rolls (20m)"),
    ],
)
def test_a_role_must_outlast_a_roll_and_an_outage(
    default: float, longest: float, level: Level, words: str
) -> None:
    desired = desired_of(secrets=[leased("api")], rollout=ROLLOUT)
    (finding,) = check_role_ttls(ROLE, RoleDocument(default, longest), desired)
    assert finding.level == level
    assert words in finding.message
    assert finding.where == "secrets.db"
    assert finding.code == (Exit.HELD if level == Level.ERROR else Exit.DONE)


@pytest.mark.parametrize(
    ("period", "every", "words"),
    [
        (365 * 86400.0, 30 * 86400.0, ""),
        (7 * 86400.0, 30 * 86400.0, "before lease.rotate_every (30d)"),
        (3600.0, None, "too little for two rolls and an outage"),
    ],
)
def test_vault_must_not_rotate_the_active_role_before_the_bridge_does(
    period: float, every: float | None, words: str
) -> None:
    pair = StaticRoles("", "database", ("a", "b"))
    secret = replace(leased("api", rotate_every=every), source=pair)
    desired = desired_of(secrets=[secret], rollout=ROLLOUT)
    roles = {name: StaticRole("2026-11-01T00:00:00Z", period) for name in pair.roles}
    findings = list(check_static_roles(pair, StaticDocument(roles), desired))
    assert len(findings) == 2
    for finding in findings:
        assert finding.level == (Level.ERROR if words else Level.OK)
        assert words in finding.message


def test_one_static_role_is_allowed_with_a_plain_warning() -> None:
    alone = StaticRoles("", "database", ("a",))
    desired = desired_of(secrets=[replace(leased("api"), source=alone)], rollout=ROLLOUT)
    document = StaticDocument({"a": StaticRole("2026-11-01T00:00:00Z", 3600.0)})
    (finding,) = check_static_roles(alone, document, desired)
    assert (finding.level, finding.code) == (Level.WARNING, Exit.DONE)
    assert "new logins fail" in finding.message


@pytest.mark.parametrize(
    ("role", "words"),
    [
        (None, ["there is no such token role"]),
        ({}, ["not orphans", "need not be service tokens", "allows no policy"]),
        ({"renewable": False}, ["not orphans", "not renewable", "need not be", "allows no policy"]),
    ],
)
def test_a_token_role_must_create_tokens_that_can_own_a_lease(
    role: dict[str, object] | None, words: list[str]
) -> None:
    faults = token_role_faults(role)
    assert len(faults) == len(words)
    for fault, word in zip(faults, words, strict=True):
        assert word in fault


def test_the_printed_token_role_has_no_faults() -> None:
    settings = VaultSettings(
        address="https://vault", auth=TokenFile("t"), custody=Custody("bridge", 600.0)
    )
    *_, arguments = token_role_command(settings).partition("allowed_policies")
    pairs = (pair.split("=") for pair in f"allowed_policies{arguments}".split())
    role: dict[str, object] = {k: {"true": True, "false": False}.get(v, v) for k, v in pairs}
    assert token_role_faults(role) == []


def test_leases_that_a_pipeline_makes_must_outlast_a_roll_and_an_outage() -> None:
    lease = KvLease("lease_id", "accessor", ROLE)
    secret = wanted("ledger", "api")
    secret = replace(secret, content=replace(secret.content, lease=lease))
    desired = desired_of(secrets=[secret], rollout=ROLLOUT)
    (finding,) = check_role_ttls(ROLE, RoleDocument(2100.0, 86400.0), desired)
    assert (finding.level, finding.where) == (Level.ERROR, "secrets.ledger.kv.lease")
    (finding,) = check_role_ttls(ROLE, RoleDocument(3600.0, 3600.0), desired)
    assert finding.level == Level.OK
    assert "the pipeline must write a new version before that" in finding.message


class _Vault:
    """A Vault that answers and grants everything."""

    role = ""

    def health(self) -> dict[str, object]:
        return {}

    def login(self) -> None:
        pass

    def may_lookup_self(self) -> bool:
        return True

    def own_token(self) -> dict[str, object]:
        return {}

    def capabilities(self, paths: list[str]) -> dict[str, list[str]]:
        return {path: ["root"] for path in paths}

    def token_expiry(self) -> None:
        return None

    def ends_stated_in_files(self) -> list[object]:
        return []


def test_an_unreadable_pipeline_role_is_reported_at_its_key(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    secret = wanted("ledger", "api")
    lease = KvLease("lease_id", "accessor", ROLE)
    desired = desired_of(secrets=[replace(secret, content=replace(secret.content, lease=lease))])
    documents: dict[Source, Document | Unreadable] = {
        ROLE: Unreadable(Reason.ROLE_MISSING, "there is no role app in database/")
    }
    view = VaultView(as_of=NOW, paths=documents)
    monkeypatch.setattr("bridge.check.vault.read_vault_view", lambda *_: view)
    settings = Settings(
        vault=VaultSettings(address="https://vault", auth=TokenFile("t")),
        docker=DockerSettings("unix:///var/run/docker.sock"),
    )
    findings = check_vault(cast("Vault", _Vault()), desired, settings, NOW)
    (finding,) = [finding for finding in findings if "RoleMissing" in finding.message]
    assert (finding.level, finding.where) == (Level.ERROR, "secrets.ledger.kv.lease")


def test_a_login_with_the_former_policy_name_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    """This happens to a bridge set up by an earlier release, or one with another's login."""
    token = {"policies": ["swarm-bridge"]}
    monkeypatch.setattr(_Vault, "own_token", lambda _: token)
    monkeypatch.setattr(
        "bridge.check.vault.read_vault_view", lambda *_: VaultView(as_of=NOW, paths={})
    )

    def policy_findings(policy: str) -> list[Finding]:
        vault = VaultSettings(address="https://vault", auth=TokenFile("t"), policy=policy)
        settings = Settings(vault=vault, docker=DockerSettings("unix:///d"))
        findings = check_vault(cast("Vault", _Vault()), desired_of(), settings, NOW)
        return [finding for finding in findings if finding.where == "vault.policy"]

    (finding,) = policy_findings("swarm-bridge-blue")
    assert finding.level == Level.NOTE
    assert "`vault.policy: swarm-bridge`" in finding.message
    assert policy_findings("swarm-bridge") == []


def test_a_pipeline_gets_a_policy_of_its_own() -> None:
    lease = KvLease("lease_id", "accessor", ROLE)
    secret = wanted("ledger", "api")
    desired = desired_of(secrets=[replace(secret, content=replace(secret.content, lease=lease))])
    settings = VaultSettings(
        address="https://vault", auth=TokenFile("t"), custody=Custody("held", 600.0)
    )
    hcl = pipeline_hcl(desired, settings)
    granted = [line for line in hcl.splitlines() if not line.startswith("#")]
    assert len(granted) == 2
    assert '"auth/token/create/held"' in granted[0]
    assert '"secret/data/apps/db"' in granted[1]
    assert "read" not in granted[1]
    assert f'"{ROLE.mount}/creds/{ROLE.role}"' in custody_hcl(desired, settings)
    assert pipeline_hcl(desired_of("api"), settings) == ""


def test_http_settings_are_checked_before_any_server_request() -> None:
    settings = Settings(
        vault=VaultSettings(address="http://v", auth=TokenFile("")),
        docker=DockerSettings("unix:///d"),
        http=HttpSettings(host="127.0.0.1", port=9180, token_file="/none"),
    )
    findings = list(islice(check(desired_of(), settings, NOW), 2))
    assert [finding.where for finding in findings] == ["configuration", "http"]
    assert "/none" in findings[1].message


def test_each_label_that_cannot_be_served_is_reported() -> None:
    """A service may ask for two secrets of a folder that the token may not list."""
    message = "the bridge's token may not list secret/shop/"
    holds = [
        Hold(secret=name, reason=Reason.PERMISSION_DENIED, message=message, service="web")
        for name in ("shop_db", "shop_key")
    ]
    locations = [finding.where for finding in check_label_requests(desired_of(), holds)]
    assert locations == ["web, label vault-bridge.shop_db", "web, label vault-bridge.shop_key"]
