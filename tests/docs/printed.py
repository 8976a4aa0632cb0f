"""Compares the outputs that a page prints with real ones."""

import re


def assert_shows_the_examples(output, section):
    """Each line of a section's ``text`` blocks is in the output; `…` stands for any text."""
    lines = "".join(re.findall(r"```text\n(.*?)```", section, re.DOTALL)).splitlines()
    assert lines
    for line in lines:
        parts = " ".join(line.split()).split("…")
        assert re.search(".*".join(map(re.escape, parts)), " ".join(output.split())), line
