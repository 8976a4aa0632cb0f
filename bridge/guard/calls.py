"""The calls that the guard answers. Each reads the engine, asks the rules, and then writes."""

import base64
import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qsl

from bridge import __version__
from bridge.guard import shown
from bridge.guard.engine import GuardEngineConnection
from bridge.guard.quota import TreeQuota
from bridge.guard.refusals import EngineError, GuardRefusal, GuardRule, OutdatedObject
from bridge.guard.requests import (
    secret_references_in,
    task_count_in,
    typed_body_field,
    validated_bridge_labels_in,
)
from bridge.guard.rules import (
    GuardRules,
    changed_saved_alias_labels,
    check_saved_alias_labels,
    labels_inherited_from_former_alias,
    rollout_records_to_check,
)
from bridge.guard.shown import Json, bridge_labels, filter_fields
from bridge.guard.write_log import (
    AllowedWrite,
    WriteVerb,
    annotate_leader_lease_write,
    describe_changed_labels,
    describe_changed_references,
)
from bridge.model.cycle.leadership import leader_lease_config_name
from bridge.model.stored.alias import labels_of_other_tools
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.swarm import engine_rights as rights
from bridge.model.swarm.service import STACK_LABEL, Reference
from bridge.model.swarm.spec import spec_with_count
from bridge.model.text.json_lists import EncodedList
from bridge.model.versions.labels import INSTANCE, WOKEN

_ID = re.compile("[a-z0-9]{25}")
_CONFIG_DATA = base64.b64encode(b"vault-swarm-bridge keeps its data in the labels\n").decode()


def handle_request(
    rules: GuardRules,
    engine: GuardEngineConnection,
    method: str,
    target: str,
    content: bytes,
    *,
    record: Callable[[AllowedWrite], None] = lambda _: None,
    quota: TreeQuota | None = None,
) -> Any:
    """Return the JSON that answers a request: an iterator for a stream, text for a long list.

    Args:
        target: The path with its query, as it was sent.
        record: Called with an allowed write before it is sent, so that no crash loses the record.
        quota: The count of the trees' secrets from earlier requests.

    Raises:
        GuardRefusal: It breaks a rule, and has changed nothing.
        EngineError: The engine gave an error, or no answer.
    """
    for right, handler in _HANDLERS.items():
        if right.method == method and re.fullmatch(right.pattern, target):
            path, _, query = target.partition("?")
            object_id = next(filter(_ID.fullmatch, path.split("/")), "")
            try:
                body = json.loads(content) if method == "POST" else None
            except ValueError, RecursionError:
                raise GuardRefusal(GuardRule.BODY, "the body is no JSON") from None
            call = _DockerApiRequest(
                rules=rules,
                engine=engine,
                object_id=object_id,
                query=dict(parse_qsl(query)),
                body=body,
                record=record,
                quota=quota or TreeQuota(),
            )
            return handler(call)
    raise GuardRefusal(GuardRule.CALL, f"the bridge needs no such {method} request")


