"""A template of ``pki`` either gives whole certificates, or is found without issuing one."""

import pytest
from cryptography import x509

from bridge.model.configuration.desired import Content, Format
from bridge.model.content.ca_chain import CaChain
from bridge.model.content.template import render_template
from bridge.sources.pki.issuing import fault_with_sample_certificate
from tests.support.pem import ISSUER, ROOT

TEXT = (ISSUER.cert + ROOT.cert).strip()


def fault(template, chain_length=2):
    content = Content(format=Format.TEMPLATE, template=template)
    return fault_with_sample_certificate(content, chain_length)


@pytest.mark.parametrize(
    "template",
    [
        "{{ ca_chain }}",
        "{{ ca_chain | join }}",
        "{% for ca in ca_chain %}{{ ca }}{% endfor %}",
        "{{ ca_chain | tojson }} {{ fields | tojson(indent=1) }} {{ ca_chain | b64encode }}",
        "a: |\n  {{ ca_chain | indent(2) }}\nb: {{ ca_chain[28:90] }}",
        "{{ ca_chain | replace('\\n', '\\\\n') }}",
        "{{ ca_chain | replace('\\n', '') }}",
    ],
)
def test_a_template_that_worked_on_the_text_keeps_its_bytes(template):
    as_text = render_template(template, {"ca_chain": TEXT})
    assert render_template(template, {"ca_chain": CaChain(TEXT)}) == as_text
    assert fault(template) is None


@pytest.mark.parametrize(
    ("template", "pairs"),
    [
        ("{% for ca in ca_chain %}{{ ca }}\n{% endfor %}", (ISSUER, ROOT)),
        ("{{ ca_chain | join('\\n') }}", (ISSUER, ROOT)),
        ("{{ '\\n'.join(fields.ca_chain) }}", (ISSUER, ROOT)),
        ("{{ ca_chain | reverse | join('\\n') }}", (ROOT, ISSUER)),
        ("{{ ca_chain[0] }}\n{{ ca_chain[-1] }}", (ISSUER, ROOT)),
        ("{{ ca_chain | last }}\n{{ ca_chain | first }}", (ROOT, ISSUER)),
        ("{{ ca_chain[:-1] | join('\\n') }}\n", (ISSUER,)),
    ],
)
def test_a_template_for_vaults_list_works(template, pairs):
    text = render_template(template, {"ca_chain": CaChain(TEXT)})
    assert x509.load_pem_x509_certificates(text.encode()) == [pair.certificate for pair in pairs]
    assert fault(template) is None


@pytest.mark.parametrize(
    "template",
    [
        "{{ certificate }}{{ issuing_ca }}",
        "{{ certificate }} {{ private_key }}",
        "{{ certificate }}\\n{{ ca_chain }}",
        "{{ ca_chain | join(',') }}",
        "{{ ca_chain | map('trim') | join }}",
        "{{ certificate }}\n{% for ca in ca_chain %}\n  {{ ca }}\n{% endfor %}",
        "{{ ca_chain | trim | join('\\n') }}",
        "{% for line in certificate %}{{ line }}\n{% endfor %}",
        "{{ certificate[:200] }}",
    ],
)
def test_a_broken_template_is_found(template):
    assert fault(template)


@pytest.mark.parametrize(
    ("template", "working_lengths"),
    [
        ("{{ ca_chain[1:] }}", [2, 3]),
        ("{{ ca_chain | replace(issuing_ca, '') }}", [2, 3]),
        ("{{ ca_chain[2] }}", [3]),
        ("{{ ca_chain | join(',') }}", [1]),
    ],
)
def test_a_template_need_only_work_with_the_chain_of_its_role(template, working_lengths):
    assert [length for length in (1, 2, 3) if not fault(template, length)] == working_lengths
