"""`check` predicts the PKI engine's answer, and no service gets an invalid certificate."""

import re
import time
from itertools import product

import pytest
from cryptography import x509
from requests import HTTPError

from bridge.model.text.times import timestamp
from bridge.sources.checks import rounded_up_duration
from bridge.sources.pki.kind import check_role_supports_request
from bridge.sources.pki.source import PkiRole
from tests.backends.issuers import below
from tests.integration.pki_engine import (
    FILES,
    new_issuer,
    pki,  # noqa: F401
    pki_section,
    serve,
    served_certificate,
    write_role,
)
from tests.integration.vault_status import enable, stored, wait
from tests.support.granted import grant
from tests.support.leases import ROTATE_ON_PATH
from tests.support.processes import eventually

__all__ = ["below"]  # fixtures

# ruff: noqa: F811 - the fixture is imported

pytestmark = pytest.mark.backends

DOMAIN = {"allowed_domains": "shop.test"}
ROLES = [
    DOMAIN,
    DOMAIN | {"allow_bare_domains": True, "allow_localhost": False, "allow_ip_sans": False},
    DOMAIN | {"allow_subdomains": True, "require_cn": False, "allowed_uri_sans": "spiffe://a/*"},
    DOMAIN | {"allow_subdomains": True, "allow_wildcard_certificates": False},
    DOMAIN | {"allow_subdomains": True, "cn_validations": "disabled"},
    DOMAIN | {"allow_subdomains": True, "cn_validations": "email"},
    {"allowed_domains": "w*.shop.test", "allow_glob_domains": True},
    {"allow_any_name": True, "allowed_ip_sans_cidr": "10.0.0.0/8"},
    {"allow_any_name": True, "enforce_hostnames": False},
    {"allow_any_name": True, "key_type": "any"},
]
NAMES = [
    *("shop.test", "www.shop.test", "WWW.Shop.test", "a.b.shop.test", "*.shop.test", "other.test"),
    *("w*.shop.test", "a.*.shop.test", "shop_web", "me@shop.test", "me@a.shop.test", "localhost"),
    *("a.localhost", "\u00e4.shop.test", "evilshop.test"),
]
REQUESTS = [
    *({"common_name": name} for name in (*NAMES, "My Shop")),
    *({"common_name": "www.shop.test", "alt_names": (name,)} for name in NAMES),
    {"common_name": "My Shop", "exclude_cn_from_sans": True, "alt_names": ("www.shop.test",)},
    {"common_name": "other.test", "exclude_cn_from_sans": True, "alt_names": ("www.shop.test",)},
    {"common_name": "", "alt_names": ("www.shop.test",)},
    *({"common_name": "localhost", "ip_sans": (ip,)} for ip in ("10.0.0.1", "::1")),
    *({"common_name": "", "uri_sans": (uri,)} for uri in ("spiffe://a/b/c", "spiffe://b/a")),
]


def _gets_its_names(lab, source):
    try:
        answer = lab.vault.put(f"{source.mount}/{source.vault_path}", **source.request[1])
    except HTTPError:
        return False
    certificate = x509.load_pem_x509_certificate(answer["data"]["certificate"].encode())
    kind = x509.SubjectAlternativeName
    names = {
        name.value for e in certificate.extensions if isinstance(e.value, kind) for name in e.value
    }
    return names >= {name.encode("idna").decode() for name in source.alt_names} - {"WWW.Shop.test"}


def test_check_and_the_engine_agree_on_each_name(lab, pki):
    for number, role in enumerate(ROLES):
        lab.vault.put(f"{pki}/roles/r{number}", **{"key_type": "ec", "ttl": "1h", **role})
    differences = []
    for number, request in product(range(len(ROLES)), REQUESTS):
        source = PkiRole(namespace="", mount=pki, role=f"r{number}", **request)
        findings = list(
            check_role_supports_request(source, lab.vault.get(f"{pki}/roles/r{number}"), "")
        )
        if bool(findings) == _gets_its_names(lab, source):
            differences.append((number, request, [finding.message for finding in findings]))
    assert not differences, "\n".join(map(str, differences))


def _findings(lab, level, code):
    findings = lab.json("check", code=code)["findings"]
    own = (f for f in findings if f["where"] == f"secrets.{lab.name('tls')}")
    return " ".join(finding["message"] for finding in own if finding["level"] == level)


def _certificate_count(lab, mount):
    return len(lab.vault.call("LIST", f"{mount}/certs")["data"]["keys"])


def _write_older_policy(lab):
    """Give Vault a policy without the rule for issuers, and return the printed one."""
    printed = lab.json("policy")["policies"][lab.name("policy")]
    older = "\n".join(line for line in printed.splitlines() if "/issuer/" not in line)
    lab.vault.policy(lab.name("policy"), re.sub(r'"(alt_names|ttl)" += \[\],?', "", older))
    return printed


def test_a_policy_without_the_rule_for_issuers_fails_the_check_and_issues_nothing(lab, pki):
    lab.service("web")
    serve(lab, pki)
    printed = _write_older_policy(lab)
    issued = _certificate_count(lab, pki)
    assert "issuer" in _findings(lab, "error", 3)
    lab.cli("sync", code=3)
    assert _certificate_count(lab, pki) == issued

    lab.vault.policy(lab.name("policy"), printed)
    lab.cli("check")
    lab.cli("sync")
    assert lab.versions("tls_certificate") == {1}


