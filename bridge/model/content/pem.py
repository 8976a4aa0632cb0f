"""Finds the PEM blocks in a file, and says which of them cannot be read.

A *PEM file* begins with a block, or with the text that OpenSSL prints before one. It is held to
what both OpenSSL and Go read, or for an OpenSSH key to what ssh reads. In any other file the blocks
are *embedded*, as in JSON, YAML or dotenv. These formats escape, indent and fold text in many ways,
so an embedded block in an unknown spelling passes. So do unknown types, such as PGP's.
"""

import re
from base64 import b64decode
from collections.abc import Sequence
from dataclasses import dataclass, field

from bridge.model.content.flaws import DamageSign
from bridge.model.content.public_keys import Loadable

CERTIFICATES = frozenset((b"CERTIFICATE", b"TRUSTED CERTIFICATE", b"X509 CERTIFICATE"))
PRIVATE_KEYS = frozenset(
    kind + b"PRIVATE KEY" for kind in (b"", b"RSA ", b"EC ", b"DSA ", b"ENCRYPTED ")
)
_OPENSSH_KEY = b"OPENSSH PRIVATE KEY"
_OPENSSH_MAGIC = b"openssh-key-v1\0"
_OTHER_LABELS = (
    _OPENSSH_KEY,
    b"CERTIFICATE REQUEST",
    b"DH PARAMETERS",
    b"EC PARAMETERS",
    b"PKCS7",
    b"PUBLIC KEY",
    b"RSA PUBLIC KEY",
    b"X509 CRL",
)

_DASHES = b"-----"
_BOM = b"\xef\xbb\xbf"
_SPACE = bytes(range(ord(" ") + 1))  # OpenSSL strips all of these from the end of a line
_SHORTEST_BODY = 40
_NEAR = 200
_CLOSING = {b">": b"</", b'"': b'"', b"'": b"'", b"\\": b""}

_MARKER = re.compile(
    rb"(BEGIN|END) (%b)(?! ?[A-Z0-9])"
    % b"|".join(sorted((*CERTIFICATES, *PRIVATE_KEYS, *_OTHER_LABELS)))
)
_COMMENT = re.compile(rb"^[ \t]*+[#;].*", re.MULTILINE)
_PEM_FILE_START = re.compile(rb"(?:%b)?\s*+-*+BEGIN " % _BOM)
_OPENSSL_TEXT = re.compile(rb"subject=|issuer=|Bag Attributes|Certificate:\s++Data:")
_OPENSSH_FILE = re.compile(rb"-----BEGIN %b-----\n[^-]*-----END [A-Z ]*-----\n" % _OPENSSH_KEY)
_SPELLED_OUT = re.compile(rb"B([^A-Z]{1,80}+)E\1G\1I\1N\1")
_CONTINUATION = re.compile(rb"\\\r?\n[ \t]*+(?:\\(?= ))?")
_FOLDED_MARKER = re.compile(rb"-(?:BEGIN|END)\s[A-Z0-9\s]{1,200}+-")
_ESCAPE = re.compile(rb"(?<!\\)\\++(?:u00([0-7][0-9a-fA-F])|(/)|[nrt\s])")
_ESCAPED_NEWLINE = re.compile(rb"\\[rn]")
_BASE64 = re.compile(rb"[A-Za-z0-9+/=]*")
_FULL_LINE = re.compile(rb"[A-Za-z0-9+/]{60}")
_DASH = re.compile(rb"-|\xe2\x80[\x90-\x95]")  # word processors replace hyphens
_HEADER = re.compile(rb"\s*+[A-Za-z][\w-]*+: ")


@dataclass(frozen=True, slots=True)
class Block:
    """One PEM block.

    Attributes:
        der: The decoded content; None if it is encrypted, damaged or in an unknown spelling.
        sign: The damage to the block, if any.
        has_intact_lines: Whether its lines are as OpenSSL or ssh needs them. Those of a sound
            embedded block need not be.
    """

    label: bytes
    der: bytes | None = field(default=None, repr=False)
    sign: DamageSign | None = None
    has_intact_lines: bool = False


