"""The models of KV secrets, with a certificate and its key in two paths."""

from functools import cache

from bridge.model.stored.requests import RequestCommand
from tests.model.harness.runs import EITHER, step
from tests.model.judges.pairs import WholePairs, fits
from tests.model.models.deploy_models import KvStack
from tests.model.models.kv_model import Model
from tests.model.models.machine import CANARY
from tests.support.fakes import POISON
from tests.support.pem import ISSUER, make_pair

OTHER_HALF = {"db": "key", "key": "db"}


@cache
def _pair(number):
    return make_pair("www.example.net", ISSUER)


class Pairs(WholePairs, Model):
    """``b`` has both halves, ``a`` only the certificate ``db``, and ``c`` only the key.

    Attributes:
        numbers: The number of the pair whose half each path got last.
    """

    left_out = ("configured_anew",)  # the judge reads no JSON

    def __init__(self):
        super().__init__()
        self.numbers = {"db": 0, "key": 0}

    def rotate(self, path, kind):
        """Write the half that is missing, or else one half of a new pair.

        With ``POISON`` tasks fail on a sound half. The other bad values are no PEM at all.
        """
        self.numbers[path] = max(self.numbers[path] + 1, self.numbers[OTHER_HALF[path]])
        if kind not in ("good", POISON):
            super().rotate(path, kind)
            return
        pair = _pair(self.numbers[path])
        text = self._write(path, pair.cert if path == "db" else pair.key)
        if kind == POISON:
            self.swarm.rejected.add(text)

    def _write(self, path, pem):
        self.values += 1
        text = f"# {CANARY}-{self.values}.\n{pem}"
        self.ledger.write(path, {"password": text})
        return text

    def _complete_pair(self):
        for path, other in OTHER_HALF.items():
            if self.numbers[path] < self.numbers[other]:
                self.rotate(path, "good")

    @step(
        first=list(OTHER_HALF),
        gap=[0, 0, 1, 3, 12],
        kind=["good", "good", POISON],
        seconds=[0, 2, 5, 20],
    )
    def renewed(self, first, gap, kind, seconds):
        self._complete_pair()
        self.rotate(first, kind)
        self.time_passes(gap)
        self.rotate(OTHER_HALF[first], "good")
        self.time_passes(seconds)

    @step(waits=EITHER)
    def renewed_for_the_same_key(self, waits):
        self.numbers["db"] = self.numbers["key"]
        key = _pair(self.numbers["key"]).private_key
        self._write("db", make_pair("www.example.net", ISSUER, key=key).cert)
        self.time_passes(12 * waits)

    def withdrawn_while_held(self, path, hold, destroy, undelete):
        """`approve` overrides I18, so a pause takes the place of that hold."""
        hold = "pause" if hold == "approval" else hold
        super().withdrawn_while_held(path, hold, destroy, undelete)

    def a_rollback_is_requested(self, name, *, by_name):
        """A rollback takes both halves."""
        for path, request in self.look().operator_requests.items():
            if request.do == RequestCommand.ROLLBACK:
                super().a_rollback_is_requested(path, by_name=by_name and path == name)

    def shares_a_verdict(self, version, service_id):
        if service_id in (self.ids["a"], self.ids["c"]):
            return False  # each has only one half
        self.ledger.update()
        own = self.ledger.files[version.id].value.text
        failed = (self.ledger.files[secret_id].value.text for secret_id in self.failed)
        return any(other == own or fits(own, other) or fits(other, own) for other in failed)

    def services_recover(self):
        """A half may wait for the other, so only the last rotation must reach every service."""
        self.deadlines_resume()
        self._complete_pair()
        self.seconds_pass(60, rest=8)


class PairDeploys(KvStack, Pairs):
    """The same with aliases, in a stack whose file never changes."""
