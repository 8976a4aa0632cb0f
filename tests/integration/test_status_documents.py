"""The writer of the status and the reader of `wait` on a real Vault, with made-up swarms."""

import json
import time
from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest
import requests

from bridge.model.configuration.desired import Content, Format, Tree
from bridge.model.configuration.settings import (
    Trigger,
)
from bridge.model.cycle.plan import CycleReport
from bridge.model.versions.documents import PathList
from bridge.publish.vault_status import MANY_ACTIONS, VaultStatusSink
from bridge.sources.kv.source import KvPrefix
from tests.integration.status_writer import DOCUMENT, scene, writes
from tests.support.builders import NOW, PATH_CREATED, desired_of, plan_of, wanted, world_of
from tests.support.processes import eventually
from tests.support.proxy import Cut, Phase, pass_through

__all__ = ["scene"]  # fixtures


def test_at_rest_and_after_a_restart_only_the_heartbeat_is_written(scene):
    assert scene.cycle(after=50) == []
    for _ in range(3):
        sent = scene.cycle(after=60)
        assert (writes(sent), len(sent)) == (["bridge"], 2)
    scene.writer = scene.new_writer()
    world = scene.world()
    assert (
        writes(scene.cycle(replace(world, vault=replace(world.vault, paths={})))) == ["bridge"] * 2
    )
    assert scene.code() == 4  # it has not read the path yet
    assert writes(scene.cycle()) == ["bridge"]
    assert scene.code() == 0


@pytest.mark.parametrize("successor", [False, True])
def test_a_refused_document_is_not_vouched_for_and_is_caught_up(scene, successor):
    scene.grant(deny=DOCUMENT)
    for _ in range(3):
        scene.cycle(scene.world(tasks=[]), after=60)
    assert scene.read()["state"] == "Synced"
    assert scene.code() == 4
    assert [call.args for call in scene.log.mock_calls] == [("status_write_failed",)]
    scene.grant()
    scene.cycle(scene.world(tasks=[]), after=15, writer=successor and scene.new_writer())
    assert scene.read()["state"] != "Synced"
    assert scene.code() == 3


def test_many_refused_documents_cost_one_retry_and_hold_up_no_other(scene):
    more = [wanted(f"more{n}", path=scene.path) for n in range(10)]
    scene.desired = desired_of(secrets=[*more, *scene.desired.secrets])
    scene.grant(deny="bridge-status/default/secrets/more*")
    scene.cycle()
    sent = scene.cycle(scene.world(tasks=[]), after=15)
    assert sum(name.startswith("more") for _, name in sent) == 1
    assert scene.read()["state"] != "Synced"


def test_a_write_whose_answer_is_lost_is_looked_up(scene):
    def lose(exchange, phase):
        if exchange.writes and phase == Phase.AFTER:
            raise Cut

    scene.proxy.hook = lose
    scene.cycle(scene.world(tasks=[]))
    assert scene.read()["state"] != "Synced"
    scene.proxy.hook = pass_through
    scene.cycle(after=15)
    assert scene.code() == 0


def test_a_clean_stop_replaces_the_error_of_the_last_cycle(scene):
    scene.writer.withdraw_heartbeat("Failing", "is the engine running?")
    scene.writer.withdraw_heartbeat("Failing", "no cycle has finished")
    assert scene.read("bridge-status/default/bridge")["message"] == "is the engine running?"
    scene.writer.withdraw_heartbeat("Stopped", "exited")
    assert scene.read("bridge-status/default/bridge")["state"] == "Stopped"


def test_a_former_leader_does_not_stop_the_heartbeat_of_its_successor(scene):
    successor = scene.new_writer()
    scene.cycle(writer=successor)
    scene.writer.withdraw_heartbeat("Stopped", "late")
    assert scene.code() == 0
    scene.cycle(scene.world(tasks=[]), writer=successor)
    successor.withdraw_heartbeat("Stopped", "exited")
    assert scene.code() == 4
    scene.cycle()  # its cache of the documents is outdated
    assert scene.code() == 0


def test_two_swarms_with_one_instance_name_confirm_nothing(scene):
    other = scene.new_writer()
    scene.cycle(writer=other)
    for writer in (scene.writer, other) * 3:
        scene.cycle(writer=writer, after=60)
        scene.cycle(writer=writer)  # it has read its documents again
        assert scene.code() == 4
    scene.cycle(writer=other, after=180)
    assert scene.code() == 0


def test_version_1_of_a_recreated_path_is_another_version(scene):
    first = scene.waiting()
    scene.delete("db")
    scene.server.write(scene.mount, "db", password="two")
    assert (first(), scene.code()) == (3, 4)
    scene.cycle()
    assert (first(), scene.code()) == (3, 0)
    scene.delete("db", "data")
    assert scene.code() == 3


@pytest.mark.parametrize("part", ["data", "metadata"])
def test_deleted_documents_confirm_nothing_and_come_back(scene, part):
    scene.server.put(f"{scene.mount}/config", cas_required=True)
    for key in ("secrets/db", "index", "bridge"):
        scene.delete(f"bridge-status/default/{key}", part)
        assert scene.code() == 4
        scene.cycle(after=60)
        scene.cycle(after=60)
        assert scene.code() == 0


def test_the_next_leader_removes_the_document_of_a_secret_that_is_gone(scene):
    scene.desired = replace(scene.desired, secrets=())
    scene.writer = scene.new_writer()
    scene.cycle(world_of({}))
    scene.cycle(world_of({}))
    with pytest.raises(requests.HTTPError, match="404"):
        scene.read()


