"""Answers probes: is the bridge alive, is it ready, what is the state of each secret?"""

from collections.abc import Iterator
from dataclasses import asdict

from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import NO_ALERT_REASONS, VAULT_UNAVAILABLE, Reason, ReasonFamily
from bridge.model.reporting.outage import describe_outage
from bridge.model.reporting.vitals import (
    health_status,
    is_first_read_pending,
    vault_outage,
    vault_problem_message,
)
from bridge.model.text.times import timestamp
from bridge.report.http.answers import BridgeState, HttpResponse
from bridge.report.instance_holds import instance_holds_json
from bridge.report.status.aliases import with_aliases
from bridge.report.status.origin import (
    leader_json,
    own_credential_expiry_json,
    vault_data_origin_json,
)
from bridge.report.status.table import status_json
from bridge.report.vault_status.requests import requests_status

UNAVAILABLE = 503

_CAUSED_BY_SERVICE = {reason for reason in Reason if reason.family == ReasonFamily.NOT_GIVEN}
HARMLESS_HOLD_REASONS = NO_ALERT_REASONS | VAULT_UNAVAILABLE | _CAUSED_BY_SERVICE
"""The reasons for a hold with which ``/readyz`` still reports the bridge as ready.

A service may be deployed only after its secrets exist, and the deployment may wait for a ready
bridge. Service labels are written by anybody who may deploy, so they must not affect readiness.
"""


def livez(bridge_state: BridgeState) -> HttpResponse:
    """Report whether the bridge's main loop is alive, by the rule of ``vault-bridge health``."""
    health = health_status(bridge_state.vitals, bridge_state.age)
    return HttpResponse.of_text(health.message, 200 if health.healthy else UNAVAILABLE)


def readyz(bridge_state: BridgeState) -> HttpResponse:
    """Answer the readiness probe: report whether rotations work, and if not, why.

    A bridge is ready if all of this is true:

    - It runs with the latest configuration, and has not refused it as invalid.
    - Its main loop is alive, and its latest cycle succeeded.
    - It has read Vault, or knows that Vault is unavailable.
    - No secret has a problem that needs an operator.

    The last two apply only to the leader, since a standby reports only about itself.
    """
    reasons = list(unready_reasons(bridge_state))
    notes = []
    report = bridge_state.last_report
    if report and report.world and vault_outage(report.world.vault):
        # Only a note: neither a restart nor another bridge would solve a problem of Vault.
        notes.append(vault_problem_message(report.world.vault))
    if outage := bridge_state.vitals.outage:
        notes.append(describe_outage(outage))
    document = {
        "ready": not reasons,
        "role": bridge_state.role,
        "reasons": reasons,
        "notes": notes,
    }
    return HttpResponse.of_json(document, UNAVAILABLE if reasons else 200)


def leader(bridge_state: BridgeState) -> HttpResponse:
    """Report only whether this bridge leads and works, for the health check of a load balancer."""
    leads = (
        bridge_state.role == "leads"
        and health_status(bridge_state.vitals, bridge_state.age).healthy
    )
    return HttpResponse.of_text("yes" if leads else "no", 200 if leads else UNAVAILABLE)


def status(bridge_state: BridgeState) -> HttpResponse:
    """Report the state of each secret, as ``status --json`` does.

    Only the leader knows the states. A standby, or a bridge whose cycle failed, answers with 503.
    """
    report = bridge_state.report
    leads = bridge_state.role == "leads" and bridge_state.last_report is not None
    if leads and report and report.plan and report.world:
        swarm, configured = report.world.swarm, bridge_state.settings.vault.requests
        states = status_json(report.plan.conditions) | instance_holds_json(report.plan.holds)
        states = with_aliases(states, swarm, bridge_state.desired.instance)
        requests = requests_status(swarm, configured=configured is not None)
        return HttpResponse.of_json(
            {
                **states,
                "leader": leader_json(report.holder),
                "credential": own_credential_expiry_json(report.login_expires_at),
                "vault_asked": True,
                "vault": vault_data_origin_json(None, was_vault_read=True),
                "requests": asdict(requests) if requests else None,
            }
        )
    if report is None:
        message = "no cycle has ended yet"
    elif bridge_state.cycle_error:
        message = bridge_state.cycle_error
    else:
        hint = f": ask the one on {report.leader}, which leads" if report.leader else ""
        message = f"this bridge stands by{hint}"
    holder = leader_json(report.holder) if report else None
    outage = bridge_state.vitals.outage
    deadline = timestamp(outage.deadline) if outage and outage.deadline else None
    return HttpResponse.of_json(
        {"message": message, "leader": holder, "deadline": deadline}, UNAVAILABLE
    )


def unready_reasons(bridge_state: BridgeState) -> Iterator[str]:
    """Yield why the bridge is not ready. The status page's headline follows these too."""
    health = health_status(bridge_state.vitals, bridge_state.age)
    if not health.healthy:
        yield health.message
    for problem in bridge_state.refused:
        yield f"the new configuration is invalid, and the current one stays in force: {problem}"
    report = bridge_state.report
    if report is None:
        yield "no cycle has ended yet"
    elif bridge_state.cycle_error:
        yield bridge_state.cycle_error
    elif bridge_state.last_report is not None:
        world = bridge_state.last_report.world
        if world and is_first_read_pending(world.vault):
            yield "Vault has not been asked yet"
        yield from problems_needing_operator(bridge_state.last_report)


def needs_operator(hold: Hold) -> bool:
    """Return whether a hold makes the bridge not ready.

    Every hold does, except one that:

    - ends by itself, as when a service waits for its turn;
    - an operator has asked for, such as a pause;
    - is due to an outage of Vault;
    - is due to a service that is missing or wrongly labelled.
    """
    return not hold.waits and hold.reason not in HARMLESS_HOLD_REASONS


def problems_needing_operator(report: CycleReport) -> Iterator[str]:
    """Yield one message for each problem that needs an operator, without values or lease ids.

    Every failing service is such a problem, and so are most holds.
    """
    if report.plan is None:
        return
    messages: dict[tuple[str, str, Reason], str] = {}
    for condition in report.plan.conditions:
        for service in condition.services:
            if failure := service.failure:
                messages[condition.name, service.name, failure.reason] = failure.message
    for hold in report.plan.holds:
        if needs_operator(hold):
            messages.setdefault((hold.secret, hold.service, hold.reason), hold.message)
    for (secret, service_name, reason), message in messages.items():
        subject = " on ".join(filter(None, (secret or "all secrets", service_name)))
        yield f"{subject}: {message} ({reason})"
