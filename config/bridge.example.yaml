# yaml-language-server: $schema=schema.json
#
# Every key that this version of the bridge knows, with its default where there is one.
# Durations carry their unit: 500ms, 10s, 1m30s, 24h, 90d.

# include: [conf.d/*.yaml]  # further files with `secrets` and `trees`: docs/how-to/split-the-configuration.md
instance: default           # two bridges with different names on one swarm never touch each other's secrets

vault:
  address: https://vault.example.net:8200   # or $VAULT_ADDR
  # namespace: team-a                       # or $VAULT_NAMESPACE
  # ca_file: /run/secrets/vault_ca          # a private CA; or $VAULT_CACERT
  # ui_address: https://vault.example.net   # where people reach Vault's own interface: the status page links to it
  auth:                     # the files are read again when they change
    method: approle
    role_id_file: /run/secrets/role_id
    secret_id_file: /run/secrets/secret_id
    # mount: approle
    # secret_id_wrapped: false  # the file holds a response-wrapping token: serves one start only
    # secret_id_ttl: 32d        # what `policy --commands` writes to the role; 0s: no expiry
  # auth: {method: token, token_file: /run/secrets/vault_token}
  # auth: {method: jwt, jwt_file: /run/secrets/vault_jwt}     # role: ..., else the name of `policy`
  # auth: {method: cert, cert_file: /run/secrets/vault_cert, key_file: /run/secrets/vault_key}
  # policy: swarm-bridge    # name of the policy, AppRole and token role; with an `instance`, swarm-bridge-INSTANCE
  custody:                  # for leased credentials: each lease has its own token
    # token_role: swarm-bridge  # that makes these tokens; else the name of `policy`
    provisional_ttl: 10m    # how long a credential lives that was made and lost before the swarm kept it
  # status:                 # the outcome of each rotation, in Vault: docs/how-to/rotate-from-vault.md
  #   mount: secret
  #   prefix: bridge-status
  #   annotate: false       # also a summary in the custom metadata of each KV source
  # cert_file: client.pem   # with key_file, for a listener that requires client certificates
  # key_file: client.key
  # tls_server_name: vault.example.net
  # proxy: http://proxy.example.net:3128
  write_timeout: 95s        # how long Vault may take for a write, such as creating a database user
  max_rps: 50               # ceiling on requests per second to Vault
  max_connections: 4        # most connections by which Vault is watched at the same time

docker:
  host: unix:///var/run/docker.sock         # or $DOCKER_HOST; a manager of the swarm
  # tcp:// needs ca_file, cert_file and key_file (or, on your own word, plaintext: true)
  # ssh://user@host needs a key and a known host key of the ssh client, and `docker` on the other side

poll:
  interval: auto            # between two requests for one path of Vault: 1s to 30s, aiming at 2 requests a second in all
  # trigger: {mount: secret, path: bridge-trigger}   # read each second; a write there makes the bridge read paths at once

rollout:
  max_in_flight: 1          # services whose roll was begun and has not converged
  settle: 0s                # quiet time after a change, so that changes that come together roll once
  settle_max: 5m            # the longest that `settle` may hold a change up
  bake: 30s                 # how long every task must stay up on a new version before it counts as good
  timeout: 10m              # without any new good task for so long, the roll has failed
  on_failure: service
  on_unchanged: roll        # or skip: no restart for a KV version that changes no file of a service
  on_drift: repair          # or hold: a service that somebody moved away stays there until the next version
  on_finished_job: hold     # or scale_to_zero: a finished job is updated and scaled to 0, and runs at the next deploy
  # services: {"shop_queue_*": {kind: worker}}   # server, worker or job, where the bridge's guess is wrong
  # canary: [shop_worker]   # these get a new version first; the others follow once it is good there
  # waves: [[shop_api], ["shop_*"]]   # then list by list; unlisted services come last
  # windows:                # absent: always. Rolls begin in these only; rollbacks and expiring credentials do not wait
  #   - {allow: "Mon-Fri 22:00-04:00", tz: Europe/Berlin}   # the day on which it opens; tz is UTC by default
  #   - {allow: "Sat,Sun 00:00-24:00", tz: Europe/Berlin}

# verify:                   # absent: a version is good where all tasks stay up on it
#   shop_api: {http: "https://shop.example.net/healthz"}   # or exec: [PROGRAM, ...]; a failure rolls the service back

# limits:                   # absent: none
#   max_services: 20        # a plan that touches more services waits for `vault-bridge approve`

retain:
  versions: 2               # newest versions of each name that are kept, the current one included
  min_age: 24h              # and none younger than this is removed

# defaults:                 # for all secrets; their own keys override these
#   service: {uid: "1000", gid: "1000", mode: "0400"}
#   lease: {grace: 1m}
#   alias: false            # true: all secrets and trees have one
# max_age: 90d              # content in use that is older is shown as overdue for rotation; absent: never
# http:                     # absent: off. How the bridge is, for monitoring: docs/how-to/monitor.md
#   listen: ":9180"         # this machine, or this container, alone; "0.0.0.0:9180" for all of its networks
#   cert_file: /run/secrets/http_cert   # TLS; both files are read again when they change
#   key_file: /run/secrets/http_key
#   token_file: /run/secrets/http_token # each request must bring it: `Authorization: Bearer`

