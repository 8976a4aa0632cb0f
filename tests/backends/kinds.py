"""Every kind of source, set up for the contract. A new kind is one function in ``KINDS``."""

from collections.abc import Callable
from dataclasses import replace

from tests.backends.scene import SECRET, Source, login_in, password_in
from tests.support.application import is_refusal
from tests.support.authority import Authority
from tests.support.database import Database
from tests.support.holders import Files
from tests.support.lab import Json, Lab


def _kv(lab: Lab, _: Database) -> Source:
    lab.rotate(SECRET)
    return Source(
        entry={"kv": {"mount": lab.mount, "path": SECRET, "field": "password"}},
        accepts=lambda files: files["value"] in lab.canaries,
        secrets=lambda files: [files["value"]],
        write=lambda: lab.rotate(SECRET),
    )


def _on_postgres(database: Database, entry: Json) -> Source:
    def accepts(files: Files) -> bool:
        code = database.postgres.login_error(*login_in(files), database=database.name)
        if code and not is_refusal(code):
            raise OSError(code)
        return not code

    return Source(entry=entry, accepts=accepts, secrets=password_in)


def _dynamic(database: Database, entry: Json) -> Source:
    database.role("app")
    return replace(_on_postgres(database, entry), alive=lambda: len(database.users()))


def _database(_: Lab, database: Database) -> Source:
    role = {"mount": database.mount, "role": "app"}
    return _dynamic(database, {"database": role, "format": "json"})


def _static(_: Lab, database: Database) -> Source:
    for role in "ab":
        database.static_role(role)
    roles = {"mount": database.mount, "roles": ["a", "b"]}
    return _on_postgres(database, {"static": roles, "format": "json"})


def _leased(_: Lab, database: Database) -> Source:
    return _dynamic(database, {"leased": {"path": f"{database.mount}/creds/app"}, "format": "json"})


def _files(_: Lab, database: Database) -> Source:
    files = {name: {"field": name} for name in ("username", "password")}
    return _dynamic(
        database, {"database": {"mount": database.mount, "role": "app"}, "files": files}
    )


NAMES = ("web.example.net", "www.example.net", "127.0.0.1")


def certificates(authority: Authority) -> Source:
    """Return a source of a certificate for ``NAMES`` and its key, with ``revoke`` on."""
    common, other, address = NAMES
    names = {"common_name": common, "alt_names": [other], "ip_sans": [address]}
    return Source(
        entry={
            "pki": {"mount": authority.mount, "role": "web", "ttl": "24h", "revoke": True, **names},
            "files": {"cert": {"field": "certificate"}, "key": {"field": "private_key"}},
        },
        accepts=lambda files: authority.accepts(files["cert"], files["key"]),
        secrets=lambda files: files["key"].splitlines()[1:2],
    )


KINDS: dict[str, Callable[[Lab, Database], Source]] = {
    "kv": _kv,
    "database": _database,
    "static": _static,
    "leased": _leased,
    "pki": lambda lab, _: certificates(Authority(lab)),
    "files": _files,
}
