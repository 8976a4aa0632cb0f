# The stack of `make demo`: two ordinary services, without secrets so far.
version: "3.8"

x-service: &service
  image: ${DEMO_IMAGE:-busybox:local}
  command: [sh, -c, 'grep -qsx wrong /run/secrets/db_password && exit 1; trap "exit 0" TERM; sleep 99999 & wait']
  stop_grace_period: 2s
  healthcheck: {test: [CMD, "true"], interval: 1s, timeout: 5s, retries: 3}

x-deploy: &deploy
  endpoint_mode: dnsrr
  placement: {constraints: ["node.id == ${DEMO_NODE:?}"]}   # the image is on this node only
  restart_policy: {delay: 500ms}
  update_config: {order: start-first, failure_action: rollback, monitor: 1s}
  rollback_config: {monitor: 1s}

services:
  api:
    <<: *service
    deploy:
      <<: *deploy
      replicas: 2   # surviving a wrong value takes two replicas and a delay between their updates
      # The manual advises `delay: 10s`. These tasks fail at once, and a shorter delay keeps the demo short.
      update_config: {order: start-first, delay: 2s, failure_action: rollback, monitor: 1s}
  worker:
    <<: *service
    deploy: {<<: *deploy, replicas: 1}
