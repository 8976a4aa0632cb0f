"""Files that work pass, in any order and spelling. Those that cannot work get their sign."""

import base64
import itertools
import json
import shutil
import ssl
import subprocess
import textwrap
import time
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric import mldsa
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from bridge.model.content.certificates import certificate_flaws, public_keys_in
from bridge.model.content.flaws import DamageSign, describe_flaws
from bridge.model.content.payload import MAX_BYTES, Concealed, dotenv
from bridge.model.content.public_keys import (
    NO_KEYS,
    broken_halves,
    no_longer_loadable,
    read_keys,
    write_keys,
)
from tests.support.pem import EXPIRED, ISSUER, NEW, OLD, ROOT, THIRD, make_pair

EXPIRED_CA = make_pair("former root", ca=True, days=-1)
SELF_SIGNED, NEXT_SELF_SIGNED = (make_pair(name, ca=True) for name in ("one", "two"))
CERT, KEY, CHAIN = NEW.cert, NEW.key, ISSUER.cert + ROOT.cert
LINES = CERT.splitlines(keepends=True)


def as_files(texts):
    return {str(number): Concealed(text.encode()) for number, text in enumerate(texts)}


def breaks_pair(former, texts):
    """Return whether files that replace the former ones break a pair, going by their labels."""
    before, after = (read_keys(write_keys(public_keys_in(as_files(t)))) for t in (former, texts))
    return any(broken_halves(before, dict.fromkeys(as_files(texts), NO_KEYS) | after))


def signs(*texts):
    flaws = certificate_flaws(as_files(texts), time.time())
    message = describe_flaws(flaws)
    assert not any(line[:12] in message for text in texts for line in text.split() if line[50:])
    return {flaw.sign for flaw in flaws}


def with_unknown_algorithm(pem):
    begin, *body, end = pem.splitlines()
    elliptic_curve = bytes.fromhex("2a8648ce3d0201")
    der = base64.b64decode("".join(body)).replace(elliptic_curve, elliptic_curve[:-1] + b"\x63")
    return f"{begin}\n{base64.encodebytes(der).decode()}{end}\n"


def test_only_the_first_certificate_of_a_file_makes_a_pair():
    for parts in itertools.permutations((CERT, KEY, ISSUER.cert, EXPIRED_CA.cert)):
        assert signs("".join(parts)) == signs(*parts) == set()
        leads = next(part for part in parts if part != KEY) == CERT
        assert breaks_pair([OLD.cert + OLD.key], ["".join(parts)]) != leads


def test_only_the_first_key_of_a_file_makes_a_pair():
    former = OLD.cert, OLD.key
    assert breaks_pair(former, (CERT, OLD.key + KEY))
    assert breaks_pair(former, (CERT, OLD.encrypted_key + KEY))
    assert not breaks_pair(former, (CERT, KEY + OLD.key))


def test_a_byte_order_mark_is_found_and_loses_nothing():
    """A service on OpenSSL may run on such files, so its next version must pass as before."""
    marked = "\ufeff" + CERT + CHAIN, "\ufeff" + KEY
    assert signs(marked[0]) == signs(marked[1]) == {DamageSign.BYTE_ORDER_MARK}
    assert public_keys_in(as_files(marked)) == public_keys_in(as_files((CERT + CHAIN, KEY)))


@pytest.mark.parametrize("line", ["Owner: Ops <ops@example.net>", 'Name "www"'])
def test_a_line_that_opens_no_value_leaves_a_chain_loadable(line, tmp_path):
    text = f"{line}\n{CERT}{line}\n{CHAIN}"
    assert certificates_that_openssl_reads(text, tmp_path) == 3
    before, after = (public_keys_in(as_files([each])) for each in (OLD.cert, text))
    assert not list(no_longer_loadable(before, after))