@pytest.mark.parametrize(("behavior", "level"), [("err", "error"), ("truncate", "warning")])
def test_the_roles_max_ttl_replaces_the_mounts(lab, pki, behavior, level):
    lab.vault.put(f"sys/mounts/{pki}/tune", max_lease_ttl="20h")
    lab.vault.put(f"{pki}/issuer/first", issuer_name="first", leaf_not_after_behavior=behavior)
    write_role(lab, pki, "web", max_ttl="90h")
    lab.service("web")
    serve(lab, pki, ttl="40h")
    assert f"last {rounded_up_duration(40 * 3600)}" in _findings(lab, "ok", 0)
    serve(lab, pki, ttl="60h")
    code = 3 if level == "error" else 0
    assert "CN=first expires" in _findings(lab, level, code)
    lab.cli("sync", code=code)


@pytest.mark.parametrize("by_root", [False, True])
def test_revoked_issuer_is_reported_until_it_is_replaced(lab, pki, below, by_root):
    root, serial = below(pki)
    lab.service("web")
    serve(lab, pki)
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    if by_root:
        lab.vault.put(f"{root}/revoke", serial_number=serial)
    else:
        lab.vault.put(f"{pki}/issuer/default/revoke")
    bridge.wait_for("held", reason="CertificateInvalid")
    assert "CN=middle is revoked" in _findings(lab, "error", 3)
    eventually(lambda: "CN=middle is revoked" in lab.status(code=None)["tls"]["message"])
    output = lab.run("rotate", lab.name("tls"), "--wait", "--timeout", "3s", code=3).stderr
    assert "CN=middle is revoked" in " ".join(output.split())
    new_issuer(lab, pki, "second")
    bridge.wait_for("good", version=2)
    assert served_certificate(lab).issuer.rfc4514_string() == "CN=second"


def test_openbaos_bounds_are_foreseen(lab, pki):
    if "not_after_bound" not in lab.vault.get(f"{pki}/roles/web"):
        pytest.skip("HashiCorp Vault has no such keys")
    lab.service("web")
    serve(lab, pki)
    for key, hours in (("not_after_bound", 5), ("not_before", 1)):
        write_role(lab, pki, "web", **{key: timestamp(time.time() + hours * 3600)})
        assert key in _findings(lab, "error", 3)
        assert key in lab.json("sync", code=3)["secrets"][0]["message"]
    write_role(lab, pki, "web", not_before="")
    lab.cli("check")
    lab.cli("sync")


def test_expiring_chain_is_reported_and_nothing_invalid_is_issued(lab, pki, below):
    lab.service("web")
    serve(lab, pki, revoke=True)
    below(pki, root_ttl="25s")
    ends = time.time() + 25
    assert "CN=root expires" in _findings(lab, "error", 3)
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    bridge.wait_for("held", reason="LeaseEnding")
    bridge.wait_for("held", reason="CertificateInvalid")
    assert time.time() > ends - 5
    assert "CN=root" in lab.status(code=3)["tls"]["message"]
    assert len(bridge.lines("minted")) == 1
    new_issuer(lab, pki, "second")
    bridge.wait_for("good", version=2)
    bridge.wait_for("certificate_revoked", version=1)


def test_a_name_that_the_chain_forbids_is_not_issued(lab, pki, below):
    below(pki, permitted_dns_domains="api.shop.test")
    lab.service("web")
    serve(lab, pki)
    assert "CN=middle forbid www.shop.test" in _findings(lab, "error", 3)
    lab.cli("sync", code=3)
    serve(lab, pki, common_name="a.api.shop.test")
    lab.cli("sync")


@pytest.mark.parametrize("shift", ["-2h", "+12h"])
def test_a_wrong_clock_is_named(lab, pki, shift):
    lab.issued("tls", {}, pki=pki_section(pki), files=FILES)
    grant(lab)
    for command in ("check", "sync"):
        process = lab.start(command, within=("faketime", "-f", shift), DONT_FAKE_MONOTONIC="1")
        assert process.wait() == 3
        assert "Vault's clock is" in process.log.read_text()
    assert not lab.versions("tls_certificate")


@pytest.mark.parametrize("revoke", [False, True])
def test_a_certificate_that_stays_valid_is_reported_and_not_waited_for(lab, pki, revoke):
    write_role(lab, pki, "web", no_store=True)
    lab.service("web")
    lab.vault.write(lab.mount, ROTATE_ON_PATH, why="first")
    lease = {"grace": "1s", "rotate_on": {"mount": lab.mount, "path": ROTATE_ON_PATH}}
    lab.issued("tls", {"web": {}}, pki=pki_section(pki, revoke=revoke), files=FILES, lease=lease)
    enable(lab, lab.mount)
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    (first,) = lab.status()["tls"]["leases"]
    leaked = lab.swarm.read(lab.name("web"), lab.name("tls_certificate"))[0]
    lab.vault.write(lab.mount, ROTATE_ON_PATH, why="leaked")
    output = wait(lab, "--until", "unused", "--instance", lab.name("bridge"), path=ROTATE_ON_PATH)
    assert f"({first['serial']}) is still valid until {first['lease_ends']}" in " ".join(
        output.split()
    )
    former = {
        "version": 1,
        "serial": first["serial"],
        "expires": first["lease_ends"],
        "former": True,
    }
    assert stored(lab, "tls")["certificates"][1] == former
    bridge.stop()
    lab.cli("sync")
    failures = [line["message"] for line in bridge.lines("failed")]
    assert [first["lease_ends"] in message for message in failures] == [True] * revoke

    lab.vault.put(f"{pki}/revoke", certificate=leaked)
    assert lab.vault.get(f"{pki}/cert/{first['serial']}")["revocation_time"]
    lab.cli("sync")
    assert [entry["version"] for entry in stored(lab, "tls")["certificates"]] == [2]
