"""Reference parsers read each format back as the original value."""

import base64
import contextlib
import io
import json
import os
import random
import re
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import dotenv
import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, Decode, Format, TrailingNewline
from bridge.model.content.payload import render
from bridge.model.content.template import template_error

DOTENV = Content(format=Format.DOTENV)
CANARY = "canary-4711"

_CHARACTERS = st.characters(exclude_categories=["Cs"])
_NASTY = st.text(st.sampled_from("'\"\\$`#= \t\nax{}!~é😀;&|<>()*?%"), max_size=12)
_TEXT = st.text(_CHARACTERS, max_size=20) | _NASTY
_NAMES = st.from_regex(r"[A-Za-z_][A-Za-z0-9_]{0,8}", fullmatch=True)


# --- dotenv ---------------------------------------------------------------------------------------


@given(_NAMES, _TEXT)
def test_python_dotenv_reads_back_every_accepted_value(name: str, value: str) -> None:
    """Interpolation is on, as in `load_dotenv()`."""
    try:
        written = render({name: value}, DOTENV).reveal().decode()
    except ContentRefused:
        assume(False)
    assert dotenv.dotenv_values(stream=io.StringIO(written)) == {name: value}


def test_shell_reads_back_every_accepted_value(tmp_path: Path) -> None:
    """A POSIX shell sources 2,000 values with awkward characters: ``set -a; . ./file``."""
    pick = random.Random(4711)
    fields: dict[str, str] = {}
    lines = []
    while len(fields) < 2000:
        value = "".join(pick.choices("'\"\\$`#= \t\nax{}!~é😀;&|<>()*?%", k=pick.randint(0, 8)))
        name = f"V{len(fields)}"
        try:
            lines.append(render({name: value}, DOTENV).reveal())
        except ContentRefused:
            continue
        fields[name] = value
    file = tmp_path / "file.env"
    file.write_bytes(b"".join(lines))
    program = "import json, os; print(json.dumps({k: v for k, v in os.environ.items()}))"
    process = subprocess.run(
        ["sh", "-euc", 'set -a; . "$1"; exec "$2" -c "$3"', "sh", file, sys.executable, program],
        capture_output=True,
        check=True,
        env={"PATH": os.environ["PATH"], "PYTHONUTF8": "1"},
    )
    read = json.loads(process.stdout)
    assert {name: read.get(name) for name in fields} == fields


@pytest.mark.parametrize(
    ("value", "line"),
    [
        ("plain-1.2/x@y:z", "A=plain-1.2/x@y:z"),
        ("", "A=''"),
        ("two words", "A='two words'"),
        ("pa$$word", "A='pa$$word'"),
        ("it's", 'A="it\'s"'),
        ('"it\'s"', 'A="\\"it\'s\\""'),
        ("-----BEGIN\nx\n-----END", "A='-----BEGIN\nx\n-----END'"),
        ("back\\slash", "A='back\\slash'"),
    ],
)
def test_dotenv_uses_the_simplest_safe_quoting(value: str, line: str) -> None:
    assert render({"A": value}, DOTENV).reveal().decode() == f"{line}\n"


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"A": f"{CANARY}\0"}, "FormatCannotHold"),
        ({"A": f"{CANARY}\r\n"}, "FormatCannotHold"),
        ({"A": f"${{{CANARY}}}"}, "FormatCannotHold"),
        ({"A": f"{CANARY}'$"}, "FormatCannotHold"),
        ({"A": f"{CANARY}\\\\"}, "FormatCannotHold"),
        ({"A": f"{CANARY}'\\"}, "FormatCannotHold"),
        ({"A-B": CANARY}, "FormatCannotHold"),
        ({"1A": CANARY}, "FormatCannotHold"),
        ({"A": 1.5}, "FieldNotText"),
        ({"A": [CANARY]}, "FieldNotText"),
        ({}, "ContentEmpty"),
    ],
)
def test_dotenv_refuses_fields_that_it_cannot_represent(
    fields: dict[str, Any], reason: str
) -> None:
    with pytest.raises(ContentRefused) as caught:
        render(fields, DOTENV)
    assert caught.value.reason == reason
    assert CANARY not in str(caught.value)


# --- base64 ---------------------------------------------------------------------------------------

_BASE64 = Content(format=Format.RAW, field="cert", decode=Decode.BASE64)
_BASE64URL = Content(format=Format.RAW, field="cert", decode=Decode.BASE64URL)


@given(st.binary(min_size=1))
def test_base64_gives_the_bytes(data: bytes) -> None:
    """The input may have line breaks and a final newline, as ``base64`` writes them."""
    for text in (base64.b64encode(data), base64.encodebytes(data)):
        for written in (text, text.replace(b"=", b"")):
            assert render({"cert": written.decode()}, _BASE64).reveal() == data


