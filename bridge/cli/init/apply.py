"""The writes of `init --apply`: policies and roles to Vault, and the credential to its store.

The credential is the bridge's AppRole login. It goes into files that only their owner can read, or
into Docker secrets, and is never printed. Only this part of `init` needs the servers' clients.
"""

import os
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import click

from bridge import encode
from bridge.cli.init import environment
from bridge.cli.init.questions import (
    InitOptions,
    credential_files,
    on_terminal,
)
from bridge.cli.init.stack import (
    ExistingLogin,
    operator_swarm_client,
)
from bridge.cli.output import file_has_content, say, write_atomically
from bridge.cli.shared import unreadable_as_usage_error
from bridge.cli.wait.environment import with_sudo_hint
from bridge.config import Configuration
from bridge.config.kv_mounts import kv_mounts
from bridge.errors import AnswerLost, BridgeError, Exit, VaultRefused
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.model.text.times import duration_text
from bridge.model.versions.labels import INSTANCE
from bridge.model.versions.names import is_named_like_hand_made_version
from bridge.report.policy import rules
from bridge.report.policy.hcl import VaultWrite
from bridge.report.policy.rules import login_role_path, setup_writes
from bridge.runtime.text_files import read_text
from bridge.servers.swarm import Swarm
from bridge.servers.vault.admin import VaultAdminClient
from bridge.setup.first_config import (
    PREFIX,
    Answers,
    login_secret_names_by_purpose,
)


def apply_to_vault(
    configuration: Configuration,
    answers: Answers,
    given: InitOptions,
    login: ExistingLogin,
    write_files: Callable[[], list[str]],
) -> tuple[list[str], list[str]]:
    """Show the writes to Vault, then write the files and make those writes.

    Returns:
        The names of the written files, and the lines about the login.
    """
    if answers.stack and not login.lacks_credential_part("secret_id"):
        given = replace(given, to_docker_secrets=True)  # the login is there
    vault = environment.vault_settings_for_operator(configuration.settings.vault, answers, given)
    if given.has_token_option:
        token = read_admin_token(given.admin_token_file, given.admin_token_env)
    else:
        token = environment.operator_token(vault.address)
    with (
        _open_credential_store(configuration, answers, given) as store,
        environment.suggest_options_on_error(vault, answers),
        closing(VaultAdminClient(vault, token)) as admin,
    ):
        grant = _pending_setup(admin, configuration, store, answers.ca, force=given.force)
        warnings = mount_warnings(admin, configuration, existing=given.existing)
        say("\n".join([*grant.preview_lines(), *warnings]), err=True)
        written = write_files()
        if (grant.new or grant.other or grant.missing) and on_terminal() and not given.yes:
            click.confirm("Write this?", abort=True, err=True)
        grant.carry_out()
        steps = list(_login_summary_and_next_steps(grant, answers, given, configuration, login))
    return written, steps


@contextmanager
def _open_credential_store(
    configuration: Configuration, answers: Answers, given: InitOptions
) -> Iterator[CredentialStore]:
    """Yield the files or the Docker secrets that get the bridge's credential."""
    if not given.to_docker_secrets:
        names = {part: Path(answers.folder) / part for part in ("role_id", "secret_id")}
        if not answers.stack:
            names |= credential_files(configuration.settings.vault.auth)
        yield FileCredentialStore(names)
        return
    if not answers.stack:
        raise click.UsageError("--docker-secrets needs --run-as stack")
    with closing(operator_swarm_client(answers)) as swarm:
        warnings = list(_hand_made_name_clash_warnings(answers, swarm.secrets()))
        yield SwarmCredentialStore(
            swarm, login_secret_names_by_purpose(answers, given.docker_prefix or PREFIX)
        )
    for warning in warnings:  # after the policies, which would scroll them away
        say(warning, err=True)


def _hand_made_name_clash_warnings(
    answers: Answers, secrets: Iterable[dict[str, Any]]
) -> Iterator[str]:
    """Yield a warning for each new entry whose name belongs to a hand-made Docker secret."""
    specs = (secret["Spec"] for secret in secrets)
    hand_made = sorted(spec["Name"] for spec in specs if INSTANCE not in (spec.get("Labels") or {}))
    for entry in (*answers.secrets, *answers.databases):
        taken = [name for name in hand_made if is_named_like_hand_made_version(entry.name, name)]
        if taken and entry.name not in answers.own_secrets:
            yield (
                f"Warning: the name {entry.name} belongs to the hand-made {', '.join(taken)}. If"
                " this entry is only an example, delete it before you deploy. To take over"
                " hand-made secrets, follow docs/how-to/from-hand-rotation.md"
            )