def read_blocks(data: bytes) -> list[Block]:
    """Return the PEM blocks of a file, including the remains of damaged ones."""
    blocks = [
        Block(b"", sign=DamageSign.SPELLED_OUT)
        for match in _SPELLED_OUT.finditer(data)
        if data.endswith(b"-" + match[1], 0, match.start())
    ]
    if b"BEGIN" not in data and b"END" not in data:
        return blocks
    data = _COMMENT.sub(b"#", data)
    is_pem_file = _begins_with_block(data)
    if not is_pem_file:
        # Undo the folding of long lines, which YAML also applies inside a marker.
        data = _CONTINUATION.sub(b"", data)
        data = _FOLDED_MARKER.sub(lambda folded: b" ".join(folded[0].split()), data)
    markers = list(_MARKER.finditer(data))[::-1]
    while markers:
        marker = markers.pop()
        if markers and _enclose_block(marker, markers[-1]):
            end = markers.pop()
            blocks.append(_read_block(marker, end, is_pem_file=is_pem_file))
        elif _is_remainder_of_block(marker, is_pem_file=is_pem_file):
            blocks.append(Block(marker[2], sign=DamageSign.UNREADABLE))
    return blocks


def has_bare_blocks(data: bytes) -> bool:
    """Return whether a file may be meant for OpenSSL, which skips lines of text before a block.

    Between tags or quotation marks, or after a backslash, the block is a value in another format.
    """
    before = _COMMENT.sub(b"#", data).partition(_DASHES + b"BEGIN ")[0]
    closing = _CLOSING.get(before.rstrip()[-1:])
    is_value = closing is not None and closing in data.rpartition(_DASHES)[2]
    return _begins_with_block(data) or (before.endswith(b"\n") and not is_value)


def loadable_kinds(blocks: Sequence[Block]) -> tuple[Loadable, ...]:
    """Return each kind of which a file with bare blocks has some, and none with damaged lines."""
    by_kind = {
        Loadable.CERTIFICATE: [b for b in blocks if b.label in CERTIFICATES],
        # ssh reads both forms, so one may replace the other.
        Loadable.PRIVATE_KEY: [b for b in blocks if b.label in {*PRIVATE_KEYS, _OPENSSH_KEY}],
        Loadable.ANY_BLOCK: blocks,
    }
    return tuple(
        kind for kind, found in by_kind.items() if found and all(b.has_intact_lines for b in found)
    )


def _begins_with_block(data: bytes) -> bool:
    """Return whether this is a PEM file, and not one in which blocks are embedded."""
    data = _COMMENT.sub(b"#", data)
    start = len(data) - len(data.lstrip(b"#\r\n"))  # after the comments
    if _OPENSSL_TEXT.match(data):  # after the lines that OpenSSL prints before a block
        start = data.rfind(b"\n", 0, data.find(b"BEGIN ")) + 1
    return bool(_PEM_FILE_START.match(data, start))


def _has_its_dashes(marker: re.Match[bytes]) -> bool:
    data = marker.string
    return data.endswith(_DASHES, 0, marker.start()) and data.startswith(_DASHES, marker.end())


def _enclose_block(begin: re.Match[bytes], end: re.Match[bytes]) -> bool:
    are_pair = (begin[1], end[1]) == (b"BEGIN", b"END") and begin[2] == end[2]
    return are_pair and _has_its_dashes(begin) and _has_its_dashes(end)


def _is_remainder_of_block(marker: re.Match[bytes], *, is_pem_file: bool) -> bool:
    """Return whether a marker without a partner is left of a block, and is no mere mention."""
    data, start, end = marker.string, marker.start(), marker.end()
    if not _DASH.search(data, max(start - 3, 0), end + 3):
        return False
    if is_pem_file:
        return True
    if marker[1] == b"BEGIN":
        return bool(_FULL_LINE.search(data, end, end + _NEAR))
    return bool(_FULL_LINE.search(data, max(start - _NEAR, 0), start))


def _read_block(begin: re.Match[bytes], end: re.Match[bytes], *, is_pem_file: bool) -> Block:
    data, label = begin.string, begin[2]
    body = data[begin.end() + len(_DASHES) : end.start() - len(_DASHES)]
    start, stop = begin.start() - len(_DASHES), end.end() + len(_DASHES)
    line_start = data[max(start - _NEAR, 0) : start].rpartition(b"\n")[2]
    before = line_start.removeprefix(_BOM)
    after = data[stop : stop + _NEAR].partition(b"\n")[0]
    unescaped = _ESCAPE.sub(_unescape, body)
    has_own_lines = not before and body.startswith((b"\n", b"\r\n")) and _FULL_LINE.search(body)
    if _HEADER.match(unescaped):  # as in `Proc-Type: 4,ENCRYPTED`
        return Block(label, has_intact_lines=bool(has_own_lines))
    text = b"".join(unescaped.split())
    is_base64 = len(text) >= _SHORTEST_BODY and _BASE64.fullmatch(text)
    if not (is_pem_file or is_base64 or has_own_lines):
        return Block(label)  # an unknown spelling, or a placeholder
    der = _decode(text, label)
    if der is None:
        return Block(label, sign=DamageSign.UNREADABLE)

    if _runs_into_next_block(body, after):
        return Block(label, der, DamageSign.JOINED)
    if label == _OPENSSH_KEY:
        sign = _damage_to_openssh_lines(data, before, body, after)
    else:
        sign = _damage_to_lines(before, body, after)
    has_intact_lines = sign is None
    if has_intact_lines and line_start == _BOM:
        sign = DamageSign.BYTE_ORDER_MARK
    return Block(label, der, sign if is_pem_file else None, has_intact_lines)


