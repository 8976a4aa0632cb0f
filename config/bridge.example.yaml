# yaml-language-server: $schema=schema.json
#
# An annotated configuration, with defaults where keys have them. All keys: docs/reference/configuration.md
# Durations need a unit: 500ms, 10s, 1m30s, 24h, 90d.

# include: [conf.d/*.yaml]  # more files with `secrets` and `trees`: docs/how-to/split-the-configuration.md
instance: default           # bridges with different instance names can share a swarm: each manages its own secrets

vault:
  address: https://vault.example.net:8200   # or $VAULT_ADDR
  # namespace: team-a                       # or $VAULT_NAMESPACE
  # ca_file: /run/secrets/vault_ca          # a private CA; or $VAULT_CACERT
  # ui_address: https://vault.example.net   # Vault's web UI, for links on the status page
  auth:                     # the files are read again when they change
    method: approle
    role_id_file: /run/secrets/role_id
    secret_id_file: /run/secrets/secret_id
    # mount: approle
    # secret_id_wrapped: false  # true: the file holds a response-wrapping token, which works for one start only
    # secret_id_ttl: 32d        # `policy --commands` writes this to the role; 0s: no expiry
  # auth: {method: token, token_file: /run/secrets/vault_token}
  # auth: {method: jwt, jwt_file: /run/secrets/vault_jwt}     # `role` defaults to the value of `policy`
  # auth: {method: cert, cert_file: /run/secrets/vault_cert, key_file: /run/secrets/vault_key}
  # policy: swarm-bridge    # name of the policy, AppRole and token role; with an `instance`, swarm-bridge-INSTANCE
  custody:                  # for leased credentials: each lease has its own token
    # token_role: swarm-bridge  # the token role that creates them; defaults to the value of `policy`
    provisional_ttl: 10m    # a new credential expires after this if the bridge crashes before storing it
  # status:                 # write each rotation's result to Vault: docs/how-to/rotate-from-vault.md
  #   mount: secret
  #   prefix: bridge-status
  #   annotate: false       # true: also write a summary to each KV path's custom metadata
  # cert_file: client.pem   # with key_file, for a listener that requires client certificates
  # key_file: client.key
  # tls_server_name: vault.example.net
  # proxy: http://proxy.example.net:3128
  write_timeout: 95s        # how long Vault may take for a write, such as creating a database user
  max_rps: 50               # maximum requests per second to Vault
  max_connections: 4        # maximum parallel connections for polling Vault

docker:
  host: unix:///var/run/docker.sock         # or $DOCKER_HOST; a swarm manager
  # tcp:// needs ca_file, cert_file and key_file (or plaintext: true, which is insecure)
  # ssh://user@host needs an SSH key, an entry in known_hosts, and the `docker` command on that host

poll:
  interval: auto            # how often each Vault path is checked; auto is 1s to 30s, for about 2 requests a second
  at_rest: 30s              # with auto: the shortest period of a KV path that has not just changed
  # trigger: {mount: secret, path: bridge-trigger}   # read every second; a write to this path starts a poll

rollout:
  # max_in_flight: 5        # how many services are updated at the same time; by default 5, or 25% if that is more
  start_with_one: true      # a new version goes to one service first
  settle: 0s                # wait this long for further changes, to roll them out in one update
  settle_max: 5m            # the longest delay that `settle` may cause
  # bake: 30s               # how long all tasks must stay up on a new version; one must outlast its health check
  timeout: 10m              # a rollout fails after this long without progress
  on_failure: all           # or service: roll back only the service that has failed
  on_unchanged: skip        # or roll: restart a service even if a new KV version changes none of its files
  on_drift: repair          # or hold: if somebody changes a service's secret, leave it until the next version
  guess_workers: false      # or true: a service that keeps exiting with 0 is a worker even without a `kind`
  on_finished_job: hold     # or scale_to_zero: update a stack's finished job at 0 replicas; the next deploy runs it
  # services: {"shop_queue_*": {kind: worker}}   # server, worker or job, if the bridge detects it wrongly
  # canary: [shop_worker]   # these get a new version first; the others follow once it is good there
  # waves: [[shop_api], ["shop_*"]]   # then list by list; unlisted services come last
  # windows:                # rollouts start only in these windows; rollbacks and expiring credentials do not wait
  #   - {allow: "Mon-Fri 22:00-04:00", tz: Europe/Berlin}   # the days on which the window opens; tz defaults to UTC
  #   - {allow: "Sat,Sun 00:00-24:00", tz: Europe/Berlin}

# verify:                   # extra checks after the bake; without them, it is enough that all tasks stay up
#   shop_api: {http: "https://shop.example.net/healthz"}   # or exec: [PROGRAM, ...]; a failure rolls the service back

# limits:                   # no limit by default
#   max_services: 20        # a plan that updates more services waits for `vault-bridge approve`

retain:
  versions: 2               # how many versions of each secret to keep, including the current one
  min_age: 24h              # never remove a version that is younger than this

