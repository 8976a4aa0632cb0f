"""Each login method describes its credential, its login and its role in Vault."""

import pytest

from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin
from bridge.model.configuration.auth.method import SecretIdFile
from bridge.model.configuration.auth.token_file import TokenFile

TOKEN = TokenFile("t")
APPROLE = AppRole("r", "s", "a/b")
WRAPPED = AppRole("r", "s", secret_id_wrapped=True, secret_id_ttl=60.0)
JWT = JwtLogin("shop", "j")
CERT = CertLogin("shop", "c", "k")


@pytest.mark.parametrize(
    ("auth", "files", "bearer_file", "certificate"),
    [
        (TOKEN, ("t",), "t", None),
        (APPROLE, ("r", "s"), None, None),
        (WRAPPED, ("r", "s"), "s", None),
        (JWT, ("j",), None, None),
        (CERT, ("c", "k"), None, ("c", "k")),
    ],
)
def test_a_method_names_its_files_and_how_they_are_sent(auth, files, bearer_file, certificate):
    assert auth.files == files
    assert auth.bearer_file == bearer_file
    assert auth.client_certificate == certificate


def test_only_approle_has_a_secret_id():
    assert WRAPPED.secret_id == SecretIdFile(path="s", wrapped=True, ttl=60.0)
    assert [auth.secret_id for auth in (TOKEN, JWT, CERT)] == [None] * 3


@pytest.mark.parametrize(
    ("auth", "body", "role_path"),
    [
        (APPROLE, {"role_id": "R", "secret_id": "S"}, "auth/a/b/role/default"),
        (JWT, {"role": "shop", "jwt": "J"}, "auth/jwt/role/shop"),
        (CERT, {"name": "shop"}, "auth/cert/certs/shop"),
    ],
)
def test_a_login_has_a_body_and_a_role(auth, body, role_path):
    assert auth.logs_in
    assert auth.login_body([file.upper() for file in auth.files]) == body
    assert auth.role_path("default") == role_path


def test_a_token_file_has_no_login_and_no_role():
    assert not TOKEN.logs_in
    assert (TOKEN.mount, TOKEN.role_path("default"), TOKEN.role_fields) == ("", "", {})
    with pytest.raises(AssertionError):
        TOKEN.login_body(["T"])


@pytest.mark.parametrize(
    ("seconds", "written"), [(7200.0, "2h"), (3601.0, "3601s"), (0.2, "1s"), (0.0, "0s")]
)
def test_the_secret_id_ttl_is_never_rounded_down_to_no_expiry(seconds, written):
    assert AppRole("r", "s", secret_id_ttl=seconds).role_fields == {"secret_id_ttl": written}


def test_only_a_refused_approle_credential_counts_towards_a_lockout():
    assert APPROLE.counts_towards_lockout("400 invalid role or secret ID")
    assert not APPROLE.counts_towards_lockout("403 permission denied")
    assert not JWT.counts_towards_lockout("400 invalid role")


@pytest.mark.parametrize(
    ("auth", "on_400", "on_403"), [(APPROLE, False, True), (JWT, False, False), (CERT, True, True)]
)
def test_a_method_adds_a_hint_to_the_refusals_that_it_can_explain(auth, on_400, on_403):
    assert bool(auth.refusal_hint(forbidden=False)) == on_400
    assert bool(auth.refusal_hint(forbidden=True)) == on_403
