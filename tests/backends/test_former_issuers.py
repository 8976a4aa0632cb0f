"""The issuer of a certificate in use is watched after the role has got another."""

import pytest

from tests.backends.issuers import below  # noqa: F401
from tests.integration.pki_engine import (
    FILES,
    new_issuer,
    pki,  # noqa: F401
    pki_section,
    served_certificate,
)
from tests.integration.windows import closed_window
from tests.support.granted import grant

# ruff: noqa: F811 - the fixtures are imported

pytestmark = pytest.mark.backends


@pytest.mark.parametrize("how", ["itself", "by its root", "its root", "and deleted", "by name"])
def test_certificate_of_a_revoked_former_issuer_is_replaced_at_once(lab, pki, below, how):
    root, serial = below(pki)
    former = lab.vault.get(f"{pki}/issuer/default")["issuer_id"]
    lab.service("web")
    section = pki_section(
        pki, revoke=True, **({"issuer_ref": "default"} if how == "by name" else {})
    )
    lab.issued("tls", {"web": {}}, pki=section, files=FILES, lease={"grace": "1s"})
    grant(lab)
    lab.sync()
    lab.settings(rollout={"bake": "1s", "windows": [{"allow": closed_window()}]})
    new_issuer(lab, pki, "second")
    bridge = lab.start()
    bridge.wait_for("held", reason="WindowClosed")

    if how in ("itself", "by name"):
        lab.vault.put(f"{pki}/issuer/{former}/revoke")
    elif how == "its root":
        lab.vault.put(f"{root}/issuer/root/revoke")
    else:
        if how == "and deleted":
            lab.vault.call("DELETE", f"{pki}/issuer/{former}")
        lab.vault.put(f"{root}/revoke", serial_number=serial)

    bridge.wait_for("minted", version=2, reason="LeaseVanished")
    bridge.wait_for("good", version=2)
    assert served_certificate(lab).issuer.rfc4514_string() == "CN=second"
    lab.run("rollback", lab.name("tls"), "--to", "1", code=3)
    bridge.wait_for("credential_ended", version=1)
