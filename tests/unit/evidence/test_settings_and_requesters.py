"""The surroundings of evidence: configuration, policy, requesters, and the hold it causes."""

import json
import os
from pathlib import Path

import pytest

from bridge.config import Configuration, load
from bridge.errors import ConfigError
from bridge.model.configuration.settings import AuditSettings, TransitKey
from bridge.model.reasons import Reason, State
from bridge.model.stored.audit_head import AuditHead
from bridge.model.stored.requests import Approval, OperatorRequest, Pause, RequestCommand
from bridge.runtime.processes import this_account
from bridge.sources.kv.metadata import parse_kv_metadata
from tests.support.builders import (
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.support.policies import policy_hcl

GOOD = {"vault-bridge.good": "2026-11-01T00:00:00Z"}


def _load(folder: Path, audit: str) -> Configuration:
    file = folder / "bridge.yaml"
    vault = "{address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}"
    file.write_text(f"vault: {vault}\naudit: {audit}\n")
    return load(str(file), {})


def test_audit_configuration_is_parsed(tmp_path: Path) -> None:
    configuration = _load(
        tmp_path, "{file: a.jsonl, on_failure: hold, transit: {key: k, interval: 10m}}"
    )
    key = TransitKey(mount="transit", key="k", every=100, interval=600.0)
    assert configuration.settings.audit == AuditSettings(str(tmp_path / "a.jsonl"), True, key)
    assert _load(tmp_path, "{on_failure: warn}").settings.audit == AuditSettings()
    with pytest.raises(ConfigError, match="on_failure"):
        _load(tmp_path, "{on_failure: stop}")


def test_policy_grants_signing_and_verification(tmp_path: Path) -> None:
    configuration = _load(tmp_path, "{transit: {mount: signing, key: k}}")
    hcl = policy_hcl(configuration.desired, configuration.settings.vault)
    assert 'path "signing/sign/k"' in hcl
    assert 'path "signing/verify/k"' in hcl
    plain = _load(tmp_path, "{file: a}")
    assert "sign" not in policy_hcl(plain.desired, plain.settings.vault)


def test_version_author_is_read_from_vault_metadata() -> None:
    times = {"created_time": "2026-11-01T00:00:00Z", "deletion_time": "", "destroyed": False}
    by = {"actor": "ci", "client_id": "c", "odd": 3}
    raw = {
        "created_time": "2026-11-01T00:00:00Z",
        "current_version": 3,
        "custom_metadata": {"created_by": "pipeline-7"},
        "versions": {"1": times, "2": {**times, "created_by": by}, "3": times},
    }
    versions = parse_kv_metadata(raw).versions
    assert versions[1].created_by == ()
    assert versions[2].created_by == (("actor", "ci"), ("client_id", "c"))
    assert versions[3].created_by == (("declared", "pipeline-7"),)  # of the current version alone
    assert parse_kv_metadata({**raw, "custom_metadata": None}).versions[3].created_by == ()
    both = parse_kv_metadata({**raw, "current_version": 2}).versions[2].created_by
    assert both == (("actor", "ci"), ("client_id", "c"), ("declared", "pipeline-7"))


def test_stored_request_keeps_its_requester() -> None:
    request = OperatorRequest(do=RequestCommand.RETRY, at="t", why="w", by="alice@desk")
    assert OperatorRequest.read(request.write()) == request
    pause = Pause("t", "w", "alice@desk")
    assert Pause.read(pause.write()) == pause
    approval = Approval(version=2, created="c", at="t", why="w", by="alice@desk")
    assert Approval.read(approval.write()) == approval
    former = json.dumps({"version": 2, "created": "c", "at": "t", "why": "w"})  # of an older bridge
    assert Approval.read(former) == Approval(version=2, created="c", at="t", why="w")


def test_the_account_is_the_one_before_sudo(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BRIDGE_HOST", "desk")
    monkeypatch.setenv("SUDO_USER", "alice")
    assert this_account() == "alice@desk"
    monkeypatch.delenv("SUDO_USER")
    assert this_account().endswith("@desk")
    monkeypatch.setattr(os, "getuid", lambda: 4_000_000)
    assert this_account() == "uid 4000000@desk"


@pytest.mark.parametrize(("holds", "held"), [(True, True), (False, False)])
def test_all_is_held_while_evidence_that_holds_cannot_be_written(
    *, holds: bool, held: bool
) -> None:
    head = AuditHead(seq=3, error="no space", holds=holds)
    services = [service_of("api", "db_v1")]
    world = world_of(document(1), [secret_of(1, labels=GOOD)], services, audit=head)
    plan = plan_of(desired_of("api"), world)
    (condition,) = plan.conditions
    assert (condition.state == State.HELD) == held
    assert any(hold.reason == Reason.AUDIT_UNWRITABLE for hold in plan.holds) == held
