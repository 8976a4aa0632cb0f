"""Finds a credential in a command, and rewrites the command to read it from a secret's file.

`redis-server --requirepass abc` becomes a shell that reads the file, and passes its text as one
argument. A value never becomes part of a script's text, so whoever writes Vault cannot run code.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from posixpath import basename
from urllib.parse import quote, unquote

from bridge.model.swarm.command_line import SHELL
from bridge.setup.credential_variables import Variable, is_distinctive, is_setting

HIDDEN = "AS_BEFORE"
"""Stands in a printed command for a credential that stays there."""

# The words of a command are joined with NUL, which none of them can hold.
_BEFORE_PASSWORD = re.compile(
    r"""(?:(?i:pass|password|passwd|pwd|secret|token|key|auth)["']?[=:\s\0]+"""
    r"|[\s\0]-(?:p|[ap][\s\0]+)"
    r"|(?:://|[\s\0](?:-u|--user)[=\s\0]*)[^:/@\s\0]*:"
    r""")["']?\Z"""
)
_BEFORE_USER = re.compile(r"""(?:[\s\0]-[uU][\s\0]*|(?i:user|username)[=\s\0])["']?\Z""")
_BEFORE_VALUE_IN_URL = re.compile(r"://[^\s\0]*\Z")
_END_OF_VALUE = re.compile(r"""[\s\0"'@;&)]|\Z""")
_BETWEEN_USER_AND_PASSWORD = re.compile(r"""["']?[:\s\0]["']?""")
_LONGEST_LABEL = 200

_SHELLS = frozenset(("sh", "ash", "bash", "dash", "ksh", "zsh"))
_OPTION_FOR_SCRIPT = re.compile(r"-[a-z]*c[a-z]*")
_OPTION_FOR_CODE = re.compile(r"-[cer]|--(eval|execute|command)")
_NEXT_IN_SCRIPT = {
    "": re.compile(r"""\\.|(?<!\S)#.*|[()'"]"""),
    '"': re.compile(r'\\.|\$\(|"'),
    "'": re.compile("'"),
}
"""For each open quote, the tokens that open or close one, and those that hide such a token."""

_EXPANSIONS = {"": '"${%s}"', '"': "${%s}", "'": "'\"${%s}\"'"}


class Form(Enum):
    """The way in which a command has a part of a credential."""

    PASSWORD = auto()
    IN_URL = auto()
    USER = auto()


@dataclass(frozen=True, slots=True)
class CommandValue:
    """A text in a command, and the name of the file below /run/secrets that has it."""

    name: str
    value: str = field(repr=False)
    form: Form


@dataclass(frozen=True, order=True, slots=True)
class _Span:
    start: int
    end: int
    form: Form = field(compare=False)


def _password_spans(text: str, password: str) -> Iterator[_Span]:
    """A common word such as `postgres` counts only after a label such as `--password`."""
    encoded = quote(password, safe="")
    for spelling in dict.fromkeys((password, encoded)):
        for match in re.finditer(re.escape(spelling), text):
            start, end = match.span()
            before = text[max(0, start - _LONGEST_LABEL) : start]
            is_labelled = _BEFORE_PASSWORD.search(before) and _END_OF_VALUE.match(text, end)
            is_whole = not (before[-1:].isalnum() or text[end : end + 1].isalnum())
            if is_labelled or (is_whole and is_distinctive(password)):
                is_encoded = spelling != password or _BEFORE_VALUE_IN_URL.search(before)
                form = Form.IN_URL if is_encoded and spelling == encoded else Form.PASSWORD
                yield _Span(start, end, form)


def _user_spans(text: str, user: str, passwords: Collection[_Span]) -> Iterator[_Span]:
    """A user's name is often that of a database too, so it needs a label or its password."""
    for match in re.finditer(re.escape(user), text):
        start, end = match.span()
        before = text[max(0, start - _LONGEST_LABEL) : start]
        is_labelled = _BEFORE_USER.search(before) and _END_OF_VALUE.match(text, end)
        has_password = re.search(r"""([\s\0"'=]|://|-u)\Z""", before) and any(
            _BETWEEN_USER_AND_PASSWORD.fullmatch(text, end, each.start) for each in passwords
        )
        if is_labelled or has_password:
            yield _Span(start, end, Form.USER)


def forms_in(words: Sequence[str], password: str, user: str | None = None) -> set[Form]:
    """Return the forms in which a command has a password, or its user."""
    text = "\0".join(words)
    passwords = list(_password_spans(text, password))
    users = _user_spans(text, user, passwords) if user else ()
    return {span.form for span in (*passwords, *users)}


def _places(text: str, values: Collection[CommandValue]) -> list[tuple[_Span, str]]:
    """Return where a command has these values, from left to right, each with its name."""
    found = [
        (span, each.name)
        for each in values
        if each.form is not Form.USER
        for span in _password_spans(text, _password_of(each))
        if span.form is each.form
    ]
    passwords = [span for span, _ in found]
    for each in values:
        if each.form is Form.USER:
            found += ((span, each.name) for span in _user_spans(text, each.value, passwords))
    places: list[tuple[_Span, str]] = []
    for span, name in sorted(found, key=lambda place: (place[0].start, -place[0].end)):
        if not places or places[-1][0].end <= span.start:
            places.append((span, name))
    return places


def _password_of(value: CommandValue) -> str:
    return unquote(value.value) if value.form is Form.IN_URL else value.value


def reading_from_files(words: Sequence[str], values: Collection[CommandValue]) -> list[str] | None:
    """Return a command that reads these values from their files; None if none is sure to work."""
    places = _places("\0".join(words), values)
    result: list[list[str]] = []  # of each word: a text, a name, a text, and so on
    start = 0
    for index, word in enumerate(words):
        pieces = _pieces(word, start, places)
        start += len(word) + 1
        if pieces[1:] and _is_script(words, index):
            script = _script_that_reads(pieces)
            if script is None:
                return None
            pieces = [script]
        elif pieces[1:] and _may_be_code(words[index - 1], pieces):
            return None
        result.append(pieces)

    names = [name for pieces in result for name in pieces[1::2]]
    if not names:
        return [pieces[0] for pieces in result]
    return [SHELL, "-c", f"{_reads(names)}exec {' '.join(map(_quoted, result))}"]


def _pieces(word: str, start: int, places: Iterable[tuple[_Span, str]]) -> list[str]:
    pieces: list[str] = []
    done = 0
    for span, name in places:
        if start <= span.start < start + len(word):
            pieces += (word[done : span.start - start], name)
            done = span.end - start
    return [*pieces, word[done:]]


def _is_script(words: Sequence[str], index: int) -> bool:
    has_shell = any(basename(word) in _SHELLS for word in words[:index])
    return has_shell and _OPTION_FOR_SCRIPT.fullmatch(words[index - 1]) is not None


def _may_be_code(option: str, pieces: Sequence[str]) -> bool:
    """Return whether a program other than a shell may interpret a word, as `node -e` does."""
    return bool(_OPTION_FOR_CODE.fullmatch(option) or re.search("""['"(]""", "".join(pieces[::2])))


def _script_that_reads(pieces: Sequence[str]) -> str | None:
    script = pieces[0]
    for name, text in zip(pieces[1::2], pieces[2::2], strict=True):
        if "`" in script or "<<" in script:
            return None  # each of them has rules of its own for quotes
        script += _EXPANSIONS[_open_quote(script)] % _shell_variable(name) + text
    return _reads(pieces[1::2]) + script


def _open_quote(script: str) -> str:
    """Return the quote that is open at the end of a script; empty if none is."""
    opened, position = [""], 0
    while token := _NEXT_IN_SCRIPT[opened[-1]].search(script, position):
        position = token.end()
        if token[0] == (opened[-1] or ")") and opened[1:]:
            opened.pop()
        elif token[0] in ("'", '"'):
            opened.append(token[0])
        elif token[0] in ("(", "$("):
            opened.append("")
    return opened[-1]


def _reads(names: Iterable[str]) -> str:
    """Without its file, a server must not start with an empty password."""
    return "".join(
        f"{_shell_variable(name)}=$(cat /run/secrets/{name}) || exit; "
        for name in dict.fromkeys(names)
    )


def _shell_variable(name: str) -> str:
    return re.sub(r"\W|^(?=\d)", "_", name)


def _quoted(pieces: Sequence[str]) -> str:
    parts = (
        _EXPANSIONS[""] % _shell_variable(piece) if index % 2 else piece and shlex.quote(piece)
        for index, piece in enumerate(pieces)
    )
    return "".join(parts) or "''"


def without_passwords(words: Sequence[str], known: Iterable[str]) -> list[str]:
    """Return a command that may be printed: with ``HIDDEN`` for known and labelled passwords."""
    labelled = (each.written for each in Variable("", "", " ".join(words)).passwords)
    passwords = {*known, *(each for each in labelled if "$" not in each and not is_setting(each))}
    text = "\0".join(words)
    for password in sorted(filter(None, passwords), key=len, reverse=True):
        if is_distinctive(password):
            text = text.replace(password, HIDDEN)
        for span in sorted(_password_spans(text, password), reverse=True):
            text = text[: span.start] + HIDDEN + text[span.end :]
    return text.split("\0") if words else []
