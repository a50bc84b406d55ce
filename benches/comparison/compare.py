"""Measures the systems in short alternating rounds, and prints the results as Markdown tables. `benches/valkey` runs this."""

import argparse
import os
import random
import re
import shutil
import signal
import statistics
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import workloads as w
from load import Load, Sample
from resp import call
from servers import Machine, System

ROUND_SECONDS = 0.3
# A node keeps its timers at their full rate for five seconds after its last request.
SETTLE_SECONDS = 7
IDLE_SECONDS = 10
MEASURED_HASHES = w.Keys("user", 100_000)


@dataclass(frozen=True)
class Metric:
    """One figure of a sample."""

    name: str
    of: Callable[[Sample], float]


CPU = Metric("CPU time, µs", lambda sample: sample.cpu_us)
THROUGHPUT = Metric("operations per second", lambda sample: sample.per_second)
LATENCY = Metric("median latency, µs", lambda sample: sample.latency_us)

# Workloads that are compared with another one on Ringhold.
PAIRS = [
    (w.HOT_ZADD, w.HSET, CPU),
    (w.HOT_HINCRBY, w.HSET, CPU),
    (w.HOT_ZADD_400, w.HOT_ZADD, THROUGHPUT),
    (w.MULTI_100, w.SET_100, CPU),
    (w.TRANSFER, w.INCR_2, CPU),
    (w.BUCKET, w.HOT_INCR, THROUGHPUT),
    (w.LONG_QUEUE, w.SHORT_QUEUE, CPU),
    (w.LONE_PUBLISH, w.LONE_SET, LATENCY),
]


def measure(loads: list[Load], metric: Metric, rounds: int) -> list[float]:
    """Returns each load's median. The loads take turns in random order, after one round to warm up."""
    samples: list[list[float]] = [[] for _ in loads]
    for _ in range(1 + rounds):
        for index in random.sample(range(len(loads)), len(loads)):
            samples[index].append(metric.of(loads[index].run(ROUND_SECONDS)))
    return [statistics.median(figures[1:]) for figures in samples]


def print_header(labels: list[str], figures: list[str]) -> None:
    """Begins a table."""
    print("\n|", " | ".join(labels + figures), "|\n|" + " --- |" * len(labels) + " --: |" * len(figures))


def print_row(labels: list[str], figures: list[float]) -> None:
    """Prints the first figure, then each other one with the ratio of the first to it."""
    cells = [f"{figure:,.1f}" if figure < 100 else f"{figure:,.0f}" for figure in figures]
    ratios = [f"{cell} | {figures[0] / figure:.2f}" for cell, figure in zip(cells[1:], figures[1:], strict=True)]
    print("|", " | ".join([*labels, cells[0], *ratios]), "|", flush=True)


def idle_percent(systems: list[System]) -> list[float]:
    """The share of a core that each system uses without load."""
    time.sleep(SETTLE_SECONDS)
    before = [system.cpu_seconds() for system in systems]
    time.sleep(IDLE_SECONDS)
    return [(system.cpu_seconds() - start) / IDLE_SECONDS * 100 for system, start in zip(systems, before, strict=True)]


def bytes_per_hash(system: System) -> float:
    """The memory that the system reports for one replica of a hash with five fields."""

    def used() -> int:
        return sum(int(re.findall(r"used_memory:(\d+)", call(port, "INFO", "memory"))[0]) for port in system.ports)

    before = used()
    w.store_all(system, MEASURED_HASHES, w.hash_command(5))
    return (used() - before) / MEASURED_HASHES.count / system.counted_replicas


def compare(machine: Machine, arguments: argparse.Namespace) -> None:
    """Starts the systems and prints all tables."""
    ringhold = machine.ringhold("Ringhold", arguments.binary.resolve())
    baseline = [machine.ringhold("baseline", arguments.baseline.resolve())] if arguments.baseline else []
    logging = machine.ringhold("Ringhold with its access log", arguments.binary.resolve(), has_access_log=True)
    proxy, cluster = machine.valkey_behind_proxy(), machine.valkey_cluster()
    for system in (ringhold, *baseline, logging, proxy, cluster):
        w.fill(system)
    w.fill_for_ringhold(ringhold)
    more = ["baseline", "ratio"] if baseline else []

    def is_wanted(name: str) -> bool:
        return re.search(arguments.rows, name) is not None

    for reference in (proxy, cluster):
        print_header([CPU.name], ["Ringhold", reference.name, "ratio", *more])
        for workload in w.COMPARED:
            if workload.is_write == reference.needs_wait and is_wanted(workload.name):
                loads = [Load(workload, system) for system in (ringhold, reference, *baseline)]
                print_row([workload.name], measure(loads, CPU, arguments.rounds))

    print_header(["workload", "compared with", "metric"], ["workload", "compared with", "ratio"])
    for workload, other, metric in PAIRS:
        if is_wanted(workload.name):
            figures = measure([Load(workload, ringhold), Load(other, ringhold)], metric, arguments.rounds)
            print_row([workload.name, other.name, metric.name], figures)
    for workload in (w.GET, w.GET_16):
        if is_wanted(name := f"{workload.name}, with the access log"):
            figures = measure([Load(workload, logging), Load(workload, ringhold)], CPU, arguments.rounds)
            print_row([name, "the same without it", CPU.name], figures)

    print_header(["resource"], ["Ringhold", "Valkey Cluster", "ratio", *more])
    if is_wanted(name := "CPU time while idle, % of a core"):
        print_row([name], idle_percent([ringhold, cluster, *baseline]))
    if is_wanted(name := "memory for a hash of five fields, bytes"):
        print_row([name], [bytes_per_hash(system) for system in (ringhold, cluster, *baseline)])


def main() -> None:
    """Checks the arguments and the machine, and runs the comparison."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--baseline", type=Path, help="another build of Ringhold, to be measured in the same run")
    parser.add_argument("--rows", default="", metavar="REGEX", help="measure only the rows that match")
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    if missing := [program for program in ("taskset", "valkey-server", "nutcracker") if not shutil.which(program)]:
        sys.exit(f"these programs are not on the PATH: {', '.join(missing)}")
    cores = sorted(os.sched_getaffinity(0))
    if len(cores) < 2:
        sys.exit("the benchmark needs two cores: one for the servers and one for the load")
    os.sched_setaffinity(0, {cores[1]})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Machine(cores[0]) as machine:
        compare(machine, arguments)


if __name__ == "__main__":
    main()
