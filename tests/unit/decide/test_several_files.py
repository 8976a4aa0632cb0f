"""Several files and skipped services, while the configuration or the swarm change."""

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.preview.forecast import forecast_changes
from bridge.model.configuration.desired import (
    Content,
    FileFields,
    Format,
    Mapping,
    Retain,
)
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Reference
from bridge.model.versions.labels import identity_labels
from bridge.model.versions.source import hand_made_identity
from bridge.operate.requests import Operator
from bridge.sources.kv.source import KvPath
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.files_shop import Shop


def test_a_plan_names_every_file():
    shop = Shop("user", "password")
    shop.vault.write("db", "p", user="u")
    world, now = shop.look_at_all(), shop.clock()
    plan = decide(shop.desired, world, shop.memory, now)
    create, roll = forecast_changes(shop.desired, world, plan, shop.memory, now).changes
    assert create.docker_secret == "db_user_v1"
    assert "with db_password_v1" in create.summary
    assert roll.summary.startswith("add db_user_v1, db_password_v1")


def test_a_file_that_left_the_configuration_leaves_listed_services_only():
    shop = Shop("user", "ca")
    shop.write()
    shop.configure("user", entries=())
    shop.write()
    assert shop.has == {"db_user": "db_user_v1", "db_ca": "db_ca_v1"}
    assert "does not have the file ca" in shop.holds[Reason.CONTENT_CHANGED]
    assert "list api" in shop.to_do(Reason.CONTENT_CHANGED)
    shop.configure("user")
    shop.cycles_come_to_rest()
    assert shop.has == {"db_user": "db_user_v2"}


def test_a_rollback_to_a_version_without_a_file_waits_for_the_former_configuration():
    shop = Shop()
    shop.write()
    shop.configure("user", "password")
    shop.write()
    shop.ask("rollback", None)
    assert shop.has == {"db_user": "db_user_v2", "db_password": "db_password_v2"}
    assert "configure the files of db as they were" in shop.to_do(Reason.NO_WAY_BACK)
    shop.configure()
    shop.cycles_come_to_rest()
    assert shop.has == {"db": "db_v1"}


def test_a_failed_change_to_files_puts_the_one_file_back():
    shop = Shop()
    shop.write()
    shop.swarm.edit(shop.service, lambda spec: spec["UpdateConfig"].update(FailureAction="pause"))
    shop.configure("user", "password")
    shop.write(user="poison")
    assert shop.has == {"db": "db_v1"}


def test_a_file_that_somebody_removed_holds_who_needs_it_until_resync():
    shop = Shop("user", "ca")
    shop.configure("user", "ca", entries=())
    shop.write()
    shop.remove("db_ca_v1")
    shop.configure("user", "ca")
    shop.cycles_come_to_rest()
    assert shop.has == {}
    assert any("does not have the file ca" in hold.message for hold in shop.plan.holds)
    assert "vault-bridge resync db" in shop.to_do(Reason.CONTENT_CHANGED)
    shop.ask("resync")
    assert shop.has.keys() == {"db_user", "db_ca"}
    assert not shop.holds


def test_hand_made_files_are_replaced_under_their_targets():
    shop = Shop("user", "password")
    references = [
        Reference(
            secret_id=shop.swarm.create_secret(name, Concealed(b"old"), {}),
            secret_name=name,
            file_name=target,
        ).write()
        for name, target in (("db_user_v7", "u"), ("db_password", "p"))
    ]
    shop.swarm.remove_service(shop.service)
    shop.service = shop.swarm.deploy("api", 1, "rollback", secrets=references)
    shop.write()
    assert shop.has == {"u": "db_user_v1", "p": "db_password_v1"}


