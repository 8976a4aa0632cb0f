"""`config convert` warns of a certificate and its key."""

import pytest

from bridge.errors import ConfigProblem
from bridge.setup.from_compose import convert
from bridge.setup.stack_file import Stack


@pytest.mark.parametrize(
    ("targets", "warnings"),
    [
        ({"tls_cert": "a", "tls_key": "b", "api_key": "c"}, 1),
        ({"a": "/etc/ssl/certs/site.pem", "b": "/etc/ssl/private/site.key"}, 1),
        ({"a": "fullchain.pem", "b": "privkey.pem"}, 1),
        ({"ca_cert": "ca.crt", "api_key": "key"}, 0),
    ],
)
def test_a_pair_is_named_once(targets, warnings):
    service = {"secrets": [{"source": key, "target": target} for key, target in targets.items()]}
    secrets = {key: {"external": True} for key in targets}
    stack = Stack()
    compose = {"services": {"web": service, "api": service}, "secrets": secrets}
    stack.add(compose, lambda _, message: ConfigProblem("stack.yml", 0, "", message), {})
    notes = convert(stack, "kv", "{name}", "value").notes
    assert sum("`files`" in str(note) for note in notes) == warnings
