"""Measures writes on clusters with and without listeners of the event stream, in alternating rounds. `benches/events` runs this."""

import argparse
import multiprocessing
import os
import random
import resource
import selectors
import signal
import socket
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import workloads as w
from load import Load
from resp import connect, encode
from servers import Machine, System

ROUND_SECONDS = 0.5
DELAY_SAMPLES = 300
# The time that a router gets to send the last events of a round.
DRAIN_SECONDS = 0.3
SET = w.Workload("SET", w.SMALL, w.pipeline(w.set_command(100)), True)
# The name of each row, and the patterns of its listeners.
CASES = [
    ("no listener", []),
    ("1 listener to all keys", ["*"]),
    ("1,000 listeners, each to a thousandth of the keys", [f"small:*{number:03}" for number in range(1_000)]),
    ("1,000 listeners to all keys", ["*"] * 1_000),
]


def read_until(stream: socket.socket, text: bytes) -> None:
    """Discards what a stream sends until it has sent this text."""
    received = b""
    while text not in received:
        chunk = stream.recv(65_536)
        if not chunk or b"event: reset" in chunk:
            raise RuntimeError(f"the event stream has ended or was reset: {chunk!r}")
        received = received[-len(text) :] + chunk


def listen(system: System, pattern: str) -> socket.socket:
    """Opens an event stream, and waits until it is ready."""
    stream = connect(system.rest_port)
    stream.sendall(f"GET /api/cache/events?pattern={pattern} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    read_until(stream, b"event: ready")
    return stream


def discard(streams: list[socket.socket]) -> None:
    """Reads streams for ever. A reset ends the process, because the figures would not include all events."""
    selector = selectors.DefaultSelector()
    for stream in streams:
        selector.register(stream, selectors.EVENT_READ, stream)
    while True:
        for key, _ in selector.select():
            if b"event: reset" in key.data.recv(1 << 20):
                return


@contextmanager
def listeners(system: System, patterns: list[str]) -> Iterator[None]:
    """Keeps listeners connected, in a process of their own."""
    with ExitStack() as stack:
        streams = [stack.enter_context(listen(system, pattern)) for pattern in patterns]
        reader = multiprocessing.Process(target=discard, args=(streams,), daemon=True)
        reader.start()
        stack.callback(reader.kill)
        yield
        if not reader.is_alive():
            raise RuntimeError("a listener was reset")


def cpu_us(load: Load) -> float:
    """The CPU time per write, including the delivery of events that are still on their way when the round ends."""
    before = load.system.cpu_seconds()
    writes = load.run(ROUND_SECONDS).operations
    while True:
        mark = load.system.cpu_seconds()
        time.sleep(DRAIN_SECONDS)
        if load.system.cpu_seconds() - mark < DRAIN_SECONDS / 4:
            return (mark - before) / writes * 1e6


def delays_ms(system: System) -> list[float]:
    """The times from sending a write to receiving its event, for one write at a time."""
    delays = []
    with listen(system, "small:000000000000") as stream, connect(system.ports[0]) as writer:
        for _ in range(DELAY_SAMPLES):
            time.sleep(0.02)
            start = time.perf_counter()
            writer.sendall(encode("SET", "small:000000000000", "1"))
            read_until(stream, b"event: set")
            delays.append((time.perf_counter() - start) * 1e3)
            read_until(writer, b"+OK")
    return delays


def compare(machine: Machine, binary: Path, rounds: int) -> None:
    """Starts one cluster for each case, and prints the table."""
    systems = [machine.ringhold(name, binary) for name, _ in CASES]
    with ExitStack() as stack:
        for system, (_, patterns) in zip(systems, CASES, strict=True):
            w.store_all(system, w.SMALL, w.set_command(100))
            stack.enter_context(listeners(system, patterns))
        loads = [Load(SET, system) for system in systems]
        samples: list[list[float]] = [[] for _ in loads]
        for _ in range(1 + rounds):
            for index in random.sample(range(len(loads)), len(loads)):
                samples[index].append(cpu_us(loads[index]))
        medians = [statistics.median(figures[1:]) for figures in samples]
        print("| listeners | CPU time per SET, µs | ratio | median delay, ms | p99 delay, ms |\n| --- | --: | --: | --: | --: |")
        for system, median, (_, patterns) in zip(systems, medians, CASES, strict=True):
            delays = statistics.quantiles(delays_ms(system), n=100) if patterns else []
            shown = f"{delays[49]:.2f} | {delays[98]:.2f}" if delays else "|"
            print(f"| {system.name} | {median:,.1f} | {median / medians[0]:.2f} | {shown} |", flush=True)


def main() -> None:
    """Checks the arguments and the machine, and runs the benchmark."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    cores = sorted(os.sched_getaffinity(0))
    if len(cores) < 2:
        sys.exit("the benchmark needs two cores: one for the servers and one for the load")
    os.sched_setaffinity(0, {cores[1]})
    open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Machine(cores[0]) as machine:
        compare(machine, arguments.binary.resolve(), arguments.rounds)


if __name__ == "__main__":
    main()
