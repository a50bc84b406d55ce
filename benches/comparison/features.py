"""Runs benches/features. One client makes one call at a time, and a figure is the servers' CPU time for it, as the median of short turns.

Ringhold has three nodes and a router, and Valkey a primary and a replica, for which its writes do not wait. All of them share one core.
"""

import argparse
import csv
import json
import os
import random
import re
import resource
import statistics
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import redis
from documents import products
from ringhold_client import Client, Transaction
from servers import Machine, System

TURN_SECONDS = 0.15
IDLE_SECONDS = 5
LIGHT_PAUSE_SECONDS = 0.1
SMALL, LARGE = "s" * 100, random.Random(7).randbytes(250_000).hex()
PRODUCTS = {key: json.dumps(product) for key, product in products(100_000).items()}
BATCH = dict(list(PRODUCTS.items())[:100])
MEMBERS = {f"member:{number}": number for number in range(100_000)}
INCREMENT = "return redis.call('incr', KEYS[1])"


class Row(NamedTuple):
    name: str
    command: Callable[[Any], object]
    """Gets a Redis client."""
    rest: Callable[[Client], object] | None = None


def transfer(client: Any) -> object:
    return client.pipeline().decr("from").incr("to").execute()


def multi_set(client: Any) -> object:
    pipeline = client.pipeline()
    for key, value in BATCH.items():
        pipeline.set(key, value)
    return pipeline.execute()


def transact_sets(client: Client) -> object:
    transaction = Transaction()
    for key, value in BATCH.items():
        transaction.set(key, value)
    return client.transact(transaction)


ROWS = [
    Row("read 100 bytes", lambda r: r.get("small"), lambda c: c.get("small")),
    Row("read 500 kB", lambda r: r.get("large"), lambda c: c.get_raw("large")),
    Row("write 100 bytes", lambda r: r.set("small", SMALL), lambda c: c.set("rest:small", SMALL)),
    Row("write 500 kB", lambda r: r.set("upload", LARGE), lambda c: c.set_raw("upload", LARGE.encode())),
    Row("renew the TTL of 100 bytes", lambda r: r.expire("small", 3600), lambda c: c.touch("small", 3600)),
    Row("renew the TTL of 500 kB", lambda r: r.expire("large", 3600), lambda c: c.touch("large", 3600)),
    Row("append to 500 kB", lambda r: r.append("log", "a line\n")),
    Row("overwrite a part of 500 kB", lambda r: r.setrange("bitmap", 1000, "part")),
    Row("increment", lambda r: r.incr("counter"), lambda c: c.incr("counter", max=1 << 60)),
    Row("a script with one `INCR`", lambda r: r.eval(INCREMENT, 1, "counter")),
    Row("write a field among 100,000", lambda r: r.hset("hash", "member:7", SMALL), lambda c: c.hset("hash", {"member:7": SMALL})),
    Row("raise a score among 100,000", lambda r: r.zincrby("ranking", 1, "member:7"), lambda c: c.zincr("ranking", "member:7")),
    Row("read the top 100 of them", lambda r: r.zrevrange("ranking", 0, 99), lambda c: c.zrange("ranking", limit=100, reverse=True)),
    Row("read 100 keys", lambda r: r.mget(list(BATCH)), lambda c: c.get_many(BATCH)),
    Row("write 100 keys, atomically with `MSET`", lambda r: r.mset(BATCH), lambda c: c.set_many(BATCH)),
    Row("a transfer between two keys", transfer, lambda c: c.transact(Transaction().incr("from", -1).incr("to"))),
    Row("a transaction of 100 writes", multi_set, transact_sets),
    Row("`SCAN` over 100,000 keys", lambda r: sum(1 for _ in r.scan_iter()), lambda c: len(list(c.keys()))),
    Row("one `SCAN` with `COUNT 10`", lambda r: r.scan(0, count=10)),
    Row("`KEYS *` of 100,000 keys", lambda r: r.keys()),
    Row("`KEYS` by a suffix, for 100 of them", lambda r: r.keys("*777"), lambda c: list(c.keys("*777"))),
]


