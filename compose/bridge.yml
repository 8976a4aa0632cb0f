# The bridge as a Swarm stack, with minimal privileges. See docs/how-to/run-as-a-stack.md.
# `vault-bridge init` writes this file, and `vault-bridge deploy` deploys it. To deploy it with a
# plain `docker stack deploy`, set these variables:
#
#   BRIDGE_IMAGE    the bridge's image, by digest:  registry.example.net/vault-swarm-bridge@sha256:...
#   CONFIG_VERSION  a new value after each change to a config file, since Docker configs are immutable
#   ENGINE_SOCKET   the path of Docker's socket on the managers, if it is not /var/run/docker.sock
version: "3.9"   # needed for `pids` limits; Docker 20.10 and newer accept it

x-service: &service
  read_only: true           # no service writes files, so an intruder cannot leave any behind
  cap_drop: [ALL]           # no service needs a Linux capability
  # `docker stack deploy` ignores `security_opt`, so each program sets no-new-privileges itself.
  logging:                  # rotate the logs, so that they cannot fill the manager's disk
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

services:
  bridge:
    <<: *service
    image: ${BRIDGE_IMAGE:?name the image by its digest}
    user: "65532:65532"     # an unprivileged user, who owns the secret files below
    environment:
      # The name under which `vault-bridge status` shows this replica.
      BRIDGE_HOST: "{{.Node.Hostname}}/{{.Task.Name}}"
    configs:
      - {source: bridge, target: /etc/vault-bridge/bridge.yaml, mode: 0444}   # holds no credentials
    secrets:                # only the bridge's user can read its credentials
      - {source: vault_role_id, target: role_id, uid: "65532", gid: "65532", mode: 0400}
      - {source: vault_secret_id, target: secret_id, uid: "65532", gid: "65532", mode: 0400}
      - {source: vault_ca, target: vault_ca, mode: 0444}
      # The bearer token that Prometheus must send (`http.token_file`): docs/how-to/monitor.md
      # - {source: bridge_http_token, target: http_token, uid: "65532", gid: "65532", mode: 0400}
      # - {source: notify_security, target: notify_security, uid: "65532", gid: "65532", mode: 0400}   # for `notify`
    volumes:
      # The proxy's socket. A read-only mount is enough to connect to it.
      - {type: volume, source: engine, target: /run/engine, read_only: true}
      # For `audit.file`. Create this folder on each manager, owned by the bridge's user:
      # docs/how-to/what-an-auditor-asks.md
      # - {type: bind, source: /var/lib/vault-bridge, target: /var/lib/vault-bridge}
    networks: [vault]       # to reach Vault; this service publishes no port
    # networks: [vault, monitoring]   # for Prometheus; also set `http: {listen: "0.0.0.0:9180", ...}`
    healthcheck:            # fails only when a restart would help, not when Vault is down
      test: [CMD, vault-bridge, health]
      interval: 30s
      timeout: 30s          # each probe starts a process, which is slow on a busy node
      start_period: 30s
      retries: 3
    stop_grace_period: 15s  # up to 5 s to finish a write, and 2 s to hand over leadership
    deploy:
      replicas: 2           # a leader, and a standby that takes over if the leader stops
      endpoint_mode: dnsrr  # the service needs no virtual IP
      placement:            # by default, Swarm prefers a node without a task of this service
        constraints: [node.role == manager]       # only managers serve the Swarm API
      update_config:
        order: start-first  # start the new task as a standby before the old one stops
        parallelism: 1      # one replica keeps running during an update
        failure_action: rollback                  # keep the old task if the new one fails
        monitor: 30s        # long enough to load the configuration and connect to Docker
      rollback_config: {order: start-first, parallelism: 1}
      restart_policy: {condition: any, delay: 2s} # replace a killed task within seconds
      resources:
        limits: {cpus: "1.0", memory: 256M, pids: 128}   # see docs/reference/sizing.md
        reservations: {memory: 96M}

  proxy:                    # the guard: docs/explanation/guard.md
    <<: *service
    image: ${BRIDGE_IMAGE:?name the image by its digest}
    # Root can open Docker's socket whichever group owns it, and has no capabilities here.
    # The group is the bridge's, so that the bridge can connect to the guard's socket.
    user: "0:65532"
    command: [guard, --listen, "unix:///run/engine/engine.sock",
              --engine, "unix:///var/run/docker.sock", --handover, 10s]
    environment:
      BRIDGE_HOST: "{{.Node.Hostname}}/{{.Task.Name}}"
    configs:                # shared with the bridge, so that one deploy updates both services
      - {source: bridge, target: /etc/vault-bridge/bridge.yaml, mode: 0444}
    volumes:
      - {type: bind, source: "${ENGINE_SOCKET:-/var/run/docker.sock}", target: /var/run/docker.sock}
      - {type: volume, source: engine, target: /run/engine}
    networks: [nowhere]     # it uses only Unix sockets
    healthcheck: {disable: true}   # the image's health check is for the bridge only
    stop_grace_period: 15s  # it serves until the new task takes over, at most for `--handover`
    deploy:
      mode: global          # one on each manager, so that its traffic stays on the node
      labels: {vault-bridge-guard: "true"}   # stops the bridge from updating this service
      endpoint_mode: dnsrr
      placement: {constraints: [node.role == manager]}
      restart_policy: {condition: any, delay: 1s}      # while it is down, the bridge waits
      update_config: {order: start-first, parallelism: 0, failure_action: rollback, monitor: 10s}
      rollback_config: {order: start-first, parallelism: 0}
      resources:
        limits: {cpus: "1.0", memory: 256M, pids: 128}

configs:
  bridge:
    file: ./bridge.yaml
    name: vault-bridge_config_${CONFIG_VERSION:-1}      # changed content needs a new name

secrets:                    # create these with `docker secret create`; add `name:` to use other names
  vault_role_id: {external: true}
  vault_secret_id: {external: true}
  vault_ca: {external: true}
  # bridge_http_token: {external: true}
  # notify_security: {external: true}   # the URL for notifications: docs/how-to/get-notified.md

networks:
  vault: {driver: overlay}  # private to this stack; traffic to Vault leaves through the node
  # monitoring: {external: true}   # `docker network create --driver overlay monitoring`
  nowhere: {driver: overlay, internal: true}           # isolated: no outside access, no other services

volumes:
  engine:                   # holds the proxy's socket; not a tmpfs, which would break `userns-remap`
    driver: local
