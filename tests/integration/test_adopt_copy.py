"""`adopt --copy` writes the values in use to new paths, and changes nothing else.

``Lab`` searches all output for the values and the token.
"""

import io
import json
import tarfile
from base64 import b64decode

import pytest

from bridge.config import load
from bridge.model.content.payload import render_files
from tests.support.proxy import Answer, Cut, Phase

pytestmark = pytest.mark.delivery

_RIGHTS = """
path "{0}/data/*" {{ capabilities = ["create", "read"] }}
path "{0}/metadata/*" {{ capabilities = ["read"] }}
"""


def _in_use(lab, *names, service="web", replicas=1, **endings):
    """Give a service a hand-made secret with an entry for each name; return the values."""
    values = {}
    for name, ending in (dict.fromkeys(names, b"\n") | endings).items():
        values[name] = lab.canary().encode() + ending
        lab.swarm.create_secret(lab.name(f"{name}_v2"), values[name])
        lab.secret(name, {})
    files = [(lab.name(f"{name}_v2"), name) for name in values]
    lab.service(service, replicas=replicas, secrets=files)
    return values


def _operator(lab):
    return {
        "VAULT_ADDR": lab.vault_address,
        "VAULT_TOKEN": lab.vault.token,
        "DOCKER_HOST": lab.swarm.host,
    }


def _copy(lab, *words, code=0, **environ):
    result = lab.run("adopt", "--copy", *words, code=code, **_operator(lab) | environ)
    return (result.stdout + result.stderr).replace(lab.mount, "kv").replace(lab.prefix, "")


def _results(lab, *words, code=0):
    document = json.loads(_copy(lab, "--json", *words, code=code))
    return {value["name"]: value["result"] for value in document["values"]}


def _stored(lab, path):
    document = lab.vault.get(f"{lab.mount}/data/{path}")
    assert document["metadata"]["version"] == 1
    return {field: text.encode() for field, text in document["data"].items()}


def _share_a_path(lab, *names):
    for name in names:
        lab.secret(name, {}, kv={"path": "shared", "field": name})


def test_values_arrive_byte_for_byte_with_the_operators_rights(lab):
    values = _in_use(lab, odd="@ä \0 '$x' \\n\r\n\n".encode(), binary=bytes(range(256)) * 1990)
    vault, _ = lab.through_proxies()
    lab.behind_guard()
    lab.token_file.write_text("the-bridge-has-no-part")
    lab.vault.policy(lab.name("operator"), _RIGHTS.format(lab.mount))
    token = lab.vault.make_token(lab.name("operator"))
    lab.canaries.append(token)

    assert "odd_v2: would be copied to kv/odd, field password" in _copy(lab, "--dry-run")
    assert vault.writes() == []
    assert "decode" not in lab.config.read_text()

    _copy(lab, "--log-level", "debug", VAULT_TOKEN=token)
    assert _stored(lab, "odd") == {"password": values["odd"]}
    assert b64decode(_stored(lab, "binary")["password"]) == values["binary"]
    entries = load(str(lab.config), {}).desired.secrets
    assert [entry.name for entry in entries if entry.content.decode] == [lab.name("binary")]
    files = b"".join(file.read_bytes() for file in lab.folder.rglob("*") if file.is_file())
    assert not any(canary.encode() in files for canary in lab.canaries)
    assert lab.vault.call("GET", "auth/token/lookup-self", token=token)


def test_a_path_that_existed_is_never_changed(lab):
    values = _in_use(lab, "same", "differs", "lacks", "deleted", "bare", "raced", "new")
    lab.vault.write(lab.mount, "same", password=values["same"].decode())
    lab.rotate("differs")
    lab.rotate("lacks", "other")
    lab.rotate("deleted")
    lab.vault.call("DELETE", f"{lab.mount}/data/deleted")
    lab.vault.put(f"{lab.mount}/metadata/bare", max_versions=3)
    vault, _ = lab.through_proxies()

    def write_first(exchange, phase):
        if exchange.writes and exchange.path.endswith("/raced") and phase is Phase.BEFORE:
            lab.vault.write(lab.mount, "raced", other="kept")

    vault.hook = write_first
    expected = dict.fromkeys(values, "left") | {"same": "present", "new": "copied"}
    assert _results(lab, code=3) == expected
    assert {write.rpartition("/")[2] for write in vault.writes()} == {"raced", "new"}
    assert _stored(lab, "raced") == {"other": b"kept"}


