"""Finds the credentials in a field's text, so that two fields can be compared by value."""

import json
import re
from urllib.parse import unquote

from bridge.model.configuration.desired import may_be_a_credential
from bridge.model.content.fields import leaves_of

MIN_COMPARED_LENGTH = 8
"""Shorter values, such as `true` or `5432`, are equal in two paths by chance."""

_URL = re.compile(r"[A-Za-z][\w+.:-]{0,63}://\S+")
_USER_PASSWORD = re.compile(r"://[^\s:/@]{0,256}:([^\s/?#]{1,1024})@")
_PARAMETER = re.compile(r"(?:^|[?&;\s])password=([^&;\s]+)", re.IGNORECASE)
_UNESCAPED_PASSWORD = re.compile(r"://[^\s:/@]{0,256}:([^\s@]{1,1024})@")
"""People paste base64 into a URL as it is, and many clients take that."""

_NAME_OR_ADDRESS = re.compile(r"(hosts|users|host_?names?|user_name|pguser|pghost)$")


def is_user_or_host(name: str) -> bool:
    """Guess from its name that a field has no credential: `dbUser`, `PGHOST` or `hosts.0`."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", re.sub(r"(\.\d+)+$", "", name)).lower()
    return not may_be_a_credential(words) or bool(_NAME_OR_ADDRESS.search(words))


def credential_in(text: str) -> str:
    """Return the part of a value that its owner would revoke: a URL's password, or else all."""
    match = _URL.fullmatch(text) and (_USER_PASSWORD.search(text) or _PARAMETER.search(text))
    return unquote(match[1]) if match else text


def values_in(text: str) -> set[str]:
    """Return a text, the passwords of its URLs, and the same for each leaf if it is JSON."""
    texts = {text}
    if text.lstrip().startswith(("{", "[")):
        try:
            leaves = leaves_of({"": json.loads(text)})
        except ValueError, RecursionError:
            leaves = {}
        texts.update(leaf for leaf in leaves.values() if isinstance(leaf, str))
    patterns = _USER_PASSWORD, _UNESCAPED_PASSWORD, _PARAMETER
    passwords = {found for each in texts for pattern in patterns for found in pattern.findall(each)}
    return texts.union(passwords, map(unquote, passwords)) - {""}
