"""The version has one source, ``bridge.__version__``, and everything that names it follows."""

import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from bridge import __version__
from tests.house.source import ROOT

_TAG = re.compile(r"vault-swarm-bridge:(\d[\w.]*\w)")
_TEXTS = (".md", ".yml", ".yaml", ".py", ".sh", ".cfg", ".service")


def test_the_newest_heading_of_the_changelog_is_this_version() -> None:
    headings = re.findall(r"^## (.+)$", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert next(heading for heading in headings if heading != "Unreleased") == __version__


def test_documents_and_examples_name_the_image_of_this_version() -> None:
    files = [file for file in ROOT.glob("*.md") if file.name != "CHANGELOG.md"]
    for folder in ("bridge", "compose", "config", "demo", "docs"):
        files += [file for file in (ROOT / folder).rglob("*") if file.suffix in _TEXTS]
    tags = {(file, tag) for file in files for tag in _TAG.findall(file.read_text())}
    assert (ROOT / "README.md", __version__) in tags
    assert sorted(f"{file}: {tag}" for file, tag in tags if tag != __version__) == []


def test_the_steps_to_this_version_name_its_image() -> None:
    below_heading = (ROOT / "CHANGELOG.md").read_text().partition(f"\n## {__version__}\n")[2]
    assert set(_TAG.findall(below_heading.partition("\n## ")[0])) == {__version__}


def test_make_tags_the_image_with_this_version() -> None:
    commands = _run("make", "--dry-run", "image", cwd=ROOT)
    assert _TAG.findall(commands.partition("image/build.sh")[2])[0] == __version__


def test_a_release_needs_the_tag_of_this_version() -> None:
    _run("make", "tag-is-version", f"TAG=v{__version__}", cwd=ROOT)
    with pytest.raises(subprocess.CalledProcessError):
        _run("make", "tag-is-version", f"TAG=v{__version__}1", cwd=ROOT)


@pytest.mark.parametrize("is_checkout", [True, False])
def test_a_wheel_has_this_version_and_the_revision_of_its_checkout(
    tmp_path: Path, is_checkout: bool
) -> None:
    """Sources without a repository of their own do not take the commit of one around them."""
    source = tmp_path / "source"
    caches = shutil.ignore_patterns("__pycache__")  # other tests write there meanwhile
    shutil.copytree(ROOT / "bridge", source / "bridge", ignore=caches)
    shutil.copytree(ROOT / "docs/man", source / "docs/man")
    for name in ("pyproject.toml", "hatch_build.py", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, source)
    commit = _empty_commit(source if is_checkout else tmp_path)

    _run(sys.executable, "-m", "hatchling", "build", "--target", "wheel", cwd=source)
    (wheel,) = (source / "dist").iterdir()
    assert wheel.name.split("-")[1] == __version__
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tmp_path / "installed")
    lines = _run(sys.executable, "-m", "bridge", "--version", cwd=tmp_path / "installed").split(
        "\n"
    )
    assert lines[0] == f"vault-bridge, version {__version__}"
    revisions = [line.split()[1] for line in lines if line.startswith("Revision")]
    assert revisions == ([commit[:8]] if is_checkout else [])


def _empty_commit(folder: Path) -> str:
    author = ("-c", "user.name=test", "-c", "user.email=test@example.net")
    _run("git", "init", "--quiet", cwd=folder)
    _run("git", *author, "commit", "--quiet", "--allow-empty", "--message", "test", cwd=folder)
    return _run("git", "rev-parse", "HEAD", cwd=folder)


def _run(*command: str, cwd: Path) -> str:
    """Run a command without the variables of a calling ``make`` or of the user's git."""
    environ = {"PATH": os.environ["PATH"]}
    return subprocess.check_output(command, cwd=cwd, env=environ, text=True)