def rsa_key_with_three_primes():
    command = "openssl genpkey -quiet -algorithm RSA -pkeyopt rsa_keygen_primes:3"
    pem = subprocess.check_output(command.split(), text=True)
    public = subprocess.check_output(["openssl", "pkey", "-pubout"], input=pem.encode())
    return pem, load_pem_public_key(public)


def ml_dsa_key_with_seed_and_expansion():
    key = mldsa.MLDSA44PrivateKey.generate()
    der = bytes.fromhex("30820a3e020100300b060960864801650304031104820a2a30820a260420")
    der += key.private_bytes_raw() + bytes.fromhex("04820a00") + bytes(2560)
    body = base64.encodebytes(der).decode()
    return f"{KEY.splitlines()[0]}\n{body}{KEY.splitlines()[-1]}\n", key.public_key()


@pytest.mark.parametrize("make", [rsa_key_with_three_primes, ml_dsa_key_with_seed_and_expansion])
def test_a_key_in_a_form_that_only_openssl_loads_makes_a_pair(make):
    pem, public_key = make()
    certificate = make_pair("www", ISSUER, key=SimpleNamespace(public_key=lambda: public_key)).cert
    assert not breaks_pair((OLD.cert, OLD.key), (certificate, pem))
    assert breaks_pair((OLD.cert, OLD.key), (CERT, pem))


def test_text_before_a_chain_does_not_excuse_a_leaf_that_is_last():
    former = OLD.cert, OLD.key
    assert breaks_pair(former, (f"www\n{ISSUER.cert}{CERT}", KEY))
    assert breaks_pair(former, (f"issuer\n{ISSUER.cert}leaf\n{CERT}", KEY))
    assert not breaks_pair(former, (f"www\n{CERT}{ISSUER.cert}", KEY))


def test_the_order_of_openvpn_s_sections_means_nothing():
    profile = "client\n<ca>\n{}</ca>\n<cert>\n{}</cert>\n<key>\n{}</key>\n".format
    former = [profile(ROOT.cert, OLD.cert, OLD.key)]
    assert breaks_pair(former, [profile(ROOT.cert, CERT, OLD.key)])
    assert not breaks_pair(former, [profile(ROOT.cert, CERT, KEY)])


SOUND = {
    "several pairs": (CERT + KEY, OLD.cert, OLD.key),
    "a CA beside a client's key": (ROOT.cert, KEY),
    "a peer's certificate": (CERT, KEY, OLD.cert),
    "a peer's expired certificate": (CERT, KEY, EXPIRED.cert),
    "a signing key": (CERT, KEY, OLD.key),
    "a certificate alone": (CERT + CHAIN,),
    "a key alone": (KEY,),
    "an expired CA alone": (EXPIRED_CA.cert,),
    "a bundle with an expired leaf": (CHAIN + EXPIRED.cert,),
    "renewed with its key": (
        EXPIRED.cert + make_pair("a", ISSUER, key=EXPIRED.private_key).cert + EXPIRED.key,
    ),
    "an encrypted key": (CERT, OLD.encrypted_key),
    "an encrypted key beside another": (CERT, NEW.encrypted_key, OLD.key),
    "a key with headers": (CERT, OLD.key.replace("\n", "\nProc-Type: 4,ENCRYPTED\n\n", 1)),
    "a key of an unknown algorithm": (CERT, with_unknown_algorithm(OLD.key)),
    "a certificate of an unknown algorithm": (with_unknown_algorithm(OLD.cert), KEY),
    "a block that is commented out": (textwrap.indent(OLD.cert[:-90], "# ") + "\n" + CERT, KEY),
    "a mention": ("Paste all from -----BEGIN CERTIFICATE----- to -----END CERTIFICATE-----.",),
    "a lone mention": ('{"prefix": "-----BEGIN PRIVATE KEY-----"}',),
    "a placeholder": ("key: |\n  -----BEGIN PRIVATE KEY-----\n  ...\n  -----END PRIVATE KEY-----",),
    "PGP": ("-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmQ\n=ab\n-----END PGP PUBLIC KEY BLOCK-----",),
    "for Kafka": ("pem=" + (CERT + CHAIN + KEY).replace("\n", " \\\n  "),),
    "lines as a list": (json.dumps(CERT.splitlines()), KEY),
}


