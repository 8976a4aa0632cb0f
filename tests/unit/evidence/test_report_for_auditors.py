"""The auditor's page: ages against the policy, requesters, both-valid windows and failures."""

import base64
import json
from typing import Any

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from bridge.evidence.chain import ChainFault
from bridge.evidence.histories import histories_of
from bridge.evidence.public_key import BadPublicKey, signature_check_from_keys
from bridge.evidence.reader import RecordFilter
from bridge.evidence.report import COLUMNS, csv_of, describe_requester, row_of
from tests.unit.evidence.audit_scenes import (
    ALICE,
    DAY,
    FORGET,
    RECORDS,
    START,
    WITHDRAWN,
    days,
    outcomes,
    page_at,
    record,
)


def test_a_history_has_ages_windows_and_how_failures_ended() -> None:
    (history,) = histories_of(RECORDS)
    assert [r.version for r in history.rotations] == [1, 2, 3]
    assert [history.age_of_replaced_content(n) for n in range(3)] == [None, None, 42 * DAY]
    assert days(history) == [[], [(10, 11)], [(40, 40.5)]]
    ended = history.first_good_after_failure(1, START + 11 * DAY)
    assert ended
    assert ended.version == 3


def test_a_rollback_that_an_operator_wanted_is_no_failure_and_has_its_own_window() -> None:
    (history,) = histories_of(WITHDRAWN)
    assert days(history) == [[], [(10, 13), (20, 23)]]
    page = page_at(WITHDRAWN, 40, {"db": 30 * DAY})
    assert "Failures" not in page
    assert "good, then rolled back by an operator 2026-11-21" in page
    assert "alice@desk by `rollback`: it leaks" in page
    oldest = "At 2026-12-11T00:00:00Z the oldest version in use is"
    assert f"{oldest} 1, created 2026-10-31T00:00:00Z: 41.0 days, **longer" in page
    again = [
        *WITHDRAWN,
        *(record("rolling", 2, 30, service=name, former=1) for name in ("api", "web")),
        *(record("converged", 2, 31, service=name) for name in ("api", "web")),
    ]
    assert days(histories_of(again)[0])[1] == [(10, 13), (20, 23), (30, 31)]
    assert f"{oldest} 2, created 2026-11-10T00:00:00Z" in page_at(again, 40, {"db": 30 * DAY})


def test_a_rollback_that_moved_nothing_rolled_nothing_back() -> None:
    """The secret was paused, so no service had to leave the version until it was resumed."""
    paused = WITHDRAWN[:14]
    assert outcomes(paused)[1] == "good, then set aside by an operator 2026-11-21T00:00:00Z"
    assert "the oldest version in use is 2," in page_at(paused, 40)
    resumed = [*paused, record("wish_done", 2, 21, asked_by=ALICE)]
    assert outcomes(resumed)[1] == "good"


def test_outcome_lists_the_failure_before_the_operator_action() -> None:
    failed = [
        *WITHDRAWN[:8],
        record("set_aside", 2, 11, service="api", message="task failed"),
        *WITHDRAWN[13:15],
    ]
    assert outcomes(failed)[1] == "failed, then rolled back by an operator 2026-11-21T00:00:00Z"


BY_HAND = {"kind": "operator", "command": "docker service rollback", "at": "t"}


def test_a_rollback_of_one_service_without_the_bridge_is_a_command_and_in_the_outcome() -> None:
    """The rollback is listed although another service still has the version."""
    by_hand = [
        *WITHDRAWN[:12],
        record("moved_by_others", 1, 14, service="api", former=2),
        record("set_aside", 2, 14, service="api", asked_by=BY_HAND),
    ]
    page = page_at(by_hand, 40)
    assert "- 2026-11-15T00:00:00Z an operator by `docker service rollback api`" in page
    outcome = "good, then rolled back on api by `docker service rollback` 2026-11-15T00:00:00Z"
    assert outcomes(by_hand)[1] == outcome
    assert "the oldest version in use is 1," in page


def test_one_command_is_listed_once() -> None:
    """An earlier release recorded a `resume` twice: for the pause and for the rollback."""
    assert page_at([*WITHDRAWN[:13], WITHDRAWN[12]], 40).count("by `rollback`") == 1


def test_a_version_is_as_old_as_in_vault() -> None:
    created = "2026-10-30T00:00:00.5Z"
    mirrored = [record("mirrored", 1, 0, created=created), record("minted", 2, 3)]
    page = page_at(mirrored, 40)
    assert "| created in Vault |" in page
    assert "| 2026-10-30T00:00:00Z | - |" in page
    assert "| 2026-11-04T00:00:00Z | - |" in page  # a credential is created when it is requested


