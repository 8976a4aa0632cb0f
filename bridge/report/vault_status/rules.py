"""The policy rules for writing and for reading the status and operators' requests in Vault."""

from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import StatusSettings, VaultSettings
from bridge.model.vault.policy_rule import Rule
from bridge.report.vault_status.documents import HEARTBEAT, INDEX
from bridge.report.vault_status.requests import REQUESTS
from bridge.sources.kv.source import KvPath, KvPrefix


def status_writer_rules(desired: Desired, vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rules that let the bridge write its own instance's status, and no other."""
    status = vault.status
    if status is None:
        return ()
    folder = f"{status.prefix}/{desired.instance}"
    why = "write the summary; this also allows changing other custom metadata of the path"
    annotated = _metadata_paths(desired, requests=False) if status.annotate else {}
    return (
        Rule(
            f"{status.mount}/data/{folder}/*",
            ("create", "read", "update"),
            "write the status",
            glob=True,
        ),
        Rule(
            f"{status.mount}/metadata/{folder}/secrets/*",
            ("delete", "list"),
            "remove the status of secrets that are gone",
            glob=True,
        ),
        *(
            Rule(path, ("patch",), why, ("custom_metadata",), glob)
            for path, glob in annotated.items()
        ),
    )


def status_reader_rules(desired: Desired, vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rules for reading the status in Vault, as ``list`` and ``wait`` do.

    No rule gives access to a secret's value.
    """
    status, trigger = vault.status, vault.trigger
    if status is None:
        return ()
    rules = [
        Rule(f"{status.mount}/data/{status.prefix}/*", ("read",), "read the status", glob=True),
        Rule(
            f"{status.mount}/metadata/{status.prefix}/*",
            ("list", "read"),
            "find all instances",
            glob=True,
        ),
    ]
    # Without --status, `wait` must see whether a swarm in a further mount uses the path. These
    # rules show which paths such a swarm mirrors, and not the status of its secrets.
    default = StatusSettings()
    if status.prefix == default.prefix:
        mounts = {s.mount for s in desired.sources if isinstance(s, KvPath | KvPrefix)}
        for mount in sorted({default.mount, *mounts} - {status.mount}):
            rules.append(
                Rule(f"{mount}/metadata/{default.prefix}/", ("list",), "find other swarms")
            )
            for key in (HEARTBEAT, INDEX):
                path = f"{mount}/data/{default.prefix}/+/{key}"
                rules.append(
                    Rule(path, ("read",), "see whether they use the path", any_segment=True)
                )
    why = "see which version to wait for"
    for path, glob in _metadata_paths(desired, requests=True).items():
        rules.append(Rule(path, ("list", "read") if glob else ("read",), why, glob=glob))
    if trigger:
        why = "optional: make the bridge read the path, and prove that it runs"
        rules.append(
            Rule(f"{trigger.mount}/data/{trigger.path}", ("create", "read", "update"), why)
        )
    why = "optional: tell an invalid token from a missing capability"
    return (*rules, Rule("auth/token/lookup-self", ("read",), why))


def _metadata_paths(desired: Desired, *, requests: bool) -> dict[str, bool]:
    """Return the metadata paths of KV sources and trees, each with whether it is a glob.

    Args:
        requests: Also include the KV paths in ``lease.rotate_on``, to which a write requests a new
            credential.
    """
    sources = desired.sources if requests else [secret.source for secret in desired.secrets]
    trees = {
        f"{tree.folder.mount}/metadata/{tree.folder.vault_path}*": True for tree in desired.trees
    }
    return trees | {f"{s.mount}/metadata/{s.path}": False for s in sources if isinstance(s, KvPath)}


def request_reader_rules(instance: str, vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rules that let the bridge read requests, but not write them."""
    if vault.requests is None:
        return ()
    mount, path = vault.requests.mount, vault.requests.path(instance)
    return (
        Rule(f"{mount}/metadata/{path}", ("read",), "see new requests"),
        Rule(f"{mount}/data/{path}", ("read",), "read the requests"),
    )


def requester_rules(instance: str, vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rules for people who may write requests.

    They may not read the path, since somebody else may have written a secret value there by
    mistake.
    """
    if vault.requests is None:
        return ()
    mount, path = vault.requests.mount, vault.requests.path(instance)
    rules = [
        Rule(f"{mount}/data/{path}", ("create", "update"), "approve, pause, resume and retry"),
        Rule(
            f"{mount}/destroy/{path}", ("update",), "optional: destroy a value written by mistake"
        ),
    ]
    if status := vault.status:
        answers = f"{status.mount}/data/{status.prefix}/{instance}/{REQUESTS}"
        rules.append(Rule(answers, ("read",), "read the answers"))
    return tuple(rules)
