"""Passes each write of a model's bridge through the guard's own code: none may be refused."""

import base64
import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import Any, cast
from unittest.mock import patch

from bridge.guard import calls, shown
from bridge.guard.engine import GuardEngineConnection
from bridge.guard.names import read_names, write_names
from bridge.guard.quota import TreeQuota
from bridge.guard.refusals import EngineError, GuardRefusal
from bridge.guard.rules import GuardRules
from bridge.guard.server import MAX_BODY
from bridge.model.configuration.desired import Desired
from bridge.model.content.payload import Concealed
from bridge.model.swarm import engine_rights as rights
from tests.support.fakes import FakeSwarm
from tests.support.fakes.store import Json, copied

_FAKE_ID = re.compile("[a-z][0-9]+")


class GuardedWrites:
    """The writes of ``FakeSwarm``. They are carried out even if a guard would refuse them.

    The model also fails if the guard would write something else than the bridge has sent, as when
    it drops a field.
    """

    CALLS = frozenset(
        (
            *("create_secret", "holds", "set_secret_labels", "remove_secret"),
            *("create_config", "set_config_labels", "update_service"),
        )
    )

    def __init__(self, swarm: FakeSwarm, desired: Desired, fail: Callable[[Exception], None]):
        self._swarm = swarm
        self._rules = GuardRules(
            read_names(json.loads(json.dumps(write_names(desired)))), max_versions=1000
        )
        self._fail = fail

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        body: Json = {"Name": name, "Labels": dict(labels), "Data": _base64(data)}
        if template_driver:
            body["Templating"] = {"Name": template_driver}
        self._judge(rights.CREATE_SECRET, body)
        return self._swarm.create_secret(name, data, labels, template_driver)

    def holds(self, secret_id: str, name: str, data: Concealed) -> bool:
        self._judge(rights.LABEL_SECRET, {"Data": _base64(data)}, secret_id)
        return self._swarm.holds(secret_id, name, data)

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        # The model's bridge reads the fake itself, so it repeats labels that a guard hides.
        present = self._swarm.stored_secrets().get(secret_id, {"Spec": {"Labels": {}}})
        labels_before = present["Spec"]["Labels"]
        visible = shown.visible_secret(present, self._rules.instance)["Spec"]["Labels"]
        hidden = labels_before.keys() - visible.keys()
        sent = {k: v for k, v in labels.items() if k not in hidden or v != labels_before[k]}
        wanted = {"Labels": dict(labels)}
        self._judge(rights.LABEL_SECRET, {"Labels": sent}, secret_id, index, wanted)
        self._swarm.set_secret_labels(secret_id, index, name, labels)

    def remove_secret(self, secret_id: str) -> None:
        self._judge(rights.REMOVE_SECRET, {}, secret_id)
        self._swarm.remove_secret(secret_id)

    def create_config(self, name: str, data: bytes, labels: Mapping[str, str]) -> str:
        self._judge(rights.CREATE_CONFIG, {"Name": name, "Labels": dict(labels)})
        return self._swarm.create_config(name, data, labels)

    def set_config_labels(self, config: Json, labels: Mapping[str, str]) -> None:
        body = {"Labels": dict(labels)}
        self._judge(rights.LABEL_CONFIG, body, config["ID"], config["Version"]["Index"])
        self._swarm.set_config_labels(config, labels)

    def update_service(self, service_id: str, index: int, spec: Json) -> None:
        self._judge(rights.UPDATE_SERVICE, spec, service_id, index)
        self._swarm.update_service(service_id, index, spec)

    def _judge(
        self,
        right: rights.PermittedEngineCall,
        body: Json,
        object_id: str = "",
        index: int = 0,
        wanted: Json | None = None,
    ) -> None:
        """Let the guard answer a request.

        Args:
            wanted: The fields that the guard must write; by default those of the body.
        """
        engine, content = _Engine(self._swarm), json.dumps(body)
        call = calls._DockerApiRequest(  # noqa: SLF001 - the fake's ids fit none of the guard's URLs
            rules=self._rules,
            engine=cast("GuardEngineConnection", engine),
            object_id=object_id,
            query={"version": str(index)},
            body=json.loads(content),
            record=lambda _: None,
            quota=TreeQuota(),
        )
        if len(content) > MAX_BODY:
            self._fail(AssertionError(f"the guard would refuse the size of {right}"))
        try:
            # After an error of the engine the bridge reads again, with or without a guard.
            with patch.object(calls, "_ID", _FAKE_ID), suppress(EngineError):
                calls._HANDLERS[right](call)  # noqa: SLF001 - as above
        except GuardRefusal as refusal:
            self._fail(AssertionError(f"the guard's rule {refusal.rule} would refuse: {refusal}"))
        if engine.written is not None:
            differing = [k for k, v in (wanted or body).items() if engine.written.get(k) != v]
            if differing:
                self._fail(AssertionError(f"the guard would write other {differing} in {right}"))


class _Engine:
    """Answers the guard's reads from the fake's store, and only notes its write."""

    def __init__(self, swarm: FakeSwarm) -> None:
        self._store = swarm._store  # noqa: SLF001 - the models count the reads of the fake's calls
        self.written: Json | None = None

    def call(self, method: str, path: str, body: Json | None = None, **query: Any) -> Any:
        if method != "GET":
            self.written = body
            return {}
        kind, _, object_id = path.strip("/").partition("/")
        objects = getattr(self._store, kind)
        if not object_id:
            filters = json.loads(query["filters"])
            return copied([raw for raw in objects.values() if _matches(raw, filters)])
        if object_id not in objects:
            raise EngineError(HTTPStatus.NOT_FOUND, "not found")
        return copied(objects[object_id])

    def items(self, path: str, **query: Any) -> Any:
        return self.call("GET", path, **query)


def _matches(raw: Json, filters: Mapping[str, list[str]]) -> bool:
    if "id" in filters:
        return raw["ID"] in filters["id"]
    if not raw["Spec"]["Name"].startswith(tuple(filters.get("name", [""]))):
        return False
    pairs = (text.partition("=") for text in filters["label"])
    return all(raw["Spec"]["Labels"].get(key) == value for key, _, value in pairs)


def _base64(data: Concealed) -> str:
    return base64.b64encode(data.reveal()).decode()
