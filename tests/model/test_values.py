"""The bridge follows values: across paths, into nested JSON and URLs, and back from old copies."""

import json
from dataclasses import replace

import pytest

from bridge.errors import VaultUnreachable
from bridge.model.configuration.desired import Format, Retain
from bridge.model.reasons import Reason
from bridge.model.versions.labels import FIELDS, SHARED
from bridge.report.revocation import revocation_lines
from bridge.servers.label_writes import write_labels
from tests.model.harness.operated import entry
from tests.model.harness.several_fields import Waiting, assert_frees_nothing, revocable
from tests.model.harness.status import Status
from tests.support.rollout_rules import serial_rollout

OLD, NEW = "leaked/p@ssword", "second-password"
URL = "postgres://shop:leaked%2Fp%40ssword@db/shop"
FORMS = {
    "field": [entry("key", "app"), entry("mail", "app")],
    "json": [entry("key", "app", format=Format.JSON)],
    "dotenv": [entry("key", "app", format=Format.DOTENV)],
    "template": [entry("key", "app", format=Format.TEMPLATE, template="{{ key }} {{ mail }}")],
}
WHOLE_PATH = ["json", "dotenv", "template"]


class Site(Waiting):
    """The service ``api``, with a count of the values that the bridge reads."""

    def __init__(self, *secrets, **paths):
        super().__init__(**paths)
        self.reads = []
        read = self.vault.read_version

        def counted(path, version):
            self.reads.append((path.path, version))
            return read(path, version)

        self.vault.read_version = counted
        secrets = tuple(replace(secret, aliases=()) for secret in secrets)
        self.configure(secrets=secrets, rollout=serial_rollout(bake=1.0), retain=Retain(3, 0.0))
        self.settle()

    def settle(self):
        self.cycles_come_to_rest()

    def put(self, **fields):
        self.tick()
        self.vault.put("app", fields)
        self.settle()

    def has(self, value):
        return any(value in text for text in self.values)

    @property
    def advice_of_status(self):
        return "\n".join(revocation_lines(self.plan.conditions))


def two_paths(other=None, **content):
    other = other or {"copy": OLD}
    copy = entry("copy", "other", **(content or {"format": Format.JSON}))
    return Site(entry("key", "app"), copy, app={"key": OLD}, other=other)


def assert_names(site, place):
    result = site.wait()
    assert_frees_nothing(result)
    assert place in result["text"]
    assert place in site.advice_of_status
    assert_lists_nothing(site)


def assert_lists_nothing(site):
    assert not site.condition("key").unused
    assert not site.condition("key").unused_fields


def assert_frees_the_key(site, number=1):
    result = site.wait()
    assert (result["exit_code"], revocable(result)) == (0, {("key", number)})
    assert "could not read" not in result["text"]


# --- nested JSON ----------------------------------------------------------------------------------

NESTED = {
    "json": entry("key", "app", format=Format.JSON),
    "template": entry("key", "app", format=Format.TEMPLATE, template="{{ db.password }}"),
    "tojson": entry("key", "app", format=Format.TEMPLATE, template="{{ db | tojson }}"),
}
DB = {"host": "db", "password": OLD}


@pytest.mark.parametrize("form", NESTED)
def test_a_misspelt_leaf_is_an_added_field(form):
    site = Site(NESTED[form], app={"db": DB})
    site.put(db=DB | {"pasword": NEW})
    assert_frees_nothing(site.wait("db"))
    assert_frees_nothing(site.wait())
    assert "db.pasword was added" in site.wait()["text"]

    site.put(db=DB | {"pasword": NEW}, **{"db.password": NEW})
    assert_frees_nothing(site.wait("db.password"))

    site.put(db=DB | {"pasword": NEW, "password": NEW}, **{"db.password": NEW})
    for asked in ([], ["db"], ["db.password"]):
        assert revocable(site.wait(*asked)) == {("db.password", 3)}


@pytest.mark.parametrize("form", NESTED)
@pytest.mark.parametrize("left", [{"password": NEW}, {"password": NEW, "host": ""}])
def test_a_leaf_that_vanishes_or_is_emptied_holds_only_its_readers(form, left):
    site = Site(NESTED[form], app={"db": DB})
    site.put(db=left)
    assert site.has(NEW) == (form == "template")
    assert ("'db.host'" in site.condition("key").message) == (form != "template")


def test_a_list_may_get_shorter_but_its_items_keep_their_fields():
    site = Site(NESTED["json"], app={"users": [{"password": OLD}]})
    site.put(users=[{"password": NEW}, {"password": OLD}])
    assert_names(site, "users.1.password")
    site.put(users=[{"password": NEW}])
    assert not site.has(OLD)
    site.put(users=[{"pasword": "third-password"}])
    assert site.condition("key").reason == Reason.CONTENT_DAMAGED


