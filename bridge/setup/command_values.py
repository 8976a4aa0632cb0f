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

from bridge.model.content.values import spellings_of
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
_PLAIN_WORD = re.compile(r"[A-Za-z][a-z]*([._/-][a-z]+)*")
_CLIENT = re.compile(r"\b(mysql|mariadb|psql|pg_|mongo|redis-cli|valkey-cli)")
_PASSWORD_VARIABLE = re.compile(r"\$\{?\w*(PASS|PWD)")

# Narrower than _BEFORE_PASSWORD, since no known value confirms these labels.
_BEFORE_ANY_PASSWORD = re.compile(
    r"(?<![^\s\0])(?:"
    r"(?i:-[\w.-]*(?:pass|password|passwd|pwd|secret|token|key|auth)|requirepass|masterauth)"
    r"(?:=|[\s\0]+(?![\s-]))"
    r"|(?P<short>-[ap][\s\0]+(?![\s-])|-p(?![\s\0]))"
    r"|(?:-u|--user)[=\s\0]*[^:/@\s\0]*:"
    r"|(?<=\0)>)"  # in an ACL of Redis
)
_WORD_OF_SCRIPT = re.compile(r"""(?:'[^'\0]*'|"[^"\0]*"|\\[^\0]|[^\s\0;&|)'"])*""")
_REST_OF_WORD = re.compile(r"[^\0]*")
_EXPANSION = re.compile(r""""?(?:\$[A-Z_][A-Z\d_]*(?![\w$-])|\$[{(]|`)""")
_ADDRESS = re.compile(r"\d{1,5}|(\d+\.){3}\d+(:\d+)?|\d{1,5}:\d{1,5}")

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
    needs_label = not is_distinctive(password) or _PLAIN_WORD.fullmatch(password)
    for spelling in dict.fromkeys((password, encoded)):
        for match in re.finditer(re.escape(spelling), text):
            start, end = match.span()
            before = text[max(0, start - _LONGEST_LABEL) : start]
            is_labelled = _BEFORE_PASSWORD.search(before) and _END_OF_VALUE.match(text, end)
            is_whole = not (before[-1:].isalnum() or text[end : end + 1].isalnum())
            if is_labelled or (is_whole and not needs_label):
                is_encoded = spelling != password or _BEFORE_VALUE_IN_URL.search(before)
                form = Form.IN_URL if is_encoded and spelling == encoded else Form.PASSWORD
                yield _Span(start, end, form)


def _user_spans(text: str, user: str, passwords: Collection[_Span]) -> Iterator[_Span]:
    """A user's name is often that of a database too, so it needs a label or its password.

    It counts only in a command that logs in: `gunicorn --user app` names a user of the system.
    """
    if not (passwords or _CLIENT.search(text) or _PASSWORD_VARIABLE.search(text)):
        return
    for match in re.finditer(re.escape(user), text):
        start, end = match.span()
        before = text[max(0, start - _LONGEST_LABEL) : start]
        is_labelled = _BEFORE_USER.search(before) and _END_OF_VALUE.match(text, end)
        precedes_password = re.search(r"""([\s\0"'=]|://|-u)\Z""", before) and any(
            _BETWEEN_USER_AND_PASSWORD.fullmatch(text, end, each.start) for each in passwords
        )
        if is_labelled or precedes_password:
            yield _Span(start, end, Form.USER)


def forms_in(words: Sequence[str], password: str, user: str | None = None) -> set[Form]:
    """Return the forms in which a command has a password, or its user."""
    text = "\0".join(words)
    passwords = list(_password_spans(text, password))
    users = _user_spans(text, user, passwords) if user else ()
    return {span.form for span in (*passwords, *users)}


def has_password(words: Sequence[str], password: str) -> bool:
    """Return whether a command may have a password, also where no edit would replace it.

    It must find all that ``pieces_of`` would, so even a part of a longer word counts.
    """
    is_inside = any(password in text for word in words for text in spellings_of(word))
    return (is_inside and is_distinctive(password)) or bool(forms_in(words, password))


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
    """Return a command that reads these values from their files; None if none is sure to work.

    A command that reads a file counts as free of its value. So it loses each copy, or none.
    """
    edited = _rewritten(words, _places("\0".join(words), values))
    passwords = (_password_of(each) for each in values if each.form is not Form.USER)
    if edited is None or any(has_password(edited, each) for each in passwords):
        return None
    return edited


def _rewritten(words: Sequence[str], places: Sequence[tuple[_Span, str]]) -> list[str] | None:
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
    pieces, done = [""], 0
    for span, name in places:
        if start <= span.start < start + len(word):
            pieces[-1] += word[done : span.start - start]
            if name == HIDDEN:
                pieces[-1] += HIDDEN
            else:
                pieces += (name, "")
            done = span.end - start
    pieces[-1] += word[done:]
    return pieces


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


def without_passwords(
    words: Sequence[str], known: Iterable[str], values: Collection[CommandValue] = ()
) -> list[str]:
    """Return a command that may be printed: with ``HIDDEN`` for known and labelled passwords.

    It reads ``values`` from their files if ``reading_from_files`` can do that.
    """
    text = "\0".join(words)
    places = _places(text, values) if reading_from_files(words, values) else []
    mask = bytearray(len(text))
    for start, end in (*_known_passwords(words, known), *_labelled_passwords(words)):
        if not any(start < span.end and span.start < end for span, _ in places):
            mask[start:end] = b"x" * (end - start)
    places += ((_Span(*run.span(), Form.PASSWORD), HIDDEN) for run in re.finditer(b"x+", mask))
    return _rewritten(words, sorted(places)) or []


def _known_passwords(words: Sequence[str], known: Iterable[str]) -> Iterator[tuple[int, int]]:
    text = "\0".join(words)
    inside = (each.written for each in Variable("", "", " ".join(words)).passwords)
    for password in filter(None, {*known, *filter(_may_be_password, inside)}):
        yield from ((span.start, span.end) for span in _password_spans(text, password))
        if is_distinctive(password):
            yield from (match.span() for match in re.finditer(re.escape(password), text))


def _labelled_passwords(words: Sequence[str]) -> Iterator[tuple[int, int]]:
    text = "\0".join(words)
    for label in _BEFORE_ANY_PASSWORD.finditer(text):
        start = label.end()
        is_script = _is_script(words, text.count("\0", 0, start))
        match = (_WORD_OF_SCRIPT if is_script else _REST_OF_WORD).match(text, start)
        value = match[0] if match else ""
        if label["short"]:  # most are something else, as in `-p 80`, `mkdir -p tmp` and `-port=80`
            step = re.split(r"[;&|\n]", text[:start])[-1]
            is_word = _PLAIN_WORD.fullmatch(value.partition("=")[0]) and not _CLIENT.search(step)
            if is_word or _ADDRESS.fullmatch(value):
                continue
        if value and _may_be_password(value):
            yield start, start + len(value)


def _may_be_password(text: str) -> bool:
    return not (_EXPANSION.match(text) or is_setting(text.strip("'\"")))
