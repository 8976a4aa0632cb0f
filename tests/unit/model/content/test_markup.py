"""No filter changes the text beside its result."""

import jinja2
import pytest
from jinja2.filters import FILTERS

from bridge.errors import ContentRefused
from bridge.model.content.template import render_template

FIELDS = {"username": "<u>", "password": "a&b'\""}
FILTERED = [*FILTERS, "tojson | trim", "tojson | indent", "list | map('tojson') | first"]
COMBINATIONS = [
    "X + password",
    "password + X",
    "X ~ password",
    "[X, password] | join",
    "X.join([password, password])",
    "X.replace('', password)",
    "(X + '%s') % password",
    "(X + '%s') | format(password)",
    "(X + '{}').format(password)",
]


@pytest.mark.parametrize("combination", COMBINATIONS)
def test_a_neighbour_stays_as_it_is(combination):
    rendered = []
    for name in FILTERED:
        template = "{{ " + combination.replace("X", f"(username | {name})") + " }}"
        try:
            text = render_template(template, FIELDS)
        except ContentRefused:
            continue  # this filter needs arguments, or gives no text
        assert FIELDS["password"] in text, name
        rendered.append(name)
    assert {"tojson", "e", "escape", "forceescape", "safe"} <= set(rendered)


@pytest.mark.parametrize(
    "template",
    [
        "{{ password | tojson }} {{ fields | tojson(indent=2) }}",
        "{{ password | e | e }} {{ password | safe | e }} {{ password | e | forceescape }}",
        "{{ (password | e).unescape() }} {{ (username | safe).striptags() }}",
        "{% autoescape true %}{{ password }} {{ (username | safe) + password }}{% endautoescape %}",
    ],
)
def test_escaping_that_is_asked_for_stays(template):
    assert render_template(template, FIELDS) == jinja2.Template(template).render(
        FIELDS, fields=FIELDS
    )
