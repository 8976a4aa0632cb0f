"""Age belongs to the content: some versions restart it, and others are marked as unchanged."""

from dataclasses import replace

import pytest

from bridge.errors import VaultUnreachable
from bridge.model.configuration.desired import Content, Format, TrailingNewline
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import ContentDates
from bridge.model.text.times import parse_seconds
from bridge.model.versions.labels import ADOPTED, CONTENT, SAME_BYTES
from bridge.report.next_step import next_step
from tests.support.builders import (
    NOW,
    created,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.unit.decide.files_shop import Shop
from tests.unit.decide.rollout.rollout_scenes import GOOD

DAY = 86400.0
MAX_AGE = 90 * DAY


class AgingShop(Shop):
    """A shop in which each version is written 100 days after the one before."""

    def __init__(self, *files, skips=False, max_age=MAX_AGE):
        super().__init__(*files, skips=skips)
        self.change(max_age=max_age)

    def change(self, **fields):
        self.desired = replace(self.desired, secrets=(replace(self.desired.secrets[0], **fields),))

    def write_unseen(self, **fields):
        self.clock.now += 100 * DAY
        self.fields |= fields
        more = dict(self.fields)
        self.vault.write("db", more.pop("password"), **more)

    def write(self, **fields):
        self.write_unseen(**fields)
        self.cycles_come_to_rest()

    def written(self, version):
        return parse_seconds(self.vault.documents["db"]["versions"][str(version)]["created_time"])

    @property
    def condition(self):
        """The condition that a bridge without memory reports."""
        return plan_of(self.desired, self.look_at_all(), now=self.clock.now).conditions[0]

    @property
    def versions(self):
        return self.look().versions_of("default", "db")

    def assert_age(self, *, as_old_as, unchanged):
        condition, newest = self.condition, self.versions[0]
        assert condition.running_version == self.vault.current("db")
        assert condition.created == self.written(as_old_as)
        assert parse_seconds(newest.content_dates.created) == self.written(as_old_as)
        assert newest.content_dates.unchanged == unchanged
        if self.desired.secrets[0].max_age:
            assert condition.overdue_at == self.written(as_old_as) + MAX_AGE


@pytest.mark.parametrize("skips", [False, True])
@pytest.mark.parametrize("max_age", [None, MAX_AGE])
def test_patches_keep_the_age_after_the_first_version_is_pruned(skips, max_age):
    shop = AgingShop(skips=skips, max_age=max_age)
    shop.write()
    for owner in "abcde":
        shop.write(owner=owner)
        shop.assert_age(as_old_as=1, unchanged=True)
    assert 2 not in [version.identity.version for version in shop.versions]
    assert all(version.content_dates.unchanged for version in shop.versions[:2])
    shop.write(password="p2")
    shop.assert_age(as_old_as=7, unchanged=False)


def test_a_patch_does_not_clear_overdue():
    shop = AgingShop()
    shop.write()
    shop.write(owner="me")
    assert shop.condition.reason == Reason.OVERDUE
    assert shop.condition.message.startswith("the content of v2 in use dates from ")


@pytest.mark.parametrize("max_age", [None, MAX_AGE])
def test_alternating_between_two_values_is_no_rotation(max_age):
    shop = AgingShop(max_age=max_age)
    shop.write(password="one")
    shop.write(password="two")
    shop.write(password="one")
    shop.assert_age(as_old_as=1, unchanged=True)
    shop.write(password="two")
    shop.assert_age(as_old_as=2, unchanged=True)


@pytest.mark.parametrize(("max_age", "as_old_as"), [(MAX_AGE, 1), (None, 6)])
def test_pruned_value_is_read_from_vault_only_with_max_age(max_age, as_old_as):
    shop = AgingShop(max_age=max_age)
    for number in (1, 2, 3, 4, 5, 1):
        shop.write(password=f"p{number}")
    shop.assert_age(as_old_as=as_old_as, unchanged=as_old_as == 1)


def test_a_new_value_that_was_patched_before_it_was_mirrored_is_a_rotation():
    shop = AgingShop()
    shop.write()
    shop.write_unseen(password="p2")
    shop.write(owner="me")
    shop.assert_age(as_old_as=2, unchanged=False)


def test_the_first_mirrored_version_is_as_old_as_its_value_in_vault():
    shop = AgingShop()
    shop.write_unseen()
    shop.write(owner="me")
    shop.assert_age(as_old_as=1, unchanged=False)


def test_an_unreadable_earlier_version_holds_up_no_rotation(monkeypatch):
    shop = AgingShop()
    read_version = shop.vault.read_version

    def read_only_the_second(path, version):
        if version == 1:
            raise VaultUnreachable("no answer")
        return read_version(path, version)

    monkeypatch.setattr(shop.vault, "read_version", read_only_the_second)
    shop.write_unseen()
    shop.write(password="p2")
    shop.assert_age(as_old_as=2, unchanged=False)


@pytest.mark.parametrize("skips", [False, True])
def test_a_new_password_is_a_rotation_and_a_new_user_name_is_not(skips):
    shop = AgingShop("user", "password", skips=skips)
    shop.write()
    shop.write(user="u2")
    shop.assert_age(as_old_as=1, unchanged=True)
    shop.write(password="p2")
    shop.assert_age(as_old_as=3, unchanged=False)


def test_the_oldest_file_counts_until_the_configuration_exempts_it():
    shop = AgingShop("password", "token")
    shop.write(token="t1")
    shop.write(password="p2")
    shop.assert_age(as_old_as=1, unchanged=False)
    assert shop.condition.message.startswith("the file token of v2 ")
    shop.change(rotates=(("token", False),))
    shop.cycles_come_to_rest()
    shop.assert_age(as_old_as=2, unchanged=False)


def test_each_field_of_json_has_its_own_age():
    shop = AgingShop()
    shop.change(content=Content(format=Format.JSON))
    shop.write()
    shop.write(owner="me")
    shop.assert_age(as_old_as=1, unchanged=True)
    shop.write(password="p2")
    shop.assert_age(as_old_as=2, unchanged=False)
    assert shop.condition.message.startswith("the field owner of v3 ")


WITH_NEWLINE = Content(format=Format.RAW, field="password", trailing_newline=TrailingNewline.ADD)


@pytest.mark.parametrize(
    ("content", "as_old_as"),
    [(WITH_NEWLINE, 1), (Content(format=Format.RAW, field="token"), 2)],
)
def test_resync_keeps_the_age_of_the_same_field(content, as_old_as):
    shop = AgingShop(max_age=None)
    shop.write()
    shop.write(token="t1")
    shop.change(content=content)
    shop.ask("resync")
    assert shop.versions[0].remade == 1
    shop.assert_age(as_old_as=as_old_as, unchanged=as_old_as == 1)


def test_a_patch_in_another_format_keeps_the_age():
    shop = AgingShop()
    shop.write()
    shop.change(content=WITH_NEWLINE)
    shop.write(owner="me")
    shop.assert_age(as_old_as=1, unchanged=True)


def _plan(*secrets, running):
    desired = desired_of(secrets=[replace(wanted("db", "api"), max_age=MAX_AGE)])
    return plan_of(
        desired, world_of(document(running), secrets, [service_of("api", f"db_v{running}")])
    )


def _stored_dates(plan):
    notes = (action for chain in plan.chains for action in chain if isinstance(action, Annotate))
    return {note.docker_name: note.content_dates for note in notes if note.content_dates}


def _same_as(version):
    return {**GOOD, SAME_BYTES: f"id-db_v{version}"}


def test_versions_with_only_the_label_same_are_dated_before_any_is_pruned():
    secrets = [secret_of(1, labels=GOOD), *(secret_of(n, labels=_same_as(n - 1)) for n in (2, 3))]
    plan = _plan(*secrets, running=3)
    assert plan.conditions[0].overdue_at == parse_seconds(created(1)) + MAX_AGE
    dates = ContentDates({"": created(1)}, unchanged=True)
    assert _stored_dates(plan) == {"db_v2": dates, "db_v3": dates}
    reasons = [chain[0].reason for chain in plan.chains]
    assert reasons[:2] == [Reason.CONTENT_DATED] * 2
    assert Reason.OUTDATED in reasons


def test_content_equal_to_a_pruned_version_is_as_old_as_the_version_before():
    plan = _plan(secret_of(4, labels=_same_as(3)), secret_of(5, labels=_same_as(4)), running=5)
    assert plan.conditions[0].created == parse_seconds(created(3))
    dates = ContentDates({"": created(3)}, unchanged=True)
    assert _stored_dates(plan) == {"db_v4": dates, "db_v5": dates}


def test_an_adopted_secret_is_as_old_as_the_hand_made_one():
    adopted = secret_of(1, labels={**GOOD, ADOPTED: created(2)}, age=400 * DAY)
    plan = _plan(adopted, running=1)
    assert plan.conditions[0].created == NOW - 400 * DAY
    assert plan.conditions[0].overdue
    assert parse_seconds(_stored_dates(plan)["db_v1"].created) == NOW - 400 * DAY


def test_the_oldest_content_in_use_counts_and_not_the_lowest_number():
    dates = ContentDates({"": created(1)}, unchanged=True)
    secrets = [secret_of(2, labels=GOOD), secret_of(3, labels={CONTENT: dates.write()})]
    services = [service_of("api", "db_v3"), service_of("web", "db_v2")]
    desired = desired_of(secrets=[replace(wanted("db", "api", "web"), max_age=MAX_AGE)])
    condition = plan_of(desired, world_of(document(3), secrets, services)).conditions[0]
    assert condition.created == parse_seconds(created(1))
    assert condition.overdue_at == parse_seconds(created(1)) + MAX_AGE


def test_a_pending_patch_is_not_promised_to_clear_overdue():
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels={SAME_BYTES: "id-db_v1"})]
    desired = desired_of(secrets=[replace(wanted("db", "api"), max_age=DAY)])
    plan = plan_of(desired, world_of(document(2), secrets, [service_of("api", "db_v1")]))
    (notice,) = (notice for notice in plan.notices if notice.reason == Reason.OVERDUE)
    assert next_step(plan.conditions[0], cause=notice.reason) == "write a new value to Vault"


@pytest.mark.parametrize(
    "label",
    ["", "[]", '{"files": {"": "soon"}, "oldest": ""}', '{"files": {}, "oldest": ""}'],
)
def test_a_damaged_label_counts_as_absent(label):
    assert ContentDates.read(label) is None
    plan = _plan(secret_of(1, labels={**GOOD, CONTENT: label}), running=1)
    assert plan.conditions[0].created == parse_seconds(created(1))