def _login_summary_and_next_steps(
    grant: PendingVaultSetup,
    answers: Answers,
    given: InitOptions,
    configuration: Configuration,
    login: ExistingLogin,
) -> Iterator[str]:
    """Yield a description of the login that `--apply` created, and the commands left to run."""
    vault = configuration.settings.vault
    page = "docs/how-to/rotate-its-own-credential.md"
    files = {"ca": answers.ca}
    if not vault.auth.secret_id and login.is_in_vault:
        yield f"Login: the existing one, with {answers.method}."
    elif not vault.auth.secret_id:
        yield f"Login: {answers.method}, which you have to create:"
        commands = (
            *rules.namespace_commands(vault),
            rules.login_command(configuration.desired, vault),
        )
        yield from (f"  {line}" for line in commands)
    else:
        files |= {part: str(Path(answers.folder, part)) for part in ("role_id", SECRET_ID)}
        if SECRET_ID not in grant.missing:
            yield "Login: the existing secret id. `vault-bridge status --vault` shows its expiry."
        elif ttl := vault.auth.secret_id.ttl:
            yield f"Login: an AppRole secret id that expires in {duration_text(ttl)} at most."
            yield f"Rotations stop then, unless you replace it: {page}"
        else:
            yield f"Login: an AppRole secret id that does not expire. To rotate it: {page}"
    names = (
        login_secret_names_by_purpose(answers, given.docker_prefix or PREFIX)
        if answers.stack
        else {}
    )
    for part, name in names.items():
        if login.lacks_credential_part(part) and not (given.to_docker_secrets and part in files):
            create_command = encode.shell(
                "docker", "secret", "create", name, files.get(part, "FILE")
            )
            yield f"Store its {part} in the swarm: {create_command}"


OWNER_ONLY_MODE = 0o600
ROLE_ID, SECRET_ID, CA = "role_id", "secret_id", "ca"

_READ_BACK_PAUSES = (0.0, 0.5, 1.5)
"""Seconds before each try to read a write back, since a standby may lag behind."""


class ConflictsWithExisting(BridgeError):
    """An existing policy, role or credential conflicts with the new one; nothing was written."""

    exit_code = Exit.HELD


@dataclass(frozen=True, slots=True)
class FileCredentialStore:
    """Files that only their owner can read."""

    paths: dict[str, Path]

    def has(self, part: str) -> bool:
        """Return whether the file exists already."""
        return os.path.lexists(self.paths[part])

    def holds(self, part: str, data: bytes) -> bool:
        """Return whether the file contains this value."""
        return file_has_content(self.paths[part], data)

    def put(self, part: str, data: bytes) -> None:
        """Write the file."""
        write_atomically(self.paths[part], data, OWNER_ONLY_MODE)

    def name(self, part: str) -> str:
        """Return the file's name, for messages."""
        return f"file {self.paths[part]}"


class SwarmCredentialStore:
    """Docker secrets, which nobody can read back. Existing ones stay as they are."""

    def __init__(self, swarm: Swarm, names: dict[str, str]) -> None:
        self._swarm = swarm
        self._names = names
        self._existing_names = {secret["Spec"]["Name"] for secret in swarm.secrets()}

    def has(self, part: str) -> bool:
        """Return whether the Docker secret exists already."""
        return self._names[part] in self._existing_names

    def holds(self, part: str, _data: bytes) -> bool:
        """Return whether the Docker secret exists; its content is assumed to be this value."""
        return self.has(part)

    def put(self, part: str, data: bytes) -> None:
        """Create the Docker secret; if the answer is lost, check whether it exists (I13)."""
        name = self._names[part]
        try:
            self._swarm.create_secret(name, Concealed(data), {})
        except AnswerLost:
            if all(secret["Spec"]["Name"] != name for secret in self._swarm.secrets()):
                raise

    def name(self, part: str) -> str:
        """Return the Docker secret's name, for messages."""
        return f"Docker secret {self._names[part]}"


CredentialStore = FileCredentialStore | SwarmCredentialStore
"""A store for the parts of the bridge's own credential: role id, secret id and CA."""


