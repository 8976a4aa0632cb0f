"""Reports which bridge leads, and where a command got its data about Vault."""

from collections.abc import Iterable
from typing import Any

from rich.console import Console
from rich.text import Text

from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.model.cycle.snapshot import Snapshot
from bridge.model.text.times import duration_text, rounded_duration_text, timestamp
from bridge.model.versions.source import InvalidatedBy


def leader_json(holder: LeaderLeaseHolder | None) -> dict[str, Any] | None:
    """Return which bridge leads, or was the last to lead; None if there is none."""
    if holder is None:
        return None
    period = holder.watch_period or None
    return {
        "host": holder.host,
        "renewed": holder.at,
        "watch_period": period,
        "ended": holder.has_exited,
    }


def has_leases(conditions: Iterable[Condition]) -> bool:
    """Return whether there are leases that a bridge must renew."""
    return any(
        lease.invalidated_by == InvalidatedBy.LEASE
        for condition in conditions
        for lease in condition.leases
    )


def print_leader(
    holder: LeaderLeaseHolder | None,
    console: Console,
    now: float,
    *,
    leased: bool = False,
    was_vault_read: bool = True,
) -> None:
    """Print the line below the status table that says which bridge leads, or that none does.

    The line also says if Vault was not read for this output.

    Args:
        leased: Whether there are leases that a bridge must renew.
        was_vault_read: Whether Vault was queried.
    """
    suffix = ""
    if leased:
        nobody = "Otherwise nobody" if holder and holder.has_exited else "Nobody"
        suffix = (
            f" {nobody} renews the leases, so these credentials will expire:"
            " start `vault-bridge run`."
        )
    if not was_vault_read and not (holder and holder.leads(now)):
        suffix += " Vault was not read. To read it, use `status --vault`."
    if holder is None:
        console.print(Text(f"\nNo bridge is running.{suffix}", style="bold"))
        return
    heartbeat = f"last heartbeat {rounded_duration_text(holder.age(now))} ago"
    if not holder.leads(now):
        text = f"\nNo bridge is running: the bridge on {holder.host} was last seen at {holder.at}."
        if holder.has_exited:
            text = f"\nNo bridge leads: the bridge on {holder.host} has exited ({heartbeat})."
            text += " Another one takes over, if one runs."
        console.print(Text(text + suffix, style="bold"))
    else:
        every = duration_text(round(holder.watch_period, 1)) if holder.watch_period else ""
        watches = f", and looks at each path in Vault every {every}" if every else ""
        text = "" if was_vault_read else " For a fresh read of Vault, use `status --vault`."
        console.print(Text(f"\nThe bridge on {holder.host} leads ({heartbeat}){watches}.{text}"))


def print_vault_unreachable(error: str, console: Console) -> None:
    """Print that the current lease TTLs are unknown, because the command could not reach Vault."""
    console.print(
        Text(f"The current lease TTLs are unknown: Vault does not answer here ({error}).")
    )


def vault_data_origin_json(
    snapshot: Snapshot | None, *, was_vault_read: bool = True
) -> dict[str, Any]:
    """Return as JSON where a command got its data about Vault.

    The key ``from`` is ``vault`` if the command read Vault itself, ``bridge`` if it used the
    snapshot of a bridge on this host, and ``swarm`` if it read only the swarm. For a snapshot,
    ``as_of`` is the time of its oldest read.

    Args:
        snapshot: The Vault state from a local bridge; None if there is none.
        was_vault_read: Whether the command read Vault itself; ignored if there is a snapshot.
    """
    if snapshot is None:
        return {"from": "vault" if was_vault_read else "swarm", "as_of": None}
    return {"from": "bridge", "as_of": timestamp(snapshot.oldest)}


def print_snapshot_age(
    snapshot: Snapshot | None, console: Console, now: float, *, command: str = "plan"
) -> None:
    """Print that the data about Vault comes from the bridge on this host, and how old it is."""
    if snapshot is None:
        return
    queried = (
        f", and Vault was asked for {snapshot.extra_reads} more" if snapshot.extra_reads else ""
    )
    text = (
        "Vault's state is from the bridge running here, "
        f"{rounded_duration_text(now - snapshot.oldest)}"
        f" old at most{queried}; `{command} --vault` asks Vault itself."
    )
    console.print(Text(text))


CREDENTIAL_WARNING_SECONDS = 7 * 86400.0
"""Remaining seconds below which the expiry of the bridge's own credential is a warning."""


def own_credential_expiry_json(expires: float | None) -> dict[str, Any]:
    """Return when the bridge's own Vault credential expires; ``ends`` is None if unknown."""
    return {"ends": None if expires is None else timestamp(expires)}


def print_credential_expiry(expires: float | None, console: Console, now: float) -> None:
    """Print when the bridge's own Vault credential expires, if that is known."""
    if expires is None:
        return
    text = (
        f"The bridge's credential for Vault expires at {timestamp(expires)},"
        f" in {rounded_duration_text(expires - now)}."
    )
    console.print(Text(text, style="bold" if expires - now < CREDENTIAL_WARNING_SECONDS else ""))