@dataclass(frozen=True, kw_only=True)
class _DockerApiRequest:
    """One request whose URL is one of ``engine_rights``, which also fixes the query's form."""

    rules: GuardRules
    engine: GuardEngineConnection
    object_id: str
    query: dict[str, str]
    body: object
    record: Callable[[AllowedWrite], None]
    quota: TreeQuota

    # --- reading ---------------------------------------------------------------------------------

    def version(self) -> Any:
        return filter_fields(self._get("/version"), shown.VERSION) | {
            rights.GUARD_VERSION_KEY: __version__
        }

    def services(self) -> Any:
        return EncodedList(map(shown.visible_service, self.engine.items("/services", **self.query)))

    def service(self) -> Any:
        return shown.visible_service(self._get(f"/services/{self.object_id}"))

    def tasks(self) -> Any:
        listed = self.engine.items("/tasks", **self.query)
        return EncodedList(filter_fields(raw, shown.TASK) for raw in listed)

    def nodes(self) -> Any:
        return filter_fields(self._get("/nodes"), shown.NODE)

    def secrets(self) -> Any:
        listed = self.engine.items("/secrets")
        return EncodedList(shown.visible_secret(raw, self.rules.instance) for raw in listed)

    def secret(self) -> Any:
        return shown.visible_secret(self._get(f"/secrets/{self.object_id}"), self.rules.instance)

    def configs(self) -> Any:
        (name,) = json.loads(self.query["filters"])["name"]
        self.rules.check_docker_config_name(name)
        listed = self._get("/configs", **self.query)  # the filter takes a name's beginning too
        return filter_fields([raw for raw in listed if raw["Spec"]["Name"] == name], shown.CONFIG)

    def events(self) -> Iterator[Any]:
        return (
            filter_fields(raw, shown.EVENT) for raw in self.engine.stream("/events", **self.query)
        )

    # --- Docker secrets and configs --------------------------------------------------------------

    def create_secret(self) -> Any:
        if typed_body_field(self.body, dict, "Driver"):
            raise GuardRefusal(GuardRule.DRIVER, "a Docker secret may have no `Driver`")
        name = typed_body_field(self.body, str, "Name")
        driver = typed_body_field(self.body, str, "Templating", "Name")
        siblings = self._siblings_of_new(typed_body_field(self.body, str, "Labels", SECRET))
        others = labels_inherited_from_former_alias(
            name, typed_body_field(self.body, dict, "Labels"), siblings.values()
        )
        labels = validated_bridge_labels_in(self.body, others=others) | others
        self.rules.check_secret_creation(
            DockerSecret("", name, 0, labels, driver), siblings.values()
        )
        spec: Json = {
            "Name": name,
            "Labels": labels,
            "Data": typed_body_field(self.body, str, "Data"),
        }
        if driver:
            spec["Templating"] = {"Name": driver}
        if siblings or self.rules.has_own_entry(labels[SECRET]):
            return self._create("secret", spec)
        return self._create_new_tree_secret_within_quota(spec)

    def _create_new_tree_secret_within_quota(self, spec: Json) -> Any:
        name = spec["Labels"][SECRET]
        if not self.quota.is_new_secret_likely_to_fit(self.rules):
            self._recount_and_check_tree_quota(name)
            return self._create("secret", spec)
        created = self._create("secret", spec)
        try:
            index = self._get(f"/secrets/{created['ID']}")["Version"]["Index"]
            if not self.quota.record_new_secret_and_check_fit(self.rules, index):
                self._recount_and_check_tree_quota(name)
        except GuardRefusal:
            # The quota was used up past this guard, since its latest request.
            self.record(AllowedWrite(write=WriteVerb.REMOVE, object=f"secret {spec['Name']}"))
            self.engine.call("DELETE", f"/secrets/{created['ID']}")
            raise
        except EngineError:
            self.quota.forget()
            raise
        return created

    def _recount_and_check_tree_quota(self, name: str) -> None:
        """Count the trees' secrets, and refuse one of this name if the others fill the quota."""
        self.quota.forget()
        filters = json.dumps({"label": [f"{INSTANCE}={self.rules.instance}"]})
        indexes = [0]

        def others() -> Iterator[DockerSecret]:
            for raw in self.engine.items("/secrets", filters=filters):
                indexes.append(raw["Version"]["Index"])
                if raw["Spec"]["Labels"].get(SECRET) != name:
                    yield _parse_docker_secret(raw)

        room = self.rules.check_tree_quota(others())
        self.quota.record_remaining_quota(self.rules, room - 1, max(indexes))

    def update_secret(self) -> None:
        raw = self._get(f"/secrets/{self.object_id}")
        present = _parse_docker_secret(raw)
        if data := typed_body_field(self.body, str, "Data"):
            # At version 0 the engine compares the data, and never writes.
            self.rules.check_value_comparison(present)
            spec = raw["Spec"] | {"Data": data}
            self.record(AllowedWrite(write=WriteVerb.COMPARE, object=f"secret {present.name}"))
            self.engine.call("POST", f"/secrets/{present.id}/update", spec, version=0)
            return
        self._require_current_version_index(raw)
        # Only these are shown, so a guess of any other label's value must fail alike.
        others = labels_of_other_tools(
            shown.visible_secret(raw, self.rules.instance)["Spec"].get("Labels") or {}
        )
        labels = validated_bridge_labels_in(
            self.body, present.labels.get(STACK_LABEL), others=others
        )
        self.rules.check_labels(present, labels)
        if saved := changed_saved_alias_labels(present.labels, labels):
            check_saved_alias_labels(saved, self._docker_secrets_of_entry(labels[SECRET]).values())
        self._check_new_rollout_records(present, labels)
        wanted = _with_labels_of_other_tools(raw, labels)
        if STACK_LABEL not in typed_body_field(self.body, dict, "Labels"):
            wanted.pop(STACK_LABEL, None)  # or `docker stack rm` would remove the secret
        self._write_labels("secret", raw, wanted)

    def _check_new_rollout_records(self, present: DockerSecret, labels: dict[str, str]) -> None:
        new_baselines, higher_counts = rollout_records_to_check(present.labels, labels)
        records = new_baselines | higher_counts
        if not records:
            return
        if not all(map(_ID.fullmatch, records)):
            raise GuardRefusal(GuardRule.RECORD, "a roll record must be about the id of a service")
        listed = self._get("/services", filters=rights.id_filters("id", records))
        services = {raw["ID"]: raw for raw in listed}
        if not records.keys() <= services.keys():
            raise OutdatedObject  # the service was removed since the bridge decided
        named = self._read_referenced_secrets(
            ref for raw in listed for ref in secret_references_in(raw["Spec"])
        )
        names, docker_secrets = {labels[SECRET], present.labels.get(SECRET, labels[SECRET])}, named
        for name in names:
            docker_secrets |= self._docker_secrets_of_entry(name)
        for service_id, record in new_baselines.items():
            self.rules.check_rollout_record(names, record, services[service_id], docker_secrets)
        for service_id, record in higher_counts.items():
            service = services[service_id]
            self.rules.check_recorded_count(record, service, self._own_secrets_of(service))

    def remove_secret(self) -> None:
        present = _parse_docker_secret(self._get(f"/secrets/{self.object_id}"))
        self.rules.check_secret_removal(present)
        self.record(AllowedWrite(write=WriteVerb.REMOVE, object=f"secret {present.name}"))
        self.engine.call("DELETE", f"/secrets/{present.id}")

    def create_config(self) -> Any:
        name = typed_body_field(self.body, str, "Name")
        self.rules.check_docker_config_name(name)
        spec = {"Name": name, "Labels": validated_bridge_labels_in(self.body), "Data": _CONFIG_DATA}
        return self._create("config", spec)

    def update_config(self) -> None:
        raw = self._get(f"/configs/{self.object_id}")
        self.rules.check_docker_config_name(raw["Spec"]["Name"])
        self._require_current_version_index(raw)
        self._write_labels(
            "config", raw, _with_labels_of_other_tools(raw, validated_bridge_labels_in(self.body))
        )

    def _create(self, kind: str, spec: Json) -> Any:
        self._log_label_change(WriteVerb.CREATE, f"{kind} {spec['Name']}", {}, spec["Labels"])
        return filter_fields(self.engine.call("POST", f"/{kind}s/create", spec), shown.CREATED)

    def _write_labels(self, kind: str, raw: Json, labels: dict[str, str]) -> None:
        spec = raw["Spec"]
        self._log_label_change(
            WriteVerb.UPDATE, f"{kind} {spec['Name']}", spec.get("Labels") or {}, labels
        )
        self._update_object_unless_changed(kind, raw, spec | {"Labels": labels})

    def _log_label_change(
        self, verb: WriteVerb, subject: str, before: dict[str, str], after: dict[str, str]
    ) -> None:
        write = AllowedWrite(
            write=verb, object=subject, labels=describe_changed_labels(before, after)
        )
        if subject == f"config {leader_lease_config_name(self.rules.instance)}":
            write = annotate_leader_lease_write(write, before, after)
        self.record(write)

    # --- services --------------------------------------------------------------------------------

    def update_service(self) -> Any:
        raw = self._get(f"/services/{self.object_id}")
        self._require_current_version_index(raw)
        spec, after = raw["Spec"], secret_references_in(self.body)
        before = secret_references_in(spec)
        if after == before and task_count_in(spec) == 0 and (count := task_count_in(self.body)):
            return self._restore_count(raw, count)
        return self._update_references(raw, after)

    def _update_references(self, raw: Json, after: list[Reference]) -> Any:
        spec = raw["Spec"]
        labels, before = spec.get("Labels") or {}, secret_references_in(spec)
        woken = typed_body_field(self.body, str, "Labels", WOKEN)
        if woken == labels.get(WOKEN):
            woken = ""
        previous = secret_references_in(raw.get("PreviousSpec") or {})
        docker_secrets = self._read_referenced_secrets((*before, *previous, *after))
        for reference in after:
            if reference.secret_id not in docker_secrets:
                raise EngineError(HTTPStatus.NOT_FOUND, "secret not found")
        for name in self.rules.secrets_with_changed_references(raw, after, docker_secrets):
            docker_secrets |= self._docker_secrets_of_entry(name)
        to_zero = task_count_in(self.body) == 0 and task_count_in(spec) != 0
        self.rules.check_service_update(raw, after, woken, docker_secrets, to_zero=to_zero)
        if to_zero:
            spec = spec_with_count(spec, 0)
        if after != before:
            _set_references(spec, after)
        if woken:
            spec["Labels"] = labels | {WOKEN: woken}
        write = AllowedWrite(
            write=WriteVerb.UPDATE,
            object=f"service {spec['Name']}",
            labels=WOKEN if woken else "",
            references=describe_changed_references(before, after, docker_secrets),
            message="its count is set to 0" if to_zero else "",
        )
        self.record(write)
        self._update_object_unless_changed("service", raw, spec)
        return {}

    def _restore_count(self, raw: Json, count: int) -> Any:
        self.rules.check_restored_count(raw, count, self._own_secrets_of(raw))
        subject, message = f"service {raw['Spec']['Name']}", f"its count is set back to {count}"
        self.record(AllowedWrite(write=WriteVerb.UPDATE, object=subject, message=message))
        self._update_object_unless_changed("service", raw, spec_with_count(raw["Spec"], count))
        return {}

    def _own_secrets_of(self, service: Json) -> dict[str, DockerSecret]:
        """Return all Docker secrets of those entries of which a service has a version or alias."""
        references = secret_references_in(service["Spec"])
        named = self._read_referenced_secrets(references)
        docker_secrets: dict[str, DockerSecret] = {}
        for name in self.rules.own_secret_names_in(references, named):
            docker_secrets |= self._docker_secrets_of_entry(name)
        return docker_secrets

    # --- the engine ------------------------------------------------------------------------------

    def _get(self, path: str, **query: str) -> Any:
        return self.engine.call("GET", path, **query)

    def _require_current_version_index(self, raw: Json) -> None:
        if self.query["version"] != str(raw["Version"]["Index"]):
            raise OutdatedObject

    def _update_object_unless_changed(self, kind: str, raw: Json, spec: Json) -> None:
        """Write an object, unless it has changed since the rules have seen it."""
        self.engine.call(
            "POST", f"/{kind}s/{raw['ID']}/update", spec, version=raw["Version"]["Index"]
        )

    def _read_referenced_secrets(self, references: Iterable[Reference]) -> dict[str, DockerSecret]:
        ids = sorted({ref.secret_id for ref in references if _ID.fullmatch(ref.secret_id)})
        return self._find_secrets(id=ids) if ids else {}

    def _docker_secrets_of_entry(self, name: str, /, **more: list[str]) -> dict[str, DockerSecret]:
        if not self.rules.configured(name):
            return {}
        labels = [f"{INSTANCE}={self.rules.instance}", f"{SECRET}={name}"]
        return self._find_secrets(label=labels, **more)

    def _siblings_of_new(self, secret: str) -> dict[str, DockerSecret]:
        """Return the Docker secrets that count for a new one of a secret.

        For a filter by labels alone, the engine copies all its secrets, so a tree would cost the
        square of its size. Names have an index, and those in a tree begin with their secret's.
        """
        if self.rules.has_own_entry(secret):
            return self._docker_secrets_of_entry(secret)  # its aliases may have any name
        return self._docker_secrets_of_entry(secret, name=[secret])

    def _find_secrets(self, **filters: list[str]) -> dict[str, DockerSecret]:
        listed = self._get("/secrets", filters=json.dumps(filters))
        return {raw["ID"]: _parse_docker_secret(raw) for raw in listed}


