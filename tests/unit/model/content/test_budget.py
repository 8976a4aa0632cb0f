"""A template has a budget of work and size, which ordinary templates never reach."""

import jinja2
import pytest

from bridge.errors import ContentRefused
from bridge.model.content import sandbox
from bridge.model.content.template import render_template, template_error
from bridge.model.reasons import Reason

FIELDS = {"v": "c4n4ry", "n": "100000", "huge": 10**9, "long": "ab\t\n" * 25_000}
_LOOP = "{%% set s = namespace(x=v, k=3) %%}{%% for i in range(9999) %%}%s{%% endfor %%}"

COSTLY = [
    "{% for i in range(n|int) %}{% for j in range(n|int) %}{% endfor %}{% endfor %}",
    "{% for i in long %}{% for j in long if false %}{% endfor %}{% endfor %}",
    "{% for i in v recursive %}{{ loop(v) if loop.depth < 30 else '' }}{% endfor %}",
    "{% macro m(k) %}{{ m(k - 1) ~ m(k - 1) if k else '' }}{% endmacro %}{{ m(40) }}",
    "{% autoescape 'x'|center(999999999) %}{% endautoescape %}",
    *(
        _LOOP % body
        for body in (
            *("{{ long }}", "{% set s.x = s.x ~ s.x %}", "{% set s.x = s.x + s.x %}"),
            *("{% set s.x = [s.x, s.x] %}", "{% set s.x = {1: s.x, 2: s.x} %}"),
            *("{% set s.k = s.k * s.k %}", "{% set s.x = namespace(a=s.x, b=s.x) %}"),
            *("{% set s.x = long[1:] %}", "{% if v in long %}{% endif %}"),
        )
    ),
    *(
        f"{{{{ {expression} }}}}"
        for expression in (
            *("v * huge", "huge * [v]", "9**(9**9)", "'%999999999d' % 1", "'%*d'|format(huge, 1)"),
            *("('%(long)s' * 9999) % fields", "'%999999999d' is odd", "'{:{}}'.format(v, huge)"),
            *("('{long}' * 9999).format_map(fields)", "v|center(huge)", "v.zfill(huge)"),
            *("[v]|map('center', huge)|first", "long|indent(width=long)", "long|join(long)"),
            *("long.join(long|reverse)", "long|replace('', long)", "long.replace('a', long)"),
            *("long.expandtabs(99999)", "long.translate({97: long})", "huge.to_bytes(huge)"),
            *("v|batch(huge, 0)|list", "v|slice(huge)|list", "1|round(huge, 'ceil')"),
            *("[[v] * 9999]|tojson(99999)", "long|wordwrap(1, wrapstring=long)", "long|urlize"),
            *("long.encode('punycode')", "long.strip(long)", "([[1]] * 30000)|sum(start=[])"),
        )
    ),
]


@pytest.mark.parametrize("text", COSTLY)
def test_a_costly_template_loads_and_is_refused(text, monkeypatch):
    monkeypatch.setattr(sandbox, "MAX_STEPS", 50_000)  # test_limits.py has the real budget
    assert template_error(text) == ""
    with pytest.raises(ContentRefused, match="exceeds a limit") as refused:
        render_template(text, FIELDS)
    assert refused.value.reason == Reason.TEMPLATE_FAILED
    assert "c4n4ry" not in str(refused.value)


@pytest.mark.parametrize(
    "text",
    [
        "{{ " + "(" * 200 + "v" + ")" * 200 + " }}",
        "{{ v" + "|trim" * 2000 + " }}",
        "{% for i in v %}" * 30 + "{% endfor %}" * 30,
        "{{ " + "9" * 5000 + " }}",
        "{{ v }}" * 7000,
        "x" * 512_001,
    ],
    ids=["brackets", "filters", "blocks", "digits", "tokens", "length"],
)
def test_oversized_template_fails_validation(text):
    assert "exceeds a limit" in template_error(text)


@pytest.mark.parametrize(
    "text",
    [
        (
            "{% for k, v in m|dictsort if k in m %}{{ k|upper }}={{ m[k]|trim }}{{ m.get(k) }}"
            "{{ loop.index }}/{{ m|length }}{{ ',' if not loop.last }}\n{% endfor %}"
        ),
        "{{ pem|trim|indent(2, first=true)|replace('\\n', '\\\\n') }}",
        "{{ pem|replace('\\n', '')|wordwrap(64) }}{{ pem.strip('\\n').split('\\n')|join(' ') }}",
        "{{ m|tojson(indent=2) }}{{ ','.join(m.values()|map('upper')|select|unique) }}",
        "{{ '%s:%05d' % (a, 7) }}{{ '%(a)s'|format(a=a) }}{{ '{}:{b:>9}'.format(a, b=2**10) }}",
        "{{ '-' * 70 }}{{ 7 % 4 * 1.5|round(1) }}{{ [1, 2]|sum }}{{ a[1:].encode().hex() }}",
        "{% macro q(x) %}{{ x }}{{ caller() }}{% endmacro %}{% call q(a) %}!{% endcall %}",
        "{% autoescape true %}<b>{{ '<' ~ a }}{% endautoescape %}",
        "{% filter upper %}a{% endfilter %}",
        "{% set x, y = 1, 2 %}{{ 1 if x < y < 3 and z is not defined }}{{ a|batch(2)|first|join }}",
    ],
)
def test_ordinary_template_renders_as_in_plain_jinja2(text):
    fields = {"a": "abc", "pem": ("A" * 64 + "\n") * 3500}
    fields["m"] = {f"key_{number}": f"{number:040}" for number in range(2000)}
    assert render_template(text, fields) == jinja2.Template(text).render(fields)


def test_base64():
    assert render_template("{{ (u ~ ':é?>') | b64encode }}", {"u": "a"}) == "YTrDqT8+"
    for text, decoded in [("YTrD\nqT8+\n", "a:é?>"), ("YTrDqT8-", "a:é?>"), ("", "")]:
        assert render_template("{{ v | b64decode }}", {"v": text}) == decoded
    for fields, message in [({"v": "a!"}, "not base64"), ({"v": "/w=="}, "UTF-8"), ({}, "no such")]:
        with pytest.raises(ContentRefused, match=message):
            render_template("{{ v | b64decode }}", fields)


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (
            '{{ with secret "secret/data/shop/db" }}{{ .Data.data.pw }}{{ end }}',
            ["`kv: {mount: secret, path: shop/db}`", "`{{ pw }}`"],
        ),
        (
            '{{- with $s := secret "database/creds/shop" -}}{{ $s.Data.username }}{{- end }}',
            ["`database: {mount: database, role: shop}`", "`{{ username }}`"],
        ),
        ('{{ index .Data.data "tls.crt" }}', ['`{{ fields["tls.crt"] }}`']),
    ],
)
def test_vault_agent_template_gets_conversion_advice(text, advice):
    for part in ("Vault Agent", *advice):
        assert part in template_error(text)
