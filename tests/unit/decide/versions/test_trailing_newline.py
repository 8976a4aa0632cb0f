"""A value with another trailing newline is rolled out, but is the same credential."""

from dataclasses import replace
from itertools import permutations

import pytest

from bridge.model.configuration.desired import Retain
from tests.unit.decide.files_shop import Shop


def newest(shop):
    return shop.look().versions_of("default", "db")[0]


@pytest.mark.parametrize("retained", [1, pytest.param(5, marks=pytest.mark.simulation)])
@pytest.mark.parametrize("files", [(), ("user", "password")])
@pytest.mark.parametrize(("before", "after"), list(permutations(["", "\n", "\r\n"], 2)))
def test_it_replaces_nothing_and_keeps_the_age(files, before, after, retained):
    shop = Shop(*files, skips=True)
    shop.desired = replace(shop.desired, retain=Retain(retained, 0.0))
    shop.write(password=f"p1{before}")
    dates = newest(shop).content_dates.files

    shop.write(password=f"p1{after}")
    assert all(name.endswith("_v2") for name in shop.has.values())
    assert newest(shop).content_dates.files == dates
    assert not newest(shop).since.rotated
    assert (shop.former_value, shop.plan.conditions[0].unused) == ("unchanged", ())

    shop.write(password="p2")
    assert newest(shop).since.rotated
    assert shop.former_value != "unchanged"


def test_a_new_password_beside_such_a_user_name_is_a_rotation():
    shop = Shop("user", "password")
    shop.write()
    shop.write(user="u1\n", password="p2")
    assert newest(shop).since.rotated
    assert shop.former_value == "unused"
    assert [fields for _, fields in shop.plan.conditions[0].unused_fields] == [("password",)]
