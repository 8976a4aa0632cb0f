"""Rules between the keys of a secret with ``files``."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from bridge.keys.base import Model
from bridge.model.configuration.desired import Content
from bridge.model.versions.names import MAX_NAME, name_of_file
from bridge.sources.kind import AnyKind
from bridge.sources.validation import Mistakes, mapping, of_template

_PER_FILE = ("format", "template", "decode")
_FOR_ONE_FILE = {
    "stack_keys": "`vault-bridge render COMPOSE_FILE` finds the key of each file",
    "adopt_names": "hand-made files are replaced, not adopted",
}


def files_in(secret: object) -> Mapping[str, Any]:
    """Return the raw ``files`` of a secret."""
    return mapping(mapping(secret).get("files"))


def for_its_kind(secret: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a secret as its kind is asked about it: with files, as if it took all fields."""
    if not files_in(secret):
        return secret
    plain = {key: value for key, value in secret.items() if key not in _PER_FILE}
    kv = {key: value for key, value in mapping(secret.get("kv")).items() if key != "field"}
    return plain | {"format": "json"} | ({"kv": kv} if kv else {})


def mistakes_in_files(data: Mapping[str, Any]) -> Mistakes:
    """Yield what is wrong with the ``files`` of all secrets."""
    secrets = mapping(data.get("secrets"))
    taken = {name.lower(): f"the secret `{name}`" for name in secrets}
    for name, secret in secrets.items():
        if files_in(secret):
            yield from _beside_files(name, secret)
        for file, given in files_in(secret).items():
            at, stem = ("secrets", name, "files", file), name_of_file(name, str(file))
            yield from (((*at, *key), text) for key, text in _of_content(mapping(given)))
            if len(stem) > MAX_NAME:
                yield at, f"`{stem}` has more than {MAX_NAME} characters: shorten one of the names"
            if other := taken.get(stem.lower()):
                yield (
                    at,
                    f"its Docker secrets are called {stem}_vN, as those of {other}: rename one",
                )
            taken[stem.lower()] = f"the file `{file}` of `{name}`"


def _beside_files(name: str, secret: Mapping[str, Any]) -> Mistakes:
    keys: list[tuple[str, ...]] = [(key,) for key in _PER_FILE if key in secret]
    keys += [("kv", "field")] if "field" in mapping(secret.get("kv")) else []
    for key in keys:
        yield ("secrets", name, *key), "each of the `files` has its own: move this there"
    for only, instead in _FOR_ONE_FILE.items():
        if only in secret:
            yield ("secrets", name, only), f"this is for a secret without `files`: {instead}"


def _of_content(file: Mapping[str, Any]) -> Iterator[tuple[tuple[str | int, ...], str]]:
    takes_all = file.get("format", "raw") != "raw"
    if ("field" in file) + ("template" in file) + takes_all != 1:
        yield (), "exactly one of `field`, `template` and `format: json` or `dotenv` is needed"
    elif "template" in file:
        yield from ((key[2:], message) for key, message in of_template("", file))
    elif takes_all and "decode" in file:
        yield ("decode",), "it is for one `field`: leave this out"


def lacking_field(kind: AnyKind, section: Model, content: Content) -> str:
    """Return what a file asks for that no credential of this kind has; empty if there is nothing.

    That holds only this secret, as a field does that a KV version lacks.
    """
    for name, file in content.files if kind.noun.leased else ():
        template = f"{{{{ fields[{json.dumps(file.field)}] }}}}" if file.field else file.template
        secret = {kind.key: section.model_dump(), "template": template}
        for key, message in kind.mistakes("", secret, {}) if template else ():
            if key[-1] == "template":
                return f"file {name}: {message}"
    return ""
