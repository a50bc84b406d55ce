"""The keys and the clients of benches/patterns."""

import json
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from threading import Event
from typing import Any

from full_cluster import Cluster
from resp import Argument, connect, encode, store
from servers import WITHOUT_PROXY

BLOCK = 1_000
VALUE = "v" * 20
# The client's own limit for a whole request. The servers keep their default timeouts.
PATIENCE_SECONDS = 600


class Redis(ExitStack):
    """A connection that decodes replies, and raises `RuntimeError` for an error."""

    def __init__(self, port: int, database: int = 0) -> None:
        super().__init__()
        self.socket = self.enter_context(connect(port))
        self.socket.settimeout(PATIENCE_SECONDS)
        self.replies = self.enter_context(self.socket.makefile("rb"))
        self("SELECT", database)

    def __call__(self, *arguments: Argument) -> Any:
        return self.pipeline([encode(*arguments)])

    def pipeline(self, commands: list[bytes]) -> Any:
        """Returns the last reply."""
        self.socket.sendall(b"".join(commands))
        return [self.read() for _ in commands][-1]

    def read(self) -> Any:
        line = self.replies.readline().strip()
        if line[:1] in (b"-", b""):
            raise RuntimeError(line.decode() or "the connection was closed")
        if line[:1] == b"*":
            return [self.read() for _ in range(int(line[1:]))]
        if line[:1] == b"$":
            return None if line == b"$-1" else self.replies.readline().strip()
        return int(line[1:]) if line[:1] == b":" else line


class Users:
    """The keys `user:N:0` to `user:N:9` on one system."""

    def __init__(self, port: int) -> None:
        self.port, self.count = port, 0

    def grow(self, count: int) -> None:
        template = encode("MSET", *(word for n in range(BLOCK) for word in (f"user:#####{n // 10:02d}:{n % 10}", VALUE)))
        blocks = range(self.count // BLOCK, count // BLOCK)
        for first in range(0, len(blocks), 100):
            store(self.port, [template.replace(b"#####", b"%05d" % block) for block in blocks[first : first + 100]])
        self.count += len(blocks) * BLOCK

    def prefix(self, turn: int) -> str:
        """A prefix of ten keys. It differs in each turn, so that its records are not in the CPU's cache."""
        return f"user:{turn * 7_919 % (self.count // 10):07d}:"


def fetch(cluster: Cluster, path: str, body: object = None) -> bytes:
    """Sends a GET, or a POST if there is a body."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{cluster.rest_port}/api/cache/{path}", data, {"Content-Type": "application/json"})
    try:
        with WITHOUT_PROXY.open(request, timeout=PATIENCE_SECONDS) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        raise RuntimeError(f"{path} {body}: {error.code} {error.read()!r}") from error


def api(cluster: Cluster, path: str, body: object = None) -> Any:
    """Returns a response to which all ranges have contributed."""
    response = json.loads(fetch(cluster, path, body))
    expect(f"`complete` of {path}", response["complete"], True)
    return response


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise RuntimeError(f"{what} is {found}, not {expected}")


def timed(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


@contextmanager
def repeating(*works: Callable[[], object], pause: float = 0.005) -> Iterator[list[list[float]]]:
    """Repeats each piece of work in a thread of its own, at least once, and collects its durations. Its error is raised at the end."""
    is_over, durations = Event(), [list[float]() for _ in works]

    def repeat(work: Callable[[], object], own: list[float]) -> None:
        while not own or not is_over.wait(pause):
            own.append(timed(work))

    with ThreadPoolExecutor(len(works)) as pool:
        results = pool.map(repeat, works, durations)
        try:
            yield durations
        finally:
            is_over.set()
        list(results)