@pytest.mark.parametrize(
    ("db", "freed"),
    [
        (DB | {"password": NEW}, {("db.password", 1)}),
        (DB | {"pasword": NEW}, set()),
        ({"a": 1}, set()),
    ],
)
def test_a_record_with_nested_json_as_one_field_still_opens(db, freed):
    site = Site(NESTED["json"], app={"db": DB})
    [version] = site.look().versions
    record = {"dates": {"db": version.identity.created}, "added": ["db"]}
    write_labels(site.swarm, version.id, {FIELDS: json.dumps(record)})
    site.restart()
    site.put(db=db)
    assert revocable(site.wait()) == freed
    assert site.has(OLD) != bool(freed)


# --- one value in several places ------------------------------------------------------------------


@pytest.mark.parametrize(
    ("other", "place"),
    [
        ({"copy": f"{OLD}\n"}, "copy"),
        ({"db": {"password": OLD}}, "db.password"),
        ({"DATABASE_URL": URL}, "DATABASE_URL"),
        ({"DB_HOST": URL}, "DB_HOST"),
        ({"jdbc": f"jdbc:postgresql://db/shop?user=shop&password={OLD}"}, "jdbc"),
        ({"text": json.dumps({"urls": [URL]})}, "text"),
        ({"JAVA_OPTS": f"-Xmx1g -Ddb.password={OLD} -Dx=y"}, "JAVA_OPTS"),
        ({"DB_HOST": f"Server=db;Pwd={OLD};"}, "DB_HOST"),
    ],
)
@pytest.mark.parametrize("restarts", [False, True])
def test_a_value_is_unused_only_once_no_other_path_has_it(other, place, restarts):
    site = two_paths(other)
    if restarts:
        site.restart()
    site.rotate("app", key=NEW)
    assert_names(site, f"{place} of kv/other")

    if restarts:
        site.restart()
    site.vault.put("other", json.loads(json.dumps(other).replace("leaked", "second")))
    site.settle()
    assert_frees_the_key(site)
    assert site.condition("key").unused == (1,)


@pytest.mark.parametrize(
    "text",
    [
        "postgres://postgres:another-one@postgres:5432/postgres",
        "jdbc:postgresql://postgres.internal/postgres?user=postgres&ssl=true",
        "POSTGRES_USER=postgres\nPOSTGRES_DB=postgres",
        "postgresql postgres_data postgres-primary",
    ],
)
def test_a_user_a_host_a_database_and_a_longer_word_keep_no_password_in_use(text):
    paths = {"app": {"key": "postgres"}, "other": {"copy": text}}
    site = Site(entry("key", "app"), entry("copy", "other"), **paths)
    site.rotate("app", key=NEW)
    assert_frees_the_key(site)


@pytest.mark.parametrize(("options", "is_kept"), [(f"-Dpw={NEW}", True), (f"-Dpw={OLD} -X", False)])
def test_options_are_not_freed_while_a_secret_has_the_password_they_lost(options, is_kept):
    paths = {"app": {"key": f"-Dpw={OLD}"}, "other": {"copy": OLD}}
    site = Site(entry("key", "app"), entry("copy", "other"), **paths)
    site.rotate("app", key=options)
    assert ("copy of kv/other" in site.wait()["text"]) == is_kept


def test_the_password_of_a_replaced_url_is_followed_too():
    site = Site(entry("key", "app"), entry("copy", "other"), app={"key": URL}, other={"copy": OLD})
    site.rotate("app", key=URL.replace("leaked", "second"))
    assert_names(site, "copy of kv/other")


@pytest.mark.parametrize(
    ("patch", "place"),
    [({"key": NEW}, "another field (url)"), ({"url": f"{URL}?sslmode=require"}, "the new value")],
)
def test_a_url_of_the_same_path_keeps_its_password_in_use(patch, place):
    site = Site(entry("key", "app", format=Format.DOTENV), app={"key": OLD, "url": URL})
    site.rotate("app", **patch)
    assert_frees_nothing(site.wait())
    assert place in site.wait()["text"]


@pytest.mark.parametrize(
    ("value", "name"), [("shorter", "copy"), (OLD, "dbUser"), (OLD, "PGHOST"), (OLD, "unread")]
)
def test_short_values_users_hosts_and_unread_fields_keep_nothing_in_use(value, name):
    other = {"copy": "another-password"} | {name: value}
    content = {} if name == "unread" else {"format": Format.JSON}
    site = Site(
        entry("key", "app"), entry("copy", "other", **content), app={"key": value}, other=other
    )
    site.rotate("app", key=NEW)
    assert_frees_the_key(site)


