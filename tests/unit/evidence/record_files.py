"""Files of records, and the command that reads them."""

import json

from click.testing import CliRunner

from bridge.cli import cli


def jsonl(records, indent=None):
    return "".join(json.dumps(record, indent=indent) + "\n" for record in records)


def run(*arguments, stdin=b""):
    command = ["-c", "none.yaml", "evidence", "--offline", *arguments]
    return CliRunner().invoke(cli, command, input=stdin)
