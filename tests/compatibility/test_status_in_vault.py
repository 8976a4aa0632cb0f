"""Today's ``wait`` understands the status that a released bridge keeps in Vault.

Readers and bridges are upgraded separately. That today's bridge still writes every released field
is checked with the JSON keys, in ``test_releases.py``.
"""

import json
from dataclasses import asdict
from pathlib import Path

import pytest

from bridge.cli.wait.follow import exit_code
from bridge.report.vault_status.documents import (
    HEARTBEAT,
    INDEX,
    SECRETS,
    Heartbeat,
    Index,
    SecretStatus,
    Version,
    parse,
)
from bridge.report.vault_status.verdict import Goal, Instance, judge

RECORDED = json.loads((Path(__file__).parent / "releases/bbce4c0/vault.json").read_text())
DOCUMENTS = RECORDED["documents"]


def leaves(value, path=()):
    """Yield each plain value with the keys and positions that lead to it."""
    if isinstance(value, dict):
        for key, part in value.items():
            yield from leaves(part, (*path, key))
    elif isinstance(value, list | tuple):
        yield path, f"{len(value)} items"
        for position, part in enumerate(value):
            yield from leaves(part, (*path, position))
    else:
        yield path, value


def verdicts_on(answer, heartbeat):
    """Ask the question of a recorded answer again, of the recorded documents."""
    printed = answer["printed"]
    if answer["created"] is None:  # a role, whose generations Vault does not date
        wanted = Version(printed["version"], "")
        current = None
    else:
        wanted = current = Version(printed["version"], answer["created"])
    index = parse(Index, DOCUMENTS[INDEX])
    names = index.paths[printed["path"]]
    instance = Instance(
        folder="secret/bridge-status/shop-bridge",
        heartbeat=parse(Heartbeat, heartbeat),
        age=1.0,
        answered=True,
        index=index,
        secrets={name: parse(SecretStatus, DOCUMENTS[SECRETS + name]) for name in names},
    )
    goal = Goal(printed["path"], wanted, current, until_unused=printed["until"] == "unused")
    return judge(goal, instance)


def question(answer):
    printed = answer["printed"]
    return f"{printed['path'].partition('/')[2]} until {printed['until']}"


@pytest.mark.parametrize("path", DOCUMENTS)
def test_a_document_parses_whole(path):
    kind = {HEARTBEAT: Heartbeat, INDEX: Index}.get(path, SecretStatus)
    document = parse(kind, DOCUMENTS[path])
    assert document is not None
    assert set(leaves(DOCUMENTS[path])) - set(leaves(asdict(document))) == set()


@pytest.mark.parametrize("answer", RECORDED["answers"], ids=question)
def test_the_verdict_is_that_of_the_release(answer):
    verdicts = verdicts_on(answer, DOCUMENTS[HEARTBEAT])
    results = {name: verdict.result for name, verdict in verdicts.items()}
    printed = answer["printed"]
    assert results == {each["secret"]: each["result"] for each in printed["results"]}
    assert exit_code(verdicts) == printed["exit_code"]


def test_a_stopped_release_confirms_nothing():
    for answer in RECORDED["answers"]:
        verdicts = verdicts_on(answer, RECORDED["stopped_heartbeat"])
        assert [verdict.result for verdict in verdicts.values()] == ["away"]
