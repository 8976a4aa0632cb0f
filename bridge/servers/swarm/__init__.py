"""The API of the swarm manager's engine.

``calls`` has the bridge's requests. ``connection`` sends them at the engine's own API version.
``ssh`` reaches an engine through the ssh client.

The bridge sends no registry-auth header, since an empty one deletes the service's pull credentials.
It follows no redirect, since request bodies hold secret values. It avoids docker-py's transports:
that for SSH has no timeouts and needs paramiko, and that for a socket connects anew for each URL.
The behaviours that this package describes were seen with engines 20.10 to 28.5.
"""

from bridge.servers.swarm.calls import Swarm

__all__ = ["Swarm"]
