"""The causes that keep ``precheck`` from repeating its login with a credential in use."""

from enum import StrEnum


class WhyCredentialIsUnchecked(StrEnum):
    """Why the bridge cannot test a credential in use by a login to the database (``precheck``)."""

    NO_PASSWORD = "NoPassword"  # noqa: S105 - no password
    INCONCLUSIVE = "Inconclusive"
    NO_BRIDGE = "NoBridge"

    @property
    def message(self) -> str:
        """The cause as a clause for a status message."""
        return f"its credential is unchecked: {_MESSAGES[self]}"


_MESSAGES = {
    WhyCredentialIsUnchecked.NO_PASSWORD: "`precheck` has no password for it, "
    "since it was issued before the"
    " leading bridge started or before `precheck` was set",
    WhyCredentialIsUnchecked.INCONCLUSIVE: "the server of `precheck` has neither accepted nor"
    " refused it in the last try",
    WhyCredentialIsUnchecked.NO_BRIDGE: "only a running bridge repeats `precheck`",
}
