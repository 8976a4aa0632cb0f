"""A bridge in memory, a proxy with certificates and keys, and a judge of I18."""

from dataclasses import replace
from typing import Any

from bridge.model.configuration.desired import FileFields, Format, Mapping
from tests.model.harness.operated import Operated, entry
from tests.model.judges.pairs import fits
from tests.support.fakes.store import secrets_of
from tests.support.pem import Pair


def pair(of: Pair, **more: str) -> dict[str, str]:
    """Return the values of the secrets ``crt`` and ``key``, and more."""
    return {"crt": of.cert, "key": of.key, **more}


class Proxy(Operated):
    """``api`` has a secret for each value, each with an alias and, by default, a path of its own.

    Attributes:
        pairs: The names of each certificate and key that must always fit, also as aliases.
        history: The files of each spec that ``api`` has had.
    """

    def __init__(self, *, path: str = "", action: str = "rollback", **values: str) -> None:
        self.path = path
        self.pairs = [("crt", "key")] if {"crt", "key"} <= values.keys() else []
        self.history: list[dict[str, str]] = []
        secrets = [entry(name, path, format=Format.RAW, field=name) for name in values]
        paths = {path: values} if path else {name: {name: text} for name, text in values.items()}
        super().__init__(*secrets, action=action, **paths)

    def settle(self) -> None:
        self.seconds_pass(90, rest=6)

    def write(self, **values: Any) -> None:
        """Write values at one moment."""
        for path in {self.path or name for name in values}:
            fields = values if self.path else {path: values[path]}
            self.vault.put(path, self.vault.values[path, self.vault.current(path)] | fields)

    def renew(self, **values: Any) -> None:
        self.write(**values)
        self.settle()

    def add_service(self, service: str, *names: str) -> None:
        """Deploy another service, which gets only these secrets."""
        self.swarm.deploy(service, 1, "rollback")
        listed = (Mapping(service, (FileFields(),)),)
        secrets = self.desired.secrets
        self.configure(
            secrets=tuple(
                replace(s, services=s.services + listed) if s.name in names else s for s in secrets
            )
        )
        self.settle()

    def name_aliases(self, spec: dict[str, Any]) -> None:
        """Change a spec as a deploy of the stack file does."""
        for ref in secrets_of(spec["TaskTemplate"]):
            name = ref["File"]["Name"]
            ref.update(SecretID=self.look().secret_by_lower_name[name].id, SecretName=name)

    def files(self, service: str = "api") -> dict[str, str]:
        specs = (raw["Spec"] for raw in self.swarm.services() if raw["Spec"]["Name"] == service)
        references = (ref for spec in specs for ref in secrets_of(spec["TaskTemplate"]))
        return {ref["File"]["Name"]: self.swarm.value(ref["SecretID"]) for ref in references}

    def a_cycle_has_ended(self) -> None:
        files = self.files()
        if files and self.history[-1:] != [files]:
            self.history.append(files)
        for certificate, key in self.pairs if self.history else ():
            assert not files or fits(files[certificate], files[key]), "the service's pair is split"
            assert fits(self.alias(certificate), self.alias(key)), "the aliases' pair is split"