def test_window_of_a_leased_credential_lasts_until_the_former_one_is_invalid() -> None:
    ended = [*WITHDRAWN[:12], record("credential_ended", 1, 14)]
    assert days(histories_of(ended)[0])[1] == [(10, 14)]
    lasting = days(histories_of(WITHDRAWN[:9])[0])
    assert lasting[1] == [(10, None)]


def test_credential_revoked_early_closes_the_both_valid_window() -> None:
    """`rotate --revoke-first` revokes before the rollout or in the middle of it."""
    first = [*WITHDRAWN[:7], record("credential_ended", 1, 10), *WITHDRAWN[7:12]]
    assert days(histories_of(first)[0])[1] == []
    later = [*WITHDRAWN[:9], record("credential_ended", 1, 11.5), *WITHDRAWN[9:12]]
    assert days(histories_of(later)[0])[1] == [(10, 11.5)]


def test_externally_revoked_lease_has_no_both_valid_window() -> None:
    """Services were locked out until they had the next one: nothing overlaps."""
    gone = {"reason": "LeaseVanished"}
    lost = [*WITHDRAWN[:7], record("minted", 2, 10, **gone), *WITHDRAWN[7:12]]
    assert days(histories_of([*lost, record("credential_ended", 1, 14)])[0])[1] == []


def test_version_that_returns_to_use_starts_a_new_window() -> None:
    """An operator rolled back and resumed; the credential lasted until the next rotation."""
    records = [
        record("rolling", 1, 1, service="api"),
        record("converged", 1, 1, service="api"),
        record("rolling", 2, 10, service="api", former=1),
        record("converged", 2, 11, service="api"),
        record("rolling_back", 1, 12, service="api", former=2, rotation="db@2-aaaa"),
        record("converged", 1, 13, service="api"),
        record("rolling", 2, 20, service="api", former=1),
        record("converged", 2, 21, service="api"),
        record("credential_ended", 1, 22),
        record("credential_ended", 2, 90),
    ]
    windows = histories_of(records)[0].windows
    assert [(w.begin, w.end) for w in windows] == [
        (START + a * DAY, START + b * DAY) for a, b in ((10, 12), (12, 20), (20, 22))
    ]


def test_commands_for_all_secrets_are_in_the_report() -> None:
    everything = record("asked", 0, 20, asked_by=ALICE) | {"secret": "", "rotation": None}
    page = page_at([*RECORDS, everything], 40)
    assert "## All secrets\n\nCommands of operators:\n\n- 2026-11-" in page


def test_a_service_that_came_later_opens_no_window_before_it() -> None:
    late = [*WITHDRAWN[:12], record("rolling", 3, 30, service="new", former=2)]
    assert days(histories_of(late)[0]) == [[], [(10, 13)], [(30, None)]]


def test_rolled_back_failure_is_resolved_by_the_former_version() -> None:
    died = {"asked_by": {"kind": "bridge"}, "service": "api"}
    failed = [
        *WITHDRAWN[:8],
        record("set_aside", 2, 11, message="task failed", **died),
        record("rolling_back", 1, 11, former=2, rotation="db@2-aaaa", **died),
        record("converged", 1, 12, service="api"),
    ]
    assert "(back on version 1 since 2026-11-13" in page_at(failed, 40)
    assert "(not ended yet)" in page_at(failed[:-1], 40)
    assert days(histories_of(failed)[0])[1] == [(10, 12)]


def test_ages_count_from_before_the_period_and_to_its_end() -> None:
    since, until = START + 35 * DAY, START + 60 * DAY
    page = page_at(RECORDS, 100, {"db": 30 * DAY}, RecordFilter(since=since, until=until))
    rows = [line for line in page.splitlines() if line.startswith("| `db@")]
    assert len(rows) == 2  # that of version 2 has a record in the period, too
    assert "42.0 days, **longer than the policy**" in rows[-1]
    assert "in use is 3, created 2026-12-09T00:00:00Z: 22.0 days." in page
    quiet = page_at(RECORDS, 100, {"db": 30 * DAY}, RecordFilter(since=START + 80 * DAY))
    assert "0 rotations. At 2027-02-09T00:00:00Z the oldest version in use is 3" in quiet
    assert "62.0 days, **longer than the policy**" in quiet


