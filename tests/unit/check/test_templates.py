"""``check`` warns of a template that does not read the fields which it seems to."""

import pytest

from bridge.check.contents import check_for_unfilled_placeholders, check_templates_read_fields
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format
from bridge.model.reporting.findings import Level
from bridge.sources.kv.source import KvPath


def template(text):
    return Content(format=Format.TEMPLATE, template=text)


def findings(content):
    secret = DesiredSecret(name="db", source=KvPath("", "kv", "db"), content=content)
    return list(check_templates_read_fields(Desired(instance="a", secrets=(secret,))))


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("password=${password}", "`{{ NAME }}`"),
        ('{{ "password" }}{% raw %}{{ password }}{% endraw %}', "`{{ NAME }}`"),
        ('[[ with secret "kv/data/db" ]][[ .Data.data.pw ]][[ end ]]', "`{{ pw }}`"),
    ],
)
def test_a_template_without_a_field_is_warned_of(text, advice):
    (finding,) = findings(template(text))
    assert (finding.level, finding.where, finding.code) == (Level.WARNING, "secrets.db.template", 0)
    assert advice in finding.message
    (finding,) = findings(Content(format=Format.FILES, files=(("ini", template(text)),)))
    assert finding.where == "secrets.db.files.ini.template"


@pytest.mark.parametrize("text", ["{{ a }}", '{{ fields["a-b"] }}', "{{ fields | tojson }}"])
def test_one_field_is_enough(text):
    assert findings(template(text)) == []


@pytest.mark.parametrize(
    ("rest", "count"),
    [("${pw}", 1), ("$pw", 1), ("{pw}", 1), ("[[ .Data.data.pw ]]", 1), ("${HOME} $user", 0)],
)
def test_a_field_in_another_syntax_is_warned_of(rest, count):
    content = template("{{ user }} " + rest)
    assert (
        len(list(check_for_unfilled_placeholders("secrets.db", content, {"user", "pw"}))) == count
    )
