"""A precheck presents what tasks read, and its pass counts only then."""

from dataclasses import replace

import pytest

from bridge.decide.inputs.shared_prechecks import with_shared_prechecks
from bridge.decide.versions.presented import (
    fields_for_which_pass_counts,
    values_as_delivered,
)
from bridge.model.configuration.desired import Content, Decode, Desired, Format, TrailingNewline
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.content.written import fields_that_break_a_url
from tests.model.harness.operated import Operated, entry
from tests.support.fakes.store import secrets_of

LOGIN = Precheck(engine=Engine.POSTGRESQL, host="db", port=5432)
URL = "postgresql://{{ username }}:{{ password }}@db/shop"
ENCODED = "postgresql://{{ username }}:{{ password | trim | urlencode }}@db/shop"


def template(text):
    return {"format": Format.TEMPLATE, "template": text}


def raw(name, **settings):
    return {"format": Format.RAW, "field": name, **settings}


def checked(name, **content):
    return replace(entry(name, "db", **content), prechecks=(LOGIN,))


@pytest.mark.parametrize(
    ("content", "written", "tried"),
    [
        (raw("password"), "p1\n", "p1\n"),
        (raw("password", trailing_newline=TrailingNewline.STRIP), "p1\n", "p1"),
        (raw("password", trailing_newline=TrailingNewline.ADD), "p1", "p1"),
        (raw("password", decode=Decode.BASE64), "cDE=", "p1"),
        (template(ENCODED), "p/1%41\n", "p/1%41"),
        (template(URL), "p%41", "pA"),
        (template("jdbc:mysql://db/shop?password={{ password }}&ssl=1"), "p%41", "pA"),
        (template("shop:{{ password }}@tcp(db)/shop"), "p%41", "p%41"),
        (template('{{ fields["password"] | trim }}'), "p1\n", "p1"),
        (template("{% set p = password.strip() %}{{ p }} and {{ p }}"), "p1\n", "p1"),
        (template("{{ username | trim }}:{{ password }}"), "p1\n", "p1\n"),
        (template("{{ password | tojson }}"), 'p"1', 'p"1'),
        (template("{{ password | b64encode }}"), "p1", "p1"),
    ],
)
def test_the_password_is_tried_as_a_task_reads_it(content, written, tried):
    own, user = checked("own", **content), checked("user", **raw("username"))
    desired = Desired(instance="default", secrets=(user, own))
    for secret in (own, user):
        values = values_as_delivered({"username": "shop", "password": written}, secret, desired)
        assert (values["username"], values["password"]) == ("shop", tried)


def test_a_leaf_is_tried_as_a_task_reads_it():
    secret = checked("url", **template("redis://:{{ db.pw | trim }}@cache"))
    secret = replace(secret, prechecks=(replace(LOGIN, password_field="db.pw"),))
    desired = Desired(instance="default", secrets=(secret,))
    assert values_as_delivered({"db": {"pw": "p1\n"}}, secret, desired)["db.pw"] == "p1"


@pytest.mark.parametrize(
    ("text", "password", "breaks"),
    [
        *((URL, f"a{character}b", True) for character in "/?#@% \n["),
        (URL + "\n" + URL, "a@db/shop", True),
        ("mysql://db/shop?password={{ password }}", "a&b", True),
        ("mysql://db/shop?password={{ password }}", "a/b", False),
        (URL, "a+b=:", False),
        (ENCODED, "a/b\n", False),
        ("url: https://db\npassword: {{ password }}", "a/b", False),
        ("https://{{ password }}/path", "a/b", False),
    ],
)
def test_a_character_that_breaks_a_url(text, password, breaks):
    found = fields_that_break_a_url(
        {"username": "u", "password": password}, Content(**template(text))
    )
    assert list(found) == ["password"] * breaks


class Path(Operated):
    def __init__(self, *secrets):
        plain = (replace(secret, prechecks=()) for secret in secrets)
        super().__init__(*plain, db={"username": "u1", "password": "p1"})
        self.checked = replace(self.desired, secrets=secrets)

    def settle(self):
        self.seconds_pass(30, rest=6)

    def counts(self, **changes):
        swarm, secret = self.look(), self.checked.secrets[0]
        tested = fields_for_which_pass_counts(
            LOGIN.fields,
            self.vault.values["db", self.vault.current("db")] | changes,
            secret,
            swarm.versions_of("default", secret.name)[0],
            desired=self.checked,
            swarm=swarm,
            read=lambda version: self.vault.values["db", version.identity.version],
        )
        return "password" in tested


def test_a_pass_with_a_user_that_no_service_gets_tests_nothing():
    path = Path(checked("pw", **raw("password")))
    assert path.counts(password="p2")
    assert not path.counts(username="u2", password="p2")
    path.rotate("db", username="u2")
    assert not path.counts(password="p2")


def test_each_service_must_get_the_new_user():
    path = Path(checked("pw", **raw("password")), checked("user", **raw("username")))
    assert path.counts(username="u2", password="p2")
    references = secrets_of(path.swarm.service(path.api)["Spec"]["TaskTemplate"])
    path.swarm.deploy("web", 1, "pause", secrets=references[:1])
    assert not path.counts(username="u2", password="p2")


@pytest.mark.parametrize(
    ("text", "sound", "misread"),
    [
        (URL, "p2", "p/2"),
        ('{"password": "{{ password }}"}', "p/2", 'p"2'),
        ("Server=db;Password={{ password }};Pooling=true", "p/2", "p;2"),
        ("{{ password }} {{ password | trim }}", "p2", "p2\n"),
    ],
)
def test_a_pass_does_not_count_for_a_value_that_a_task_may_misread(text, sound, misread):
    path = Path(checked("file", **template(text)))
    assert (path.counts(password=sound), path.counts(password=misread)) == (True, False)


def test_the_entries_of_a_path_share_the_prechecks_of_the_fields_that_they_read():
    secrets = with_shared_prechecks(
        [
            entry("url", "db", **template(ENCODED)),
            checked("pw", **raw("password")),
            entry("all", "db", format=Format.FILES, every_field=True),
            entry("host", "db"),
            entry("password", "other"),
        ]
    )
    assert [secret.prechecks for secret in secrets] == [(LOGIN,)] * 3 + [()] * 2