def test_only_the_shared_field_of_a_write_is_kept():
    app = {"key": "first-key", "mail": OLD}
    site = Site(*FORMS["json"], entry("copy", "other"), app=app, other={"copy": OLD})
    site.rotate("app", key="second-key", mail=NEW)
    assert_frees_nothing(site.wait())
    assert revocable(site.wait("key")) == {("key", 1)}
    assert [fields for _, fields in site.condition("key").unused_fields] == [("key",)]


def test_wait_goes_on_while_the_other_copy_is_being_replaced():
    site = two_paths()
    site.run("pause copy")
    site.patch("other", copy=NEW)
    site.rotate("app", key=NEW)
    [result] = site.wait()["results"]
    assert (result["result"], "copy of kv/other" in result["message"]) == ("rolling", True)
    site.run("resume copy")
    site.settle()
    assert_frees_the_key(site)


@pytest.mark.parametrize("restarts", [False, True])
def test_an_unused_value_that_another_path_gets_is_in_use_again(restarts):
    site = two_paths({"copy": "another-password"})
    site.rotate("app", key=NEW)
    assert_frees_the_key(site)
    if restarts:
        site.restart()
    site.rotate("other", copy=OLD)
    assert_names(site, "copy of kv/other")


def test_so_is_one_that_another_path_is_about_to_roll_out():
    site = two_paths({"copy": "another-password"})
    site.run("pause copy")
    site.patch("other", copy=OLD)
    site.rotate("app", key=NEW)
    assert_names(site, "copy of kv/other")


def test_the_other_place_outlasts_pruning_destruction_and_a_restart():
    site = two_paths()
    site.configure(retain=Retain(1, 0.0))
    site.rotate("app", key=NEW)
    site.rotate("app", note="a write of another field")
    site.vault.destroy("app", 1)
    site.restart()
    site.rotate("other", note="a write of another field")
    first = replace(site.goal().wanted, version=2)
    first = replace(first, created=site.vault.documents["app"]["versions"]["2"]["created_time"])
    result = site.wait(version=first)
    assert_frees_nothing(result)
    assert "copy of kv/other" in result["text"]


@pytest.mark.parametrize(("path", "code"), [("app", 3), ("other", 0)])
def test_a_destroyed_version_is_named_and_blocks_only_its_own_path(path, code):
    site = two_paths()
    site.restart()
    site.patch("app", key=NEW)
    site.vault.destroy(path, 1)
    site.settle()
    assert site.wait()["exit_code"] == code
    summary = Status(site.desired, site.former, site.plan).rows["key"].summary
    for text in (site.wait()["text"], site.advice_of_status, summary):
        assert f"could not read version 1 of kv/{path}" in text
    assert bool(site.condition("key").unused) == (code == 0)


def test_a_later_write_stands_in_for_a_destroyed_version_in_use():
    site = two_paths()
    site.run("pause copy")
    site.rotate("other", note="a write of another field")
    site.vault.destroy("other", 1)
    site.restart()
    site.rotate("app", key=NEW)
    assert_names(site, "copy of kv/other")


def test_nothing_is_unused_while_vault_keeps_the_comparison_open():
    site = two_paths({"copy": "another-password"})
    site.restart()
    site.patch("app", key=NEW)
    site.cycle()
    site.vault.away = True
    site.seconds_pass(60)
    assert site.has(NEW)
    assert_lists_nothing(site)
    site.vault.away = False
    site.seconds_pass(60)
    assert_frees_the_key(site)


def test_a_path_that_fails_holds_up_no_rollout_but_frees_nothing():
    site = two_paths({"copy": "another-password"})
    read = site.vault.read_version

    def failing(path, version):
        if path.path == "other":
            raise VaultUnreachable("status 500")
        return read(path, version)

    site.vault.read_version = failing
    site.restart()
    site.rotate("app", key=NEW)
    assert_frees_nothing(site.wait())
    assert "could not read version 1 of kv/other" in site.wait()["text"]
    assert "Do not revoke" in site.advice_of_status
    site.vault.read_version = read
    site.seconds_pass(310)
    assert_frees_the_key(site)


def test_a_version_in_use_is_read_once_and_only_for_a_rotation():
    site = two_paths()
    site.rotate("app", key=NEW)
    site.reads.clear()
    site.restart()
    site.settle()
    assert site.reads == []
    for number in range(3):
        site.rotate("app", key=f"password-{number}")
    assert site.reads.count(("other", 1)) == 1


