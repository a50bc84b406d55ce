"""The measurements of benches/overload on one running system."""

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass

from generator import REPORTS_PER_SECOND, Clients, Counts, Generator, total
from limited import PROBE_SECONDS, Server, Testbed
from servers import cpu_seconds

CAPACITY_SECONDS = 6
# A capacity counts only if the bottleneck was this busy.
SATURATED = 0.85
# The load before and after each step, as a multiple of the capacity.
USUAL_LOAD = 0.5
# Before a step, the pool has connections for this many seconds of the usual load, which covers the pauses of a CPU quota.
WARM_SECONDS = 0.1
# The connections that the warm-up adds per report.
WARM_STEP = 32
# Service is normal when this share of the requests is prompt for this long.
NORMAL_SHARE, NORMAL_SECONDS = 0.95, 3


class Invalid(Exception):
    """A measurement says nothing about the system, for the given reason."""


@dataclass(frozen=True)
class Window:
    """The last two thirds of a phase. The first third is left out, because queues fill and shedding starts in it."""

    counts: Counts
    # The use of the busiest limited resource, as a share of its limit.
    utilisation: float
    server_cores: float
    generator_cores: float

    def goodput(self) -> float:
        """The requests per second that succeeded within the timeout."""
        return self.counts.succeeded / self.counts.seconds


@dataclass(frozen=True)
class Step:
    """The result of one multiple of the capacity."""

    window: Window
    # The results of the liveness probes of each process, in the order of `Server.probes`.
    probes: list[list[bool]]
    # None if service did not become normal.
    recovery_seconds: float | None


@dataclass(frozen=True)
class Trial:
    """A system, and the requests that it gets."""

    testbed: Testbed
    server: Server
    protocol: str
    requests: list[bytes]

    def capacity(self, in_flight: int) -> Window:
        """Measures the throughput of a closed loop. Raises `Invalid` unless the bottleneck limits it."""
        with self.generator(Clients(in_flight, timeout=10, retries=0)) as generator:
            generator.keep_busy(in_flight)
            window = self.measure(generator, CAPACITY_SECONDS)
        if not window.counts.succeeded:
            raise Invalid(f"no request succeeded: {window.counts.first_error}")
        if window.utilisation < SATURATED:
            raise Invalid(f"the bottleneck was only {window.utilisation:.0%} busy; lower its limit, or raise --in-flight")
        return window

    def step(self, clients: Clients, capacity: float, multiple: float, seconds: float, patience: float) -> Step:
        """Offers the usual load until service is normal, then a multiple of the capacity, and then the usual load again."""
        probes: list[list[Future[bool]]] = [[] for _ in self.server.probes]
        with ThreadPoolExecutor(len(probes) * 3 * PROBE_SECONDS) as threads, self.generator(clients) as generator:

            def probe_all() -> None:
                for results, probe in zip(probes, self.server.probes, strict=True):
                    results.append(threads.submit(probe.succeeds))

            warm_up(generator, min(clients.pool, round(USUAL_LOAD * capacity * WARM_SECONDS)))
            if seconds_until_normal(generator, USUAL_LOAD * capacity, patience) is None:
                raise Invalid("service was not normal before the step")
            generator.offer(multiple * capacity)
            window = self.measure(generator, seconds, probe_all)
            recovery_seconds = seconds_until_normal(generator, USUAL_LOAD * capacity, patience)
        return Step(window, [[result.result() for result in results] for results in probes], recovery_seconds)

    def generator(self, clients: Clients) -> Generator:
        """Starts a generator, which has the servers' priority."""
        addresses = [f"{address}:{self.server.ports[self.protocol]}" for address in self.server.addresses]
        generator = Generator(self.requests, addresses, clients, self.testbed.ca_file)
        self.testbed.quotas.admit(generator.process.pid)
        return generator

    def measure(self, generator: Generator, seconds: float, each_second: Callable[[], None] = lambda: None) -> Window:
        """Follows a phase that has just started. Raises `Invalid` if the generator limits it."""
        count = max(1, round(seconds * REPORTS_PER_SECOND))
        reports, skipped = [], count // 3
        for index in range(count):
            if index == skipped:
                start, before = time.monotonic(), self.read_meters(generator)
            if index % REPORTS_PER_SECOND == 0:
                each_second()
            reports.append(generator.report())
        self.testbed.check_processes()
        elapsed = time.monotonic() - start
        generator_cores, server_cores, *limited = ((new - old) / elapsed for old, new in zip(before, self.read_meters(generator)))
        if fault := (counts := total(reports[skipped:])).generator_fault(generator_cores):
            raise Invalid(fault)
        return Window(counts, max(limited), server_cores, generator_cores)

    def read_meters(self, generator: Generator) -> list[float]:
        """The CPU time of the generator and of the server, and then the testbed's meters."""
        return [cpu_seconds(generator.process.pid), cpu_seconds(self.server.pid), *(meter() for meter in self.testbed.meters)]


def warm_up(generator: Generator, connections: int) -> None:
    """Opens connections gradually. With TLS, opening them all at once would be a surge of its own."""
    for in_flight in range(WARM_STEP, connections + 1, WARM_STEP):
        generator.keep_busy(in_flight)
        generator.report()
    generator.keep_busy(0)
    generator.report()


def seconds_until_normal(generator: Generator, per_second: float, patience: float) -> float | None:
    """Offers a load, and returns when the first stretch of normal service began. Gives up after `patience` seconds."""
    generator.offer(per_second)
    length, waited, start = NORMAL_SECONDS * REPORTS_PER_SECOND, 0.0, time.monotonic()
    first_cpu = cpu_seconds(generator.process.pid)
    reports = [generator.report() for _ in range(length)]
    while (stretch := total(reports[-length:])).prompt < NORMAL_SHARE * stretch.offered and waited <= patience:
        waited += reports[-length].seconds
        reports.append(generator.report())
    cores = (cpu_seconds(generator.process.pid) - first_cpu) / (time.monotonic() - start)
    # A generator that falls behind can only delay normal service, so a result of zero stands.
    if waited and (fault := total(reports).generator_fault(cores, late_max=1 - NORMAL_SHARE)):
        raise Invalid(f"at the usual load, {fault}")
    return waited if waited <= patience else None
