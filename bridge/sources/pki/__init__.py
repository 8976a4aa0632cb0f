"""Certificates of a role of the PKI engine, each with a private key of its own.

A certificate's expiry is in its labels, so that the alarm works while Vault is down. Vault serves
certificates and chains without any policy rule. Reading whether an issuer is revoked needs a rule,
and is skipped without it.

- A certificate has no custody token. With ``generate_lease``, Vault would revoke it together with
  the bridge's login, so the bridge refuses such a role.
- Successors of a certificate that expires with its issuer would be ever shorter, and restart
  services ever faster. So none is issued.
- A certificate that is not revoked keeps its Docker secret until it expires. Otherwise reports
  would call it ended while it is valid.
- The expiry of the chain has its own label. A client with a reissued root accepts the certificate
  beyond that time, so the bridge still has to revoke it.
"""
