"""Recognises a template of Vault Agent or consul-template, and says what to write instead."""

from __future__ import annotations

import re

from bridge.model.content.misread import reaching

_CALL = re.compile(r"(?:\{\{-?|\bwith|\brange|:=|\()\s*(?:secrets?|pkiCert)\s+[\"`($]")
_PATH = re.compile(r"\bsecret\s+[\"`]/?([\w.-]+)/(data/|creds/|static-creds/)?([\w./-]+)[\"`?]")
_FIELD = re.compile(r"\.Data(?:\.data)?+(?:\.(\w+)|\s+\"([\w.-]+)\")")


def agent_advice(template: str) -> str:
    """Return the bridge's form of a template that jinja2 cannot parse; empty if it is not Agent's.

    It quotes only the path and the names of fields.
    """
    fields = dict.fromkeys(plain or quoted for plain, quoted in _FIELD.findall(template))
    paths = list(dict.fromkeys(_PATH.findall(template)))
    if not (fields or _CALL.search(template)):
        return ""
    mount, kind, rest = paths[0] if paths else ("secret", "", "PATH")
    source = {
        "creds/": f"database: {{mount: {mount}, role: {rest}}}",
        "static-creds/": f"static: {{mount: {mount}, roles: [{rest}]}}",
    }.get(kind, f"kv: {{mount: {mount}, path: {rest}}}")
    names = (name if name.isidentifier() else reaching(name) for name in fields or ["password"])
    written = ", ".join(f"`{{{{ {name} }}}}`" for name in names)
    return (
        f"this is Vault Agent's syntax, and the bridge takes Jinja2: put `{source}` beside"
        " `template`, leave out `with secret` and its `end`, and write the fields as"
        f" {written}; `base64Encode`, `base64Decode` and `toJSON` are `b64encode`, `b64decode` and"
        " `tojson`" + ("; each path needs a secret of its own" if len(paths) > 1 else "")
    )
