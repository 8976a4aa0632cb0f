"""The advice for a Vault Agent template names a source that works, or none."""

import re

import pytest
import yaml

from bridge.model.content.template import template_error
from bridge.sources.kinds import KINDS

LOGIN = "{{ .Data.username }}:{{ .Data.password }}"
KV = "{{ .Data.data.password }}"


def advised_source(call, body):
    advice = template_error(f"{{{{ with {call} }}}}{body}{{{{ end }}}}")
    assert "Vault Agent" in advice
    match = re.search(r"put `(.*?)` beside", advice)
    return match and match[1]


@pytest.mark.parametrize(
    ("call", "body", "source"),
    [
        ('secret "team/kv/data/creds/db"', KV, "kv: {mount: team/kv, path: creds/db}"),
        ('secret "secret/issue/web"', KV, "kv: {mount: secret, path: issue/web}"),
        ('secret "db/prod/creds/shop"', LOGIN, "database: {mount: db/prod, role: shop}"),
        ('secret "eu/mysql/static-creds/a"', LOGIN, "static: {mount: eu/mysql, roles: [a]}"),
        ('secret "rabbitmq/creds/shop"', LOGIN, "leased: {path: rabbitmq/creds/shop}"),
        ('secret "aws/creds/s3"', "{{ .Data.access_key }}", "leased: {path: aws/creds/s3}"),
        (
            'secret "pki/issue/web" "common_name=a.example.net" "ttl=24h"',
            "{{ .Data.certificate }}",
            "pki: {mount: pki, role: web, common_name: a.example.net, ttl: 24h}",
        ),
        (
            'secret "pki/issue/web" "common_name=a" "ttl=3600"',
            "{{ .Data.certificate }}",
            "pki: {mount: pki, role: web, common_name: a, ttl: 3600s}",
        ),
        (
            'pkiCert "eu/pki/issuer/b/issue/web" "alt_names=*.a.net,b.net"',
            "{{ .Cert }}",
            'pki: {mount: eu/pki, role: web, issuer_ref: b, alt_names: ["*.a.net", b.net]}',
        ),
    ],
)
def test_the_source_is_valid(call, body, source):
    assert advised_source(call, body) == source
    ((key, section),) = yaml.safe_load(source).items()
    next(kind for kind in KINDS if kind.key == key).section.model_validate(section)


@pytest.mark.parametrize(
    "call",
    [
        'secret "pki/cert/ca"',
        'secret "transit/decrypt/key" "ciphertext=x"',
        'secret "ldap/static-creds/shop"',
        'secret "version1/shop"',
        'secret (printf "pki/issue/%s" $role)',
    ],
)
def test_an_unknown_source_is_not_guessed(call):
    assert advised_source(call, LOGIN) is None


def test_the_fields_of_pki_cert_get_their_names():
    advice = template_error('{{ with pkiCert "pki/issue/a" }}{{ .Data.Key }}{{ .CA }}{{ end }}')
    assert "as `{{ private_key }}`, `{{ issuing_ca }}`, each on a line" in advice
