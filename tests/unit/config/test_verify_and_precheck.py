"""How `verify` and `precheck` are read."""

from pathlib import Path

import pytest

from bridge.model.configuration.probe import Engine, Precheck, Probe, Tls
from tests.unit.config.samples import BASE, CANARY, Read


def _prechecked(written: str) -> str:
    source = "database: {mount: database, role: shop}"
    custody = "auth: {method: token, token_file: /t}, custody: {token_role: bridge}"
    vault = f'vault: {{address: "https://vault:8200", {custody}}}\n'
    return f"{vault}secrets: {{db: {{{source}, format: json, precheck: {written}}}}}\n"


def test_a_precheck_is_read_from_a_url_or_a_mapping(tmp_path: Path) -> None:
    read = Read(tmp_path)
    prechecks = [
        read(_prechecked(written)).desired.secrets[0].precheck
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
        "postgresql://db/shop?sslmode=verify-full",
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