@pytest.mark.parametrize("adopted", [False, True])
@pytest.mark.parametrize(
    "entries",
    [(FileFields(),), (FileFields("site.crt", file="ca"), FileFields("site.key", file="password"))],
)
def test_former_names_are_replaced_also_after_a_deploy(entries, adopted):
    shop = Shop()
    shop.configure("ca", "password", entries=entries)
    former = (("ca", "site.crt"), ("password", "site.key"))
    (secret,) = shop.desired.secrets
    shop.desired = replace(shop.desired, secrets=(replace(secret, file_adopt_names=former),))
    shop.write()
    references = []
    for _file, name in former:
        labels = (
            identity_labels("default", name, hand_made_identity(secret.source, 1.0))
            if adopted
            else {}
        )
        secret_id = shop.swarm.create_secret(name, Concealed(b"old"), labels)
        references.append(Reference(secret_id=secret_id, secret_name=name, file_name=name).write())
    for _deploy in range(2):
        shop.swarm.remove_service(shop.service)
        shop.service = shop.swarm.deploy("api", 1, "rollback", secrets=references)
        shop.cycles_come_to_rest()
        assert shop.has == {"site.crt": "db_ca_v1", "site.key": "db_password_v1"}


def test_the_name_of_any_file_may_be_taken():
    shop = Shop("user", "password")
    shop.swarm.create_secret("db_password_v1", Concealed(b"old"), {})
    shop.write()
    assert Reason.NOT_OWNED not in shop.holds
    assert [name[:-4] for name in sorted(shop.has.values())] == ["db_password_v1_", "db_user_v1_"]
    assert not shop.look().secret_by_lower_name["db_password_v1"].labels
    shop.write()
    assert shop.has == {"db_user": "db_user_v2", "db_password": "db_password_v2"}


@pytest.mark.parametrize(
    ("files", "entry", "words"),
    [
        (("user", "ca"), FileFields("x"), "say with `file` which of user, ca"),
        (("user", "ca"), FileFields(file="xyzzy"), "it has user, ca"),
        ((), FileFields(file="user"), "it has no `files`"),
    ],
)
def test_an_unclear_entry_holds_the_service(files, entry, words):
    shop = Shop()
    shop.configure(*files, entries=(entry,))
    shop.write()
    assert shop.has == {}
    assert words in shop.holds[Reason.FIELD_MISSING]


@pytest.mark.parametrize(("skips", "has"), [(False, "db_v4"), (True, "db_v1")])
def test_an_unchanged_file_is_kept_only_with_skip(skips, has):
    shop = Shop(skips=skips)
    for number in range(4):
        shop.write(user=f"u{number}")
    (condition,) = shop.plan.conditions
    assert (shop.has, condition.running_version, condition.unused) == ({"db": has}, 4, ())
    shop.skips = not skips
    shop.configure()
    shop.cycles_come_to_rest()
    assert shop.has == {"db": has}  # I5


def test_an_added_file_is_not_skipped():
    shop = Shop("user", skips=True)
    shop.write()
    shop.configure("user", "ca")
    shop.write()
    assert shop.has == {"db_user": "db_user_v2", "db_ca": "db_ca_v2"}


def test_a_rollback_of_a_skipped_version_restarts_nothing():
    shop = Shop(skips=True)
    shop.write()
    shop.write(user="u2")
    shop.ask("rollback", 1)
    assert (shop.has, shop.plan.conditions[0].running_version) == ({"db": "db_v1"}, 1)


def test_a_skipped_service_does_not_take_the_place_of_an_approval():
    shop = Shop("user", "ca", skips=True)
    others = [shop.swarm.deploy(name, 1, "rollback") for name in ("a", "b")]
    (secret,) = shop.desired.secrets
    services = [Mapping(name, (FileFields(file="user"),)) for name in ("a", "b")]
    secret = replace(secret, services=(Mapping("api", (FileFields(file="ca"),)), *services))
    shop.desired = replace(shop.desired, secrets=(secret,))
    shop.write()
    before = [shop.swarm.service(other)["Spec"] for other in others]
    shop.desired = replace(shop.desired, max_services=1)
    shop.write(user="u2")
    assert Reason.NEEDS_APPROVAL in shop.holds
    assert [shop.swarm.service(other)["Spec"] for other in others] == before


def test_a_kept_value_is_not_revocable_after_the_versions_between_are_gone():
    shop = Shop(skips=True)
    shop.desired = replace(shop.desired, retain=Retain(1, 0.0))
    for number in range(3):
        shop.write(user=f"u{number}")
    assert (shop.has, shop.former_value) == ({"db": "db_v1"}, "unchanged")


