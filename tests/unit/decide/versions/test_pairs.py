"""No update breaks a pair that fits (I18). ``Proxy`` checks that after every cycle."""

import base64
import json
from dataclasses import replace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.hashes import SHA256

from bridge.model.configuration.desired import Format
from bridge.model.reasons import Reason, State
from bridge.model.versions.labels import KEYS
from bridge.servers.label_writes import write_labels
from tests.model.harness.operated import Operated, entry
from tests.model.harness.proxy import Proxy, pair
from tests.support.fakes import POISON
from tests.support.pem import ISSUER, NEW, OLD, PEM, ROOT, THIRD, make_pair
from tests.support.status_documents import build_status_documents

HELD = State.HELD, Reason.CONTENT_DAMAGED
SOUND = State.SYNCED, Reason.UP_TO_DATE

SELF_SIGNED, NEXT_SELF_SIGNED = (make_pair("www", ca=True) for _ in range(2))
RSA = make_pair("www.example.net", ISSUER, key=rsa.generate_private_key(65537, 2048))
SAME_KEY = make_pair("www.example.net", ISSUER, key=OLD.private_key)
REQUEST = (
    x509.CertificateSigningRequestBuilder(NEW.certificate.subject)
    .sign(OLD.private_key, SHA256())
    .public_bytes(PEM)
    .decode()
)
LAYOUTS = pytest.mark.parametrize("path", ["", "tls"], ids=["two paths", "one path"])


def shown(bench, name):
    condition = bench.condition(name)
    return condition.state, condition.reason


def assert_renewed(proxy, values):
    assert proxy.files().items() >= values.items()
    assert {name: proxy.alias(name) for name in values} == values
    assert {shown(proxy, name) for name in values} == {SOUND}


BROKEN = {
    "only the certificate": ({"crt": NEW.cert}, "crt", "does not fit"),
    "only the key": ({"key": NEW.key}, "key", "does not fit"),
    "the leaf is last": ({"crt": ISSUER.cert + NEW.cert, "key": NEW.key}, "crt", "first"),
    "the leaf is last, same key": ({"crt": ISSUER.cert + SAME_KEY.cert}, "crt", "first"),
    "only the CA": ({"crt": ISSUER.cert}, "crt", "does not fit"),
    "null": ({"crt": "null"}, "crt", "no longer has a certificate"),
    "a request": ({"crt": REQUEST}, "crt", "no longer has a certificate"),
    "base64": ({"crt": base64.b64encode(SAME_KEY.cert.encode()).decode()}, "crt", "no longer"),
    "a file's name": ({"crt": "tls.crt"}, "crt", "no longer has a certificate"),
    "the key twice": ({"crt": OLD.key}, "crt", "no longer has a certificate"),
    "an encrypted key": ({"key": OLD.encrypted_key}, "key", "readable private key"),
}


@pytest.mark.parametrize(("values", "held", "text"), BROKEN.values(), ids=BROKEN)
def test_a_value_that_breaks_the_pair_waits_and_frees_nothing(values, held, text):
    proxy = Proxy(**pair(OLD))
    proxy.renew(**values)
    assert proxy.history == [pair(OLD)]
    assert shown(proxy, held) == HELD
    assert f"approve {held}" in proxy.advice(held)
    status = build_status_documents(proxy.desired, proxy.look_at_all(), proxy.plan).documents
    assert text in status[f"secrets/{held}"].message
    assert not any(status[f"secrets/{name}"].unused for name in ("crt", "key"))


@pytest.mark.parametrize("values", [{"key": NEW.key}, {"crt": ROOT.cert + OLD.cert}, {"crt": "-"}])
def test_within_one_secret_it_is_not_even_mirrored(values):
    secret = entry("tls", format=Format.TEMPLATE, template="{{ crt }}\n{{ key }}")
    bench = Operated(secret, tls=pair(OLD))
    bench.rotate("tls", **values)
    assert shown(bench, "tls") == HELD
    assert len(bench.look().versions) == len(bench.specs) == 1


