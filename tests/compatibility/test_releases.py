"""What a release offered still works, and what it stored still opens.

The files in ``releases`` were written by the releases themselves (``record.py``): never edit them.
"""

import json
from collections import Counter
from pathlib import Path

import pytest

from bridge.config import load
from bridge.model.cycle.plan_file import PlanFile
from tests.compatibility.importable import is_importable
from tests.compatibility.stored import values_of, view_of
from tests.compatibility.story import json_keys
from tests.compatibility.surface import surface

RELEASES = Path(__file__).parent / "releases"


def released(name):
    lines = {line for file in RELEASES.glob(f"*/{name}") for line in file.read_text().splitlines()}
    assert lines
    return lines


def test_nothing_that_was_offered_is_gone():
    assert sorted(released("surface.txt") - surface()) == []


def test_every_released_function_and_class_still_imports():
    """A moved module needs a line in ``bridge/former_paths.py``, a moved name an alias."""
    gone = [line for line in sorted(released("importable.txt")) if not is_importable(line)]
    assert gone == []


def test_every_json_key_is_still_printed(lab, leased_database):
    leased_database(services=(), default_ttl="10m")
    printed = json_keys(lab, lambda *words: lab.cli(*words, code=None))
    assert sorted(released("json-keys.txt") - printed) == []


@pytest.mark.parametrize("release", ["bc1d07f", "522fd98"])
def test_labels_and_state_config_open_whole(release):
    view = view_of(RELEASES / release)
    assert view.unread == ()
    now = values_of(view)
    then = json.loads((RELEASES / release / "values.json").read_text())
    assert then.keys() == now.keys()
    for name in then:
        assert not Counter(then[name]) - Counter(now[name]), name
    failed, good = view.mirrors_of("shop-bridge", "shop-pw")
    assert [(m.identity.version, bool(m.good)) for m in (failed, good)] == [(2, False), (1, True)]
    assert "failure" in now["shop-pw_v2"]
    assert "a freeze" in now["pauses"]
    assert "retry" in now["wishes"]


def test_the_evidence_verifies_with_all_its_records(lab):
    file = RELEASES / "522fd98/audit.jsonl"
    lab.settings(instance="shop-bridge")
    shown = lab.json("evidence", "--offline", str(file))
    assert shown["records"] == [json.loads(line) for line in file.read_text().splitlines()]


def test_the_plan_file_opens_whole():
    text = (RELEASES / "522fd98/plan.json").read_text()
    assert json.loads(PlanFile.read(text).write()).items() >= json.loads(text).items()


def test_a_configuration_keeps_the_digest_that_its_plan_files_name():
    assert (
        load(str(RELEASES / "522fd98/bridge.yaml"), {}).desired.digest
        == "3c98e40f4e7968e7d4d6d66e986aba13"
    )
