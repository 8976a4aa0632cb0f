"""The shop on MongoDB, which has views, but neither triggers nor routines."""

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
        self._servers = []
        self._start(folder, options)
        self._create_root()

    def start_replica_set(self, members):
        """Replace the server by a set without TLS. The first member has the shop's port."""
        self.close()
        key = self.folder / "key"
        key.touch(0o600)
        key.write_text(self.password)
        for member in members:
            port = member.partition(":")[2]
            folder = self.folder / port
            folder.mkdir()
            options = [f"--dbpath={folder}", f"--bind_ip={HOST}", f"--port={port}"]
            self._start(folder, [*options, "--nounixsocket", "--replSet=rs", f"--keyFile={key}"])
        with pymongo.MongoClient(HOST, self.port, directConnection=True) as client:
            listed = [{"_id": number, "host": host} for number, host in enumerate(members)]
            client.admin.command("replSetInitiate", {"_id": "rs", "members": listed})
        self.client = f"mongosh --host rs/{','.join(members)} --file login.js"
        self._create_root()
        self.create_schema()

    def _start(self, folder, options):
        server = Server([self.program, *options], folder / "log", self.environ)
        self._servers.append(server)
        server.wait_until(lambda: "Waiting for connections" in server.log.read_text())

    def _create_root(self):
        with pymongo.MongoClient(HOST, self.port) as client:
            client.admin.command("createUser", "root", pwd=self.password, roles=["root"])
        self._root = f"mongodb://root:{self.password}@{HOST}:{self.port}/?authSource=admin"

    def _prepare_shell(self):
        self.environ |= {"PATH": f"{_PROGRAMS}:{self.environ['PATH']}", "PORT": str(self.port)}
        self.environ["NODE_COMPILE_CACHE"] = str(self.folder.parent / "node-cache")
        settings = self.folder / ".mongodb/mongosh/config"
        settings.parent.mkdir(parents=True, exist_ok=True)
        settings.write_text(json.dumps(_OFFLINE))
        login = f'db.getSiblingDB("admin").auth("root", "{self.password}");'
        (self.folder / "login.js").write_text(login)

    def close(self):
        while self._servers:
            self._servers.pop().kill()

    def execute(self, *command, database=DATABASE, **fields):
        with pymongo.MongoClient(self._root) as client:
            return client[database].command(*command, **fields)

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

    def connect_by(self, dsn):
        return pymongo.MongoClient(dsn)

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
