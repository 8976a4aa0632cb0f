instance: shop-bridge
vault:
  address: https://vault.example.net:8200
  auth:
    method: approle
    mount: approle-shop-x
    role_id_file: /etc/vault-bridge/role_id
    secret_id_file: /etc/vault-bridge/secret_id
  max_rps: 1000
  policy: swarm-bridge
  custody:
    token_role: shop-custody
    provisional_ttl: 15s
  status:
    mount: kv-vb374c-1-data
  requests:
    mount: kv-vb374c-1-data
docker:
  host: unix:///var/run/docker.sock
poll:
  interval: 500ms
  trigger:
    mount: kv-vb374c-1-data
    path: trigger
rollout:
  bake: 2s
  max_in_flight: 3
  on_unchanged: skip
retain:
  versions: 5
audit:
  file: /etc/vault-bridge/audit.jsonl
trees:
- kv:
    mount: kv-vb374c-1-data
    prefix: apps/
  name: shop-app_{path}
  format: json
  mirror: always
secrets:
  shop-db:
    database:
      mount: db-vb374c-1
      role: app
    services: {}
    format: json
    lease:
      grace: 1s
      rotate_on:
        mount: kv-vb374c-1-data
        path: rotate/db
  shop-login:
    kv:
      mount: kv-vb374c-1-data
      path: login
    services:
      shop-web:
        file: user
      shop-admin:
        file: password
    files:
      user:
        field: user
      password:
        template: '{{ password }}'
  shop-tls:
    pki:
      mount: pki-shop-x
      role: web
      common_name: www.example.net
    files:
      cert:
        field: certificate
      key:
        field: private_key
    services:
      shop-admin: {}
  shop-token:
    leased:
      path: db-vb374c-1/creds/app
    format: json
    services:
      shop-admin: {}
  shop-named:
    kv:
      mount: kv-vb374c-1-data
      path: named
    services:
      shop-shelf:
        file: password
        target: pw
    files:
      user:
        field: user
      password:
        field: password
    alias: true
  shop-pw:
    kv:
      mount: kv-vb374c-1-data
      path: pw
      field: password
    services:
      shop-api:
        target: pw
  shop-key:
    kv:
      mount: kv-vb374c-1-data
      path: key
      field: password
    services:
      shop-web:
        target: key
  shop-paid:
    kv:
      mount: kv-vb374c-1-data
      path: paid
      field: password
    services: {}
    precheck:
      url: http://127.0.0.1:40105/me
      headers:
        Authorization: Bearer {{ password }}
  shop-refused:
    kv:
      mount: kv-vb374c-1-data
      path: refused
      field: password
    services: {}
