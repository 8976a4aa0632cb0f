"""Predicts which names of a request a role refuses, or drops from the certificate."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from fnmatch import fnmatchcase
from ipaddress import ip_address, ip_network
from typing import Any

from bridge.sources.pki.source import PkiRole

Role = Mapping[str, Any]

_DNS_LABEL = r"[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_HOST = re.compile(rf"(?:\*\.)?(?:{_DNS_LABEL}\.)*{_DNS_LABEL}\.?")
_LOCALHOST_NAMES = ("localhost", "localdomain")


def host_names(source: PkiRole) -> list[str]:
    """Return the DNS names that a certificate gets; Vault drops the others silently."""
    in_ascii = map(_punycode, _alternative_names(source))
    return [name for name in in_ascii if _HOST.fullmatch(name)]


def _alternative_names(source: PkiRole) -> tuple[str, ...]:
    if source.common_name and not source.exclude_cn_from_sans:
        return (source.common_name, *source.alt_names)
    return source.alt_names


def _punycode(name: str) -> str:
    with suppress(UnicodeError):
        return name.encode("idna").decode()
    return name


def messages_for_refused_names(source: PkiRole, role: Role) -> Iterator[str]:
    """Yield each name that a certificate certainly cannot have, with the remedy."""
    yield from _messages_for_refused_common_name(source, role)
    for name in _alternative_names(source):
        if _would_vault_omit_name(name, role):
            if name in source.alt_names:  # a common name need not be a host's
                yield f"{name} is no host name, so Vault leaves it out: correct or remove it"
        elif remedy := _hint_if_role_refuses_name(name if "@" in name else _punycode(name), role):
            yield f"{source} does not allow {name}: {remedy}"
    yield from _messages_for_refused_ip_sans(source, role)
    yield from _messages_for_refused_uri_sans(source, role)


def _would_vault_omit_name(name: str, role: Role) -> bool:
    if "@" in name:
        return False
    if _is_wildcard(name) and not _is_openbao_role(role):
        name = name.replace("*", "x")  # Vault also takes a `*` within the first label
    return not _HOST.fullmatch(_punycode(name))


def _is_openbao_role(role: Role) -> bool:
    return "not_after_bound" in role


def allowed_names_depend_on_requester(role: Role) -> bool:
    """Return whether the allowed names depend on the requester, which only issuing reveals."""
    keys = ("allowed_domains_template", "allowed_uri_sans_template", "allow_token_displayname")
    return any(role.get(key) for key in keys)


def _messages_for_refused_common_name(source: PkiRole, role: Role) -> Iterator[str]:
    name, validations = source.common_name, role.get("cn_validations") or ()
    if not name:
        if role.get("require_cn"):
            yield f"{source} needs a `common_name`: give one, or set `require_cn=false` on it"
        return
    if "disabled" in validations:
        return
    form = "email" if "@" in name else "hostname"
    if validations and form not in validations:
        yield f"{source} does not allow {name}: add `{form}` to its `cn_validations`"
    elif remedy := _hint_if_role_refuses_name(name, role):
        yield f"{source} does not allow {name}: {remedy}"


def _hint_if_role_refuses_name(name: str, role: Role) -> str | None:
    domain = name.rpartition("@")[2]
    if "*" in domain and role.get("allow_wildcard_certificates") is False:
        return "set `allow_wildcard_certificates=true` on it"
    if name.count("@") > 1 or ("*" in domain and ("@" in name or not _is_wildcard(domain))):
        return "correct the name"
    if role.get("enforce_hostnames") and not _HOST.fullmatch(_punycode(domain.replace("*", "x"))):
        return "correct the name, or set `enforce_hostnames=false` on it"
    if role.get("allow_any_name") or role.get("allow_token_displayname"):
        return None
    if _is_in_allowed_domains(name, role):
        return None
    return "correct the name, or the role's `allowed_domains` and `allow_*`"


def _is_wildcard(domain: str) -> bool:
    return domain.count("*") == 1 and "*" in domain.partition(".")[0]


def _is_in_allowed_domains(name: str, role: Role) -> bool:
    domain = name.rpartition("@")[2]
    parent = domain.partition(".")[2] if "*" in domain else None
    subdomains = role.get("allow_subdomains")
    if role.get("allow_localhost"):
        is_subdomain = subdomains and domain.rpartition(".")[2] in _LOCALHOST_NAMES
        if is_subdomain or (parent or domain) in _LOCALHOST_NAMES:
            return True
    return any(
        _allowed_domain_covers_name(allowed, name, parent, role)
        for allowed in role.get("allowed_domains") or ()
    )


def _allowed_domain_covers_name(
    allowed: str, name: str, wildcard_parent: str | None, role: Role
) -> bool:
    """Return whether one of the role's ``allowed_domains`` covers a name, or may do so."""
    domain = name.rpartition("@")[2]
    if role.get("allowed_domains_template") and "{{" in allowed:
        return True
    if role.get("allow_bare_domains") and allowed.lower() in (name.lower(), domain.lower()):
        return True
    if role.get("allow_subdomains"):
        is_parent = wildcard_parent is not None and wildcard_parent.lower() == allowed.lower()
        if is_parent or domain.endswith(f".{allowed}"):
            return True
    if not role.get("allow_glob_domains") or "*" not in allowed:
        return False
    if _is_openbao_role(role):
        return _matches_vault_glob(name, allowed)
    return _matches_vault_glob(name.lower(), allowed.lower())


def _matches_vault_glob(text: str, glob: str) -> bool:
    """Match a glob as Vault does: only ``*`` is special."""
    return fnmatchcase(text, re.sub(r"[?\[]", r"[\g<0>]", glob))


def _messages_for_refused_ip_sans(source: PkiRole, role: Role) -> Iterator[str]:
    if source.ip_sans and not role.get("allow_ip_sans"):
        yield f"{source} allows no `ip_sans`: set `allow_ip_sans=true` on it"
        return
    networks = [ip_network(text, strict=False) for text in role.get("allowed_ip_sans_cidr") or ()]
    for address in source.ip_sans:
        if networks and not any(ip_address(address) in network for network in networks):
            yield f"{source} does not allow {address}: add it to its `allowed_ip_sans_cidr`"


def _messages_for_refused_uri_sans(source: PkiRole, role: Role) -> Iterator[str]:
    allowed = role.get("allowed_uri_sans") or ()
    if role.get("allowed_uri_sans_template") and any("{{" in glob for glob in allowed):
        return
    for uri in source.uri_sans:
        if not any(_matches_vault_glob(uri, glob) for glob in allowed):
            yield f"{source} does not allow {uri}: add it to its `allowed_uri_sans`"
