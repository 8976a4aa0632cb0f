"""How `verify` and `precheck` are read."""

import math
from pathlib import Path

import pytest

from bridge.model.configuration.probe import Engine, Precheck, Probe, Tls, digest_of_prechecks
from tests.unit.config.samples import BASE, CANARY, Read


def _prechecked(written: str) -> str:
    source = "database: {mount: database, role: shop}"
    custody = "auth: {method: token, token_file: /t}, custody: {token_role: bridge}"
    vault = f'vault: {{address: "https://vault:8200", {custody}}}\n'
    return f"{vault}secrets: {{db: {{{source}, format: json, precheck: {written}}}}}\n"


def test_a_precheck_is_read_from_a_url_or_a_mapping(tmp_path: Path) -> None:
    read = Read(tmp_path)
    prechecks = [
        read(_prechecked(written)).desired.secrets[0].login_precheck
        for written in ("mysql://db/shop", "{url: 'postgresql://db:6432', ca_file: ca.pem}")
    ]
    assert prechecks == [
        Precheck(engine=Engine.MYSQL, host="db", port=3306, database="shop"),
        Precheck(
            engine=Engine.POSTGRESQL,
            host="db",
            port=6432,
            tls=Tls.VERIFY_FULL,
            ca_file=str(tmp_path / "ca.pem"),
        ),
    ]


@pytest.mark.parametrize(
    "url",
    [
        f"postgresql://admin:{CANARY}@db/shop",
        "postgresql://db/shop?sslmode=verify-full&host=other",
        "postgresql://db/shop?sslmode=allow",
        "redis://cache?sslmode=require",
        "postgresql://one,two/shop",
        "oracle://db/shop",
    ],
)
def test_a_url_of_a_database_names_one_server_and_no_more(tmp_path: Path, url: str) -> None:
    """URL parts that would be ignored are refused, and no credential is quoted."""
    (problem,) = Read(tmp_path).refused(_prechecked(f'"{url}"'))
    assert "a URL is needed as in postgresql://" in problem


def test_verify_needs_exactly_one_of_http_and_exec(tmp_path: Path) -> None:
    read = Read(tmp_path)
    good = read(f"{BASE}verify: {{'shop_*': {{exec: [check, '{{service}}'], retries: 5}}}}\n")
    command = ("check", "{service}")
    assert good.desired.verify == (Probe(services="shop_*", command=command, retries=5),)
    for wrong in ("{}", "{http: 'http://a/', exec: [b]}", "{exec: [b], expect: 200}"):
        assert read.refused(f"{BASE}verify: {{api: {wrong}}}\n")


@pytest.mark.parametrize(
    ("url", "remedy"),
    [
        ("shop/healthz", "begins with https:// or http://"),
        (f"https://me:{CANARY}@shop/healthz", "leave out the user"),
        ("https://shop:port/", "a URL is needed as in https://"),
    ],
)
def test_an_invalid_verify_url_is_refused_with_a_remedy(
    tmp_path: Path, url: str, remedy: str
) -> None:
    (problem,) = Read(tmp_path).refused(f"{BASE}verify: {{api: {{http: '{url}'}}}}\n")
    assert remedy in problem


def _kv(written: str) -> str:
    vault = 'vault: {address: "https://vault:8200", auth: {method: token, token_file: /t}}\n'
    return (
        f"{vault}secrets: {{db: {{kv: {{mount: s, path: db, field: pw}}, precheck: {written}}}}}\n"
    )


def test_each_precheck_of_a_kv_value_tests_the_fields_that_it_uses(tmp_path: Path) -> None:
    written = (
        "['postgresql://shop@db/shop', 'mysql://db/shop', 'rediss://cache/1',"
        " {url: 'redis://cache', user_field: u, password_field: p},"
        " {url: 'https://api/me', headers: {X-Key: '{{ id }}:{{ fields[\"a.b\"] }}'}}]"
    )
    prechecks = Read(tmp_path)(_kv(written)).desired.secrets[0].prechecks
    assert [(each.user, sorted(each.fields)) for each in prechecks] == [
        ("shop", ["pw"]),
        ("", ["pw", "username"]),
        ("", ["pw"]),
        ("", ["p", "u"]),
        ("", ["a.b", "id"]),
    ]
    assert prechecks[2].tls == Tls.VERIFY_FULL