# defaults:                 # for all secrets; their own keys override these
#   service: {uid: "1000", gid: "1000", mode: "0400"}
#   lease: {grace: 1m}
#   alias: false            # true: give every secret an alias, also those of trees
# max_age: 90d              # report older values as overdue for rotation; no limit by default
# http:                     # the status page and metrics; off by default: docs/how-to/monitor.md
#   listen: ":9180"         # localhost only; "0.0.0.0:9180" listens on all interfaces
#   cert_file: /run/secrets/http_cert   # TLS; both files are read again when they change
#   key_file: /run/secrets/http_key
#   token_file: /run/secrets/http_token # clients must send this token as `Authorization: Bearer`

# audit:                    # an audit trail; off by default: docs/how-to/what-an-auditor-asks.md
#   file: /var/lib/vault-bridge/audit.jsonl
#   on_failure: warn        # or hold: start no rotation while records cannot be written
#   transit: {mount: transit, key: swarm-bridge-audit}   # have Vault sign the records
# notify:                   # one entry for each receiver; test them with `vault-bridge notify --test`
#   - url_file: /run/secrets/notify_security   # holds an Apprise URL: slack://, mailtos://, jsons://, ...
#     events: [failed, held, lease_danger, overdue, stale_deploy, recovered, rotated]   # default: all
#     held_after: 10m       # report a hold once it has lasted this long
#     min_interval: 5m      # minimum time between messages with the same event and cause
#     secrets: ["shop_*"]   # default: all
#     schemes: [slack]      # allowed URL schemes; default: common network services
#     hosts: ["*.example.net"]

# discovery:                # services that may request secrets by label; none by default: docs/how-to/ask-by-label.md
#   allow_services: ["shop_*"]   # for all secrets; or {"shop_*": ["shop_*", smtp_password]}

# trees:                    # each path below a prefix is a secret: docs/how-to/hundreds-of-secrets.md
#   - kv: {mount: secret, prefix: apps/shop/}
#     name: "shop_{path}"   # apps/shop/api/db is shop_api_db
#     format: json          # or raw with `field`, dotenv, or `template`
#     include: ["*/db"]     # default: all
#     exclude: ["old/*"]
#     mirror: used          # mirror only the paths that a service needs; or always
#     alias: false          # true: each gets a fixed name for stack files; a first deploy needs `mirror: always`
#     max_secrets: 500      # above this many paths, no new ones are mirrored

secrets:
  db_password:              # becomes the Docker secrets db_password_v1, db_password_v2, ...
    kv: {mount: secret, path: apps/shop/db, field: password}
    services:
      shop_api: {target: db_password, uid: "1000", gid: "1000", mode: "0400"}
      shop_worker: {}       # keeps its target, uid, gid and mode; a new file gets db_password, 0, 0, 0444
      # shop_cron:          # one secret under several targets; Docker gives all of them the mode of the last one
      #   - {target: db_password, mode: "0400"}
      #   - {target: certs/password.txt, mode: "0400"}
    # alias: true           # keep a Docker secret db_password up to date, for stack files; or give a name
    # max_age: 30d          # for this secret only; or `never`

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
    # A Jinja2 template. Each field is a variable; write other names as fields["tls.crt"].
    # Use `urlencode` for values in a URL.
    template: "postgresql://{{ username | urlencode }}:{{ password | urlencode }}@db:5432/shop"
    services:
      shop_api: {target: dsn, mode: "0400"}

  tls_key:
    kv: {mount: secret, path: apps/shop/tls, field: key_der}
    decode: base64          # decode the field, with or without padding;
                            # use base64url for the alphabet with - and _
    # trailing_newline: keep  # or strip, or add
    # template_driver: golang # Docker expands {{ env "NAME" }} and {{ secret "target" }} in it for each task
    services:
      shop_api: {target: tls.key, mode: "0400"}

  shop_db:
    database: {mount: database, role: shop}   # a dynamic role: each rotation creates a new database user
    lease:
      rotate_before: 33%    # rotate when this share of the role's max_ttl is left
      rotate_every: 30d     # also rotate at this age; off by default
      rotate_on: {mount: secret, path: rotate/shop}   # also rotate when this KV path is written; off by default
      grace: 30s            # how long the old credential stays valid after its last task stops
      overlap_max: 24h      # how long it stays valid for tasks on nodes that are down
    # precheck: postgresql://db.example.net:5432/shop   # test each new credential before a service gets it
    format: json            # {"password": ..., "username": ...}; or a template with these two fields
    services:
      shop_api: {target: db.json, mode: "0400"}

  billing_db:
    # Two static roles that alternate, so the application must read the user name from the file too.
    static: {mount: database, roles: [billing_a, billing_b]}
    lease:                  # as above; rotate_before is a share of the roles' rotation_period
      rotate_every: 30d
      grace: 30s            # how long the old password stays valid after its last task stops
    format: json
    services:
      billing: {target: db.json, mode: "0400"}

  ledger_db:
    kv:
      mount: secret
      path: apps/ledger/db
      lease:                # a pipeline writes leased credentials to this path; the bridge renews and revokes them
        id_field: lease_id        # these two fields identify the lease, and are left out of the file
        accessor_field: accessor
        mount: database     # the bridge touches only leases of this mount and role
        role: ledger
    format: json
    services:
      ledger: {target: db.json, mode: "0400"}
