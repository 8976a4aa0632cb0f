"""Keeps a standby ready to take over from the leader.

A standby logs in to Vault and keeps that login, so that it can take over at once. If Vault refuses
the credential that it was started with, this shows while the leader still has a good one.

A refused standby is *unfit* while its own service is being updated. A restart helps then, since the
engine or the leader rolls the service back to the former credential. At any other time it waits, as
a leader does: each restart would be one more refused login, and Vault locks a role after five of
them.
"""

import threading
from contextlib import suppress

from bridge.errors import LoginRefused, SwarmError, VaultError
from bridge.model.reporting.events import Event
from bridge.runtime.logs import describe_traceback, logger
from bridge.runtime.processes import this_container
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault


class StandBy:
    """The login of a bridge that does not lead.

    A background thread sends the requests, so that a hanging Vault cannot keep the bridge from
    becoming the leader.

    Args:
        container: Id of this bridge's container; empty outside a container.
    """

    def __init__(self, vault: Vault, swarm: Swarm, container: str | None = None) -> None:
        self._vault = vault
        self._swarm = swarm
        self._container = this_container() if container is None else container
        self._thread: threading.Thread | None = None
        self._refusal = ""

    def keep_ready(self) -> str:
        """Keep the login alive; return why this bridge is unfit, or an empty string."""
        logging_in = self._thread is not None and self._thread.is_alive()
        if not logging_in and not self._vault.has_fresh_token:
            self._thread = threading.Thread(target=self._log_in, daemon=True)
            self._thread.start()
        if not self._refusal or not self._is_own_service_being_updated():
            return ""
        return f"it was started with a credential that cannot be used: {self._refusal}"

    def _log_in(self) -> None:
        try:
            self._vault.ensure_fresh_token()
            self._refusal = ""
        except LoginRefused as error:
            if not self._refusal:
                logger().warning(Event.LOGIN_REFUSED, message=str(error))
                self._refusal = str(error)
        except VaultError:
            pass  # an outage says nothing about the credential; the next call retries
        except Exception as error:  # noqa: BLE001 - the standby must survive any error
            logger().error(Event.VAULT_WATCH_FAILED, error=describe_traceback(error))

    def _is_own_service_being_updated(self) -> bool:
        """Return whether the engine is updating the service that this bridge belongs to.

        Returns False while the swarm gives no usable answer.
        """
        if not self._container:
            return False
        with suppress(SwarmError, KeyError, TypeError, AttributeError):
            for task in self._swarm.tasks():
                container = (task["Status"].get("ContainerStatus") or {}).get("ContainerID")
                if container == self._container:
                    status = self._swarm.service(task["ServiceID"]).get("UpdateStatus") or {}
                    return bool(status.get("State") == "updating")
        return False
