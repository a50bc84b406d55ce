"""Fills a cluster until it evicts, and measures a checked load through changes and faults. See benches/README.md."""

import argparse
import shutil
import signal
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from full_cluster import SEEDS, Cluster
from full_load import CLIENTS, VALUE_BYTES_MAX, VALUE_BYTES_MIN, Client, Items
from full_meter import Meter
from full_report import Result, table
from full_steps import CHANGES, Scene, Step, steady
from servers import Machine

# A smaller node cannot take the blocks in which it is filled, and a larger one needs longer keys.
RECORDS_MIN, RECORDS_MAX = 10_000, 100_000_000
# The load goes on for this long after a change, to meet the background work that follows it.
AFTERMATH_SECONDS = 5


def measure(name: str, step: Step, items: Items, clients: list[Client]) -> Result:
    cluster, (*paced, bulk) = items.cluster, clients
    records, max_memory = cluster.total("records") // len(cluster.nodes), cluster.max_memory
    meter, stop = Meter(cluster), threading.Event()
    with ThreadPoolExecutor(len(paced) + 1) as pool:
        tasks = [pool.submit(meter.run, stop), *(pool.submit(client.run, stop) for client in paced)]
        try:
            outcome = step(Scene(cluster, meter, bulk))
            time.sleep(AFTERMATH_SECONDS)
            cluster.settle()
        finally:
            stop.set()
    for task in tasks:
        task.result()
    return Result(name, items.value_bytes, records, max_memory, outcome, meter.finish(), [client.finish() for client in clients])


def run(cluster: Cluster, options: argparse.Namespace) -> Iterator[Result]:
    items = Items(cluster, options.records, options.value_bytes)
    clients = [Client(items, index) for index in range(CLIENTS)]
    steps: dict[str, Step] = {"steady": steady, **{name: step for name, step in CHANGES.items() if name in options.steps}}
    for name, step in steps.items():
        began = time.monotonic()
        if name == "drain" and len(cluster.nodes) == SEEDS:
            cluster.add()
            cluster.settle()
        items.fill()
        print(f"{name}: the nodes are full after {time.monotonic() - began:.0f} s", file=sys.stderr)
        yield measure(name, step, items, clients)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the ringhold binary, which benches/full takes from RINGHOLD_BIN")
    parser.add_argument("--records", type=int, default=500_000, help="the records per node, including replicas (default: %(default)s)")
    parser.add_argument("--value-bytes", type=int, default=100, help="the size of each value (default: %(default)s)")
    parser.add_argument("--steps", nargs="+", choices=CHANGES, default=list(CHANGES), help="the steps to run (default: all)")
    parser.add_argument("--timeout", type=int, default=900, help="the seconds that the cluster may take to settle (default: %(default)s)")
    parser.add_argument("--check", action="store_true", help="exit with 1 if a count is out of bounds")
    parser.add_argument("--logs", type=Path, metavar="FOLDER", help="keep the servers' logs in this folder")
    options = parser.parse_args()
    if not RECORDS_MIN <= options.records <= RECORDS_MAX:
        parser.error(f"--records must be from {RECORDS_MIN} to {RECORDS_MAX}")
    if not VALUE_BYTES_MIN <= options.value_bytes <= VALUE_BYTES_MAX:
        parser.error(f"--value-bytes must be from {VALUE_BYTES_MIN} to {VALUE_BYTES_MAX}")
    for program in (options.binary.resolve(), "ss"):
        if not shutil.which(program):
            parser.error(f"the program {program} was not found")
    return options


def main() -> None:
    options = parse_options()
    # SIGTERM must unwind too, or the servers would outlive the benchmark.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # A client's wait for the interpreter counts as part of its request, so the threads take short turns.
    sys.setswitchinterval(0.0005)
    results = []
    with Machine(core=None) as machine:
        try:
            for result in run(Cluster(machine, options.binary.resolve(), options.timeout), options):
                results.append(result)
                for example in result.examples():
                    print(f"{result.step}: {example}", file=sys.stderr)
        finally:
            # A step that fails must not cost the figures of those before it.
            if results:
                print(table(results), flush=True)
            if options.logs:
                options.logs.mkdir(parents=True, exist_ok=True)
                for pid, log in machine.logs.items():
                    shutil.copy(log, options.logs / f"{pid}.log")
    violations = [f"FAILED in {result.step}: {text}" for result in results for text in result.violations(results[0])]
    if options.check and violations:
        sys.exit("\n".join(violations))


if __name__ == "__main__":
    main()
