"""No certificate that cannot work reaches nginx, while a client verifies each handshake."""

import re
import ssl
from functools import partial
from pathlib import Path

import pytest
import yaml

from bridge.errors import Exit
from bridge.model.content.payload import MAX_BYTES
from bridge.sources.pki.kind import Pki
from tests.backends.issuers import below  # noqa: F401
from tests.backends.nginx import accepts, start_nginx
from tests.integration.pki_engine import pki, pki_section, write_role  # noqa: F401
from tests.support.granted import grant
from tests.support.holders import Load
from tests.support.pem import EXPIRED, ISSUER, NEW, OLD, ROOT, THIRD
from tests.support.processes import eventually
from tests.support.swarm import PrivateSwarm

pytestmark = pytest.mark.backends

TARGETS = {"api": [{"file": name, "target": name} for name in ("cert", "key")]}
KEY = {"field": "private_key"}


@pytest.fixture
def nginx(lab, require):
    require("nginx")
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    return start_nginx(lab, 1)


def words(result):
    return " ".join((result.stdout + result.stderr).split())


def watch_for_leaks(lab, *pems):
    lab.canaries += [line for pem in pems for line in pem.splitlines()[1:3] if len(line) > 40]


def test_only_a_working_pair_from_kv_is_rolled_out(lab, nginx):
    def write(cert, key):
        watch_for_leaks(lab, cert, key)
        return lab.vault.write(lab.mount, "tls", cert=cert, key=key)

    def wait(version, code):
        arguments = f"{lab.mount}/tls", "--version", str(version), "--until", "unused"
        environ = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
        return words(lab.run("wait", *arguments, code=code, **environ))

    write(OLD.cert + ISSUER.cert, OLD.key)
    lab.secret("tls", TARGETS, files={name: {"field": name} for name in ("cert", "key")})
    auth = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(vault={"address": lab.vault.address, "auth": auth, "status": {"mount": lab.mount}})
    lab.sync()
    first = nginx.held()
    client = ssl.create_default_context(cadata=ROOT.cert)
    client.verify_flags &= ~ssl.VERIFY_X509_STRICT
    load = Load(nginx, partial(accepts, lab, nginx, context=client, name="www.example.net"), 0.2)
    try:
        lab.start()
        for cert, key, cause in (
            (EXPIRED.cert + ISSUER.cert, EXPIRED.key, "has expired"),
            (NEW.cert.strip() + ISSUER.cert, NEW.key, "on the last line of another"),
            (NEW.cert + "\n".join(ISSUER.cert), NEW.key, "single characters"),
            (NEW.cert + ISSUER.cert[:300], NEW.key, "cut off"),
            (NEW.cert + ISSUER.cert, OLD.key, "does not fit"),
        ):
            output = wait(write(cert, key), Exit.HELD)
            assert cause in output
            assert "may be revoked" not in output
        assert "does not fit" in words(lab.run("check", "--values", code=Exit.HELD))
        assert nginx.held() == first

        wait(write(NEW.cert + ISSUER.cert, NEW.key), Exit.DONE)
        load.wait_for(nginx.held())
        crlf = (THIRD.cert + ISSUER.cert + THIRD.key).replace("\n", "\r\n")
        wait(write(crlf, crlf), Exit.DONE)
        load.wait_for(nginx.held())
    finally:
        load.stop()
    assert not load.failures
    assert len({files["cert"] for files in load.accepted}) == 3


def test_a_broken_template_issues_nothing_and_a_loop_works(lab, nginx, pki, below):  # noqa: F811
    def configure(template):
        files = {"cert": {"template": template}, "key": KEY}
        lab.issued("tls", {}, pki=pki_section(pki), files=files)
        lab.change("tls", services={lab.name("api"): TARGETS["api"]})

    def issued():
        return len(lab.vault.get(f"{pki}/certs?list=true")["keys"])

    root, _ = below(pki)
    before = issued()
    configure("{{ certificate }}{{ issuing_ca }}")
    for command in ("check", "sync"):
        assert "on the last line of another" in words(lab.run(command, code=Exit.HELD))
    assert issued() == before

    configure("{{ certificate }}\n{% for ca in ca_chain %}{{ ca }}\n{% endfor %}")
    lab.cli("check")
    lab.cli("sync")
    client = ssl.create_default_context(cadata=lab.vault.get(f"{root}/cert/ca")["certificate"])
    assert accepts(lab, nginx, nginx.tasks()[0], client, "www.shop.test")

    configure("{{ certificate }}\n{{ ca_chain | join(',') }}")
    lab.start()
    lab.cli("rotate", lab.name("tls"))
    eventually(lambda: "nothing was issued" in lab.status(code=None)["tls"]["message"], 60)
    assert issued() == before + 1