@pytest.mark.parametrize(
    ("key", "seconds"), [("", 300), (", every: 1h", 3600), (", every: never", math.inf)]
)
def test_every_is_no_part_of_the_digest_that_0_12_0_stored(tmp_path, key, seconds):
    written = (
        f"[{{url: 'postgresql://shop@db/shop'{key}}},"
        " {url: 'mysql://db/shop', sslmode: require, ca_file: /ca.pem}, 'rediss://cache/1',"
        " {url: 'https://api/me', headers: {X-Key: '{{ pw }}'}}]"
    )
    prechecks = Read(tmp_path)(_kv(written)).desired.secrets[0].prechecks
    assert prechecks[0].every == seconds
    assert digest_of_prechecks(prechecks) == "3acfc60d53e7ec2a"


@pytest.mark.parametrize("mode", ["require", "verify-ca", "verify-full"])
def test_the_url_may_have_the_sslmode(tmp_path, mode):
    in_url = f"{{url: 'postgresql://db/shop?sslmode={mode}', ca_file: ca.pem}}"
    (precheck,) = Read(tmp_path)(_kv(in_url)).desired.secrets[0].prechecks
    assert (precheck.tls, precheck.database) == (mode, "shop")


def test_each_path_of_a_tree_has_its_precheck(tmp_path: Path) -> None:
    tree = "{kv: {mount: s, prefix: t}, name: 't_{path}', field: pw, precheck: 'redis://cache'}"
    desired = Read(tmp_path)(f"{BASE}trees: [{tree}]\n").desired
    (precheck,) = desired.trees[0].secret("t_a", desired.trees[0].folder).prechecks
    assert precheck.fields == {"pw"}


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        (_kv(f"'redis://:{CANARY}@cache'"), "comes from Vault"),
        (_kv("'redis://cache/shop'"), "has a number"),
        (_kv("'https://api/me'"), "needs `headers`"),
        (_kv("{url: 'https://api/?k={{ pw }}', headers: {A: '{{ pw }}'}}"), "servers log URLs"),
        (_kv("{url: 'https://api/me', headers: {A: b}}"), "a field to test"),
        (_kv("{url: 'https://api/me', headers: {A: '{{ fields | tojson }}'}}"), "name each field"),
        (_kv("{url: 'redis://cache', sslmode: require}"), "not for redis://"),
        (_kv("{url: 'mysql://shop@db', user_field: u}"), "has a user already"),
        (_kv("{url: 'mysql://shop@db', interval: 5s}"), "is for `database`"),
        (_kv("{url: 'https://api/me', headers: {'X-Key:': '{{ pw }}'}}"), "no space or colon"),
        (_kv("{url: 'mysql://db?sslmode=require', sslmode: disable}"), "keep one of the two"),
        (_kv("'mysql://db?sslmode=verify-ca'"), "needs a `ca_file`"),
        (_kv("{url: 'mysql://db', sslmode: prefer, ca_file: ca.pem}"), "verifies no certificate"),
        (_kv("{url: 'mysql://shop@db', every: 0}"), "or `never`"),
        (_prechecked("{url: 'mysql://db', every: 5m}"), "write `interval`"),
        (_prechecked("'mysql://shop@db'"), "Vault makes the user"),
        (_prechecked("['mysql://a', 'mysql://b']"), "has one database"),
        (_prechecked("{url: 'https://api', headers: {A: '{{ password }}'}}"), "is for `kv`"),
    ],
)
def test_a_precheck_that_would_not_do_what_it_says_is_refused(
    tmp_path: Path, text: str, remedy: str
) -> None:
    (problem,) = Read(tmp_path).refused(text)
    assert remedy in problem
