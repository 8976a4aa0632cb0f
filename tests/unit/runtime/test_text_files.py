"""Users' text files are read as editors and shells save them."""

import io
from pathlib import Path

import certifi
import pytest

from bridge.runtime.text_files import NotText, decode, read_json_lines, read_text
from bridge.servers.tls import UnusablePem, client_context

ENCODINGS = ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"]


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_yaml_and_json_read_alike_in_every_encoding_and_line_ending(encoding):
    lines = ["a: é\u2028🔑\n", "\n"] * 6000 + ["last"]  # longer than one buffer
    for mark in ("", "\ufeff"):
        for ending in ("\n", "\r\n", "\r"):
            content = (mark + "".join(lines).replace("\n", ending)).encode(encoding)
            assert decode(content) == "".join(lines)
            assert list(read_json_lines(io.BytesIO(content))) == lines


@pytest.mark.parametrize("marks", [0, 1, 2])
def test_other_text_is_utf_8_with_any_line_ending(marks):
    assert read_text(io.BytesIO(("\ufeff" * marks + "é\r\nb\rc\n").encode())) == "é\nb\nc\n"


@pytest.mark.parametrize("read", [decode, lambda content: read_text(io.BytesIO(content))])
def test_another_encoding_is_refused_with_its_line_and_without_its_bytes(read):
    with pytest.raises(NotText, match=r"line 3 .* save the file as UTF-8") as refused:
        read("a\nb\ncanary é\n".encode("cp1252"))
    assert "canary" not in repr(refused.value)
    assert refused.value.__context__ is None


def test_an_endless_file_is_refused():
    with pytest.raises(NotText, match="limit of 16 MiB"):
        read_text("/dev/zero")
    with Path("/dev/zero").open("rb") as stream, pytest.raises(NotText, match="a line is longer"):
        list(read_json_lines(stream))


def test_a_stream_that_was_read_to_its_end_has_no_more_lines():
    stdin = io.BytesIO(b"{}\n")
    assert [list(read_json_lines(stdin)), list(read_json_lines(stdin))] == [["{}\n"], []]


def test_a_ca_loads_with_a_byte_order_mark_but_not_in_utf_16(tmp_path):
    bundle = Path(certifi.where()).read_text()
    first, second, *_ = (part[part.index("-----") :] for part in bundle.strip().split("\n\n"))
    file = tmp_path / "ca.pem"
    file.write_text(f"{first}\n{second}", encoding="utf-8-sig", newline="\r\n")
    assert len(client_context(str(file)).get_ca_certs()) == 2
    file.write_text(first, encoding="utf-16")
    with pytest.raises(UnusablePem, match=r"ca\.pem .* UTF-8"):
        client_context(str(file))