@pytest.mark.parametrize("texts", SOUND.values(), ids=SOUND)
def test_what_works_or_cannot_be_judged_passes(texts):
    assert signs(*texts) == set()


SPELLINGS = {
    "CRLF": lambda pem: pem.replace("\n", "\r\n"),
    "no final newline": str.strip,
    "trailing spaces": lambda pem: pem.replace("\n", " \n"),
    "from a keystore": lambda pem: f"Bag Attributes\n    friendlyName: a\n{pem}",
    "JSON": lambda pem: json.dumps({"pem": pem}),
    "JSON with CRLF": lambda pem: json.dumps({"pem": pem.replace("\n", "\r\n")}),
    "JSON in JSON": lambda pem: json.dumps({"file": json.dumps({"pem": pem})}),
    "JSON with more escapes": lambda pem: (
        json.dumps([pem]).replace("/", "\\/").replace("+", "\\u002B").replace("=", "\\u003d")
    ),
    "YAML block": lambda pem: "tls:\n  pem: |\n" + textwrap.indent(pem, "    "),
    "YAML quoted": lambda pem: yaml.dump({"pem": pem}, default_style="'"),
    "YAML escaped": lambda pem: yaml.dump({"pem": pem}, default_style='"', width=10_000),
    "dotenv": lambda pem: dotenv({"PEM": pem.strip()}),
    "TOML": lambda pem: f'pem = """\n{pem.strip()}"""\n',
    "XML": lambda pem: f"<pem>\n{pem.strip()}</pem>",
    "properties": lambda pem: "pem=" + pem.strip().replace("\n", "\\n\\\n  "),
}


@pytest.mark.parametrize("spell", SPELLINGS.values(), ids=SPELLINGS)
def test_each_spelling_is_read_and_judged(spell):
    assert signs(spell(CERT + CHAIN), spell(KEY)) == set()
    former = spell(OLD.cert + CHAIN), spell(OLD.key)
    assert not breaks_pair(former, (spell(CERT + CHAIN), spell(KEY)))
    assert breaks_pair(former, (spell(CERT + CHAIN), spell(OLD.key)))
    assert signs(spell(EXPIRED.cert + EXPIRED.key)) == {DamageSign.EXPIRED}
    assert signs(spell("".join(LINES[:3] + LINES[4:]))) == {DamageSign.UNREADABLE}
    assert DamageSign.JOINED in signs(spell(CERT.strip() + CHAIN))


@pytest.mark.parametrize("style", ["'", '"'])
def test_yaml_may_fold_a_line_anywhere(style):
    for width in range(5, 90):
        for key, expected in ((KEY, False), (OLD.key, True)):
            text = yaml.dump({"a": CERT + CHAIN, "b": key}, default_style=style, width=width)
            assert signs(text) == set(), width
            assert breaks_pair([OLD.cert + OLD.key], [text]) == expected, width


@pytest.mark.parametrize("preamble", ["subject=CN = peer\n", "Bag Attributes\n    name: a\n"])
def test_openssl_s_own_text_before_a_block_excuses_no_damage(preamble):
    assert signs(preamble + CERT) == set()
    assert signs(preamble + textwrap.indent(CERT, "  ")) == {DamageSign.REFORMATTED}
    assert signs(preamble + CERT.replace("\n", " ")) == {DamageSign.REFORMATTED}
    assert signs(preamble + "".join([*LINES[:3], "\n", *LINES[3:]])) == {DamageSign.UNREADABLE}


def test_a_variable_called_subject_is_no_text_of_openssl():
    assert signs(dotenv({"subject": "peer", "PEM": CERT.strip()})) == set()


