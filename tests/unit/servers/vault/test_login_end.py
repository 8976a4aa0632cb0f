"""When the expiry in a certificate or a JWT is reported."""

import base64
import json
import ssl
import time
from contextlib import closing

import pytest

from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin
from bridge.model.configuration.settings import VaultSettings
from bridge.servers.vault import Vault
from bridge.servers.vault.transport import connection_error
from tests.support.dated_certificates import issue_between

HOUR, YEAR = 3600, 365 * 86400


@pytest.fixture
def file(tmp_path):
    return tmp_path / "credential"


def settings_of(auth, **more):
    return VaultSettings(address="https://127.0.0.1:1", auth=auth, **more)


def hours_left(vault):
    end = vault.credential_expiry()
    return None if end is None else round((end - time.time()) / HOUR)


def write_jwt(file, claims):
    payload = base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip("=")
    file.write_text(f"e30.{payload}.c2ln\n")


@pytest.mark.parametrize("method", ["cert", "jwt"])
@pytest.mark.parametrize(
    ("start", "end", "hours"),
    [
        (-YEAR, 20 * HOUR, 20),
        (-HOUR, YEAR, 8760),
        (-30, 20 * HOUR, 20),
        (-8 * HOUR, 4 * HOUR, None),
        (-11 * HOUR, HOUR, 1),
        (-25 * HOUR, -HOUR, -1),
    ],
    ids=["near its end", "fresh", "perhaps by hand", "short-lived", "not replaced", "expired"],
)
def test_an_end_is_reported_unless_a_program_has_time_left(file, method, start, end, hours):
    if method == "cert":
        issue_between(file, start, end)
        auth = CertLogin("r", str(file), str(file))
    else:
        write_jwt(file, {"iat": time.time() + start, "exp": time.time() + end})
        auth = JwtLogin("r", str(file))
    with closing(Vault(settings_of(auth))) as vault:
        assert hours_left(vault) == hours


def test_a_program_that_has_replaced_the_file_before_may_be_later(file):
    with closing(Vault(settings_of(CertLogin("r", str(file), str(file))))) as vault:
        reported = []
        for left in (2, 3, 1):
            issue_between(file, (left - 24) * HOUR, left * HOUR + 60 * len(reported))
            reported.append(hours_left(vault))
    assert reported == [2, None, 1]


@pytest.mark.parametrize("is_login", [True, False])
def test_a_certificate_for_a_day_is_reported_until_it_was_seen_replaced(file, is_login):
    settings = settings_of(JwtLogin("r", "/none"), cert_file=str(file))
    if is_login:
        settings = settings_of(CertLogin("r", str(file), str(file)))
    with closing(Vault(settings)) as vault:
        reported = []
        for left in (20, 24):
            issue_between(file, (left - 24) * HOUR, left * HOUR)
            reported.append(hours_left(vault))
    assert reported == [20, None]


@pytest.mark.parametrize(
    "claims", [{}, [], 7, {"exp": "soon"}, {"exp": 1e300}, {"exp": float("nan")}, {"exp": 10**400}]
)
def test_claims_without_a_usable_expiry_report_none(file, claims):
    write_jwt(file, claims)
    with closing(Vault(settings_of(JwtLogin("r", str(file))))) as vault:
        assert vault.credential_expiry() is None


@pytest.mark.parametrize("content", [None, b"", b"a.b.c", b"\xff\xfe\x00", b"-----BEGIN"])
def test_an_unreadable_file_reports_none(file, content):
    if content is not None:
        file.write_bytes(content)
    for auth in (JwtLogin("r", str(file)), CertLogin("r", str(file), str(file))):
        with closing(Vault(settings_of(auth))) as vault:
            assert vault.credential_expiry() is None


def test_the_client_certificate_of_another_login_counts_too(file):
    issue_between(file, -YEAR, 20 * HOUR)
    with closing(Vault(settings_of(JwtLogin("r", "/none"), cert_file=str(file)))) as vault:
        assert hours_left(vault) == 20


@pytest.mark.parametrize(
    ("error", "is_named"),
    [
        (ssl.SSLError(1, "[SSL: X] sslv3 alert certificate expired"), True),
        (ConnectionResetError(), True),
        (ssl.SSLError(1, "[SSL: X] certificate verify failed: certificate has expired"), False),
        (ConnectionRefusedError(), False),
    ],
)
def test_a_handshake_that_refuses_an_expired_certificate_names_it(file, error, is_named):
    issue_between(file, -YEAR, -HOUR)
    failure = connection_error(error, settings_of(CertLogin("r", str(file), "")), write=False)
    assert ("client certificate expired at" in failure.message) == is_named
