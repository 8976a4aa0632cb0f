"""Reads the login credential from its files, again at each login."""

import re

from bridge.errors import LoginRefused, VaultUnreachable
from bridge.model.configuration.auth import Auth
from bridge.runtime.text_files import decode, read_bytes
from bridge.servers.vault.answers import HttpError, Json, data_of
from bridge.servers.vault.http import PROXY_REPLACES_TOKENS_HINT, Http

Files = tuple[bytes, ...]
"""The contents of a method's files, which identify a credential."""


def decode_and_strip(content: bytes) -> str:
    """Return a file's text without surrounding whitespace."""
    return decode(content, "utf-8-sig").strip()


class LoginCredential:
    """The credential files of the configured login method.

    Attributes:
        given: A user's token, in place of the content of a token file. If it is empty, no token
            is sent, so that an agent or a proxy adds its own.
        secret_id: The secret id of the latest login.
    """

    def __init__(self, http: Http, auth: Auth, given: str | None = None) -> None:
        self.given = given
        self._http = http
        self._auth = auth
        self.secret_id = ""
        self._secret_id_file_content: bytes | None = None

    def read(self) -> Files:
        """Read the files. Raises ``LoginRefused`` if one is unreadable or holds no credential."""
        if self.given == "" or not self._auth.files:
            return (b"",)  # there is nothing to read, which is not a failure
        return tuple(map(self._read_file, self._auth.files))

    def _read_file(self, name: str) -> bytes:
        try:
            content = self.given.encode(errors="replace") if self.given else read_bytes(name)
            text = decode_and_strip(content)
        except OSError as error:
            hint = "it holds the credential for Vault, see `vault.auth`"
            raise LoginRefused(f"cannot read {name} ({error.strerror})", hint=hint) from None
        if not text:
            problem = "is empty: it must hold the credential for Vault, see `vault.auth`"
        elif name == self._auth.bearer_file and not all("!" <= letter <= "~" for letter in text):
            problem = "holds more than a token: write one token into it, and nothing else"
        else:
            return content
        raise LoginRefused(f"{name or 'the given text'} {problem}")

    def login_body(self, files: Files) -> Json:
        """Return the body of the login request, and prepare the connection for it.

        Raises:
            LoginRefused: A wrapping token does not contain what it should.
            VaultUnreachable: Vault gives no usable answer.
        """
        body = self._auth.login_body([decode_and_strip(content) for content in files])
        if secret_id_file := self._auth.secret_id:
            content = files[self._auth.files.index(secret_id_file.path)]
            # The secret id is kept in memory, since a token can be unwrapped only once.
            if content != self._secret_id_file_content:
                text = decode_and_strip(content)
                if secret_id_file.wrapped:
                    mount, file = self._auth.mount, secret_id_file.path
                    text = _unwrap_secret_id(self._http, text, mount=mount, file=file)
                self.secret_id = text
                self._secret_id_file_content = content
            body["secret_id"] = self.secret_id
        if self._auth.client_certificate:
            self._http.close()  # only a new connection presents a certificate that was replaced
        return body


def _unwrap_secret_id(http: Http, token: str, *, mount: str, file: str) -> str:
    """Return the secret id in a wrapping token, which this uses up.

    Args:
        mount: The auth mount that must have issued the secret id.
        file: The token's file, for messages.

    Raises:
        LoginRefused: The token is invalid, wraps something else, or cannot pass the proxy.
        VaultUnreachable: Vault gives no usable answer.
    """
    try:
        # Look up the API path whose answer the token wraps. That does not use the token up.
        lookup = data_of(http.post("sys/wrapping/lookup", "", {"token": token}))
        path = str(lookup["creation_path"])
        if not re.fullmatch(rf"auth/{re.escape(mount)}/role/[^/]+/secret-id", path):
            raise LoginRefused(
                f"{file} wraps something else than a secret id of auth/{mount}",
                hint="somebody may have put it there: find out who, and make a fresh one",
            )
        if http.does_proxy_replace_tokens():
            raise LoginRefused(f"the secret id cannot be unwrapped: {PROXY_REPLACES_TOKENS_HINT}")
        return str(data_of(http.api(token).wrapping.unwrap())["secret_id"])
    except KeyError:
        raise VaultUnreachable("Vault's answer is not understood") from None
    except HttpError as error:
        if "wrapping token is not valid" not in error.text:
            raise LoginRefused(f"Vault does not unwrap {file} ({error.text})") from None
        raise LoginRefused(
            f"the wrapped secret id in {file} was opened before, or has expired",
            hint="a wrapped one serves a single start of the bridge; if this is the first, somebody"
            " else has it: revoke it, and make a fresh one",
        ) from None
