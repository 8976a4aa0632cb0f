"""A template reaches a field that has the name of a map's method."""

import pytest

from bridge.errors import ContentRefused
from bridge.model.content.template import fields_read_by_template, render_template, template_error


@pytest.mark.parametrize("name", ["values", "items", "keys", "update"])
@pytest.mark.parametrize("form", ["{}", "fields.{}", "fields['{}']", "'' ~ fields.{}"])
def test_the_field_is_printed_or_named_as_missing(name, form):
    template = "{{ " + form.format(name) + " }}"
    assert not template_error(template)
    assert render_template(template, {name: "x"}) == "x"
    assert fields_read_by_template(template) == {name}
    with pytest.raises(ContentRefused, match=f"'{name}', and the version has no such field"):
        render_template(template, {"other": "x"})


@pytest.mark.parametrize(
    "template",
    [
        "{{ fields.map.items | join }}",
        "{{ fields.keys | default('x') }}",
        "{{ fields.values() | first }}{{ fields.values[1:] }}",
        "{% set get = fields.get %}{{ get('values') }}",
        "{% set space = namespace(items='x') %}{{ space.items }}",
    ],
)
def test_nested_fields_defaults_and_methods(template):
    assert render_template(template, {"values": "x", "map": {"items": ["x"]}}) == "x"
