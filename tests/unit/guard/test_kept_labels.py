"""The guard lets a bridge keep the labels that others put on an alias, and invent none."""

import json
from dataclasses import replace

import pytest

from bridge.guard import shown
from bridge.guard.refusals import GuardRefusal, OutdatedObject
from bridge.guard.requests import validated_bridge_labels_in
from bridge.guard.rules import (
    GuardRules,
    changed_saved_alias_labels,
    check_saved_alias_labels,
    labels_inherited_from_former_alias,
)
from bridge.model.stored.alias import alias_labels, write_foreign_labels
from bridge.model.stored.copies import LabelCopy, removed_versions, write_label_copy
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.versions.labels import ACCESSOR, COPY, FOREIGN_LABELS, INSTANCE, LEASE
from tests.support.builders import desired_of, generation_secret, leased_world, secret_of, wanted

TEAMS = {"io.portainer.accesscontrol.teams": "shop"}
EVERYBODY = {"io.portainer.accesscontrol.public": "true"}
OWN = alias_labels("default", "db", "", "id-db_v1")
ALIAS = DockerSecret("id-db", "db", 0.0, OWN | TEAMS)
KEEPER = secret_of(1, labels={FOREIGN_LABELS + "db": write_foreign_labels(TEAMS)})


def _shown(labels, instance):
    return shown.visible_secret({"Spec": {"Name": "db", "Labels": labels}}, instance)["Spec"][
        "Labels"
    ]


def test_labels_of_others_are_shown_only_on_the_instances_own_aliases():
    assert _shown(ALIAS.labels, "default") == ALIAS.labels
    for labels, instance in (
        (ALIAS.labels, "other"),
        (KEEPER.labels, "other"),
        ({**secret_of(1).labels, **TEAMS}, "default"),
    ):
        assert "shop" not in json.dumps(_shown(labels, instance))


@pytest.mark.parametrize("labels", [{}, secret_of(1).labels], ids=["hand-made", "own"])
def test_only_the_configured_name_becomes_an_alias_and_so_shows_its_labels(labels):
    rules = GuardRules(desired_of(secrets=[replace(wanted("db"), aliases=(("", "db"),))]), 10)
    rules.check_labels(DockerSecret("id", "db", 0.0, labels | TEAMS), labels | OWN)
    with pytest.raises(GuardRefusal, match="db_v1 is no alias"):
        rules.check_labels(DockerSecret("id", "db_v1", 0.0, labels | TEAMS), labels | OWN)


def test_an_alias_that_is_no_longer_configured_still_takes_labels():
    rules = GuardRules(desired_of(), 10)
    assert rules.check_labels(ALIAS, alias_labels("default", "db", "", "id-db_v2")) is None


def test_a_lease_in_another_instances_copy_is_hidden_and_still_recognised():
    ours = generation_secret(1)
    copy = LabelCopy("id-theirs", "theirs", 1.0, {**ours.labels, INSTANCE: "other"})
    labels = _shown({**OWN, INSTANCE: "other", COPY + copy.id: write_label_copy(copy)}, "default")
    assert ours.labels[LEASE] not in json.dumps(labels)
    assert f'"{ours.labels[ACCESSOR]}\\"' not in json.dumps(labels)
    theirs = removed_versions([replace(ALIAS, labels=labels)], (), {})
    assert leased_world([ours, *theirs]).swarm.is_credential_shared(ours.id)


def test_only_what_the_alias_has_can_be_saved():
    check_saved_alias_labels(changed_saved_alias_labels({}, KEEPER.labels), [ALIAS])
    assert not changed_saved_alias_labels(KEEPER.labels, KEEPER.labels)
    for saved, siblings in (
        ({"db": write_foreign_labels(EVERYBODY)}, [ALIAS]),
        ({"another": write_foreign_labels(TEAMS)}, [ALIAS]),
        ({"db": write_foreign_labels(TEAMS)}, [replace(ALIAS, labels=TEAMS)]),
    ):
        with pytest.raises(OutdatedObject):
            check_saved_alias_labels(saved, siblings)
    with pytest.raises(GuardRefusal):
        GuardRules(desired_of("api"), 10).check_secret_creation(KEEPER, [])


@pytest.mark.parametrize(
    ("name", "labels"),
    [("db", OWN | EVERYBODY), ("db", OWN | TEAMS | EVERYBODY), ("key", OWN | TEAMS), ("db", TEAMS)],
)
def test_only_an_alias_of_the_same_name_inherits_exactly_what_was_saved(name, labels):
    assert labels_inherited_from_former_alias("db", ALIAS.labels, [KEEPER]) == TEAMS
    with pytest.raises(GuardRefusal):
        validated_bridge_labels_in(
            {"Labels": labels}, others=labels_inherited_from_former_alias(name, labels, [KEEPER])
        )
