"""Runs benches/writes: what the router and three nodes do for one SET, including their background work meanwhile."""

import argparse
import os
import re
import statistics
import subprocess
import time
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial
from pathlib import Path

import workloads as w
from load import Load
from resp import connect
from servers import Machine, System, http

ROUNDS, ROUND_SECONDS = 7, 0.5
# A burst of background work can dominate the counts of one round.
COUNTED_ROUNDS = 3
PACED_PER_SECOND = 500
# A thread that was woken or preempted costs a context switch.
EVENTS = {"sends": "syscalls:sys_enter_sendto", "system calls": "raw_syscalls:sys_enter", "context switches": "context-switches"}

# Sends writes, and returns their number.
Work = Callable[[], float]


def frames(system: System) -> int:
    """Counts the requests that the nodes have received from routers and primaries, and their responses."""
    metrics = "".join(http(port, "/metrics") for port in system.health_ports)
    return 2 * sum(map(int, re.findall(r'worker_requests_total\{[^}]*traffic="(?:router|replication)"[^}]*\} (\d+)', metrics)))


def count_events(pids: list[int], events: Collection[str], work: Work) -> tuple[float, list[int]]:
    """Returns the result of `work`, and how often each of perf's `events` has happened in these processes meanwhile."""
    command = ["perf", "stat", "-x,", "-e", ",".join(events), "-p", ",".join(map(str, pids)), "--", "sh", "-c", "echo; cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as perf:
        # perf counts from the start of its command until the end of its input.
        assert perf.stdout
        perf.stdout.readline()
        done = work()
        report = perf.communicate(timeout=30)[1]
    if len(found := re.findall(r"^(\d+),", report, re.MULTILINE)) != len(events):
        raise RuntimeError(f"perf has not counted all events: {report}")
    return done, [*map(int, found)]


def counts(system: System, work: Work) -> list[float]:
    """Returns the frames and the `EVENTS` per write."""
    before = frames(system)
    writes, events = count_events(system.pids, EVENTS.values(), work)
    return [count / writes for count in (frames(system) - before, *events)]


def cpu_us(system: System, work: Work) -> float:
    before, writes = system.cpu_seconds(), work()
    return (system.cpu_seconds() - before) / writes * 1e6


def unpaced(clients: int, system: System) -> Work:
    load = Load(replace(w.LONE_SET, clients=clients), system)
    return lambda: load.run(ROUND_SECONDS).operations


def paced(system: System) -> Work:
    commands = [*map(w.set_command(100), w.SMALL.all()[: round(PACED_PER_SECOND * ROUND_SECONDS)])]

    def work() -> float:
        with connect(system.ports[0]) as connection, connection.makefile("rb") as replies:
            start = time.monotonic()
            for number, command in enumerate(commands):
                time.sleep(max(0, start + number / PACED_PER_SECOND - time.monotonic()))
                connection.sendall(command)
                if (reply := replies.readline()) != b"+OK\r\n":
                    raise RuntimeError(f"{system.name}: the reply is {reply!r}")
        return len(commands)

    return work


LOADS: dict[str, Callable[[System], Work]] = {
    "1 client": partial(unpaced, 1),
    "48 clients": partial(unpaced, 48),
    f"1 client, {PACED_PER_SECOND} per second": paced,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--baseline", type=Path, action="append", default=[], help="another build of Ringhold, to compare with")
    arguments = parser.parse_args()
    servers_core, load_core, *_ = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, {load_core})
    with Machine(servers_core) as machine:
        systems = [machine.ringhold(binary.name, binary.resolve()) for binary in (arguments.binary, *arguments.baseline)]
        for system in systems:
            w.store_all(system, w.SMALL, w.set_command(100))
        print(f"| per SET | build | frames | {' | '.join(EVENTS)} | CPU time, µs |\n| --- | --- |" + " --: |" * (len(EVENTS) + 2))
        for name, load in LOADS.items():
            turns = [(system, load(system)) for system in systems]
            # Counting slows the system calls down, so the CPU time has rounds of its own.
            rounds = [[cpu_us(*turn) for turn in turns] for _ in range(ROUNDS)]
            for (system, work), times in zip(turns, zip(*rounds, strict=True), strict=True):
                counted = [counts(system, work) for _ in range(COUNTED_ROUNDS)]
                cells = " | ".join(f"{statistics.median(column):.2f}" for column in zip(*counted, strict=True))
                print(f"| {name} | {system.name} | {cells} | {statistics.median(times):.0f} |", flush=True)


if __name__ == "__main__":
    main()