@given(st.binary(min_size=1))
def test_base64url_gives_the_bytes(data: bytes) -> None:
    """Web libraries write it with or without padding."""
    text = base64.urlsafe_b64encode(data)
    for written in (text, text.rstrip(b"="), text + b"\n"):
        assert render({"cert": written.decode()}, _BASE64URL).reveal() == data


@pytest.mark.parametrize("content", [_BASE64, _BASE64URL])
@pytest.mark.parametrize(
    "text", ["a", "ab=c", "ä", "YQ=", "YR", "YQ===", "+_8=", "=", f"{CANARY}x!", f"{CANARY}+/"]
)
def test_invalid_base64_is_refused(content: Content, text: str) -> None:
    """``YR`` has trailing bits that no encoder writes, so it was truncated."""
    with pytest.raises(ContentRefused) as caught:
        render({"cert": text}, content)
    assert caught.value.reason == "NotBase64"
    assert CANARY not in str(caught.value)


def test_an_empty_field_is_empty_however_it_is_decoded() -> None:
    with pytest.raises(ContentRefused) as caught:
        render({"cert": "\n"}, _BASE64)
    assert caught.value.reason == "ContentEmpty"


@pytest.mark.parametrize(
    ("text", "content", "remedy"),
    [("_-8", _BASE64, "`decode: base64url`"), ("/+8", _BASE64URL, "`decode: base64`")],
)
def test_wrong_base64_alphabet_suggests_the_right_one(
    text: str, content: Content, remedy: str
) -> None:
    with pytest.raises(ContentRefused, match=remedy) as caught:
        render({"cert": text}, content)
    assert caught.value.reason == "NotBase64"


# --- templates ------------------------------------------------------------------------------------


@cache
def template(text: str, newline: TrailingNewline = TrailingNewline.KEEP) -> Content:
    """Return the content rules for a valid template."""
    assert not template_error(text)
    return Content(format=Format.TEMPLATE, template=text, trailing_newline=newline)


@given(st.text(_CHARACTERS, min_size=1), st.text(_CHARACTERS, min_size=1))
def test_a_dsn_reads_back(username: str, password: str) -> None:
    """`urlencode` keeps any password intact, even with `/`, `@` and `:`."""
    user = "{{ username | urlencode }}:{{ password | urlencode }}"
    dsn = template(f"postgresql://{user}@db:5432/shop")
    text = render({"username": username, "password": password}, dsn).reveal().decode()
    parts = urlsplit(text)
    assert (unquote(parts.username or ""), unquote(parts.password or "")) == (username, password)
    assert (parts.hostname, parts.port, parts.path) == ("db", 5432, "/shop")


@given(st.dictionaries(_NAMES, _TEXT, min_size=1), _TEXT)
def test_json_in_a_template_reads_back(fields: dict[str, str], value: str) -> None:
    text = render({**fields, "value": value}, template('{"a": {{ value | tojson }}}')).reveal()
    assert json.loads(text) == {"a": value}


def test_template_prints_scalars_loops_and_defaults() -> None:
    fields = {"host": "db", "port": 5432, "tls": True, "users": ["a", "b"], "html": "<&>"}
    assert render(fields, template("{{ host }}:{{ port }} {{ tls }} {{ html }}")).reveal() == (
        b"db:5432 true <&>"
    )
    loop = template("{% for user in users %}{{ user }};{% endfor %}\n")
    assert render(fields, loop).reveal() == b"a;b;\n"
    assert render(fields, template("{{ nothing | default('x') }}")).reveal() == b"x"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("{{ user }} {{ other.x }}", "FieldMissing"),
        ("{{ map[password] }}", "FieldMissing"),
        ("{{ none_field }}", "TemplateFailed"),
        ("{{ map }}", "TemplateFailed"),
        ("{{ password.__class__.__mro__ }}", "TemplateFailed"),
        ("{{ password + 1 }}", "TemplateFailed"),
        ("{% if false %}x{% endif %}", "ContentEmpty"),
    ],
)
def test_template_error_does_not_quote_a_value(text: str, reason: str) -> None:
    """I6: jinja2's own message may quote a value, as in ``no attribute '<the password>'``."""
    fields = {"password": CANARY, "map": {"a": CANARY}, "none_field": None}
    with pytest.raises(ContentRefused) as caught:
        render(fields, template(text))
    assert caught.value.reason == reason
    assert CANARY not in str(caught.value)


