"""A shell that asks for completions gets names or nothing, never an error."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from tests.support.lab import ROOT

_MAIN = "import sys; sys.argv[0] = 'vault-bridge'; from bridge.cli import main; main()"
_SECRETS = "secrets:\n  db_password: {}\n  db_user: {}\n  token: {}\n"


def completed(line: str, **environ: str) -> tuple[list[str], str]:
    """Return the completions for the last word of a line, and the output on stderr."""
    result = subprocess.run(
        [sys.executable, "-c", _MAIN],
        capture_output=True,
        text=True,
        cwd=ROOT,
        check=False,
        env={
            "PATH": os.environ["PATH"],
            "_VAULT_BRIDGE_COMPLETE": "bash_complete",
            "COMP_WORDS": line,
            "COMP_CWORD": str(line.count(" ")),
            **environ,
        },
    )
    return [item.partition(",")[2] for item in result.stdout.splitlines() if item], result.stderr


def test_names_of_secrets_are_offered(tmp_path: Path) -> None:
    """They come from the file that an option or variable names, which need not be valid."""
    file = tmp_path / "bridge.yaml"
    file.write_text(f"include: [more/*.yaml]\n{_SECRETS}")
    (tmp_path / "more").mkdir()
    (tmp_path / "more" / "db.yaml").write_text("secrets: {db_more: {}}")
    offered = ["db_more", "db_password", "db_user"]
    assert completed("vault-bridge rollback db_", BRIDGE_CONFIG=str(file)) == (offered, "")
    assert completed(f"vault-bridge -c {file} status t") == (["token"], "")


@pytest.mark.parametrize("text", [None, "secrets: ["])
def test_missing_or_broken_file_gives_no_names_and_no_error(
    tmp_path: Path, text: str | None
) -> None:
    file = tmp_path / "bridge.yaml"
    if text is not None:
        file.write_text(text)
    assert completed("vault-bridge status ", BRIDGE_CONFIG=str(file)) == ([], "")
    assert completed("vault-bridge forget ", BRIDGE_CONFIG=str(file)) == ([], "")


@pytest.mark.parametrize("before", ["-c", "init --ca", "evidence --public-key", "config convert"])
def test_names_of_files_are_left_to_the_shell(before: str) -> None:
    """The shell is told only that a file is expected, and the typed prefix."""
    assert completed(f"vault-bridge {before} bri") == (["bri"], "")


def test_zsh_script_loads_compinit_first() -> None:
    """Debian's default ``~/.zshrc`` loads completion, but an empty one does not."""
    script = CliRunner().invoke(cli, ["completion", "zsh"]).output
    assert script.index("compinit") < script.index("compdef _vault_bridge_completion")


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_each_shell_gets_its_own_script(shell: str) -> None:
    result = CliRunner().invoke(cli, ["completion", shell])
    assert result.exit_code == 0
    assert f"_VAULT_BRIDGE_COMPLETE={shell}_complete" in result.output
