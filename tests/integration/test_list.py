"""`list` on a real Vault, with the printed policies and made-up swarms."""

import csv
import io
import json
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from bridge.cli.inventory import reader
from bridge.errors import VaultError
from bridge.model.configuration.desired import Content, Format, Tree
from bridge.model.stored.requests import Pause
from bridge.report.policy.rules import reader_policies
from bridge.report.vault_status import pages
from bridge.sources.kv.source import KvPrefix
from tests.integration.status_writer import Scene, writes
from tests.support.builders import PATH_CREATED, desired_of, wanted
from tests.support.proxy import Proxy

RELEASED = Path(__file__).parents[1] / "compatibility/releases/bbce4c0/vault.json"


@pytest.fixture
def scene(vault, tmp_path, monkeypatch):
    monkeypatch.setattr(reader, "_RETRY_PAUSES", (0,))
    with closing(Proxy(vault.address, tmp_path)) as proxy, closing(Scene(vault, proxy)) as scene:
        (policy,) = reader_policies(scene.desired, scene.settings).values()
        vault.policy(f"{scene.policy}-reader", policy)
        scene.reader_token = vault.make_token(f"{scene.policy}-reader", no_default_policy=True)
        scene.cycle()
        yield scene


def run(scene, *flags):
    scene.proxy.exchanges.clear()
    environ = {"VAULT_ADDR": scene.proxy.address, "VAULT_TOKEN": scene.reader_token}
    return CliRunner().invoke(cli, ["list", *flags], env=environ, catch_exceptions=False)


def listed(scene, *flags):
    """Return the exit code, and the state by instance and secret."""
    result = run(scene, "--csv", *flags)
    rows = csv.DictReader(io.StringIO(result.stdout))
    return result.exit_code, {f"{r['instance']}/{r['secret']}": r["state"] for r in rows}


def add_instance(scene, name, secrets):
    scene.desired = replace(desired_of(secrets=secrets), instance=name)
    scene.grant()
    scene.writer = scene.new_writer()


def test_all_instances_are_listed_and_a_stopped_one_looks_well_nowhere(scene):
    add_instance(scene, "paris", scene.desired.secrets)
    scene.cycle()
    assert listed(scene) == (0, {"default/db": "Synced", "paris/db": "Synced"})
    assert not scene.proxy.writes()
    assert run(scene).stdout.splitlines()[2].split()[:4] == ["paris", "db", str(scene.path), "v1"]
    assert listed(scene, "--overdue") == (0, {})

    scene.writer.withdraw_heartbeat("Stopped", "exited")
    assert listed(scene) == (4, {"default/db": "Synced", "paris/db": "Absent"})
    assert listed(scene, "--overdue") == (4, {"paris/": "Absent"})
    assert listed(scene, "--instance", "default") == (0, {"default/db": "Synced"})
    for form in ((), ("--csv",), ("--json",)):
        output = run(scene, "--instance", "paris", *form).stdout
        assert not [word for word in ("Synced", "UpToDate", "in use") if word in output]
    scene.delete("bridge-status/paris/bridge")
    assert listed(scene)[1]["paris/db"] == "Absent"
    scene.delete("bridge-status/paris/index")
    assert listed(scene) == (0, {"default/db": "Synced"})


def test_a_mistyped_name_or_prefix_is_no_success(scene):
    assert listed(scene, "--instance", "pairs") == (4, {"pairs/": "Absent"})
    right, wrong = f"{scene.mount}/bridge-status", f"{scene.mount}/bridge-status/none"
    assert listed(scene, "--status", right)[0] == 0
    assert listed(scene, "--status", right, "--status", wrong)[0] == 4
    for prefix in (wrong, f"{scene.mount}/forbidden"):
        with pytest.raises(VaultError, match=prefix):
            run(scene, "--status", prefix)
    assert run(scene, "--csv", "--json").exit_code == 2


def test_overdue_names_the_secrets_without_max_age(scene):
    assert "no `max_age` is set: db" in run(scene, "--overdue").stderr
    (secret,) = scene.desired.secrets
    scene.desired = replace(scene.desired, secrets=(replace(secret, max_age=1e10),))
    scene.cycle()
    assert not run(scene, "--overdue").stderr


