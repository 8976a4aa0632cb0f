"""Which objects of a swarm are linked, so that a change of one may affect the others."""

from dataclasses import replace
from unittest.mock import Mock

from bridge.decide.context import Context
from bridge.decide.reuse.inputs import keys_of_changed_inputs, must_decide_all_secrets
from bridge.model.configuration.desired import LeaseRules
from bridge.model.cycle.memory import Memory
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.links import LinkIndex, changed_keys, secret_key
from bridge.model.swarm.view import SwarmView
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    secret_of,
    service_of,
    wanted,
    world_of,
)

OTHER = KvPath("", "secret", "other")


def view_of(secrets=(), services=()):
    return SwarmView(as_of=NOW, secrets=tuple(secrets), services=tuple(services), tasks=())


def links_of(view, *configured):
    links = LinkIndex()
    links.index_swarm(view)
    links.index_configuration(configured)
    return links


def test_secrets_of_one_path_are_linked_even_if_they_have_left_the_configuration():
    versions = [secret_of(1), secret_of(1, name="copy"), secret_of(1, name="key", path=OTHER)]
    assert links_of(view_of(versions)).group_of([secret_key("db")]).secrets == {"db", "copy"}


def test_a_hand_made_secret_links_its_services_only_if_a_configured_secret_could_own_it():
    services = [service_of("api", "db_v3"), service_of("web", "db_v3")]
    [secret_id] = services[0].secret_ids
    view = view_of([DockerSecret(secret_id, "db_v3", NOW)], services)
    assert links_of(view).group_of([services[0].id]).services == {"api"}
    assert links_of(view, wanted("db")).group_of([services[0].id]).services == {"api", "web"}


def test_a_service_that_drops_a_version_still_leads_to_it():
    links = links_of(view_of([secret_of(1)], [service_of("api", "db_v1")]))
    changed = links.index_swarm(view_of([secret_of(1)], [service_of("api")]))
    assert links.group_of(changed).secrets == {"db"}
    assert not links.group_of([service_of("api").id]).secrets


def test_changed_keys_are_those_added_removed_or_replaced_by_an_unequal_value():
    assert changed_keys({"a": [1], "b": [2]}, {"a": [1], "b": [3]}) == ["b"]
    assert changed_keys({"a": [1], "b": [2]}, {"c": [3], "a": [1]}) == ["c", "b"]


def inputs_of(secret, paths):
    return Context(desired_of(secrets=[secret]), world_of(paths), Memory(), NOW)


def test_another_setting_or_an_earlier_time_changes_everything():
    inputs = inputs_of(wanted("db"), {})
    assert not must_decide_all_secrets(inputs, replace(inputs, now=NOW + 1))
    assert must_decide_all_secrets(inputs, replace(inputs, now=NOW - 1))
    limited = replace(inputs.desired, max_services=1)
    assert must_decide_all_secrets(inputs, replace(inputs, desired=limited))


def test_a_write_to_rotate_on_concerns_the_secret():
    secret = replace(wanted("db"), lease=LeaseRules(rotate_on=OTHER))
    before, after = (inputs_of(secret, {OTHER: document(version)}) for version in (1, 2))
    assert secret_key("db") in set(keys_of_changed_inputs(before, after))


def test_the_secrets_of_one_path_are_judged_once_for_all_of_them():
    names = [f"field{number}" for number in range(10)]
    docker_names = [f"{name}_v1" for name in names]
    services = [service_of(service, *docker_names) for service in ("api", "web", "cron")]
    links = links_of(view_of([secret_of(1, name=name) for name in names], services))
    is_at_rest = Mock(return_value=False)
    group = links.group_of([services[0].id], is_at_rest)
    assert (group.secrets, group.services) == (set(names), {"api", "web", "cron"})
    assert is_at_rest.call_count == 1
