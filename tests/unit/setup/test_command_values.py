"""A rewritten command gives its program the arguments that a hand edit would have given it."""

import json
import shlex
import subprocess
import sys
from urllib.parse import quote

import pytest

from bridge.setup.command_values import (
    CommandValue,
    Form,
    forms_in,
    reading_from_files,
    without_passwords,
)

PRINT = [sys.executable, "-IS", "-c", "import json, sys; print(json.dumps(sys.argv[1:]))"]
ODD = "a 'b' \"c\" $(id) `id` \\ ; * /@"
VALUES = [
    CommandValue("PW", "canary-1", Form.PASSWORD),
    CommandValue("PW.url", "canary-1", Form.IN_URL),
    CommandValue("WHO", "shop", Form.USER),
]


def run(words, folder):
    words = reading_from_files(words, VALUES)
    assert "canary" not in " ".join(words)
    words = [word.replace("/run/secrets", str(folder)) for word in words]
    return subprocess.run(words, capture_output=True, text=True, check=False)


@pytest.fixture
def files(tmp_path):
    for name, value in {"PW": ODD, "PW.url": quote(ODD, safe=""), "WHO": "other"}.items():
        (tmp_path / name).write_text(value)
    return tmp_path


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (["--requirepass", "canary-1", "", "$x y"], ["--requirepass", ODD, "", "$x y"]),
        (["-ushop", "-pcanary-1", "shop"], ["-uother", f"-p{ODD}", "shop"]),
        (["-H", "Authorization: Bearer canary-1"], ["-H", f"Authorization: Bearer {ODD}"]),
        (["amqp://shop:canary-1@mq/shop"], [f"amqp://other:{quote(ODD, safe='')}@mq/shop"]),
        (["set", "shop", "canary-1"], ["set", "other", ODD]),
    ],
)
def test_an_argument_gets_the_text_of_the_file(given, expected, files):
    assert json.loads(run([*PRINT, *given], files).stdout) == expected


@pytest.mark.parametrize(
    "script",
    [
        "{} -a canary-1",
        "{} -a 'canary-1'",
        '{} -a "canary-1"',
        '# it\'s a comment\n{} -a "canary-1"',
        "printf %s \"$({} -a 'canary-1')\"",
        '(: "it\'s" \\"); {} -a canary-1',
    ],
)
def test_a_script_reads_the_file_whatever_its_quotes(script, files):
    words = ["sh", "-ec", script.format(shlex.join(PRINT))]
    assert json.loads(run(words, files).stdout) == ["-a", ODD]


def test_without_its_file_the_program_does_not_start(tmp_path):
    result = run([*PRINT, "--requirepass", "canary-1"], tmp_path)
    assert (result.returncode, result.stdout) == (1, "")


@pytest.mark.parametrize(
    "words",
    [
        ["node", "-e", "login canary-1"],
        ["ruby", "db.auth('canary-1')"],
        ["sh", "-c", "cat <<'END'\ncanary-1\nEND"],
        ["sh", "-c", "echo `login 'canary-1'`"],
    ],
)
def test_a_value_inside_other_code_is_refused(words):
    assert reading_from_files(words, VALUES) is None


@pytest.mark.parametrize("copy", ["canary-1", r"canary\-1"])
def test_a_command_that_would_keep_a_copy_reads_no_file(copy):
    """Its place counts as gone once it reads the file."""
    words = ["sh", "-c", f"ldapsearch -w{copy} && exec app --password canary-1"]
    assert reading_from_files(words, VALUES) is None


def test_a_user_is_replaced_only_in_a_login():
    words = ["gunicorn", "--user", "shop", "shop:wsgi"]
    assert reading_from_files(words, VALUES) == words
    for script in ("mariadb-dump -h db -ushop shop", "app --user shop --password $DB_PASSWORD"):
        assert '"${WHO}"' in reading_from_files(["sh", "-c", script], VALUES)[2]


def test_a_common_word_counts_only_after_a_label():
    assert not forms_in(["pg_isready", "-h", "postgres", "postgres://db"], "postgres")
    assert forms_in(["redis-server", "--requirepass", "redis"], "redis") == {Form.PASSWORD}
    assert not forms_in(["run", "canary-12"], "canary-1")


def test_a_password_that_stays_is_not_printed():
    words = ["run", "--db-password=canary2", "-pcanary-3", "--key", "/etc/k", "--token=$TOKEN"]
    assert without_passwords(words, ["canary-3"]) == [
        *("run", "--db-password=AS_BEFORE", "-pAS_BEFORE"),
        *words[3:],
    ]
