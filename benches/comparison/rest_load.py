"""The load generator for the REST API. Each client sends its next request when it has the whole response to the last one."""

import itertools
import json
import selectors
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack

from load import REPLY_TIMEOUT_SECONDS, SETTLE_SECONDS, Sample
from resp import connect
from servers import System


def get(key: str) -> bytes:
    """Encodes the request that reads a key."""
    return f"GET /api/cache/get/{key} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()


def post(operation: str, body: bytes) -> bytes:
    """Encodes a request with a JSON body."""
    head = f"POST /api/cache/{operation} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
    return f"{head}Content-Length: {len(body)}\r\n\r\n".encode() + body


def item(key: str, value: bytes) -> bytes:
    """Encodes an item whose value is JSON text."""
    return b'{"key":%b,"value":%b}' % (json.dumps(key).encode(), value)


def is_whole(response: bytes) -> bool:
    """Whether a response has arrived completely. Raises `RuntimeError` if it reports a failure."""
    head, separator, body = response.partition(b"\r\n\r\n")
    if not separator or len(body) < int(head.lower().partition(b"content-length:")[2].partition(b"\r")[0]):
        return False
    if not head.startswith(b"HTTP/1.1 200") or (b'"failed_count":' in body and b'"failed_count":0' not in body):
        raise RuntimeError(f"the response is {response[:500]!r}")
    return True


class RestLoad:
    """Requests for one system, which are repeated in order."""

    def __init__(self, requests: list[bytes], system: System, clients: int = 48) -> None:
        self.requests: Iterator[bytes] = itertools.cycle(requests)
        self.system, self.clients = system, clients

    def run(self, seconds: float) -> Sample:
        """Runs one round on new connections."""
        cpu, start = self.system.cpu_seconds(), time.perf_counter()
        count = self.send_while(lambda _: time.perf_counter() < start + seconds)
        elapsed = time.perf_counter() - start
        time.sleep(SETTLE_SECONDS)
        return Sample((self.system.cpu_seconds() - cpu) / count * 1e6, count / elapsed, elapsed * self.clients / count * 1e6, count)

    def send_while(self, is_wanted: Callable[[int], bool]) -> int:
        """Sends requests while `is_wanted` holds for the number that have been sent, and returns that number."""
        with ExitStack() as stack:
            selector = stack.enter_context(selectors.DefaultSelector())
            received: dict[socket.socket, bytes] = {}
            for _ in range(self.clients):
                connection = stack.enter_context(connect(self.system.rest_port))
                selector.register(connection, selectors.EVENT_READ, connection)
                connection.sendall(next(self.requests))
                received[connection] = b""
            sent = self.clients
            while received:
                if not (events := selector.select(REPLY_TIMEOUT_SECONDS)):
                    raise TimeoutError(f"{self.system.name}: a response is missing")
                for connection in (event.data for event, _ in events):
                    if not (data := connection.recv(1 << 18)):
                        raise RuntimeError(f"{self.system.name} has closed a connection")
                    received[connection] += data
                    if not is_whole(received[connection]):
                        continue
                    del received[connection]
                    if is_wanted(sent):
                        connection.sendall(next(self.requests))
                        received[connection], sent = b"", sent + 1
            return sent
