"""Keeps the state config below Swarm's limit of 1.5 MiB for one write, with room for a pause.

The state config is the Docker config whose labels hold pauses, approvals and operators' requests.
When it fills up, less important labels are refused or dropped, so that `pause` always works.
"""

import json
from collections.abc import Iterator, Mapping

from bridge.errors import PARSE_ERRORS, SwarmRefused
from bridge.model.stored.audit_head import AUDIT
from bridge.model.stored.requests import PAUSE, RESUMED
from bridge.model.stored.vault_requests import VAULT_REQUESTS
from bridge.model.versions.labels import COPY, PREFIX, REFUSED, REFUSED_WRITE

MAX_REASON_LENGTH = 1000
"""The maximum length of an operator's reason, in characters."""

MAX_BYTES_FOR_REFUSALS, MAX_BYTES_FOR_REQUESTS, MAX_BYTES = 1_000_000, 1_300_000, 1_500_000
"""The sizes of the state config, in bytes, up to which each kind of label is accepted.

The first is for refusals and label copies, the second for requests, and the last for pauses.
"""

_URGENT = (PAUSE, RESUMED, AUDIT, VAULT_REQUESTS)
_PROTOBUF_OVERHEAD = 12
"""Upper bound of the bytes that protobuf adds to a label."""


class StateConfigFull(SwarmRefused):
    """The state config has no room for a write."""


def shortened(text: str, limit: int) -> str:
    """Truncate a text to ``limit`` characters, ending in ``…`` if anything was cut."""
    return text if len(text) <= limit else f"{text[: limit - 1]}…"


def fit_labels_to_limit(before: Mapping[str, str], wanted: dict[str, str]) -> dict[str, str]:
    """Return the state config's labels to write, dropping or shortening some if they are too large.

    Swarm limits the size of a config. If ``wanted`` is no larger than ``before``, it is always
    returned unchanged.

    Raises:
        StateConfigFull: The write would exceed the limit for its kind of label, and cannot be
            reduced.
    """
    size = _total_size(wanted)
    if size <= MAX_BYTES_FOR_REFUSALS or size <= _total_size(before):
        return wanted
    changed = [key for key, value in wanted.items() if before.get(key) != value]
    if any(key.startswith(_URGENT) for key in changed):
        # A pause, a resume and the evidence head are never refused: other labels make room. Nor is
        # the answer to a request in Vault, since the next request may be a pause.
        return _shrink_labels_to_fit(wanted, MAX_BYTES, _space_saving_edits(wanted))
    if all(key.startswith((REFUSED_WRITE, COPY)) for key in changed):
        # Store as many refusals and copies as fit. The bridge offers the rest again.
        return _shrink_labels_to_fit(
            wanted, MAX_BYTES_FOR_REFUSALS, ((key, None) for key in reversed(changed))
        )
    limit = MAX_BYTES_FOR_REFUSALS if changed[0].startswith(REFUSED) else MAX_BYTES_FOR_REQUESTS
    if size > limit:
        raise StateConfigFull(
            f"the state config would have {size:,} bytes, and the limit is {limit:,}",
            hint="let the bridge carry out pending requests, `resume` what need not stay paused, or"
            " name fewer secrets at once; `pause` still works",
        )
    return wanted


def _shrink_labels_to_fit(
    labels: Mapping[str, str], limit: int, edits: Iterator[tuple[str, str | None]]
) -> dict[str, str]:
    """Apply edits to the labels until their size is within ``limit`` bytes.

    Each edit is a label's name with its new value, or with None to remove the label.
    """
    remaining, size = dict(labels), _total_size(labels)
    for key, value in edits:
        if size <= limit:
            break
        size -= _label_size(key, remaining.pop(key))
        if value is not None:
            remaining[key] = value
            size += _label_size(key, value)
    return remaining


def _space_saving_edits(labels: Mapping[str, str]) -> Iterator[tuple[str, str | None]]:
    """Yield ways to shrink the state config's labels, least harmful first.

    Each is a label's name with a shorter value, or with None to remove the label. No edit cancels a
    pause or a request.
    """
    own = sorted((key for key in labels if key.startswith(PREFIX)), key=lambda k: -len(labels[k]))
    derivable = (REFUSED_WRITE, REFUSED, COPY)  # the bridge can derive these again
    yield from ((key, None) for key in own if key.startswith(derivable))
    for limit in (MAX_REASON_LENGTH, 40):
        yield from (
            (k, _with_operator_reason_shortened(labels[k], limit))
            for k in own
            if not k.startswith(derivable)
        )


def _with_operator_reason_shortened(value: str, limit: int) -> str:
    """Return a stored request or pause with the operator's reason cut to ``limit`` characters."""
    try:
        raw = json.loads(value)
        raw["why"] = shortened(raw["why"], limit)
        if "then" in raw:
            raw["then"] = [_with_operator_reason_shortened(queued, limit) for queued in raw["then"]]
    except PARSE_ERRORS:
        return value
    return min(value, json.dumps(raw), key=len)


def _label_size(key: str, value: str) -> int:
    return len(f"{key}{value}".encode(errors="surrogatepass")) + _PROTOBUF_OVERHEAD


def _total_size(labels: Mapping[str, str]) -> int:
    return sum(_label_size(key, value) for key, value in labels.items())
