"""The shop on MongoDB, which has views, but neither triggers nor routines."""

from __future__ import annotations

import json
from contextlib import contextmanager

import pymongo

from tests.support.clients import HOST
from tests.support.lab import ROOT
from tests.support.processes import Server
from tests.support.shops.shop import DATABASE, USER, Shop

_PROGRAMS = ROOT / "build/mongodb/bin"
_OFFLINE = {"enableTelemetry": False, "updateURL": "", "snippetIndexSourceURLs": ""}


class MongoShop(Shop):
    kind = "mongodb"
    error = pymongo.errors.PyMongoError
    program = str(_PROGRAMS / "mongod")
    client = f"mongosh --host {HOST} --port $PORT --file login.js"

    def start_empty(self, folder):
        folder.mkdir()
        self._prepare_shell()
        pem = folder / "server.pem"
        pem.write_text(self.certificate.read_text() + self.key.read_text())
        options = [f"--dbpath={folder}", f"--bind_ip={HOST}", f"--port={self.port}", "--auth"]
        options += ["--nounixsocket", "--tlsMode=allowTLS", f"--tlsCertificateKeyFile={pem}"]
        options += [f"--tlsCAFile={self.authority.file}"]
        options += ["--tlsAllowConnectionsWithoutCertificates"]
        self._server = Server([self.program, *options], folder / "log", self.environ)
        self._server.wait_until(lambda: "Waiting for connections" in self._server.log.read_text())
        with pymongo.MongoClient(HOST, self.port) as client:
            client.admin.command("createUser", "root", pwd=self.password, roles=["root"])
        self._root = f"mongodb://root:{self.password}@{HOST}:{self.port}/?authSource=admin"

    def _prepare_shell(self):
        self.environ |= {"PATH": f"{_PROGRAMS}:{self.environ['PATH']}", "PORT": str(self.port)}
        settings = self.folder / ".mongodb/mongosh/config"
        settings.parent.mkdir(parents=True, exist_ok=True)
        settings.write_text(json.dumps(_OFFLINE))
        login = f'db.getSiblingDB("admin").auth("root", "{self.password}");'
        (self.folder / "login.js").write_text(login)

    def close(self):
        self._server.kill()

    def create_schema(self):
        with pymongo.MongoClient(self._root) as client:
            for user, role in ((USER, "dbOwner"), ("reporter", "read")):
                client[DATABASE].command("createUser", user, pwd=self.password, roles=[role])
            client[DATABASE].prices.insert_many([{} for _ in range(5)])
            client[DATABASE].command("create", "offers", viewOn="prices", pipeline=[])

    def connect(self, login):
        options = {"authSource": DATABASE, "retryReads": False, "retryWrites": False}
        client = pymongo.MongoClient(
            HOST, self.port, username=login[0], password=login[1], **options
        )
        try:
            client[DATABASE].command("ping")
        except self.error:
            client.close()
            raise
        return client

    def request(self, connection):
        connection[DATABASE].orders.insert_one({})
        connection[DATABASE].offers.find_one()

    def report(self):
        with self.connect(("reporter", self.password)) as client:
            assert client[DATABASE].offers.find_one()

    def migrate(self, login, number):
        with self.connect(login) as client:
            client[DATABASE].orders.create_index(f"extra{number}")
            client[DATABASE].command("collMod", "offers", viewOn="prices", pipeline=[])

    @contextmanager
    def long_report(self):
        """A reader cannot lock a collection, so it holds a cursor."""
        with self.connect(("reporter", self.password)) as client:
            cursor = client[DATABASE].prices.find(batch_size=2)
            next(cursor)
            yield
            assert len(list(cursor)) == 4

    def accounts(self):
        with pymongo.MongoClient(self._root) as client:
            return set(client.admin.system.users.distinct("user"))

    def dump(self):
        self.sh(f"mongodump --quiet --uri '{self._root}' --db {DATABASE} --archive=dump")

    def load_dump(self):
        self.sh(f"mongorestore --quiet --uri '{self._root}' --archive=dump")
