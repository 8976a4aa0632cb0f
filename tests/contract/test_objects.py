"""The bridge's assumptions about Docker secrets and configs."""

import pytest

from bridge.errors import NameTaken, NotFound, OutOfSequence, SwarmRefused
from bridge.model.content.payload import MAX_BYTES, Concealed
from bridge.model.text.times import parse_nanoseconds
from tests.contract.sides import SwarmSide

# --- secrets -------------------------------------------------------------------------------------


def test_secret_is_listed_without_its_content(side: SwarmSide) -> None:
    secret_id = side.secret("db", "value", {"team": "shop"})
    (listed,) = [s for s in side.client.secrets() if s["ID"] == secret_id]
    assert listed == side.client.secret(secret_id)
    assert listed["Spec"]["Name"] == side.name("db")
    assert listed["Spec"]["Labels"] == {"team": "shop"}
    assert "Data" not in listed["Spec"]
    assert parse_nanoseconds(listed["CreatedAt"])
    assert listed["Version"]["Index"]


@pytest.mark.parametrize("name", ["db", "DB"])
def test_a_name_is_taken_regardless_of_case(side: SwarmSide, name: str) -> None:
    side.secret("db")
    with pytest.raises(NameTaken):
        side.secret(name, "other")


def test_a_name_is_free_again_once_its_secret_is_removed(side: SwarmSide) -> None:
    first = side.secret("db")
    side.client.remove_secret(first)
    assert side.secret("db") != first


@pytest.mark.parametrize("size", [0, MAX_BYTES + 1])
def test_content_of_no_bytes_or_too_many_is_refused(side: SwarmSide, size: int) -> None:
    with pytest.raises(SwarmRefused, match="larger than 0 and less than 512000"):
        side.client.create_secret(side.name("db"), Concealed(b"x" * size), {})


def test_content_of_the_maximum_size_is_accepted(side: SwarmSide) -> None:
    side.client.create_secret(side.name("db"), Concealed(b"x" * MAX_BYTES), {})


@pytest.mark.parametrize("name", ["a" * 64, "-", "a b", ""])
def test_invalid_names_are_refused(side: SwarmSide, name: str) -> None:
    """With the prefix the first is too long; the others have an invalid character or end."""
    with pytest.raises(SwarmRefused):
        side.client.create_secret(side.name(name), Concealed(b"x"), {})


def test_a_name_has_64_characters_at_most(side: SwarmSide) -> None:
    longest = side.name("db").ljust(64, "x")
    side.client.create_secret(longest, Concealed(b"x"), {})
    with pytest.raises(SwarmRefused, match="only 64"):
        side.client.create_secret(f"{longest}x", Concealed(b"x"), {})


def test_the_content_of_a_secret_can_be_compared_without_a_write(side: SwarmSide) -> None:
    secret_id = side.secret("db", "value")
    before = side.client.secret(secret_id)
    assert side.client.holds(secret_id, side.name("db"), Concealed(b"value"))
    assert not side.client.holds(secret_id, side.name("db"), Concealed(b"other"))
    assert side.client.secret(secret_id) == before


def test_the_content_of_a_secret_that_is_gone_cannot_be_compared(side: SwarmSide) -> None:
    secret_id = side.secret("db", "value")
    side.client.remove_secret(secret_id)
    with pytest.raises(NotFound):
        side.client.holds(secret_id, side.name("db"), Concealed(b"value"))


def test_labels_are_replaced_all_at_once_and_nothing_else_is(side: SwarmSide) -> None:
    secret_id = side.secret("db", "value", {"a": "1", "b": "2"})
    before = side.client.secret(secret_id)
    side.client.set_secret_labels(
        secret_id, before["Version"]["Index"], side.name("db"), {"b": "3"}
    )
    after = side.client.secret(secret_id)
    assert after["Spec"] == {**before["Spec"], "Labels": {"b": "3"}}
    assert after["CreatedAt"] == before["CreatedAt"]
    assert after["Version"]["Index"] > before["Version"]["Index"]
    assert side.client.holds(secret_id, side.name("db"), Concealed(b"value"))


