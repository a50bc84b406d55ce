"""The noisy tenants of benches/fairness. Each uses the namespace `db1`, and runs until its process is killed."""

import json
import selectors
import socket
import time
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass

from resp import connect, encode
from servers import System

SORT = "local t = {} for i = 1, 50000 do t[i] = i * 7919 % 50021 end table.sort(t, function(a, b) return tostring(a) < tostring(b) end)"
DONE = b"$4\r\ndone\r\n"


@dataclass
class Noise:
    """A workload, with the data that it needs."""

    name: str
    run: Callable[[System], None]
    setup: Callable[[], list[bytes]] = list


def logged_in(system: System) -> socket.socket:
    """Opens a connection to the noisy tenant's database."""
    connection = connect(system.ports[0])
    connection.sendall(encode("SELECT", 1))
    connection.recv(16)
    return connection


def run_all(connection: socket.socket, commands: list[bytes]) -> None:
    """Runs commands one after the other. Their replies must be short."""
    for command in commands:
        connection.sendall(command)
        if (reply := connection.recv(1024)).startswith(b"-"):
            raise RuntimeError(f"the setup failed: {reply!r}")


def repeat(system: System, connections: int, commands: Callable[[int], bytes]) -> None:
    """Sends each connection's commands again as soon as all their replies have arrived."""
    selector = selectors.DefaultSelector()
    for index in range(connections):
        connection, request = logged_in(system), commands(index) + encode("ECHO", "done")
        selector.register(connection, selectors.EVENT_READ, (connection, request, bytearray()))
        connection.sendall(request)
    while True:
        for ready, _ in selector.select():
            connection, request, tail = ready.data
            tail[:] = (tail + connection.recv(1 << 20))[-len(DONE) :]
            if tail == DONE:
                tail.clear()
                connection.sendall(request)


def transaction(commands: list[bytes]) -> bytes:
    """Wraps commands in MULTI and EXEC."""
    return encode("MULTI") + b"".join(commands) + encode("EXEC")


def elements(key: str, count: int) -> list[bytes]:
    """The commands that fill a list."""
    return [encode("RPUSH", key, *(f"element-{n}" for n in range(start, start + 1000))) for start in range(0, count, 1000)]


def streams(system: System) -> None:
    """Opens 1,000 event streams that never read, and writes nonstop."""
    listeners = [connect(system.rest_port) for _ in range(1000)]
    for listener in listeners:
        listener.sendall(b"GET /api/cache/events HTTP/1.1\r\nHost: localhost\r\nX-Cache-Namespace: db1\r\n\r\n")
    repeat(system, 4, lambda index: b"".join(encode("SET", f"watched:{index}:{n}", n) for n in range(100)))


def waits(system: System) -> None:
    """Blocks ten connections on 1,000 empty lists each."""
    blocked = [logged_in(system) for _ in range(10)]
    for index, connection in enumerate(blocked):
        connection.sendall(encode("BLPOP", *(f"inbox:{index}:{n}" for n in range(1000)), 0))
    time.sleep(3600)


def scores() -> list[bytes]:
    """The commands that fill a sorted set with 800,000 members."""
    pairs = [str(part) for n in range(800_000) for part in (n * 7919 % 800_011, f"m{n}")]
    return [encode("ZADD", "scores", *pairs[start : start + 4000]) for start in range(0, len(pairs), 4000)]


def export_and_import(system: System) -> None:
    """Exports the sorted set and imports it again, nonstop, as backup and restore do."""
    opener, base = urllib.request.build_opener(urllib.request.ProxyHandler({})), f"http://127.0.0.1:{system.rest_port}/api/cache"
    headers = {"X-Cache-Namespace": "db1", "Content-Type": "application/x-ndjson"}
    while True:
        with opener.open(urllib.request.Request(f"{base}/export?format=ndjson&pattern=scores", headers=headers)) as response:
            exported = response.read()
        with opener.open(urllib.request.Request(f"{base}/import", exported, headers)) as response:
            json.load(response)


NOISES = [
    Noise(
        "pipelines of 600 `LPOS` on 90,000 elements",
        lambda system: repeat(system, 1, lambda _: encode("LPOS", "history", "absent") * 600),
        lambda: elements("history", 90_000),
    ),
    Noise(
        "`LREM` on 300,000 elements",
        lambda system: repeat(system, 4, lambda _: encode("LREM", "long", 0, "absent")),
        lambda: elements("long", 300_000),
    ),
    Noise("16 scripts that loop", lambda system: repeat(system, 16, lambda _: encode("EVAL", "while true do end", 0))),
    Noise("32 scripts that sort with a callback", lambda system: repeat(system, 32, lambda _: encode("EVAL", SORT, 0))),
    Noise(
        "50 clients with transactions of 1,000 keys",
        lambda system: repeat(system, 50, lambda index: transaction([encode("INCR", f"count:{index}:{n}") for n in range(1000)])),
    ),
    Noise(
        "transactions that build 2,000 bitmaps of 1 MB",
        lambda system: repeat(system, 1, lambda _: transaction([encode("SETBIT", f"seen:{n}", 8_000_000, 1) for n in range(2000)])),
    ),
    Noise("10 `BLPOP` on 1,000 keys each", waits),
    Noise("1,000 event streams that never read", streams),
    Noise("export and import of 800,000 members", export_and_import, scores),
]
