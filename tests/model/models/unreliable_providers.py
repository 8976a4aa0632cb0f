"""The team of ``revoking``, whose providers accept all, refuse all, lock accounts or are away."""

from contextlib import suppress
from dataclasses import replace

from bridge.decide.inputs.shared_prechecks import with_shared_prechecks
from bridge.model.configuration.probe import Engine
from bridge.operate.refusal import RequestRefused
from tests.model.harness.providers import Mode
from tests.model.harness.runs import step
from tests.model.models.revoking import APP, DB, KEY, Revoking
from tests.support.commands import local_operator

LOGINS = tuple(replace(each, engine=Engine.MYSQL, user="shop") for each in (DB, KEY))


class UnreliableProviders(Revoking):
    """No account is locked, and no working value is freed for a typo."""

    left_out = (
        "a_field_is_misspelt",
        "a_legacy_service_is_adopted",
        "the_legacy_stack_is_deployed",
        "a_secret_is_paused_or_resumed",
        "the_other_path_follows",
        "vault_is_restored_after_two_rotations",
    )

    @step(form=["all", "template", "json"], mode=list(Mode))
    def begin(self, form, mode):
        self.providers.modes = {each.host: mode for each in LOGINS}
        super().begin(form, LOGINS, 0)
        self.desired = replace(self.desired, secrets=with_shared_prechecks(self.desired.secrets))
        self.the_other_path_follows(None)

    @step(host=[DB.host, KEY.host], mode=list(Mode))
    def a_provider_changes(self, host, mode):
        self.providers.modes[host] = mode
        self.seconds_pass(6)

    @step(field=["DB", "KEY"], is_typo=[False, True])
    def a_value_is_rotated(self, field, is_typo):
        self.a_value_is_written(field, with_url=True, is_typo=is_typo, waits=120)

    @step(command=["retry", "approve"])
    def the_operator_acts(self, command):
        if command == "retry":
            self.providers.somebody_asks()
        else:
            self.refused.clear()  # the operator answers for a value that no provider could judge
        name = next(c.name for c in self._worst_first() if c.source == APP)
        with suppress(RequestRefused):
            getattr(local_operator(self), command)(name, "")
        self.settle()

    def _worst_first(self):
        return sorted(self.plan.conditions, key=lambda c: c.reason != "PrecheckFailed")

    @step(hours=[0.1, 25])
    def the_periodic_tries_are_due(self, hours):
        self.clock.now += hours * 3600
        self.seconds_pass(20, rest=6)

    def nothing_needs_a_value_that_does_not_work(self):
        if Mode.ACCEPTS_ALL in self.providers.modes.values():
            self.refused.clear()  # such a typo goes out, but frees nothing
        super().nothing_needs_a_value_that_does_not_work()
