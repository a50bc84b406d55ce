"""Runs benches/instructions. Three nodes and a router run under Callgrind, and one client sends one request at a time.

A count covers the workers of all four processes, without the kernel. Callgrind is slow, so timers would outweigh the requests. Therefore the
background threads are left out, the cluster has few ranges, and what the workers' timers take is measured separately and subtracted.

Invalidations run on a second cluster with the default number of ranges, because they check every range. Their count includes the threads
that walk the records.
"""

import argparse
import itertools
import json
import re
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from invalidations import by_tag
from invalidations import store as store_group
from resp import connect, encode, store
from rest_load import RestLoad, get, item, post
from servers import Machine, System

KEYS = [f"user:{number:05}" for number in range(1_000)]
BATCHES = [KEYS[first : first + 100] for first in range(0, len(KEYS), 100)]
VALUE = b'{"name":"%b"}' % (b"x" * 140)
CALLGRIND = ["valgrind", "-q", "--tool=callgrind", "--fair-sched=yes", "--instr-atstart=no", "--separate-threads=yes"]
SETTINGS = {"CACHE_SLOW_LOG_MS": "60000"}
FEW_RANGES = {"RINGHOLD_RANGES": "16"}
IDLE_SECONDS = 1.0
WARM_UP_SECONDS = 120


@dataclass(frozen=True)
class Row:
    """One kind of request."""

    name: str
    requests: list[bytes]
    # The number of lines in the reply, or 0 for a REST request.
    lines: int
    # The most instructions that `--check` accepts for one request on x86-64. Raise it only on purpose.
    budget: int


def pipelines(commands: list[bytes]) -> list[bytes]:
    return [b"".join(commands[first : first + 100]) for first in range(0, len(commands), 100)] * 10


GETS = [encode("GET", key) for key in KEYS]
SETS = [encode("SET", key, VALUE) for key in KEYS]
INCRS = [encode("INCR", f"visits:{key}") for key in KEYS]
# Each of 100 hashes gets ten fields.
HSETS = [encode("HSET", f"cart:{number % 100}", key, VALUE) for number, key in enumerate(KEYS)]
MSETS = [encode("MSET", *(word for key in keys for word in (key, VALUE))) for keys in BATCHES]
TRANSFERS = [encode("MULTI") + encode("DECR", f"from:{key}") + encode("INCR", f"to:{key}") + encode("EXEC") for key in KEYS]
ROWS = [
    Row("GET", GETS, 2, 38_000),
    Row("SET", SETS, 1, 89_500),
    Row("100 GETs in a pipeline", pipelines(GETS), 200, 960_000),
    Row("100 SETs in a pipeline", pipelines(SETS), 100, 2_450_000),
    Row("INCR", INCRS, 1, 92_000),
    Row("HSET", HSETS, 1, 100_000),
    Row("100 INCRs in a pipeline", pipelines(INCRS), 100, 3_100_000),
    Row("100 HSETs in a pipeline", pipelines(HSETS), 100, 1_650_000),
    Row("REST set", [post("set", item(key, VALUE)) for key in KEYS], 0, 93_000),
    Row("REST get", [get(key) for key in KEYS], 0, 40_500),
    Row(
        "REST set-batch of 100",
        [post("set-batch", b"[%b]" % b",".join(item(key, VALUE) for key in keys)) for keys in BATCHES] * 10,
        0,
        2_110_000,
    ),
    Row("REST get-batch of 100", [post("get-batch", json.dumps(keys).encode()) for keys in BATCHES] * 10, 0, 885_000),
    Row("MGET of 100", [encode("MGET", *keys) for keys in BATCHES] * 10, 201, 700_000),
    Row("MSET of 100", MSETS * 10, 1, 11_000_000),
    Row("a transfer between two keys", TRANSFERS, 6, 570_000),
    Row("MSET and DEL of 100", [mset + encode("DEL", *keys) for mset, keys in zip(MSETS, BATCHES, strict=True)] * 10, 2, 19_500_000),
]
INVALIDATIONS = [
    Row("REST invalidate of an unused tag", [by_tag(group) for group in range(200)], 0, 1_100_000),
    Row(
        "REST set-batch of five and invalidate, on average",
        [send(group) for group in range(100) for send in (store_group, by_tag)],
        0,
        880_000,
    ),
]


