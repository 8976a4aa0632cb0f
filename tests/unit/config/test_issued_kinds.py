"""The sections `leased` and `pki`: their errors, and the resulting policy."""

from dataclasses import replace
from pathlib import Path

import pytest

from bridge.report.policy.rules import all_bridge_rules, credential_issuing_rules
from tests.unit.config.samples import CANARY, Read

_BASE = """\
vault:
  address: https://vault:8200
  auth: {method: token, token_file: /t}
  custody: {token_role: c}
secrets:
"""
_PKI = "mount: pki, role: web, common_name: shop.test"


@pytest.mark.parametrize(
    ("secret", "problem"),
    [
        ("leased: {path: rabbitmq}, format: json", "leased.path: a path of a secrets engine"),
        ("leased: {path: sys/seal}, format: json", "leased.path: a path of a secrets engine"),
        ("leased: {path: 'a/b?c=d'}, format: json", "leased.path: parameters go into `data`"),
        ("leased: {path: a/b, method: DELETE}, format: json", "leased.method: one of GET"),
        (f"leased: {{path: a/b, data: {{c: [{CANARY}]}}}}, format: json", "data.c: `GET` takes"),
        ("leased: {path: a/b}", "format: a credential has several fields"),
        ("leased: {path: a/b}, format: json, precheck: 'mysql://h/d'", "precheck: it is for"),
        (f"pki: {{{_PKI}}}", "format: a credential has `certificate`, `private_key`, `issuing"),
        (f"pki: {{{_PKI}}}, template: '{{{{ password }}}}'", "template: with `certificate`"),
        (f"pki: {{{_PKI}, ip_sans: [{CANARY}]}}, format: json", "an IP address is needed"),
        (f"pki: {{{_PKI}, alt_names: ['a,b']}}, format: json", "one name is needed"),
        (f"pki: {{{_PKI}, uri_sans: [shop]}}, format: json", "a URI with its scheme"),
        ("pki: {mount: pki, role: web}, format: json", "common_name: a name is needed"),
        (f"pki: {{{_PKI}}}, format: pkcs12", "needs `password_file`"),
        (f"pki: {{{_PKI}}}, format: json, password_file: p", "it is for `format: pkcs12`"),
        ("leased: {path: a/b}, files: {a: {format: pkcs12, password_file: p}}", "is for `pki`"),
        (
            f"pki: {{{_PKI}}}, format: pkcs12, password_file: p, template_driver: golang",
            "cannot expand a keystore",
        ),
        (f"pki: {{{_PKI}, ttl: 0s}}, format: json", "pki.ttl: "),
        (f"pki: {{{_PKI}}}, format: json, precheck: 'mysql://h/d'", "precheck: it is for"),
    ],
)
def test_an_error_is_reported_at_its_key(tmp_path: Path, secret: str, problem: str) -> None:
    (reported,) = Read(tmp_path).refused(f"{_BASE}  one: {{{secret}}}\n")
    assert problem in reported


def test_the_policy_allows_only_parameters_that_can_be_sent(tmp_path: Path) -> None:
    read = Read(tmp_path)(
        f"{_BASE}  a: {{pki: {{{_PKI}, ttl: 1d, revoke: true}}, format: json}}\n"
        "  b: {leased: {path: k/creds/app, method: put, data: {ns: shop}}, template: '{{ any }}'}\n"
    )
    names = {"common_name": "a", "alt_names": ("b",), "ip_sans": ("::1",), "uri_sans": ("c:d",)}
    options = {"ttl": 1, "exclude_cn_from_sans": True, "private_key_format": "pkcs8"}
    every_key = replace(read.desired.secrets[0].source, **names, **options)  # type: ignore[type-var]
    own = all_bridge_rules(read.desired, read.settings.vault)
    granted = {r.path: (r.capabilities, r.parameters) for r in own if r.path[0] in "pk"}
    assert granted == {
        "pki/roles/web": (("read",), ()),
        "pki/issuer/*": (("read",), ()),
        "pki/issue/web": (("update",), tuple(sorted(every_key.request[1]))),
        "pki/revoke": (("update",), ("serial_number",)),
        "k/roles/app": (("read",), ()),
        "k/role/app": (("read",), ()),
    }
    (custody,) = credential_issuing_rules(read.desired)
    assert custody.hcl == (
        'path "k/creds/app" { capabilities = ["update"], allowed_parameters = { "ns" = [] } }'
    )
