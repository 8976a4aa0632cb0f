# yaml-language-server: $schema=schema.json
#
# The configuration of a small shop, with each way to have a secret: a value in KV, a whole folder of them, database
# users that Vault makes, and users that stay. bridge.example.yaml has every key, with its default.

vault:
  address: https://vault.example.net:8200
  auth: {method: approle, role_id_file: /run/secrets/role_id, secret_id_file: /run/secrets/secret_id}
  custody: {}   # for `shop_dsn`: only credentials with a lease need it

rollout:
  canary: [shop_worker]     # gets each new version first; the others follow once it is good there

defaults:
  service: {mode: "0400"}   # of all files below, unless one has its own
  alias: true               # stack files name db_password, not db_password_v7: docs/how-to/deploy-a-stack.md

secrets:
  # Somebody writes the value: `vault kv put secret/shop/db password=...`
  db_password:
    kv: {mount: secret, path: shop/db, field: password}
    services:
      shop_api: {target: db_password, uid: "1000", gid: "1000"}
      shop_worker: {}

  # Vault makes a database user for each credential: docs/how-to/rotate-database-credentials.md
  shop_dsn:
    database: {mount: database, role: shop}
    lease:
      rotate_every: 7d
      rotate_on: {mount: secret, path: rotate/shop}   # whoever writes there asks for a new credential
    template: "postgresql://{{ username }}:{{ password | urlencode }}@db:5432/shop"
    services:
      shop_api: {target: dsn}

  # Two database users that stay, in turn: docs/how-to/rotate-static-roles.md
  billing_db:
    static: {mount: database, roles: [billing_a, billing_b]}
    lease: {rotate_every: 30d}
    format: json
    services:
      shop_worker: {target: billing.json}

# Each path below secret/apps/ is a secret, too: secret/apps/mail is `app_mail`. A service gets it by a label,
# such as `vault-bridge.app_mail: target=mail.json`: docs/how-to/hundreds-of-secrets.md
trees:
  - kv: {mount: secret, prefix: apps/}
    name: "app_{path}"
    format: json

discovery:
  allow_services: ["shop_*"]            # these may ask by a label
