"""The rule for whether a text contains a value: it has the value's pieces, in a row.

A piece is a word, or any other single character. So `s3cret` lies in `-Ddb.password=s3cret` and in
`db:5432:shop:app:s3cret`, but not in `s3cret2`. A URL's user, host and database are parts of longer
pieces, since the password `postgres` must be freed some day.
"""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from urllib.parse import unquote, unquote_plus

from bridge.model.configuration.desired import Decode, may_be_a_credential
from bridge.model.content.fields import from_base64, leaves_of

MIN_COMPARED_LENGTH = 8
"""Shorter values, such as `true` or `5432`, are equal in two paths by chance."""

_URL = re.compile(r"[A-Za-z][\w+.:-]{0,63}://\S+")
_USER_PASSWORD = re.compile(r"://[^\s:/@]{0,256}:([^\s@]{1,1024}|[^\s/?#]{1,1024})@(?![^\s/?#]*@)")
_PARAMETER = re.compile(r"[?&;]password=([^&;\s]+)", re.IGNORECASE)

_PIECE = re.compile(r"\w+(?:-\w+)*|.", re.DOTALL)
_NAMES = re.compile(
    r"""
    # A longer user or database may be a token, as in Sentry's DSN, and so may the path of HTTP.
    (?P<start> \b (?: (?P<http>https?) | [a-z][a-z\d+]{0,31} ) :// )
    (?: (?P<user> [\w.%+-]{0,19}(?=[:@]) | ) (?P<password> (?:(?![?;&]\w+=)[^\s"]){0,1024} @ ) )?
    (?P<end> [\w.-]* (?::\d+\b)? (?(http) | (?:/[\w-]{1,19}(?![\w-]))? ) )
    | (?i:user|username|uid|host|server|db|dbname|database) = [a-z_]+ (?![^\s;&"'])
    """,
    re.VERBOSE,
)
_ESCAPE = re.compile(r"\\(.)")
_ATTACHED_OPTION = re.compile(r"(?<![\w-])(-[a-zA-Z])(?=\S)")

_NAME_OR_ADDRESS = re.compile(r"(hosts|users|host_?names?|user_name|pguser|pghost)$")
_MORE_THAN_A_NAME = re.compile(r"=|:(?!\d{1,5}(?![\w@])|//(?![^\s/]{0,256}@))")
_CREDENTIAL_NAME = re.compile(r"pass|pwd?$|secret|token|key|pin$", re.IGNORECASE)


def is_user_or_host(name: str, text: str) -> bool:
    """Guess that a field such as `dbUser` or `hosts.0` has no credential, as `bob:s3cret` has."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", re.sub(r"(\.\d+)+$", "", name)).lower()
    is_named_so = not may_be_a_credential(words) or bool(_NAME_OR_ADDRESS.search(words))
    return is_named_so and not _MORE_THAN_A_NAME.search(text)


def is_named_like_credential(name: str) -> bool:
    """Return whether even a short value of a field is no setting, such as `LOG_LEVEL=info`."""
    return bool(_CREDENTIAL_NAME.search(name))


def credential_in(text: str) -> str:
    """Return the part of a value that its owner would revoke: a URL's password, or else all."""
    match = _URL.fullmatch(text) and (_USER_PASSWORD.search(text) or _PARAMETER.search(text))
    return unquote(match[1]) if match else text


def percent_decoded(text: str) -> str:
    """Return a part of a URL as its parser hands it on."""
    return unquote(text)


def pieces_of(text: str) -> Iterator[str]:
    """Yield the pieces of a text."""
    position = 0
    for names in _NAMES.finditer(text):
        yield from _PIECE.findall(text, position, names.start())
        position = names.end()
        if names["password"] is None:
            yield names[0]
        else:
            yield names["start"] + names["user"]
            yield from _PIECE.findall(names["password"])
            yield f"@{names['end']}"
    yield from _PIECE.findall(text, position)


def spellings_of(text: str) -> set[str]:
    """Return a text as it is, and as its readers may decode it."""
    texts = {text}
    with suppress(ValueError, RecursionError):
        if text.lstrip().startswith(("{", "[")):
            leaves = leaves_of({"": json.loads(text)}).values()
            texts.update(leaf for leaf in leaves if isinstance(leaf, str))
        elif decoded := from_base64(text.encode(), Decode.BASE64):
            texts.add(decoded.decode())
    return {
        spelling
        for each in texts
        for spelling in (
            each,
            unquote(each),
            unquote_plus(each) if "=" in each else each,
            _ESCAPE.sub(r"\1", each),  # as in `.pgpass`, or for a shell
            _ATTACHED_OPTION.sub(r"\1 ", each),  # as in `mysql -ps3cret`
        )
    }
