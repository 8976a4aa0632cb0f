"""Minimal clients for each backend's protocol: enough to log in and run one query."""

import socket
import struct
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import closing

import pymysql

from tests.support.processes import WAIT_TIMEOUT

HOST = "127.0.0.1"


class Refused(Exception):
    """The server says that it does not accept the credential. Other failures are ``OSError``."""


class Client(ABC):
    """One connection."""

    @abstractmethod
    def log_in(self, user: str, password: str) -> None:
        """Raise ``Refused`` or ``OSError`` unless the server accepts a credential."""

    @abstractmethod
    def ask(self) -> None:
        """Run a query that needs a login. Raises ``OSError``; ``ConnectionError`` if closed."""

    @abstractmethod
    def close(self) -> None:
        """Disconnect."""


def accepts(connect: Callable[[], Client], user: str, password: str) -> bool:
    """Log in, run a query and disconnect; return False only for a refusal."""
    with closing(connect()) as client:
        try:
            client.log_in(user, password)
        except Refused:
            return False
        client.ask()
    return True


class MysqlClient(Client):
    """Reads the table ``shop.orders``."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._connection: pymysql.Connection | None = None

    def log_in(self, user: str, password: str) -> None:
        try:
            self._connection = pymysql.connect(
                host=HOST,
                port=self._port,
                user=user,
                password=password,
                database="shop",
                ssl_disabled=True,
            )
        except pymysql.MySQLError as error:
            raise (Refused if error.args[0] in (1045, 1698) else OSError)(error.args[0]) from None

    def ask(self) -> None:
        assert self._connection
        try:
            self._connection.cursor().execute("SELECT * FROM shop.orders")
        except pymysql.MySQLError as error:
            closed = error.args[0] in (1927, 2006, 2013)
            raise (ConnectionError if closed else OSError)(error.args[0]) from None

    def close(self) -> None:
        if self._connection and self._connection.open:
            self._connection.close()


class _SocketClient(Client):
    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection((HOST, port), WAIT_TIMEOUT)

    def close(self) -> None:
        self._socket.close()

    def _read(self, size: int) -> bytes:
        read = b""
        while len(read) < size:
            if not (piece := self._socket.recv(size - len(read))):
                raise ConnectionError("closed by the server")
            read += piece
        return read


def _expect(actual: object, expected: object) -> None:
    if actual != expected:
        raise OSError(f"the server answers {actual!r}")


class RedisClient(_SocketClient):
    """Writes the key ``shop:seen``."""

    def log_in(self, user: str, password: str) -> None:
        answer = self._call("AUTH", user, password)
        if answer.startswith(b"-WRONGPASS"):
            raise Refused
        _expect(answer, b"+OK\r\n")

    def ask(self) -> None:
        _expect(self._call("SET", "shop:seen", "1"), b"+OK\r\n")

    def _call(self, *words: str) -> bytes:
        parts = "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        self._socket.sendall(f"*{len(words)}\r\n{parts}".encode())
        line = b""
        while not line.endswith(b"\r\n"):
            line += self._read(1)
        return line


_START_OK, _TUNE, _TUNE_OK, _OPEN, _OPEN_OK, _CLOSE = ((10, n) for n in (11, 30, 31, 40, 41, 50))
_CHANNEL_OPEN, _CHANNEL_OPEN_OK = (20, 10), (20, 11)


def _long(content: bytes) -> bytes:
    return struct.pack("!I", len(content)) + content


def _short(content: bytes) -> bytes:
    return bytes([len(content)]) + content


class AmqpClient(_SocketClient):
    """Opens channels in the virtual host ``shop``, by AMQP 0-9-1."""

    _channel = 0

    def log_in(self, user: str, password: str) -> None:
        self._socket.sendall(b"AMQP\0\0\x09\x01")
        self._receive()
        # Without this capability a refusal is only a closed connection.
        capability = _long(_short(b"authentication_failure_close") + b"t\1")
        login = _short(b"PLAIN") + _long(f"\0{user}\0{password}".encode()) + _short(b"en_US")
        self._send(_START_OK, _long(_short(b"capabilities") + b"F" + capability) + login)
        method, arguments = self._receive()
        if method == _CLOSE and b"ACCESS_REFUSED" in arguments:
            raise Refused
        _expect(method, _TUNE)
        self._send(_TUNE_OK, arguments[:6] + b"\0\0")  # its limits, and no heartbeats
        self._send(_OPEN, _short(b"shop") + b"\0\0")
        _expect(self._receive()[0], _OPEN_OK)

    def ask(self) -> None:
        self._channel += 1
        self._send(_CHANNEL_OPEN, b"\0", self._channel)
        method, _ = self._receive()
        if method == _CLOSE:
            raise ConnectionError("closed by the server")
        _expect(method, _CHANNEL_OPEN_OK)

    def _send(self, method: tuple[int, int], arguments: bytes, channel: int = 0) -> None:
        frame = _long(struct.pack("!HH", *method) + arguments)
        self._socket.sendall(struct.pack("!BH", 1, channel) + frame + b"\xce")

    def _receive(self) -> tuple[tuple[int, ...], bytes]:
        _, _, size = struct.unpack("!BHI", self._read(7))
        frame = self._read(size + 1)
        return struct.unpack("!HH", frame[:4]), frame[4:-1]


def _ber(tag: int, content: bytes) -> bytes:
    return bytes([tag, 0x82]) + struct.pack("!H", len(content)) + content


class LdapClient(_SocketClient):
    """Binds as an entry of ``USERS``, and asks who it is."""

    USERS = "ou=services,dc=example,dc=net"

    def log_in(self, user: str, password: str) -> None:
        self._name = f"cn={user},{self.USERS}".encode()
        bind = _ber(0x02, b"\3") + _ber(0x04, self._name) + _ber(0x80, password.encode())
        code, _ = self._call(_ber(0x60, bind))
        if code == 49:
            raise Refused
        _expect(code, 0)

    def ask(self) -> None:
        code, rest = self._call(_ber(0x77, _ber(0x80, b"1.3.6.1.4.1.4203.1.11.3")))
        _expect((code, rest.lower().endswith(self._name.lower())), (0, True))

    def _call(self, operation: bytes) -> tuple[int, bytes]:
        """Return the result code, and what follows it."""
        self._socket.sendall(_ber(0x30, _ber(0x02, b"\1") + operation))
        _, size = self._read(2)
        if size & 0x80:
            size = int.from_bytes(self._read(size & 0x7F))
        result = self._read(size).partition(b"\x0a\x01")[2]
        return result[0], result[1:]
