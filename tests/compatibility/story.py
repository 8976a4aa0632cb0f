"""Brings real servers into a state with failures, leases, holds and requests."""

import json

from tests.integration.poison import POISON
from tests.support.authority import Authority
from tests.support.prechecks import HEADERS


def json_keys(lab, database, api, run):
    """Play the story, and return the keys of all JSON that was printed or written to Vault.

    Args:
        lab: Has the leased secret ``db``.
        database: Has the role of that secret.
        api: The server of a precheck.
        run: Runs a command of the bridge, with further variables, and returns its output.
    """
    found = set()

    def show(*words, **environ):
        printed = json.loads(run(*words, "--json", **environ))
        found.update(key.replace(lab.prefix, "shop-") for key in _keys(printed, words[0]))

    _configure(lab, database)
    _configure_precheck(lab, api)
    show("plan")
    run("sync")
    _use_aliases_and_requests(lab)
    lab.vault.write(lab.mount, "pw", password="poison")
    lab.secret("refused", {})
    lab.rotate("refused", field="another")
    api.keys = {lab.rotate("paid")}  # the provider revokes the first key
    lab.rotate("login", user="shop")  # only the password changes, so `web` is skipped
    show("rotate", lab.name("db"))
    show("sync")
    found.update(document_keys(status_documents(lab)))
    _show_layout_2(lab, show)
    show("status", lab.name("named"))
    show("list", "--status", f"{lab.mount}/bridge-status", **vault_environ(lab))
    lab.rotate("key")
    run("plan", "--out", str(lab.folder / "plan.json"))
    show("plan")
    show("status")
    show("status", lab.name("pw"))
    show("pause", lab.name("key"), "--reason", "a freeze")
    show("retry", lab.name("pw"))
    show("plan")
    for words in ("check", "health", "policy", "render", "completion bash"):
        show(*words.split())
    show("evidence")
    _add_hand_made_secret(lab)
    show("adopt", "--dry-run")
    address, new = lab.vault_address, str(lab.folder / "new.yaml")
    show("init", "-c", new, "--address", address, "--secret", "a=b:c@d", "--yes")
    return found


def _configure(lab, database):
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
    lab.settings(retain={"versions": 5}, rollout={"bake": "2s"})
    _configure_layout_2(lab, database)
    _configure_status(lab)
    _configure_aliases_and_requests(lab)
    _grant(lab)
    for name, services in (("pw", {"api": {"target": "pw"}}), ("key", {"web": {"target": "key"}})):
        lab.secret(name, services)
        lab.rotate(name)
    lab.service("api", command=POISON, replicas=1)
    lab.service("web", replicas=1)


def _configure_precheck(lab, api):
    lab.secret("paid", {}, precheck={"url": f"{api.url}/me", "headers": HEADERS})
    api.keys.add(lab.rotate("paid"))


def _grant(lab):
    """Give the bridge its printed policy, and the paths that the story adds later."""
    rule = f'path "{lab.mount}/*" {{ capabilities = ["read", "list"] }}'
    granted = lab.json("policy")["policies"]["swarm-bridge"]
    lab.vault.policy(lab.name("swarm-bridge"), granted + rule)


def _configure_layout_2(lab, database):
    """Add a secret of each kind that needs layout 2: several files, a certificate, any lease."""
    lab.settings(rollout={"bake": "2s", "max_in_flight": 3, "on_unchanged": "skip"})
    lab.secret(
        "login",
        {"web": {"file": "user"}, "admin": {"file": "password"}},
        files={"user": {"field": "user"}, "password": {"template": "{{ password }}"}},
    )
    lab.rotate("login", user="shop")
    lab.issued(
        "tls",
        {"admin": {}},
        pki={"mount": Authority(lab).mount, "role": "web", "common_name": "www.example.net"},
        files={"cert": {"field": "certificate"}, "key": {"field": "private_key"}},
    )
    lab.issued(
        "token", {"admin": {}}, leased={"path": f"{database.mount}/creds/app"}, format="json"
    )
    lab.service("admin", replicas=1)