@dataclass(kw_only=True, slots=True)
class PendingVaultSetup:
    """The writes that give the bridge its rights in Vault and its credential.

    Attributes:
        new: Policies and roles that Vault lacks, or that the token may not read.
        unreadable: Those that the token may not read.
        other: Those that Vault has with other values, each with the fields that differ.
        same: Those that Vault already has with the same values.
        role: API path of the AppRole; empty for other login methods.
        missing: The parts of the credential that have to be written.
    """

    admin: VaultAdminClient = field(repr=False)
    store: CredentialStore
    role: str
    missing: tuple[str, ...] = ()
    ca: bytes = b""
    new: list[VaultWrite] = field(default_factory=list)
    unreadable: dict[VaultWrite, VaultRefused] = field(default_factory=dict)
    other: dict[VaultWrite, tuple[str, ...]] = field(default_factory=dict)
    same: list[VaultWrite] = field(default_factory=list)

    def compare_with_vault(self, write: VaultWrite) -> None:
        """Add a policy or role to the new, other or same ones."""
        try:
            stored = self.admin.find(write.path)
        except VaultRefused as error:
            if error.reason != Reason.PERMISSION_DENIED:
                raise
            self.unreadable[write] = error
            if write.path.startswith("sys/auth/"):
                # An auth method cannot be written a second time, and the token may well be dead.
                raise next(iter(self.unreadable.values())) from None
            stored = None
        if stored is None:
            self.new.append(write)
        elif fields := write.differing_fields(stored):
            self.other[write] = fields
        else:
            self.same.append(write)

    def preview_lines(self) -> Iterator[str]:
        """Yield a preview of the writes, without any secret value."""
        for write in self.new:
            if write in self.unreadable:
                yield f"Warning: your token may not read {write.path}. If it exists, it is replaced"
            else:
                yield f"Vault: {write.path}: new"
        for write, fields in self.other.items():
            yield f"Vault: {write.path}: another {', '.join(fields)}"
        for write in self.same:
            yield f"Vault: {write.path}: already up to date"
        parts = (*((ROLE_ID, SECRET_ID) if self.role else ()), *((CA,) if self.ca else ()))
        for part in parts:
            state = "new" if part in self.missing else "already exists, and is kept"
            yield f"{self.store.name(part)}: {state}"

    def carry_out(self) -> None:
        """Write each item separately, so that a second run can continue after an error.

        Raises ``VaultError``, ``SwarmError`` and ``click.UsageError``, none with a value.
        """
        for write in (*self.new, *self.other):
            self.admin.write(write.path, dict(write.fields))
            if _read_back(self.admin, write):
                say(f"Vault: {write.path}: written", err=True)
            else:
                say(
                    f"Warning: {write.path} was sent, but your token may not read it back. If a"
                    " control group holds that write, Vault lacks it: see `vault-bridge check`",
                    err=True,
                )
        if CA in self.missing:
            self.store.put(CA, self.ca)
            say(f"{self.store.name(CA)}: written", err=True)
        if ROLE_ID in self.missing:
            self.store.put(ROLE_ID, self.admin.role_id(self.role).encode())
            say(f"{self.store.name(ROLE_ID)}: written", err=True)
        if SECRET_ID in self.missing:
            secret_id = self.admin.new_secret_id(self.role)
            try:
                self.store.put(SECRET_ID, secret_id.value.reveal())
            except BaseException:
                self.admin.destroy_secret_id(self.role, secret_id)  # unstored, and may never expire
                raise
            say(f"{self.store.name(SECRET_ID)}: written", err=True)


def _read_back(admin: VaultAdminClient, write: VaultWrite) -> bool:
    """Return whether a write is confirmed; False if the token may not read it.

    A control group without a ``ttl`` holds a write, and answers as if it had succeeded. Raises
    ``VaultRefused`` if Vault lacks the write.
    """
    for pause in _READ_BACK_PAUSES:
        time.sleep(pause)
        try:
            stored = admin.find(write.path)
        except VaultRefused as error:
            if error.reason != Reason.PERMISSION_DENIED:
                raise
            return False
        if stored is not None and not write.differing_fields(stored):
            return True
    raise VaultRefused(
        Reason.VAULT_REFUSED,
        f"Vault has accepted the write to {write.path}, but does not show it",
        hint="a control group probably holds it. Repeat this command with a token whose policy has"
        " no `control_group`",
    )


