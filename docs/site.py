"""MkDocs hooks: docs/README.md defines the navigation, and links may leave ``docs/``.

On GitHub the pages link to files of the repository, such as ``../config/alerts.yml``. The site has
copies of them below ``repository/``.
"""

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).parents[1]
_DOCS, _OTHERS = "docs/", "repository/"
_LINK = re.compile(r"(?<=\]\()(?![a-z]+:|#)([^)#\s]+)")
_SHOWN = ("*.md", "LICENSE", "config/*", "compose/*", "tests/days/README.md")


def on_config(config: MkDocsConfig) -> MkDocsConfig:
    """Build the navigation from the sections of docs/README.md and their links."""
    nav: list[dict[str, Any]] = []
    _, *sections = (ROOT / "docs/README.md").read_text().split("\n## ")
    for section in sections:
        title, _, text = section.partition("\n")
        links = [link for link in _LINK.findall(text) if link.endswith(".md")]
        pages = [link.replace("../", _OTHERS) for link in links]
        if not nav:
            pages.insert(0, "README.md")
        nav.append({title: list(dict.fromkeys(pages))})
    config.nav = nav
    return config


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the files of the repository that pages link to."""
    for pattern in _SHOWN:
        for path in ROOT.glob(pattern):
            name = f"{_OTHERS}{path.relative_to(ROOT).as_posix()}"
            files.append(File.generated(config, name, abs_src_path=str(path)))
    return files


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Turn links within the repository into links within the site."""
    del config, files
    uri = page.file.src_uri
    outside = uri.startswith(_OTHERS)
    source = uri.removeprefix(_OTHERS) if outside else f"{_DOCS}{uri}"

    def moved(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(source), link[1]))
        inside = target.startswith(_DOCS)
        name = target.removeprefix(_DOCS) if inside else f"{_OTHERS}{target}"
        if target == "docs":
            name = "README.md"
        return posixpath.relpath(name, posixpath.dirname(uri) or ".")

    return _LINK.sub(moved, markdown)
