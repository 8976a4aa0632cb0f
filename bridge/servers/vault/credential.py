"""Reads the login credential from its files, again at each login."""

from __future__ import annotations

from bridge.errors import LoginRefused
from bridge.model.configuration.auth import Auth
from bridge.runtime.text_files import decode, read_bytes
from bridge.servers.vault.answers import Json
from bridge.servers.vault.http import Http
from bridge.servers.vault.wrapping import unwrap_secret_id

Files = tuple[bytes, ...]
"""The contents of a method's files, which identify a credential."""


def decode_and_strip(content: bytes) -> str:
    """Return a file's text without surrounding whitespace."""
    return decode(content, "utf-8-sig").strip()


class LoginCredential:
    """The credential files of the configured login method.

    Attributes:
        given: A user's token, in place of the content of a token file.
        tokenless: Whether no token is sent, so that an agent or a proxy adds its own.
    """

    def __init__(self, http: Http, auth: Auth, given: str = "", *, tokenless: bool = False) -> None:
        self.given = given
        self.tokenless = tokenless
        self._http = http
        self._auth = auth
        self._last_secret_id: tuple[bytes, str] | None = None
        """The content of the secret id's file at the latest login, and the secret id in it."""

    @property
    def file_paths(self) -> tuple[str, ...]:
        """The paths of the credential files."""
        return self._auth.files

    @property
    def secret_id(self) -> str:
        """The secret id of the latest login."""
        if self._last_secret_id is None:
            raise AssertionError("there was no login")
        return self._last_secret_id[1]

    def read(self) -> Files:
        """Read the files; return an empty tuple if one is unreadable or holds no credential."""
        if self.tokenless or not self.file_paths:
            return (b"",)  # there is nothing to read, which is not a failure
        try:
            files = tuple(map(self._given_token_or_file_content, self.file_paths))
            return (
                ()
                if any(map(self._why_content_is_no_credential, self.file_paths, files))
                else files
            )
        except OSError:
            return ()

    def _given_token_or_file_content(self, name: str) -> bytes:
        return self.given.encode(errors="replace") if self.given else read_bytes(name)

    def unreadable_file_error(self) -> LoginRefused:
        """Return the error for a file that cannot be used."""
        for name in self.file_paths:
            try:
                problem = self._why_content_is_no_credential(
                    name, self._given_token_or_file_content(name)
                )
            except OSError as error:
                return LoginRefused(
                    f"cannot read {name} ({error.strerror})",
                    hint="it holds the credential for Vault, see `vault.auth`",
                )
            if problem:
                return LoginRefused(f"{name or 'the given text'} {problem}")
        return LoginRefused("the credential's files are just being written")

    def _why_content_is_no_credential(self, name: str, content: bytes) -> str:
        """Return why a file's content cannot be a credential, without quoting any of it."""
        text = decode_and_strip(content)
        if not text:
            return "is empty: it must hold the credential for Vault, see `vault.auth`"
        if name == self._auth.bearer_file and not all("!" <= letter <= "~" for letter in text):
            return "holds more than a token: write one token into it, and nothing else"
        return ""

    def login_body(self, files: Files) -> Json:
        """Return the body of the login request, and prepare the connection for it.

        Raises:
            LoginRefused: A wrapping token does not contain what it should.
            VaultUnreachable: Vault gives no usable answer.
        """
        body = self._auth.login_body([decode_and_strip(content) for content in files])
        if secret_id_file := self._auth.secret_id:
            content = files[self.file_paths.index(secret_id_file.path)]
            # The secret id is kept in memory, since a token can be unwrapped only once.
            if self._last_secret_id is None or self._last_secret_id[0] != content:
                text = decode_and_strip(content)
                if secret_id_file.wrapped:
                    mount, file = self._auth.mount, secret_id_file.path
                    text = unwrap_secret_id(self._http, text, mount=mount, file=file)
                self._last_secret_id = content, text
            body["secret_id"] = self.secret_id
        if self._auth.client_certificate:
            self._http.close()  # only a new connection presents a certificate that was replaced
        return body
