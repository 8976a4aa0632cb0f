"""Users' text files are read as editors and shells save them."""

import io
import ssl
from pathlib import Path

import certifi
import pytest

from bridge.runtime.text_files import NotText, path_loadable_by_openssl, read_lines, read_text

ENCODINGS = ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"]


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_every_encoding_and_line_ending_gives_the_same_text(encoding):
    lines = ["a: é\u2028🔑\n", "\n"] * 6000 + ["last"]  # longer than one chunk
    for mark in ("", "\ufeff"):
        for ending in ("\n", "\r\n", "\r"):
            content = (mark + "".join(lines).replace("\n", ending)).encode(encoding)
            assert read_text(io.BytesIO(content)) == "".join(lines)
            assert list(read_lines(io.BytesIO(content))) == lines


def test_another_encoding_is_refused_with_its_line_and_without_its_bytes():
    with pytest.raises(NotText, match=r"line 3 .* save it as UTF-8") as refused:
        read_text(io.BytesIO("a\nb\ncanary é\n".encode("cp1252")))
    assert "canary" not in repr(refused.value)
    assert refused.value.__context__ is None


def test_an_endless_file_is_refused():
    with pytest.raises(NotText, match="limit of 16 MiB"):
        read_text("/dev/zero")
    with pytest.raises(NotText, match="a line is longer"):
        list(read_lines("/dev/zero", limit=100_000))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_openssl_loads_a_ca_in_any_encoding_and_sees_it_change(tmp_path, encoding):
    certificates = Path(certifi.where()).read_text().strip().split("\n\n")
    file = tmp_path / "ca.pem"
    for count in (1, 2):
        file.write_text("\n".join(certificates[:count]), encoding=encoding, newline="\r\n")
        context = ssl.create_default_context(cafile=path_loadable_by_openssl(str(file)))
        assert len(context.get_ca_certs()) == count
