"""What `evidence` cannot verify is neither whole nor a fault."""

import base64
import json
import lzma

import pytest
from click.testing import CliRunner
from cryptography.hazmat.primitives.asymmetric import ed25519

from bridge.cli import cli
from bridge.evidence.chain import EvidenceLine, chain_head_after, next_record, verify
from tests.unit.evidence.audit_scenes import RECORDS
from tests.unit.evidence.chains import chained
from tests.unit.evidence.record_files import jsonl

CHAIN, HEAD = chained([{**record, "instance": "default"} for record in RECORDS])


def _run(*arguments, config="none.yaml"):
    return CliRunner().invoke(cli, ["-c", str(config), "evidence", *map(str, arguments)])


@pytest.mark.parametrize("flags", [(), ("--json",), ("--csv",), ("--report",)])
@pytest.mark.parametrize("configured", [True, False])
def test_an_end_that_was_not_compared_is_exit_4_in_each_output(tmp_path, flags, configured):
    log, config = tmp_path / "audit.jsonl", tmp_path / "bridge.yaml"
    log.write_text(jsonl(CHAIN[:5]))
    if configured:
        config.write_text(
            "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
            f"docker: {{host: 'unix://{tmp_path}/none'}}\n"
        )
    result = _run(log, *flags, config=config)
    assert result.exit_code == 4
    assert "not compared with the swarm" in result.output
    for claim in ("Whole", '"whole": true', "Evidence: whole", "Yes:"):
        assert claim not in result.output
    assert _run("--offline", log, *flags, config=config).exit_code == 0


def _signed(key, version):
    signature = base64.b64encode(key.sign(HEAD.hash.encode())).decode()
    body = {"act": "signed", "instance": "default", "key": "transit/old"}
    return next_record(body | {"signature": f"vault:v{version}:{signature}"}, HEAD)


@pytest.mark.parametrize(
    ("version", "code", "words"),
    [(1, 4, "min_decryption_version"), (2, 3, "not valid"), (3, 4, "export the key again")],
)
def test_a_key_version_that_the_export_lacks_is_unverifiable(tmp_path, version, code, words):
    signer, exported = (ed25519.Ed25519PrivateKey.generate() for _ in range(2))
    log, key = tmp_path / "audit.jsonl", tmp_path / "audit.pub"
    log.write_text(jsonl([*CHAIN, _signed(signer, version)]))
    public = base64.b64encode(exported.public_key().public_bytes_raw()).decode()
    key.write_text(json.dumps({"data": {"keys": {"2": {"public_key": public}}}}))
    result = _run("--offline", "--public-key", key, log)
    assert result.exit_code == code
    assert words in result.stderr
    assert ("not valid" in result.stderr) == (code == 3)


@pytest.mark.parametrize(("key", "is_fault"), [("transit/old", True), ("transit/new", False)])
def test_a_signature_of_a_former_key_is_unverifiable(key, is_fault):
    signed = _signed(ed25519.Ed25519PrivateKey.generate(), 1)
    lines = [EvidenceLine("f", record) for record in (*CHAIN, signed)]
    verdict = verify(lines, chain_head_after(signed, HEAD), check=lambda *_: "no", key=key)
    assert (bool(verdict.faults), bool(verdict.unverified)) == (is_fault, not is_fault)


def test_other_compressions_are_read_or_named(tmp_path):
    log = tmp_path / "audit.jsonl.1.xz"
    log.write_bytes(lzma.compress(jsonl(CHAIN).encode()))
    assert _run("--offline", log).exit_code == 0
    other = log.rename(log.with_suffix(".zst"))
    assert "decompress it first" in str(_run("--offline", other).exception)
