"""Reads and writes a JSON list one item at a time.

The engine's lists have no pages. That of 10,000 Docker secrets has 12 MB as text, and takes several
times as much memory if it is parsed as a whole.
"""

import codecs
import json
import re
from collections.abc import Iterable, Iterator
from itertools import batched
from typing import Any

CHUNK_SIZE = 64 * 1024
"""Bytes to read at a time."""

_ITEMS_IN_CHUNK = 50
_DECODER = json.JSONDecoder()
_OPENING, _COMMA = re.compile(r"\s*\[\s*"), re.compile(r"\s*,\s*")
_END_OF_ITEM = re.compile(r"\s*[,\]]")
_EMPTY_LIST, _CLOSING = re.compile(r"\s*\[\s*\]\s*"), re.compile(r"\s*\]\s*")


def parse_items(chunks: Iterable[bytes]) -> Iterator[Any]:
    """Yield the items of a list, whose text may be cut anywhere.

    Raises:
        ValueError: The text is no whole list. Its first items may have been yielded by then.
    """
    text, position = "", 0
    separator, ending = _OPENING, _EMPTY_LIST
    for piece in codecs.iterdecode(chunks, "utf-8"):
        text, position = text[position:] + piece, 0
        while start := separator.match(text, position):
            try:
                item, end = _DECODER.raw_decode(text, start.end())
            except ValueError:
                break  # the next chunk may complete it
            if not _END_OF_ITEM.match(text, end):
                break  # a number may go on
            yield item
            position, separator, ending = end, _COMMA, _CLOSING
    if not ending.fullmatch(text, position):
        raise ValueError("the text is no whole JSON list")


class EncodedList:
    """The text of a list, in chunks."""

    def __init__(self, items: Iterable[object]) -> None:
        self.chunks = [b"["]
        for batch in batched(items, _ITEMS_IN_CHUNK, strict=False):
            comma = "," if len(self.chunks) > 1 else ""
            self.chunks.append((comma + json.dumps(batch, separators=(",", ":"))[1:-1]).encode())
        self.chunks.append(b"]\n")
