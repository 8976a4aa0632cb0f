"""A spec has one hash on every engine, and matches the hashes that earlier releases have stored."""

import hashlib
import json
from copy import deepcopy
from itertools import product

import pytest

from bridge.guard.shown import TASK, filter_fields, visible_service
from bridge.model.swarm.fingerprint import release_hash_ignoring_force
from bridge.observe.swarm.read import _parse_service

ENGINES = (20, 25, 29)


def printed_by(engine, container=(), **template):
    """Return a stack's service as an engine prints it."""
    privileges = {"CredentialSpec": None, "SELinuxContext": None}
    resources = {"Limits": {"MemoryBytes": 2**28}}
    if engine >= 25:
        privileges["NoNewPrivileges"] = False
    if engine == 29:
        resources["MemorySwappiness"] = None
    template = {
        "ContainerSpec": {"Image": "api:1", "Privileges": privileges, **dict(container)},
        "Resources": resources,
        "ForceUpdate": 0,
        **template,
    }
    return {"ID": "s", "Version": {"Index": 1}, "Spec": {"Name": "api", "TaskTemplate": template}}


def stored_by_earlier_release(raw, *, with_force=False):
    template = deepcopy(raw["Spec"]["TaskTemplate"])
    if not with_force:
        del template["ForceUpdate"]
    return hashlib.sha256(json.dumps(template, sort_keys=True).encode()).hexdigest()[:32]


def hashes_of(raw):
    service = _parse_service(raw)
    return service.template, service.template_hash, service.forced_template_hash


@pytest.mark.parametrize("shown", [deepcopy, visible_service])
def test_a_service_has_the_same_hashes_on_every_engine(shown):
    assert {hashes_of(shown(printed_by(e))) for e in ENGINES} == {hashes_of(printed_by(20))}


def test_a_task_has_the_same_release_on_every_engine():
    specs = [printed_by(engine)["Spec"]["TaskTemplate"] for engine in ENGINES]
    specs += [filter_fields({"Spec": spec}, TASK)["Spec"] for spec in specs]
    assert len(set(map(release_hash_ignoring_force, specs))) == 1


@pytest.mark.parametrize("shown", [deepcopy, visible_service])
@pytest.mark.parametrize(("before", "after"), list(product(ENGINES, repeat=2)))
def test_a_stored_hash_matches_on_any_other_engine(before, after, shown):
    service = _parse_service(shown(printed_by(after)))
    released = _parse_service(shown(printed_by(after, {"Image": "api:2"})))
    for stored in (
        _parse_service(printed_by(before)).template_hash,
        stored_by_earlier_release(printed_by(before)),
        stored_by_earlier_release(printed_by(before), with_force=True),
    ):
        assert service.matches_template_hash(stored)
        assert not released.matches_template_hash(stored)


def test_unset_fields_of_a_later_engine_are_no_change():
    later = printed_by(25, {"Flag": False}, Option=None)
    assert hashes_of(later) == hashes_of(printed_by(25))
    assert _parse_service(later).matches_template_hash(stored_by_earlier_release(printed_by(25)))


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ({}, {"container": {"Init": False}}),
        ({}, {"container": {"StopGracePeriod": 0}}),
        ({}, {"container": {"Labels": {"canary": ""}}}),
        ({"RestartPolicy": {}}, {"RestartPolicy": {"Delay": 0}}),
        ({"Resources": {"MemorySwappiness": None}}, {"Resources": {"MemorySwappiness": 0}}),
        (
            {"container": {"Privileges": {"NoNewPrivileges": False}}},
            {"container": {"Privileges": {"NoNewPrivileges": True}}},
        ),
    ],
)
def test_a_value_that_differs_from_the_default_is_a_change(one, other):
    first, second = (_parse_service(printed_by(29, **fields)) for fields in (one, other))
    assert not first.matches_template_hash(second.template_hash)
    assert not second.matches_template_hash(first.template_hash)
    assert first.template != second.template
