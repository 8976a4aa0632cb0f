"""``ca_chain`` is one text, and gives whole certificates to a loop, an index or a slice."""

from bridge.model.content.ca_chain import CaChain
from bridge.model.content.costs import size_of

FIRST, SECOND = (f"-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----" for body in "AB")
CHAIN = CaChain(f"{FIRST}\n{SECOND}")


def test_a_loop_gives_the_text_in_whole_certificates():
    assert list(CHAIN) == [f"{FIRST}\n", SECOND]
    assert "".join(reversed(CHAIN)) == f"{SECOND}\n{FIRST}"
    assert list(CaChain("")) == []


def test_its_length_counts_certificates_and_its_cost_characters():
    assert (len(CHAIN), len(CaChain(""))) == (2, 0)
    assert size_of(CHAIN) == size_of(f"{FIRST}\n{SECOND}")


def test_an_index_or_a_short_slice_counts_certificates():
    assert (CHAIN[0], CHAIN[-1]) == (FIRST, SECOND)
    assert list(CHAIN[1:]) == [SECOND]


def test_a_slice_that_cuts_off_the_markers_counts_characters():
    assert CaChain(FIRST)[28:-26] == "A"
