"""Runs the cases of benches/overload, and prints their tables."""

import argparse
import itertools
import math
import shutil
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import TypeVar

from chart import goodput_chart
from generator import Clients, Requests
from limited import Limits, Testbed, prepare_machine
from overload_steps import Invalid, Step, Trial

CLIENTS = {"pooled": Clients(pool=2000, timeout=10, retries=0), "reconnecting": Clients(pool=4000, timeout=0.5, retries=1)}
# Each connection of a pool can be replaced once per timeout. With TLS, one generator can open only about this many per second.
HANDSHAKES_PER_SECOND_MAX = 3000
LIMITS = Limits("router", cores=0.15, mbit=20, queue_ms=20, nodes=3, router_workers=1)
# The limits are low enough for one generator to offer ten times the capacity, and the requests load the bottleneck most.
BOTTLENECKS = {
    "router": (LIMITS, Requests("get", batch=1, value_bytes=100)),
    "nodes": (replace(LIMITS, bottleneck="nodes", cores=0.05), Requests("set", batch=20, value_bytes=100)),
    "links": (replace(LIMITS, bottleneck="links", router_workers=4), Requests("set", batch=1, value_bytes=10_000)),
}
COLUMNS = ["load", "goodput", "of the capacity", "p99", "refused", "timed out", "failed", "unsent", "opened"]
COLUMNS += ["live", "nodes live", "bottleneck busy", "server CPU", "generator CPU", "recovery"]
Settings = TypeVar("Settings", Clients, Limits, Requests)


@dataclass
class Case:
    """One combination of the options, and its results."""

    name: str
    is_valkey: bool
    protocol: str
    has_tls: bool
    limits: Limits
    requests: Requests
    clients: Clients
    capacity: float = 0
    # The valid steps, by their multiple of the capacity.
    steps: dict[float, Step] = field(default_factory=dict)

    def shares(self) -> dict[float, float]:
        """The goodput of each valid step, as a share of the capacity."""
        return {multiple: step.window.goodput() / self.capacity for multiple, step in self.steps.items()}

    def describe(self) -> str:
        """Names the limit, the requests and the clients."""
        limits, requests, clients = self.limits, self.requests, self.clients
        limit = f"{limits.mbit:g} Mbit/s with a queue of {limits.queue_ms} ms"
        limit = limit if limits.bottleneck == "links" else f"{limits.cores:.0%} of a core"
        cluster = "" if self.is_valkey else f" Nodes: {limits.nodes}. Router workers: {limits.router_workers}."
        load = f"{requests.operation} of {requests.batch} × {requests.value_bytes:,} bytes"
        return (
            f"Limit: {limit}.{cluster} Request: {load}. Pool: {clients.pool:,}. Timeout: {clients.timeout:g} s. Retries: {clients.retries}."
        )


def positive(text: str) -> float:
    """Parses a number above zero."""
    if not 0 < (number := float(text)) < math.inf:
        raise ValueError(text)
    return number


def count(text: str) -> int:
    """Parses a whole number above zero."""
    return int(positive(str(int(text))))


def setting(text: str) -> tuple[str, str]:
    """Parses NAME=VALUE."""
    name, value = text.split("=", 1)
    return name, value


def parse_options() -> argparse.Namespace:
    """Reads the command line."""
    parser = argparse.ArgumentParser(prog="benches/overload", description="Measures each combination of the chosen cases; by default all.")
    parser.add_argument("binary", type=Path, help=argparse.SUPPRESS)
    cases = {"bottleneck": list(BOTTLENECKS), "protocol": ["rest", "redis"], "tls": ["off", "on"], "clients": list(CLIENTS)}
    for name, choices in cases.items():
        parser.add_argument(f"--{name}", nargs="+", choices=choices, default=choices)
    parser.add_argument("--multiples", nargs="+", type=positive, default=[0.5, 1, 2, 5, 10], help="the loads, as multiples of the capacity")
    parser.add_argument("--seconds", type=positive, default=24, help="the length of a step (default: 24)")
    parser.add_argument("--recovery-seconds", type=positive, default=30, help="how long to wait for normal service (default: 30)")
    parser.add_argument("--in-flight", type=count, default=64, help="the requests in flight while the capacity is measured (default: 64)")
    parser.add_argument("--valkey", action=argparse.BooleanOptionalAction, default=True, help="measure Valkey too")
    parser.add_argument("--ringhold", action=argparse.BooleanOptionalAction, default=True, help="measure Ringhold")
    parser.add_argument("--set", type=setting, action="append", default=[], metavar="NAME=VALUE", help="a setting of Ringhold")
    parser.add_argument("--chart", type=Path, help="write an SVG image of goodput against load to this file")
    parser.add_argument("--logs", type=Path, help="keep the servers' logs in this folder")
    group = parser.add_argument_group("options that override the defaults of a case")
    group.add_argument("--cores", type=positive, help="the CPU quota of each limited process, such as 0.15")
    group.add_argument("--mbit", type=positive, help="the bandwidth of each node's link")
    group.add_argument("--timeout", type=positive, help="the clients' timeout in seconds")
    group.add_argument("--retries", type=int, choices=range(11), metavar="0..10")
    group.add_argument("--operation", choices=["get", "set"])
    for name in ("queue-ms", "nodes", "router-workers", "batch", "value-bytes", "pool"):
        group.add_argument(f"--{name}", type=count)
    return parser.parse_args()