@pytest.mark.parametrize(
    ("old", "new", "is_labelled"),
    [(SELF_SIGNED, NEXT_SELF_SIGNED, True), (OLD, NEW, False)],
    ids=["self-signed", "after an upgrade"],
)
def test_the_former_version_need_not_be_in_vault(old, new, is_labelled):
    proxy = Proxy(**pair(old))
    if not is_labelled:
        labelled = {version.id: version.keys for version in proxy.look().versions}
        for version_id in labelled:
            write_labels(proxy.swarm, version_id, {}, frozenset({KEYS}))
        proxy.restart()
        proxy.settle()
        assert {version.id: version.keys for version in proxy.look().versions} == labelled
    proxy.write(crt=new.cert)
    del proxy.vault.documents["crt"]["versions"]["1"]  # as with max_versions=1
    proxy.settle()
    assert shown(proxy, "crt") == HELD
    assert "no version of key fits" in proxy.condition("crt").message
    proxy.renew(key=new.key)
    assert proxy.history == [pair(old), pair(new)]


PASSING = {
    "RSA to ECDSA": (pair(RSA), pair(NEW)),
    "a new certificate for the same key": (pair(OLD), {"crt": SAME_KEY.cert}),
    "one of two pairs": (pair(OLD, crt2=RSA.cert, key2=RSA.key), pair(NEW)),
    "one of two copies": (pair(OLD, crt2=OLD.cert, key2=OLD.key), pair(NEW)),
    "only a CA bundle": ({"ca": ISSUER.cert + ROOT.cert}, {"ca": ROOT.cert}),
    "the CA beside a pair": (pair(OLD, ca=ISSUER.cert), {"ca": ROOT.cert}),
    "a signing key": ({"peer": OLD.cert, "signing": NEW.key}, {"signing": THIRD.key}),
    "the certificate beside one": ({"peer": OLD.cert, "signing": NEW.key}, {"peer": THIRD.cert}),
    "a CA in place of a copy": (pair(SELF_SIGNED, ca=SELF_SIGNED.cert), pair(NEW, ca=ROOT.cert)),
}


@pytest.mark.parametrize(("before", "values"), PASSING.values(), ids=PASSING)
def test_what_breaks_no_pair_is_not_held(before, values):
    proxy = Proxy(**before)
    proxy.renew(**values)
    assert proxy.history == [before, before | values]
    assert_renewed(proxy, before | values)


def test_a_signing_key_in_one_file_with_a_certificate_gets_no_warning():
    bench = Operated(entry("app", format=Format.JSON), app={"peer": OLD.cert, "jwt": NEW.key})
    assert shown(bench, "app") == SOUND
    bench.rotate("app", jwt=THIRD.key)
    assert (shown(bench, "app"), json.loads(bench.values[0])["jwt"]) == (SOUND, THIRD.key)


def test_each_of_two_pairs_and_each_copy_of_a_certificate_counts():
    before = pair(OLD, chain=OLD.cert + ISSUER.cert, crt2=RSA.cert, key2=RSA.key)
    proxy = Proxy(**before)
    proxy.renew(**pair(NEW), crt2=THIRD.cert)
    assert proxy.history == [before]
    assert "no version of chain fits" in proxy.condition("key").message
    proxy.renew(chain=NEW.cert + ISSUER.cert)
    assert proxy.history[1:] == [before | pair(NEW, chain=NEW.cert + ISSUER.cert)]


def test_a_stray_key_does_not_hold_a_new_certificate_for_the_present_one():
    proxy = Proxy(**pair(OLD))
    proxy.renew(crt=SAME_KEY.cert, key=NEW.key)
    assert proxy.history == [pair(OLD), pair(SAME_KEY)]


def test_halves_that_are_polled_apart_are_never_shown_as_held():
    proxy = Proxy(**pair(OLD))
    proxy.poll_rarely()
    proxy.write(**pair(NEW))
    proxy.process().trigger("kv/crt", proxy.clock.text)
    for _ in range(6):
        proxy.seconds_pass(1)
        assert proxy.condition("crt").state != State.HELD
    assert proxy.files() == pair(NEW)


@LAYOUTS
def test_the_key_waits_for_a_canary_that_has_only_the_certificate(path):
    proxy = Proxy(path=path, **pair(OLD))
    proxy.add_service("canary", "crt")
    proxy.configure_rollout(waves=(("canary",), ("api",)))
    proxy.renew(**pair(NEW))
    assert proxy.history == [pair(OLD), pair(NEW)]
    assert_renewed(proxy, pair(NEW))


@pytest.mark.parametrize("action", ["rollback", "pause"])
def test_the_pair_is_tried_as_one_after_a_mistyped_password(action):
    proxy = Proxy(action=action, **pair(OLD, password="old"))
    proxy.renew(**pair(NEW, password=POISON))
    assert proxy.files() == pair(NEW, password="old")
    assert proxy.condition("password").reason == Reason.ROLL_FAILED
    assert_renewed(proxy, pair(NEW))


