"""Runs the measurements of benches/fairness. Three nodes and a router share one core, and the clients use another."""

import json
import multiprocessing
import os
import resource
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import open_loop
from noise import NOISES, logged_in, run_all
from resp import encode, store
from servers import Machine, System, http

BINARY = Path(sys.argv[1]).resolve()
PARTS = sys.argv[2:] or ["neighbours", "overload"]
SERVER_CORE, CLIENT_CORE = sorted(os.sched_getaffinity(0))[:2]
QUIET_RATE, QUIET_SECONDS = 200, 5
OVERLOAD_SECONDS = 8
# Shedding starts only when the delay has stayed high, so the first seconds of an overload are left out of its rate.
SETTLED_AFTER = 3
KEYS = [f"user:{n:04d}" for n in range(1000)]


@contextmanager
def cluster() -> Iterator[tuple[System, Callable[[], int]]]:
    """Starts a cluster. Also yields a function that counts the lost leases in its logs."""
    with Machine(SERVER_CORE) as machine:
        system = machine.ringhold("Ringhold", BINARY)
        store(system.ports[0], [encode("SET", key, "v") for key in KEYS])
        yield system, lambda: sum(log.read_text().count("lease ended") for log in machine.folder.glob("*/log"))


def peak_mb(system: System) -> int:
    """The highest resident memory of the router so far."""
    status = Path(f"/proc/{system.pids[0]}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) // 1000


def quiet(system: System) -> open_loop.Result:
    """Runs the quiet tenant, which reads one key and writes another in each request."""
    request = b"".join([encode("EXISTS", KEYS[0]), encode("SET", KEYS[1], "v")])
    return open_loop.redis(system.ports[0], request, 2, QUIET_RATE, QUIET_SECONDS, 8)


def set_quota(system: System) -> None:
    """Limits the noisy tenant to 200 MB."""
    http(system.rest_port, "/api/namespaces/db1/quota", "PUT", {"max_memory": 200_000_000})


def neighbours() -> None:
    """Prints the quiet tenant's latency beside each noisy one."""
    print("| noisy tenant | p50 | p99 | p99 alone | failed | leases lost | router's peak memory |")
    print("| --- | --: | --: | --: | --: | --: | --: |")
    for noise in NOISES:
        with cluster() as (system, lost_leases):
            with logged_in(system) as connection:
                run_all(connection, [encode("SET", "first", 1), *noise.setup()])
            set_quota(system)
            alone = quiet(system)
            noisy = multiprocessing.get_context("fork").Process(target=noise.run, args=(system,), daemon=True)
            noisy.start()
            time.sleep(1)
            beside = quiet(system)
            if not noisy.is_alive():
                raise RuntimeError(f"the noisy tenant stopped: {noise.name}")
            noisy.kill()
            latencies = " | ".join(
                f"{ms:.1f} ms" for ms in (beside.percentile_ms(0.5), beside.percentile_ms(0.99), alone.percentile_ms(0.99))
            )
            print(f"| {noise.name} | {latencies} | {beside.failed} | {lost_leases()} | {peak_mb(system)} MB |", flush=True)


def overload() -> None:
    """Prints the throughput above the capacity, as a share of the peak in the same run."""
    body = json.dumps(KEYS).encode()
    head = f"POST /api/cache/get-batch HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    batch, pipeline = head.encode() + body, b"".join(encode("SET", key, "v") for key in KEYS)
    print(
        "| load | peak per second | offered | share of the peak | refused | failed | p99 2 s later | leases lost | router's peak memory |"
    )
    print("| --- | --: | --: | --: | --: | --: | --: | --: | --: |")
    for is_rest in (True, False):
        with cluster() as (system, lost_leases):
            if is_rest:
                name, peak = "REST, batches of 1,000 reads", open_loop.rest(system.rest_port, batch, 1e6, 4, 32).rate(1, 4)
            else:
                name = "Redis, pipelines of 1,000 writes"
                peak = open_loop.redis(system.ports[0], pipeline, len(KEYS), 2000, 1, 8).rate(0.5, 2)
            for factor in (2, 5):
                if is_rest:
                    result = open_loop.rest(system.rest_port, batch, factor * peak, OVERLOAD_SECONDS)
                else:
                    result = open_loop.redis(system.ports[0], pipeline, len(KEYS), factor * peak, OVERLOAD_SECONDS, 50)
                share = result.rate(SETTLED_AFTER, OVERLOAD_SECONDS, 1 if is_rest else float("inf")) / peak
                time.sleep(2)
                after = f"{quiet(system).percentile_ms(0.99):.1f} ms | {lost_leases()} | {peak_mb(system)} MB"
                print(f"| {name} | {peak:,.0f} | {factor} × | {share:.0%} | {result.refused:,} | {result.failed} | {after} |", flush=True)


def main() -> None:
    """Prints the tables."""
    os.sched_setaffinity(0, {CLIENT_CORE})
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    for part in PARTS:
        {"neighbours": neighbours, "overload": overload}[part]()
        print()


if __name__ == "__main__":
    main()
