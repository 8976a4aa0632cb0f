"""A precheck tries a value without the newline that no task gets."""

from types import SimpleNamespace

import pytest

from bridge.apply.prechecks import _values_as_delivered
from bridge.model.configuration.desired import Content, Format, TrailingNewline
from bridge.model.content.payload import render_files

FIELDS = {"username": "shop", "password": "p1\n"}


@pytest.mark.parametrize(
    ("content", "tried"),
    [
        (Content(format=Format.TEMPLATE, template="{{ password | trim | urlencode }}"), "p1"),
        (Content(format=Format.TEMPLATE, template='{{ fields["password"] | trim }}'), "p1"),
        (Content(format=Format.TEMPLATE, template="{{ username | trim }}:{{ password }}"), "p1\n"),
        (
            Content(format=Format.RAW, field="username", trailing_newline=TrailingNewline.STRIP),
            "p1",
        ),
        (Content(format=Format.RAW, field="password"), "p1\n"),
    ],
)
def test_the_password_is_tried_as_it_is_delivered(content, tried):
    version = SimpleNamespace(fields=FIELDS, content=content, files=render_files(FIELDS, content))
    assert _values_as_delivered(version)["password"] == tried
