"""Builds and drives the load generator in benches/generator."""

import json
import os
import struct
import subprocess
import tempfile
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass, fields, replace
from functools import cache, reduce
from operator import add
from pathlib import Path

import rest_load
from resp import encode

CRATE = Path(__file__).resolve().parent.parent / "generator"
REPORTS_PER_SECOND = 4
# The generator has limited a result if more than this share of the requests started late, or if it used this much of its core.
LATE_MAX = 0.01
CORES_MAX = 0.9


@dataclass(frozen=True)
class Clients:
    """How the clients behave. Each connection carries one request at a time."""

    pool: int
    timeout: float
    retries: int


@dataclass(frozen=True)
class Requests:
    """Reads or writes of keys that exist."""

    # `get` or `set`.
    operation: str
    batch: int
    value_bytes: int

    def keys(self) -> list[str]:
        """At most 10,000 keys and about 5 MB, so that slow links can store them quickly."""
        return [f"key:{number}" for number in range(max(self.batch, min(10_000, 5_000_000 // self.value_bytes)))]

    def items(self) -> list[bytes]:
        """The Redis commands that store the keys. Each value is also a JSON string."""
        return [encode("SET", key, self.value()) for key in self.keys()]

    def value(self) -> bytes:
        """The value of every key."""
        return b'"%b"' % (b"v" * (self.value_bytes - 2))

    def encoded(self, protocol: str) -> list[bytes]:
        """Requests that together use each key once."""
        keys, encoder = self.keys(), self.for_rest if protocol == "rest" else self.for_redis
        return [encoder(keys[start : start + self.batch]) for start in range(0, len(keys) - self.batch + 1, self.batch)]

    def for_redis(self, keys: list[str]) -> bytes:
        """Encodes one Redis command."""
        name = ("M" if self.batch > 1 else "") + self.operation.upper()
        values = [self.value()] if self.operation == "set" else []
        return encode(name, *(part for key in keys for part in (key.encode(), *values)))

    def for_rest(self, keys: list[str]) -> bytes:
        """Encodes one REST request."""
        if self.operation == "get":
            return rest_load.post("get-batch", json.dumps(keys).encode()) if self.batch > 1 else rest_load.get(keys[0])
        items = b",".join(rest_load.item(key, self.value()) for key in keys)
        return rest_load.post("set-batch", b"[%b]" % items) if self.batch > 1 else rest_load.post("set", items)


@dataclass(frozen=True)
class Counts:
    """The events of some time. A request counts once in `offered`, and each of its attempts counts in one of the five outcomes."""

    seconds: float
    offered: int
    # The outcomes. An attempt is unsent if the pool has no connection for it.
    succeeded: int
    refused: int
    timed_out: int
    failed: int
    unsent: int
    # Requests of the current phase that succeeded within 250 ms of their due time.
    prompt: int
    opened: int
    # Requests that the generator started more than 50 ms after their due time.
    late: int
    # Connections that the generator could not open, for a lack of files or ports.
    local_errors: int
    # The number of successes for each latency, which counts from the due time.
    latencies_ms: Counter[int]
    first_error: str

    def __add__(self, other: "Counts") -> "Counts":
        sums = {field.name: getattr(self, field.name) + getattr(other, field.name) for field in fields(self)}
        return replace(Counts(**sums), first_error=self.first_error or other.first_error)

    def percentile_ms(self, share: float) -> int | None:
        """A percentile of the latencies, unless nothing has succeeded."""
        latencies = sorted(self.latencies_ms.elements())
        return latencies[int(share * (len(latencies) - 1))] if latencies else None

    def generator_fault(self, cores: float, late_max: float = LATE_MAX) -> str | None:
        """Says how the generator has limited these counts, given its CPU use."""
        if self.local_errors:
            return f"the generator could not open {self.local_errors:,} connections"
        if self.late > late_max * self.offered:
            return f"the generator started {self.late / self.offered:.1%} of the requests late"
        return f"the generator used {cores:.0%} of a core" if cores > CORES_MAX else None


def total(reports: list[Counts]) -> Counts:
    """Adds up at least one report."""
    return reduce(add, reports)


@cache
def build() -> Path:
    """Returns the generator's binary. The first call may download crates, so it must precede a change of the network namespace."""
    target = Path(os.environ.get("CARGO_TARGET_DIR", CRATE / "target")).resolve()
    subprocess.run(["cargo", "build", "-q", "--release", "--locked", "--target-dir", target], cwd=CRATE, check=True)
    return target / "release/generator"


class Generator(ExitStack):
    """Owns one generator process. It has no connection and sends nothing until a phase starts."""

    def __init__(self, requests: list[bytes], addresses: list[str], clients: Clients, ca_file: Path | None) -> None:
        super().__init__()
        file = Path(self.enter_context(tempfile.TemporaryDirectory()), "requests")
        file.write_bytes(b"".join(struct.pack("<I", len(request)) + request for request in requests))
        arguments = [build(), file, ",".join(addresses), clients.pool, round(clients.timeout * 1000), clients.retries, ca_file]
        command = [str(argument) for argument in arguments if argument is not None]
        self.process = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.callback(self.process.kill)
        self.phase = 0

    def offer(self, per_second: float) -> None:
        """Starts a phase with an open loop."""
        self.start_phase(f"rate {per_second}")

    def keep_busy(self, in_flight: int) -> None:
        """Starts a phase with a closed loop."""
        self.start_phase(f"busy {in_flight}")

    def start_phase(self, command: str) -> None:
        """Sends a command. Requests that are in flight go on."""
        print(command, file=self.process.stdin, flush=True)
        self.phase += 1

    def report(self) -> Counts:
        """Waits for the next report of the current phase."""
        assert self.process.stdout
        for line in self.process.stdout:
            report = json.loads(line)
            if report.pop("phase") == self.phase:
                return Counts(**report | {"latencies_ms": Counter(dict(report["latencies_ms"]))})
        raise RuntimeError(f"the generator has exited with {self.process.wait()}")
