"""Measures pattern requests, scans and exports in one growing cache. benches/patterns runs it."""

import argparse
import os
import statistics
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

from full_cluster import REPLICAS, SEEDS, Cluster
from patterns_check import check
from patterns_data import BLOCK, PATIENCE_SECONDS, VALUE, Redis, Users, api, expect, fetch, repeating, timed
from resp import encode
from servers import Machine, cpu_seconds

PARTS = ("export", "costs", "inserts", "transactions", "check")
# The rounds of a request that takes milliseconds, and of one that reads all keys.
SHORT_ROUNDS, LONG_ROUNDS = 31, 3


def pids_of(cluster: Cluster) -> list[int]:
    return [cluster.router_pid, *cluster.node_pids]


def cost(pids: list[int], work: Callable[[int], object], rounds: int) -> float:
    """The median CPU seconds of the processes for `work(turn)`."""

    def once(turn: int) -> float:
        before = sum(map(cpu_seconds, pids))
        work(turn)
        return sum(map(cpu_seconds, pids)) - before

    return statistics.median(map(once, range(rounds)))


def row(name: str, own: float, other: float) -> None:
    scale, unit = (1e3, "ms") if own > 2e-4 else (1e6, "µs")
    print(f"| {name} | {own * scale:,.2f} {unit} | {other * scale:,.2f} {unit} | {own / other:.3g} |", flush=True)


def build_index(cluster: Cluster, database: int = 0) -> int:
    """Asks for a prefix, and returns the bytes of all indexes once they have stopped growing."""
    sizes = [0]

    def is_unchanged() -> bool:
        sizes.append(cluster.total("prefix_index_size_bytes"))
        return sizes[-1] == sizes[-2]

    with Redis(cluster.redis_port, database) as redis:
        redis("KEYS", "nobody:*")
    cluster.wait("the prefix index", is_unchanged, stable_seconds=2)
    return sizes[-1]


def exported_item(binary: Path, nodes: int, keys: int) -> float:
    with Machine(core=None) as machine:
        cluster = Cluster(machine, binary, PATIENCE_SECONDS)
        for _ in range(nodes - SEEDS):
            cluster.add()
        cluster.settle()
        users = Users(cluster.redis_port)
        users.grow(keys)

        def export(_: int) -> None:
            expect("the number of lines", fetch(cluster, "export?format=ndjson").count(b"\n"), users.count + 1)

        return cost(pids_of(cluster), export, LONG_ROUNDS) / users.count


def scanned_key(cluster: Cluster, keys: int) -> float:
    with Redis(cluster.redis_port) as redis:
        cursor, found, before = b"0", 0, sum(map(cpu_seconds, pids_of(cluster)))
        while found < keys:
            cursor, page = redis("SCAN", cursor, "COUNT", 100)
            found += len(page)
        return (sum(map(cpu_seconds, pids_of(cluster))) - before) / found


def listing(cluster: Cluster, query: Callable[[int], str], matches: int, rounds: int) -> float:
    return cost(pids_of(cluster), lambda turn: expect("the total", api(cluster, f"keys?{query(turn)}")["total_keys"], matches), rounds)


def prefix_beside_tag(cluster: Cluster, users: Users) -> None:
    def invalidation(selector: Callable[[int], object]) -> float:
        def invalidate(turn: int) -> None:
            expect("the count", api(cluster, "invalidate", selector(turn))["deleted_count"], 10)

        spent = cost(pids_of(cluster), invalidate, SHORT_ROUNDS)
        api(cluster, "set-batch", items)
        return spent

    prefixes = list(map(users.prefix, range(SHORT_ROUNDS)))
    items = [{"key": f"{prefix}{n}", "value": VALUE, "metadata": {"tags": [prefix]}} for prefix in prefixes for n in range(10)]
    api(cluster, "set-batch", items)
    name = f"ten matches of a prefix among {users.count:,} keys, to ten of a tag"
    by_tag = listing(cluster, lambda turn: f"tag={prefixes[turn]}", 10, SHORT_ROUNDS)
    row(f"listing {name}", listing(cluster, lambda turn: f"pattern={prefixes[turn]}*", 10, SHORT_ROUNDS), by_tag)
    by_tag = invalidation(lambda turn: {"tags": [prefixes[turn]]})
    row(f"invalidating {name}", invalidation(lambda turn: {"pattern": prefixes[turn] + "*"}), by_tag)


def beside_valkey(cluster: Cluster, users: Users, theirs: Users, pids: list[int]) -> None:
    def keys(port: int, pids: list[int], pattern: Callable[[int], str], matches: int, rounds: int) -> float:
        with Redis(port) as redis:
            return cost(pids, lambda turn: expect("the number of keys", len(redis("KEYS", pattern(turn))), matches), rounds)

    def compare(name: str, pattern: Callable[[int], str], matches: int, rounds: int) -> None:
        name, valkey = f"{name} among {users.count:,} keys, to Valkey's `KEYS`", keys(theirs.port, pids, pattern, matches, LONG_ROUNDS)
        row(f"listing {name}", listing(cluster, lambda turn: f"pattern={pattern(turn)}", matches, rounds), valkey)
        row(f"`KEYS` for {name}", keys(users.port, pids_of(cluster), pattern, matches, rounds), valkey)

    theirs.grow(users.count)
    compare("ten matches of a prefix", lambda turn: users.prefix(turn) + "*", 10, SHORT_ROUNDS)
    compare("one match of `*:suffix`", lambda turn: users.prefix(turn).replace("user", "*") + "3", 1, LONG_ROUNDS)


