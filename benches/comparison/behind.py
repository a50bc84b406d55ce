"""Runs benches/behind. One connection writes to three nodes with two replicas, each write after the reply to the previous one.

The memory writes go to a second cluster, which has never seen write-behind. The two take turns in each round.
"""

import itertools
import json
import statistics
import subprocess
import sys
import time
from pathlib import Path

from resp import call, connect, encode
from servers import Machine, System, http, wait_until

STORES = {"redis": "Redis", "database": "SQLite", "file": "files"}
SYNC_DELAYS_MS = (0, 20)
ROUNDS = 3
# The writes with `memory` last long enough to include flushes, and waits for lagging disks.
SECONDS = {"plain": 0.4, "disk": 0.4, "memory": 1.5}
KEYS = itertools.cycle(range(10_000))
VALUE = "x" * 200
SLOW_DISK = Path(__file__).resolve().parents[2] / "tests/harness/src/disk.c"


def latencies(system: System, seconds: float) -> list[float]:
    """Writes for this long, and returns each write's latency in microseconds."""
    found, end = [], time.perf_counter() + seconds
    with connect(system.ports[0]) as connection, connection.makefile("rb") as replies:
        while time.perf_counter() < end:
            command = encode("SET", f"user:{next(KEYS)}", VALUE)
            sent = time.perf_counter()
            connection.sendall(command)
            reply = replies.readline()
            found.append((time.perf_counter() - sent) * 1e6)
            if reply != b"+OK\r\n":
                raise RuntimeError(f"{system.name} replied {reply!r}")
    return found


def compare(plain: System, behind: System) -> list[str]:
    """Returns the cells of one row."""
    found: dict[str, list[float]] = {kind: [] for kind in SECONDS}
    for _ in range(ROUNDS):
        found["plain"] += latencies(plain, SECONDS["plain"])
        for ack in ("disk", "memory"):
            http(behind.rest_port, "/api/cache/config", "PATCH", {"strategy": "write_behind", "write_behind_ack": ack})
            found[ack] += latencies(behind, SECONDS[ack])
        # Background work must not slow down the memory writes. An invalidation waits for the disks.
        wait_until("the flush", lambda: json.loads(http(behind.rest_port, "/api/cache/write-behind"))["waiting_items"] == 0)
        http(behind.rest_port, "/api/cache/invalidate", "POST", {"tags": ["none"], "backend": "memory"})
    averages = (statistics.median, statistics.fmean)
    ratios = [average(found[ack]) / average(found["plain"]) for ack in ("disk", "memory") for average in averages]
    return [f"{statistics.median(found['plain']):.0f}", *(f"{ratio:.2f}" for ratio in ratios)]


def start_redis(machine: Machine) -> str:
    """Returns the URL of a new Redis server."""
    port = machine.free_port()
    machine.spawn("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "")
    wait_until("Redis", lambda: call(port, "PING") == "+PONG")
    return f"redis://127.0.0.1:{port}"


def main(binary: Path) -> None:
    print("| store | added to each sync | memory write, µs | `disk`: median | mean | `memory`: median | mean |")
    print("| --- |" + " --: |" * 6)
    with Machine(None) as lasting:
        library = lasting.folder / "disk.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, SLOW_DISK], check=True)
        plain = lasting.ringhold("memory", binary)
        for (store, name), delay_ms in itertools.product(STORES.items(), SYNC_DELAYS_MS):
            with Machine(None) as machine:
                settings = {"CACHE_WRITE_STORE": store}
                settings |= {"LD_PRELOAD": str(library), "SYNC_MS": str(delay_ms)} if delay_ms else {}
                settings |= {"REDIS_URL": start_redis(machine)} if store == "redis" else {}
                cells = compare(plain, machine.ringhold(name, binary, more=settings))
                print(f"| {name} | {delay_ms} ms | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
