"""Runs benches/stored. All costs are CPU time, and the systems of one table take turns."""

import hashlib
import itertools
import json
import os
import random
import sqlite3
import statistics
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from resp import connect, encode, store
from servers import Machine, System, cpu_seconds, http

ITEMS = 30_000
VALUE = "v" * 5_000
BATCH = 100
ROUNDS = 5
BATCHES_PER_ROUND = 100
ZIPF_EXPONENT = 0.99
KEYS = [f"page:{number}" for number in range(ITEMS)]
SMALL_VALUE = "v" * 200


def configure(system: System, backend: str, **fields: object) -> None:
    http(system.rest_port, f"/api/cache/config?backend={backend}", "PATCH", {"default_ttl": 0, **fields})
    http(system.rest_port, "/api/cache/config", "PATCH", {"default_backend": backend})


def read(system: System, keys: list[str]) -> list[str]:
    """Reads keys in pipelines, and returns those that were missing."""
    missing = []
    with connect(system.ports[0]) as connection, connection.makefile("rb") as replies:
        for start in range(0, len(keys), BATCH):
            batch = keys[start : start + BATCH]
            connection.sendall(b"".join(encode("GET", key) for key in batch))
            for key in batch:
                line = replies.readline()
                if line == b"$-1\r\n":
                    missing.append(key)
                elif line.startswith(b"$"):
                    replies.readline()
                else:
                    raise RuntimeError(f"{system.name} replied {line!r}")
    return missing


def write(system: System, keys: list[str], value: str) -> None:
    for start in range(0, len(keys), BATCH):
        store(system.ports[0], [encode("SET", key, value) for key in keys[start : start + BATCH]])


def counters(system: System) -> dict[str, int]:
    return dict(json.loads(http(system.rest_port, "/api/cache/stats"))["raw_stats"])


def zipf(machine: Machine, binary: Path) -> None:
    """Each read that misses is followed by a write, as an application would make it."""
    tenth = ITEMS * len(VALUE) * 2 // 3 // 10
    setups = {
        "all in memory": ("lru", 0),
        "a tenth in memory": ("lru", tenth),
        "a tenth in memory, `write_through`": ("write_through", tenth),
    }
    systems = {name: machine.ringhold(name, binary) for name in setups}
    for name, (strategy, memory) in setups.items():
        configure(systems[name], "memory", strategy=strategy, max_memory=memory)
        write(systems[name], KEYS, VALUE)
    chance, weights = random.Random(1), list(itertools.accumulate(rank**-ZIPF_EXPONENT for rank in range(1, ITEMS + 1)))
    costs: dict[str, list[float]] = {name: [] for name in setups}
    before: dict[str, dict[str, int]] = {}
    for number in range(1 + ROUNDS):
        keys = chance.choices(KEYS, cum_weights=weights, k=BATCH * BATCHES_PER_ROUND)
        for name, system in systems.items():
            began = system.cpu_seconds()
            for start in range(0, len(keys), BATCH):
                write(system, list(dict.fromkeys(read(system, keys[start : start + BATCH]))), VALUE)
            # The first round fills the memory with popular items.
            if number == 0:
                before[name] = counters(system)
            else:
                costs[name].append((system.cpu_seconds() - began) / len(keys))
    print("| cache | hits in memory | hits on disk | misses | CPU time per read |\n| --- | --: | --: | --: | --: |")
    for name, system in systems.items():
        hits, on_disk, misses = (counters(system)[field] - before[name][field] for field in ("hits", "backend_hits", "misses"))
        shares = " | ".join(f"{100 * count / (hits + misses):.0f} %" for count in (hits - on_disk, on_disk, misses))
        print(f"| {name} | {shares} | {statistics.median(costs[name]) / statistics.median(costs['all in memory']):.1f} |", flush=True)


class Bare:
    """Does the least that a store must do for a batch: one statement or one file for each row."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.database = sqlite3.connect(folder / "bare.db")
        self.database.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
        self.database.execute("CREATE TABLE items (id BLOB PRIMARY KEY, item_key TEXT, body BLOB)")
        self.ids = {key: hashlib.sha256(key.encode()).digest() for key in KEYS}
        self.paths = {key: str(folder / key) for key in KEYS}
        self.versions = itertools.count()
        for path in self.paths.values():
            Path(path).write_text(SMALL_VALUE)

    def write_rows(self, keys: list[str]) -> None:
        # SQLite writes no page for a row that gets the value it already has.
        value = str(next(self.versions)).ljust(len(SMALL_VALUE), "v")
        for start in range(0, len(keys), BATCH):
            with self.database:
                rows = [(self.ids[key], key, value) for key in keys[start : start + BATCH]]
                self.database.executemany("INSERT INTO items VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET body = excluded.body", rows)

    def read_rows(self, keys: list[str]) -> None:
        for start in range(0, len(keys), BATCH):
            ids = [self.ids[key] for key in keys[start : start + BATCH]]
            self.database.execute(f"SELECT id, body FROM items WHERE id IN ({','.join('?' * len(ids))})", ids).fetchall()

    def read_files(self, keys: list[str]) -> None:
        for key in keys:
            file = os.open(self.paths[key], os.O_RDONLY)
            os.read(file, 4_096)
            os.close(file)


def cost(clock: Callable[[], float], work: Callable[[list[str]], object], keys: list[str]) -> float:
    began = clock()
    work(keys)
    return clock() - began


def batches(machine: Machine, binary: Path) -> None:
    """One node stands for a replica, and the router's time is left out."""
    bare, chance = Bare(machine.folder), random.Random(2)
    database, files = (machine.ringhold(name, binary, nodes=1) for name in ("database", "file"))
    for system in (database, files):
        configure(system, system.name)
        write(system, KEYS, SMALL_VALUE)
    bare.write_rows(KEYS)
    cases: list[tuple[str, System, Callable[[list[str]], object], Callable[[list[str]], object]]] = [
        ("writes to SQLite", database, partial(write, database, value=SMALL_VALUE.upper()), bare.write_rows),
        ("reads from SQLite", database, partial(read, database), bare.read_rows),
        ("reads from `file`", files, partial(read, files), bare.read_files),
    ]
    print("\n| a batch of 100 | node, µs | bare, µs | ratio |\n| --- | --: | --: | --: |")
    for name, system, ours, theirs in cases:
        rounds = [chance.sample(KEYS, BATCH * BATCHES_PER_ROUND) for _ in range(ROUNDS)]
        pairs = [(cost(partial(cpu_seconds, system.pids[1]), ours, keys), cost(time.process_time, theirs, keys)) for keys in rounds]
        node, least = (statistics.median(times) * 1e6 / BATCHES_PER_ROUND for times in zip(*pairs, strict=True))
        print(f"| {name} | {node:.0f} | {least:.0f} | {node / least:.1f} |", flush=True)


def main(binary: Path) -> None:
    for measure in (zipf, batches):
        with Machine(None) as machine:
            measure(machine, binary)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
