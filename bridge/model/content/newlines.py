"""Helps to compare values that differ only in a trailing newline, as from ``echo`` and ``printf``.

Most programs strip the newline, so both values count as the same credential. Some programs do not,
so the values still count as different files.
"""

from bridge.model.content.payload import MAX_BYTES, Concealed


def without_newline(data: Concealed) -> bytes:
    """Return the bytes of a value without trailing newlines and carriage returns."""
    return data.reveal().rstrip(b"\r\n")


def newline_variants(data: Concealed) -> list[Concealed]:
    """Return the common variants of a value that differ only in their trailing newline.

    The engine never returns a Docker secret's value, and can only be asked whether it equals given
    bytes. So callers compare a Docker secret with each variant.
    """
    bare = without_newline(data)
    forms = dict.fromkeys((bare, bare + b"\n", bare + b"\r\n", data.reveal() + b"\n"))
    forms.pop(data.reveal(), None)
    return [Concealed(form) for form in forms if 0 < len(form) <= MAX_BYTES]
