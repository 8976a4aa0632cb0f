"""Merges the edit that `adopt --copy` prints into a stack file, as its reader would."""

import re

import yaml


def merge_printed_edit(file, output):
    text = re.search(r"(?ms)^# Merge this.*?\n\n", output)[0]
    stack = yaml.safe_load(file.read_text())
    for name, removed in re.findall(r"(?m)^  (\S+):\n    # Remove from .*: (.*)", text):
        service = stack["services"][name]
        kept = service["environment"].keys() - removed.split(", ")
        service["environment"] = {variable: service["environment"][variable] for variable in kept}
    file.write_text(yaml.safe_dump(_merged(stack, yaml.safe_load(text))))


def _merged(present, edit, key=""):
    if isinstance(present, dict) and isinstance(edit, dict):
        return present | {key: _merged(present.get(key), value, key) for key, value in edit.items()}
    is_added = key in ("secrets", "volumes", "constraints") and present
    return [*present, *edit] if is_added else edit