# audit:                    # absent: off. Evidence for auditors: docs/how-to/what-an-auditor-asks.md
#   file: /var/lib/vault-bridge/audit.jsonl
#   on_failure: warn        # or hold: nothing is begun while a record cannot be written
#   transit: {mount: transit, key: swarm-bridge-audit}   # Vault signs the chain
# notify:                   # absent: nobody. Each entry is one receiver, by Apprise's URLs; `notify --test` tries them
#   - url_file: /run/secrets/notify_security   # slack://, mailtos://, jsons://, ...: a credential, so in a file
#     events: [failed, held, lease_danger, overdue, stale_deploy, recovered, rotated]   # absent: all
#     held_after: 10m       # how long something is held before that is sent
#     min_interval: 5m      # between two messages of one event with one cause
#     secrets: ["shop_*"]   # absent: all
#     schemes: [slack]      # what the URL may have; absent: common services in a network
#     hosts: ["*.example.net"]

# discovery:                # absent: nobody. Services that may ask for secrets by a label: docs/how-to/ask-by-label.md
#   allow_services: ["shop_*"]   # for all secrets; or {"shop_*": ["shop_*", smtp_password]}

# trees:                    # each path below a prefix is a secret: docs/how-to/hundreds-of-secrets.md
#   - kv: {mount: secret, prefix: apps/shop/}
#     name: "shop_{path}"   # apps/shop/api/db is shop_api_db
#     format: json          # or raw with `field`, dotenv, or `template`
#     include: ["*/db"]     # absent: all
#     exclude: ["old/*"]
#     mirror: used          # what a service asks for or refers to; or always
#     alias: false          # true: each has a fixed name for stack files; a first deploy needs `mirror: always`
#     max_secrets: 500      # where there are more, nothing new is mirrored

secrets:
  db_password:              # becomes the Docker secrets db_password_v1, db_password_v2, ...
    kv: {mount: secret, path: apps/shop/db, field: password}
    services:
      shop_api: {target: db_password, uid: "1000", gid: "1000", mode: "0400"}
      shop_worker: {}       # target, uid, gid and mode as the service has them now; else db_password, 0, 0, 0444
      # shop_cron:          # one secret under several targets; Docker gives all of them the mode of the last one
      #   - {target: db_password, mode: "0400"}
      #   - {target: certs/password.txt, mode: "0400"}
    # alias: true           # db_password holds the newest good version, for stack files; or another name
    # max_age: 30d          # for this secret alone; or `never`

  shop_config:
    kv: {mount: secret, path: apps/shop/config}
    format: json            # all fields as one JSON object; raw (the default) takes one `field`
    services:
      shop_api: {target: config.json}

  shop_env:
    kv: {mount: secret, path: apps/shop/env}
    format: dotenv          # NAME=value lines, quoted so that python-dotenv and shells read them alike
    services:
      shop_worker: {target: shop.env}

  shop_dsn:
    kv: {mount: secret, path: apps/shop/db}
    # jinja2; every field of the version by its name, or as fields["tls.crt"] where it is no word;
    # and `urlencode` for what goes into a URL
    template: "postgresql://{{ username | urlencode }}:{{ password | urlencode }}@db:5432/shop"
    services:
      shop_api: {target: dsn, mode: "0400"}

  tls_key:
    kv: {mount: secret, path: apps/shop/tls, field: key_der}
    decode: base64          # the field holds base64 of the bytes that are meant, padded or not;
                            # base64url for one with - and _
    # trailing_newline: keep  # or strip, or add: newlines at the end of the content
    # template_driver: golang # Docker expands {{ env "NAME" }} and {{ secret "target" }} in it for each task
    services:
      shop_api: {target: tls.key, mode: "0400"}

  shop_db:
    database: {mount: database, role: shop}   # a dynamic role: each generation is a user of its own, with a lease
    lease:
      rotate_before: 33%    # part of the longest life (the role's max_ttl) that is left when the next one is made
      rotate_every: 30d     # and no older than this; absent: no such age
      rotate_on: {mount: secret, path: rotate/shop}   # each new version there asks for a rotation; absent: none does
      grace: 30s            # how long the former credential stays valid after its last task
      overlap_max: 24h      # how long tasks on machines that are down keep it alive
    # precheck: postgresql://db.example.net:5432/shop   # the bridge logs in with each new one before a service has it
    format: json            # {"password": ..., "username": ...}; or a template with these two
    services:
      shop_api: {target: db.json, mode: "0400"}

  billing_db:
    # two static roles, taken in turn: the application takes the user's name from the file
    static: {mount: database, roles: [billing_a, billing_b]}
    lease:                  # as above; rotate_before is a part of the roles' rotation_period
      rotate_every: 30d
      grace: 30s            # how long the former password stays valid after its last task
    format: json
    services:
      billing: {target: db.json, mode: "0400"}

  ledger_db:
    kv:
      mount: secret
      path: apps/ledger/db
      lease:                # a pipeline writes leased credentials here: the lease of each version is renewed, then revoked
        id_field: lease_id        # the two fields that name it; they are not put into the file
        accessor_field: accessor
        mount: database     # no lease but this role's is ever touched
        role: ledger
    format: json
    services:
      ledger: {target: db.json, mode: "0400"}
