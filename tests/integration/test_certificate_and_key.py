"""Under nginx, a certificate and its key in two secrets are renewed without a failed request."""

import json
import shutil
import ssl
import time
from functools import partial

import pytest

from bridge.errors import Exit
from tests.backends.nginx import accepts, start_nginx
from tests.support.holders import Load
from tests.support.pem import ISSUER, NEW, OLD, ROOT
from tests.support.processes import eventually
from tests.support.swarm import PrivateSwarm

pytestmark = pytest.mark.delivery


@pytest.mark.parametrize("late", [2, pytest.param(60, marks=pytest.mark.acceptance)])
@pytest.mark.parametrize("paths", [("tls", "tls"), ("crt", "key")], ids=["one path", "two paths"])
def test_no_request_fails_while_the_key_is_late(lab, paths, late):
    if not (shutil.which("/usr/sbin/nginx") and isinstance(lab.swarm, PrivateSwarm)):
        pytest.skip("it needs nginx, and a private engine whose tasks see this machine's files")
    nginx = start_nginx(lab, 1)
    path_of = dict(zip(("cert", "key"), paths, strict=True))
    in_vault = {path: {} for path in paths}

    def write(name, pem):
        lab.canaries += pem.splitlines()[1:2]
        in_vault[path_of[name]][name] = pem
        return lab.vault.write(lab.mount, path_of[name], **in_vault[path_of[name]])

    def wait(name, version, code):
        arguments = f"{lab.mount}/{path_of[name]}", "--version", str(version), "--until", "unused"
        environ = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
        result = lab.run("wait", *arguments, code=code, **environ)
        return " ".join((result.stdout + result.stderr).split())

    for name, pem in (("cert", OLD.cert + ISSUER.cert), ("key", OLD.key)):
        write(name, pem)
        lab.secret(name, {"api": {"target": name}}, kv={"path": path_of[name], "field": name})
    auth = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(vault={"address": lab.vault.address, "auth": auth, "status": {"mount": lab.mount}})
    lab.sync()
    first = nginx.held()
    client = ssl.create_default_context(cadata=ROOT.cert)
    client.verify_flags &= ~ssl.VERIFY_X509_STRICT
    load = Load(nginx, partial(accepts, lab, nginx, context=client, name="www.example.net"), 0.2)
    try:
        lab.start()
        version = write("cert", NEW.cert + ISSUER.cert)
        # `wait` fails at once if the bridge has yet to publish its first status.
        eventually(lambda: "nothing mirrors" not in wait("cert", version, None))
        output = wait("cert", version, Exit.HELD)
        assert "does not fit" in output
        assert "may be revoked" not in output
        time.sleep(late)
        assert nginx.held() == first

        write("key", NEW.key)
        load.wait_for({"cert": NEW.cert + ISSUER.cert, "key": NEW.key})
        eventually(lambda: {s["state"] for s in lab.status(code=None).values()} == {"Synced"})
    finally:
        load.stop()
    assert not load.failures
    tasks = lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [nginx.name]}))
    assert "failed" not in {task["Status"]["State"] for task in tasks}
