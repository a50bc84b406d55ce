"""Starts the systems that are compared. All their processes share one core, unless none is given."""

import binascii
import json
import os
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from resp import call

SHARDS = 3
SLOTS = 16_384
START_SECONDS = 90
WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass
class System:
    """Processes whose CPU time is added up."""

    name: str
    # One port, or one for each shard if clients must send a key to its owner.
    ports: list[int]
    pids: list[int]
    # Clients follow each write with WAIT 1.
    needs_wait: bool = False
    # The number of replicas that `used_memory` includes.
    counted_replicas: int = 1
    # The port of the REST API, if it has one.
    rest_port: int = 0
    # What a further node or router of Ringhold starts with.
    seeds: str = ""
    settings: dict[str, str] = field(default_factory=dict)
    # The ports of its nodes' health checks and metrics.
    health_ports: list[int] = field(default_factory=list)

    def shard_of(self, key: bytes) -> int:
        """The index of the port that serves a key."""
        return binascii.crc_hqx(key, 0) % SLOTS * len(self.ports) // SLOTS

    def cpu_seconds(self) -> float:
        """The CPU time of all its processes."""
        return sum(map(cpu_seconds, self.pids))


def cpu_seconds(pid: int) -> float:
    """Reads a process's CPU clock, whose id Linux derives from the process id. It stays readable until the process is reaped."""
    return time.clock_gettime(~pid << 3 | 2)


