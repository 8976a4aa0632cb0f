"""The page on rotating a signing key, with Django in the tasks and a writer who cannot read."""

import re
from pathlib import Path

import pytest

from tests.docs.pages import instead, script_of, steps
from tests.docs.reader import LOGIN, new_reader
from tests.support.images import import_django
from tests.support.lab import ROOT

__all__ = ["new_reader"]  # fixtures

pytestmark = pytest.mark.delivery

PAGE = "docs/how-to/rotate-a-signing-key.md"
(_SETTINGS,) = re.findall(r"```python\n(.*?)```", (ROOT / PAGE).read_text(), re.DOTALL)

# Prints a new session's cookie, and then each of the given cookies that it accepts.
_APPLICATION = f"""\
import sys
from pathlib import Path
from django.conf import settings
from django.core import signing
{_SETTINGS}
settings.configure(SECRET_KEY=SECRET_KEY, SECRET_KEY_FALLBACKS=SECRET_KEY_FALLBACKS)
signer = signing.Signer()
print(signer.sign("session"))
for cookie in sys.argv[1:]:
    try:
        signer.unsign(cookie)
    except signing.BadSignature:
        continue
    print(cookie)
"""


def test_the_key_changes_and_no_session_ends(new_reader):
    reader = new_reader()
    swarm = reader.swarm
    import_django(swarm, "shop:local", Path(__file__).with_name("django_shop"))
    reader.sh(script_of(PAGE, "Set it up once"), key="django-insecure-the #present$ key")
    reader.sh(f"{LOGIN}vault-bridge sync")
    swarm.create_service(
        "shop_api",
        replicas=1,
        command=["python", "-c", "import signal; signal.pause()"],
        secrets=[("signing_keys", "signing_keys")],
        Image="shop:local",
    )
    swarm.wait_running("shop_api", 1)
    reader.start_bridge()
    reader.sh("vault-bridge sync")
    reader.environ["VAULT_TOKEN"] = reader.security_token()
    assert "permission denied" in reader.sh("vault kv get secret/shop/signing", 2)
    turn, replace = (script_of(PAGE, step) for step in steps(PAGE))

    def serve(*cookies):
        (output,) = swarm.run("shop_api", "python", "-c", _APPLICATION, *cookies)
        new, *accepted = output.split()
        assert new.startswith("session:"), output
        return new, accepted

    old, _ = serve()
    files_before = swarm.read("shop_api", "signing_keys")
    reader.sh(turn)
    new, accepted = serve(old)
    assert (new != old, accepted) == (True, [old])
    # The former tasks have had the same keys, so they accepted the new cookie meanwhile.
    (before,), (after,) = files_before, swarm.read("shop_api", "signing_keys")
    assert set(before.splitlines()) == set(after.splitlines())

    assert "the write has replaced no value" in reader.sh(turn, 3)

    emptied = instead(replace, {"openssl rand -hex 32": "echo"})
    assert "ContentDamaged" in reader.sh(emptied, 3)
    assert serve(old, new) == (new, [old, new])
    reader.sh(replace)
    assert serve(old, new) == (new, [new])

    reader.sh(instead(turn, {"front=b": "front=a"}))
    third, accepted = serve(old, new)
    assert (third not in (old, new), accepted) == (True, [new])
