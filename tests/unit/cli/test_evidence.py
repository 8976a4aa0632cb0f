"""`vault-bridge evidence` for an auditor who has nothing but the file."""

import gzip
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from bridge.cli import cli
from bridge.cli.evidence_steps import NoEvidence, _signature_notes
from bridge.errors import VaultUnreachable
from bridge.evidence.chain import ChainVerdict
from bridge.model.stored.audit_head import AUDIT
from tests.unit.evidence.audit_scenes import DAY, RECORDS, START, record
from tests.unit.evidence.chains import chained


def _run(*arguments: str, text: str = "") -> Result:
    return CliRunner().invoke(cli, ["-c", "none.yaml", "evidence", *arguments], input=text)


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """Return a file of evidence."""
    records, _ = chained(RECORDS)
    path = tmp_path / "audit.jsonl"
    path.write_text("".join(json.dumps(record) + "\n" for record in records))
    return path


def test_intact_file_verifies(file: Path) -> None:
    result = _run("--offline", str(file))
    assert result.exit_code == 0
    assert f"Whole: {len(RECORDS)} records." in result.stderr
    assert "not compared with the swarm" in result.stderr
    assert result.stdout.count("\n") > len(RECORDS)


@pytest.mark.parametrize("mode", [0o000, 0o100, 0o400])
def test_a_folder_that_may_not_be_read_is_named(tmp_path: Path, mode: int) -> None:
    folder = tmp_path / "audit"
    folder.mkdir()
    (folder / "audit.jsonl").touch()
    vault = {"address": "http://127.0.0.1:1", "auth": {"method": "token", "token_file": "token"}}
    config = tmp_path / "bridge.yaml"
    config.write_text(json.dumps({"vault": vault, "audit": {"file": f"{folder}/audit.jsonl"}}))
    command = [sys.executable, "-m", "bridge", "-c", str(config), "evidence", "--offline"]
    if os.geteuid() == 0:
        command = ["setpriv", "--bounding-set=-all", "--inh-caps=-all", *command]
    folder.chmod(mode)
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    folder.chmod(0o700)
    assert result.returncode == 2, result.stderr
    assert str(folder) in result.stderr
    assert "as root" in result.stderr


def test_a_compressed_file_that_is_damaged_is_named(file: Path) -> None:
    """Each kind of damage raises another exception; click takes a truncation's for Ctrl-D."""
    whole = gzip.compress(file.read_bytes())
    packed = file.with_name("audit.jsonl.1.gz")
    for content in (whole[:-20], whole[:40] + b"\xff" * 20 + whole[60:], b"not packed"):
        packed.write_bytes(content)
        error = _run(str(packed)).exception
        assert isinstance(error, NoEvidence)
        assert f"{packed} cannot be read (its compressed data is damaged" in str(error)


@pytest.mark.parametrize(
    ("signed", "words"),
    [
        (0, "no record has a signature that is valid by Vault"),
        (2, "records up to 2 are signed, verified by Vault; those after it are not signed yet"),
        (3, "records up to 3 are signed, verified by Vault"),
    ],
)
def test_note_says_how_many_records_are_signed(signed: int, words: str) -> None:
    records = tuple({"seq": number} for number in (1, 2, 3))
    verdict = ChainVerdict(records=records, faults=(), signed=signed)
    (note,) = _signature_notes(verdict, "Vault")
    assert note.removeprefix("the ") == words
    assert _signature_notes(verdict, "") == []


def test_report_lists_only_the_requested_secrets(file: Path, tmp_path: Path) -> None:
    config = tmp_path / "bridge.yaml"
    config.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
        "secrets:\n"
        "  db: {kv: {mount: secret, path: db, field: p}}\n"
        "  key: {kv: {mount: secret, path: key, field: p}}\n"
    )
    report = ("--offline", "-c", str(config), "--report", str(file))
    assert "- key. Policy: no `max_age`." in _run(*report).stdout
    assert "- key." not in _run("--secret", "db", *report).stdout
    assert "- key." not in _run("--service", "api", *report).stdout


def test_secrets_of_a_tree_have_the_limit_of_the_tree(tmp_path: Path) -> None:
    config = tmp_path / "bridge.yaml"
    config.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
        "max_age: 30d\n"
        "trees:\n"
        "  - {name: 'x_{path}', kv: {mount: secret, prefix: x/}, field: p, max_age: 7d}\n"
        "  - {name: '{path}', kv: {mount: secret, prefix: shop/}, field: p}\n"
    )
    by = {"kind": "vault", "version": 1, "source": "secret/shop/x/y"}
    records, _ = chained([record("mirrored", 1, 0, secret="x_y", asked_by=by, instance="default")])
    file = tmp_path / "audit.jsonl"
    file.write_text(json.dumps(records[0]) + "\n")
    page = _run("--offline", "-c", str(config), "--report", str(file)).stdout
    assert "Policy: `max_age` 30d." in page


