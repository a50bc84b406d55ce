"""Runs the cases of benches/scale, and prints their table."""

import argparse
import itertools
import random
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from chart import capacity_chart
from generator import CORES_MAX, REPORTS_PER_SECOND, Clients, Generator, Requests, total
from limited import LOOPBACK, Limits, Testbed, prepare_machine
from overload import count, positive, print_head, print_row, setting
from overload_steps import SATURATED, Invalid
from resp import encode, store
from servers import System, cpu_seconds

REQUESTS = {
    f"{operation}-{batch}".removesuffix("-1"): Requests(operation, batch, value_bytes=100)
    for batch in (1, 20, 100)
    for operation in ("get", "set")
}
# The number of different batches that a generator sends in turn.
BATCHES = 1000
# Single reads cost a node so little that the router would be the limit, so they get only this part of the quota.
QUOTA_PARTS = {"get": 0.25}
RINGHOLD, VALKEY = "Ringhold", "Valkey Cluster"


@dataclass(frozen=True)
class Load:
    """The requests of one generator."""

    addresses: list[str]
    requests: list[bytes]
    in_flight: int
    # The share of a client's request that each of them is.
    weight: float = 1


def ringhold_loads(testbed: Testbed, names: list[str], options: argparse.Namespace) -> Iterator[tuple[list[Load], int | None]]:
    """Starts Ringhold. Yields the loads of each chosen request, with the router's process id."""
    server = testbed.ringhold(REQUESTS["set"].items(), dict(options.set))
    addresses = [f"{address}:{server.ports['redis']}" for address in LOOPBACK]
    for requests in (REQUESTS[name] for name in names):
        keys, draw = requests.keys(), random.Random(0)
        encoded = [requests.for_redis(draw.sample(keys, requests.batch)) for _ in range(len(keys) if requests.batch == 1 else BATCHES)]
        yield [Load(addresses, encoded, options.in_flight * testbed.limits.nodes)], server.pid


def valkey_loads(testbed: Testbed, names: list[str], options: argparse.Namespace) -> Iterator[tuple[list[Load], int | None]]:
    """Starts Valkey Cluster. Each shard gets a generator, which sends it its part of every request as one command."""
    system, shards = testbed.valkey_cluster(), testbed.limits.nodes
    value = REQUESTS["set"].value()
    keys = [keys_in_one_slot(system, shard) for shard in range(shards)]
    for port, own in zip(system.ports, keys, strict=True):
        store(port, [encode("SET", key, value) for key in own])
    testbed.limit_pairs(system)
    for requests in (REQUESTS[name] for name in names):
        # The number of shards that a request reaches on average, and the keys that each of them then gets.
        reached = shards * (1 - (1 - 1 / shards) ** requests.batch)
        size, draw = round(requests.batch / reached), random.Random(0)
        parts = ([requests.for_redis(draw.sample(own, size)) for _ in range(BATCHES)] for own in keys)
        yield (
            [Load([f"127.0.0.1:{port}"], part, options.in_flight, 1 / reached) for port, part in zip(system.ports, parts, strict=True)],
            None,
        )


def keys_in_one_slot(system: System, shard: int) -> list[str]:
    """Returns a shard's share of the keys, with a hash tag, because one command cannot span slots."""
    tag = next(tag for tag in map(str, itertools.count()) if system.shard_of(tag.encode()) == shard)
    return [f"{{{tag}}}{key}" for key in REQUESTS["set"].keys()[shard :: len(system.ports)]]


