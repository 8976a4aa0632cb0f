"""Issues, renews and revokes leased credentials. Only the leader makes irreversible writes.

Each irreversible write has three steps, in this order:

1. *Read* the swarm again, and Vault if needed. Both may be slow.
2. *Fence*: renew the leader's lease with a compare-and-set write, and wait for the answer.
3. *Write* at once, with nothing in between.

A bridge that was suspended or slow during its read therefore writes nothing after another one has
become the leader.

A credential that ``precheck`` refuses is still stored as a Docker secret, already set aside. The
count of failures then survives a restart. Otherwise a bridge in a crash loop could create users
without limit.

An unreachable database proves nothing, and neither does a ``pg_hba.conf`` that excludes the bridge.
From twice ``rollout.timeout`` before the credential in use expires, the bridge rolls a new one out
unchecked, since waiting would cause an outage.
"""

import json
import time
from collections.abc import Callable, Collection, Iterable
from contextlib import AbstractContextManager, nullcontext
from functools import partial

from bridge.apply.aliases import IssuedCredentialValues
from bridge.apply.contents import FileContents, create_version_secrets
from bridge.apply.damage import Damage, RenderedVersion, broken_by_template, is_template_in_use
from bridge.errors import (
    AnswerLost,
    BridgeError,
    Cancelled,
    ContentRefused,
    LeaseNotRevoked,
    NameTaken,
    SwarmUnreachable,
    VaultError,
    VaultRefused,
)
from bridge.model.content.flaws import describe_flaws
from bridge.model.content.payload import render_files
from bridge.model.content.written import fields_that_break_a_url
from bridge.model.cycle.actions import CredentialStep, MintGeneration, TendGeneration
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.leased import (
    USER_LOCATION,
    Leased,
    UserLocation,
    custody_token_metadata,
    user_label,
    user_location_label,
)
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds, timestamp
from bridge.model.versions.labels import (
    PRECHECKED,
    RETIRING,
    VersionOrigin,
    identity_labels,
    origin_of,
)
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity, InvalidatedBy, Source
from bridge.servers.database_login import log_in
from bridge.servers.issued_logins import IssuedLogins
from bridge.servers.swarm.writable import WritableSwarm
from bridge.servers.vault import Vault
from bridge.servers.vault.background import BackgroundWrites
from bridge.sources.kind import NewCredential
from bridge.sources.kinds import kind_of

_Write = Callable[[], object]

_NOT_FENCED_MESSAGE = "the leader's lease could not be renewed, so another bridge may lead"
_NOT_OURS_MESSAGE = "it is gone, or its lease is not ours to touch"
_NOT_MARKED_MESSAGE = "it is not marked for revocation"
_USED_AGAIN_MESSAGE = "something uses it again"


def _try_login_and_return_refusal(action: MintGeneration, credential: NewCredential) -> str | None:
    """Log in to the database with a new credential; return the message if the login is refused.

    The result is empty if the login succeeded, and None if it was not tried.

    A refused credential is treated like any generation that has failed, although no service has had
    it. It is retired, and the next credential is issued after a backoff.

    Raises ``VaultRefused`` if the login cannot be tried now. If services cannot wait for a later
    try (``action.untried``), the result is None instead.
    """
    if action.precheck is None:
        return None
    try:
        return log_in(action.precheck, credential.fields)
    except VaultRefused:
        if action.untried:
            return None
        raise


def _credential_ids(generations: Iterable[Leased | None]) -> frozenset[str]:
    """Return the lease ids, accessors and serial numbers of generations."""
    return frozenset(
        handle
        for leased in generations
        if leased
        for handle in (leased.lease, leased.accessor, leased.serial)
        if handle
    )


