"""The bridge's requests to the swarm manager's engine.

They are raw requests. docker-py's own service update writes defaults into the spec, which restarts
tasks at the next stack deploy, and docker-py cannot update secrets or configs.
"""

import base64
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, cast

from bridge.errors import (
    ELECTION_ERRORS,
    AnswerLost,
    Cancelled,
    NotFound,
    OutOfSequence,
    SwarmError,
    SwarmRefused,
    SwarmUnreachable,
)
from bridge.model.configuration.settings import DockerSettings
from bridge.model.content.payload import Concealed
from bridge.model.swarm import engine_rights as rights
from bridge.model.swarm.engine_rights import PermittedEngineCall
from bridge.model.text.masking import mask_values
from bridge.runtime.cancellation import Cancellation
from bridge.runtime.clock import boot_clock
from bridge.servers.swarm.connection import Connection, Json


class Swarm:
    """A client for one manager's engine. It connects on the first call, and again after errors.

    Every method raises ``SwarmUnreachable`` if the swarm gives no usable answer. Those that write
    raise ``AnswerLost`` instead if the write may have been carried out (I13). All raise
    ``Cancelled`` if no time is left.

    Args:
        cancellation: Interrupts waiting for an answer.

    Attributes:
        silent_since: When the first request after the latest usable answer was sent, on the boot
            clock; None if there was no such request.
    """

    def __init__(self, settings: DockerSettings, cancellation: Cancellation | None = None) -> None:
        self._settings = settings
        self._cancellation = cancellation or Cancellation()
        self._connection = Connection(settings)
        self.silent_since: float | None = None

    def close(self) -> None:
        """Close the connection; the next call opens another."""
        self._connection.close()

    # --- reading ---------------------------------------------------------------------------------

    def info(self) -> Json:
        """Return the engine's ``/info``."""
        return cast("Json", self._read(rights.INFO))

    def version(self) -> Json:
        """Return the engine's ``/version``."""
        return cast("Json", self._read(rights.VERSION))

    def autolock(self) -> bool:
        """Return whether managers need a key after a restart to decrypt their disk."""
        encryption = (self._read(rights.SWARM).get("Spec") or {}).get("EncryptionConfig") or {}
        return bool(encryption.get("AutoLockManagers"))

    def image(self, name: str) -> Json | None:
        """Inspect an image; None if this engine does not have it."""
        try:
            return cast("Json", self._read(rights.IMAGE, image=name))
        except NotFound:
            return None

    def secrets(self) -> Iterator[Json]:
        """List all Docker secrets, without their data, which the engine never returns."""
        return cast("Iterator[Json]", self._read(rights.SECRETS))

    def services(self, ids: Collection[str] = ()) -> list[Json]:
        """List all services, or those with the given ids, with their desired task counts."""
        params = {"filters": rights.id_filters("id", ids)} if ids else {}
        return cast("list[Json]", self._read(rights.SERVICES, {**params, "status": "true"}))

    def tasks(self, services: Collection[str] = ()) -> list[Json]:
        """List all tasks that the manager remembers, or those of the given services.

        Args:
            services: Service ids. An unknown id raises ``NotFound``.
        """
        params = {"filters": rights.id_filters("service", services)} if services else None
        return cast("list[Json]", self._read(rights.TASKS, params))

    def nodes(self) -> list[Json]:
        """List all nodes."""
        return cast("list[Json]", self._read(rights.NODES))

    def config(self, name: str) -> Json | None:
        """Return the Docker config with exactly this name; None if there is none."""
        configs = self._read(rights.CONFIGS, {"filters": rights.config_filters(name)})
        # The filter matches a prefix.
        return next((config for config in configs if spec_name(config) == name), None)

    def service(self, service_id: str) -> Json:
        """Inspect one service. Raises ``NotFound``."""
        return cast("Json", self._read(rights.SERVICE, id=service_id))

    def secret(self, secret_id: str) -> Json:
        """Inspect one Docker secret. Raises ``NotFound``."""
        return cast("Json", self._read(rights.SECRET, id=secret_id))

    # --- writing ---------------------------------------------------------------------------------

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        """Create a Docker secret and return its id. Raises ``NameTaken``.

        Args:
            template_driver: The driver with which the engine expands the content for each task. A
                label update keeps the driver without naming it again.
        """
        body: Json = {"Name": name, "Data": _base64(data), "Labels": dict(labels)}
        if template_driver:
            body["Templating"] = {"Name": template_driver}
        with _masking_value_in_errors(data):
            return str(self._send(rights.CREATE_SECRET, body=body)["ID"])

    def holds(self, secret_id: str, name: str, data: Concealed) -> bool:
        """Return whether a Docker secret contains exactly this data; nothing is written.

        An update with version 0 never succeeds. The engine compares the data first: it answers
        ``only updates to Labels are allowed`` for different data, and ``update out of sequence``
        for equal data.
        """
        body = {"Name": name, "Data": _base64(data), "Labels": {}}
        with _masking_value_in_errors(data):
            try:
                self._send(rights.LABEL_SECRET, {"version": 0}, body, id=secret_id)
            except OutOfSequence:
                return True
            except SwarmRefused as error:
                if "only updates to Labels are allowed" in error.message:
                    return False
                raise
        raise SwarmRefused(f"the engine accepted version 0 of secret {name}")

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        """Replace all labels of a Docker secret. Raises ``OutOfSequence``, ``NotFound``."""
        body = {"Name": name, "Labels": dict(labels)}
        self._send(rights.LABEL_SECRET, {"version": index}, body, id=secret_id)

    def remove_secret(self, secret_id: str) -> None:
        """Remove a Docker secret. Raises ``NotFound``, or ``SwarmRefused`` if a spec uses it."""
        self._send(rights.REMOVE_SECRET, id=secret_id)

    def create_config(self, name: str, data: bytes, labels: Mapping[str, str]) -> str:
        """Create a Docker config and return its id. Raises ``NameTaken``."""
        body = {"Name": name, "Data": base64.b64encode(data).decode(), "Labels": dict(labels)}
        return str(self._send(rights.CREATE_CONFIG, body=body)["ID"])

    def set_config_labels(self, config: Json, labels: Mapping[str, str]) -> None:
        """Replace all labels of a Docker config that was read before. Raises ``OutOfSequence``."""
        body = {**config["Spec"], "Labels": dict(labels)}
        params = {"version": config["Version"]["Index"]}
        self._send(rights.LABEL_CONFIG, params, body, id=config["ID"])

    def update_service(self, service_id: str, index: int, spec: Json) -> None:
        """Replace a service's spec. Raises ``OutOfSequence``, ``NotFound``.

        No registry-auth header or parameter is sent, so the engine keeps the service's pull
        credentials. Sending one could lose them.
        """
        params = {"version": index}
        self._send(rights.UPDATE_SERVICE, params, spec, verify_version=True, id=service_id)

    # --- events ----------------------------------------------------------------------------------

    def events(self) -> Iterator[Json]:
        """Yield events of the swarm's objects until the stream ends. They are only hints.

        The first event is empty and signals that the stream is open. Earlier events are not
        replayed. Raises ``SwarmUnreachable`` if the stream breaks off.
        """
        yield from self._connection.events(rights.EVENTS, {"filters": rights.event_filters()})

    # --- requests --------------------------------------------------------------------------------

    def _read(self, right: PermittedEngineCall, params: Json | None = None, **parts: str) -> Any:
        try:
            return self._send(right, params, None, verify_version=False, **parts)
        except AnswerLost as lost:
            raise SwarmUnreachable(lost.message, hint=lost.hint) from None

    def _send(
        self,
        right: PermittedEngineCall,
        params: Json | None = None,
        body: Json | None = None,
        *,
        verify_version: bool = False,
        **parts: str,
    ) -> Any:
        """Send a request and wait for its answer, unless cancelled.

        Args:
            verify_version: For a body that replaces a whole object; see ``Connection.request``.
        """
        connection, write = self._connection, right.method != "GET"
        self.silent_since = self.silent_since or boot_clock()
        try:
            answer = self._cancellation.run(
                lambda: connection.request(
                    right, parts, params, body, verify_version=verify_version
                ),
                write=write,
            )
        except Cancelled:
            # The abandoned request still uses the old connection, so it cannot be shared.
            self._connection = Connection(self._settings)
            raise
        except SwarmError as error:
            if not isinstance(error, ELECTION_ERRORS):
                self.silent_since = None  # a refusal is an answer
            raise
        self.silent_since = None
        return answer


def spec_name(raw: Any) -> object:
    """Return the name in an object's spec; None if the object is malformed."""
    spec = raw.get("Spec") if isinstance(raw, dict) else None
    return spec.get("Name") if isinstance(spec, dict) else None


@contextmanager
def _masking_value_in_errors(data: Concealed) -> Iterator[None]:
    """Mask a request's value in its error: a proxy or a plugin may repeat the body (I6)."""
    try:
        yield
    except SwarmError as error:
        values = _base64(data), data.reveal().decode(errors="replace")
        raise type(error)(mask_values(error.message, values), hint=error.hint) from None


def _base64(data: Concealed) -> str:
    return base64.b64encode(data.reveal()).decode()