SSH_KEY = NEW.ssh_key
SSH_KEYS = {
    "as written": (SSH_KEY, True),
    "a further newline": (SSH_KEY + "\n", True),
    "an empty line inside": (SSH_KEY.replace("\n-----END", "\n\n-----END"), True),
    "no last newline": (SSH_KEY.strip(), False),
    "CRLF": (SSH_KEY.replace("\n", "\r\n"), False),
    "a space at the end": (SSH_KEY.strip() + " \n", False),
    "an empty first line": ("\n" + SSH_KEY, False),
    "BOM": ("\ufeff" + SSH_KEY, False),
}


@pytest.mark.parametrize(("text", "works"), SSH_KEYS.values(), ids=SSH_KEYS)
def test_an_openssh_key_is_judged_as_ssh_does(text, works, tmp_path):
    assert signs(text) == (set() if works else {DamageSign.REFUSED_BY_SSH})
    assert signs(json.dumps({"key": text.strip()})) == set()
    if shutil.which("ssh-keygen"):
        file = tmp_path / "key"
        file.touch(0o600)
        file.write_bytes(text.encode())
        read = subprocess.run(["ssh-keygen", "-y", "-f", file], capture_output=True, check=False)
        assert (read.returncode == 0) == works


@pytest.mark.skipif(not shutil.which("ssh-keygen"), reason="needs OpenSSH")
@pytest.mark.parametrize("cipher", [None, "aes256-ctr", "aes256-gcm@openssh.com"])
def test_a_key_from_ssh_keygen_is_whole_until_lines_are_missing(cipher, tmp_path):
    options = ["-N", "passphrase", "-Z", cipher, "-a", "1"] if cipher else ["-N", ""]
    subprocess.run(["ssh-keygen", "-qt", "ed25519", "-f", tmp_path / "key", *options], check=True)
    lines = (tmp_path / "key").read_text().splitlines(keepends=True)
    assert signs("".join(lines)) == set()
    for start in range(1, len(lines) - 2):
        assert signs("".join(lines[:start] + lines[start + 2 :])) == {DamageSign.UNREADABLE}


BROKEN = {
    "no end": (CERT[:300], DamageSign.UNREADABLE),
    "no beginning": (CERT[100:], DamageSign.UNREADABLE),
    "a chain without its end": (CERT + CHAIN[:-40], DamageSign.UNREADABLE),
    "a dash is missing": (CERT[1:], DamageSign.UNREADABLE),
    "long dashes": (CERT.replace("-----", "\u2014\u2013"), DamageSign.UNREADABLE),
    "another end": (CERT.replace("END CERTIFICATE", "END PRIVATE KEY"), DamageSign.UNREADABLE),
    "no base64": (CERT[:99] + "!" + CERT[100:], DamageSign.UNREADABLE),
    "empty": (LINES[0] + LINES[-1], DamageSign.UNREADABLE),
    "no ASN.1": (LINES[0] + "QUJD" * 16 + "\n" + LINES[-1], DamageSign.UNREADABLE),
    "joined": (CERT.strip() + CHAIN, DamageSign.JOINED),
    "joined by a space": (f"{CERT.strip()} {CHAIN}", DamageSign.JOINED),
    "joined by an escape": (f"{CERT.strip()}\\n{CHAIN}", DamageSign.JOINED),
    "joined by a comma": (f"{CERT.strip()},{CHAIN}", DamageSign.SHARED_LINE),
    "an indented beginning": (f"{CERT}  {CHAIN}", DamageSign.SHARED_LINE),
    "a character a line": (CERT + "\n".join(CHAIN), DamageSign.SPELLED_OUT),
    "characters as a list": (json.dumps(list(CHAIN)), DamageSign.SPELLED_OUT),
    "escaped": (CERT.replace("\n", "\\n"), DamageSign.REFORMATTED),
    "on one line": (CERT.replace("\n", " "), DamageSign.REFORMATTED),
    "indented": (textwrap.indent(CERT, "  "), DamageSign.REFORMATTED),
    "empty lines": (CERT.replace("\n", "\n\n"), DamageSign.UNREADABLE),
}