def test_a_pair_that_fails_goes_back_as_one():
    proxy = Proxy(**pair(OLD))
    proxy.swarm.rejected.add(NEW.cert)
    proxy.renew(**pair(NEW))
    assert proxy.files() == pair(OLD)
    assert {proxy.condition(name).reason for name in ("crt", "key")} == {Reason.ROLL_FAILED}


def test_vault_is_sealed_between_the_two_reads():
    proxy = Proxy(**pair(OLD))
    read = proxy.vault.read_version

    def read_and_seal(*arguments):
        answer = read(*arguments)
        proxy.vault.away = answer["metadata"]["version"] == 1  # the last read for a version
        return answer

    proxy.vault.read_version = read_and_seal
    proxy.write(**pair(NEW))
    proxy.seconds_pass(40)
    assert len(proxy.look().versions) == 3
    proxy.vault.read_version, proxy.vault.away = read, False
    proxy.seconds_pass(60)
    assert_renewed(proxy, pair(NEW))


def test_a_pause_holds_both_halves_and_no_approval_splits_them():
    proxy = Proxy(**pair(OLD))
    proxy.run("pause crt")
    proxy.renew(crt=NEW.cert)
    proxy.run("approve crt")
    proxy.run("pause key")
    proxy.renew(key=NEW.key)
    proxy.run("resume crt")
    proxy.settle()
    assert proxy.history == [pair(OLD)]
    assert proxy.condition("crt").state == State.HELD
    assert "waits for key: paused" in proxy.condition("crt").message
    proxy.run("resume key --wait")
    proxy.settle()
    assert_renewed(proxy, pair(NEW))


@pytest.mark.parametrize(
    ("crt", "max_services"),
    [("off", None), (NEW.cert, None), (NEW.cert, 5)],
    ids=["no certificate", "one half", "one half, with a limit"],
)
def test_an_approval_accepts_a_value_that_is_meant_so(crt, max_services):
    proxy = Proxy(**pair(OLD))
    proxy.configure(max_services=max_services)
    proxy.renew(crt=crt)
    if max_services:
        proxy.run("approve crt")  # as a pipeline does after each write
        proxy.settle()
    assert shown(proxy, "crt") == HELD
    proxy.pairs = []
    proxy.run("approve crt --wait")
    proxy.settle()
    assert_renewed(proxy, {"crt": crt, "key": OLD.key})


def test_a_pipeline_s_approval_of_its_write_accepts_no_value_without_a_certificate():
    proxy = Proxy(**pair(OLD))
    proxy.configure(max_services=5)
    proxy.write(crt="null")
    proxy.run("approve crt")
    proxy.settle()
    assert shown(proxy, "crt") == HELD


@pytest.mark.parametrize(("path", "name", "other"), [("", "crt", "key"), ("tls", "key", "crt")])
def test_a_rollback_takes_both_halves_and_says_so(path, name, other):
    proxy = Proxy(path=path, **pair(OLD))
    proxy.renew(**pair(NEW))
    assert f"{other} makes a pair with it" in proxy.run(f"rollback {name} --wait")
    assert proxy.files() == pair(OLD)
    proxy.settle()
    assert proxy.alias(other) == pair(OLD)[other]

    proxy.run(f"resume {name}")
    proxy.settle()
    assert f"{other}_v2 is set aside" in proxy.condition(name).message
    proxy.run(f"resume {other} --wait")
    proxy.settle()
    assert_renewed(proxy, pair(NEW))


def test_a_rollback_leaves_a_key_that_fits():
    proxy = Proxy(**pair(OLD))
    proxy.renew(crt=SAME_KEY.cert)
    assert "pair" not in proxy.run("rollback crt --wait")
    assert proxy.files() == pair(OLD)


@pytest.mark.parametrize("name", ["crt", "key"])
def test_a_rollback_refuses_an_expired_certificate(name):
    proxy = Proxy(**pair(OLD))
    proxy.renew(**pair(make_pair("www.example.net", ISSUER, days=90)))
    proxy.clock.now = OLD.certificate.not_valid_after_utc.timestamp() + 1
    assert "crt_v1 expired" in proxy.run(f"rollback {name}", code=3)
    assert not proxy.look().operator_requests