def test_a_template_driver_is_kept_when_labels_are_written(side: SwarmSide) -> None:
    """The driver plays no part in the comparison of contents."""
    value = Concealed(b"{{ .Task.Slot }}")
    secret_id = side.client.create_secret(side.name("db"), value, {}, "golang")
    before = side.client.secret(secret_id)
    assert before["Spec"]["Templating"] == {"Name": "golang"}
    side.client.set_secret_labels(
        secret_id, before["Version"]["Index"], side.name("db"), {"a": "1"}
    )
    assert side.client.secret(secret_id)["Spec"] == {**before["Spec"], "Labels": {"a": "1"}}
    assert side.client.holds(secret_id, side.name("db"), value)


def test_label_write_with_a_stale_index_is_refused(side: SwarmSide) -> None:
    secret_id = side.secret("db", labels={"a": "1"})
    index = side.client.secret(secret_id)["Version"]["Index"]
    side.client.set_secret_labels(secret_id, index, side.name("db"), {"a": "2"})
    with pytest.raises(OutOfSequence):
        side.client.set_secret_labels(secret_id, index, side.name("db"), {"a": "3"})
    assert side.client.secret(secret_id)["Spec"]["Labels"] == {"a": "2"}


def test_a_secret_that_is_gone_is_not_found(side: SwarmSide) -> None:
    secret_id = side.secret("db")
    index = side.client.secret(secret_id)["Version"]["Index"]
    side.client.remove_secret(secret_id)
    with pytest.raises(NotFound):
        side.client.remove_secret(secret_id)
    with pytest.raises(NotFound):
        side.client.secret(secret_id)
    with pytest.raises(NotFound):
        side.client.set_secret_labels(secret_id, index, side.name("db"), {})
    assert secret_id not in {s["ID"] for s in side.client.secrets()}


# --- configs -------------------------------------------------------------------------------------


def test_a_config_is_found_by_its_exact_name(side: SwarmSide) -> None:
    """The engine's own filter is a prefix."""
    side.client.create_config(side.name("state-2"), b"x", {"of": "two"})
    assert side.client.config(side.name("state")) is None
    config_id = side.client.create_config(side.name("state"), b"x", {"of": "one"})
    config = side.client.config(side.name("state"))
    assert config
    assert config["ID"] == config_id
    assert config["Spec"]["Name"] == side.name("state")
    assert config["Spec"]["Labels"] == {"of": "one"}


def test_config_names_are_unique(side: SwarmSide) -> None:
    side.client.create_config(side.name("state"), b"x", {"of": "one"})
    with pytest.raises(NameTaken):
        side.client.create_config(side.name("state"), b"x", {"of": "two"})
    config = side.client.config(side.name("state"))
    assert config
    assert config["Spec"]["Labels"] == {"of": "one"}


def test_a_config_has_a_namespace_of_its_own(side: SwarmSide) -> None:
    side.secret("state")
    side.client.create_config(side.name("state"), b"x", {})


def test_labels_of_a_config_are_written_by_compare_and_set(side: SwarmSide) -> None:
    side.client.create_config(side.name("state"), b"x", {"a": "1"})
    first_read = side.client.config(side.name("state"))
    assert first_read
    side.client.set_config_labels(first_read, {"b": "2"})
    with pytest.raises(OutOfSequence):
        side.client.set_config_labels(first_read, {"c": "3"})
    config = side.client.config(side.name("state"))
    assert config
    assert config["Spec"]["Labels"] == {"b": "2"}
    side.client.set_config_labels(config, {"c": "3"})


# --- nodes ---------------------------------------------------------------------------------------


def test_node_reports_hostname_availability_and_state(side: SwarmSide) -> None:
    for node in side.client.nodes():
        assert node["ID"]
        assert node["Description"]["Hostname"]
        assert node["Spec"]["Availability"] == "active"
        assert node["Status"]["State"] == "ready"
