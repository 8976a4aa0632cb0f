"""The fields that the guard shows must lead the bridge to the decisions of the real socket."""

import json
from dataclasses import replace

from bridge.guard import shown
from bridge.model.swarm.fingerprint import (
    fingerprint,
    release_hash_ignoring_force,
    template_hashes_by_engine,
)
from bridge.model.versions.labels import INSTANCE, LEASE
from tests.support.builders import generation_secret, leased_world


def test_a_lease_that_another_instance_shares_is_hidden_and_still_recognised() -> None:
    """Otherwise the bridge would revoke a credential that the other's services use."""
    ours = generation_secret(1)
    raw = {"Spec": {"Name": "theirs", "Labels": {**ours.labels, INSTANCE: "other"}}}
    labels = shown.visible_secret(raw, "default")["Spec"]["Labels"]
    assert ours.labels[LEASE] not in json.dumps(labels)
    assert shown.visible_secret(raw, "other") == raw
    theirs = replace(ours, id="id-theirs", name="theirs", labels=labels)
    assert leased_world([ours, theirs]).swarm.is_credential_shared(ours.id)


def test_fingerprints_are_those_of_the_hidden_spec() -> None:
    spec = {"Name": "api", "TaskTemplate": {"ContainerSpec": {"Env": ["PASSWORD=hidden"]}}}
    visible = shown.visible_service({"Spec": spec})["Spec"]
    assert "hidden" not in json.dumps(visible)
    assert (fingerprint(visible), template_hashes_by_engine(visible)) == (
        fingerprint(spec),
        template_hashes_by_engine(spec),
    )


def test_a_task_shows_the_fingerprint_of_its_hidden_release() -> None:
    spec = {"ContainerSpec": {"Image": "hidden"}}
    visible = shown.filter_fields({"Spec": spec}, shown.TASK)["Spec"]
    assert "hidden" not in json.dumps(visible)
    assert (
        release_hash_ignoring_force(visible)
        == release_hash_ignoring_force(spec)
        != release_hash_ignoring_force({"ContainerSpec": {"Image": "i"}})
    )


def test_a_task_shows_a_restart_apart_from_its_release() -> None:
    spec = {"ContainerSpec": {"Image": "hidden"}, "ForceUpdate": 0}
    visible = shown.filter_fields({"Spec": spec | {"ForceUpdate": 1}}, shown.TASK)["Spec"]
    assert (release_hash_ignoring_force(visible), visible["ForceUpdate"]) == (
        release_hash_ignoring_force(spec),
        1,
    )


def test_task_errors_do_not_quote_what_a_template_has_read() -> None:
    error = "failed to expand templated secret db_v1: template: expansion:1:3: executing hidden"
    assert "hidden" not in json.dumps(shown.filter_fields({"Status": {"Err": error}}, shown.TASK))