@pytest.mark.parametrize(
    "name", ["namespace", "range", "dict", "cycler", "joiner", "lipsum", "loop"]
)
def test_jinja_builtin_does_not_shadow_a_field(name: str) -> None:
    """Otherwise ``<class 'range'>`` would be rolled out in place of a missing field."""
    for text in (
        f"{{{{ {name} }}}}",
        f"{{{{ {name} | urlencode }}}}",
        f"{{{{ fields['{name}'] }}}}",
    ):
        with pytest.raises(ContentRefused, match=f"names '{name}'") as caught:
            render({"password": "x"}, template(text))
        assert caught.value.reason == "FieldMissing"
        assert render({name: "x"}, template(text)).reveal() == b"x"
    assert render({"a": "x"}, template(f"{{{{ {name} | default('y') }}}}")).reveal() == b"y"


def test_jinja_functions_can_be_called() -> None:
    text = (
        "{% set sum = namespace(n=0) %}"
        "{% for i in range(3) %}{% set sum.n = sum.n + i %}{% endfor %}"
        "{{ sum.n }}{% set comma = joiner(',') %}{{ comma() }}{{ comma() }}{{ dict(a=1).a }}"
    )
    assert render({"a": "x"}, template(text)).reveal() == b"3,1"


def test_fields_mapping_accesses_any_field_name() -> None:
    fields = {"tls.crt": "c", "db-password": "p", "fields": "f", "items": "i", "self": "s"}
    text = "".join(f"{{{{ fields['{name}'] }}}}" for name in fields)
    assert render(fields, template(text)).reveal() == b"cpfis"
    everything = template(
        "{% for name, value in fields | dictsort %}{{ name }}={{ value }};{% endfor %}"
    )
    assert render(fields, everything).reveal() == (
        b"db-password=p;fields=f;items=i;self=s;tls.crt=c;"
    )
    assert (
        render({"tls": {"crt": "c"}}, template("{{ tls.crt }}{{ fields.tls.crt }}")).reveal()
        == b"cc"
    )


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("{{ tls.crt }}", "tls.crt"),
        ("{{ tls.crt | urlencode }}", "tls.crt"),
        ("{{ key-1 }}", "key-1"),
        ("{{ fields }}", "fields"),
    ],
)
def test_error_shows_how_to_access_a_misread_field(text: str, field: str) -> None:
    with pytest.raises(ContentRefused) as caught:
        render({field: CANARY, "key": CANARY}, template(text))
    assert f'fields["{field}"]' in str(caught.value)
    assert CANARY not in str(caught.value)


@pytest.mark.parametrize(
    "text",
    [
        "{{ db-password }}",
        "{{ db-password | urlencode }}",
        "{{- db-password -}}",
        "{% if db-password %}x{% endif %}",
        "a\n{{ tls-key.pem }}",
        "{{ x ~ db-admin-password }}",
        "{{ db/password }}",
    ],
)
def test_field_name_parsed_as_arithmetic_fails_validation(text: str) -> None:
    """The error comes before any version is read, even if the field exists."""
    (name,) = re.findall(r"[a-z]+[-/][a-z.-]+[a-z]", text)
    line = text.count("\n") + 1
    error = template_error(text)
    assert error.startswith(f"line {line} of the template: `{name}` ")
    assert f'fields["{name}"]' in error


@pytest.mark.parametrize(
    "text",
    [
        "{{ port - offset }}",
        "{{ port-1 }}",
        "{{ 'db-password' }} db-password {# db-password #}",
        "{{ fields['db-password'] }}",
        "{% for x in xs %}{{ loop.length-loop.index }}{% endfor %}",
        "{% set a = 1 %}{% set b = 2 %}{{ a-b }}",
        "{% raw %}{{ db-password }}{% endraw %}",
    ],
)
def test_intended_dashes_pass_validation(text: str) -> None:
    assert not template_error(text)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("{{ env('X') }}", "`env`"),
        ("{{ lookup('file', 'x') }}", "`lookup`"),
        ("{{ self }}", 'fields["self"]'),
        ("{{ user@host }}", 'fields["'),
        ("{{ my field }}", 'fields["'),
        ("{% include 'x' %}", "other files"),
        ("{% from 'x' import y %}", "other files"),
    ],
)
def test_unsupported_template_syntax_gets_a_helpful_error(text: str, words: str) -> None:
    assert words in template_error(text)


@pytest.mark.parametrize(("value", "text"), [(True, b"true"), (5, b"5"), ("a/b", b"a%2Fb")])
def test_urlencode_formats_scalars_as_the_template_prints_them(value: object, text: bytes) -> None:
    assert render({"a": value}, template("{{ a | urlencode }}")).reveal() == text


@pytest.mark.parametrize("value", [None, ["a"], {"a": "b"}])
def test_urlencode_refuses_null_lists_and_maps(value: object) -> None:
    with pytest.raises(ContentRefused, match="tojson"):
        render({"a": value}, template("{{ a | urlencode }}"))