def fill(client: Any) -> None:
    pairs = list(PRODUCTS.items())
    for first in range(0, len(pairs), 1000):
        client.mset(dict(pairs[first : first + 1000]))
    client.mset({"small": SMALL, "large": LARGE, "log": LARGE, "bitmap": LARGE})
    members = list(MEMBERS.items())
    for first in range(0, len(members), 1000):
        client.hset("hash", mapping=dict(members[first : first + 1000]))
        client.zadd("ranking", dict(members[first : first + 1000]))


def turn(system: System, call: Callable[[Any], object], client: object) -> float:
    """Returns the servers' microseconds for one call."""
    before, end, calls = system.cpu_seconds(), time.monotonic() + TURN_SECONDS, 0
    while not calls or time.monotonic() < end:
        call(client)
        calls += 1
    return (system.cpu_seconds() - before) / calls * 1e6


def share_of_a_core(system: System, client: Any) -> float:
    """Returns the share that the servers use while they get ten writes per second."""
    before, start = system.cpu_seconds(), time.monotonic()
    while time.monotonic() < start + IDLE_SECONDS:
        client.set(f"light:{random.randrange(1000)}", SMALL)
        time.sleep(LIGHT_PAUSE_SECONDS)
    return (system.cpu_seconds() - before) / (time.monotonic() - start)


def import_seconds(binary: Path, system: System, file: Path) -> float:
    """Returns the CPU time of `ringhold import` and the servers."""

    def spent() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime + system.cpu_seconds()

    before, url = spent(), f"http://127.0.0.1:{system.rest_port}"
    template = ["--key", "row:{id}"] if file.stem == "rows" else []
    subprocess.run([binary, "import", file, *template, "--url", url, "--namespace", "import"], check=True, capture_output=True)
    return spent() - before


def compare_imports(binary: Path, system: System, folder: Path, rounds: int) -> str:
    rows = [{"id": one["id"], "title": one["title"], **one["price"], "at": one["updated_at"]} for one in map(json.loads, PRODUCTS.values())]
    table, lines, items = (folder / name for name in ("rows.csv", "rows.jsonl", "items.jsonl"))
    items.write_text("".join(json.dumps({"key": f"row:{row['id']}", "value": row}, ensure_ascii=False) + "\n" for row in rows))
    lines.write_text("".join(json.dumps(row, ensure_ascii=False) + "\n" for row in rows))
    with table.open("w", newline="") as output:
        writer = csv.DictWriter(output, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)
    turns = [[import_seconds(binary, system, file) for file in (items, lines, table)] for _ in range(rounds)]
    base, of_lines, of_table = map(statistics.median, zip(*turns, strict=True))
    return f"Importing 100,000 items takes {base:.2f} s. A table takes {of_table / base:.2f} times that as CSV, and {of_lines / base:.2f} as JSON Lines."


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=lambda text: Path(text).resolve())
    parser.add_argument("--rows", default="", help="a regular expression for the rows, or for `light` and `import`")
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    with Machine(max(os.sched_getaffinity(0))) as machine:
        ours, theirs = machine.ringhold("Ringhold", arguments.binary), machine.valkey_with_replica()
        own, other = (redis.Redis(port=system.ports[0], socket_timeout=60) for system in (ours, theirs))
        rest = machine.enter_context(Client(f"http://127.0.0.1:{ours.rest_port}"))
        fill(own)
        fill(other)
        print("| servers' CPU time for a call | Valkey, µs | Redis port | REST |\n| --- | --: | --: | --: |")
        for row in (row for row in ROWS if re.search(arguments.rows, row.name)):
            ways: list[Any] = [(theirs, row.command, other), (ours, row.command, own), *([(ours, row.rest, rest)] if row.rest else [])]
            turns = [[turn(*way) for way in ways] for _ in range(arguments.rounds)]
            base, *costs = map(statistics.median, zip(*turns, strict=True))
            ratios = "".join(f" {cost / base:.1f} |" for cost in costs) + ("" if row.rest else " |")
            print(f"| {row.name} | {base:,.0f} |{ratios}", flush=True)
        if re.search(arguments.rows, "light"):
            print(f"\nWith ten writes per second, Ringhold uses {share_of_a_core(ours, own):.1%} of a core.")
        if re.search(arguments.rows, "import"):
            print("\n" + compare_imports(arguments.binary, ours, machine.folder, arguments.rounds))


if __name__ == "__main__":
    main()