def capacity(testbed: Testbed, loads: list[Load], router: int | None, seconds: float) -> float:
    """Returns the requests per second of a closed loop, after a warm-up of a third. Raises `Invalid` unless the nodes limit them."""
    with ExitStack() as stack:
        generators = [
            stack.enter_context(Generator(load.requests, load.addresses, Clients(load.in_flight, timeout=10, retries=0), None))
            for load in loads
        ]

        def read_meters() -> list[float]:
            of_clients = sum(cpu_seconds(each.process.pid) for each in generators)
            return [time.monotonic(), of_clients, cpu_seconds(router) if router else 0, *(meter() for meter in testbed.meters)]

        for generator, load in zip(generators, loads, strict=True):
            testbed.quotas.admit(generator.process.pid)
            generator.keep_busy(load.in_flight)
        rounds = max(3, round(seconds * REPORTS_PER_SECOND))
        for _ in range(rounds // 3):
            for generator in generators:
                generator.report()
        before = read_meters()
        reports = [[generator.report() for generator in generators] for _ in range(rounds - rounds // 3)]
        elapsed, *used = (new - old for old, new in zip(before, read_meters(), strict=True))
    testbed.check_processes()
    counts = [total(list(own)) for own in zip(*reports, strict=True)]
    generator_cores, router_cores, *quotas = (seconds / elapsed for seconds in used)
    if error := next((each.first_error or "a timeout" for each in counts if each.refused + each.failed + each.timed_out), None):
        raise Invalid(f"a request failed: {error.strip()}")
    for name, cores in (("load generator", generator_cores), ("router", router_cores)):
        if cores > CORES_MAX:
            raise Invalid(f"the {name} used {cores:.0%} of a core; lower --cores")
    if max(quotas) < SATURATED:
        raise Invalid(f"the busiest node used only {max(quotas):.0%} of its quota; lower --cores, or raise --in-flight")
    return sum(each.succeeded / each.seconds * load.weight for each, load in zip(counts, loads, strict=True))


def measure(options: argparse.Namespace) -> dict[tuple[str, str], dict[int, float]]:
    """Returns the median of the valid capacities of each system and request, by the number of nodes."""
    systems = {RINGHOLD: ringhold_loads} | ({VALKEY: valkey_loads} if options.valkey else {})
    results: dict[tuple[str, str], dict[int, list[float]]] = {(system, name): {} for name in options.requests for system in systems}
    parts = dict.fromkeys(QUOTA_PARTS.get(name, 1) for name in options.requests)
    for _, (system, start), part, nodes in itertools.product(range(options.rounds), systems.items(), parts, options.nodes):
        names = [name for name in options.requests if QUOTA_PARTS.get(name, 1) == part]
        limits = Limits("workers", options.cores * part, mbit=0, queue_ms=0, nodes=nodes, router_workers=1)
        with Testbed(options.binary.resolve(), limits, has_tls=False) as testbed:
            for name, (loads, router) in zip(names, start(testbed, names, options), strict=True):
                try:
                    found = capacity(testbed, loads, router, options.seconds)
                    results[system, name].setdefault(nodes, []).append(found)
                except Invalid as reason:
                    print(f"INVALID: {system}, {nodes} nodes, {name}: {reason}", flush=True)
    return {case: {nodes: statistics.median(rounds) for nodes, rounds in found.items()} for case, found in results.items()}


def parse_options() -> argparse.Namespace:
    """Reads the command line."""
    parser = argparse.ArgumentParser(prog="benches/scale")
    parser.add_argument("binary", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--nodes", nargs="+", type=count, default=[3, 6, 12], help="the sizes of the cluster; the first is the baseline")
    parser.add_argument("--requests", nargs="+", choices=list(REQUESTS), default=list(REQUESTS), help="the number is a batch's keys")
    parser.add_argument("--cores", type=positive, default=0.04, help="the CPU quota of each node (default: 0.04)")
    parser.add_argument("--in-flight", type=count, default=32, help="the requests in flight per node (default: 32)")
    parser.add_argument("--seconds", type=positive, default=3, help="the length of each measurement (default: 3)")
    parser.add_argument("--rounds", type=count, default=3, help="the measurements of each case (default: 3)")
    parser.add_argument("--valkey", action=argparse.BooleanOptionalAction, default=True, help="measure Valkey Cluster too")
    parser.add_argument("--set", type=setting, action="append", default=[], metavar="NAME=VALUE", help="a setting of Ringhold")
    parser.add_argument("--chart", type=Path, help="write an SVG image of capacity against nodes to this file")
    return parser.parse_args()


def main() -> None:
    """Exits with 1 if a case has no valid result."""
    options = parse_options()
    prepare_machine("benches/scale", [options.binary.resolve(), *(["valkey-server"] if options.valkey else [])])
    results, first = measure(options), options.nodes[0]
    ratios = {case: {nodes: each / found[first] for nodes, each in found.items()} for case, found in results.items() if first in found}
    print(f"Requests per second with {options.cores:.0%} of a core for each node, and their ratio to {first} nodes.\n")
    print_head(["request", "system", *(f"{nodes} nodes" for nodes in options.nodes)])
    print_row(["", "ideal", *(f"{nodes / first:.1f} ×" for nodes in options.nodes)])
    for (system, name), found in results.items():
        cells = {nodes: f"{found[nodes]:,.0f}, {ratio:.1f} ×" for nodes, ratio in ratios.get((system, name), {}).items()}
        print_row([name, system, *(cells.get(nodes, "INVALID") for nodes in options.nodes)])
    if options.chart and ratios:
        lines = {"ideal": {nodes: nodes / first for nodes in options.nodes}}
        lines |= {f"{system}, {name}": line for (system, name), line in ratios.items() if REQUESTS[name].batch != 20}
        options.chart.write_text(capacity_chart(lines))
    sys.exit(any(len(found) < len(options.nodes) for found in results.values()))


if __name__ == "__main__":
    main()