def test_a_changed_file_is_revocable_unless_another_secret_still_has_that_version():
    shop = Shop("user", "password", skips=True)
    other = shop.swarm.deploy("other", 1, "rollback")
    shop.configure("user", "password", entries=(FileFields(file="user"),))
    (secret,) = shop.desired.secrets
    content, services = Content(format=Format.RAW, field="password"), (Mapping("other"),)
    twin = replace(secret, name="twin", content=content, services=services)
    shop.desired = replace(shop.desired, secrets=(secret, twin))
    shop.write()
    shop.desired = replace(shop.desired, secrets=(secret,))
    shop.write(password="p2")
    assert shop.former_value == "in use"
    shop.swarm.remove_service(other)
    shop.seconds_pass(20)
    assert (shop.has, shop.former_value) == ({"db_user": "db_user_v1"}, "unused")


@pytest.mark.parametrize("deployed", ["without it", "hand-made", "the other file"])
def test_a_service_with_a_wrong_file_gets_the_right_one_at_once(deployed):
    shop = Shop("user", "password", skips=True)
    entries = (FileFields("u", file="user"), FileFields("p", file="password"))
    shop.configure("user", "password", entries=entries)
    shop.write()
    old = shop.swarm.create_secret("db_password_v7", Concealed(b"old"), {})

    def deploy(spec):
        user, password = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
        spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = {
            "without it": [user],
            "hand-made": [user, password | {"SecretID": old, "SecretName": "db_password_v7"}],
            "the other file": [user, user | {"File": password["File"]}],
        }[deployed]

    shop.swarm.edit(shop.service, deploy)
    shop.cycles_come_to_rest()
    assert shop.has == {"u": "db_user_v1", "p": "db_password_v1"}


def test_a_rollback_by_hand_and_its_reversal_cover_all_skipped_versions():
    shop = Shop(skips=True)
    for fields in ({}, {"password": "p2"}, {"user": "u2"}, {"user": "u3"}):
        shop.write(**fields)
    shop.swarm.roll_back(shop.service)
    shop.cycles_come_to_rest()
    assert shop.has == {"db": "db_v1"}
    shop.swarm.roll_back(shop.service)
    shop.cycles_come_to_rest()
    assert (shop.has, shop.holds) == ({"db": "db_v2"}, {})
    assert shop.plan.conditions[0].running_version == 4


def test_another_path_with_the_same_value_and_back_comes_to_rest():
    shop = Shop(skips=True)
    shop.write()
    shop.vault.write("other", "p1")
    first = shop.desired
    moved = replace(first.secrets[0], source=KvPath("", "kv", "other"))
    for shop.desired in (replace(first, secrets=(moved,)), first):
        shop.cycles_come_to_rest()
    assert (shop.has, shop.holds) == ({"db": "db_v1"}, {})


# --- use is judged for each file (I16) ------------------------------------------------------------


def two_services(*files):
    """``api`` takes the password, and ``web`` the user name."""
    shop = Shop(*files, skips=True)
    shop.web = shop.swarm.deploy("web", 1, "rollback")
    takes = {"api": "password", "web": "user"}
    services = tuple(Mapping(name, (FileFields("f", file=file),)) for name, file in takes.items())
    secret = replace(shop.desired.secrets[0], services=services)
    shop.desired = replace(shop.desired, secrets=(secret,))
    shop.write()
    return shop


def names(shop):
    return {secret.name for secret in shop.look().secrets}