def _unescape(match: re.Match[bytes]) -> bytes:
    if match[1]:
        return bytes.fromhex(match[1].decode())
    return match[2] or b"\n"


def _runs_into_next_block(body: bytes, after: bytes) -> bool:
    """Return whether the next block begins on a block's last line.

    Args:
        after: The rest of that line.
    """
    gap, next_block, _ = after.partition(_DASHES + b"BEGIN ")
    if not next_block:
        return False
    if _ESCAPED_NEWLINE.search(body):
        return not gap.strip(b" \t")
    if b"\n" in body:
        return not _ESCAPED_NEWLINE.sub(b"", gap).strip(b" \t")  # YAML keeps `\n` in single quotes
    return False  # all its line breaks were removed, which ``REFORMATTED`` covers


def _damage_to_lines(before: bytes, body: bytes, after: bytes) -> DamageSign | None:
    """Return why OpenSSL would not read a block of a PEM file whose base64 is whole.

    Args:
        before, after: The other text on the block's first and last line.
    """
    if b"\n" not in body or b"\\" in body:
        return DamageSign.REFORMATTED
    first, *lines, last = body.split(b"\n")
    if before.strip() or after.strip(_SPACE) or first.strip(_SPACE) or last.strip():
        return DamageSign.SHARED_LINE
    if before and not last:
        return DamageSign.SHARED_LINE  # as from an indented line in a template's loop
    if not all(line.strip() for line in lines[1:]):
        return DamageSign.UNREADABLE  # OpenSSL takes what precedes an empty line for headers
    return DamageSign.REFORMATTED if last else None


def _damage_to_openssh_lines(
    file: bytes, before: bytes, body: bytes, after: bytes
) -> DamageSign | None:
    """Return why ssh would not read a key whose base64 is whole. It skips empty lines."""
    if sign := _damage_to_lines(before, re.sub(rb"\n+", b"\n", body), after):
        return sign
    return None if _OPENSSH_FILE.match(file) else DamageSign.REFUSED_BY_SSH


def _decode(text: bytes, label: bytes) -> bytes | None:
    """Return the content of a block; None if it is no base64, or if a part is missing."""
    try:
        content = b64decode(text, validate=True)
    except ValueError:
        return None
    if label == _OPENSSH_KEY:
        return content if _is_whole_openssh_key(content) else None
    return _first_der_value(content)  # OpenSSL's trust settings may follow a certificate


def _is_whole_openssh_key(data: bytes) -> bool:
    """Return whether the lengths in a key add up, which needs no passphrase."""
    position = len(_OPENSSH_MAGIC)
    for part in ("cipher", "KDF", "KDF options", "number of keys", "public key", "private key"):
        length = int.from_bytes(data[position : position + 4])
        position += 4 if part == "number of keys" else 4 + length
    tag_length = len(data) - position  # some ciphers append an authentication tag
    return data.startswith(_OPENSSH_MAGIC) and tag_length in (0, 16)


def _first_der_value(data: bytes) -> bytes | None:
    """Return the ASN.1 value with which ``data`` begins; None if its lengths do not add up.

    ``cryptography`` cannot answer this. It raises the same error for a truncated certificate as for
    one that merely breaks a rule which OpenSSL does not enforce.
    """
    ends, position = [len(data)], 0
    while position + 2 <= ends[-1]:
        tag, length = data[position : position + 2]
        position += 2
        is_constructed, has_long_length = tag & 0x20, length & 0x80
        if has_long_length:
            size = length & 0x7F
            if not size:
                return data  # BER's indefinite length, which leaves nothing to add up
            length = int.from_bytes(data[position : position + size])
            position += size
        if position + length > ends[-1]:
            return None
        if is_constructed:
            ends.append(position + length)
        else:
            position += length
        while len(ends) > 1 and position == ends[-1]:
            ends.pop()
        if len(ends) == 1:
            return data[:position] if data[0] in b"\x30\x06" else None  # a sequence, or a curve
    return None
