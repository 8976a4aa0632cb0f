"""The top of the status page: one headline, a banner for each general problem, and status lines.

All three describe the bridge as a whole, from a ``BridgeState``. That has two ages:

- ``vitals`` is about the latest cycle, which may have failed or may have been that of a standby.
- ``last_report`` is the latest cycle in which this bridge led, and saw both the swarm and Vault's
  state. It stays while later cycles fail, so the page can show what was last known, and say how old
  that is.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import CycleReport, Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import VAULT_UNAVAILABLE, Reason
from bridge.model.reporting.outage import describe_outage
from bridge.model.reporting.vitals import (
    health_problem,
    is_first_read_pending,
    vault_outage,
    vault_problem_message,
)
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.report.http.answers import BridgeState
from bridge.report.http.probes import unready_reasons
from bridge.report.next_step import next_step, remedy
from bridge.report.page.times import (
    ago,
    exact_time,
    relative_time,
)
from bridge.report.page.view import Attention, Banner, Headline, Row, Severity, StatusLine
from bridge.report.status.messages import bad_write_title
from bridge.report.status.origin import CREDENTIAL_WARNING_SECONDS
from bridge.report.status.table import first_expiry_sentence

UNKNOWN = "The state is not known."

_VERBS = {
    Attention.NEEDS: ("needs attention", "need attention"),
    Attention.MOVES: ("is rolling", "are rolling"),
    Attention.WAITS: ("is waiting", "are waiting"),
    Attention.CURRENT: ("is current", "are current"),
}
"""For each section of the page, the words that count one secret in it, and several."""

_SEVERITY_BY_SECTION = {
    Attention.NEEDS: Severity.BAD,
    Attention.MOVES: Severity.MOVES,
    Attention.WAITS: Severity.WAITS,
}
"""The first of these sections that has a secret gives the headline its severity."""

_MAX_DEADLINE_BANNERS = 10
_HAS_OWN_BANNER = VAULT_UNAVAILABLE | {Reason.PAUSED}


def is_state_known(bridge_state: BridgeState) -> bool:
    """Return whether the rows show the present: this bridge leads, and its latest cycle worked."""
    vitals = bridge_state.vitals
    if bridge_state.role != "leads" or vitals.leader or vitals.trouble:
        return False
    return health_problem(vitals, bridge_state.age) is None


def headline(
    bridge_state: BridgeState, rows: Sequence[Row], all_banners: Sequence[Banner]
) -> Headline:
    """Return the page's headline. It never looks better than a banner, or than ``/readyz``.

    Args:
        all_banners: The worst first.
    """
    usual = _state_headline(bridge_state, rows)
    if all_banners and all_banners[0].tone.rank < usual.tone.rank:
        return Headline(all_banners[0].tone, f"{all_banners[0].title}.", usual.text)
    if usual.tone == Severity.BAD or _is_starting(bridge_state):
        return usual
    if reason := next(unready_reasons(bridge_state), None):
        return Headline(Severity.BAD, "The bridge is not ready.", reason)
    return usual


def _is_starting(bridge_state: BridgeState) -> bool:
    world = bridge_state.last_report.world if bridge_state.last_report else None
    return bridge_state.report is None or bool(world and is_first_read_pending(world.vault))


def _state_headline(bridge_state: BridgeState, rows: Sequence[Row]) -> Headline:
    """Return why the state of the secrets is not known, or else their counts."""
    vitals, last_report = bridge_state.vitals, bridge_state.last_report

    # The bridge itself cannot work, or leaves the work to another.
    if problem := health_problem(vitals, bridge_state.age):
        detail = f"{_capitalized(problem.cause)}. Restart it. Services keep what they have."
        return Headline(Severity.BAD, f"This bridge is {problem.state}.", detail)
    if vitals.outage:
        text = "The swarm cannot be used. No credential can be replaced."
        return Headline(Severity.BAD, text, describe_outage(vitals.outage))
    if vitals.leader:
        text = f"This bridge stands by; the one on {vitals.leader} leads."
        return Headline(Severity.WAITS, text, "What it sees and does is on its own page.")

    # It knows nothing about the secrets yet.
    if last_report is None and vitals.trouble:
        return Headline(
            Severity.BAD, "The swarm cannot be seen yet.", "Services keep what they have."
        )
    if last_report is None:
        return Headline(Severity.MOVES, "The bridge starts.", "It is reading Vault and the swarm.")

    if not is_state_known(bridge_state):
        age = ago(bridge_state.now - last_report.at)
        return Headline(Severity.BAD, UNKNOWN, f"The last cycle that worked was {age}.")
    return _secrets_headline(last_report, rows)


def _capitalized(text: str) -> str:
    return text[:1].upper() + text[1:]  # `str.capitalize` would lower the names in it


def _secrets_headline(last_report: CycleReport, rows: Sequence[Row]) -> Headline:
    """Return the headline that counts the secrets, such as "3 of 5 secrets are current".

    Each secret is counted under the section of the page that shows it, so that the figures match
    those of the page's filters. If Vault cannot be used, the headline says that instead, and the
    counts follow below it.
    """
    counts = Counter(row.standing for row in rows)
    world = last_report.world
    if world and is_first_read_pending(world.vault):
        text = "The first look at Vault is under way."
        return Headline(Severity.MOVES, text, _counts_sentence(counts))
    if world and vault_problem_message(world.vault):
        text = "Vault cannot be used. Services keep the credentials they have."
        return Headline(Severity.BAD, text, _counts_sentence(counts))
    if not rows:
        text = "Name one below `secrets`, and let the bridge read its configuration again."
        return Headline(Severity.WAITS, "No secret is configured.", text)
    tone = next(
        (tone for section, tone in _SEVERITY_BY_SECTION.items() if counts[section]), Severity.GOOD
    )
    current = counts.pop(Attention.CURRENT, 0)
    if len(rows) == 1:
        singular, _ = _VERBS[rows[0].standing]
        return Headline(
            tone, f"The secret {singular}.", _sentence_if_all_current(rows) if current else ""
        )
    total = f"{len(rows):,} secrets"
    if current == len(rows):
        return Headline(tone, f"All {total} are current.", _sentence_if_all_current(rows))
    verb = "is" if current == 1 else "are"
    return Headline(tone, f"{current:,} of {total} {verb} current.", _counts_sentence(counts))


def _sentence_if_all_current(rows: Sequence[Row]) -> str:
    if with_step := sum(bool(row.to_do) for row in rows):
        return f"{with_step:,} {'has' if with_step == 1 else 'have'} a next step."
    return "Nothing needs attention."


def _counts_sentence(counts: Counter[Attention]) -> str:
    parts = [
        f"{number:,} {singular if number == 1 else plural}"
        for standing, (singular, plural) in _VERBS.items()
        if (number := counts[standing])
    ]
    return f"{', '.join(parts)}." if parts else ""


def banners(bridge_state: BridgeState) -> Iterator[Banner]:
    """Yield a banner, with its remedy, for each problem that concerns all secrets."""
    last_report, now = bridge_state.last_report, bridge_state.now
    if cycle_error := bridge_state.vitals.trouble:
        text = f"{_capitalized(cycle_error)}. It is tried again; services keep what they have."
        yield Banner(Severity.BAD, "The last cycle failed", text)
    # Without the swarm no credential can be replaced, so each one's expiry is a deadline.
    if swarm_outage := bridge_state.vitals.outage:
        deadlines = sorted((at, name) for name, at in swarm_outage.deadlines.items())
        for at, name in deadlines[:_MAX_DEADLINE_BANNERS]:
            when = f"ends {relative_time(at - now)}" if at > now else f"ended {ago(now - at)}"
            text = (
                f"Its services are locked out from {exact_time(at)}, unless another bridge leads."
            )
            yield Banner(Severity.BAD, f"The credential of {name} {when}", text)
    if reload_errors := bridge_state.refused:
        text = f"The former one stays in force. {'; '.join(reload_errors)}"
        yield Banner(Severity.BAD, "The new configuration is invalid", text)
    if last_report is None or last_report.world is None or last_report.plan is None:
        return
    first_expiry = first_expiry_sentence(last_report.plan.conditions, now)
    yield from _vault_outage_and_hold_banners(last_report.world, last_report.plan, first_expiry)

    # Nothing renews the bridge's own credential for Vault.
    expires = last_report.login_expires_at
    if expires is not None and expires - now < CREDENTIAL_WARNING_SECONDS:
        title = f"The bridge's own credential expires {relative_time(expires - now)}"
        text = f"Its login for Vault expires at {exact_time(expires)}."
        yield Banner(Severity.BAD, title, text, remedy(Reason.LOGIN_REFUSED, "", kind=""))


def bad_write_banner(secrets: Sequence[Condition]) -> Banner:
    """Return one banner for the secrets that all fail on, or refuse, the same write to Vault."""
    names_by_message = group_by_key((secret.message, secret.name) for secret in secrets)
    causes = [f"{abbreviated_list(names)}: {text}" for text, names in names_by_message.items()]
    advice = next_step(secrets[0], name="NAME")
    return Banner(Severity.BAD, bad_write_title(secrets), abbreviated_list(causes, "\n"), advice)


def _vault_outage_and_hold_banners(world: World, plan: Plan, first_expiry: str) -> Iterator[Banner]:
    if outage := vault_outage(world.vault):
        refused = world.vault.login_refused
        reason = Reason.LOGIN_REFUSED if refused else Reason.VAULT_UNREACHABLE
        title = "Vault refuses the login" if refused else "Vault gives no usable answer"
        text = f"{outage.message}. {first_expiry}" if first_expiry else outage.message
        yield Banner(Severity.BAD, title, text, remedy(reason, "", kind=""))
    # A pause or a hold without a secret's name concerns all secrets.
    if pause := world.swarm.pauses.get(""):
        text = f"All rolls are {pause.text}"
        yield Banner(Severity.WAITS, "Paused by an operator", text, "`vault-bridge resume`")
    for hold in plan.holds:
        if not hold.secret and hold.reason not in _HAS_OWN_BANNER:
            tone = Severity.WAITS if hold.waits else Severity.BAD
            advice = remedy(hold.reason, "NAME", hold.service, kind="")
            yield Banner(tone, hold.reason, hold.message, advice)


def bridge_status_lines(bridge_state: BridgeState) -> Iterator[StatusLine]:
    """Yield the page's status lines: the bridge's role, and when it read Vault and the swarm."""
    role, last_report = bridge_state.role, bridge_state.last_report
    holder = last_report.holder if last_report and role == "leads" else None
    yield StatusLine("Bridge", f"{role} on {holder.host}" if holder else role)
    if last_report is None or last_report.world is None:
        return
    view = last_report.world.vault
    if is_first_read_pending(view):
        yield StatusLine("Vault", "is asked for the first time")
    else:
        vault = "cannot be used, asked" if vault_problem_message(view) else "answered"
        yield StatusLine("Vault", vault, view.as_of)
    yield StatusLine("Swarm", "seen", last_report.world.swarm.as_of)