def _configure_status(lab):
    """Turn the status in Vault on, with a trigger and a tree, which have fields of their own."""
    tree = {
        "kv": {"mount": lab.mount, "prefix": "apps/"},
        "name": lab.name("app_{path}"),
        "format": "json",
        "mirror": "always",
    }
    lab.settings(
        vault={**lab.vault_settings(), "status": {"mount": lab.mount}},
        poll={"interval": "500ms", "trigger": {"mount": lab.mount, "path": "trigger"}},
        trees=[tree],
    )
    lab.rotate("apps/mail")


def _configure_aliases_and_requests(lab):
    """Add a secret whose two files have aliases, and turn the requests in Vault on."""
    files = {"user": {"field": "user"}, "password": {"field": "password"}}
    lab.secret("named", {"shelf": {"file": "password", "target": "pw"}}, files=files, alias=True)
    lab.rotate("named", user="shelf")
    lab.settings(vault={**lab.vault_settings(), "requests": {"mount": lab.mount}})


def _use_aliases_and_requests(lab):
    """Deploy a service on an alias and rotate that; write a sound and a mistyped request."""
    lab.service("shelf", replicas=1, secrets=[(lab.name("named_password"), "pw")])
    lab.rotate("named", user="shelf")
    path = f"bridge-requests/{lab.name('bridge')}"
    lab.vault.write(lab.mount, path, command="pause", secret=lab.name("refused"), reason="a test")
    lab.vault.write(lab.mount, path, command="paws")


def _show_layout_2(lab, show):
    show("wait", f"{lab.mount}/pw", "--timeout", "0", **vault_environ(lab))
    for name in ("login", "tls", "token"):
        show("status", lab.name(name))
    show("policy", "--reader")


def _add_hand_made_secret(lab):
    lab.swarm.create_secret(lab.name("old_v1"), lab.rotate("old").encode())
    lab.secret("old", {"old": {"target": "old"}})
    lab.service("old", replicas=1, secrets=[(lab.name("old_v1"), "old")])


def vault_environ(lab):
    """Return the variables by which ``wait`` finds Vault."""
    return {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}


def status_documents(lab):
    """Return the data of each status document in Vault, by its path below the instance."""
    folder = f"bridge-status/{lab.name('bridge')}"
    listed = lab.vault.call("LIST", f"{lab.mount}/metadata/{folder}/secrets")
    paths = ["bridge", "index", *(f"secrets/{name}" for name in listed["data"]["keys"])]
    top = lab.vault.call("LIST", f"{lab.mount}/metadata/{folder}")["data"]["keys"]
    if "requests" in top:
        paths.append("requests")
    if "list/" in top:
        pages = lab.vault.call("LIST", f"{lab.mount}/metadata/{folder}/list")["data"]["keys"]
        paths += [f"list/{page}" for page in pages]
    return {path: lab.vault.get(f"{lab.mount}/data/{folder}/{path}")["data"] for path in paths}


def unpacked(data):
    """Return a status document's fields, which a large one has in a single string."""
    return json.loads(data["packed"]) if "packed" in data else data


def document_keys(documents):
    """Return the fields of status documents, as ``vault:secrets.seen.version``."""
    keys = set()
    for path, data in documents.items():
        keys.update(_keys(unpacked(data), f"vault:{path.partition('/')[0]}"))
    # The keys of these two mappings are paths and names of secrets.
    by_name = ("vault:index.paths.", "vault:index.unresolved.")
    return {key for key in keys if not key.startswith(by_name)}


def _keys(value, path):
    if isinstance(value, dict):
        for key, part in value.items():
            yield f"{path}.{key}"
            yield from _keys(part, f"{path}.{key}")
    elif isinstance(value, list):
        for part in value:
            yield from _keys(part, f"{path}[]")
