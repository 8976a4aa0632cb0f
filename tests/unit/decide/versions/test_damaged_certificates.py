"""A certificate that cannot work is held, but only where the one in use passed that same test."""

import json
import textwrap
from dataclasses import replace

import pytest

from bridge.model.configuration.desired import Format
from bridge.model.reasons import Reason, State
from tests.model.harness.operated import Operated, entry
from tests.support.pem import EXPIRED, ISSUER, NEW, OLD, THIRD
from tests.support.status_documents import build_status_documents

HELD = State.HELD, Reason.CONTENT_DAMAGED
WARNED = State.SYNCED, Reason.CONTENT_DAMAGED
SOUND = State.SYNCED, Reason.UP_TO_DATE
JOINED = "{{ cert | trim }}{{ key }}"


def tls(template="{{ cert }}{{ key }}"):
    return entry("tls", format=Format.TEMPLATE, template=template)


def serving(cert=OLD.cert, key=OLD.key):
    return Operated(tls(), tls={"cert": cert, "key": key})


def shown(bench, name="tls"):
    condition = bench.condition(name)
    return condition.state, condition.reason


def test_a_certificate_and_then_its_key_end_in_one_rollout():
    bench = serving()
    bench.rotate("tls", cert=NEW.cert)
    assert shown(bench) == HELD
    assert bench.alias("tls") == OLD.cert + OLD.key
    bench.rotate("tls", key=NEW.key)
    assert shown(bench) == SOUND
    assert bench.specs == [[OLD.cert + OLD.key], [NEW.cert + NEW.key]]


def test_two_secrets_of_one_path_are_judged_together():
    secrets = entry("cert", "tls"), entry("key", "tls"), entry("ca", "tls")
    bench = Operated(*secrets, tls={"cert": OLD.cert, "key": OLD.key, "ca": ISSUER.cert})
    for fields, of_key in (({"cert": NEW.cert}, SOUND), ({"key": THIRD.key}, HELD)):
        bench.rotate("tls", **fields)
        assert [shown(bench, secret.name) for secret in secrets] == [HELD, of_key, SOUND]
    bench.rotate("tls", key=NEW.key)
    pairs = {frozenset(spec) - {ISSUER.cert} for spec in bench.specs}
    assert pairs == {frozenset((pair.cert, pair.key)) for pair in (OLD, NEW)}


def test_a_field_that_no_secret_uses_holds_nothing():
    bench = Operated(entry("cert", "tls"), tls={"cert": OLD.cert, "key": OLD.key})
    bench.rotate("tls", cert=NEW.cert)
    assert (shown(bench, "cert"), bench.values) == (SOUND, [NEW.cert])


def test_an_approval_accepts_it_and_ends_the_warning():
    bench = serving()
    bench.rotate("tls", cert=EXPIRED.cert, key=EXPIRED.key)
    assert shown(bench) == HELD
    assert "expired" in bench.run("approve tls --wait")
    bench.rotate("tls", other="nor is it held again")
    assert (shown(bench), bench.values) == (SOUND, [EXPIRED.cert + EXPIRED.key])


def test_a_flaw_of_the_version_in_use_is_only_warned_of_but_another_is_held():
    bench = serving(EXPIRED.cert, EXPIRED.key)
    assert shown(bench) == WARNED
    chain = EXPIRED.cert + ISSUER.cert
    bench.rotate("tls", cert=chain)
    assert (shown(bench), bench.values) == (WARNED, [chain + EXPIRED.key])
    bench.rotate("tls", cert=THIRD.cert[:300] + "\n")
    assert shown(bench) == HELD


def test_without_a_readable_predecessor_its_labels_hold_a_damaged_version():
    bench = serving()
    bench.vault.put("tls", {"cert": EXPIRED.cert, "key": EXPIRED.key})
    bench.vault.delete("tls", 1)
    bench.settle()
    assert (shown(bench), bench.values) == (HELD, [OLD.cert + OLD.key])
    status = build_status_documents(bench.desired, bench.look_at_all(), bench.plan)
    assert "has expired" in status.documents["secrets/tls"].message  # for `wait`


