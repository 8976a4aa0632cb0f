"""Runs the experiments of all prechecks: of new values, of those in use, and of former ones.

Every login passes ``_Session.attempt``, which keeps the bridge from locking an account: after a
refused login, no further experiment logs in to that account until somebody writes or asks. So two
secrets or two prechecks of one account cannot add up their failures either.
"""

import hmac
import json
import secrets
import threading
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field, replace

from bridge.decide.versions.controls import Attempt
from bridge.model.configuration.probe import Precheck, PrecheckFailure
from bridge.model.logins import Values, can_lock_account, login_of
from bridge.runtime.clock import boot_clock
from bridge.servers import prechecks
from bridge.servers.issued_logins import IssuedLogins
from bridge.servers.runner import Runner, Try

MAX_SECONDS = 30.0
"""Seconds after which a server that keeps the connection busy counts as not answering."""

MAX_PARALLEL = 4
"""Most experiments at one server at a time. A script may write hundreds of paths at once."""


@dataclass(slots=True)
class _Account:
    """What this process knows about the logins of one user at one server.

    Attributes:
        is_refused: Whether the latest was refused; None before the first.
        occasions: The writes and commands that have had their login since the latest good one.
        refusals: The answer to each value that was refused since then, by its digest.
    """

    lock: threading.Lock = field(default_factory=threading.Lock)
    is_refused: bool | None = None
    occasions: set[Hashable] = field(default_factory=set)
    refusals: dict[bytes, PrecheckFailure] = field(default_factory=dict)


class PrecheckRunner:
    """Outlives a reload of the configuration, as do the accounts and the issued logins.

    Attributes:
        keeps_running: Whether this process stays to repeat the tries, unlike ``sync``.
    """

    def __init__(self, clock: Callable[[], float] = boot_clock) -> None:
        self.runner = Runner(clock)
        self.keeps_running = False
        self.issued = IssuedLogins(clock)
        self._key = secrets.token_bytes()
        self._accounts: dict[Hashable, _Account] = {}

    def has_room(self, precheck: Precheck) -> bool:
        """Return whether a further experiment may begin at a precheck's server."""
        return self.runner.running_at((precheck.host, precheck.port)) < MAX_PARALLEL

    def digest_of(self, precheck: Precheck, values: Values | None) -> bytes:
        """Return a keyed digest of a precheck and of what it would send."""
        sent = values and [values.get(name) for name in sorted(precheck.fields)]
        return hmac.digest(self._key, json.dumps([precheck.key, sent]).encode(), "sha256")

    def start[T](
        self,
        precheck: Precheck,
        experiment: Callable[[Attempt], T],
        failed: Callable[[PrecheckFailure], T],
        permit: Permit | None,
    ) -> Try[tuple[T, bool]]:
        """Begin an experiment. Its result also says whether an account is left with a refusal.

        Args:
            failed: Returns the experiment's result if it has none of its own.
            permit: None for an issued credential, which is replaced once it is refused.
        """

        def run() -> tuple[T, bool]:
            if permit is None or not can_lock_account(precheck):
                return experiment(prechecks.try_value), False
            session = _Session(self, permit)
            with self.account_of(precheck, permit.values).lock:
                return experiment(session.attempt), session.may_lock

        def without_result(cause: str) -> tuple[T, bool]:
            message = f"it could not be tried at {precheck}: {cause}"
            return failed(PrecheckFailure(message, is_refusal=False)), False

        return self.runner.start((precheck.host, precheck.port), run, MAX_SECONDS, without_result)

    def forget_accounts(self) -> None:
        """Let the stored results count again, since another leader may have logged in."""
        self._accounts = {}

    def assume_login(self, precheck: Precheck, values: Values, *, is_refused: bool) -> None:
        """Take a stored result for an account's latest login, unless a later one is known."""
        account = self.account_of(precheck, values)
        if account.is_refused is None:
            account.is_refused = is_refused

    def account_of(self, precheck: Precheck, values: Values) -> _Account:
        """Return the account that some values log in to."""
        key = precheck.host, precheck.port, login_of(precheck, values).user
        return self._accounts.setdefault(key, _Account())  # one step, since threads share it


@dataclass(frozen=True, slots=True)
class Permit:
    """The grounds on which an experiment may log in with ``values``.

    Attributes:
        occasion: Stands for the write or the command that asks for it; None if nobody has.
        was_refused: Whether a stored result says that the account's latest login was refused.
        takes_known_refusal: Whether the value's latest refusal counts if no login may be made.
            That suits a report on the value in use, and no verdict that is final.
    """

    values: Values = field(repr=False)
    occasion: Hashable | None
    was_refused: bool
    takes_known_refusal: bool = False


class _Session:
    """The logins of one experiment."""

    def __init__(self, runner: PrecheckRunner, permit: Permit) -> None:
        self._runner = runner
        self._permit = permit
        self._entered: list[_Account] = []
        self._refusing: list[_Account] = []
        self._was_stopped = False

    @property
    def may_lock(self) -> bool:
        return self._was_stopped or any(account.is_refused for account in self._refusing)

    def attempt(self, precheck: Precheck, values: Values) -> PrecheckFailure | None:
        account = self._runner.account_of(precheck, values)
        # A password that one database refuses is refused by the server's others too.
        digest = self._runner.digest_of(replace(precheck, database=""), values)
        if any(account is each for each in self._entered):
            # A control is expected to pass, and to reset the server's count of failures.
            if digest in account.refusals:
                return account.refusals[digest]
        elif self._may_enter(account):
            self._entered.append(account)
        else:
            self._was_stopped = True
            message = f"{precheck} was not asked, since a further refusal may lock the account"
            known = account.refusals.get(digest) if self._permit.takes_known_refusal else None
            return known or PrecheckFailure(message, is_refusal=False)

        failure = prechecks.try_value(precheck, values)
        if failure is None:
            account.is_refused = False
            account.occasions.clear()
            account.refusals.clear()
        elif failure.says_no and not failure.is_unsent:
            account.is_refused = True
            self._refusing.append(account)
            account.occasions.add(self._permit.occasion)
            if failure.is_refusal:
                account.refusals[digest] = failure
        return failure

    def _may_enter(self, account: _Account) -> bool:
        occasion = self._permit.occasion
        if occasion is not None and occasion not in account.occasions:
            return True
        return not (self._permit.was_refused if account.is_refused is None else account.is_refused)
