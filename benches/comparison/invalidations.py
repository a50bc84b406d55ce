"""Runs benches/invalidations: the CPU time of invalidating five items, compared with the set-batch that stores them."""

import argparse
import json
import statistics
import time
from collections.abc import Callable
from pathlib import Path

from rest_load import RestLoad, post
from servers import Machine, System, http, wait_until

# Each group has five items with a tag and a prefix of their own.
GROUPS, GROUP_ITEMS = 12_000, 5
CLIENTS, ROUNDS = 32, 3
# The requests of one round, by the number of clients.
REQUESTS = {CLIENTS: 1_500, 1: 300}
SETTLE_SECONDS = 0.2

Request = Callable[[int], bytes]


def store(*groups: int) -> bytes:
    items = [
        {"key": f"user:{group}:{n}", "value": "v" * 150, "metadata": {"tags": [f"user-{group}"]}}
        for group in groups
        for n in range(GROUP_ITEMS)
    ]
    return post("set-batch", json.dumps(items).encode())


def by_tag(group: int) -> bytes:
    return post("invalidate", json.dumps({"tags": [f"user-{group}"]}).encode())


def by_prefix(group: int) -> bytes:
    return post("invalidate", json.dumps({"pattern": f"user:{group}:*"}).encode())


def list_prefix(group: int) -> bytes:
    return f"GET /api/cache/keys?pattern=user:{group}:* HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()


def send(system: System, requests: list[bytes], clients: int) -> None:
    RestLoad(requests, system, clients).send_while(lambda sent: sent < len(requests))


def cpu_rate(system: System, work: Callable[[], None]) -> tuple[float, float]:
    """Returns the CPU seconds of all servers during some work and its aftermath, and the seconds that this took."""
    cpu, start = system.cpu_seconds(), time.perf_counter()
    work()
    time.sleep(SETTLE_SECONDS)
    return system.cpu_seconds() - cpu, time.perf_counter() - start


def cost(system: System, request: Request, clients: int) -> float:
    """Returns the CPU µs of one request, without what the idle cluster takes."""
    requests = [request(group) for group in range(REQUESTS[clients])]
    busy, seconds = cpu_rate(system, lambda: send(system, requests, clients))
    idle, idle_seconds = cpu_rate(system, lambda: time.sleep(SETTLE_SECONDS))
    return (busy - idle / idle_seconds * seconds) / len(requests) * 1e6


def expect_items(system: System, groups: int) -> None:
    found = json.loads(http(system.rest_port, "/api/cache/keys?limit=1"))["total_keys"]
    if found != groups * GROUP_ITEMS:
        raise RuntimeError(f"{system.name} has {found} items instead of {groups * GROUP_ITEMS}")


def start(machine: Machine, binary: Path, nodes: int) -> System:
    system = machine.ringhold(binary.name, binary.resolve(), nodes=nodes)
    send(system, [store(*range(first, first + 100)) for first in range(0, GROUPS, 100)], 1)
    # The first request by prefix asks for the index. Once that is built, the cluster is nearly idle.
    send(system, [list_prefix(0)], 1)
    wait_until("the prefix index", lambda: cpu_rate(system, lambda: None)[0] < SETTLE_SECONDS / 2)
    return system


def invalidation(system: System, request: Request, clients: int) -> tuple[float, float]:
    """Returns the cost of an invalidation, and that of the set-batch which brings its items back."""
    removing = cost(system, request, clients)
    expect_items(system, GROUPS - REQUESTS[clients])
    return removing, cost(system, store, clients)


def row(name: str, rounds: list[tuple[float, float]]) -> None:
    own, other = map(statistics.median, zip(*rounds, strict=True))
    print(f"| {name} | {own:,.0f} | {other:,.0f} | {statistics.median(a / b for a, b in rounds):.2f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 12])
    parser.add_argument("--baseline", type=Path, help="another build of Ringhold, whose listings to compare with")
    arguments = parser.parse_args()
    print("| CPU time, µs | request | compared with | ratio |\n| --- | --: | --: | --: |")
    for nodes in arguments.nodes:
        with Machine(None) as machine:
            system = start(machine, arguments.binary, nodes)
            for name, request, clients in [("a tag", by_tag, CLIENTS), ("a prefix", by_prefix, CLIENTS), ("a tag", by_tag, 1)]:
                rounds = [invalidation(system, request, clients) for _ in range(ROUNDS)]
                row(f"{name}, to its set-batch; {nodes} nodes, {clients} client{'s' * (clients > 1)}", rounds)
            if arguments.baseline and nodes == arguments.nodes[0]:
                other = start(machine, arguments.baseline, nodes)
                rounds = [(cost(system, list_prefix, CLIENTS), cost(other, list_prefix, CLIENTS)) for _ in range(ROUNDS)]
                row(f"`keys` of a prefix, to {other.name}; {nodes} nodes, {CLIENTS} clients", rounds)


if __name__ == "__main__":
    main()