def costs(cluster: Cluster, users: Users, keys: int) -> str:
    """Prints the rows that depend on the number of keys, and returns a sentence on the size of the index."""
    with Machine(core=None) as machine:
        valkey = machine.valkey()
        theirs = Users(valkey.ports[0])
        users.grow(max(BLOCK, keys // 100))
        few, small = users.count, scanned_key(cluster, users.count)
        users.grow(keys // 10)
        build_index(cluster)
        prefix_beside_tag(cluster, users)
        beside_valkey(cluster, users, theirs, valkey.pids)
        users.grow(keys * 3 // 4)
        row(f"a scanned key among {users.count:,}, to one among {few:,}", scanned_key(cluster, few), small)
        users.grow(keys)
        size = build_index(cluster)
        beside_valkey(cluster, users, theirs, valkey.pids)
    return f"\nThe index takes {size / cluster.total('records'):.1f} bytes for each replica of an item."


def inserts(cluster: Cluster, keys: int) -> None:
    """Two namespaces of the same size, of which one has an index, take turns. Random keys are the worst case for it."""

    def insert(redis: Redis, _: int) -> None:
        for _pipeline in range(pipelines):
            redis.pipeline([template.replace(b"#" * 12, os.urandom(6).hex().encode()) for _ in range(BLOCK)])

    template, pipelines = encode("SET", "user:" + "#" * 12, VALUE), max(1, keys // 50 // BLOCK)
    with Redis(cluster.redis_port, 1) as indexed, Redis(cluster.redis_port, 2) as plain:
        for turn in range(keys // pipelines // BLOCK):
            insert(indexed, turn)
            insert(plain, turn)
        build_index(cluster, 1)
        rounds = [[cost(pids_of(cluster), partial(insert, redis), 1) for redis in (indexed, plain)] for _ in range(11)]
        own, other = (statistics.median(column) / pipelines / BLOCK for column in zip(*rounds, strict=True))
        row(f"a pipelined insert among {keys:,} random keys with the index, to one without", own, other)


def transactions(cluster: Cluster, users: Users) -> None:
    """Removes a tenth of the keys, beside clients that keep incrementing counters."""
    errors = Counter[tuple[str, str]]()

    def run(name: str, commands: list[bytes]) -> None:
        try:
            with Redis(cluster.redis_port) as redis:
                redis.pipeline(commands)
        except RuntimeError as error:
            errors[name, str(error)] += 1

    def transaction(end: str) -> list[bytes]:
        return [encode("MULTI"), encode("INCR", f"a:{end}"), encode("INCR", f"b:{end}"), encode("EXEC")]

    clients = {
        "a transaction on two matching keys": transaction("9"),
        "a transaction on two other keys": transaction("other"),
        "`INCR` of a matching key": [encode("INCR", "c:9")],
    }
    with repeating(*(partial(run, *client) for client in clients.items())) as durations:
        seconds = timed(lambda: api(cluster, "clear?pattern=*:9", {}))
    print(f"\nRemoving {users.count // 10:,} of {users.count:,} keys by `*:9` took {seconds:.1f} s.\n")
    print("| meanwhile | requests | failed | median | longest |\n| --- | --: | --: | --: | --: |")
    for name, own in zip(clients, durations, strict=True):
        failed = sum(count for (client, _), count in errors.items() if client == name)
        print(f"| {name} | {len(own):,} | {failed} | {statistics.median(own) * 1e3:,.1f} ms | {max(own) * 1e3:,.0f} ms |")
    for name, error in errors:
        print(f"\nThe error of {name}: {error}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="benches/patterns", description=__doc__)
    parser.add_argument("binary", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--keys", type=int, default=10_000_000, help="the largest number of keys, of which the other sizes are fractions")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    options, began = parser.parse_args(), time.monotonic()
    binary, keys, parts = options.binary.resolve(), options.keys, set(options.parts)
    if not 10_000 <= keys <= 60_000_000:
        parser.error("--keys must be between 10,000 and 60,000,000")
    if parts & {"export", "costs", "inserts"}:
        print("| CPU time of | first | second | ratio |\n| --- | --: | --: | --: |")
    if "export" in parts:
        row(
            "an exported item with twelve nodes, to three", *(exported_item(binary, nodes, max(BLOCK, keys // 25)) for nodes in (12, SEEDS))
        )
    with Machine(core=None) as machine:
        cluster = Cluster(machine, binary, PATIENCE_SECONDS)
        users = Users(cluster.redis_port)
        size = costs(cluster, users, keys) if "costs" in parts else ""
        if "inserts" in parts:
            inserts(cluster, keys // 10)
        print(size)
        if "transactions" in parts:
            users.grow(keys)
            transactions(cluster, users)
        if "check" in parts:
            with Redis(cluster.redis_port) as redis:
                # The extra hundredth makes up for uneven nodes.
                users.grow(users.count - redis("DBSIZE") + keys * SEEDS // REPLICAS + keys // 100)
            check(cluster, users)
    print(f"\nThe run took {time.monotonic() - began:.0f} s.")


if __name__ == "__main__":
    main()