_ALL_FILES = {
    "entry": "secrets: {app: {kv: {mount: secret, path: shop/app}, files: all}}",
    "tree": "trees: [{name: '{path}', kv: {mount: secret, prefix: shop/}, files: all}]",
}


def _evidence_of_fields(folder, form, *more):
    """Return the options for a log in which `app` got its fields ten days after its first write."""
    config, file = folder / "bridge.yaml", folder / "audit.jsonl"
    config.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
        f"max_age: 30d\n{_ALL_FILES[form]}\n"
    )
    by = {"kind": "vault", "version": 1, "source": "secret/shop/app"}
    records, _ = chained(
        [
            record(act, 1, day, secret=name, asked_by=by, instance="default", service="api")
            | {"rotation": f"{name}@1-aaaa"}
            for name, day in (*more, ("app_KEY", 10), ("app_USER", 10))
            for act in ("mirrored", "rolling", "converged", "good")
        ]
    )
    file.write_text("".join(json.dumps(each) + "\n" for each in records))
    return "--offline", "-c", str(config), str(file), "--until", "2026-12-31"


@pytest.mark.parametrize("form", _ALL_FILES)
def test_the_fields_of_a_path_have_its_limit_and_answer_to_its_name(tmp_path, form):
    options = _evidence_of_fields(tmp_path, form)
    page = _run(*options, "--report").stdout.replace("\\_", "_")
    assert "- Secrets: 2." in page
    assert "- Older than `max_age` in the period: app_KEY." in page
    assert "Policy: not known" not in page
    selected = json.loads(_run(*options, "--json", "--secret", "app").stdout)["records"]
    assert {each["secret"] for each in selected} == {"app_KEY", "app_USER"}


def test_records_of_a_whole_path_do_not_go_on_ageing_beside_those_of_its_fields(tmp_path):
    options = _evidence_of_fields(tmp_path, "entry", ("app", 0))
    page = _run(*options, "--report").stdout.replace("\\_", "_")
    assert "- Older than `max_age` in the period: app_KEY." in page
    assert "with an unknown age: app, app_USER." in page


def test_piped_output_is_not_truncated(file: Path) -> None:
    lines = _run(str(file)).stdout.splitlines()
    times = [json.loads(line)["at"] for line in file.read_text().splitlines()]
    assert [at in line for at, line in zip(times, lines[1:], strict=True)] == [True] * len(RECORDS)


def test_changed_record_is_reported_with_its_line_and_exit_code_3(file: Path) -> None:
    file.write_text(file.read_text().replace("2026-11-11", "2026-11-12", 1))
    result = _run(str(file))
    assert result.exit_code == 3
    assert f"Not whole: {file}:5: record 5 was changed" in result.stderr


def test_filters_select_records_while_the_whole_chain_is_verified(file: Path) -> None:
    since = ("--since", "2026-12-01")
    assert _run(*since, "--csv", str(file)).stdout.count("\n") == 1 + 5
    document = json.loads(
        _run("--offline", "--json", "--until", "2026-11-02T00:00:00Z", str(file)).stdout
    )
    assert (document["whole"], len(document["records"])) == (True, 4)
    assert "# Rotations of secrets" in _run("--report", str(file)).stdout


@pytest.mark.parametrize(
    "since", ["2026-12-01T00:00", "2026-12-01 01:00+01:00", "2026-12-01T00:00:00Z", "1d"]
)
def test_since_accepts_times_and_durations(
    file: Path, since: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("time.time", lambda: START + 31 * DAY)
    assert _run("--since", since, "--csv", str(file)).stdout.count("\n") == 1 + 5


def test_invalid_time_is_refused_with_examples(file: Path) -> None:
    result = _run("--since", "yesterday", str(file))
    assert "7d for seven days ago" in f"{result.stderr}{result.exception}"
    assert result.exit_code


@pytest.mark.parametrize(("option", "name"), [("--secret", "dbb"), ("--service", "apii")])
def test_unknown_name_is_refused_with_a_suggestion(file: Path, option: str, name: str) -> None:
    result = _run(option, name, str(file))
    assert isinstance(result.exception, NoEvidence)
    assert f"did you mean {name[:-1]}?" in str(result.exception)


def test_missing_audit_file_is_explained(tmp_path: Path) -> None:
    config = tmp_path / "bridge.yaml"
    config.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
        f"audit: {{file: {tmp_path}/audit.jsonl}}\n"
    )
    result = _run("--offline", "-c", str(config))
    assert isinstance(result.exception, NoEvidence)
    assert "the bridge makes it with its first act" in str(result.exception)


