"""Reading the files that hold the bridge's Vault credential."""

import codecs
from pathlib import Path
from unittest.mock import Mock

import pytest

from bridge.errors import LoginRefused
from bridge.model.configuration.auth import Auth
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.servers.vault.credential import LoginCredential, decode_and_strip
from bridge.servers.vault.http import Http, RateLimit

_CANARY = "c4n4ry"


@pytest.mark.parametrize(
    "content",
    [
        b"hvs.x",
        b"hvs.x\n",
        b"hvs.x\r\n",
        b" hvs.x\t\n\n",
        codecs.BOM_UTF8 + b"hvs.x\r\n",
    ],
)
def test_whitespace_and_byte_order_marks_are_stripped(content: bytes) -> None:
    """Some editors begin a file with a byte order mark."""
    assert decode_and_strip(content) == "hvs.x"


class Files:
    """Writes credential files and builds a ``LoginCredential`` for them."""

    def __init__(self, folder: Path) -> None:
        self.names = [folder / "first", folder / "second"]

    def write(self, *contents: bytes) -> None:
        for name, content in zip(self.names, contents, strict=False):
            name.write_bytes(content)

    def credential(self, method: str) -> LoginCredential:
        first, second = map(str, self.names)
        auths: dict[str, Auth] = {
            "token": TokenFile(first),
            "jwt": JwtLogin("bridge", first),
            "approle": AppRole(first, second),
            "wrapped": AppRole(first, second, secret_id_wrapped=True),
        }
        auth = auths[method]
        return LoginCredential(
            Http(
                VaultSettings(address="http://127.0.0.1:9", auth=auth), RateLimit(1.0, lambda: 0.0)
            ),
            auth,
        )


@pytest.fixture
def files(tmp_path: Path) -> Files:
    return Files(tmp_path)


def test_the_login_body_has_the_stripped_text_of_each_file(files: Files) -> None:
    files.write(codecs.BOM_UTF8 + b"one\n", codecs.BOM_UTF8 + b"two\n")
    approle, jwt = files.credential("approle"), files.credential("jwt")
    assert approle.login_body(approle.read()) == {"role_id": "one", "secret_id": "two"}
    assert jwt.login_body(jwt.read()) == {"role": "bridge", "jwt": "one"}


@pytest.mark.parametrize("method", ["token", "jwt", "approle", "wrapped"])
@pytest.mark.parametrize("content", [b"", b"\n", codecs.BOM_UTF8])
def test_an_empty_file_is_reported_and_nothing_is_sent(
    files: Files, method: str, content: bytes
) -> None:
    files.write(content, content)
    credential = files.credential(method)
    with pytest.raises(LoginRefused, match="first is empty"):
        credential.read()


@pytest.mark.parametrize("method", ["token", "wrapped"])
@pytest.mark.parametrize("content", [f"{_CANARY}\nx", f"{_CANARY} x", f"тoken{_CANARY}"])
def test_a_malformed_token_is_reported_without_quoting_it(
    files: Files, method: str, content: str
) -> None:
    """I6: such a token is not a valid header, and the header error would quote it."""
    file = files.names[0 if method == "token" else 1]
    files.write(*([b"role-id"] if method == "wrapped" else []), content.encode())
    credential = files.credential(method)
    with pytest.raises(LoginRefused) as raised:
        credential.read()
    refusal = raised.value
    assert f"{file} holds more than a token" in str(refusal)
    assert _CANARY not in str(refusal)


@pytest.mark.parametrize("method", ["token", "jwt", "approle", "wrapped"])
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-le"])
def test_another_encoding_is_reported_and_nothing_is_sent(files, method, encoding):
    """A wrong secret id would count towards Vault's lockout of the role."""
    role_id = [b"role-id"] if method in {"approle", "wrapped"} else []
    files.write(*role_id, f"{_CANARY}\r\n".encode(encoding))
    credential = files.credential(method)
    with pytest.raises(LoginRefused) as raised:
        credential.read()
    refusal = str(raised.value)
    assert str(files.names[len(role_id)]) in refusal
    assert "save the file as UTF-8" in refusal
    assert _CANARY not in refusal


def test_a_method_without_files_is_not_unreadable():
    class WithoutFiles(CertLogin):
        files = ()

    assert LoginCredential(Mock(), WithoutFiles("bridge", "", "")).read()
