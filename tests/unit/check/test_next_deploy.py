"""`check` and `status NAME` say what the next deploy of a stack restarts, or fails on."""

from dataclasses import replace

import pytest

from bridge.check.service_settings import aliases_by_service, check_aliases, rollout_safety_advice
from bridge.decide.status.details import alias_summaries
from bridge.model.configuration.window import Window
from bridge.model.reporting.findings import Level
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.service import STACK_LABEL
from tests.support.builders import NOW, desired_of, secret_of, service_of, wanted, world_of


def _desired(alias, *services):
    return desired_of(secrets=[replace(wanted("db", *services), aliases=(("", alias),))])


def _swarm(alias, *services, labels=None):
    labels = labels or alias_labels("default", "db", "", "id-db_v2")
    holder = DockerSecret(f"id-{alias}", alias, NOW, labels)
    return world_of({}, [secret_of(2), holder], services).swarm


def test_a_deploy_restarts_the_services_of_stacks_that_have_left_the_alias():
    swarm = _swarm(
        "db",
        service_of("api", "db_v2", stack="shop"),
        service_of("migrate", "db_v2", stack="shop", runs_once=True, desired_tasks=0),
        service_of("idle", "db_v2", stack="shop", desired_tasks=0),
        service_of("deployed", "db", stack="blog"),
        service_of("by_hand", "db_v2"),
    )
    (line,) = alias_summaries("db", swarm, "default")
    assert list(line.restarts) == ["api", "migrate"]
    assert "restarts api, migrate" in str(line)


@pytest.mark.parametrize("has", ["db_v2", "shop_pw"])
def test_an_alias_with_the_prefix_of_a_stack_is_no_sign_of_a_file(has):
    swarm = _swarm("shop_pw", service_of("api", has, stack="shop"))
    texts = [finding.message for finding in check_aliases(_desired("shop_pw", "api"), swarm)]
    texts += map(str, alias_summaries("db", swarm, "default"))
    assert texts
    assert [text for text in texts if "`file:`" in text] == []


def test_a_secret_that_a_stack_wrote_needs_the_edit_before_adopt():
    swarm = _swarm(
        "shop_pw", service_of("api", "shop_pw", stack="shop"), labels={STACK_LABEL: "shop"}
    )
    (finding,) = check_aliases(_desired("shop_pw", "api"), swarm)
    assert finding.level == Level.WARNING
    assert finding.message.index("`external: true`") < finding.message.index("vault-bridge adopt")


def test_windows_are_not_offered_as_the_whole_remedy_for_a_database_on_an_alias():
    swarm = _swarm("db", service_of("pg", "db", stack="shop"), service_of("by_hand", "db"))
    desired = _desired("db", "pg", "by_hand")
    assert aliases_by_service(desired, swarm) == {"pg": ("db",)}
    container = {"Mounts": [{"Type": "volume", "Source": "data", "Target": "/data"}]}
    spec = {"Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {"ContainerSpec": container}}
    assert (
        "restarts it once more"
        in next(rollout_safety_advice({"Spec": spec}, None, aliases=["db"]))[1]
    )
    assert "once more" not in next(rollout_safety_advice({"Spec": spec}, None))[1]

    assert not list(check_aliases(desired, swarm))
    rollout = replace(desired.rollout, windows=(Window.read("Mon 00:00-01:00", "UTC"),))
    findings = check_aliases(replace(desired, rollout=rollout), swarm)
    assert [finding.where for finding in findings] == ["pg"]