def test_failure_in_a_later_rollback_does_not_count_against_the_rotation() -> None:
    """The version was good at once; api failed on it only after an operator's later rollback."""
    died = {"asked_by": {"kind": "bridge"}, "service": "api", "message": "task failed"}
    later = [
        *WITHDRAWN[:14],
        record(
            "rolling_back", 1, 20, service="api", former=2, asked_by=ALICE, rotation="db@2-aaaa"
        ),
        record("set_aside", 1, 21, **died),
        record("rolling_back", 2, 21, former=1, **died, rotation="db@1-aaaa"),
        record("converged", 2, 22, service="api"),
        record("good", 1, 23),
    ]
    assert outcomes(later)[0] == "good"
    page = page_at(later, 40)
    assert page.count("task failed") == 1  # the resulting rollback is no second failure
    assert "`db@1-aaaa` on api: task failed (well on version 2 since 2026-11-23T00:00:00Z)" in page
    assert "| 2026-10-31T00:00:00Z | 2026-11-01T00:00:00Z |" in page  # good since the first time
    first = [*WITHDRAWN[:8], record("set_aside", 2, 11, **died), *WITHDRAWN[8:12]]
    assert outcomes(first)[1] == "good, after failures"


def test_each_service_that_is_rolled_back_has_failed_or_is_named_for_another() -> None:
    """With `on_failure: all`, healthy services are rolled back too."""
    rollback = {"former": 2, "rotation": "db@2-aaaa", "message": "api failed"}
    failed = [
        *WITHDRAWN[:10],
        record("set_aside", 2, 13, service="api", message="task failed"),
        *(record("rolling_back", 1, 13, service=name, **rollback) for name in ("api", "web")),
    ]
    lines = [line for line in page_at(failed, 40).splitlines() if line.startswith("- 2026-11-14")]
    assert [line.partition("` on ")[2].partition(" (")[0] for line in lines] == [
        "api: task failed",
        "web: api failed",
    ]


GONE = record("moved_by_others", 0, 30, service="web", former=2, unused=True) | {"version": None}


def test_a_secret_that_no_service_has_any_more_does_not_get_older() -> None:
    limits: dict[str, float | None] = {"db": 5 * DAY}
    page = page_at([*WITHDRAWN[:12], GONE], 40, limits)
    assert "1 rotation. Not in use since 2026-12-01T00:00:00Z: no service has it.\n" in page
    assert "**longer than the policy**" not in page.partition("| rotation |")[0]
    new = record("mirrored", 3, 31)
    assert "Not in use since 2026-12-01" in page_at([*WITHDRAWN[:12], GONE, new], 40, limits)
    for again in (
        record("moved_by_others", 2, 32, service="web"),
        record("rolling", 2, 32, service="web"),
    ):
        page = page_at([*WITHDRAWN[:12], GONE, again], 40, limits)
        assert "the oldest version in use is 2, created 2026-11-10" in page
    before = page_at([*WITHDRAWN[:12], GONE], 40, limits, RecordFilter(until=START + 25 * DAY))
    assert "At 2026-11-26T00:00:00Z the oldest version in use is 2" in before


def test_a_secret_that_was_forgotten_does_not_get_older() -> None:
    """This holds even if the last service lost it unobserved, as while no bridge ran."""
    pruned = [record("pruned", version, 30, asked_by=FORGET) for version in (1, 2)]
    done = record("wish_done", 0, 31, asked_by=FORGET) | {"rotation": None, "version": None}
    page = page_at([*WITHDRAWN[:12], *pruned, done], 40)
    sentence = "Forgotten since 2026-12-02T00:00:00Z: the bridge keeps no version of it.\n"
    assert f"1 rotation. {sentence}" in page
    again = page_at([*WITHDRAWN[:12], *pruned, done, record("mirrored", 3, 35)], 40)
    assert "the newest version is 3, created 2026-12-05" in again


def test_page_of_one_service_includes_the_origin_of_its_rotations() -> None:
    """A version's creation time and requester come from records about no particular service."""
    schedule = {"kind": "schedule"}
    records = [
        *WITHDRAWN[:6],
        record("minted", 2, 10, asked_by=schedule),
        *(r | {"asked_by": {"kind": "bridge"}} for r in WITHDRAWN[7:12]),
        WITHDRAWN[12],
        record("set_aside", 2, 21, service="web", message="web failed"),
    ]
    page = page_at(records, 40, wanted=RecordFilter(service="api"))
    (first, second) = (line for line in page.splitlines() if line.startswith("| `db@"))
    assert "| 2026-10-31T00:00:00Z | 2026-11-01T00:00:00Z |" in first
    assert "| the schedule | 2026-11-11T00:00:00Z | 2026-11-14T00:00:00Z | 14.0 days |" in second
    assert "alice@desk by `rollback`: it leaks" in page
    assert "web failed" not in page
    other = record("mirrored", 1, 0, secret="key", rotation="key@1-aaaa")
    assert "key@1" not in page_at([*records, other], 40, wanted=RecordFilter(service="api"))


