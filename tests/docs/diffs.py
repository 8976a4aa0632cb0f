"""Applies the diffs that pages print. As a program, it reads one from stdin and edits its file.

    # shop.yml
           - db_password
    +      - api_key
     ...
     secrets:
    +  api_key: {external: true}

The first line names the file, and `` ...`` stands for lines that are left out. The program runs
in the shell of a page's reader, so it imports only the standard library.
"""

import re
import sys
from pathlib import Path

_HEADER = re.compile(r"\A# (\S+)\n")
_TRAILING_COMMENT = re.compile(r"(?<=\S) +#.*")


def file_of(diff: str) -> str | None:
    """Return the file that the first line of a diff names."""
    header = _HEADER.match(diff)
    return header[1] if header else None


def patched(text: str, diff: str) -> str:
    """Apply a diff. Each hunk must match in exactly one place, apart from trailing comments."""
    lines = text.splitlines()
    for hunk in _HEADER.sub("", diff).split("\n ...\n"):
        position = _start_of(hunk, lines)
        for line in hunk.splitlines():
            if line.startswith("-"):
                del lines[position]
                continue
            if line.startswith("+"):
                lines.insert(position, line[1:])
            position += 1
    return "\n".join(lines) + "\n"


def _start_of(hunk: str, lines: list[str]) -> int:
    before = [line[1:] for line in hunk.splitlines() if not line.startswith("+")]
    wanted = [_TRAILING_COMMENT.sub("", line) for line in before]
    present = [_TRAILING_COMMENT.sub("", line) for line in lines]
    starts = [n for n in range(len(lines) + 1) if present[n : n + len(wanted)] == wanted]
    assert len(starts) == 1, f"this hunk matches in {len(starts)} places:\n{hunk}"
    return starts[0]


if __name__ == "__main__":
    printed = sys.stdin.read()
    file = Path(file_of(printed))
    file.write_text(patched(file.read_text(), printed))