def test_a_template_is_judged_by_the_chain_of_its_role(lab, pki, below):  # noqa: F811
    above_issuer = "{{ ca_chain | replace(issuing_ca, '') }}"
    lab.issued("tls", {}, pki=pki_section(pki), template=above_issuer)
    assert "TemplateFailed: the value is empty" in words(lab.run("check", code=Exit.HELD))

    below(pki)
    lab.cli("check")
    lab.cli("sync")
    assert lab.versions("tls") == {1}


def test_a_template_in_use_is_still_renewed_with_a_warning(lab, pki, monkeypatch):  # noqa: F811
    lab.issued("tls", {}, pki=pki_section(pki), template="{{ certificate }}{{ private_key }}")
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(Pki, "template_fault", lambda *_: None)
        lab.sync()
    assert "on the last line of another" in words(lab.run("check"))
    lab.cli("rotate", lab.name("tls"))
    lab.cli("sync")
    assert max(lab.versions("tls")) == 2
    assert lab.status()["tls"]["reason"] == "ContentDamaged"


def test_a_leased_certificate_is_judged_too(lab, pki):  # noqa: F811
    write_role(lab, pki, "web", generate_lease=True)
    request = {"path": f"{pki}/issue/web", "method": "POST", "data": {"common_name": "a.shop.test"}}
    lab.issued("tls", {}, leased=request, template="{{ certificate }}\n{{ private_key }}")
    grant(lab)
    lab.sync()
    lab.change("tls", template="{{ certificate }}{{ private_key }}")
    lab.cli("rotate", lab.name("tls"), code=None)
    assert "on the last line of another" in words(lab.run("sync", code=Exit.HELD))
    assert lab.versions("tls") == {1}


def test_the_advice_for_a_vault_agent_template_works(lab, pki):  # noqa: F811
    call = f'pkiCert "{pki}/issue/web" "common_name=a.shop.test" "ttl=5h"'
    lab.secret(
        "tls", {}, template=f"{{{{ with {call} }}}}{{{{ .Cert }}}}{{{{ .Key }}}}{{{{ end }}}}"
    )
    advice = words(lab.run("check", code=None))
    source = yaml.safe_load(re.search(r"put `(.*?)` beside", advice)[1])
    lab.issued("tls", {}, **source, template="\n".join(re.findall(r"{{ \w+ }}", advice)))
    lab.cli("check")
    lab.cli("sync")
    assert lab.versions("tls") == {1}


@pytest.mark.parametrize("form", ["der", "pkcs8"])
def test_each_kind_of_key_that_vault_issues_is_judged(lab, pki, form):  # noqa: F811
    kinds = [("rsa", 2048), ("rsa", 3072), ("rsa", 4096), ("ed25519", 0)]
    kinds += [("ec", bits) for bits in (224, 256, 384, 521)]
    names = [f"{key_type}{bits}" for key_type, bits in kinds]
    for name, (key_type, bits) in zip(names, kinds, strict=True):
        lab.vault.put(f"{pki}/roles/{name}", allow_any_name=True, key_type=key_type, key_bits=bits)
        lab.secret(name, {}, format="json")

    def issue(name):
        request = {"common_name": "a.test", "ttl": "1h", "private_key_format": form}
        data = lab.vault.put(f"{pki}/issue/{name}", **request)["data"]
        watch_for_leaks(lab, data["certificate"], data["private_key"])
        return {field: data[field] for field in ("certificate", "private_key", "ca_chain")}

    def reasons(code):
        lab.cli("sync", code=code)
        return {secret["reason"] for secret in lab.status(code=code).values()}

    first = {name: issue(name) for name in names}
    for name in names:
        lab.vault.write(lab.mount, name, **first[name])
    sound = reasons(Exit.DONE)
    assert "ContentDamaged" not in sound
    second = {name: issue(name) for name in names}
    for name in names:
        stale = second[name] | {"private_key": first[name]["private_key"]}
        lab.vault.write(lab.mount, name, **stale)
    assert reasons(Exit.HELD) == {"ContentDamaged"}
    for name in names:
        lab.vault.write(lab.mount, name, **second[name])
    assert reasons(Exit.DONE) == sound
    assert all(lab.versions(name) == {1, 3} for name in names)


def test_the_systems_bundle_and_the_largest_value_are_not_held(lab):
    bundle = Path("/etc/ssl/certs/ca-certificates.crt").read_text()
    largest = (NEW.cert + NEW.key + bundle * (MAX_BYTES // len(bundle))).ljust(MAX_BYTES, "\n")
    watch_for_leaks(lab, NEW.key, bundle)
    lab.secret("pem", {})
    for version, value in enumerate((bundle, OLD.cert + OLD.key, largest), 1):
        lab.vault.write(lab.mount, "pem", password=value)
        for command in (("check", "--values"), ("sync",), ("status",)):
            output = words(lab.run(*command))
            assert "ContentDamaged" not in output
            assert "DeprecationWarning" not in output
        assert version in lab.versions("pem")
