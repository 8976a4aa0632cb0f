"""However a file was saved or wrapped, a changed record in it never verifies."""

import gzip
import json
import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bridge.evidence.append_only import AppendOnlyFile
from bridge.evidence.chain import verify
from bridge.evidence.reader import lines_of, lines_of_instance
from bridge.evidence.report import csv_of
from tests.support.texts import QUICK
from tests.unit.evidence.audit_scenes import RECORDS
from tests.unit.evidence.chains import chained
from tests.unit.evidence.record_files import jsonl, run

WHOLE, HEAD = chained(RECORDS)
CHANGED = [*WHOLE[:-1], {**WHOLE[-1], "version": 9}]


READ = {
    "utf-16": lambda records: jsonl(records).replace("\n", "\r\n").encode("utf-16"),
    "utf-16 without a mark": lambda records: jsonl(records).encode("utf-16-be"),
    "bom": lambda records: jsonl(records).encode("utf-8-sig"),
    "jq .": lambda records: jsonl(records, 2).encode(),
    "jq -s .": lambda records: json.dumps(records, indent=2).encode(),
}
NOT_READ = {
    "array on one line": lambda records: json.dumps(records).encode(),
    "no line breaks": lambda records: jsonl(records).replace("\n", "").encode(),
    "json-file driver": lambda records: jsonl({"log": json.dumps(r)} for r in records).encode(),
    "envelope": lambda records: json.dumps({"records": records}, indent=2).encode(),
    "other json": lambda _: b'{"a": 1}\n',
    "csv": lambda records: csv_of(records).encode(),
    "gzip without its name": lambda records: gzip.compress(jsonl(records).encode(), mtime=0),
    "deeply nested": lambda _: b'{"a":' * 100_000,
}


@pytest.mark.parametrize("form", READ)
def test_forms_that_are_read(form):
    assert "Whole: 13 records." in run("-", stdin=READ[form](WHOLE)).stderr
    done = run("-", stdin=READ[form](CHANGED))
    assert done.exit_code == 3
    assert "record 13 was changed" in done.stderr


@pytest.mark.parametrize("form", NOT_READ)
def test_unknown_format_fails_alone_appended_or_as_a_second_file(form, tmp_path):
    begin, end = jsonl(WHOLE[:5]).encode(), NOT_READ[form](WHOLE[5:])
    (tmp_path / "begin").write_bytes(begin)
    for done in (
        run("--partial", "-", stdin=end),
        run("-", stdin=begin + end),
        run(str(tmp_path / "begin"), "-", stdin=end),
    ):
        assert done.exit_code == 3
        assert "not understood" in done.stderr


@pytest.mark.parametrize("content", [b"", b'{"event": "started"}\n'])
def test_no_record_is_not_whole(content):
    done = run("--json", "-", stdin=content)
    assert (done.exit_code, json.loads(done.stdout)["whole"]) == (3, False)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ('"seq": 13', '"seq": "13"'),
        ('"hash"', '"hush"'),
        ("{", '{"instance": "other", '),
        ("{", '{"version": 9, '),
        ("}", ""),
    ],
)
def test_the_last_record_cannot_be_changed_so_that_it_is_skipped(old, new):
    *first, last = jsonl(WHOLE).splitlines()
    assert verify(lines_of_instance(lines_of("f", [*first, last.replace(old, new)]), "")).faults
    assert run("-", stdin="\n".join([*first, last.replace(old, new)])).exit_code == 3


def test_line_that_cannot_hide_a_record_is_only_noted():
    truncated = verify(lines_of("f", [*jsonl(WHOLE).splitlines(), '{"act": "go']), HEAD)
    log = jsonl({"event": "audit", "record": record} for record in WHOLE).splitlines()
    crashed = verify(lines_of("f", [*log, "Error: Vault is sealed"]))
    for verdict in (truncated, crashed):
        assert (verdict.faults, verdict.notes) == ((), ("f:14: no record, and left out",))


@QUICK
@given(
    st.integers(0, 12),
    st.sampled_from(sorted({"tasks", *(key for record in WHOLE for key in record)})),
    st.sampled_from([[1], {"a": []}, 1.5, True, "\udcff", "0001-01-01T00:00:00+23:00"]),
)
def test_a_field_of_any_type_is_reported_without_a_crash(place, key, value):
    records = [{**r, key: value} if n == place else r for n, r in enumerate(WHOLE)]
    assert run("--report", "-", stdin=jsonl([*WHOLE[:place], *records])).exit_code == 3


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
def test_a_file_that_root_creates_belongs_to_the_owner_of_the_folder(tmp_path):
    os.chown(tmp_path, 65532, 65532)
    AppendOnlyFile(str(tmp_path / "audit.jsonl")).append(b"{}")
    assert (tmp_path / "audit.jsonl").stat().st_uid == 65532
