"""No document, message, alert or generated file has a broken link."""

from pathlib import Path

from tests.house.prose import complaints, links, named_pages


def test_no_link_is_broken() -> None:
    assert not list(complaints())


def test_missing_files_and_headings_are_found(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("# One head\n[a](#one-head) [b](#two)\n[c](page.md#one-head) [d](gone.md)\n")
    assert [line for line, _ in links(page)] == [2, 3]


def test_pages_and_headings_that_messages_name_are_checked(tmp_path: Path) -> None:
    source = tmp_path / "advice.py"
    source.write_text(
        '"see docs/how-to/runbook.md#alerts.", "how-to/runbook.md", "> report.md"\n'
        '"see docs/how-to/gone.md."\n'
        "runbook_url: docs/how-to/runbook.md#gone\n"
        'page="how-to/gone.md"\n'
        'page="how-to/runbook.md#gone"\n'
    )
    assert [line for line, _ in named_pages(source)] == [2, 3, 4, 5]
