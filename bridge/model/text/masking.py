"""Masks secret values that servers quote in their errors (I6), where that text enters the bridge.

The bridge keeps no values, so it cannot search for them. Instead it knows where each server starts
quoting. A value may contain any character, so the end of a quotation cannot be found, and
everything that may belong to it is removed.
"""

import re
from collections.abc import Iterable

MASK = "..."

# --- the engine -----------------------------------------------------------------------------------

_ENGINE_QUOTES = re.compile(
    r"(?P<payload>failed to expand templated (?:secret|config)(?: [\w.-]+)?): "
    r"|(?P<spec>expanding (?:env|mounts|hostname) failed): "
    r"|template: (?:expansion:|[^\s:]*:\d+:)"
    r"|(?P<other>invalid environment variable|environment variable value can't contain null"
    r"|unhealthy container(?=:))(?! \(masked\))"
)
"""The phrases after which the engine may quote a secret, a config or a service's variables.

Go's template errors quote with and without quotation marks, over several lines, and include what
the template has read from the service's other secrets.
"""

_POSITION = re.compile(r"template: [^\s:]*:(?P<line>\d+):(?P<column>\d+:)? ")
"""Go adds the column only to errors of a template that it has parsed."""

_TEMPLATE_ERRORS = (
    (r'function ".*" not defined', "an unknown function"),
    (r"undefined variable", "an undefined variable"),
    (r"unclosed|unterminated|unexpected EOF", "something is not closed"),
    (r"executing .*: error calling secret: ", "the service has no secret with that target"),
    (r"executing .*: error calling config: ", "the service has no config with that target"),
    (r"executing .*: (can't evaluate field|map has no entry)", "an unknown field"),
)
"""Replacement messages for the most frequent errors. None of Go's text is passed on."""

_TEMPLATE_REMEDY = "correct the template, or remove `template_driver` from a plain value"

_MOUNT_OPTIONS = re.compile(r"(, data: )\S*[^\s:]")
"""The options of a volume that cannot be mounted. CIFS options include a password."""

_URL_PASSWORD = re.compile(r"(://[^\s:/@]*:)\S+@(?!sha256:)")


def mask_engine_text(text: str) -> str:
    """Mask the parts of a task's error or an engine's response that may quote a secret value.

    Masking is idempotent, even if the masked text is embedded in a longer message.
    """
    if start := _ENGINE_QUOTES.search(text):
        before = text[: start.start()]
        unclosed = before.count("(") - before.count(")")
        text = before + _masked_engine_error(start, text[start.start() :]) + ")" * unclosed
    text = _MOUNT_OPTIONS.sub(rf"\1{MASK}", text)
    return _URL_PASSWORD.sub(rf"\1{MASK}@", text)


def _masked_engine_error(start: re.Match[str], error: str) -> str:
    if start["other"]:
        return f"{start['other']} (masked)"
    description = "an error in the template"
    if position := _POSITION.search(error):
        message = error[position.end() :]
        known = (
            text for pattern, text in _TEMPLATE_ERRORS if re.match(pattern, message, re.DOTALL)
        )
        cause = next(known, "an action fails" if position["column"] else "a syntax error")
        description = f"line {position['line']}: {cause}"
    details = f"({description}; the rest is masked, since it quotes content)"
    if start["spec"]:
        return f"{start['spec']} {details}"
    subject = start["payload"] or "failed to expand a template"
    return f"{subject} {details}: {_TEMPLATE_REMEDY}"


# --- databases, in Vault's errors -----------------------------------------------------------------

_DATABASE_MESSAGE = re.compile(r"\b(?:ERROR|FATAL|pq|mssql|ORA-\d+|Error \d{4}(?: \(\w{5}\))?): ")

_SYNTAX_ERROR_FRAGMENT = re.compile(r"""( near | string |\btype [\w ]+: )(?:["'].*["']|["'].*)""")
"""The fragment that a database quotes in a syntax error, often up to the statement's end."""

