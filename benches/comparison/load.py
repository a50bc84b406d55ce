"""The load generator. Each client sends its next request when it has the whole reply to the last one."""

import itertools
import random
import selectors
import socket
import statistics
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass

from resp import connect, encode
from servers import System
from workloads import CHANNEL, FRESH, Request, Workload

# Requests are encoded before the run, for about this many keys or bytes, and then repeated.
PREPARED_KEYS = 40_000
PREPARED_BYTES = 30_000_000
REPLY_TIMEOUT_SECONDS = 10
# The time that replicas get to finish their work before the servers' CPU time is read.
SETTLE_SECONDS = 0.01


@dataclass(frozen=True)
class Sample:
    """The result of one round."""

    cpu_us: float
    per_second: float
    latency_us: float
    operations: float


@dataclass
class Client:
    """A connection, and its position in the prepared requests."""

    connection: socket.socket
    jobs: Iterator[list[Request]]
    remaining: Iterator[Request]
    missing_lines: int = 0
    started: float = 0.0


class Load:
    """One workload, prepared for one system."""

    def __init__(self, workload: Workload, system: System) -> None:
        self.workload, self.system = workload, system
        self.numbers = itertools.count(10_000_000)
        shards: dict[int, list[bytes]] = {}
        for key in workload.keys.all():
            shards.setdefault(system.ports[system.shard_of(key)], []).append(key)
        # A cluster client splits a batch among the shards.
        self.batch = max(1, round(workload.batch / len(shards)))
        keys = min(PREPARED_KEYS, PREPARED_BYTES // max(1, workload.keys.value_bytes))
        self.jobs = {port: [self.job(owned) for _ in range(keys // self.batch // len(shards))] for port, owned in shards.items()}

    def job(self, keys: list[bytes]) -> list[Request]:
        """Prepares the round trips for one batch of random keys."""
        requests = self.workload.requests(random.choices(keys, k=self.batch), len(self.system.ports) == 1)
        if not self.system.needs_wait:
            return requests
        return [Request(request.data + encode("WAIT", 1, 0), request.lines + 1) for request in requests]

    def run(self, seconds: float) -> Sample:
        """Runs one round on new connections."""
        with ExitStack() as stack:
            selector = stack.enter_context(selectors.DefaultSelector())
            clients = []
            for port in itertools.islice(itertools.cycle(self.jobs), self.workload.clients):
                connection, jobs = stack.enter_context(connect(port)), self.jobs[port]
                connection.sendall(encode("PING"))
                connection.recv(64)
                first = random.randrange(len(jobs))
                clients.append(Client(connection, itertools.cycle(jobs[first:] + jobs[:first]), iter(())))
                selector.register(connection, selectors.EVENT_READ, clients[-1])
            if self.workload.keys == CHANNEL:
                subscriber = stack.enter_context(connect(self.system.ports[0]))
                subscriber.sendall(encode("SUBSCRIBE", CHANNEL.all()[0]))
                subscriber.recv(1024)
                selector.register(subscriber, selectors.EVENT_READ)
            cpu, start = self.system.cpu_seconds(), time.perf_counter()
            latencies = self.drive(selector, clients, start + seconds)
            elapsed = time.perf_counter() - start
            time.sleep(SETTLE_SECONDS)
            cpu = self.system.cpu_seconds() - cpu
        operations = len(latencies) * self.batch / self.workload.keys_per_operation
        return Sample(cpu / operations * 1e6, operations / elapsed, statistics.median(latencies) * 1e6, operations)

    def drive(self, selector: selectors.BaseSelector, clients: list[Client], end: float) -> list[float]:
        """Keeps the clients busy until `end`. Returns the latency of each job."""
        buffer, latencies, busy = bytearray(1 << 20), [], len(clients)
        for starting in clients:
            self.start_job(starting)
        while busy:
            events = selector.select(REPLY_TIMEOUT_SECONDS)
            if not events:
                raise TimeoutError(f"{self.system.name}, {self.workload.name}: a reply is missing")
            for event, _ in events:
                client: Client | None = event.data
                assert isinstance(event.fileobj, socket.socket)
                size = event.fileobj.recv_into(buffer)
                if size == 0 or (size < 4096 and b"\n-" in b"\n" + buffer[:size]):
                    raise RuntimeError(f"{self.system.name}, {self.workload.name}: the reply is {bytes(buffer[:size])!r}")
                if client is None:
                    continue
                client.missing_lines -= buffer.count(b"\n", 0, size)
                if client.missing_lines > 0 or self.send_next(client):
                    continue
                now = time.perf_counter()
                latencies.append(now - client.started)
                if now < end:
                    self.start_job(client)
                else:
                    busy -= 1
        return latencies

    def start_job(self, client: Client) -> None:
        """Sends the first request of the client's next job."""
        client.remaining, client.started = iter(next(client.jobs)), time.perf_counter()
        self.send_next(client)

    def send_next(self, client: Client) -> bool:
        """Returns false if the client's job has no more requests."""
        request = next(client.remaining, None)
        if request is None:
            return False
        client.missing_lines = request.lines
        is_short = len(request.data) < 256
        client.connection.sendall(request.data.replace(FRESH, b"%d" % next(self.numbers)) if is_short else request.data)
        return True
