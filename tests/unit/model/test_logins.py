"""A precheck takes from a field what a task's client would."""

from dataclasses import replace

import pytest

from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.logins import fields_tested, login_of, spoilt_copy

PRECHECK = Precheck(engine=Engine.POSTGRESQL, host="db", port=5432, password_field="url")
URL = "postgresql://shop:s3cret@db/shop?sslmode=require"

LOGINS = [
    ("p%40ss/w:rd@", "other", "p%40ss/w:rd@"),
    (URL, "shop", "s3cret"),
    ("postgresql+asyncpg://sh%40p:a%2Fb+c:d@[::1]:5432/shop", "sh@p", "a/b+c:d"),
    ("postgres://:%E2%82%B9@one,two", "other", "₹"),
    ("postgres://shop:first@db/shop?password=a+b", "shop", "a+b"),
    ("jdbc:postgresql://db/shop?user=shop&password=a+b%26&ssl=true", "shop", "a b&"),
]


@pytest.mark.parametrize(("text", "user", "password"), LOGINS)
def test_a_url_gives_its_user_and_its_decoded_password(text, user, password):
    login = login_of(PRECHECK, {"username": "other", "url": text})
    assert (login.user, login.password) == (user, password)


def test_a_url_of_redis_without_a_user_means_the_default_user():
    precheck = replace(PRECHECK, engine=Engine.REDIS, user="shop", user_field="")
    assert login_of(precheck, {"url": "redis://:s3cret@cache/0"}).user == ""


@pytest.mark.parametrize("password", ["a/b", "a@b", "a?b@c#", "a?b", "a#b", "50%", "a b", ""])
def test_a_url_that_clients_read_differently_has_no_password(password):
    assert not login_of(PRECHECK, {"url": f"postgresql://shop:{password}@db/shop"}).password


@pytest.mark.parametrize(("text", "user", "password"), LOGINS)
def test_a_spoilt_copy_differs_only_in_its_password(text, user, password):
    fields = {"username": "other", "url": text}
    spoilt = spoilt_copy(PRECHECK, fields, "url")
    login = login_of(PRECHECK, spoilt)
    assert (login.user, len(login.password)) == (user, len(password))
    assert login.password != password
    assert "url" in fields_tested(PRECHECK, spoilt, fields)


@pytest.mark.parametrize(
    ("old", "new", "tested"),
    [
        ("shop:s3cret", "shop2:other", {"url"}),
        ("shop:s3cret", ":other", {"url", "username"}),
        ("@db", "@bd", set()),
        ("@db", "@db:6432", set()),
        ("/shop?", "/shpo?", set()),
        ("require", "requier", set()),
        ("postgresql", "postgersql", set()),
    ],
)
def test_a_login_tests_no_other_change_of_a_url(old, new, tested):
    assert fields_tested(PRECHECK, {"url": URL.replace(old, new)}, {"url": URL}) == tested


def test_a_url_is_untested_without_a_value_in_use_and_a_password_is_not():
    assert fields_tested(PRECHECK, {"url": URL}, None) == set()
    assert fields_tested(PRECHECK, {"url": "s3cret"}, None) == {"url", "username"}
