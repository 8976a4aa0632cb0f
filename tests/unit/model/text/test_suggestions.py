"""Suggestions for misspelt names."""

import pytest

from bridge.model.text.suggestions import closest_name, same_name_respelled


@pytest.mark.parametrize("name", ["SHOP_API", "shop-api", "shop.api ", "shopapi"])
def test_respelt_ignores_case_and_separators(name: str) -> None:
    assert same_name_respelled(name, ["shop_worker", "shop_api"]) == "shop_api"


@pytest.mark.parametrize(
    ("name", "meant"), [("shop_ap", "shop_api"), ("SHOP-API", "shop_api"), ("ledger", "")]
)
def test_nearest_matches_a_typo_but_not_an_unrelated_name(name: str, meant: str) -> None:
    assert closest_name(name, ["shop_worker", "shop_api"]) == meant
    assert not same_name_respelled("shop_ap", ["shop_worker", "shop_api"])
