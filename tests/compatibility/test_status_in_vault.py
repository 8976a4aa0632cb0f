"""The status that a released bridge keeps in Vault opens, and ``list`` shows it.

That today's bridge still writes every released field is checked in ``test_releases.py``.
"""

import json
from dataclasses import asdict
from pathlib import Path

import pytest

from bridge.cli.wait.follow import wait_exit_code, with_untested_values_held
from bridge.errors import Exit
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.documents import (
    HEARTBEAT,
    INDEX,
    PAGES,
    SECRETS,
    HeartbeatDocument,
    Index,
    RowPage,
    SecretStatus,
    parse_status_document,
)
from bridge.report.vault_status.requests import REQUESTS, RequestsStatus
from bridge.report.vault_status.verdict import InstanceDocuments, WaitGoal, wait_verdicts
from tests.compatibility.commits import since
from tests.compatibility.stored import RETIRED_STATUS_FIELDS, leaves
from tests.compatibility.story import unpacked, vault_environ

RECORDS = {
    file.parent.name: json.loads(file.read_text())
    for file in sorted(Path(__file__).parent.glob("releases/*/vault.json"))
}
ANSWERS = [(release, answer) for release, each in RECORDS.items() for answer in each["answers"]]
WITH_OUTCOMES = since("4893797f")
HOLDING_UNTESTED = since("9c384efc")


def goal_of(answer):
    printed = answer["printed"]
    if answer["created"] is None:  # a role, whose generations Vault does not date
        wanted = Version(printed["version"], "")
        current = None
    else:
        wanted = current = Version(printed["version"], answer["created"])
    return WaitGoal(printed["path"], wanted, current, until_unused=printed["until"] == "unused")


def verdicts_on(answer, documents, heartbeat):
    """Ask the question of a recorded answer again, of the recorded documents."""
    index = parse_status_document(Index, documents[INDEX])
    names = index.paths[answer["printed"]["path"]]
    instance = InstanceDocuments(
        folder="secret/bridge-status/shop-bridge",
        heartbeat=parse_status_document(HeartbeatDocument, heartbeat),
        age=1.0,
        answered=True,
        index=index,
        secrets={
            name: parse_status_document(SecretStatus, documents[SECRETS + name]) for name in names
        },
    )
    return wait_verdicts(goal_of(answer), instance)


def question(case):
    release, answer = case
    printed = answer["printed"]
    return f"{release} {printed['path'].partition('/')[2]} until {printed['until']}"


def kind_of(path):
    if path.startswith(PAGES):
        return RowPage
    return {HEARTBEAT: HeartbeatDocument, INDEX: Index, REQUESTS: RequestsStatus}.get(
        path, SecretStatus
    )


@pytest.mark.parametrize(
    ("release", "path"),
    [(release, path) for release, recorded in RECORDS.items() for path in recorded["documents"]],
)
def test_a_document_parses_whole(release, path):
    data = RECORDS[release]["documents"][path]
    document = parse_status_document(kind_of(path), data)
    assert document is not None
    stored = unpacked(data)
    if isinstance(document, SecretStatus):
        stored = {key: stored[key] for key in stored.keys() - RETIRED_STATUS_FIELDS}
    assert set(leaves(stored)) - set(leaves(asdict(document))) == set()


@pytest.mark.parametrize("case", [c for c in ANSWERS if c[0] in WITH_OUTCOMES], ids=question)
def test_a_status_with_outcomes_gives_the_recorded_answer(case):
    release, answer = case
    documents = RECORDS[release]["documents"]
    verdicts = verdicts_on(answer, documents, documents[HEARTBEAT])
    if release in HOLDING_UNTESTED:
        verdicts = with_untested_values_held(goal_of(answer), verdicts)
    assert wait_exit_code(verdicts) == answer["printed"]["exit_code"]


@pytest.mark.parametrize("case", [c for c in ANSWERS if c[0] not in WITH_OUTCOMES], ids=question)
def test_a_status_without_outcomes_is_no_success(case):
    release, answer = case
    documents = RECORDS[release]["documents"]
    verdicts = verdicts_on(answer, documents, documents[HEARTBEAT])
    assert wait_exit_code(verdicts) == Exit.UNREACHABLE
    assert all("upgrade the bridge" in verdict.to_do for verdict in verdicts.values())


def test_a_stopped_release_confirms_nothing():
    for release, answer in ANSWERS:
        recorded = RECORDS[release]
        verdicts = verdicts_on(answer, recorded["documents"], recorded["stopped_heartbeat"])
        assert [verdict.result for verdict in verdicts.values()] == ["away"]


@pytest.mark.parametrize("release", since("70793cf3"))
def test_list_prints_from_the_pages_what_the_release_printed(lab, release):
    """The secrets' own documents are left out, so that only the pages can supply the rows."""
    recorded = RECORDS[release]
    for path, data in recorded["documents"].items():
        if not path.startswith(SECRETS):
            place = f"{lab.mount}/data/bridge-status/shop-bridge/{path}"
            lab.vault.call("POST", place, {"data": data})
    words = ("list", "--status", f"{lab.mount}/bridge-status", "--json")
    then = recorded["listed"]
    now = json.loads(lab.cli(*words, code=then["exit_code"], **vault_environ(lab)))
    missing = set(leaves(then)) - set(leaves(now))
    assert {path for path, _ in missing} <= {("instances", 0, "reported")}