def test_an_overdue_secret_counts_even_behind_a_pause(scene):
    (secret,) = scene.desired.secrets
    scene.server.write(scene.mount, "db", password="two")
    scene.desired = replace(scene.desired, secrets=(replace(secret, max_age=1e10),))
    scene.cycle()
    assert listed(scene, "--overdue") == (0, {})
    scene.desired = replace(scene.desired, secrets=(replace(secret, max_age=-1e10),))
    scene.cycle()
    assert listed(scene, "--overdue") == (3, {"default/db": "Synced"})
    world = scene.world()
    scene.cycle(replace(world, swarm=replace(world.swarm, pauses={"db": Pause(PATH_CREATED)})))
    assert listed(scene, "--overdue") == (3, {"default/db": "Held"})


def test_an_outdated_page_is_not_believed_and_holds_up_no_wait(scene):
    scene.grant(deny="bridge-status/default/list/*")
    scene.server.write(scene.mount, "db", password="two")
    scene.cycle()
    assert listed(scene) == (4, {"default/db": "Unconfirmed"})
    assert scene.code() == 0
    scene.grant()
    scene.cycle(after=15)
    assert listed(scene) == (0, {"default/db": "Synced"})


def test_a_deleted_page_is_done_without_and_comes_back(scene):
    scene.delete("bridge-status/default/list/0")
    assert listed(scene) == (0, {"default/db": "Synced"})
    for _ in range(3):
        scene.cycle(after=60)
    assert scene.read("bridge-status/default/list/0")


def test_the_documents_of_a_release_are_listed_and_a_page_beside_them_is_ignored(scene):
    scene.delete("bridge-status/default/secrets/db")
    documents = json.loads(RELEASED.read_text())["documents"]
    for key, document in documents.items():
        scene.server.write(scene.mount, f"bridge-status/default/{key}", **document)
    result = run(scene, "--json")
    rows = {row["secret"]: row for row in json.loads(result.stdout)["secrets"]}
    assert result.exit_code == 5
    assert {f"secrets/{name}" for name in rows} == documents.keys() - {"bridge", "index"}
    assert (rows["shop-key"]["state"], rows["shop-key"]["overdue"]) == ("Held", None)
    assert rows["shop-db"]["created"] == documents["secrets/shop-db"]["complete"]["created"]
    overdue = listed(scene, "--overdue")[1]
    assert "default/shop-key" in overdue  # the pause may hide it
    assert "default/shop-login" not in overdue


def test_pages_split_and_merge_and_a_change_rewrites_only_one(scene, monkeypatch):
    monkeypatch.setattr(pages, "MAX_PAGE_BYTES", 2400)
    few = scene.desired
    more = (wanted(f"more{number}", path=scene.path) for number in range(6))
    scene.desired = desired_of(secrets=[*few.secrets, *more])
    scene.cycle()
    assert len(listed(scene)[1]) == 7
    assert not [exchange for exchange in scene.proxy.exchanges if "/secrets" in exchange.path]
    assert scene.read("bridge-status/default/bridge")["pages"] > 1
    sent = writes(scene.cycle(scene.world(tasks=[])))
    assert len([name for name in sent if name.isdigit()]) == 1
    scene.desired = few
    scene.cycle()
    assert listed(scene) == (0, {"default/db": "Synced"})
    assert not scene.log.mock_calls


def test_wait_understands_an_index_that_openbao_takes_only_packed(scene):
    tree = Tree(
        folder=KvPrefix("", scene.mount, "apps"),
        name="t_{path}",
        content=Content(format=Format.JSON),
        exclude=tuple(f"path{number}" for number in range(1000)),
    )
    scene.desired = replace(scene.desired, trees=(tree,))
    scene.cycle()
    assert not scene.log.mock_calls
    assert scene.code() == 0


@pytest.mark.acceptance
@pytest.mark.alone
def test_a_thousand_secrets_take_a_few_requests_of_a_size_that_vault_stores(scene):
    names = [f"team_payments_production_secret_{number}" for number in range(1000)]
    secrets = (*scene.desired.secrets, *(wanted(name, "gone", path=scene.path) for name in names))
    scene.desired = desired_of(secrets=secrets)
    scene.cycle()
    assert not scene.log.mock_calls
    assert len(listed(scene)[1]) == 1001
    assert len(scene.proxy.exchanges) <= 20
    paths = [e.path.partition("/data/")[2] for e in scene.proxy.exchanges if "/list/" in e.path]
    assert max(len(json.dumps(scene.read(path))) for path in paths) < 256 * 1024
