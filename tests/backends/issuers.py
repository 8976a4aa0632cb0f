"""An intermediate issuer in a real PKI engine."""

import pytest


@pytest.fixture
def below(lab):
    """Return a function that gives a mount an intermediate CA, with its root in another mount."""
    root = f"root-{lab.prefix}x"
    lab.vault.put(f"sys/mounts/{root}", type="pki", config={"max_lease_ttl": "100h"})

    def intermediate(mount, root_ttl="90h", **more):
        own = {"key_type": "ec", "ttl": root_ttl, "issuer_name": "root"}
        lab.vault.put(f"{root}/root/generate/internal", common_name="root", **own)
        lab.vault.put(f"{root}/issuer/root", issuer_name="root", leaf_not_after_behavior="permit")
        crl = f"{lab.vault.address}/v1/{root}/crl"
        lab.vault.put(f"{root}/config/urls", crl_distribution_points=crl)
        path = f"{mount}/intermediate/generate/internal"
        csr = lab.vault.put(path, common_name="middle", key_type="ec")["data"]["csr"]
        request = {"csr": csr, "common_name": "middle", "ttl": "80h", "format": "pem_bundle"}
        more["enforce_leaf_not_after_behavior"] = True  # or Vault cuts it to the root's expiry
        signed = lab.vault.put(f"{root}/root/sign-intermediate", **request, **more)["data"]
        bundle = f"{signed['certificate']}\n{signed['issuing_ca']}"
        imported = lab.vault.put(f"{mount}/intermediate/set-signed", certificate=bundle)["data"]
        (issuer,) = (id_ for id_, key in imported["mapping"].items() if key)
        lab.vault.put(f"{mount}/config/issuers", default=issuer)
        return root, signed["serial_number"]

    yield intermediate
    lab.vault.unmount(root)
