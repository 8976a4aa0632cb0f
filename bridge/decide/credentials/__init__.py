"""Rules for leased credentials: when to issue, renew and revoke them.

Each credential that the bridge gets from Vault is a *generation*, and ``generations.py`` lists the
steps. A credential is *lost* if it became invalid although the bridge did not revoke it. A service
whose spec has an invalid credential is *locked out*.

Every service must get working credentials again without an operator (I17). But a service that has
lost two credentials starts only if one update replaces both. These rules ensure that it does:

- When a lease is lost, the bridge looks up the other leases of its services. Their update waits
  until each missing lease is confirmed by a second lookup.
- When a task fails in a rollout, the bridge looks up the service's leases before it blames a
  version.
- The replacements of all lost credentials are issued in the same cycle.
- A replacement joins any update of its service, even a rollback.
- While a service has a credential that no longer works, its failures count against no other secret.
  A new version of another secret is then neither set aside nor rolled back. It is judged once the
  service has a working credential again, and other services get it meanwhile.
- While a service is locked out, the retries of all secrets fall on the same moments. A retry also
  comes at once when another of the service's credentials is replaced.
- A lease of a formerly configured role counts like any other while a service has it, as after a
  rollback to it.
"""
