"""The kind ``leased``: how a path of any engine is configured, watched and checked."""

from collections.abc import Iterator, Mapping
from typing import Annotated, Any, ClassVar, Literal

from pydantic import AfterValidator, BeforeValidator, Field

from bridge.decide.credentials.split import holds_for_fields_split_across_secrets
from bridge.errors import Exit, LeaseNotRevoked, VaultRefused
from bridge.keys.base import KeyErrors, Model, ModelWithRules, Text, default_of
from bridge.keys.values import Duration, VaultPath
from bridge.model.configuration.desired import Desired
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import UserLocation
from bridge.model.text.statements import Revocation
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import RoleDocument
from bridge.model.versions.source import Source
from bridge.sources.checks import check_username_and_password, rounded_up_duration
from bridge.sources.database.kind import (
    check_mongodb_revocation_database,
    check_role_ttls,
    finding_for_revocation_that_keeps_users,
)
from bridge.sources.kind import NewCredential, config_keys_of
from bridge.sources.leased.source import LeasedPath, digest_of_request_parameters
from bridge.sources.leasing import LeasingKind, policy_rule_to_read_mount_ttls
from bridge.sources.validation import as_mapping
lazy from bridge.servers.vault import Vault
lazy from bridge.servers.vault.leases import IssuedCredential

_SYSTEM_MOUNTS = ("auth", "cubbyhole", "identity", "sys")
_UNKNOWN_TTLS = RoleDocument(0.0, 0.0)


def _validate_engine_path(path: str) -> str:
    mount, _, rest = path.partition("/")
    if not rest or mount in _SYSTEM_MOUNTS:
        raise ValueError("a path of a secrets engine is needed, as in rabbitmq/creds/shop")
    if "?" in path:
        raise ValueError("parameters go into `data`")
    return path


def _uppercase_if_string(value: object) -> object:
    return value.upper() if isinstance(value, str) else value


class LeasedSection(ModelWithRules):
    """A path of any secrets engine that issues leased credentials."""

    path: Annotated[VaultPath, AfterValidator(_validate_engine_path)]
    """The API path with its mount, as for `vault read`: `rabbitmq/creds/shop`."""
    method: Annotated[Literal["GET", "POST", "PUT"], BeforeValidator(_uppercase_if_string)] = (
        default_of(LeasedPath, "method")
    )
    """`GET` as `vault read`; `POST` or `PUT` as `vault write`."""
    data: dict[Text, Any] = Field(default={})
    """Parameters of the request. Put no secret here."""
    ready_after: Duration = default_of(LeasedPath, "ready_after")
    """How long a new credential needs before it works; no service gets it earlier."""

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield an error for each parameter that is unfit for a GET."""
        if _uppercase_if_string(given.get("method", "GET")) == "GET":
            message = "`GET` takes only texts, numbers and booleans: set `method: POST`"
            for key, value in as_mapping(given.get("data")).items():
                if not isinstance(value, str | int | float):
                    yield ("data", key), message


class GenericLeasingKind(LeasingKind[LeasedPath, LeasedSection]):
    """A leased source of which only the request is known, and not the fields of the answer."""

    describes: ClassVar[str] = "A path of any secrets engine that issues leased credentials."
    source_type: ClassVar[type[Source]] = LeasedPath
    section: ClassVar[type[Model]] = LeasedSection

    def source(self, section: LeasedSection, namespace: str) -> LeasedPath:
        """Return the path with its request."""
        mount, _, endpoint = section.path.partition("/")
        return LeasedPath(
            namespace=namespace,
            mount=mount,
            endpoint=endpoint,
            method="GET" if section.method == "GET" else "POST",  # PUT is the same to Vault
            data=section.data,
            digest=digest_of_request_parameters(section.data),
            ready_after=section.ready_after,
        )

    def read_metadata(
        self, vault: Vault, source: LeasedPath, *, with_retries: bool
    ) -> RoleDocument:
        """Return the role's lease durations, if the engine has roles and keeps them there."""
        roles = vault.leases.roles
        roles.require_role_in_bridge_namespace(source, retry=with_retries)
        for api_path in source.role_paths:
            role = roles.find(source, api_path, with_retries=with_retries)
            if role is None:
                continue
            if all(isinstance(role.get(key), int | float) for key in ("default_ttl", "max_ttl")):
                return roles.capped_ttls(source, api_path, role, with_retries=with_retries)
            return _UNKNOWN_TTLS
        # This raises if nothing serves the path.
        roles.issuing_http_methods(source, with_retries=with_retries)
        return _UNKNOWN_TTLS

    def accept(self, vault: Vault, source: Source, issued: IssuedCredential) -> NewCredential:
        """Refuse a lease that would be replaced before it is ready."""
        credential = super().accept(vault, source, issued)
        if not issued.renewable and issued.ttl <= 2 * source.ready_after:
            message = (
                f"leases of {source} last {rounded_up_duration(issued.ttl)} and cannot be renewed"
            )
            hint = "give them more than twice `ready_after`"
            refusal = VaultRefused(Reason.VAULT_REFUSED, message, hint=hint)
            if credential.let_go() is False:
                raise LeaseNotRevoked(refusal, issued.fields.get("username"))
            raise refusal
        return credential

    def rules(self, source: LeasedPath) -> tuple[Rule, ...]:
        """Return the rules for the bridge's own token. Without Vault the engine is not known."""
        why = "see the role, which engines keep below roles/ or role/"
        rules = tuple(Rule(api_path, ("read",), why) for api_path in source.role_paths)
        return (*rules, policy_rule_to_read_mount_ttls(source)) if rules else ()

    def check(
        self, vault: Vault, source: LeasedPath, document: RoleDocument, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report a wrong HTTP method and short leases, and note what cannot be checked yet."""
        where = config_keys_of(source, desired)
        yield from list(
            check_username_and_password(source, desired)
        ) or _check_for_fields_split_across_secrets(source, desired)
        try:
            methods = vault.leases.roles.issuing_http_methods(source)
        except VaultRefused as error:
            yield Finding(Level.ERROR, where, f"{error.reason}: {error}", Exit.HELD)
            return
        if methods and source.method not in methods:
            message = f"{source} takes no {source.method}: set `method: {min(methods)}`"
            yield Finding(Level.ERROR, where, message, Exit.HELD)
            return
        unknown = "whether it accepts the request and has the fields that are used"
        if document != _UNKNOWN_TTLS:
            yield from check_role_ttls(source, document, desired)
            location = UserLocation.read(document.user_location)
            yield from check_mongodb_revocation_database(source, location, where)
            if location and location.may_keep_users:
                yield finding_for_revocation_that_keeps_users(source, Revocation(), where)
        else:
            unknown += ", and how long its leases last"
        message = f"Vault serves {source}; only the first credential shows {unknown}"
        yield Finding(Level.NOTE, where, message)


def _check_for_fields_split_across_secrets(
    source: LeasedPath, desired: Desired
) -> Iterator[Finding]:
    names = {secret.name for secret in desired.secrets_by_source.get(source, ())}
    for hold in holds_for_fields_split_across_secrets(desired):
        if hold.secret in names:
            yield Finding(Level.ERROR, f"secrets.{hold.secret}", hold.message, Exit.HELD)