def certificates_that_openssl_reads(text, folder):
    (file := folder / "bundle.pem").write_bytes(text.encode())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    with suppress(ssl.SSLError):
        context.load_verify_locations(file)
    return context.cert_store_stats()["x509"]


@pytest.mark.parametrize(("text", "sign"), BROKEN.values(), ids=BROKEN)
def test_a_block_that_openssl_does_not_read_is_found(text, sign, tmp_path):
    assert sign in signs(text)
    assert certificates_that_openssl_reads(text, tmp_path) < (3 if text[len(CERT) * 2 :] else 1)


@pytest.mark.parametrize("name", list(SPELLINGS)[:4])
def test_openssl_reads_the_pem_files_that_pass(name, tmp_path):
    assert certificates_that_openssl_reads(SPELLINGS[name](CERT + CHAIN), tmp_path) == 3


def test_one_bad_pair_among_several_is_found():
    former = CERT, KEY, OLD.cert, OLD.key
    assert breaks_pair(former, (CERT, KEY, THIRD.cert, OLD.key))
    assert breaks_pair([json.dumps(former)], [json.dumps((CERT, KEY, THIRD.cert, OLD.key))])
    assert not breaks_pair([json.dumps(former)], [json.dumps((ROOT.cert, *former[::-1]))])
    assert signs(CERT, KEY, EXPIRED.cert, EXPIRED.key) == {DamageSign.EXPIRED}


def test_an_expired_certificate_is_found_without_its_key():
    assert signs(EXPIRED.cert + CHAIN) == {DamageSign.EXPIRED}


def test_the_former_version_shows_which_certificate_needs_a_key():
    former = SELF_SIGNED.cert, SELF_SIGNED.key
    assert breaks_pair(former, (NEXT_SELF_SIGNED.cert, SELF_SIGNED.key))
    assert breaks_pair(former, (SELF_SIGNED.cert, NEXT_SELF_SIGNED.key))
    assert not breaks_pair(former, (NEXT_SELF_SIGNED.cert, NEXT_SELF_SIGNED.key))
    assert not breaks_pair(former, (SELF_SIGNED.cert + ROOT.cert, SELF_SIGNED.key + KEY))
    assert not breaks_pair((ISSUER.cert, OLD.key), (ROOT.cert, KEY))
    with_copy = *former, SELF_SIGNED.cert
    assert not breaks_pair(with_copy, (CERT, KEY, ROOT.cert))
    # Nothing says which of the two certificates the server reads.
    assert breaks_pair(with_copy, (CERT, KEY, SELF_SIGNED.cert))
    assert breaks_pair(with_copy, (CERT, SELF_SIGNED.key, SELF_SIGNED.cert))
    assert breaks_pair((OLD.cert, OLD.key, OLD.cert + CHAIN), (CERT, KEY, OLD.cert + CHAIN))


@pytest.mark.parametrize("text", ["null", "", "[]", '{"": {}}'])
def test_a_damaged_label_says_nothing_of_keys(text):
    assert read_keys(text) is None


def test_the_systems_bundle_passes():
    bundle = Path("/etc/ssl/certs/ca-certificates.crt")
    if not bundle.exists():
        pytest.skip("no CA bundle")
    text = bundle.read_text()
    assert signs(text) == signs(text, KEY) == signs(text, CERT, KEY) == set()
    assert breaks_pair((text, OLD.cert, OLD.key), (text, CERT, OLD.key))


@pytest.mark.parametrize(
    "unit", [CERT + KEY, "x", "-", "\\", "B\n", "#\n", " ", "END CERTIFICATE "]
)
def test_the_largest_value_passes(unit):
    text = unit * ((MAX_BYTES - len(CERT) - 1) // len(unit)) + "\n" + CERT
    assert certificate_flaws(as_files([text]), time.time()) == []