_QUOTED = re.compile(r"""(?<!\w)["'](?:.*["'](?!\w)|.*?(?= \(SQLSTATE \w{5}\)|$))""")
"""Text from the first quotation mark to the last. An apostrophe inside a word does not count."""

_FREE_TEXT = re.compile(
    r"(?<=ERROR: ).*(?= \(SQLSTATE P0)"
    r"|(?:(?<=Error 1644 \(45000\): )|(?<=LDIF: )|(?<=error parsing query: )"
    r"|(?<=with args beginning with: ))(?!\.\.\.).*"
)
"""Text that is quoted without quotation marks, by a procedure, LDAP, InfluxDB or Redis."""

_TOKEN_LIKE_TEXT = re.compile(r"[A-Za-z0-9-]{8,}")
_ADDRESS_OR_CODE = re.compile(r"\W*(?:[a-z0-9.-]+:\d{2,5}|ORA-\d+)\W*")
_SHORTEST_PASSWORD = 12


def mask_database_text(text: str) -> str:
    """Mask the parts of a database's error that may quote a password; see ``mask_statement``."""
    text = _FREE_TEXT.sub(MASK, _SYNTAX_ERROR_FRAGMENT.sub(rf"\1{MASK}", text))
    if start := _DATABASE_MESSAGE.search(text):
        text = text[: start.end()] + mask_statement(text[start.end() :])
    return _URL_PASSWORD.sub(rf"\1{MASK}@", text)


def mask_statement(text: str) -> str:
    """Mask the parts of a database's error that may quote an SQL statement with a password.

    A database parses a misplaced password as a name or a number. So every quotation is masked, and
    so is each word that looks like a generated password. Error codes and addresses are kept.
    """
    text = _QUOTED.sub(f'"{MASK}"', text)
    return " ".join(
        MASK if _looks_like_generated_password(word) else word for word in text.split(" ")
    )


def _looks_like_generated_password(word: str) -> bool:
    if _ADDRESS_OR_CODE.fullmatch(word):
        return False
    if any(_matches_all_patterns(run, "[A-Za-z]", r"\d") for run in _TOKEN_LIKE_TEXT.findall(word)):
        return True
    # A password policy may mix in other characters.
    return len(word) >= _SHORTEST_PASSWORD and _matches_all_patterns(word, "[A-Z]", "[a-z]", r"\d")


def _matches_all_patterns(text: str, *patterns: str) -> bool:
    return all(re.search(pattern, text) for pattern in patterns)


# --- answers to a request that contains a value ---------------------------------------------------

_MIN_REPEATED_LENGTH = 8
"""The number of consecutive matching characters that counts as a repeat of a value."""

_LONGEST_ANSWER = 2000


def mask_values(text: str, values: Iterable[str]) -> str:
    """Mask the secret ``values`` that a request sent, wherever the server's response repeats them.

    Fragments of a value are masked too.
    """
    shown = text[:_LONGEST_ANSWER]
    masked: set[int] = set()
    for value in filter(None, values):
        # A short value may occur inside other words, so match whole words only.
        if len(value) < _MIN_REPEATED_LENGTH:
            for word in re.finditer(rf"(?<!\w){re.escape(value)}(?!\w)", text):
                masked.update(range(*word.span()))
            continue
        for start in range(len(shown)):
            piece = text[start : start + _MIN_REPEATED_LENGTH]
            if len(piece) == _MIN_REPEATED_LENGTH and piece in value:
                masked.update(range(start, start + _MIN_REPEATED_LENGTH))
    parts = []
    for index, character in enumerate(shown):
        if index not in masked:
            parts.append(character)
        elif index - 1 not in masked:
            parts.append(MASK)
    return "".join(parts)


# --- text stored by earlier releases --------------------------------------------------------------


def mask_stored_text(text: str) -> str:
    """Mask a message from a label or a record, which an earlier release may have left unmasked."""
    text = mask_engine_text(text)
    if _DATABASE_MESSAGE.search(text) or _FREE_TEXT.search(text):
        return mask_database_text(text)
    return text