@pytest.mark.parametrize(("limit", "late"), [(30 * DAY, True), (90 * DAY, False), (None, False)])
def test_the_page_compares_with_the_policy(limit: float | None, *, late: bool) -> None:
    page = page_at(RECORDS, 41, {"db": limit})
    assert "Yes: 13 records" in page
    assert "Changes without the bridge:\n\n- 2026-11-12T00:00:00Z api went from" in page
    assert ("longer than the policy" in page) == late
    assert "a@b by `rotate`" in page
    assert "ended with `db@3-aaaa`" in page
    assert "task failed \\| &lt;b>" in page  # it stays in its cell
    rows = [line for line in page.splitlines() if line.startswith("| `db@")]
    assert {line.replace("\\|", "").count("|") for line in rows} == {8}


def test_the_page_names_secrets_without_a_rotation() -> None:
    """Silence is no proof that a secret was rotated in the period."""
    limits = {"db": None, "key": 30 * DAY}
    page = page_at([], 0, limits)
    assert "- key. Policy: `max_age` 30d." in page
    assert "- db. Policy: no `max_age`." in page
    assert "without a rotation" not in page_at(RECORDS, 41, {"db": None})


def test_unread_policy_is_not_reported_as_unlimited() -> None:
    assert "Policy: no `max_age`" in page_at(RECORDS, 41, {"db": None})
    assert "Policy: not known" in page_at(RECORDS, 41)


def test_page_lists_the_faults() -> None:
    page = page_at([], 0, faults=(ChainFault("f:3", "record 3 was changed"),))
    assert "**No.**" in page
    assert "f:3: record 3 was changed" in page


def test_csv_has_no_formula_in_it() -> None:
    lines = csv_of([record("good", 1, 0, message="=cmd|' /C calc'!A0")]).splitlines()
    assert lines[0] == ",".join(COLUMNS)
    assert "'=cmd" in lines[1]
    assert len(row_of(RECORDS[0])) == len(COLUMNS)


ROTATE_ON = {
    "kind": "vault",
    "through": "lease.rotate_on",
    "source": "kv/go",
    "version": 3,
    "created": "2026-11-01T00:00:00.5Z",
}


@pytest.mark.parametrize(
    ("asked_by", "words"),
    [
        (None, ""),
        ({"kind": "bridge"}, "the bridge itself"),
        ({"kind": "schedule"}, "the schedule"),
        ({"kind": "vault", "version": 2}, "version 2 in Vault"),
        (
            {"kind": "vault", "version": 2, "created_by": {"actor": "ci", "client_id": "c"}},
            "version 2 in Vault, written by ci",
        ),
        (
            {"kind": "vault", "version": 2, "created_by": {"declared": "ci"}},
            "version 2 in Vault, written by ci (by the path's custom metadata)",
        ),
        (
            {"kind": "vault", "version": 2, "created_by": {"actor": "approle", "declared": "ci"}},
            "version 2 in Vault, written by approle, ci (by the path's custom metadata)",
        ),
        (
            {**ROTATE_ON, "created_by": {"actor": "ci"}},
            "version 3 of kv/go (`lease.rotate_on`) of 2026-11-01T00:00:00Z, written by ci",
        ),
        ({"kind": "operator", "command": "retry", "reason": "r"}, "an operator by `retry`: r"),
    ],
)
def test_requester_is_described(asked_by: object, words: str) -> None:
    assert describe_requester(asked_by) == words


def test_signatures_by_public_keys_of_each_type_that_vault_signs_with() -> None:
    text = b"f" * 64
    one, two = ed25519.Ed25519PrivateKey.generate(), ec.generate_private_key(ec.SECP256R1())
    three = rsa.generate_private_key(65537, 2048)
    pss = padding.PSS(padding.MGF1(hashes.SHA256()), padding.PSS.MAX_LENGTH)
    signed: list[tuple[Any, bytes]] = [
        (one, one.sign(text)),
        (two, two.sign(text, ec.ECDSA(hashes.SHA256()))),
        (three, three.sign(text, pss, hashes.SHA256())),
    ]
    for key, signature in signed:
        form = Encoding.PEM, PublicFormat.SubjectPublicKeyInfo
        check = signature_check_from_keys(key.public_key().public_bytes(*form), "k")
        written = f"vault:v1:{base64.b64encode(signature).decode()}"
        assert check(text.decode(), written) == ""
        assert check("g" * 64, written)
        assert check(text.decode(), "vault:v1:?")
    raw = one.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
    check = signature_check_from_keys(base64.b64encode(raw) + b"\n", "k")
    assert check(text.decode(), f"vault:v1:{base64.b64encode(signed[0][1]).decode()}") == ""
    answer = {"data": {"keys": {"1": {"public_key": base64.b64encode(raw).decode()}}}}
    check = signature_check_from_keys(json.dumps(answer).encode(), "k")
    assert check(text.decode(), f"vault:v1:{base64.b64encode(signed[0][1]).decode()}") == ""
    with pytest.raises(BadPublicKey):
        signature_check_from_keys(b"nothing", "k")