@pytest.mark.parametrize("is_resync", [False, True])
def test_a_new_template_that_breaks_the_file_is_not_rolled_out(is_resync):
    bench = serving()
    bench.configure(secrets=(tls(JOINED),))
    bench.restart()
    if is_resync:
        assert "begins on the last line" in bench.run("resync tls --wait", code=3)
    else:
        bench.rotate("tls", cert=NEW.cert, key=NEW.key)
        assert shown(bench) == HELD
    assert bench.values == [OLD.cert + OLD.key]


def test_a_template_may_escape_the_lines_but_a_writer_may_not():
    bench = Operated(tls("{{ key }}"), tls={"key": OLD.key})
    bench.rotate("tls", key=OLD.key.replace("\n", "\\n"))
    assert shown(bench) == HELD
    bench.configure(secrets=(tls("{{ key | replace('\\n', '\\\\n') }}"),))
    bench.restart()
    bench.rotate("tls", key=NEW.key)
    assert (shown(bench), bench.values) == (SOUND, [NEW.key.replace("\n", "\\n")])


def test_a_file_that_docker_completes_is_not_judged():
    secret = tls()
    secret = replace(secret, content=replace(secret.content, template_driver="golang"))
    bench = Operated(secret, tls={"cert": OLD.cert, "key": OLD.key})
    key = '-----BEGIN PRIVATE KEY-----\n{{ secret "key" }}\n-----END PRIVATE KEY-----\n'
    bench.rotate("tls", key=key)
    assert shown(bench) == SOUND


def as_two_secrets():
    secrets = entry("cert", "tls"), entry("key", "tls"), entry("ca", "tls")
    return Operated(*secrets, tls={"cert": OLD.cert, "key": OLD.key, "ca": ISSUER.cert})


def pairs_in_specs(bench):
    return [set(spec) - {ISSUER.cert} for spec in bench.specs]


@pytest.mark.parametrize(
    "fields",
    [
        {"cert": NEW.cert, "key": NEW.key[:100]},
        {"cert": NEW.cert, "key": "\n"},
        {"cert": NEW.cert, "key": NEW.key.replace("\n", "\\n")},
        {"cert": NEW.cert.strip() + ISSUER.cert, "key": NEW.key},
        {"cert": NEW.cert},
    ],
    ids=["cut key", "blank key", "escaped key", "joined chain", "put without the key"],
)
def test_no_half_of_a_pair_goes_ahead_while_the_other_is_held(fields):
    bench = as_two_secrets()
    bench.vault.put("tls", fields | {"ca": ISSUER.cert})
    bench.settle()
    assert pairs_in_specs(bench) == [{OLD.cert, OLD.key}]
    assert shown(bench, "ca") == SOUND
    bench.rotate("tls", cert=NEW.cert, key=NEW.key)
    assert pairs_in_specs(bench) == [{OLD.cert, OLD.key}, {NEW.cert, NEW.key}]


def test_nor_does_it_with_a_write_of_its_own():
    bench = as_two_secrets()
    bench.rotate("tls", key=NEW.key[:100])
    bench.rotate("tls", cert=NEW.cert)
    assert pairs_in_specs(bench) == [{OLD.cert, OLD.key}]


def test_a_damaged_ca_holds_the_pair_of_the_same_write_until_it_is_corrected():
    bench = as_two_secrets()
    bench.rotate("tls", cert=NEW.cert, key=NEW.key, ca=ISSUER.cert[:300])
    assert shown(bench, "ca") == HELD
    assert pairs_in_specs(bench) == [{OLD.cert, OLD.key}]
    bench.rotate("tls", ca=ISSUER.cert)
    assert [shown(bench, name) for name in ("cert", "key", "ca")] == [SOUND] * 3


def test_halves_whose_spelling_was_approved_rotate_freely():
    bench = as_two_secrets()
    bench.rotate("tls", cert=NEW.cert, key=NEW.key.replace("\n", "\\n"))
    bench.run("approve cert")
    bench.run("approve key")
    bench.settle()
    bench.rotate("tls", cert=THIRD.cert, key=THIRD.key.replace("\n", "\\n"))
    assert pairs_in_specs(bench)[-1] == {THIRD.cert, THIRD.key.replace("\n", "\\n")}


