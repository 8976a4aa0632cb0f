"""The fields of a Vault version become the bytes of a Docker secret."""

import copy
import json
import pickle
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, Format, TrailingNewline
from bridge.model.content.payload import MAX_BYTES, Concealed, render
from bridge.model.reasons import Reason

RAW = Content(format=Format.RAW, field="password")
JSON = Content(format=Format.JSON)
CANARY = "canary-4711"


@given(st.text(st.characters(exclude_categories=["Cs"]), min_size=1))
def test_raw_is_the_text_as_it_is(text: str) -> None:
    """No byte is added or removed."""
    assert render({"password": text, "other": 1}, RAW).reveal() == text.encode()


@given(
    st.dictionaries(
        st.text(st.characters(exclude_categories=["Cs"])),
        st.none()
        | st.booleans()
        | st.integers()
        | st.text(st.characters(exclude_categories=["Cs"]))
        | st.lists(st.booleans()),
        min_size=1,
    )
)
def test_json_reads_back_as_the_original_fields(fields: dict[str, Any]) -> None:
    """A reference parser reads the same map."""
    data = render(fields, JSON).reveal()
    assert json.loads(data) == fields
    assert b"\n" not in data


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"user": CANARY}, "FieldMissing"),
        ({"password": 2**53}, "FieldNotText"),
        ({"password": 0.5}, "FieldNotText"),
        ({"password": {"a": CANARY}}, "FieldNotText"),
        ({"password": None}, "FieldNotText"),
        ({"password": ""}, "ContentEmpty"),
        ({"password": CANARY * 50_000}, "ContentTooLarge"),
    ],
)
def test_invalid_content_is_refused_without_quoting_it(fields: dict[str, Any], reason: str) -> None:
    """I6: the message names the defect and quotes none of the content."""
    with pytest.raises(ContentRefused) as caught:
        render(fields, RAW)
    assert caught.value.reason == reason
    assert CANARY not in str(caught.value)


def test_dotenv_has_no_line_for_the_null_of_a_removed_field():
    """Without the right `patch`, `vault kv patch -remove-data=OLD` stores a null."""
    content = Content(format=Format.DOTENV)
    data = render({"KEY": "k", "OLD": None}, content).reveal()
    assert data == render({"KEY": "k"}, content).reveal()
    with pytest.raises(ContentRefused) as caught:
        render({"OLD": None}, content)
    assert caught.value.reason == Reason.CONTENT_EMPTY


def test_content_of_the_maximum_size_is_accepted() -> None:
    """The engine accepts 511,999 bytes."""
    assert len(render({"password": "x" * MAX_BYTES}, RAW).reveal()) == MAX_BYTES


def test_concealed_value_is_never_printed_or_pickled() -> None:
    """I6: no string, format string or pickle contains the value."""
    value = Concealed(CANARY.encode())
    shown = [str(value), repr(value), f"{value}", repr([value]), repr({"a": value})]
    assert not any(CANARY in text for text in shown)
    with pytest.raises(TypeError):
        pickle.dumps(value)
    assert copy.deepcopy(value) is value


@pytest.mark.parametrize(
    "content",
    [
        RAW,
        JSON,
        Content(format=Format.JSON, trailing_newline=TrailingNewline.ADD),
        Content(format=Format.DOTENV),
        Content(format=Format.TEMPLATE, template="password={{ password | default('') }}"),
        Content(format=Format.TEMPLATE, template="[section]"),
    ],
)
def test_version_without_any_field_is_empty_in_every_format(content: Content) -> None:
    with pytest.raises(ContentRefused) as refusal:
        render({}, content)
    assert refusal.value.reason == Reason.CONTENT_EMPTY
