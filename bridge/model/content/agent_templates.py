"""Recognises a Vault Agent template, and says how to convert it.

Only the path shows which engine a template reads. Where it does not, the advice names no source.
"""

import json
import re

from bridge.model.content.fields import field_expression

_CALL = re.compile(r"(?:\{\{-?|\[\[-?|\bwith|\brange|:=|\()\s*(?:secrets?|pkiCert)\s+[\"`($]")
_REQUEST = re.compile(r"\b(?:secret|pkiCert)\s+[\"`]/?([\w./-]+)[\"`?]((?:\s+[\"`][^\"`]*[\"`])*)")
_PARAMETER = re.compile(r"(\w+)=([^\"`]*)")
_FIELD = re.compile(r"\.Data(?:\.data)?+(?:\.(\w+)|\s+\"([\w.-]+)\")")
_ENDPOINT = re.compile(
    r"(?P<mount>.+?)/(?:issuer/(?P<issuer>[^/]+)/(?=issue/))?"
    r"(?P<kind>data|creds|static-creds|issue)/(?P<rest>.+)"
)
_OTHER_ENGINES = re.compile(r"(?<![a-z])(aws|azure|consul|gcp|kubernetes|(open)?ldap|nomad|rabbit)")
_DATABASES = re.compile(r"database|(?<![a-z])(db|pg)|postgres|sql|maria|mongo|oracle")

_PKI_CERT_FIELD = re.compile(r"\.(Cert|Key|CAChain|CA)\b")
_PKI_CERT_FIELDS = {
    "Cert": "certificate",
    "Key": "private_key",
    "CA": "issuing_ca",
    "CAChain": "ca_chain",
}
_PKI_TEXTS = ("common_name", "ttl", "private_key_format")
_PKI_LISTS = ("alt_names", "ip_sans", "uri_sans")


def advice_for_vault_agent_template(template: str) -> str:
    """Return advice for converting a Vault Agent template; empty for any other syntax.

    The advice quotes only the path, the names of fields, and the names that a certificate is for.
    """
    fields = list(dict.fromkeys(plain or quoted for plain, quoted in _FIELD.findall(template)))
    if not (fields or _CALL.search(template)):
        return ""
    requests = dict(_REQUEST.findall(template))
    source = None
    if requests:
        path, arguments = next(iter(requests.items()))
        is_kv = ".Data.data" in template
        source = _source_section(path, dict(_PARAMETER.findall(arguments)), fields, is_kv=is_kv)

    steps = [f"put `{source}` beside `template`"] if source else []
    call = "pkiCert" if "pkiCert" in template else "secret"
    steps.append(f"leave out `with {call}` and its `end`")
    if call == "pkiCert" or (source or "").startswith("pki:"):
        names = (_PKI_CERT_FIELDS.get(n, n) for n in (*fields, *_PKI_CERT_FIELD.findall(template)))
        known = [name for name in dict.fromkeys(names) if name in _PKI_CERT_FIELDS.values()]
        expressions = _expressions(known)
        # `pkiCert` ends each field with a newline, and Vault does not.
        steps.append(f"and write the fields as {expressions}, each on a line of its own")
    else:
        steps.append(f"and write the fields as {_expressions(fields)}")
    return (
        f"this is Vault Agent's syntax, and the bridge takes Jinja2: {', '.join(steps)};"
        " `base64Encode`, `base64Decode` and `toJSON` are `b64encode`, `b64decode`"
        " and `tojson`" + ("; each path needs a secret of its own" if len(requests) > 1 else "")
    )


def _expressions(fields: list[str]) -> str:
    names = (name if name.isidentifier() else field_expression(name) for name in fields or ["NAME"])
    return ", ".join(f"`{{{{ {name} }}}}`" for name in names)


def _source_section(
    path: str, parameters: dict[str, str], fields: list[str], *, is_kv: bool
) -> str | None:
    """Return the key of a secret that reads what Vault Agent reads; None if that is not known."""
    if is_kv:
        # Vault Agent adds a missing `data/` after the mount.
        mount, found, rest = path.partition("/data/")
        if not found:
            mount, found, rest = path.partition("/")
        return f"kv: {{mount: {mount}, path: {rest}}}" if found else None
    endpoint = _ENDPOINT.fullmatch(path)
    if endpoint is None:
        return None  # KV version 1, or an engine that the bridge may not support
    mount, kind, rest = endpoint["mount"], endpoint["kind"], endpoint["rest"]
    if kind == "data":
        return f"kv: {{mount: {mount}, path: {rest}}}"
    if "/" in rest:
        return None  # no role has such a name
    if kind == "issue":
        return _pki_section(mount, rest, endpoint["issuer"], parameters)
    if parameters:
        return None  # they would belong in `leased.data`, and one may be a secret
    is_login = set(fields) <= {"username", "password"}
    is_database = is_login and _DATABASES.search(mount) and not _OTHER_ENGINES.search(mount)
    if kind == "static-creds":
        return f"static: {{mount: {mount}, roles: [{rest}]}}" if is_database else None
    if is_database:
        return f"database: {{mount: {mount}, role: {rest}}}"
    return f"leased: {{path: {path}}}"  # it serves any engine, that of databases too


def _pki_section(mount: str, role: str, issuer: str | None, parameters: dict[str, str]) -> str:
    keys = {"mount": mount, "role": role}
    if issuer:
        keys["issuer_ref"] = issuer
    if not parameters.keys() & {"common_name", *_PKI_LISTS}:
        keys["common_name"] = "NAME"  # the template computes it
    for name, value in parameters.items():
        if name == "ttl" and value.isdigit():
            keys[name] = f"{value}s"  # the bridge takes no duration without a unit
        elif name in _PKI_TEXTS:
            keys[name] = _yaml_text(value)
        elif name in _PKI_LISTS:
            keys[name] = f"[{', '.join(_yaml_text(item.strip()) for item in value.split(','))}]"
    return f"pki: {{{', '.join(f'{name}: {value}' for name, value in keys.items())}}}"


def _yaml_text(text: str) -> str:
    return text if re.fullmatch(r"\w[\w.-]*", text) else json.dumps(text)
