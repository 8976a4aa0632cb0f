"""Server errors are masked, but still give their cause (I6)."""

import json

import pytest

from bridge.model.reasons import Reason
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    labels_with_engine_errors_masked,
)
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.swarm.service import START_FAILED
from bridge.model.text.masking import (
    mask_database_text,
    mask_engine_text,
    mask_statement,
    mask_stored_text,
    mask_values,
)

EXPANSION = (
    f"{START_FAILED}: unable to get secret from secret store: failed to expand templated secret i5"
)
RAW = f'{EXPANSION}: template: expansion:1: function "Hunter" not defined'
AT = "2026-01-01T00:00:00Z"


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        ('1: function "Hunter" not defined', "line 1: an unknown function"),
        ('2: undefined variable "$Hunter"', "line 2: an undefined variable"),
        ('1: bad number syntax: "12Hunter"', "line 1: a syntax error"),
        ("1: unexpected <.Hunter> in operand", "line 1: a syntax error"),
        ("1: bad character U+0048 'Hunter'", "line 1: a syntax error"),
        ("3: unclosed action started at Hunter:1", "line 3: something is not closed"),
        (
            '1:3: executing "Hunter" at <.Hunter>: can\'t evaluate field Hunter in type *T',
            "line 1: an unknown field",
        ),
        (
            '1:3: executing "x" at <secret `a\n); Hunter`>: error calling secret: a\n); Hunter',
            "line 1: the service has no secret with that target",
        ),
        (
            '1:16: executing "expansion" at <"pw">: range can\'t iterate over Hunter',
            "line 1: an action fails",
        ),
        (" Hunter is an incomplete or empty template", "an error in the template"),
    ],
)
def test_template_error_keeps_only_its_line_and_kind(error: str, cause: str) -> None:
    masked = mask_engine_text(f"{EXPANSION}: template: expansion:{error}")
    assert "Hunter" not in masked
    assert masked.startswith(f"{EXPANSION} ({cause};")
    assert "`template_driver`" in masked
    message = f"Swarm rolled the service back ({masked}): see the tasks"
    assert mask_stored_text(message) == message


@pytest.mark.parametrize(
    "error",
    [
        'failed to expand templated config i5: template: expansion:1: bad number "1Hunter"',
        'template: expansion:1: function "Hunter" not defined',
        'expanding env failed: expanding env "PW=Hunter{{": template: expansion:1: unclosed action',
        "invalid environment variable: =Hunter",
        'init: environment variable value can\'t contain null(\\x00): "PW=a\\x00Hunter": unknown',
        "task: non-zero exit (1): dockerexec: unhealthy container: Hunter",
        "failed to mount local volume: mount //a/b:/c, data: password=Hunter: permission denied",
        'Get "https://user:Hunter@registry/v2/": EOF',
    ],
)
def test_other_quotations_of_the_engine_are_masked(error: str) -> None:
    masked = mask_engine_text(error)
    assert "Hunter" not in masked
    assert mask_engine_text(f"{masked}; more") == f"{masked}; more"


@pytest.mark.parametrize(
    "error",
    [
        "task: non-zero exit (137): dockerexec: unhealthy container",
        "no suitable node (host-mode port already in use on 1 node)",
        'Head "https://registry:5000/v2/app@sha256:ab": no basic auth credentials',
        f'{START_FAILED}: exec: "/app": stat /app: no such file or directory: unknown',
        "update paused due to failure or early termination of task lsxgp2q0n1o4",
        "line 2 of the template: unexpected '}'",
    ],
)
def test_error_without_content_is_unchanged(error: str) -> None:
    assert mask_stored_text(error) == error


@pytest.mark.parametrize(
    ("error", "masked"),
    [
        (
            'ERROR: role "hunter" does not exist (SQLSTATE 22023)',
            'ERROR: role "..." does not exist (SQLSTATE 22023)',
        ),
        ('ERROR: bad "hun"ter" (SQLSTATE 22P02)', 'ERROR: bad "..." (SQLSTATE 22P02)'),
        ('ERROR: bad "hunter (SQLSTATE 22P02)', 'ERROR: bad "..." (SQLSTATE 22P02)'),
        ("ERROR: weak: hunter (SQLSTATE P0001)", "ERROR: ... (SQLSTATE P0001)"),
        ("ERROR: function hunter2x() does not exist", "ERROR: function ... does not exist"),
        (
            "Error 1146 (42S02): Table 'a.hunter' doesn't exist",
            'Error 1146 (42S02): Table "..." doesn\'t exist',
        ),
        ("Error 1644 (45000): weak: hunter", "Error 1644 (45000): ..."),
        ("invalid creation LDIF: userPassword hunter", "invalid creation LDIF: ..."),
    ],
)
def test_database_message_keeps_its_code_and_wording(error: str, masked: str) -> None:
    assert mask_database_text(error) == masked
    message = f"{masked}: correct the role's `creation_statements`"
    assert mask_stored_text(message) == message


def test_generated_word_is_masked_and_an_address_is_not() -> None:
    text = "dial tcp postgres12.example:5432: ORA-00922: found Hun!ter2#Hun!ter, expected WITH"
    assert mask_statement(text) == text.replace("Hun!ter2#Hun!ter,", "...")


@pytest.mark.parametrize(
    ("value", "text", "masked"),
    [
        ("correct horse", "bad: correct horse.", "bad: ...."),
        ("correct horse", "bad: rect hors", "bad: ..."),
        ("correct horse\nbattery staple", '"correct horse\\nbattery staple"', '"...\\n..."'),
        ("a", "bad data: 'a'", "bad data: '...'"),
        ("", "bad data", "bad data"),
    ],
)
def test_value_that_was_sent_is_masked_also_in_pieces(value: str, text: str, masked: str) -> None:
    assert mask_values(text, [value]) == masked


def test_labels_of_an_earlier_release_are_read_masked() -> None:
    why = f"Swarm rolled the service back ({RAW}): see the tasks"
    labels = {
        "vault-bridge.blocked.s": BlockedRollout(
            reason=Reason.CANNOT_START, why=why, at=AT
        ).write(),
        "vault-bridge.aside.s": Quarantine(QuarantineCause.SUSPECT, AT, why, tried=True).write(),
        "vault-bridge.aside": Quarantine(
            QuarantineCause.OPERATOR, AT, "an operator rolled back"
        ).write(),
        "vault-bridge.aside.damaged": "{",
    }
    block = BlockedRollout.read(labels["vault-bridge.blocked.s"])
    quarantine = Quarantine.read(labels["vault-bridge.aside.s"])
    assert block
    assert "Hunter" not in block.why + quarantine.why

    masked = labels_with_engine_errors_masked(labels)
    assert masked == {
        "vault-bridge.blocked.s": block.write(),
        "vault-bridge.aside.s": quarantine.write(),
    }
    assert labels_with_engine_errors_masked(labels | masked) == {}


def test_refusal_of_an_earlier_release_is_read_masked_and_equals_its_label() -> None:
    message = 'ERROR: column "Hunter" does not exist (SQLSTATE 42703)'
    refusal = RefusedWrite.read(
        json.dumps({"reason": "VaultRefused", "message": message, "at": AT})
    )
    assert refusal
    assert "Hunter" not in refusal.text
    assert refusal == RefusedWrite(Reason.VAULT_REFUSED, message, AT)
    assert refusal == RefusedWrite.read(refusal.write())