def _set_references(spec: Json, references: list[Reference]) -> None:
    """Replace a spec's references; those that stay keep the engine's own form."""
    container = spec["TaskTemplate"]["ContainerSpec"]
    as_read = dict(zip(secret_references_in(spec), container.get("Secrets") or (), strict=True))
    container["Secrets"] = [as_read.get(ref) or ref.write() for ref in references]


def _with_labels_of_other_tools(raw: Json, labels: dict[str, str]) -> dict[str, str]:
    """Return new labels of the bridges with those that other tools have given an object."""
    present = raw["Spec"].get("Labels") or {}
    return {key: present[key] for key in present.keys() - bridge_labels(present).keys()} | labels


def _parse_docker_secret(raw: Json) -> DockerSecret:
    spec = raw["Spec"]
    driver = (spec.get("Templating") or {}).get("Name") or ""
    return DockerSecret(raw["ID"], spec["Name"], 0, spec.get("Labels") or {}, driver)


_HANDLERS: dict[rights.PermittedEngineCall, Callable[[_DockerApiRequest], Any]] = {
    rights.VERSION: _DockerApiRequest.version,
    rights.SERVICES: _DockerApiRequest.services,
    rights.SERVICE: _DockerApiRequest.service,
    rights.UPDATE_SERVICE: _DockerApiRequest.update_service,
    rights.TASKS: _DockerApiRequest.tasks,
    rights.NODES: _DockerApiRequest.nodes,
    rights.SECRETS: _DockerApiRequest.secrets,
    rights.SECRET: _DockerApiRequest.secret,
    rights.CREATE_SECRET: _DockerApiRequest.create_secret,
    rights.LABEL_SECRET: _DockerApiRequest.update_secret,
    rights.REMOVE_SECRET: _DockerApiRequest.remove_secret,
    rights.CONFIGS: _DockerApiRequest.configs,
    rights.CREATE_CONFIG: _DockerApiRequest.create_config,
    rights.LABEL_CONFIG: _DockerApiRequest.update_config,
    rights.EVENTS: _DockerApiRequest.events,
}
