"""Which keys of one secret, file or tree go together. Their models call these rules."""

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from bridge.config.prechecks import precheck_key_errors
from bridge.keys.base import KeyErrors
from bridge.model.configuration.desired import Content
from bridge.sources import kinds
from bridge.sources.kind import AnyKind
from bridge.sources.kv.kind import Kv
from bridge.sources.validation import as_mapping, template_config_errors

_PER_FILE_KEYS = ("format", "template", "decode", "password_file", "stack_keys", "adopt_names")


def secret_key_errors(secret: Mapping[str, Any]) -> KeyErrors:
    """Yield the errors between the keys of a secret."""
    yield from _source_errors(secret)
    yield from _all_files_errors(secret)
    files = as_mapping(secret.get("files"))
    if not files:
        yield from _keystore_errors(secret, secret)
        return
    for key in _keys_beside_files(secret, _PER_FILE_KEYS):
        yield key, "each of the `files` has its own: move this there"
    if isinstance(secret.get("alias"), str):
        yield ("alias",), "each of the `files` has its own name: move this there"
    for name, file in files.items():
        for subkey, message in _keystore_errors(as_mapping(file), secret):
            yield ("files", name, *subkey), message


def _source_errors(secret: Mapping[str, Any]) -> KeyErrors:
    """Yield the errors in the choice of the source, and for keys that its kind does not take."""
    given = [kind for kind in kinds.KINDS if secret.get(kind.key) is not None]  # `kv:` is absent
    if len(given) != 1:
        *others, last = (f"`{kind.key}`" for kind in kinds.KINDS)
        found = f"found {' and '.join(kind.key for kind in given)}" if given else "none is given"
        yield (), f"exactly one of {', '.join(others)} or {last} is needed; {found}"
        return  # the errors of several kinds would contradict each other
    (kind,) = given
    if not secret.get("files"):
        yield from kind.content_errors(secret)
    if "lease" in secret and not kind.source_type.leased:
        leased = ", ".join(f"`{each.key}`" for each in kinds.KINDS if each.source_type.leased)
        yield ("lease",), f"a version from `{kind.key}` has no lease: this is for {leased}"
    if "precheck" in secret and not kind.takes_precheck:
        yield ("precheck",), "it is for `kv`, `database` and `static`: leave this out"
    elif "precheck" in secret:
        yield from precheck_key_errors(secret["precheck"], is_issued=kind.source_type.leased)


def _all_files_errors(secret: Mapping[str, Any]) -> KeyErrors:
    if secret.get("files") != "all":
        return
    if "kv" not in secret:
        yield ("files",), "`all` is for `kv`: list the files"
    for key in _keys_beside_files(secret, ("format", "template", "stack_keys", "adopt_names")):
        yield key, "`files: all` makes a file of each field, named after it: leave this out"
    if "adopt_variables" in secret:
        yield ("adopt_variables",), "give that field an entry of its own, called `NAME_FIELD`"
    if "lease" in as_mapping(secret.get("kv")):
        yield (
            ("files",),
            "the files of a lease must move together, so list them",
        )
    for service, files in as_mapping(secret.get("services")).items():
        for file in map(as_mapping, files if isinstance(files, list) else [files]):
            if "target" in file and "file" not in file:
                yield ("services", service), "say with `file` which field gets that target"
    if isinstance(secret.get("alias"), str):
        yield ("alias",), "each field's alias is called `NAME_FIELD`: write `true`"


def _keys_beside_files(secret: Mapping[str, Any], keys: Iterable[str]) -> Iterator[tuple[str, ...]]:
    """Yield those of some keys that a secret has, and ``kv.field``."""
    yield from ((key,) for key in keys if key in secret)
    if "field" in as_mapping(secret.get("kv")):
        yield "kv", "field"


def _keystore_errors(file: Mapping[str, Any], secret: Mapping[str, Any]) -> KeyErrors:
    """Yield the errors of one of a secret's files; a secret without ``files`` is its own file."""
    if file.get("format") != "pkcs12":
        if "password_file" in file:
            yield ("password_file",), "it is for `format: pkcs12`: leave this out"
        return
    if "pki" not in secret:
        yield ("format",), "`pkcs12` is for `pki`; a keystore in KV takes `decode: base64`"
    elif "password_file" not in file:
        yield ("format",), "`pkcs12` needs `password_file` beside it"
    if "template_driver" in secret:
        yield ("format",), "Docker cannot expand a keystore: leave `template_driver` out"
    if "trailing_newline" in file:
        yield ("trailing_newline",), "a keystore is not text: leave this out"


def file_key_errors(file: Mapping[str, Any]) -> KeyErrors:
    """Yield the errors between the keys of one of a secret's ``files``."""
    takes_all_fields = file.get("format", "raw") != "raw"
    choices = ["field" in file, "template" in file, takes_all_fields]
    if choices.count(True) != 1:
        yield (), "exactly one of `field`, `template` and `format: json` or `dotenv` is needed"
    elif "template" in file:
        yield from template_config_errors(file)
    elif takes_all_fields and "decode" in file:
        yield ("decode",), "it is for one `field`: leave this out"


def tree_key_errors(tree: Mapping[str, Any]) -> KeyErrors:
    """Yield the errors of a tree, which are those of a KV secret with ``field`` one level up."""
    secret = {**tree, "kv": {"field": tree["field"]} if tree.get("field") else {}}
    errors = _all_files_errors(secret) if tree.get("files") else Kv().content_errors(secret)
    yield from ((key[-1:], message) for key, message in errors)
    yield from precheck_key_errors(tree.get("precheck"), is_issued=False)


def missing_field_error(kind: AnyKind, content: Content) -> str:
    """Return an error if a file uses a field that this kind's credentials lack; else empty.

    The error holds up only this secret, like a field that is missing from a KV version.
    """
    if not kind.source_type.leased:
        return ""  # the fields of a KV version are not known before it is read
    for name, file in content.files:
        # A kind checks fields only in templates, so write a field as one.
        template = "{{ fields[" + json.dumps(file.field) + "] }}" if file.field else file.template
        if template and (error := next(kind.content_errors({"template": template}), None)):
            return f"file {name}: {error[1]}"
    return ""
