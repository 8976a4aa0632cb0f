"""The diffs of the how-tos fit the files of the README's installation."""

import os
import re

import pytest
import yaml

from bridge.config import load
from bridge.setup.first_config import Answers, InitialSecret, config_text, stack_text
from tests.docs.diffs import file_of, patched
from tests.docs.pages import bash, blocks, script_of
from tests.support.lab import ROOT

CONFIG = "/etc/vault-bridge/bridge.yaml"
HOW_TO = ROOT / "docs/how-to"
# Moving in starts from files of its own, on which test_first_week follows it.
PAGES = sorted({page.stem for page in HOW_TO.glob("*.md")} - {"from-hand-rotation"})


def diffs_of(page):
    return blocks((HOW_TO / f"{page}.md").read_text(), "diff")


@pytest.fixture
def files():
    secret = InitialSecret.read("db_password=shop/db:password")
    answers = Answers(address="https://vault", ca="ca.pem", secrets=(secret,))
    readme = (ROOT / "README.md").read_text()
    return {
        CONFIG: config_text(answers),
        "/etc/vault-bridge/bridge.yml": stack_text(answers),
        "shop.yml": re.search(r"cat > shop.yml .*\n((?s:.*?))YAML\n", readme)[1],
    }


def loaded(text, folder):
    (folder / "bridge.yaml").write_text(text)
    return load(str(folder / "bridge.yaml"), {})


@pytest.mark.parametrize("page", [page for page in PAGES if diffs_of(page)])
def test_each_diff_leaves_valid_files(page, files, tmp_path):
    earlier = diffs_of("rotate-database-credentials") if page == "leave" else []
    for diff in earlier + diffs_of(page):
        files[file_of(diff)] = patched(files[file_of(diff)], diff)
        loaded(files[CONFIG], tmp_path)
        shop = yaml.safe_load(files["shop.yml"])
        used = shop["services"]["api"]["secrets"]
        assert {s if isinstance(s, str) else s["source"] for s in used} == set(shop["secrets"])


@pytest.mark.parametrize("order", [list, reversed])
def test_the_how_tos_edit_the_configuration_in_any_order(files, tmp_path, order):
    text = files[CONFIG]
    for page in order(PAGES):
        for diff in diffs_of(page):
            if file_of(diff) == CONFIG:
                # Two pages uncomment this line.
                text = patched(text, diff).replace("  custody:", "  # custody:")
    text = "include: [conf.d/*.yaml]\n" + text.replace("# custody:", "custody:")
    configuration = loaded(text, tmp_path)
    assert configuration.settings.http
    assert len(configuration.desired.secrets) >= 9


@pytest.mark.parametrize(
    ("before", "code", "after"),
    [
        ("a:  # kept\n  b: 1\n", 0, "a:  # kept\n  b: $2\n"),
        ("a:\n  b: 10\n", 1, None),
        ("a:\n    b: 1\n", 1, None),
        ("a:\n  b: 1\n" * 2, 1, None),
    ],
)
def test_a_page_fails_unless_its_diff_matches_once(tmp_path, before, code, after):
    page = tmp_path / "page.md"
    page.write_text("```diff\n# a.yml\n a:\n-  b: 1\n+  b: $2\n```\n\n```sh\ntrue\n```\n")
    (tmp_path / "a.yml").write_text(before)
    bash(script_of(page), tmp_path, os.environ, code)
    assert (tmp_path / "a.yml").read_text() == (after or before)
