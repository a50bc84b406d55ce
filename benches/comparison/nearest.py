"""Measures what `read_from=nearest` does to the hit ratio, and how many reads stay in their zone.

    python3 benches/comparison/nearest.py BINARY

Each of three zones has a node and a router. A client reads keys with a Zipf distribution through the routers in turn, and stores what it
misses. The cache holds about a tenth of the keys, and the first quarter of the reads only warms it up.
"""

import itertools
import random
import re
import subprocess
import sys
import urllib.request
from contextlib import ExitStack
from pathlib import Path

from resp import connect, encode
from servers import Machine, is_balanced, wait_until

ZONES = "abc"
KEYS = 100_000
READS = 600_000
PIPELINE = 20
SKEW = 0.9


def start(machine: Machine, binary: Path, strategy: str) -> list[tuple[int, int]]:
    """Returns the REST port and the Redis port of each router."""
    addresses = [f"127.0.0.1:{machine.free_port()}" for _ in ZONES]
    seeds, routers = ",".join(addresses), [(machine.free_port(), machine.free_port()) for _ in ZONES]
    for zone, address, (rest, port) in zip(ZONES, addresses, routers, strict=True):
        settings = {"RINGHOLD_ZONE": zone, "CACHE_STRATEGY": strategy, "CACHE_MAX_ITEMS": str(KEYS // 15)}
        health = f"127.0.0.1:{machine.free_port()}"
        machine.spawn(binary, "node", "--listen", address, "--health-listen", health, "--seeds", seeds, settings=settings)
        machine.spawn(binary, "router", "--nodes", seeds, "--port", rest, "--redis-port", port, settings=settings)
    wait_until("Ringhold", lambda: all(is_balanced(rest) for rest, _ in routers))
    return routers


def hit_ratio(ports: list[int], trace: list[int]) -> float:
    hits = []
    with ExitStack() as stack:
        sockets = [stack.enter_context(connect(port)) for port in ports]
        clients = [(connection, stack.enter_context(connection.makefile("rb"))) for connection in sockets]
        for first, (connection, replies) in zip(range(0, len(trace), PIPELINE), itertools.cycle(clients)):
            keys = trace[first : first + PIPELINE]
            connection.sendall(b"".join(encode("GET", key) for key in keys))
            found = [replies.readline() == b"$1\r\n" and bool(replies.readline()) for _ in keys]
            missed = [key for key, is_found in zip(keys, found, strict=True) if not is_found]
            connection.sendall(b"".join(encode("SET", key, "v") for key in missed))
            if any(replies.readline() != b"+OK\r\n" for _ in missed):
                raise RuntimeError("a write failed")
            hits += found
    counted = hits[len(hits) // 4 :]
    return sum(counted) / len(counted)


def local_share(port: int) -> float:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}/metrics", timeout=5) as response:
        reads = dict(re.findall(r"^ringhold_router_(local|remote)_reads_total (\d+)", response.read().decode(), re.MULTILINE))
    return int(reads["local"]) / (int(reads["local"]) + int(reads["remote"]))


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    binary = Path(sys.argv[1]).resolve()
    trace = random.Random(1).choices(range(KEYS), [rank**-SKEW for rank in range(1, KEYS + 1)], k=READS)
    print("| strategy | `read_from` | hit ratio | local reads |\n| --- | --- | --: | --: |")
    for strategy, read_from in itertools.product(["lru", "lfu", "s3fifo", "w_tinylfu"], ["primary", "nearest"]):
        with Machine(core=0) as machine:
            routers = start(machine, binary, strategy)
            change = ["--url", f"http://127.0.0.1:{routers[0][0]}", "config", "set", f"read_from={read_from}"]
            subprocess.run([binary, *change], check=True, stdout=subprocess.DEVNULL)
            ratio = hit_ratio([port for _, port in routers], trace)
            print(f"| `{strategy}` | `{read_from}` | {ratio:.1%} | {local_share(routers[0][0]):.0%} |", flush=True)


if __name__ == "__main__":
    main()