SSH_KEY, NEXT_SSH_KEY = OLD.ssh_key, NEW.ssh_key
SSH_LINES = NEXT_SSH_KEY.splitlines(keepends=True)
UNLOADABLE = {
    "a certificate as a JSON string": (OLD.cert, json.dumps(NEW.cert)),
    "a certificate in YAML": (OLD.cert, "crt: |\n" + textwrap.indent(NEW.cert, "  ")),
    "a JSON string for one after text": ("www\n" + OLD.cert, json.dumps(NEW.cert)),
    "an indented issuer": (OLD.cert, f"www\n{NEW.cert}{textwrap.indent(ISSUER.cert, ' ')}"),
    "a key in place of a CA": (ISSUER.cert, NEW.key),
    "a key as a JSON string": (OLD.key, json.dumps(NEW.key)),
    "a file's name for an encrypted key": (OLD.encrypted_key, "tls.key"),
    "a public key in quotes": (OLD.public_key, f'"{NEW.public_key}"'),
    "text before an OpenSSH key": (SSH_KEY, "deploy key\n" + NEXT_SSH_KEY),
    "an OpenSSH key as a JSON string": (SSH_KEY, json.dumps(NEXT_SSH_KEY)),
    "an OpenSSH key without a line": (SSH_KEY, "".join(SSH_LINES[:3] + SSH_LINES[4:])),
    "an OpenSSH key without its last newline": (SSH_KEY, NEXT_SSH_KEY.strip()),
    "the .pub file": (SSH_KEY, "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAA deploy\n"),
}


@pytest.mark.parametrize("max_versions", [10, 1])
@pytest.mark.parametrize(("old", "new"), UNLOADABLE.values(), ids=UNLOADABLE)
def test_a_file_that_its_reader_can_no_longer_load_waits_for_an_approval(old, new, max_versions):
    bench = Operated(entry("pem", "tls"), tls={"pem": old})
    bench.vault.put("tls", {"pem": new})
    if max_versions == 1:
        del bench.vault.documents["tls"]["versions"]["1"]
    bench.settle()
    assert (shown(bench, "pem"), bench.values) == (HELD, [old])
    bench.run("approve pem --wait")
    assert bench.values == [new]


LOADABLE = {
    "text before a certificate": (OLD.cert, f" 0 s:CN=www\n{NEW.cert} 1 s:CN=ca\n{ISSUER.cert}"),
    "from PEM to OpenSSH": (OLD.key, NEXT_SSH_KEY),
    "from OpenSSH to PEM": (SSH_KEY, NEW.key),
    "a key with headers": (OLD.key, NEW.key.replace("\n", "\nProc-Type: 4,ENCRYPTED\n\n", 1)),
    "a certificate in place of a public key": (OLD.public_key, NEW.cert),
    "a JSON string as before": (json.dumps(OLD.cert), json.dumps(NEW.cert)),
    "TOML without the last newline": (f'a = """\n{OLD.cert}"""', f'a = """\n{NEW.cert.strip()}"""'),
    "a shorter chain in dotenv": (f"A='{OLD.cert}{ISSUER.cert}'", f"A='{NEW.cert}'"),
}


@pytest.mark.parametrize(("old", "new"), LOADABLE.values(), ids=LOADABLE)
def test_a_file_that_offers_what_it_did_is_not_held(old, new):
    bench = Operated(entry("pem", "tls"), tls={"pem": old})
    bench.rotate("tls", pem=new)
    assert (shown(bench, "pem"), bench.values) == (SOUND, [new])


def test_a_new_template_may_embed_what_was_a_pem_file():
    bench = serving()
    bench.configure(secrets=(entry("tls", format=Format.JSON),))
    bench.restart()
    bench.rotate("tls", cert=NEW.cert, key=NEW.key)
    assert (shown(bench), json.loads(bench.values[0])["cert"]) == (SOUND, NEW.cert)
