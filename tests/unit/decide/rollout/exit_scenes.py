"""A server that begins to exit with 0."""

from bridge.check.service_settings import check_for_unknown_service_kind
from bridge.model.configuration.desired import (
    ServiceRule,
)
from bridge.model.cycle.actions import Annotate
from bridge.model.reporting.events import Event
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.report.vault_status.documents import SECRETS
from tests.model.harness.status import Status
from tests.support.one_service import OneService


class Exiting(OneService):
    """``api`` has stayed up for eleven minutes, and then begins to exit with 0."""

    def __init__(self, *, guesses_workers=False, **settings):
        self.events = []
        super().__init__(guesses_workers=guesses_workers, bake=10.0, **settings)

    def begins_to_exit(self, run=7, exits=3):
        self.clock.now += 660
        self.swarm.workers["api"] = run
        for _ in range((exits - 1) * (run + 7) + 2):
            self.tick()
        self.restart()
        self.events.clear()
        self.sent.clear()
        return self

    def an_action_has_ended(self, outcome):
        super().an_action_has_ended(outcome)
        if isinstance(outcome.action, Annotate):
            self.events.append(outcome.action.log_event)

    def rotate(self, value, name="db"):
        self.vault.write(name, value)
        self.until(lambda: value in self.spec, 60)
        self.until(lambda: self.version(self.vault.current(name), name).good, 150)
        self.seconds_pass(3)

    def declare(self, kind):
        self.configure_rollout(services=(ServiceRule("api", kind),))

    def look(self):
        return with_service_kinds(super().look(), self.desired.rollout)

    def document(self, name="db"):
        return Status(self.desired, self.former, self.plan).documents[SECRETS + name]

    def assert_unconfirmed(self):
        document = self.document()
        assert (document.complete, document.former, document.unused) == (None, "in use", ())
        assert not {Event.GOOD, Event.UNUSED} & set(self.events)

    def check(self):
        view = self.look()
        findings = check_for_unknown_service_kind(
            view.service_by_name["api"], view, self.desired.rollout
        )
        return " ".join(finding.message for finding in findings)