def test_log_is_read_from_stdin(file: Path) -> None:
    lines = file.read_text().splitlines()
    log = "".join(f'{{"event": "audit", "record": {line}}}\n' for line in lines)
    assert _run("--offline", "-", text=log).exit_code == 0


def test_each_instance_has_a_chain_of_its_own(file: Path, tmp_path: Path) -> None:
    records, _ = chained([{**record, "instance": "other"} for record in RECORDS])
    other = tmp_path / "other.jsonl"
    other.write_text("".join(json.dumps(record) + "\n" for record in records))
    result = _run(str(file), str(other))
    assert isinstance(result.exception, NoEvidence)
    assert "several instances" in str(result.exception)
    config = tmp_path / "bridge.yaml"
    config.write_text(
        "instance: other\n"
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
    )
    both = ("--offline", "-c", str(config), str(file), str(other))
    assert f"Whole: {len(RECORDS)} records." in _run(*both).stderr


@pytest.mark.parametrize("arguments", [["/none/audit.jsonl"], ["--public-key", "/none/key", "-"]])
def test_missing_file_is_reported(arguments: list[str]) -> None:
    result = _run(*arguments)
    assert isinstance(result.exception, NoEvidence)
    assert "cannot be read (No such file or directory)" in str(result.exception)


def test_invalid_time_is_refused(file: Path) -> None:
    assert "a date or a time is needed" in _run("--since", "soon", str(file)).output


def test_sealed_vault_gives_a_hint_on_offline_verification(
    file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Sealed:
        def __init__(self, _: object) -> None:
            self.transit = self

        def is_valid(self, *_: object) -> bool:
            raise VaultUnreachable("Vault is sealed")

        def close(self) -> None:
            """Nothing is open."""

    monkeypatch.setattr("bridge.cli.evidence_steps.Vault.for_command", Sealed)
    config = tmp_path / "bridge.yaml"
    config.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
        "docker: {host: 'unix:///none'}\n"
        "audit: {transit: {key: k}}\n"
    )
    signed = {"act": "signed", "key": "transit/k", "signature": "s", "instance": "default"}
    records, _ = chained([{**record("good", 1, 0), "instance": "default"}, signed])
    file.write_text("".join(json.dumps(entry) + "\n" for entry in records))
    result = _run("-c", str(config), str(file))
    assert isinstance(result.exception, VaultUnreachable)
    assert "Vault is sealed: `--offline` verifies the chain" in str(result.exception)


def test_record_written_during_verification_is_not_reported_missing(
    file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A bridge writes a record to the file before it moves the head in the swarm."""
    records, head = chained([{**record("good", 1, 0), "instance": "default"}] * 2)

    class Growing:
        def __init__(self, _: object) -> None:
            file.write_text("".join(json.dumps(each) + "\n" for each in records))

        def config(self, _: str) -> object:
            return {"Spec": {"Labels": {AUDIT: head.write()}}}

        def close(self) -> None:
            """Nothing is open."""

    monkeypatch.setattr("bridge.cli.evidence_steps.Swarm", Growing)
    config = tmp_path / "bridge.yaml"
    config.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
    )
    file.write_text(json.dumps(records[0]) + "\n")
    result = _run("-c", str(config), str(file))
    assert "Whole: 2 records." in result.stderr
    assert "which has record 2" in result.stderr


def test_a_log_without_signatures_does_not_pass_a_public_key(file):
    """Whoever rewrites the chain can leave the signatures out."""
    key = file.with_name("audit.pub")
    key.write_text("A" * 43 + "=")
    result = _run("--offline", "--public-key", str(key), str(file))
    assert result.exit_code == 3
    assert "Whole:" not in result.stderr


@pytest.mark.parametrize("flags", [(), ("--json",), ("--csv",), ("--report",)])
def test_record_of_an_earlier_release_is_verified_and_shown_masked(
    tmp_path: Path, flags: tuple[str, ...]
) -> None:
    error = 'failed to expand templated secret i5: template: expansion:1: bad number "1Hunter2"'
    records, _ = chained([{**entry, "message": error} for entry in RECORDS])
    file = tmp_path / "audit.jsonl"
    file.write_text("".join(json.dumps(entry) + "\n" for entry in records))
    result = _run("--offline", str(file), *flags)
    assert result.exit_code == 0
    assert "Hunter2" not in result.output
    assert "record 1 is shown masked" in result.output