def is_worker(counts: str) -> bool:
    """Recognises a worker or a walk's thread by its functions, because Callgrind does not record the names of threads."""
    has_requests = ("tokio::runtime::io" in counts and "ringhold_rpc::fair" in counts) or "ringhold_engine::walks::remove" in counts
    return has_requests and not re.search("openraft::|housekeeping::", counts)


class Counted:
    """A cluster under Callgrind."""

    def __init__(self, machine: Machine, binary: Path, settings: dict[str, str]) -> None:
        machine.launcher = [*CALLGRIND, "--callgrind-out-file=counts"]
        self.system: System = machine.ringhold(binary.name, binary, more=SETTINGS | settings)
        self.folders = [machine.logs[pid].parent for pid in self.system.pids]
        self.dumps = itertools.count(1)
        self.command("instrumentation", "on")
        self.warm_up(lambda: store(self.system.ports[0], SETS))

    def command(self, *words: str) -> None:
        """Sends a command to Callgrind in all processes."""
        calls = [subprocess.Popen(["vgdb", f"--pid={pid}", *words], stderr=subprocess.DEVNULL) for pid in self.system.pids]
        if any(call.wait(timeout=60) for call in calls):
            raise RuntimeError(f"vgdb {' '.join(words)} has failed")

    def warm_up(self, work: Callable[[], None]) -> None:
        """Repeats work until it succeeds. Valgrind translates code when it first runs, which can outlast a lease."""
        deadline = time.monotonic() + WARM_UP_SECONDS
        while True:
            try:
                return work()
            except RuntimeError:
                if time.monotonic() > deadline:
                    raise

    def count(self, work: Callable[[], None]) -> tuple[int, float]:
        """Returns the instructions of all processes during some work, and the seconds for which they were counted."""
        self.command("zero")
        start = time.monotonic()
        work()
        self.command("dump")
        seconds, name = time.monotonic() - start, f"counts.{next(self.dumps)}-*"
        threads = [text for folder in self.folders for path in folder.glob(name) if is_worker(text := path.read_text())]
        if len(threads) < len(self.folders):
            raise RuntimeError(f"only {len(threads)} workers were recognised")
        return sum(int(total) for text in threads for total in re.findall(r"^totals: (\d+)", text, re.MULTILINE)), seconds

    def send(self, row: Row, requests: list[bytes]) -> None:
        if not row.lines:
            RestLoad(requests, self.system, clients=1).send_while(lambda sent: sent < len(requests))
            return
        with connect(self.system.ports[0]) as connection, connection.makefile("rb") as replies:
            for request in requests:
                connection.sendall(request)
                for _ in range(row.lines):
                    if (line := replies.readline())[:1] in (b"-", b"") or line.startswith(b"$-1"):
                        raise RuntimeError(f"{row.name}: the reply is {line!r}")

    def per_request(self, row: Row) -> float:
        self.warm_up(lambda: self.send(row, row.requests[: len(row.requests) // 10]))
        busy, busy_seconds = self.count(lambda: self.send(row, row.requests))
        idle, idle_seconds = self.count(lambda: time.sleep(IDLE_SECONDS))
        return (busy - idle / idle_seconds * busy_seconds) / len(row.requests)


def measure(binary: Path) -> list[float]:
    counts: list[float] = []
    for rows, settings in [(ROWS, FEW_RANGES), (INVALIDATIONS, {})]:
        with Machine(None) as machine:
            counts += map(Counted(machine, binary.resolve(), settings).per_request, rows)
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--baseline", type=Path, action="append", default=[], help="another build of Ringhold, to compare with")
    parser.add_argument("--check", action="store_true", help="fail if a request exceeds its budget")
    arguments = parser.parse_args()
    counts, *baselines = map(measure, [arguments.binary, *arguments.baseline])
    print("| request | instructions | budget |" + "".join(f" {path.name} | ratio |" for path in arguments.baseline))
    print("| --- | --: | --: |" + " --: | --: |" * len(baselines))
    for row, count, *others in zip(ROWS + INVALIDATIONS, counts, *baselines, strict=True):
        print(f"| {row.name} | {count:,.0f} | {row.budget:,} |" + "".join(f" {other:,.0f} | {count / other:.3f} |" for other in others))
    if arguments.check and (over := [row.name for row, count in zip(ROWS + INVALIDATIONS, counts, strict=True) if count > row.budget]):
        sys.exit(f"these requests exceed their budgets: {', '.join(over)}")


if __name__ == "__main__":
    main()
