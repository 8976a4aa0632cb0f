"""The stack with the guard in HAProxy's place.

The service keeps the key ``proxy``. An existing stack then moves over by an ordinary update, and no
HAProxy is left behind to take the socket back.
"""

from __future__ import annotations

import re

from bridge.model.swarm.service import GUARD

SERVICE = "proxy"

_HAPROXY_SERVICE = re.compile(r"^  proxy:.*\n(?:(?: {0,2}(?:#.*)?\n)* {3}.*\n)+", re.MULTILINE)
_MARK = re.compile(rf"^[^#\n]*\b{GUARD}\b", re.MULTILINE)

_GUARD_SERVICE = """\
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
"""


def is_guarded(stack: str) -> bool:
    """Return whether the text of a stack file has the guard."""
    return _MARK.search(stack) is not None


def guarded(stack: str) -> str | None:
    """Return a stack with the guard, and with all edits outside the proxy's own entries.

    Returns:
        None if it is not laid out as ``init`` writes it.
    """
    if is_guarded(stack):
        return stack
    # The service comes first, then the Docker config with HAProxy's rules.
    replacements = [_GUARD_SERVICE, ""]
    if len(_HAPROXY_SERVICE.findall(stack)) != len(replacements) or "&service" not in stack:
        return None
    if not stack.find("\nservices:") < stack.find("\n  proxy:") < stack.find("\nconfigs:"):
        return None
    text = _HAPROXY_SERVICE.sub(lambda _: replacements.pop(0), stack)
    return text.replace(
        "2.6 or newer, by digest", "2.6 or newer, by digest; only for `--publish`", 1
    )