@pytest.mark.parametrize("gone", [False, True], ids=["scaled to 0", "removed"])
def test_a_skipped_service_proves_no_file_that_it_does_not_have(gone):
    shop = two_services("user", "password")
    if gone:
        shop.swarm.remove_service(shop.service)
    else:
        shop.swarm.edit(shop.service, lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    shop.write(password="p2")
    assert not shop.look().versions_of("default", "db")[0].good
    assert (shop.plan.conditions[0].unused, shop.former_value) == ((), "in use")


@pytest.mark.parametrize("files", [("user", "password"), ("password", "user")])
def test_a_destroyed_password_goes_although_a_service_keeps_the_user_name(files):
    shop = two_services(*files)
    tasks = [task["ID"] for task in shop.swarm.tasks([shop.web])]
    shop.write(password="p2")
    (condition,) = shop.plan.conditions
    assert (condition.unused, shop.former_value) == ((), "unused")
    assert [(name.number, fs) for name, fs in condition.unused_fields] == [(1, ("password",))]
    shop.vault.destroy("db", 1)
    shop.seconds_pass(10)
    assert "db_password_v1" in names(shop)  # I1: the previous spec of api has it
    for password in ("p3", "p4", "p5"):
        shop.write(password=password)
        assert names(shop) & {"db_password_v1", "db_user_v1"} == {"db_user_v1"}
    assert [task["ID"] for task in shop.swarm.tasks([shop.web])] == tasks

    shop.write(user="u2")
    assert "db_user_v1" in names(shop)  # I1 again
    shop.write(user="u3")
    shop.write(user="u4")
    assert "db_user_v1" not in names(shop)


def test_a_kept_file_is_in_use_again_once_the_newest_version_replaces_it():
    shop = two_services("user", "password")
    shop.write(password="p2")
    Operator(shop.swarm, shop.desired, clock=shop.clock).pause("db", "")
    shop.write(user="u2")
    assert shop.plan.conditions[0].unused == ()


@pytest.mark.parametrize(
    ("unseen", "last", "since"),
    [
        ((), "p1", (1, False)),
        ((), "p2", (2, True)),
        (("p2",), "p2", (2, True)),
        (("p2", "p3"), "p3", (3, True)),
        (("p1",), "p1", (1, False)),
        (("p2",), "p1", (3, False)),
    ],
)
def test_a_version_knows_the_rotation_that_brought_its_content(unseen, last, since):
    shop = Shop()
    shop.write()
    for password in unseen:
        shop.vault.write("db", password)
    for _ in range(4):  # it is handed on after that version is pruned
        shop.write(password=last)
        origin = shop.look().versions_of("default", "db")[0].since
        assert (origin.version, origin.rotated) == since


def test_a_file_that_has_not_changed_needs_no_new_proof():
    shop = two_services("user", "password")
    shop.desired = replace(shop.desired, rollout=serial_rollout(bake=1.0))
    shop.swarm.edit(shop.web, lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    shop.write(password="p2")
    assert shop.former_value == "unused"


def test_a_service_without_replicas_keeps_no_version_that_it_had_skipped():
    shop = two_services("user", "password")
    shop.write(ca="c2")
    shop.swarm.edit(shop.web, lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    services = tuple(Mapping(name, (FileFields("f", file="password"),)) for name in ("api", "web"))
    secret = replace(shop.desired.secrets[0], services=services)
    shop.desired = replace(shop.desired, secrets=(secret,))
    for password in ("p2", "p3"):
        shop.write(password=password, user=password)
        assert shop.former_value == "unused"


def test_a_skipped_service_gets_no_further_file_of_a_destroyed_version():
    shop = two_services("user", "password")
    operator = Operator(shop.swarm, shop.desired, clock=shop.clock)
    operator.pause("db", "")
    shop.write(password="p2")
    shop.vault.destroy("db", 2)
    secret = replace(shop.desired.secrets[0], services=(Mapping("web", (FileFields(),)),))
    shop.desired = replace(shop.desired, secrets=(secret,))
    operator.resume("db", "")
    shop.cycles_come_to_rest()
    assert "db_password_v2" not in repr(shop.swarm.services())


def with_a_second_secret(*services):
    shop = Shop()
    mappings = tuple(Mapping(name, (FileFields(),)) for name in services)
    second = replace(shop.desired.secrets[0], name="dsn", services=mappings)
    shop.desired = replace(shop.desired, secrets=(*shop.desired.secrets, second))
    for name in services:
        shop.swarm.deploy(name, 1, "rollback")
    shop.write()
    return shop


def test_a_secret_without_services_retires_what_another_of_its_path_has():
    shop = with_a_second_secret()
    shop.write(password="p2")
    assert [condition.unused for condition in shop.plan.conditions] == [(1,), (1,)]


def test_no_version_is_unused_whose_value_another_secret_has_from_an_earlier_one():
    shop = with_a_second_secret("web")
    Operator(shop.swarm, shop.desired, clock=shop.clock).pause("dsn", "")
    shop.write(ca="c2")
    shop.write(password="p2")
    assert shop.plan.conditions[0].unused == ()
