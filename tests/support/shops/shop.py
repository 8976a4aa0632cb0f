"""The contract of a shop's database, and the application that uses it."""

import shlex
import sys
import threading
import uuid
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from pathlib import Path
from typing import Any, ClassVar

from tests.docs.pages import bash, tools
from tests.support.certificates import Authority
from tests.support.lab import ROOT
from tests.support.processes import eventually, free_port

Login = tuple[str, str]

DATABASE = "My-App_1"
USER = "Old-User"


class Shop(ABC):
    """A private server with TLS, the application's schema, its user, and the user ``reporter``.

    Attributes:
        password: The password of the administrator and of both users.
        environ: The administrator's shell.
        client: The command of the administrator's client.
        error: The base class of the driver's errors.
    """

    kind: ClassVar[str]
    client: ClassVar[str]
    error: ClassVar[type[Exception]]

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.port = free_port()
        self.password = uuid.uuid4().hex
        self.first_login = (USER, self.password)
        self.authority = Authority(folder / "ca")
        self.certificate, self.key = self.authority.issue("database")
        self.environ = {"PATH": tools(folder), "HOME": str(folder), "LC_ALL": "C.UTF-8"}
        self.start_empty(folder / "first")
        self.create_schema()

    def sh(self, script: str, code: int = 0) -> str:
        """Run commands as the administrator; return stdout and stderr."""
        output = bash(f"set -e; exec 2>&1\n{script}", self.folder, self.environ, code)
        print(f"$ {script}\n{output}")
        return output

    def script(self, action: str, flags: str = "", code: int = 0, options: str = "") -> str:
        """Print a script with further ``options``, and run it with ``flags``."""
        return self._script("vault-bridge", action, flags, code, options)

    def set_up_by_release_0_5_0(self, options: str = "") -> str:
        return self._set_up_by("e18580a3", options, 0)

    def set_up_by_release_0_6_0(self, options: str = "", code: int = 0) -> str:
        return self._set_up_by("be3f39d9", options, code)

    def _set_up_by(self, commit: str, options: str, code: int) -> str:
        """Run the script that a release printed, from the repository's history."""
        self.sh(f"mkdir -p {commit}; git -C {ROOT} archive {commit} bridge | tar -xC {commit}")
        program = f"env -C {commit} {sys.executable} -m bridge"
        return self._script(program, "setup", "", code, options)

    def _script(self, program: str, action: str, flags: str, code: int, options: str) -> str:
        if "--tls" not in options:
            options = f"--ca {self.authority.file} {options}"
        return self.sh(
            f"{program} database {action} --kind {self.kind} --database {DATABASE} --user {USER}"
            f" --address 127.0.0.1:{self.port} --client {shlex.quote(self.client)}"
            f" {options} > {action}.sh\nsh {action}.sh {flags}",
            code,
        )

    def leave(self, name: str = DATABASE, options: str = "") -> Login:
        """Run both steps of leaving, and return the static user's login."""
        options = f"--name {name} {options}"
        password = self.script("leave", "2>/dev/null", options=options).strip()
        self.script("leave", "--remove-access", options=options)
        return f"{name}_static", password

    def restore_to_an_empty_server(self) -> None:
        """Keep the address and the database, but no user."""
        self.dump()
        self.close()
        self.start_empty(self.folder / "second")
        self.load_dump()

    def accepts(self, login: Login) -> bool:
        try:
            self.connect(login).close()
        except self.error:
            return False
        return True

    def serve(self, login: Login) -> None:
        """Make one request on a new connection."""
        with closing(self.connect(login)) as connection:
            self.request(connection)

    @abstractmethod
    def start_empty(self, folder: Path) -> None: ...

    @abstractmethod
    def close(self) -> None: ...

    @abstractmethod
    def create_schema(self) -> None: ...

    @abstractmethod
    def connect(self, login: Login) -> Any: ...

    @abstractmethod
    def request(self, connection: Any) -> None:
        """Write and read, through every view, trigger and routine."""

    @abstractmethod
    def report(self) -> None:
        """Read as the reporting user."""

    @abstractmethod
    def migrate(self, login: Login, number: int) -> None:
        """Change a table, and define anew what the requests use."""

    @abstractmethod
    def long_report(self) -> AbstractContextManager[None]:
        """Hold a lock on one table, which requests only read."""

    @abstractmethod
    def accounts(self) -> set[str]:
        """Return the names of all users, also of locked ones."""

    @abstractmethod
    def dump(self) -> None: ...

    @abstractmethod
    def load_dump(self) -> None: ...


class Pool:
    """Three connections for each login, used in turn and replaced now and then. Nothing retries."""

    def __init__(self, shop: Shop) -> None:
        self.requests = 0
        self._shop = shop
        self._idle: dict[Login, deque[Any]] = {}

    def request(self, login: Login) -> bool:
        idle = self._idle.setdefault(login, deque())
        if idle and self.requests % 10 == 0:
            idle.popleft().close()
        while len(idle) < 3:
            idle.append(self._shop.connect(login))
        idle.rotate()
        self._shop.request(idle[0])
        self.requests += 1
        return True

    def close(self) -> None:
        for idle in self._idle.values():
            while idle:
                idle.pop().close()


@contextmanager
def requests_as(shop: Shop, login: Login) -> Iterator[None]:
    """Make requests before, during and after the block, and assert that none has failed."""
    pool, stopped = Pool(shop), threading.Event()
    failures: list[Exception] = []

    def run() -> None:
        while not stopped.wait(0.02):
            try:
                pool.request(login)
            except shop.error as error:
                failures.append(error)

    def await_more() -> None:
        count = pool.requests
        eventually(lambda: bool(failures) or pool.requests > count + 10)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        await_more()
        yield
        await_more()
    finally:
        stopped.set()
        thread.join()
        pool.close()
    print(f"{pool.requests} requests as {login[0]}")
    assert failures == []
