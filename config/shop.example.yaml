# yaml-language-server: $schema=schema.json
#
# The configuration of a small shop, with four sources of secrets: a KV path, a KV folder, a dynamic
# database role and two static roles. bridge.example.yaml shows more keys, with their defaults.

vault:
  address: https://vault.example.net:8200
  auth: {method: approle, role_id_file: /run/secrets/role_id, secret_id_file: /run/secrets/secret_id}
  custody: {}   # needed only for leased credentials, here `shop_dsn`

rollout:
  canary: [shop_worker]     # gets each new version first; the others follow once it is good there

defaults:
  service: {mode: "0400"}   # for all files that do not set their own mode
  alias: true               # stack files refer to db_password, not db_password_v7: docs/how-to/deploy-a-stack.md

secrets:
  # To rotate it, write a new value: `vault kv put secret/shop/db password=...`
  db_password:
    kv: {mount: secret, path: shop/db, field: password}
    services:
      shop_api: {target: db_password, uid: "1000", gid: "1000"}
      shop_worker: {}

  # Vault creates a new database user for each rotation: docs/how-to/rotate-database-credentials.md
  shop_dsn:
    database: {mount: database, role: shop}
    lease:
      rotate_every: 7d
      rotate_on: {mount: secret, path: rotate/shop}   # a write to this path starts a rotation
    template: "postgresql://{{ username }}:{{ password | urlencode }}@db:5432/shop"
    services:
      shop_api: {target: dsn}

  # Two permanent database users that alternate: docs/how-to/rotate-static-roles.md
  billing_db:
    static: {mount: database, roles: [billing_a, billing_b]}
    lease: {rotate_every: 30d}
    format: json
    services:
      shop_worker: {target: billing.json}

# Each path below secret/apps/ is a secret, too: secret/apps/mail is `app_mail`. A service requests it with a label,
# such as `vault-bridge.app_mail: target=mail.json`: docs/how-to/hundreds-of-secrets.md
trees:
  - kv: {mount: secret, prefix: apps/}
    name: "app_{path}"
    format: json

discovery:
  allow_services: ["shop_*"]            # these services may request secrets by label
