"""Long JSON lists, one item at a time."""

import json
from itertools import batched

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bridge.model.text.json_lists import EncodedList, parse_items

_VALUES = st.recursive(
    st.none() | st.integers() | st.floats(allow_nan=False) | st.text('ä€[]{},"\\ x'),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text("],"), inner, max_size=3),
    max_leaves=5,
)


def cut(text, size):
    return map(bytes, batched(text.encode(), size, strict=False))


@given(st.lists(_VALUES), st.integers(1, 40), st.sampled_from([None, 1]))
def test_a_list_may_be_cut_anywhere(items, size, indent):
    text = json.dumps(items, ensure_ascii=False, indent=indent) + "\n"
    assert list(parse_items(cut(text, size))) == items


@pytest.mark.parametrize("size", [1, 100])
@pytest.mark.parametrize(
    "text",
    [
        "",
        "null",
        "{}",
        "[",
        "[{}",
        "[{},",
        "[{},]",
        "[,{}]",
        "[{} {}]",
        "[{}][]",
        "[{}],{}]",
        "[12",
    ],
)
def test_no_other_text_passes_for_a_shorter_list(text, size):
    with pytest.raises(ValueError, match="no whole JSON list"):
        list(parse_items(cut(text, size)))


def test_an_item_is_parsed_before_the_later_ones_are_read():
    chunks = iter([b'[{"a":1},', b'{"a":2}', b"]"])
    assert next(parse_items(chunks)) == {"a": 1}
    assert list(chunks) == [b'{"a":2}', b"]"]


@pytest.mark.parametrize("count", [0, 1, 50, 51, 170])
def test_the_chunks_of_an_encoded_list_are_json_together(count):
    items = [{"ID": number} for number in range(count)]
    assert json.loads(b"".join(EncodedList(items).chunks)) == items
