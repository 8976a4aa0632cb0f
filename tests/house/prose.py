"""Finds broken links to the documents; ``python -m tests.house.prose`` prints them."""

import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]

_FENCED = r"^ *(`{3,})[^\n]*\n.*?^ *\1 *$"
_BLOCK = re.compile(_FENCED, re.MULTILINE | re.DOTALL)
_LINK = re.compile(r"\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]+))?\)")
_HEADING = re.compile(r"^#{1,6} (.+)$", re.MULTILINE)
_PAGE_PATH = re.compile(
    r"(?:docs/|(?=(?:tutorial|how-to|reference|explanation|design)/))([\w./-]+\.md)(?:#([\w-]+))?"
)
"""A page's path in the repository, or below ``docs/`` as in a step of the bridge's advice."""
_SHIPPED = ("bridge", "compose", "config", "demo", "image", "docs/man")
"""The folders whose messages, alerts and generated files send users to a page."""


def links(page: Path) -> Iterator[tuple[int, str]]:
    """Yield the links of a page that lead to no file, or to no heading."""
    text = _BLOCK.sub(lambda match: re.sub(r"[^\n]", " ", match[0]), page.read_text())
    for link in _LINK.finditer(text):
        target = (page.parent / link[1]).resolve() if link[1] else page
        line = text.count("\n", 0, link.start()) + 1
        if not target.exists():
            yield line, f"there is no {link[1]}"
        elif link[2] and target.suffix == ".md" and link[2] not in _anchors(target):
            yield line, f"{link[1] or page.name} has no heading #{link[2]}"


def named_pages(file: Path) -> Iterator[tuple[int, str]]:
    """Yield the pages and headings that a source file names, and that do not exist."""
    for number, line in enumerate(file.read_text(errors="replace").splitlines(), start=1):
        for path, anchor in _PAGE_PATH.findall(line):
            target = ROOT / "docs" / path
            if not target.exists():
                yield number, f"there is no docs/{path}"
            elif anchor and anchor not in _anchors(target):
                yield number, f"docs/{path} has no heading #{anchor}"


def _shipped_files() -> list[Path]:
    """Leave out ``__pycache__``, where files such as ``a.pyc.1234`` come and go during imports."""
    files = (file for folder in _SHIPPED for file in (ROOT / folder).rglob("*"))
    return sorted(file for file in files if "__pycache__" not in file.parts and file.is_file())


@cache
def _anchors(page: Path) -> frozenset[str]:
    """Return the anchors of a page's headings, as GitHub and MkDocs make them."""
    text = _BLOCK.sub("", page.read_text())
    titles = (re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", match[1]) for match in _HEADING.finditer(text))
    return frozenset(re.sub(r"[^\w\- ]", "", t.strip().lower()).replace(" ", "-") for t in titles)


def _unlisted_pages() -> Iterator[str]:
    """Yield a complaint for each page that docs/README.md does not link to."""
    docs = ROOT / "docs"
    linked = {match[1] for match in _LINK.finditer((docs / "README.md").read_text())}
    for page in sorted(docs.glob("*/*.md")):
        if page.relative_to(docs).as_posix() not in linked:
            yield f"{page.relative_to(ROOT)}:1: add the page to docs/README.md"


def complaints() -> Iterator[str]:
    """Yield all broken links and unlisted pages, each with its file and line."""
    pages = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]
    for page in sorted(pages):
        for line, complaint in links(page):
            yield f"{page.relative_to(ROOT)}:{line}: {complaint}"
    for file in _shipped_files():
        for line, complaint in named_pages(file):
            yield f"{file.relative_to(ROOT)}:{line}: {complaint}"
    yield from _unlisted_pages()


if __name__ == "__main__":
    problems = list(complaints())
    print("\n".join(problems))
    sys.exit(bool(problems))
