"""A client that cannot hide a failure: each request resolves the name again and is sent once.

It runs standalone in a container's network namespace: ``client.py NAME...``. It asks the services
in turn, prints ``begun`` once each has answered, and its results as JSON when its input closes.
"""

import json
import random
import secrets
import select
import socket
import struct
import sys
import time
from collections import Counter

INTERVAL = 0.005
TIMEOUT = 2.0
_DNS = ("127.0.0.11", 53)
_POINTER = 0xC0


def resolve(name: str) -> list[str]:
    """Ask the engine's DNS server for the addresses of a service."""
    number = secrets.randbits(16)
    labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
    question = labels + b"\0" + struct.pack("!HH", 1, 1)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as resolver:
        resolver.settimeout(TIMEOUT)
        resolver.connect(_DNS)
        resolver.send(struct.pack("!6H", number, 0x0100, 1, 0, 0, 0) + question)
        answer = resolver.recv(4096)
    echoed, _, _, count, _, _ = struct.unpack("!6H", answer[:12])
    if echoed != number:
        raise OSError("an answer to another question")
    # Each record: name, type, class, time to live, length, address.
    addresses, offset = [], 12 + len(question)
    for _ in range(count):
        pointer = answer[offset] >= _POINTER
        offset = offset + 2 if pointer else answer.index(b"\0", offset) + 1
        addresses.append(socket.inet_ntoa(answer[offset + 10 : offset + 14]))
        offset += 14
    if not addresses:
        raise OSError("the name has no address")
    return addresses


def ask(address: str) -> None:
    """Send one request; raise ``OSError`` unless the answer is good."""
    with socket.create_connection((address, 80), TIMEOUT) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        answer = b""
        while piece := connection.recv(4096):
            answer += piece
    if answer.split(b" ")[1:2] != [b"200"]:
        raise OSError(f"it answered {answer[:40]!r}")


def request(name: str) -> str:
    """Send one request, and return its error or ""."""
    try:
        ask(random.choice(resolve(name)))
    except OSError as error:
        return str(error)
    return ""


def begin(name: str) -> None:
    """Wait for the first good answer."""
    end = time.monotonic() + 30.0
    while error := request(name):
        if time.monotonic() > end:
            sys.exit(error)
        time.sleep(INTERVAL)


def main(names: list[str]) -> None:
    """Send requests until the input closes."""
    for name in names:
        begin(name)
    print("begun", flush=True)
    requests, gap, last = 0, 0.0, time.monotonic()
    failures: Counter[str] = Counter()
    input_closed = False
    while not input_closed:
        began = time.monotonic()
        error = request(names[requests % len(names)])
        now = time.monotonic()
        requests += 1
        gap = max(gap, now - last)
        if error:
            failures[error] += 1
        else:
            last = now
        pause = max(0.0, INTERVAL - (now - began))
        input_closed = bool(select.select([sys.stdin], [], [], pause)[0])
    print(json.dumps({"requests": requests, "failures": failures, "longest_gap": gap}))


if __name__ == "__main__":
    main(sys.argv[1:])
