"""What a release offered still works, and what it stored still opens.

The files in ``releases`` were written by the releases themselves (``record.py``): never edit them.
"""

import json
from collections import Counter
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from bridge.config import load
from bridge.model.cycle.plan_file import PlanFile
from tests.compatibility.commits import since
from tests.compatibility.stored import RETIRED_STATUS_FIELDS, leaves, values_of, view_of
from tests.compatibility.story import json_keys
from tests.compatibility.surface import surface

RELEASES = Path(__file__).parent / "releases"

WITHDRAWN = (
    "command policy --engine",
    "policy.engine",
    *(f"vault:secrets.{name}" for name in RETIRED_STATUS_FIELDS),
)
"""How the recorded lines begin for which the changelog has an upgrade step."""


def released(name):
    lines = {line for file in RELEASES.glob(f"*/{name}") for line in file.read_text().splitlines()}
    assert lines
    return {line for line in lines if not line.startswith(WITHDRAWN)}


def test_nothing_that_was_offered_is_gone():
    assert sorted(released("surface.txt") - surface()) == []


def test_every_json_key_is_still_printed_or_written_to_vault(lab, leased_database, api):
    leased = leased_database(services=(), default_ttl="10m")
    keys = json_keys(lab, leased.database, api, partial(lab.cli, code=None))
    assert sorted(released("json-keys.txt") - keys) == []


@pytest.mark.parametrize("release", since("bc1d07f"))
def test_labels_and_state_config_open_whole(release):
    view = view_of(RELEASES / release)
    assert view.unread == ()
    now = values_of(view)
    then = json.loads((RELEASES / release / "values.json").read_text())
    assert then.keys() == now.keys()
    for name in then:
        assert not Counter(then[name]) - Counter(now[name]), name
    failed, good = view.versions_of("shop-bridge", "shop-pw")
    assert [(m.identity.version, bool(m.good)) for m in (failed, good)] == [(2, False), (1, True)]
    assert "failure" in now["shop-pw_v2"]
    assert "a freeze" in now["pauses"]
    assert "retry" in now["wishes"]


@pytest.mark.parametrize("release", since("bbce4c0"))
def test_labels_of_layout_2_keep_their_meaning(release):
    view = view_of(RELEASES / release)
    second, first = view.versions_of("shop-bridge", "shop-login")
    assert {file: stored.name for file, stored in second.files.items()} == {
        "user": "shop-login_user_v2",
        "password": "shop-login_password_v2",
    }
    assert second.unchanged == {first.files["user"].id}
    skipped = {view.service_by_id[id_].name: r.skipped for id_, r in second.records.items()}
    assert skipped == {"shop-web": True, "shop-admin": False}

    (certificate,) = view.versions_of("shop-bridge", "shop-tls")
    assert certificate.identity.source.key == "pki"
    assert certificate.files.keys() == {"cert", "key"}
    assert certificate.leased.is_tracked

    (credential,) = view.versions_of("shop-bridge", "shop-token")
    assert credential.identity.source.key == "leased"
    assert credential.lease_role == credential.identity.source


@pytest.mark.parametrize(
    ("release", "recorded"),
    [
        ("70793cf3", ["password"]),
        ("fa833ea9", ["password"]),
        *((release, ["user", "password"]) for release in since("c83e6de5")),
    ],
)
def test_aliases_of_layout_3_keep_their_meaning(release, recorded):
    view = view_of(RELEASES / release)
    second, first = view.versions_of("shop-bridge", "shop-named")
    aliases = view.aliases_of("shop-bridge", "shop-named")
    assert {(alias.name, alias.file, alias.version_id) for alias in aliases} == {
        ("shop-named_user", "user", second.id),
        ("shop-named_password", "password", second.id),
    }
    # Tasks that have the alias from before the switch count as using the first version.
    assert list(first.former_aliases.values()) == recorded
    assert second.good
    assert first.unused


@pytest.mark.parametrize("release", since("70793cf3"))
def test_the_position_of_the_requests_in_vault_opens_whole(release):
    """A position that is not understood counts as none, and later requests would be skipped."""
    stored = json.loads((RELEASES / release / "swarm.json").read_text())
    label = json.loads(stored["config"]["Spec"]["Labels"]["vault-bridge.vault-requests"])
    log = view_of(RELEASES / release).vault_requests
    assert [(answer.version, answer.result) for answer in log.answers] == [
        (1, "done"),
        (2, "refused"),
    ]
    assert log.after == log.answers[-1].created
    assert set(leaves(label)) - set(leaves(json.loads(log.write()))) == set()


@pytest.mark.parametrize("release", since("522fd98"))
def test_the_evidence_verifies_with_all_its_records(lab, release):
    file = RELEASES / release / "audit.jsonl"
    lab.settings(instance="shop-bridge")
    shown = lab.json("evidence", "--offline", str(file))
    assert shown["records"] == [json.loads(line) for line in file.read_text().splitlines()]


@pytest.mark.parametrize("release", since("522fd98"))
def test_the_plan_file_opens_whole(release):
    text = (RELEASES / release / "plan.json").read_text()
    assert json.loads(PlanFile.read(text).write()).items() >= json.loads(text).items()


@pytest.mark.parametrize("release", since("522fd98"))
def test_the_configuration_still_loads_and_its_plan_file_is_to_be_made_again(release):
    folder = RELEASES / release
    desired = load(str(folder / "bridge.yaml"), {}).desired
    plan = PlanFile.read((folder / "plan.json").read_text())
    (difference,) = plan.differences(replace(plan, configuration=desired.digest))
    assert difference.endswith("plan again")
