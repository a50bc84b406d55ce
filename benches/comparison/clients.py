"""Runs benches/clients. A figure is the CPU time of an application and its servers for one key, as the median of short turns.

Ringhold has three nodes and a router, and Valkey a primary and a replica. All processes share one core, because the cost of waking an idle
core varies more than that of a request. The applications are `client_app.py` and `client_app.mjs`.
"""

import argparse
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from documents import products
from servers import Machine, System, cpu_seconds

HERE = Path(__file__).resolve().parent
CLIENTS = ["TypeScript", "Python", "asyncio"]
TURN_SECONDS = 0.15
# Node.js compiles a function only after thousands of calls, so its first row begins with fifteen times as much.
WARM_UP_SECONDS = {"TypeScript": 0.7, "Python": 0.1, "asyncio": 0.1}


class Row(NamedTuple):
    name: str
    call: str
    callers: int = 1


ROWS = [
    Row("one caller's read", "get"),
    Row("one caller's hit of `cached`", "cached"),
    Row("one caller's write", "set"),
    Row("reads of 32 callers", "get", 32),
    Row("hits of `cached`, 32 callers", "cached", 32),
    Row("writes of 32 callers", "set", 32),
    Row('the same with `combine="all"`', "combined_set", 32),
    Row("a batch of 100 reads", "get_many"),
    Row("a batch of 100 writes", "set_many"),
    Row("reading 500 kB of bytes", "get_bytes"),
    Row("writing 500 kB of bytes", "set_bytes"),
]


class Cost(NamedTuple):
    """Microseconds for one key."""

    client: float
    servers: float
    wall: float


class Application:
    """A process that takes one order on each line, and answers with the number of keys that it has handled."""

    def __init__(self, machine: Machine, client: str, system: System) -> None:
        program = ["node", "client_app.mjs"] if client == "TypeScript" else [sys.executable, "-B", str(HERE / "client_app.py"), client]
        address = f"http://127.0.0.1:{system.rest_port}" if system.rest_port else f"redis://127.0.0.1:{system.ports[0]}"
        environment = {"PATH": os.environ["PATH"], "NODE_PATH": "/usr/share/nodejs", "PYTHONPATH": str(machine.folder / "python")}
        self.system, command, pipe = system, [*machine.launcher, *program, address], subprocess.PIPE
        self.process = machine.enter_context(
            subprocess.Popen(command, cwd=machine.folder, env=environment, stdin=pipe, stdout=pipe, text=True)
        )
        machine.callback(self.process.kill)

    def turn(self, row: Row, seconds: float) -> Cost:
        assert self.process.stdin and self.process.stdout
        before = cpu_seconds(self.process.pid), self.system.cpu_seconds(), time.monotonic()
        print(json.dumps([row.call, row.callers, seconds]), file=self.process.stdin, flush=True)
        if not (keys := self.process.stdout.readline()):
            sys.exit(f"an application has failed at: {row.name}")
        after = cpu_seconds(self.process.pid), self.system.cpu_seconds(), time.monotonic()
        return Cost(*((end - start) / int(keys) * 1e6 for start, end in zip(before, after, strict=True)))


def install(source: Path, folder: Path) -> None:
    """Puts the clients and the data into the applications' folder."""
    package = folder / "node_modules/ringhold-client"
    subprocess.run(["tsc", "--project", source / "typescript", "--outDir", package / "dist"], check=True)
    shutil.copy(source / "typescript/package.json", package)
    shutil.copytree(source / "python/src", folder / "python")
    shutil.copy(HERE / "client_app.mjs", folder)
    (folder / "products.json").write_text(json.dumps(products(10_000)))
    (folder / "image").write_bytes(random.Random(7).randbytes(500_000))


def measure(applications: list[Application], row: Row, warm_up_seconds: float, rounds: int) -> list[Cost]:
    for application in applications:
        application.turn(row, warm_up_seconds)
    turns = [[application.turn(row, TURN_SECONDS) for application in applications] for _ in range(rounds)]
    return [Cost(*map(statistics.median, zip(*costs, strict=True))) for costs in zip(*turns, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--rows", default="", help="a regular expression for the client and the row, such as 'asyncio.*32'")
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--source", type=Path, default=HERE.parents[1] / "clients", help="the folder of the clients to measure")
    arguments = parser.parse_args()
    with Machine(max(os.sched_getaffinity(0))) as machine:
        install(arguments.source, machine.folder)
        systems = [machine.ringhold("Ringhold", arguments.binary.resolve()), machine.valkey_with_replica()]
        for system in systems:
            Application(machine, "Python", system).turn(Row("filling", "fill"), 0)
        print("| client | µs for each key | client | servers | wall time | Redis client | Valkey | ratio |")
        print("| --- | --- |" + " --: |" * 6)
        for client in CLIENTS:
            rows = [row for row in ROWS if re.search(arguments.rows, f"{client} {row.name}") and (row.callers == 1 or client != "Python")]
            applications = [Application(machine, client, system) for system in systems if rows]
            for row in rows:
                ours, theirs = measure(applications, row, WARM_UP_SECONDS[client] * (15 if row is rows[0] else 1), arguments.rounds)
                ratio = (ours.client + ours.servers) / (theirs.client + theirs.servers)
                figures = " | ".join(f"{figure:.1f}" for figure in (*ours, theirs.client, theirs.servers))
                print(f"| {client} | {row.name} | {figures} | {ratio:.2f} |", flush=True)


if __name__ == "__main__":
    main()