def test_a_mount_that_is_not_kv2_stops_all_writes(lab):
    _in_use(lab, "first", "second")
    former = lab.name("kv1")
    lab.vault.put(f"sys/mounts/{former}", type="kv")
    vault, _ = lab.through_proxies()

    def hide_mounts(exchange, _phase):
        if "sys/internal" in exchange.path:
            raise Answer(403, b"blocked", "text/plain")

    try:
        for mount in (lab.name("absent"), "cubbyhole", f"{lab.mount}/below"):
            lab.secret("second", {}, kv={"mount": mount})
            assert "no KV v2 engine" in _copy(lab, code=3)
        lab.secret("second", {}, kv={"mount": former})
        assert "KV version 1" in _copy(lab, code=3)
        vault.hook = hide_mounts
        assert "no KV v2 engine at kv1/" in _copy(lab, code=3)
        assert vault.writes() == []
        assert _results(lab, lab.name("first")) == {"first": "copied"}
    finally:
        lab.vault.unmount(former)


def test_an_interrupted_run_can_be_repeated(lab):
    values = _in_use(lab, "crt", "key", "last")
    _share_a_path(lab, "crt", "key")
    vault, _ = lab.through_proxies()

    def lose_answers(exchange, phase):
        if vault.writes() and (phase is Phase.AFTER or not exchange.writes):
            raise Cut

    vault.hook = lose_answers
    assert "copied to" not in _copy(lab, code=4)
    lab.vault_address = lab.vault.address
    assert _results(lab) == {"crt": "present", "key": "present", "last": "copied"}
    assert _stored(lab, "shared") == {name: values[name] for name in ("crt", "key")}


def test_a_path_waits_for_all_its_fields_and_takes_no_wrong_file(lab):
    values = _in_use(lab, "crt") | _in_use(lab, "key", service="idle", replicas=0)
    _share_a_path(lab, "crt", "key")
    vault, _ = lab.through_proxies()
    assert "key_v2: not copied: no running task" in _copy(lab, lab.name("crt"), code=3)

    def archive_of(data):
        member = tarfile.TarInfo(lab.swarm.secret(lab.name("key_v2"))["ID"])
        member.size = len(data)
        with tarfile.open(lab.folder / "files.tar", "w") as archive:
            archive.addfile(member, io.BytesIO(data))
        return "--from", archive.name

    for wrong in (b"", values["key"][:-1]):
        _copy(lab, *archive_of(wrong), code=3)
    assert "no tar archive" in _copy(lab, "--from", str(lab.config), code=3)
    lab.secret("key", {}, kv={"path": "shared", "field": "crt"})
    assert "different value for this field" in _copy(lab, *archive_of(values["key"]), code=3)
    assert vault.writes() == []

    _share_a_path(lab, "key")
    _copy(lab, lab.name("crt"), *archive_of(values["key"]))
    assert _stored(lab, "shared") == values


def test_the_files_of_an_entry_are_copied_together(lab):
    values = _in_use(lab, "site_crt", private=b"\xff")
    for name in values:
        lab.remove_from_config(name)
    files = {"crt": {"field": "crt"}, "key": {"field": "key"}}
    lab.secret("site", {}, files=files)
    assert "no service has a hand-made site_key" in _copy(lab, code=3)

    files["key"]["adopt_names"] = [lab.name("private_v2")]
    assert _results(lab) == {"site_crt": "copied", "site_key": "copied"}
    (entry,) = load(str(lab.config), {}).desired.secrets
    rendered = render_files(lab.vault.get(f"{lab.mount}/data/site")["data"], entry.content)
    assert [rendered[file].reveal() for file in files] == list(values.values())


def test_the_advice_fits_a_missing_path_and_a_missing_newline(lab):
    values = _in_use(lab, "db")
    assert "adopt --copy" in lab.run("adopt", code=3).stderr
    lab.vault.write(lab.mount, "db", password=values["db"].decode().strip())
    assert "`trailing_newline: add`" in _copy(lab, code=3)
    lab.change("db", trailing_newline="add")
    assert _results(lab) == {"db": "present"}


def test_a_value_that_is_left_on_a_shared_path_is_to_be_patched_in(lab):
    _in_use(lab, "db", "dsn")
    lab.secret("dsn", {}, kv={"path": "db"}, template="{{ user }}:{{ password }}")
    assert "vault kv patch" in _copy(lab, code=3)


def test_a_token_without_rights_is_named(lab):
    _in_use(lab, "db")
    lab.vault.policy(lab.name("reader"), _RIGHTS.format(lab.mount).replace('"create", ', ""))
    token = lab.vault.make_token(lab.name("reader"))
    assert 'grant `create` on "kv/data/db"' in _copy(lab, code=3, VAULT_TOKEN=token)
    assert "vault login" in _copy(lab, code=4, VAULT_TOKEN="")
    assert "token" in _copy(lab, code=4, VAULT_TOKEN="expired")