def overridden(defaults: Settings, options: argparse.Namespace) -> Settings:
    """Applies the options that are named like fields."""
    given = {name: value for name, value in vars(options).items() if value is not None and name != "bottleneck"}
    return replace(defaults, **{each.name: given[each.name] for each in fields(defaults) if each.name in given})


def chosen_cases(options: argparse.Namespace) -> Iterator[Case]:
    """Valkey follows the cases that it is compared with."""
    systems = [(f"Ringhold over {'REST' if name == 'rest' else 'Redis'}", name) for name in options.protocol if options.ringhold]
    systems += [("Valkey", "redis")] if options.valkey else []
    for bottleneck, kind, tls, (system, protocol) in itertools.product(options.bottleneck, options.clients, options.tls, systems):
        limits, requests = BOTTLENECKS[bottleneck]
        name = f"{system}{' with TLS' if tls == 'on' else ''}, {kind} clients, limited {bottleneck}"
        clients = CLIENTS[kind]
        if tls == "on":
            clients = replace(clients, pool=min(clients.pool, round(HANDSHAKES_PER_SECOND_MAX * clients.timeout)))
        settings = overridden(limits, options), overridden(requests, options), overridden(clients, options)
        yield Case(name, system == "Valkey", protocol, tls == "on", *settings)


def run(case: Case, options: argparse.Namespace) -> None:
    """Starts a case's system, and prints its table."""
    print(f"## {case.name}\n\n{case.describe()}", flush=True)
    with Testbed(options.binary.resolve(), case.limits, case.has_tls) as testbed:
        if options.logs:
            testbed.callback(keep_logs, testbed, options.logs / case.name.replace(",", "").replace(" ", "-").lower())
        items = case.requests.items()
        server = testbed.valkey(items) if case.is_valkey else testbed.ringhold(items, dict(options.set))
        trial = Trial(testbed, server, case.protocol, case.requests.encoded(case.protocol))
        try:
            window = trial.capacity(options.in_flight)
        except Invalid as reason:
            print(f"INVALID capacity: {reason}\n")
            return
        case.capacity = window.goodput()
        print(f"Capacity: {case.capacity:,.0f} requests per second, with the bottleneck {window.utilisation:.0%} busy.\n")
        print_head(COLUMNS)
        for multiple in options.multiples:
            try:
                case.steps[multiple] = trial.step(case.clients, case.capacity, multiple, options.seconds, options.recovery_seconds)
                print_row([f"{multiple:g} ×", *cells(case.steps[multiple], case.capacity)])
            except Invalid as reason:
                print_row([f"{multiple:g} ×", f"INVALID: {reason}"])
    errors = {multiple: step.window.counts.first_error for multiple, step in case.steps.items()}
    print("", *(f"- First error at {multiple:g} ×: `{error.strip()}`" for multiple, error in errors.items() if error), "", sep="\n")


def keep_logs(testbed: Testbed, folder: Path) -> None:
    """Copies the log of each process."""
    folder.mkdir(parents=True, exist_ok=True)
    for number, log in enumerate(testbed.machine.logs.values(), 1):
        shutil.copy(log, folder / f"{number}.log")


def cells(step: Step, capacity: float) -> list[str]:
    """Formats a step for the columns after the first."""
    window, counts = step.window, step.window.counts
    p99 = counts.percentile_ms(0.99)
    events = (counts.refused, counts.timed_out, counts.failed, counts.unsent, counts.opened)
    probes = (step.probes[0], list(itertools.chain(*step.probes[1:])))
    return [
        f"{window.goodput():,.0f}",
        f"{window.goodput() / capacity:.0%}",
        "" if p99 is None else f"{p99:,} ms",
        *(f"{number / counts.seconds:,.0f}" for number in events),
        *(f"{sum(results)}/{len(results)}" if results else "" for results in probes),
        *(f"{share:.0%}" for share in (window.utilisation, window.server_cores, window.generator_cores)),
        recovery(step),
    ]


def recovery(step: Step) -> str:
    """Formats the time to recover."""
    return "not recovered" if step.recovery_seconds is None else f"{step.recovery_seconds:.1f} s"


def print_summary(cases: list[Case], multiples: list[float]) -> None:
    """Prints all cases side by side."""
    print("## Goodput as a share of the capacity, and the time to recover\n")
    print_head(["case", "capacity", *(f"{multiple:g} ×" for multiple in multiples)])
    for case in cases:
        valid = {multiple: f"{share:.0%}, {recovery(case.steps[multiple])}" for multiple, share in case.shares().items()}
        print_row([case.name, f"{case.capacity:,.0f}" if case.capacity else "INVALID", *(valid.get(each, "INVALID") for each in multiples)])


def print_head(columns: list[str]) -> None:
    """Starts a Markdown table."""
    print_row(columns)
    print_row(["---", *["--:"] * (len(columns) - 1)])


def print_row(row: list[str]) -> None:
    """Prints a row at once, since the next one takes a while."""
    print(f"| {' | '.join(row)} |", flush=True)


def main() -> None:
    """Exits with 1 if a result is invalid."""
    options = parse_options()
    prepare_machine("benches/overload", ["tc", options.binary.resolve(), *(["valkey-server"] if options.valkey else [])])
    cases = list(chosen_cases(options))
    for case in cases:
        run(case, options)
    print_summary(cases, options.multiples)
    if options.chart and (lines := {case.name: case.shares() for case in cases if case.steps}):
        options.chart.write_text(goodput_chart(lines))
    sys.exit(any(multiple not in case.steps for case in cases for multiple in options.multiples))


if __name__ == "__main__":
    main()
