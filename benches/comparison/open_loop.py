"""Open-loop load for benches/fairness. Requests are due on a fixed schedule, and each latency counts from the due time."""

import selectors
import socket
import time
from collections import deque
from dataclasses import dataclass, field

from resp import connect

# Beyond this many connections, due REST requests wait in the client.
CONNECTIONS_MAX = 9000


@dataclass
class Result:
    """What became of the requests of one run."""

    # The due time and the latency of each request that succeeded, in seconds from the start.
    served: list[tuple[float, float]] = field(default_factory=list)
    refused: int = 0
    failed: int = 0

    def percentile_ms(self, share: float) -> float:
        """A percentile of the latencies."""
        latencies = sorted(latency for _, latency in self.served)
        return 1000 * latencies[int(share * (len(latencies) - 1))]

    def rate(self, start: float, end: float, within: float = float("inf")) -> float:
        """The requests per second that succeeded between two times, each with at most this latency."""
        return sum(start <= due + latency < end and latency <= within for due, latency in self.served) / (end - start)


@dataclass
class Pipeline:
    """A Redis connection, with the due times of its unanswered requests."""

    connection: socket.socket
    due: deque[float] = field(default_factory=deque)
    unsent: int = 0
    lines: int = 0


def redis(port: int, request: bytes, reply_lines: int, rate: float, seconds: float, connections: int) -> Result:
    """Sends a pipeline of commands `rate` times per second without waiting for replies, and then reads the backlog."""
    selector, result = selectors.DefaultSelector(), Result()
    pipelines = [Pipeline(connect(port)) for _ in range(connections)]
    for pipeline in pipelines:
        pipeline.connection.setblocking(False)
        selector.register(pipeline.connection, selectors.EVENT_READ, pipeline)
    many, start, issued, total = memoryview(request * 64), time.monotonic(), 0, int(rate * seconds)
    while len(result.served) < total:
        while issued < total and issued / rate <= time.monotonic() - start:
            pipelines[issued % connections].due.append(issued / rate)
            pipelines[issued % connections].unsent += len(request)
            issued += 1
        for pipeline in (pipeline for pipeline in pipelines if pipeline.unsent):
            try:
                pipeline.unsent -= pipeline.connection.send(many[-pipeline.unsent % len(request) :][: pipeline.unsent])
            except BlockingIOError:
                continue
        for ready, _ in selector.select(0.001):
            pipeline = ready.data
            if not (data := pipeline.connection.recv(1 << 20)):
                raise ConnectionError("the router closed a connection")
            # No value contains a minus sign, so a line that starts with one is an error.
            result.failed += data.count(b"\n-") + data.startswith(b"-")
            pipeline.lines += data.count(b"\n")
            while pipeline.lines >= reply_lines:
                pipeline.lines -= reply_lines
                due = pipeline.due.popleft()
                result.served.append((due, time.monotonic() - start - due))
    for pipeline in pipelines:
        pipeline.connection.close()
    return result


@dataclass
class Exchange:
    """An HTTP connection, with its current request."""

    connection: socket.socket
    due: float = 0
    head: bytes = b""
    # The bytes of the response that have yet to arrive, or None before its head has.
    left: int | None = None

    def read(self, buffer: bytearray) -> bool:
        """Reads what has arrived. Returns whether the response is complete."""
        if not (count := self.connection.recv_into(buffer)):
            raise ConnectionError("the router closed a connection")
        if self.left is None:
            self.head = bytes(buffer[: buffer.index(b"\r\n\r\n") + 4])
            self.left = len(self.head) + int(self.head.lower().split(b"content-length:")[1].split()[0])
        self.left -= count
        return self.left == 0


def rest(port: int, request: bytes, rate: float, seconds: float, connections_max: int = CONNECTIONS_MAX) -> Result:
    """Sends a request `rate` times per second, each on a connection that is idle, and then waits for all responses."""
    selector, result, buffer = selectors.DefaultSelector(), Result(), bytearray(1 << 20)
    idle: list[Exchange] = []
    start, issued, busy, total = time.monotonic(), 0, 0, int(rate * seconds)
    while (issued < total and time.monotonic() - start < seconds) or busy:
        while issued < total and busy < connections_max and issued / rate <= time.monotonic() - start < seconds:
            exchange = idle.pop() if idle else Exchange(connect(port))
            exchange.due, exchange.left, issued, busy = issued / rate, None, issued + 1, busy + 1
            selector.register(exchange.connection, selectors.EVENT_READ, exchange)
            exchange.connection.sendall(request)
        for ready, _ in selector.select(0.001):
            exchange = ready.data
            if not exchange.read(buffer):
                continue
            selector.unregister(exchange.connection)
            busy -= 1
            if exchange.head.startswith(b"HTTP/1.1 200"):
                result.served.append((exchange.due, time.monotonic() - start - exchange.due))
            elif exchange.head.startswith(b"HTTP/1.1 503") and b"retry-after" in exchange.head.lower():
                result.refused += 1
            else:
                result.failed += 1
            if b"connection: close" in exchange.head.lower():
                exchange.connection.close()
            else:
                idle.append(exchange)
    for exchange in idle:
        exchange.connection.close()
    return result
