"""The text of the scripts, and the values that may get into it."""

import shutil
import subprocess

import pytest

from bridge.setup.database_scripts.script import (
    SERVER_KINDS,
    BadOption,
    ScriptOptions,
    database_script,
)

_GOOD = {"kind": "mysql", "database": "My-App", "name": "My-App", "user": "app", "address": "db"}


@pytest.mark.delivery
@pytest.mark.parametrize("kind", SERVER_KINDS)
@pytest.mark.parametrize("action", ["setup", "leave"])
def test_shellcheck_finds_nothing(action, kind):
    assert shutil.which("shellcheck"), "`make test-delivery` installs shellcheck"
    options = ScriptOptions(**_GOOD | {"kind": kind, "client": "docker exec -i \"$DB\" 'a b'"})
    script = database_script(action, options)
    subprocess.run(["shellcheck", "-"], input=script, text=True, check=True)


@pytest.mark.parametrize("option", ["database", "name", "user", "address", "mount", "ca"])
def test_an_unsafe_value_is_refused_and_not_repeated(option):
    for character in "'\"`$;\\\n{%?&|*ä":
        with pytest.raises(BadOption, match=f"--{option}") as refusal:
            ScriptOptions(**_GOOD | {option: f"c4n4ry{character}x"})
        assert "c4n4ry" not in str(refusal.value)


@pytest.mark.parametrize(
    "change",
    [
        {"database": "mysql"},
        {"database": ""},
        {"name": "n" * 21},
        {"address": "db:65536"},
        {"address": "root:secret@db"},
        {"address": "one,two"},
        {"kind": "mongodb", "address": "one,two:65536"},
        {"mount": "../sys"},
        {"client": "psql\nreboot"},
        {"tls": "require", "ca": "ca.pem"},
    ],
)
def test_options_that_cannot_work_are_refused(change):
    with pytest.raises(BadOption):
        ScriptOptions(**_GOOD | change)


@pytest.mark.parametrize(
    ("address", "written"), [("db", "db:3306"), ("db:1", "db:1"), ("[::1]", "[::1]:3306")]
)
def test_an_address_gets_the_usual_port(address, written):
    script = database_script("setup", ScriptOptions(**_GOOD | {"address": address}))
    assert f"@tcp({written})/" in script
