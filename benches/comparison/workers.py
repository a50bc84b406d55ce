"""Runs benches/workers: what a REST request costs the router and three nodes with more and more worker threads."""

import argparse
import re
import statistics
from contextlib import ExitStack
from pathlib import Path

from generator import REPORTS_PER_SECOND, Clients, Generator, Requests, total
from limited import Limits, Testbed, prepare_machine
from overload import count, print_head, print_row
from servers import cpu_seconds
from writes import count_events

ROUTER_WORKERS_MAX = 8
ROUNDS = 5
DEFAULTS = dict.fromkeys(["CACHE_MAX_ITEMS", "CACHE_MAX_MEMORY", "CACHE_ACCESS_LOG_ENABLED"], "")
# Sockets are written with other calls, and logs rarely, so nearly each `write` is that to the event file with which one thread wakes another.
EVENTS = {"system calls": "raw_syscalls:sys_enter", "handovers": "syscalls:sys_enter_write"}


def wake_ups(pids: list[int]) -> int:
    """Counts how often the processes' threads have gone to sleep."""
    texts = (status.read_text() for pid in pids for status in Path(f"/proc/{pid}/task").glob("*/status"))
    return sum(int(found) for text in texts for found in re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", text, re.MULTILINE))


def measure(binary: Path, workers: int, requests: Requests, in_flight: int) -> list[float]:
    """Returns the `EVENTS`, the wake-ups and the router's and the nodes' CPU time in microseconds, each per request."""
    limits = Limits("nodes", cores=workers, mbit=0, queue_ms=0, nodes=3, router_workers=min(workers, ROUTER_WORKERS_MAX))
    with ExitStack() as stack:
        testbed = stack.enter_context(Testbed(binary, limits, has_tls=False))
        server = testbed.ringhold(requests.items(), DEFAULTS | {"RINGHOLD_WORKERS": str(workers)})
        pids = [process.pid for process in testbed.machine.processes]
        addresses = [f"{address}:{server.ports['rest']}" for address in server.addresses]
        generator = stack.enter_context(Generator(requests.encoded("rest"), addresses, Clients(in_flight, timeout=10, retries=0), None))
        testbed.quotas.admit(generator.process.pid)

        def run() -> float:
            generator.keep_busy(in_flight)
            counts = total([generator.report() for _ in range(REPORTS_PER_SECOND)])
            if counts.refused + counts.failed + counts.timed_out:
                raise RuntimeError(f"a request failed: {counts.first_error or 'a timeout'}")
            return counts.succeeded

        def read_meters() -> list[float]:
            return [wake_ups(pids), 1e6 * cpu_seconds(server.pid), 1e6 * sum(cpu_seconds(pid) for pid in pids if pid != server.pid)]

        def timed_round() -> list[float]:
            before, done = read_meters(), run()
            return [(new - old) / done for old, new in zip(before, read_meters(), strict=True)]

        run()
        # Counting slows the system calls down, so the CPU time has rounds of its own.
        rounds = [timed_round() for _ in range(ROUNDS)]
        done, events = count_events(pids, EVENTS.values(), run)
        return [*(each / done for each in events), *map(statistics.median, zip(*rounds, strict=True))]


def main() -> None:
    """Prints the table."""
    parser = argparse.ArgumentParser(prog="benches/workers")
    parser.add_argument("binary", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--requests", nargs="+", choices=["get", "set"], default=["get", "set"])
    parser.add_argument("--workers", nargs="+", type=count, default=[1, 4, 16], help="of each node; the router has at most 8")
    parser.add_argument("--in-flight", type=count, default=256, help="the requests in flight (default: 256)")
    options = parser.parse_args()
    prepare_machine("benches/workers", [options.binary.resolve(), "perf"])
    print_head(["request", "workers", *EVENTS, "wake-ups", "router, µs", "nodes, µs", "to the first row", "per second per core"])
    for operation in options.requests:
        first = 0.0
        for workers in options.workers:
            *events, router, nodes = measure(options.binary.resolve(), workers, Requests(operation, 1, 100), options.in_flight)
            first = first or router + nodes
            cells = [*(f"{each:.2f}" for each in events), f"{router:.1f}", f"{nodes:.1f}", f"{(router + nodes) / first:.2f}"]
            print_row([operation, str(workers), *cells, f"{1e6 / (router + nodes):,.0f}"])


if __name__ == "__main__":
    main()