def http(port: int, path: str, method: str = "GET", body: object = None) -> str:
    """Sends a request to a local server, and returns the response's body. Raises `OSError` unless it succeeds."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, {"Content-Type": "application/json"}, method=method)
    with WITHOUT_PROXY.open(request, timeout=30) as response:
        return str(response.read().decode())


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    """Polls a condition that may fail to connect at first."""
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except OSError:
            pass
        time.sleep(0.05)
    raise TimeoutError(f"waited {START_SECONDS} s for {what}")


class Machine(ExitStack):
    """Owns the servers' processes and files, and removes them on exit."""

    def __init__(self, core: int | None) -> None:
        super().__init__()
        # The words that precede each command.
        self.launcher = [] if core is None else ["taskset", "-c", str(core)]
        # The log file of each process id.
        self.logs: dict[int, Path] = {}
        self.processes: list[subprocess.Popen[bytes]] = []
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        # Below the range from which outgoing connections take their ports.
        self.candidates = iter(range(21_000, 32_000))

    def free_port(self) -> int:
        """Returns a port that is unused, and that no earlier call has returned."""
        for port in self.candidates:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) != 0:
                    return port
        raise RuntimeError("no free port is left")

    def spawn(self, *command: str | int | Path, settings: dict[str, str] | None = None) -> int:
        """Starts a process in a folder of its own, and returns its id."""
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        environment = {"PATH": os.environ["PATH"], "RUST_LOG": "warn", **(settings or {})}
        with (folder / "log").open("wb") as log:
            launched = [*self.launcher, *map(str, command)]
            process = self.enter_context(subprocess.Popen(launched, cwd=folder, env=environment, stdout=log, stderr=log))
        self.callback(process.kill)
        self.logs[process.pid] = folder / "log"
        self.processes.append(process)
        return process.pid

    def stop(self) -> None:
        """Stops all processes gracefully. Raises `RuntimeError` if one has failed."""
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            if status := process.wait(START_SECONDS):
                raise RuntimeError(f"{process.args!r} has exited with {status}: {self.logs[process.pid].read_text()[-2_000:]}")

    def valkey(self, *flags: str | int) -> System:
        """One server without persistence."""
        port = self.free_port()
        usual = ["--bind", "127.0.0.1", "--save", "", "--repl-diskless-sync-delay", "0", "--client-output-buffer-limit", "replica 0 0 0"]
        pid = self.spawn("valkey-server", "--port", port, *usual, *flags)
        wait_until("Valkey", lambda: call(port, "PING") == "+PONG")
        return System("Valkey", [port], [pid])

    def valkey_with_replica(self) -> System:
        """One primary, whose writes do not wait for its replica."""
        primary = self.valkey()
        replica = self.valkey("--replicaof", "127.0.0.1", primary.ports[0])
        wait_for_replicas(primary.ports)
        return System("Valkey with a replica", primary.ports, primary.pids + replica.pids)

    def valkey_cluster(self, shards: int = SHARDS) -> System:
        """Primaries with one replica each."""
        buses = [self.free_port() for _ in range(2 * shards)]
        servers = [self.valkey("--cluster-enabled", "yes", "--cluster-port", bus) for bus in buses]
        ports = [server.ports[0] for server in servers]
        for shard in range(shards):
            slots = [slot for slot in range(SLOTS) if slot * shards // SLOTS == shard]
            call(ports[shard], "CLUSTER", "ADDSLOTSRANGE", slots[0], slots[-1])
        for index, port in enumerate(ports):
            call(port, "CLUSTER", "SET-CONFIG-EPOCH", index + 1)
        for port in ports[1:]:
            call(port, "CLUSTER", "MEET", "127.0.0.1", ports[0], buses[0])
        wait_until("Valkey Cluster", lambda: all(call(port, "CLUSTER", "NODES").count(" connected") == len(ports) for port in ports))
        wait_until("all slots", lambda: all("cluster_state:ok" in call(port, "CLUSTER", "INFO") for port in ports))
        for primary, replica in zip(ports[:shards], ports[shards:], strict=True):
            call(replica, "CLUSTER", "REPLICATE", call(primary, "CLUSTER", "MYID"))
        wait_for_replicas(ports[:shards])
        return System("Valkey Cluster with `WAIT 1`", ports[:shards], [server.pids[0] for server in servers], needs_wait=True)

    def valkey_behind_proxy(self) -> System:
        """Three primaries with one replica each, behind nutcracker."""
        primaries = [self.valkey() for _ in range(SHARDS)]
        replicas = [self.valkey("--replicaof", "127.0.0.1", primary.ports[0]) for primary in primaries]
        wait_for_replicas([primary.ports[0] for primary in primaries])
        port, config = self.free_port(), self.folder / "nutcracker.yml"
        servers = "".join(f"  - 127.0.0.1:{primary.ports[0]}:1\n" for primary in primaries)
        config.write_text(f"cache:\n  listen: 127.0.0.1:{port}\n  redis: true\n  hash: murmur\n  servers:\n{servers}")
        proxy = self.spawn("nutcracker", "--conf-file", config, "--stats-addr", "127.0.0.1", "--stats-port", self.free_port())
        wait_until("nutcracker", lambda: call(port, "PING") == "+PONG")
        return System("Valkey behind nutcracker", [port], [proxy, *(server.pids[0] for server in primaries + replicas)])

    def ringhold(
        self, name: str, binary: Path, has_access_log: bool = False, more: dict[str, str] | None = None, nodes: int = SHARDS
    ) -> System:
        """Nodes with two replicas, and one router. Like Valkey, they have no limits."""
        settings = {"CACHE_MAX_ITEMS": "0", "CACHE_MAX_MEMORY": "0", "CACHE_ACCESS_LOG_ENABLED": str(has_access_log).lower()}
        settings |= more or {}
        addresses = [f"127.0.0.1:{self.free_port()}" for _ in range(nodes)]
        seeds, rest, port = ",".join(addresses), self.free_port(), self.free_port()
        pids = [self.spawn(binary, "router", "--nodes", seeds, "--port", rest, "--redis-port", port, settings=settings)]
        system = System(name, [port], pids, counted_replicas=2, rest_port=rest, seeds=seeds, settings=settings)
        for address in addresses:
            self.add_node(system, binary, address)
        wait_until("Ringhold", lambda: is_balanced(rest, nodes))
        return system

    def add_node(self, system: System, binary: Path, address: str) -> None:
        """Starts a node of Ringhold, without waiting for it. Unless it is a seed, it joins the running cluster."""
        entry = "--seeds" if address in system.seeds.split(",") else "--join"
        system.health_ports.append(self.free_port())
        flags = ["--listen", address, "--health-listen", f"127.0.0.1:{system.health_ports[-1]}", entry, system.seeds]
        system.pids.append(self.spawn(binary, "node", *flags, settings=system.settings))


def wait_for_replicas(primaries: list[int]) -> None:
    """Waits until each primary's replica has finished its first synchronisation."""
    wait_until("Valkey's replicas", lambda: all("state=online" in call(port, "INFO", "replication") for port in primaries))


def is_balanced(port: int, nodes: int = SHARDS) -> bool:
    """Whether the nodes behind a router have reached their plan."""
    return has_reached_plan(json.loads(http(port, "/api/cluster")), nodes)


def has_reached_plan(cluster: dict[str, Any], nodes: int) -> bool:
    """Whether a cluster's status says that all nodes have joined and all replicas are where the plan wants them."""
    plan, ranges = cluster["plan"], cluster["ranges"]
    return bool(len(cluster["nodes"]) == nodes and plan["is_current"] and plan["is_reached"] and ranges["full"] == ranges["total"])