@pytest.mark.parametrize("label", [None, "{damaged"])
def test_a_missing_or_damaged_label_is_written_again(label):
    site = two_paths()
    site.rotate("app", key=NEW)
    newest = site.look().versions_of("default", "key")[0]
    write_labels(site.swarm, newest.id, {SHARED: label} if label else {}, () if label else {SHARED})
    site.restart()
    site.settle()
    assert_names(site, "copy of kv/other")


@pytest.mark.parametrize(("mail", "unused"), [("first-mail", True), (OLD, False)])
def test_a_secret_that_stays_behind_keeps_only_its_own_value_in_use(mail, unused):
    site = Site(*FORMS["field"], app={"key": OLD, "mail": mail})
    site.run("pause mail")
    site.rotate("app", mail="second-mail")
    site.rotate("app", key=NEW)
    assert site.has(mail)
    assert bool(site.condition("key").unused) == unused


# --- a write from an old copy ---------------------------------------------------------------------


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("restarts", [False, True])
def test_an_unused_value_from_an_old_copy_is_held(form, restarts):
    site = Site(*FORMS[form], app={"key": OLD, "mail": "first-mail"})
    site.rotate("app", key=NEW)
    for mail in ("second-mail", "third-mail"):
        if restarts:
            site.restart()
        site.put(key=OLD, mail=mail)
        assert site.condition("key").reason == Reason.CONTENT_DAMAGED
        assert (site.has(NEW), site.has(OLD)) == (True, False)
        assert_frees_nothing(site.wait())
    if form == "field":
        assert site.condition("mail").reason != Reason.CONTENT_DAMAGED

    site.rotate("app", key=NEW)
    assert (site.has(NEW), site.has("third-mail")) == (True, True)


@pytest.mark.parametrize(("form", "restarts"), [("field", True), ("json", False)])
def test_it_is_held_although_vault_has_lost_the_leaked_version(form, restarts):
    site = Site(*FORMS[form], app={"key": OLD, "mail": "first-mail"})
    site.rotate("app", key=NEW)
    site.vault.destroy("app", 1)
    site.settle()
    if restarts:
        site.restart()
    site.put(key=OLD, mail="second-mail")
    assert not site.has(OLD)
    site.run("approve key")
    site.settle()
    assert site.has(OLD)


@pytest.mark.parametrize(
    ("writes", "is_held"),
    [
        ("k2 m1 a, k1 m1 a", False),
        ("k2 m2 a, k1 m1 a", False),
        ("k2 m1 a, k2 m2 a, k1 m2 a", False),
        ("k2 m1 a, k3 m1 a, k1 m1 a", False),
        ("k2 m2 a, k2 m2 b, k1 m1 b", False),
        ("k2 m1 b, k3 m1 a", False),
        ("k2 m1 a, k2 m2 a, k1 m1 a", True),
        ("k2 m2 a, k3 m2 a, k1 m1 a", True),
        ("k2 m1 a, k1 m1 b", True),
    ],
)
def test_only_the_reverse_of_one_write_and_a_user_name_may_return(writes, is_held):
    def fields(write):
        key, mail, user = write.split()
        return {"db": {"key": key, "user": f"user-name-{user}"}, "mail": f"mail-token-{mail}"}

    site = Site(*FORMS["json"], app=fields("k1 m1 a"))
    for write in writes.split(","):
        site.put(**fields(write))
    assert (site.condition("key").reason == Reason.CONTENT_DAMAGED) == is_held


def test_a_setting_and_a_value_in_use_may_return():
    site = Site(*FORMS["dotenv"], app={"key": OLD, "level": "info"})
    site.rotate("app", level="debug")
    site.rotate("app", level="info", key=NEW)
    assert site.has(NEW)
    site.run("rollback key")
    site.settle()
    site.put(key=OLD, level="warn")
    assert (site.has(OLD), site.has("warn")) == (True, True)


@pytest.mark.parametrize("form", WHOLE_PATH)
@pytest.mark.parametrize("case", ["plain", "destroyed", "two writes", "replaced, then old copy"])
def test_a_patch_of_another_field_brings_no_rolled_back_value_back(form, case):
    site = Site(*FORMS[form], app={"key": "first-key", "mail": "first-mail"})
    site.rotate("app", key=OLD)
    if case == "two writes":
        site.rotate("app", mail="second-mail")
    site.run("rollback key --to 1")
    site.settle()
    if case == "replaced, then old copy":
        site.rotate("app", key="first-key")
    if case == "destroyed":
        site.vault.destroy("app", 2)
        site.settle()
    for mail in ("third-mail", "fourth-mail"):
        site.put(key=OLD, mail=mail)
        assert not site.has(OLD)

    site.rotate("app", key=NEW)
    assert (site.has(NEW), site.has("fourth-mail")) == (True, True)