def _reason_not_to_revoke(action: TendGeneration, leased: Leased, view: SwarmView) -> str:
    """Return why a planned revocation must be skipped; empty if it may go ahead.

    The credential must be marked as retiring. It must also not be in use (I4), unless
    ``action.even_used`` is set.
    """
    if not leased.retiring:
        return _NOT_MARKED_MESSAGE
    if not action.even_used and view.is_used(action.secret_id, action.absent):
        return _USED_AGAIN_MESSAGE
    return ""


class LeaseManager:
    """Issues, renews and revokes credentials and certificates in Vault.

    Args:
        read_swarm: Reads the whole swarm.
        fence: Renews the leader's lease, to make sure that this bridge still leads; returns whether
            that succeeded.
        grace_period: Returns a context in which code gets some time to finish after a stop.
        writes: Runs the writes to Vault, and continues slow ones in the background. If it is given,
            any method may raise ``WriteStillRunning``.
    """

    def __init__(
        self,
        vault: Vault,
        swarm: WritableSwarm,
        *,
        instance: str,
        read_swarm: Callable[[], SwarmView],
        fence: Callable[[], bool],
        grace_period: Callable[[], AbstractContextManager[None]] = nullcontext,
        writes: BackgroundWrites | None = None,
        values: IssuedCredentialValues | None = None,
        logins: IssuedLogins,
    ) -> None:
        self._logins = logins
        self._values = values or IssuedCredentialValues()
        self._writes = writes or BackgroundWrites(vault)
        self._swarm = swarm
        self._instance = instance
        self._read_swarm = read_swarm
        self._fence = fence
        self._grace = grace_period

    @property
    def _vault(self) -> Vault:
        return self._writes.session

    # --- a new generation ------------------------------------------------------------------------

    def issue(self, action: MintGeneration) -> Outcome:
        """Issue a credential in Vault, and store it in a new Docker secret.

        The custody token, which owns the credential's lease, starts with a short TTL. A later
        action makes the token permanent once the Docker secret exists. So a credential that is
        never stored expires by itself.

        Docker's answer to the creation may be lost. The credential is then kept only if the next
        read of the swarm finds the Docker secret.
        """
        view = self._read_swarm()
        generations = view.versions_of(self._instance, action.secret)
        if any(version.identity.version >= action.version for version in generations):
            return Outcome(action, Result.MOVED, "there is a newer generation already")
        kind = kind_of(action.source)
        is_new = not is_template_in_use(action.content, generations)
        if is_new and (fault := kind.template_fault(self._vault, action.source, action.content)):
            raise VaultRefused(Reason.TEMPLATE_FAILED, f"{fault}, so nothing was issued")
        # A single static role may be rotated while this secret's services use it, since they are
        # rolled next, but not while any other service does.
        own_ids = {version.id for version in generations if action.source.is_renewed_by_vault}
        prepared = kind.prepare(
            self._vault,
            action,
            custody_token_metadata(self._instance, action.secret),
            partial(self._is_static_password_in_use, action.source, except_ids=own_ids),
        )
        if isinstance(prepared, str):
            return Outcome(action, Result.MOVED, prepared)
        if prepared.lasting and not self._fence():
            return Outcome(action, Result.MOVED, _NOT_FENCED_MESSAGE)
        self._vault.leases.held = existing_handles = _credential_ids(
            version.leased for version in view.versions
        )
        with self._grace():
            return self._writes.run(
                action,
                prepared.make,
                partial(self._store_or_revoke_credential, action, existing_handles),
            )

    def read_user_location_label(self, role: Source) -> dict[str, str]:
        """Read a database role; return a label that says where it creates and drops its users.

        The label is for a credential that the bridge did not issue: another program got it from
        this role, and wrote it to a KV path with its lease. After an error from Vault, the result
        is empty.
        """
        try:
            return user_location_label(self._vault.leases.role(role, with_retries=False))
        except VaultError:
            return {}  # a later poll supplies it

    def _store_or_revoke_credential(
        self, action: MintGeneration, existing_handles: frozenset[str], credential: NewCredential
    ) -> Outcome:
        """Store a new credential in a Docker secret, and revoke the credential if that fails.

        It is not revoked if Docker's answer is missing, since the Docker secret may then exist.

        A cache in front of Vault may return the lease, token or serial of an existing generation.
        In that case nothing is stored or revoked, and ``VaultRefused`` is raised.
        """
        if existing_handles & _credential_ids([Leased.read(credential.labels)]):
            raise VaultRefused(
                Reason.VAULT_REFUSED,
                f"the new credential of {action.source} has the lease, token or serial of an"
                " existing generation, so nothing was rotated",
                hint="a cache before Vault repeats its answers: turn it off, or bypass it",
            )
        try:
            outcome = self._store_new_credential(action, credential)
        except AnswerLost, Cancelled:
            raise  # the Docker secret may have been created, and then needs the credential
        except SwarmUnreachable:
            credential.let_go()
            raise  # it ends the cycle, and nothing is issued until the swarm is back
        except (BridgeError, KeyError, ValueError, TypeError) as error:
            location = UserLocation.read(action.labels.get(USER_LOCATION, ""))
            if credential.let_go() is False or (location and location.drops_in_wrong_database):
                raise LeaseNotRevoked(error, credential.fields.get("username")) from None
            raise
        if outcome.result != Result.DONE:
            credential.let_go()
        return outcome

    def _is_static_password_in_use(
        self,
        source: Source,
        role: str,
        created: str,
        *,
        absent: Collection[str] = (),
        except_ids: Collection[str] = (),
    ) -> bool:
        """Read the swarm; return whether a static role's password from ``created`` on is in use.

        Args:
            created: The time at which Vault rotated the role. Only the password from that rotation
                and later ones count. Earlier passwords are already invalid, and their services need
                the next password anyway.
            absent: Ids of the tasks to ignore.
            except_ids: Ids of the Docker secrets to ignore.
        """
        view = self._read_swarm()
        return any(
            view.is_used(version.id, absent)
            for version in view.versions_of_static_role(source, role)
            if version.id not in except_ids
            and parse_nanoseconds(version.identity.created) >= parse_nanoseconds(created)
        )

    def _store_new_credential(self, action: MintGeneration, credential: NewCredential) -> Outcome:
        """Create the Docker secret for a new credential, after a test login if ``precheck`` is set.

        A credential whose login is refused is stored too, but set aside.
        """
        identity = Identity(action.source, ROLE_PATH_CREATED, action.version, credential.created)
        own_labels = {
            **identity_labels(self._instance, action.secret, identity),
            **user_label(credential.fields),
        }
        labels = {**own_labels, **credential.labels, **action.labels}
        leased = Leased.read(labels)
        if leased is None or bool(leased.lease) != action.source.has_lease:
            # Nobody could renew or revoke it, and the next cycle would issue another one.
            raise ValueError(f"a credential of {action.source} whose labels make it no generation")
        try:
            data = render_files(credential.fields, action.content, credential.files)
        except ContentRefused as error:
            raise VaultRefused(error.reason, error.message) from None
        labels |= self._judge_files(action, credential, data).labels
        if refusal := _try_login_and_return_refusal(action, credential):
            labels[quarantine_label_name()] = Quarantine(
                QuarantineCause.FAILURE, credential.created, refusal
            ).write()
        elif action.precheck:
            is_accepted = refusal is not None
            self._logins.remember(
                action.secret, identity, credential.fields, action.precheck, is_accepted=is_accepted
            )
            is_misread = any(fields_that_break_a_url(credential.fields, action.content))
            if is_accepted and action.has_format_worked and not is_misread:
                labels[PRECHECKED] = json.dumps(sorted(action.precheck.fields))
        if action.aliased and action.source.is_issued_once:
            # Keep the value first: the answer to the creation may be lost.
            self._values.keep(action.docker_name, data)
        try:
            created = create_version_secrets(self._swarm, action, data, labels)
        except NameTaken:
            # Another bridge, or an earlier attempt of ours, created it with its own custody token.
            return Outcome(action, Result.MOVED, f"the name {action.docker_name} is taken")
        return Outcome(action, Result.DONE, set_aside=refusal or "", created=created)

    def _judge_files(
        self, action: MintGeneration, credential: NewCredential, data: FileContents
    ) -> Damage:
        """Return the damage to a new credential's files; raise ``VaultRefused`` if it is held.

        Only a new template can be refused, only in favour of a sound generation, and only if a
        lease lets the bridge revoke what it has just issued. Anything else gets a warning.
        """
        version = RenderedVersion(fields=credential.fields, content=action.content, files=data)
        flaws = version.certificate_flaws(time.time())
        broken = broken_by_template(flaws, credential.fields)
        if broken and action.source.has_lease and not action.is_urgent:
            generations = self._read_swarm().versions_of(self._instance, action.secret)
            has_sound_one = any(generation.flaws is None for generation in generations)
            if has_sound_one and not is_template_in_use(action.content, generations):
                raise VaultRefused(Reason.TEMPLATE_FAILED, describe_flaws(broken))
        return Damage(flaws=flaws, is_warned_of=True)

    # --- existing generations ---------------------------------------------------------------------

    def renew_or_revoke(self, action: TendGeneration) -> Outcome:
        """Renew, retire or revoke a generation."""
        if action.step in (CredentialStep.RENEW_LEASE, CredentialStep.RENEW_CUSTODY):
            write = self._prepare_renewal(action)
        else:
            write = self._prepare_write_and_confirm_leadership(action)
        if isinstance(write, str):
            return Outcome(action, Result.MOVED, write)
        done = Outcome(action, Result.DONE)
        if action.step == CredentialStep.RETIRE:  # the only step that writes to the swarm
            write()
            return done
        return self._writes.run(action, write, lambda _: done)

    def _prepare_write_and_confirm_leadership(self, action: TendGeneration) -> _Write | str:
        """Prepare an irreversible write, then make sure that this bridge is still the leader.

        It makes sure by renewing the leader's lease. Return a function that makes the write, or a
        message that says why the write must not be made.
        """
        if action.step == CredentialStep.MAKE_PERMANENT:
            write = self._prepare_renewal(action)
        else:
            view = self._read_swarm()
            labels = next((s.labels for s in view.secrets if s.id == action.secret_id), {})
            origin, leased = origin_of(labels), Leased.read(labels)
            if origin is None or leased is None or origin.instance != self._instance:
                return _NOT_OURS_MESSAGE
            write = self._prepare_retire_or_revoke(action, origin, leased, view)
        return write if isinstance(write, str) or self._fence() else _NOT_FENCED_MESSAGE

    # The methods below only read. Each returns the write to make, or the reason to skip it.

    def _prepare_renewal(self, action: TendGeneration) -> _Write | str:
        raw = self._swarm.secret(action.secret_id)
        labels = raw["Spec"].get("Labels") or {}
        origin, leased = origin_of(labels), Leased.read(labels)
        if origin is None or leased is None or not self._is_our_lease(origin, leased):
            return _NOT_OURS_MESSAGE
        if leased.retiring or leased.gone_at:
            return "it is being revoked"
        if action.step == CredentialStep.RENEW_LEASE:
            return partial(self._vault.leases.renew, leased.lease, user=leased.user)
        return partial(self._vault.leases.renew_token, leased.accessor)

    def _is_our_lease(self, origin: VersionOrigin, leased: Leased) -> bool:
        """Return whether a Docker secret's labels name a lease that the bridge created or holds."""
        ours = origin.instance == self._instance
        return ours and origin.identity.source.lease_role(leased) is not None

    def _prepare_retire_or_revoke(
        self, action: TendGeneration, origin: VersionOrigin, leased: Leased, view: SwarmView
    ) -> _Write | str:
        match action.step:
            case CredentialStep.RETIRE:
                return self._prepare_retirement(action, view)
            case CredentialStep.ROTATE:
                return self._prepare_role_rotation(action, origin, leased, view)
            case CredentialStep.REVOKE_CERTIFICATE:
                return self._prepare_certificate_revocation(action, origin, leased, view)
            case _ if not self._is_our_lease(origin, leased):
                return _NOT_OURS_MESSAGE
            case _ if view.is_credential_shared(action.secret_id):
                return "another version holds the same lease"
            case CredentialStep.RELEASE:
                return self._prepare_custody_token_revocation(action, leased)
            case _:
                if reason_to_keep := _reason_not_to_revoke(action, leased, view):
                    return reason_to_keep
                if action.step == CredentialStep.SHORTEN:
                    return partial(self._vault.leases.shorten, leased.lease, action.grace)
                return partial(self._vault.leases.revoke, leased.lease)

    def _prepare_retirement(self, action: TendGeneration, view: SwarmView) -> _Write | str:
        """Prepare the label write that marks a generation as retiring, unless it is in use again.

        The mark is final: the generation is never renewed again.
        """
        if view.is_used(action.secret_id, action.absent):
            return _USED_AGAIN_MESSAGE
        raw = self._swarm.secret(action.secret_id)
        labels = {**(raw["Spec"].get("Labels") or {}), RETIRING: timestamp(action.at)}
        index, name = raw["Version"]["Index"], raw["Spec"]["Name"]
        return partial(self._swarm.set_secret_labels, action.secret_id, index, name, labels)

    def _prepare_custody_token_revocation(
        self, action: TendGeneration, leased: Leased
    ) -> _Write | str:
        """Prepare the revocation of a custody token whose lease has expired or was revoked."""
        leases = self._vault.leases
        token = leases.token(leased.accessor)
        if token is None or leases.lease(leased.lease) is not None:
            return "it is gone, or its lease is there again"
        if not leases.is_ours(token, custody_token_metadata(self._instance, action.secret)):
            return _NOT_OURS_MESSAGE
        return partial(leases.revoke_token, leased.accessor)

    def _prepare_certificate_revocation(
        self, action: TendGeneration, origin: VersionOrigin, leased: Leased, view: SwarmView
    ) -> _Write | str:
        """Prepare the revocation of a retired certificate, unless it is still in use (I4).

        ``action.even_used`` overrides that check. A certificate that another version holds too is
        never revoked.
        """
        source = origin.identity.source
        if source.invalidation != InvalidatedBy.EXPIRY or not leased.serial:
            return _NOT_OURS_MESSAGE
        if view.is_credential_shared(action.secret_id):
            return "another version holds the same certificate"
        revoke = partial(kind_of(source).revoke, self._vault, source, leased)
        return _reason_not_to_revoke(action, leased, view) or revoke

    def _prepare_role_rotation(
        self, action: TendGeneration, origin: VersionOrigin, leased: Leased, view: SwarmView
    ) -> _Write | str:
        """Prepare the rotation of a static role in Vault, which invalidates a retired password.

        Normally the role is not rotated while the retired password or a later password is in use.
        With ``action.even_used``, the retired password may still be in use, but a later password
        must not be.
        """
        source, created = origin.identity.source, origin.identity.created
        if source.invalidation != InvalidatedBy.ROTATION or not source.holds_role(leased.role):
            return _NOT_OURS_MESSAGE
        if not leased.retiring:
            return _NOT_MARKED_MESSAGE
        if not action.even_used and view.is_credential_shared(action.secret_id):
            return "another secret has the same password"
        role_versions = view.versions_of_static_role(source, leased.role)
        same_password = {
            version.id for version in role_versions if version.identity.created == created
        }
        return kind_of(source).rotation(
            self._vault,
            source,
            leased,
            created,
            partial(
                self._is_static_password_in_use,
                source,
                absent=action.absent,
                except_ids=same_password if action.even_used else (),
            ),
        )