def test_a_rollback_is_refused_without_the_other_half():
    proxy = Proxy(**pair(OLD))
    proxy.renew(**pair(NEW))
    proxy.vault.delete("key", 1)
    proxy.settle()
    assert "key_v1, which is deleted" in proxy.run("rollback crt", code=3)
    proxy.vault.destroy("key", 1)
    proxy.swarm.edit(proxy.api, lambda spec: spec["Labels"].update(a="b"))
    proxy.settle()
    assert "key" in proxy.run("rollback crt", code=3)


@pytest.mark.parametrize("is_listed", [True, False])
def test_an_alias_waits_for_its_other_half_while_the_stack_is_removed(is_listed):
    proxy = Proxy(**pair(OLD))
    if not is_listed:
        proxy.configure(secrets=tuple(replace(s, services=()) for s in proxy.desired.secrets))
    proxy.swarm.remove_service(proxy.api)
    proxy.renew(crt=NEW.cert)
    proxy.deploy()
    proxy.renew(key=NEW.key)
    assert_renewed(proxy, pair(NEW))


def test_so_it_does_while_another_service_has_yet_to_try_one_half():
    proxy = Proxy(**pair(OLD))
    proxy.add_service("late", "crt")
    proxy.configure_rollout(waves=(("api",), ("late",)))
    proxy.renew(**pair(NEW))
    assert_renewed(proxy, pair(NEW))


def test_files_that_a_deploy_has_dropped_come_back_as_a_pair():
    proxy = Proxy(**pair(OLD))
    proxy.renew(crt=NEW.cert)
    proxy.swarm.edit(
        proxy.api, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[])
    )
    proxy.settle()
    assert proxy.files() == pair(OLD)


@pytest.mark.parametrize(
    "crt", [json.dumps(NEW.cert), f'"{NEW.cert}"', NEW.cert.replace("\n", " ")]
)
def test_a_certificate_that_no_pem_reader_takes_does_not_replace_the_pair(crt):
    proxy = Proxy(**pair(OLD))
    proxy.write(crt=crt, key=NEW.key)
    if "\n" not in crt and '"' not in crt:
        del proxy.vault.documents["crt"]["versions"]["1"]  # as with max_versions=1
    proxy.settle()
    assert proxy.history == [pair(OLD)]
    assert shown(proxy, "crt") == HELD


def test_halves_with_opposite_waves_follow_those_of_the_first():
    proxy = Proxy(**pair(OLD))
    proxy.add_service("web", "crt", "key")
    crt, key = proxy.desired.secrets
    waves = ("api",), ("web",)
    proxy.configure(secrets=(replace(crt, waves=waves), replace(key, waves=waves[::-1])))
    proxy.write(**pair(NEW))
    proxy.seconds_pass(4)
    assert (proxy.files(), proxy.files("web")) == (pair(NEW), pair(OLD))
    proxy.settle()
    assert proxy.files("web") == pair(NEW)
    assert_renewed(proxy, pair(NEW))


def test_a_newly_listed_service_gets_the_pair_in_use_while_a_half_is_held():
    proxy = Proxy(**pair(OLD))
    proxy.renew(crt=NEW.cert)
    proxy.add_service("web", "crt", "key")
    assert proxy.files("web") == pair(OLD)
    assert shown(proxy, "crt") == HELD
    proxy.renew(key=NEW.key)
    assert proxy.files("web") == pair(NEW)
    assert_renewed(proxy, pair(NEW))


def test_a_write_of_another_field_does_not_bring_a_rolled_back_pair_again():
    proxy = Proxy(path="tls", **pair(OLD, token="t1"))
    proxy.renew(**pair(NEW))
    proxy.run("rollback crt --wait")
    proxy.renew(token="t2")
    assert proxy.files() == pair(OLD, token="t2")


def test_a_corrected_certificate_names_the_retry_of_its_key():
    proxy = Proxy(**pair(OLD))
    proxy.swarm.rejected.add(NEW.cert)
    proxy.renew(**pair(NEW))
    corrected = make_pair("www.example.net", ISSUER, key=NEW.private_key)
    proxy.renew(crt=corrected.cert)
    assert "`vault-bridge retry key`" in proxy.advice("crt")
    proxy.run("retry key")
    proxy.settle()
    assert_renewed(proxy, pair(corrected))


def test_no_rollback_is_announced_that_would_break_the_pair():
    proxy = Proxy(action="pause", **pair(OLD))
    proxy.swarm.rejected.add(NEW.cert)
    proxy.write(**pair(NEW))
    proxy.vault.destroy("key", 1)
    proxy.settle()
    assert proxy.files() == pair(NEW)
    assert "is due" not in proxy.condition("crt").message
    assert "would break its pair" in proxy.condition("crt").message
