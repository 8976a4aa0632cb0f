"""Secrets that each take a part of a credential, and the values of an engine's answer."""

import pytest

from bridge.decide.credentials.split import holds_for_fields_split_across_secrets
from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, DesiredSecret, Format, Mapping
from bridge.model.content.payload import render_files
from bridge.sources.leased.source import LeasedPath
from tests.support.builders import desired_of
from tests.unit.decide.credentials.certificate_scenes import KEEPS

AWS = LeasedPath(namespace="", mount="aws", endpoint="creds/shop")


def secret(name, template, service, source=AWS):
    content = Content(format=Format.TEMPLATE, template=template)
    if template is None:
        content = Content(format=Format.JSON)
    return DesiredSecret(name=name, source=source, content=content, services=(Mapping(service),))


@pytest.mark.parametrize(
    ("one", "other", "service", "split"),
    [
        ("{{ id }}", "{{ fields['key'] }}", "api", True),
        ("{{ id }}", "{{ key }}", "worker", True),
        ("{{ id }}{{ region }}", "{{ key }}{{ region }}", "api", True),
        ("{{ id }}{{ key }}{{ a }}", "{{ id }}{{ key }}{{ b }}", "worker", False),
        ("{{ id }}{{ key }}", "{{ key }}:{{ id }}", "api", False),
        ("{{ token }}", "{{ token }}{{ host }}", "api", False),
        ("{{ token }}", None, "worker", False),
        ("{{ token }}", "{{ a }}{{ fields | tojson }}", "worker", False),
    ],
)
def test_parts_are_found_under_any_names(one, other, service, split):
    desired = desired_of(secrets=[secret("a", one, "api"), secret("b", other, service)])
    assert {hold.secret for hold in holds_for_fields_split_across_secrets(desired)} == (
        {"a", "b"} if split else set()
    )


@pytest.mark.parametrize(("other", "split"), [("certificate", True), ("ca_chain", False)])
def test_only_a_certificate_belongs_to_its_key(other, split):
    secrets = [secret(name, f"{{{{ {name} }}}}", "api", KEEPS) for name in ("private_key", other)]
    assert bool(list(holds_for_fields_split_across_secrets(desired_of(secrets=secrets)))) == split


def test_an_engines_other_values_have_a_form_and_those_of_kv_do_not():
    fields = {"none": None, "port": 5, "tls": True, "hosts": ["a", "b"], "map": {"k": 1}}
    files = (
        ("env", Content(format=Format.DOTENV)),
        ("p", Content(format=Format.RAW, field="port")),
    )
    content = Content(format=Format.FILES, files=files)
    rendered = render_files(fields, content, issued={})
    assert rendered["p"].reveal() == b"5"
    assert rendered["env"].reveal().decode().splitlines() == [
        """hosts='["a","b"]'""",
        """map='{"k":1}'""",
        "none=''",
        "port=5",
        "tls=true",
    ]
    with pytest.raises(ContentRefused):
        render_files(fields, content)
