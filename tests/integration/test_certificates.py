"""`pki`: certificates of a real engine, with exactly the printed policy."""

from cryptography import x509

from tests.integration.pki_engine import (
    new_issuer,
    pki,
    pki_section,
    serve,
    served_certificate,
    write_role,
)
from tests.support.granted import grant, labels_of
from tests.support.lab import Lab
from tests.support.processes import eventually

__all__ = ["pki"]  # fixtures


def _is_revoked(lab: Lab, mount: str, certificate: x509.Certificate) -> bool:
    number = certificate.serial_number
    serial = number.to_bytes((number.bit_length() + 7) // 8).hex(":")
    return bool(lab.vault.get(f"{mount}/cert/{serial}")["revocation_time"])


def test_a_new_issuer_and_a_revocation_each_bring_a_new_certificate(lab: Lab, pki: str) -> None:
    lab.service("web")
    serve(lab, pki, alt_names=["api.shop.test"], ip_sans=["127.0.0.1"], ttl="5h", revoke=True)
    lab.cli("check")
    assert lab.name("web") in lab.cli("plan", code=None)
    lab.sync()
    first = served_certificate(lab)
    names = first.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert {str(name.value) for name in names} == {"www.shop.test", "api.shop.test", "127.0.0.1"}
    (lease,) = lab.status()["tls"]["leases"]
    assert lease["kind"] == "certificate"
    assert "\\n" not in lab.cli("status", lab.name("tls"))
    assert int(lease["serial"].replace(":", ""), 16) == first.serial_number
    assert lease["lease_ends"] == f"{first.not_valid_after_utc:%Y-%m-%dT%H:%M:%SZ}"

    new_issuer(lab, pki, "second")
    lab.sync()
    second = served_certificate(lab)
    assert second.issuer.rfc4514_string() == "CN=second"
    assert (_is_revoked(lab, pki, first), _is_revoked(lab, pki, second)) == (True, False)

    bridge = lab.start()
    (lease,) = lab.status()["tls"]["leases"]
    lab.vault.put(f"{pki}/revoke", serial_number=lease["serial"])
    bridge.wait_for("minted", reason="LeaseVanished", version=3)
    bridge.wait_for("good", version=3)
    assert not _is_revoked(lab, pki, served_certificate(lab))


def _cross_sign(lab: Lab, mount: str, parent: str, csr: str, name: str) -> None:
    """Sign an intermediate with a root, and import it as an issuer of that name."""
    request = {"csr": csr, "common_name": "intermediate", "ttl": "40h"}
    signed = lab.vault.put(f"{mount}/issuer/{parent}/sign-intermediate", **request)["data"]
    imported = lab.vault.put(f"{mount}/issuers/import/cert", pem_bundle=signed["certificate"])
    (issuer,) = imported["data"]["imported_issuers"]
    lab.vault.put(f"{mount}/issuer/{issuer}", issuer_name=name)


def test_a_changed_chain_renews_only_the_certificates_whose_files_hold_it(
    lab: Lab, pki: str
) -> None:
    names = {"common_name": "intermediate", "key_type": "ec"}
    csr = lab.vault.put(f"{pki}/intermediate/generate/internal", **names)["data"]["csr"]
    _cross_sign(lab, pki, "first", csr, "signer")
    lab.vault.put(f"{pki}/issuer/signer", issuer_name="signer", manual_chain=["self", "first"])
    write_role(lab, pki, "web", issuer_ref="signer")
    lab.service("web", replicas=1)
    lab.issued("leaf", {}, pki=pki_section(pki), template="{{ certificate }}\n{{ private_key }}")
    serve(lab, pki)
    lab.sync()
    new_issuer(lab, pki, "second")
    _cross_sign(lab, pki, "second", csr, "crossed")
    lab.sync()
    assert lab.versions("tls_ca_chain") == {1}  # the signer's chain is as it was

    chain = ["self", "crossed", "second"]
    lab.vault.put(f"{pki}/issuer/signer", issuer_name="signer", manual_chain=chain)
    lab.sync()
    (served,) = lab.swarm.read(lab.name("web"), lab.name("tls_ca_chain"))
    certificates = x509.load_pem_x509_certificates(served.encode())
    issuers = [certificate.issuer.rfc4514_string() for certificate in certificates]
    assert issuers == ["CN=first", "CN=second", "CN=second"]
    lab.sync()
    assert (max(lab.versions("tls_ca_chain")), lab.versions("leaf")) == (2, {1})


def test_without_revoke_the_former_certificate_is_shown_as_valid(lab: Lab, pki: str) -> None:
    lab.service("web")
    serve(lab, pki)
    assert f"{pki}/revoke" not in lab.cli("policy")
    lab.sync()
    first = served_certificate(lab)
    assert "set `revoke: true`" in lab.run("rotate", lab.name("tls"), "--now", code=3).stderr
    lab.cli("rotate", lab.name("tls"))
    lab.sync()
    second = served_certificate(lab)
    assert not _is_revoked(lab, pki, first)
    assert [lease["version"] for lease in lab.status()["tls"]["leases"]] == [1, 2]
    assert "ended" not in labels_of(lab, "tls_ca_chain")[1] | labels_of(lab, "tls_certificate")[1]

    serve(lab, pki, revoke=True)
    lab.sync()
    assert [_is_revoked(lab, pki, lease) for lease in (first, second, served_certificate(lab))] == [
        1,
        1,
        0,
    ]


def test_configuration_error_is_named_and_holds_only_its_secret(lab: Lab, pki: str) -> None:
    write_role(lab, pki, "leased", generate_lease=True)
    write_role(lab, pki, "fixed", not_after="2099-01-01T00:00:00Z")
    write_role(lab, pki, "unstored", no_store=True)
    lab.vault.put(f"sys/mounts/{pki}-empty", type="pki")
    write_role(lab, f"{pki}-empty", "web")
    held = {
        "role": (pki_section(pki, role="wep"), "there is no role wep"),
        "mount": (pki_section("nothing"), "nothing is mounted at nothing/"),
        "issuer": (pki_section(f"{pki}-empty"), "no default issuer"),
        "leased": (pki_section(pki, role="leased"), "generate_lease=false"),
        "fixed": (pki_section(pki, role="fixed"), "a new one gains nothing"),
        "name": (pki_section(pki, common_name="other.test"), "does not allow other.test"),
        "long": (pki_section(pki, ttl="60h"), "give the role a new issuer, or lower `ttl`"),
    }
    issued = {
        "short": (pki_section(pki, ttl="10m"), "raise `ttl`"),
        "unstored": (pki_section(pki, role="unstored", revoke=True), "no_store=false"),
    }
    for name, (section, _) in (held | issued).items():
        lab.issued(name, {}, pki=section, format="json")
    lab.issued("key", {}, pki=pki_section(pki), template="{{ private_key }}")
    grant(lab)
    findings = lab.json("check", code=3)["findings"]
    errors = {f["where"]: f["message"] for f in findings if f["level"] == "error"}
    assert "without `certificate`" in errors.pop(f"secrets.{lab.name('key')}")
    for name, (_, message) in (held | issued).items():
        assert message in errors.pop(f"secrets.{lab.name(name)}")
    assert not errors
    bridge = lab.start()
    eventually(lambda: len(bridge.lines("minted")) == len(issued) + 1)
    bridge.wait_for("held", secret=lab.name("name"))
    status = lab.status(code=3)
    assert "other.test not allowed by this role" in status["name"]["message"]
    assert {name for name in status if status[name]["state"] == "Synced"} == {"key", *issued}
    lab.vault.unmount(f"{pki}-empty")
