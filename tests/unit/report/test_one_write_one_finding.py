"""A bad write to a path with several secrets reads as one finding, under that path."""

import io
from dataclasses import replace

import pytest
from rich.console import Console

from bridge.model.configuration.desired import Content, FileFields, Format, Mapping, Tree
from bridge.report.page import page_of, read_query
from bridge.report.page.render import render_page
from bridge.report.status.table import print_status
from bridge.sources.kv.source import KvPath, KvPrefix
from tests.support.quick_service import QuickService

FIELDS = {"password": "p1", "stripe": "s1", "jwt": "j1"}


def three_secrets_of_one_path():
    """``api`` has each field of ``kv/db`` as a secret, and ``mail`` from a path of its own."""
    scene = QuickService()
    (db,) = scene.desired.secrets

    def secret(name, field, path):
        return replace(
            db,
            name=name,
            source=KvPath("", "kv", path),
            content=Content(format=Format.RAW, field=field),
            services=(Mapping("api", (FileFields(name),)),),
        )

    others = secret("mail", "password", "mail"), secret("stripe", "stripe", "db")
    secrets = (db, *others, secret("jwt", "jwt", "db"))
    scene.vault.put("db", FIELDS)
    scene.vault.write("mail", "m1")
    scene.desired = replace(scene.desired, secrets=secrets)
    scene.restart()
    scene.cycles_come_to_rest()
    return scene


def status_of(scene, **options):
    out = io.StringIO()
    console = Console(file=out, width=200)
    print_status(scene.plan.conditions, console, scene.clock(), holds=scene.plan.holds, **options)
    return out.getvalue()


def rows_of(view):
    return {row.secret.name: row for section in view.sections for row in section.rows}


@pytest.fixture(scope="module")
def emptied():
    """A `put` has dropped all three fields, and another that of ``mail``."""
    scene = three_secrets_of_one_path()
    scene.vault.put("db", {"other": "x"})
    scene.vault.put("mail", {"other": "x"})
    scene.seconds_pass(8)
    return scene


def test_status_advises_once_for_each_write_and_names_every_field(emptied):
    text = status_of(emptied)
    assert text.count("To do") == 2
    assert text.count("One write") == 1
    assert all(f"'{field}'" in text for field in FIELDS)


def test_the_page_has_one_finding_for_each_write(emptied):
    view = page_of(emptied.served, read_query(""))
    (banner,) = view.banners
    assert "kv/db" in banner.title
    assert all(field in banner.text for field in FIELDS)
    assert banner.remedy
    assert [name for name, row in rows_of(view).items() if not row.quiet] == ["mail"]


def test_each_row_has_its_path(emptied):
    assert "kv/mail" in status_of(emptied, wide=True).partition("\n\n")[0]
    view = page_of(emptied.served, read_query("q=kv/db"))
    assert set(rows_of(view)) == {"db", "stripe", "jwt"}
    assert "<small>kv/db</small>" in render_page(view)


def test_a_tree_is_shown_by_its_folder():
    scene = QuickService()
    content = Content(format=Format.JSON)
    tree = Tree(folder=KvPrefix("", "kv", "shop"), name="shop_{path}", content=content)
    scene.desired = replace(scene.desired, trees=(tree,))
    scene.restart()
    scene.seconds_pass(3)
    assert "\ntree kv/shop/ " in status_of(scene)
    assert (
        rows_of(page_of(scene.served, read_query("")))[tree.name].secret.shown_name
        == "tree kv/shop/"
    )