def _pending_setup(
    admin: VaultAdminClient,
    configuration: Configuration,
    store: CredentialStore,
    ca: str,
    *,
    force: bool,
) -> PendingVaultSetup:
    """Compare the wanted policies and roles with Vault's, and return the pending writes.

    Args:
        ca: File on this machine with Vault's private CA; empty if there is none.
        force: Whether to overwrite policies and roles that differ.

    Raises:
        ConflictsWithExisting: Something differs in Vault, or an existing credential belongs to
            another role.
        VaultError: Vault gives no usable answer, or denies the request.
    """
    vault = configuration.settings.vault
    role = login_role_path(vault) if vault.auth.secret_id else ""
    grant = PendingVaultSetup(admin=admin, store=store, role=role)
    for write in setup_writes(configuration.desired, vault):
        grant.compare_with_vault(write)
    if role:
        grant.missing = _credential_parts_to_write(admin, role, store, force=force)
    if isinstance(store, SwarmCredentialStore) and ca:
        with unreadable_as_usage_error(ca):
            grant.ca = read_text(ca).encode()
        grant.missing += () if store.has(CA) else (CA,)
    if not force:
        _refuse_to_overwrite(grant)
    return grant


def _refuse_to_overwrite(grant: PendingVaultSetup) -> None:
    """Raise ``ConflictsWithExisting`` if a write may replace the settings of another bridge."""
    if grant.other:
        paths = (f"{write.path} ({', '.join(fields)})" for write, fields in grant.other.items())
        conflict = f"Vault has different settings: {'; '.join(paths)}"
    elif grant.unreadable and ROLE_ID in grant.missing and grant.admin.role_id(grant.role):
        path = next(iter(grant.unreadable)).path
        conflict = f"{grant.role} exists, and your token may not read {path} to compare it"
    else:
        return
    raise ConflictsWithExisting(
        conflict,
        hint="if another bridge uses it, choose another `instance`. Otherwise"
        " overwrite it with --force. Nothing was written",
    )


def _credential_parts_to_write(
    admin: VaultAdminClient, role: str, store: CredentialStore, *, force: bool
) -> tuple[str, ...]:
    """Return the parts of the credential that have to be written."""
    role_id = admin.role_id(role)
    if role_id and store.holds(ROLE_ID, role_id.encode()):
        return () if store.has(SECRET_ID) else (SECRET_ID,)
    existing = [store.name(part) for part in (ROLE_ID, SECRET_ID) if store.has(part)]
    if existing and not force:
        raise ConflictsWithExisting(
            f"{', '.join(existing)}: already exists, and does not belong to this role in Vault",
            hint="remove it, overwrite a file with --force, or set `vault.policy` to the name"
            " of its role. Nothing was written",
        )
    return ROLE_ID, SECRET_ID


def read_admin_token(file: str, variable: str) -> str:
    """Return the token that an option names. Raises ``click.UsageError``, without the token."""
    if bool(file) == bool(variable):
        raise click.UsageError("give either --admin-token-file or --admin-token-env")
    with unreadable_as_usage_error(file):
        text = read_text(file).strip() if file else os.environ.get(variable, "").strip()
    if not text or not all("!" <= letter <= "~" for letter in text):
        if file:
            raise click.UsageError(f"{file} holds no token")
        raise click.UsageError(with_sudo_hint(f"${variable} holds no token", os.environ))
    return text


_ANOTHER_MOUNT = "To use another mount, repeat `init` with --mount PATH and --force"
_EDIT_MOUNT = "To use another mount, correct `mount` in the configuration"


def mount_warnings(
    admin: VaultAdminClient, configuration: Configuration, *, existing: bool
) -> Iterator[str]:
    """Yield a warning for each mount of the configuration that is not known to be KV v2.

    None of them refuses: Vault hides a mount from a token that has no rights in it.

    Args:
        existing: Whether the configuration is the user's own, which `init` does not write again.
    """
    remedy = _EDIT_MOUNT if existing else _ANOTHER_MOUNT
    for mount in sorted(kv_mounts(configuration.desired, configuration.settings.vault)):
        serving, engine = admin.mount_of(f"{mount}/data")
        if not engine:
            problem = (
                f"Vault has no mount {mount}/, or hides it because your token has no rights in it."
                " `vault secrets list` shows the mounts"
            )
        elif serving != mount:
            problem = f"{mount}/ is not a mount, but a folder in {serving}/"
        elif engine in ("kv1", "generic"):
            upgrade = encode.shell("vault", "kv", "enable-versioning", f"{mount}/")
            problem = (
                f"{mount}/ is a KV version 1 engine, and the bridge needs version 2. `{upgrade}`"
                " converts it, and changes the API paths for all its clients and policies"
            )
        elif engine != "kv2":
            problem = f"{mount}/ is a {engine} engine, and the bridge needs KV version 2"
        else:
            continue
        yield f"Warning: {problem}. {remedy}."
