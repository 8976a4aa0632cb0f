# An example for docs/how-to/deploy-a-stack.md. The file names no version of its secret,
# so you can deploy it at any time, even during a rotation.
version: "3.8"

services:
  api:
    image: busybox:stable
    command: [sh, -c, 'trap "exit 0" TERM; sleep 99999 & wait']
    stop_grace_period: 1s
    secrets:
      - {source: db_password, target: db_password, uid: "1000", gid: "1000", mode: 0400}
    deploy:
      endpoint_mode: dnsrr
      replicas: 2
      restart_policy: {delay: 500ms}
      update_config: {order: start-first, delay: 10s, failure_action: rollback, monitor: 1s}

secrets:
  db_password:
    external: true   # the alias; without one, `vault-bridge render` writes an override file