def test_an_erased_annotation_comes_back_and_the_policy_grants_no_other_metadata(scene):
    path = f"{scene.mount}/metadata/db"
    scene.server.put(path, custom_metadata={"owner": "shop"})
    scene.cycle()
    metadata = scene.metadata()
    assert metadata["custom_metadata"] == {"owner": "shop", "vault-bridge.default": "v1 is in use"}
    assert metadata["current_version"] == 1
    with pytest.raises(Exception, match="403"):
        scene.vault.session.patch(path, {"max_versions": 1})


def test_other_instances_count_until_they_are_retired(scene):
    assert scene.code("default", "paris") == 4
    tree = Tree(
        folder=KvPrefix("", scene.mount, ""),
        name="t_{path}",
        content=Content(format=Format.JSON),
        mirror_all=True,
    )
    scene.desired = replace(scene.desired, instance="paris", secrets=(), trees=(tree,))
    scene.grant()
    assert "db" in scene.vault.kv.list_paths(tree.folder).paths  # despite `allowed_parameters`
    scene.cycle(world_of({tree.folder: PathList(())}), writer=scene.new_writer())
    assert (scene.code(), scene.code("default")) == (4, 0)  # its tree has yet to list the path
    scene.delete("bridge-status/paris/bridge")
    assert scene.code() == 4
    scene.delete("bridge-status/paris/index")
    assert scene.code() == 0


def test_an_instance_that_the_reader_may_not_read_is_not_skipped(scene):
    scene.server.write(scene.mount, "bridge-status/paris/bridge", state="Running")
    rules = {"*": ["read", "list"], "data/bridge-status/paris/*": ["deny"]}
    paths = {f"{scene.mount}/{path}": {"capabilities": may} for path, may in rules.items()}
    scene.server.policy(scene.policy, json.dumps({"path": paths}))
    scene.user.close()
    scene.user = scene.vault
    assert scene.code("default") == 0  # even if the token may not look itself up
    paths["auth/token/lookup-self"] = {"capabilities": ["read"]}
    scene.server.policy(scene.policy, json.dumps({"path": paths}))
    assert (scene.code(), scene.code("default")) == (4, 0)


def test_after_a_trigger_only_a_later_heartbeat_counts_and_no_secret_is_taken_for_one(scene):
    scene.settings = replace(scene.settings, trigger=Trigger(scene.mount, "wake"))
    scene.cycle()
    code = scene.waiting()
    assert code() == 4
    assert scene.read("wake") == {"paths": [f"{scene.mount}/db"]}
    world = scene.world()
    scene.cycle(replace(world, vault=replace(world.vault, triggered=PATH_CREATED)))
    assert code() == 4  # it answers an earlier write
    triggered_at = scene.server.get(f"{scene.mount}/metadata/wake")["updated_time"]
    scene.cycle(replace(world, vault=replace(world.vault, triggered=triggered_at)))
    assert code() == 0
    scene.settings = replace(scene.settings, trigger=Trigger(scene.mount, "db"))
    scene.cycle()
    scene.code()
    assert scene.read("db") == {"password": "one"}


def test_the_clock_of_the_reader_does_not_matter(scene, monkeypatch):
    monkeypatch.setattr(time, "time", lambda: 4e9)
    assert scene.code() == 0


def test_a_document_that_the_folder_lacks_is_not_read_before_it_is_created(scene):
    scene.desired = desired_of(secrets=[wanted("new", path=scene.path), *scene.desired.secrets])
    sent = scene.cycle(writer=scene.new_writer())
    assert [method for method, name in sent if name == "new"] == ["POST"]
    assert ("GET", "db") in sent
    assert not scene.log.mock_calls


def test_a_sync_writes_no_status_until_its_first_cycle_with_few_actions(scene):
    scene.writer.withdraw_heartbeat("Stopped", "exited")
    world, failing = scene.world(), scene.world(tasks=[])
    quiet = CycleReport(at=NOW, took=0, world=world, plan=plan_of(scene.desired, world))
    busy = replace(quiet, outcomes=(Mock(),) * (MANY_ACTIONS + 1))
    for reports in ([busy], [busy, quiet]):
        scene.proxy.exchanges.clear()
        with closing(VaultStatusSink(lambda: scene.vault, scene.log, starts_late=True)) as sink:
            sink.configure(scene.configuration())
            for report in reports:
                sink.publish(report)
            if quiet in reports:
                eventually(lambda: scene.code() == 0)
                sink.publish(replace(busy, world=failing, plan=plan_of(scene.desired, failing)))
                eventually(lambda: scene.code() == 3)
        assert bool(scene.proxy.writes()) == (quiet in reports)


def test_the_heartbeat_lives_only_while_cycles_succeed(scene):
    scene.writer.withdraw_heartbeat("Stopped", "exited")
    world = scene.world()
    good = CycleReport(at=NOW, took=0, world=world, plan=plan_of(scene.desired, world))
    failed = CycleReport(at=NOW, took=0, error="no answer from the engine")
    with closing(VaultStatusSink(lambda: scene.vault, scene.log)) as sink:
        sink.configure(scene.configuration())
        for report in (good, failed, good, replace(good, took=31), good):
            sink.publish(report)
            expected = 0 if report is good else 4
            eventually(lambda expected=expected: scene.code() == expected)
    eventually(lambda: scene.read("bridge-status/default/bridge")["state"] == "Stopped")
