"""A configuration of several files loads as one, and each error names its own file."""

from pathlib import Path
from typing import Any

import pytest

from bridge.config import Configuration, load
from bridge.config.one_file import merged_configuration, to_yaml
from bridge.config.yaml_file import read_with_includes
from bridge.errors import ConfigError
from bridge.model.configuration.desired import FileFields
from tests.unit.config.samples import ROOT

MAIN = """\
include: [conf.d/*.yaml]
vault:
  {address: "https://vault:8200", auth: {method: token, token_file: t}, custody: {token_role: b}}
x-common: &kv {mount: secret, field: password}
defaults:
  service: {uid: "1000", mode: "0400"}
  lease: {grace: 1m, rotate_every: 30d}
secrets:
  db:
    kv: {<<: *kv, path: db}
    services: {api: {mode: "0440"}, worker: , cron: [{target: a}, {target: b, uid: "5"}]}
"""
OTHER = "secrets:\n  conf:\n    kv: {mount: secret, path: conf, field: text}\n"
LEASED = """\
secrets:
  dsn: {database: {mount: d, role: r}, format: json, lease: {grace: 5s}}
"""


class Files:
    """Writes files and loads them."""

    def __init__(self, folder: Path) -> None:
        self.main = folder / "bridge.yaml"
        (folder / "conf.d").mkdir()
        self.write("bridge.yaml", MAIN)

    def write(self, name: str, text: str) -> Path:
        """Write a file relative to the main file's folder."""
        file = self.main.parent / name
        file.write_text(text)
        return file

    def load(self, **environ: str) -> Configuration:
        """Load the main file with its includes."""
        return load(str(self.main), environ)

    def names(self) -> list[str]:
        """Return the names of the configured secrets."""
        return [secret.name for secret in self.load().desired.secrets]

    def refused(self) -> list[str]:
        """Return the problems, with file names relative to the main file's folder."""
        with pytest.raises(ConfigError) as raised:
            self.load()
        return [str(p).removeprefix(f"{self.main.parent}/") for p in raised.value.problems]


@pytest.fixture
def files(tmp_path: Path) -> Files:
    return Files(tmp_path)


def test_each_load_finds_the_current_files(files: Files) -> None:
    assert files.names() == ["db"]
    files.write("conf.d/b.yaml", OTHER)
    added = files.write("conf.d/a.yaml", LEASED)
    files.write("conf.d/.a.yaml.swp", "no: {yaml")
    assert files.names() == ["db", "dsn", "conf"]
    added.unlink()
    files.write("conf.d/b.yaml", OTHER.replace("conf:", "config:", 1))
    assert files.names() == ["db", "config"]


def test_errors_are_reported_in_the_file_that_has_them(files: Files) -> None:
    files.write("conf.d/a.yaml", f"{OTHER}    wrong: 1\n  db: {{}}\npoll: {{interval: 1s}}\n")
    files.write("conf.d/b.yaml", "trees:\n  - kv: {mount: m, prefix: p}\n    name: 5\n")
    files.write("conf.d/c.yaml", "secrets: [\n")
    files.write("bridge.yaml", MAIN.replace("conf.d/*.yaml", "conf.d/*.yaml, none.yaml"))
    problems = files.refused()
    for expected in (
        "conf.d/a.yaml:4: secrets.conf.wrong: unknown key",
        "conf.d/a.yaml:5: secrets.db: given twice, also in",
        "conf.d/a.yaml:6: poll: an included file has `secrets` and `trees` only",
        "conf.d/b.yaml:",
        "conf.d/c.yaml:2: not YAML",
        "bridge.yaml:1: include[1]: there is no such file",
    ):
        assert any(line.startswith(expected) for line in problems), (expected, problems)
    (twice,) = (line for line in problems if "given twice" in line)
    assert "`services`" in twice  # how to join two entries
    a = str(files.main.parent / "conf.d/a.yaml")
    assert read_with_includes(str(files.main)).file_and_line("secrets.conf.kv") == (a, 3)


def test_defaults_fill_absent_keys(files: Files) -> None:
    files.write("conf.d/a.yaml", LEASED)
    db, dsn = files.load().desired.secrets
    assert {mapping.service: mapping.files for mapping in db.services} == {
        "api": (FileFields(uid="1000", mode=0o440),),
        "worker": (FileFields(uid="1000", mode=0o400),),
        "cron": (
            FileFields(target="a", uid="1000", mode=0o400),
            FileFields(target="b", uid="5", mode=0o400),
        ),
    }
    assert (dsn.lease.grace, dsn.lease.rotate_every) == (5, 30 * 86400)
    files.write("bridge.yaml", MAIN.replace("grace: 1m", "grace: soon"))
    (problem,) = files.refused()
    assert problem.startswith("bridge.yaml:7: defaults.lease.grace:")


@pytest.mark.parametrize("environ", [None, {"DOCKER_HOST": "unix:///run/other.sock"}])
def test_the_merged_file_loads_to_an_equal_configuration(
    files: Files, environ: dict[str, str] | None
) -> None:
    files.write("conf.d/a.yaml", LEASED)
    files.write("conf.d/b.yaml", OTHER)
    wanted = files.load(**(environ or {}))
    text = to_yaml(merged_configuration(str(files.main), environ))
    assert ("settle_max: 5m" in text) == (environ is not None)
    assert "bake" not in text  # written out, it would no longer follow health checks
    files.write("bridge.yaml", text)
    reloaded = files.load()
    assert (reloaded.desired, reloaded.settings) == (wanted.desired, wanted.settings)


def test_the_resolved_example_loads_to_an_equal_configuration(tmp_path: Path) -> None:
    example = ROOT / "config" / "bridge.example.yaml"
    whole: dict[str, Any] = merged_configuration(str(example), {})
    (tmp_path / "bridge.yaml").write_text(to_yaml(whole))
    resolved = load(str(tmp_path / "bridge.yaml"), {})
    assert resolved.desired == load(str(example), {}).desired


def test_a_pattern_that_matches_no_file_gives_a_warning(files: Files) -> None:
    """A folder may be empty for now, but a typo in the pattern would drop all its secrets."""
    files.write("bridge.yaml", MAIN.replace("conf.d/*.yaml", "confd/*.yaml"))
    warnings = files.load().warnings
    assert any("include[0]: no file matches this pattern" in warning for warning in warnings)
