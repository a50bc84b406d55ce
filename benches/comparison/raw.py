"""Measures large values over the raw route and over the Redis port of one cluster, in alternating rounds. `benches/raw` runs this."""

import argparse
import itertools
import os
import random
import signal
import statistics
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from resp import connect, encode
from servers import Machine, System

KEYS = [f"artifact:{number}" for number in range(64)]
ROUND_SECONDS = 0.5
RATIO_MAX = 1.2


@dataclass
class Exchange:
    """One request for each key, and the response that each must get."""

    port: int
    requests: list[bytes]
    # The response's first bytes, the bytes that end its head, and the number of bytes after those.
    start: bytes
    head_end: bytes
    body_bytes: int

    def cpu_us(self, system: System) -> float:
        """Sends the requests one at a time for a round, and returns the servers' CPU time per request."""
        with connect(self.port) as connection, connection.makefile("rb") as responses:
            before, end = system.cpu_seconds(), time.monotonic() + ROUND_SECONDS
            for count, request in enumerate(itertools.cycle(self.requests), 1):
                connection.sendall(request)
                head = responses.readline()
                if not head.startswith(self.start):
                    raise RuntimeError(f"port {self.port} responded with {head!r}")
                while not head.endswith(self.head_end):
                    head += responses.readline() or sys.exit("the connection was closed")
                responses.read(self.body_bytes)
                if count >= len(self.requests) and time.monotonic() >= end:
                    break
            return (system.cpu_seconds() - before) / count * 1e6


def exchanges(system: System, value: bytes) -> dict[str, tuple[Exchange, Exchange]]:
    """Returns each operation over the Redis port and over the raw route. The writes come first, because the reads need them."""

    def http(method: str, body: bytes) -> list[bytes]:
        head = f"HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n"
        return [f"{method} /api/cache/raw/default/{key} {head}".encode() + body for key in KEYS]

    redis, rest = system.ports[0], system.rest_port
    return {
        "`PUT` and `SET`": (
            Exchange(redis, [encode("SET", key, value, "EX", 3_600) for key in KEYS], b"+OK", b"\r\n", 0),
            Exchange(rest, http("PUT", value), b"HTTP/1.1 204", b"\r\n\r\n", 0),
        ),
        "`GET`": (
            Exchange(redis, [encode("GET", key) for key in KEYS], b"$%d" % len(value), b"\r\n", len(value) + 2),
            Exchange(rest, http("GET", b""), b"HTTP/1.1 200", b"\r\n\r\n", len(value)),
        ),
    }


def compare(system: System, value: bytes, rounds: int) -> list[float]:
    """Prints the table, and returns its ratios. Each is the median of the rounds' ratios, which cancels slow drifts."""
    print("| request | Redis port, µs | raw route, µs | ratio |\n| --- | --: | --: | --: |")
    ratios = []
    for name, pair in exchanges(system, value).items():
        samples: list[list[float]] = [[], []]
        for _ in range(1 + rounds):
            for index in random.sample(range(2), 2):
                samples[index].append(pair[index].cpu_us(system))
        redis, raw = (figures[1:] for figures in samples)
        ratios.append(statistics.median(ours / theirs for ours, theirs in zip(raw, redis, strict=True)))
        print(f"| {name} | {statistics.median(redis):,.0f} | {statistics.median(raw):,.0f} | {ratios[-1]:.2f} |", flush=True)
    return ratios


def main() -> None:
    """Checks the arguments and the machine, and runs the benchmark."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--value-bytes", type=int, default=500_000)
    parser.add_argument("--check", action="store_true", help=f"fail if a ratio is above {RATIO_MAX}")
    arguments = parser.parse_args()
    cores = sorted(os.sched_getaffinity(0))
    if len(cores) < 2:
        sys.exit("the benchmark needs two cores: one for the servers and one for the load")
    os.sched_setaffinity(0, {cores[1]})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Machine(cores[0]) as machine:
        system = machine.ringhold("Ringhold", arguments.binary.resolve())
        ratios = compare(system, random.randbytes(arguments.value_bytes), arguments.rounds)
    if arguments.check and max(ratios) > RATIO_MAX:
        sys.exit(f"the raw route costs more than {RATIO_MAX} times the Redis port")


if __name__ == "__main__":
    main()