_TOKENS = """{{ }} {% %} {# #} - . / | ( ) [ ] 'a' a b-c fields range self loop if for in set = + ~
1 1.5 endif endfor default urlencode raw endraw"""


@given(
    st.lists(st.sampled_from(_TOKENS.split()), max_size=10),
    st.sampled_from(["", " ", "\n"]),
    st.booleans(),
)
def test_arbitrary_template_raises_no_unexpected_error(
    words: list[str], gap: str, whole: bool
) -> None:
    """The result is a validation error, a refusal or content, even with misleading names."""
    text = gap.join(["{{", *words, "}}"] if whole else words)
    if template_error(text):
        return
    with contextlib.suppress(ContentRefused):
        render({"a": CANARY, "b": 1, "b-c": CANARY}, template(text))


def test_template_cannot_modify_fields() -> None:
    with pytest.raises(ContentRefused):
        render({"users": ["a"]}, template("{{ users.append('b') }}"))


@pytest.mark.parametrize(
    ("asked", "there", "remedy"),
    [
        ("Password", "password", "did you mean 'password'?"),
        ("db_password", "db-password", "did you mean 'db-password'?"),
        ("password ", "password", "did you mean 'password'?"),
    ],
)
def test_missing_field_error_suggests_a_respelt_name(asked: str, there: str, remedy: str) -> None:
    """Other fields are not named: if a user swapped name and value, that would leak the value."""
    fields = {there: "x", f"{asked}1": CANARY}
    for content in (
        Content(format=Format.RAW, field=asked),
        template(f"{{{{ fields['{asked}'] }}}}"),
    ):
        with pytest.raises(ContentRefused) as caught:
            render(fields, content)
        assert caught.value.reason == "FieldMissing"
        assert remedy in str(caught.value)
        assert f"{asked}1" not in str(caught.value)


def test_template_error_shows_how_to_access_a_respelt_field() -> None:
    with pytest.raises(ContentRefused, match=r'fields\["db-password"\]'):
        render({"db-password": "x"}, template("{{ db_password }}"))


# --- trailing newlines ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "newline", "data"),
    [
        ("a\n", "keep", b"a\n"),
        ("a", "keep", b"a"),
        ("a\r\n\n", "strip", b"a"),
        ("a", "strip", b"a"),
        ("a", "add", b"a\n"),
        ("a\n", "add", b"a\n"),
    ],
)
def test_trailing_newline_is_kept_stripped_or_added(text: str, newline: str, data: bytes) -> None:
    for content in (
        Content(format=Format.RAW, field="a", trailing_newline=TrailingNewline(newline)),
        template("{{ a }}", TrailingNewline(newline)),
    ):
        assert render({"a": text}, content).reveal() == data


def test_content_of_only_newlines_is_empty_after_stripping() -> None:
    content = Content(format=Format.RAW, field="a", trailing_newline=TrailingNewline.STRIP)
    with pytest.raises(ContentRefused) as caught:
        render({"a": "\n\n"}, content)
    assert caught.value.reason == "ContentEmpty"


@pytest.mark.parametrize(
    "form", [Content(format=Format.RAW, field="a"), Content(format=Format.JSON), DOTENV]
)
def test_halves_of_surrogate_pairs_are_refused_without_a_value(form: Content) -> None:
    """Python's own error quotes the text and keeps a copy of it."""
    with pytest.raises(ContentRefused) as caught:
        render({"a": f"{CANARY}\ud800"}, form)
    assert caught.value.reason == "FormatCannotHold"
    assert CANARY not in str(caught.value)


def test_different_content_rules_have_different_shapes() -> None:
    """A verdict on one shape must not apply to another."""
    shapes = [
        Content(format=Format.RAW, field="a"),
        Content(format=Format.RAW, field="b"),
        Content(format=Format.RAW, field="a", decode=Decode.BASE64),
        Content(format=Format.RAW, field="a", decode=Decode.BASE64URL),
        Content(format=Format.RAW, field="a", trailing_newline=TrailingNewline.ADD),
        Content(format=Format.JSON),
        DOTENV,
        template("a"),
        template("b"),
    ]
    assert len({content.shape for content in shapes}) == len(shapes)


@pytest.mark.parametrize(
    ("content", "shape"),
    [
        (Content(format=Format.RAW, field="a"), "raw:a"),
        (Content(format=Format.RAW, field="a", decode=Decode.BASE64), "raw:a:decode=base64"),
        (Content(format=Format.JSON, trailing_newline=TrailingNewline.ADD), "json:add"),
        (template("a"), "template:ca978112ca1bbdca"),
    ],
)
def test_shape_format_is_stable(content: Content, shape: str) -> None:
    """The shape is stored in a label, so a new spelling would show every secret as changed."""
    assert content.shape == shape
