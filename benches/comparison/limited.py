"""Starts Ringhold or Valkey with one bottleneck: a router's CPU, the nodes' CPU or the nodes' links."""

import os
import resource
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import generator
from links import Host, Network
from quotas import Quotas
from resp import encode, store
from servers import Machine, System, cpu_seconds, is_balanced, wait_until

# Servers listen on all addresses of their namespace. Each of these gives clients another range of local ports.
LOOPBACK = [f"127.0.0.{number}" for number in range(1, 33)]
# The timeout of the Helm chart's liveness probes.
PROBE_SECONDS = 5
LIVEZ = b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"


@dataclass(frozen=True)
class Limits:
    """The size of a cluster, and its bottleneck."""

    # `router`, `nodes`, `workers` (those of the nodes) or `links`.
    bottleneck: str
    # The CPU quota of each limited process.
    cores: float
    mbit: float
    queue_ms: int
    nodes: int
    router_workers: int


@dataclass(frozen=True)
class Probe:
    """A liveness probe, on a new connection each time."""

    host: Host
    port: int
    request: bytes = LIVEZ
    expected: bytes = b"HTTP/1.1 200"
    ca_file: Path | None = None

    def succeeds(self) -> bool:
        """Whether the server replies as expected and in time."""
        start = time.monotonic()
        try:
            with self.host.entered(), ExitStack() as stack:
                connection = stack.enter_context(socket.create_connection(("127.0.0.1", self.port), PROBE_SECONDS))
                if self.ca_file:
                    context = ssl.create_default_context(cafile=self.ca_file)
                    connection = stack.enter_context(context.wrap_socket(connection, server_hostname="localhost"))
                connection.sendall(self.request)
                return connection.recv(4096).startswith(self.expected) and time.monotonic() - start <= PROBE_SECONDS
        except OSError:
            return False


@dataclass(frozen=True)
class Server:
    """A running system, as its clients see it."""

    addresses: list[str]
    # The port of each protocol, `rest` or `redis`.
    ports: dict[str, int]
    # The process that the clients connect to.
    pid: int
    # The first one probes that process, and the others probe the nodes.
    probes: list[Probe]


def prepare_machine(benchmark: str, programs: list[str | Path]) -> None:
    """Exits unless a testbed can run here, and builds the load generator."""
    if os.geteuid() != 0:
        sys.exit(f"{benchmark} needs root, for its cgroups and network namespaces")
    for program in ["cargo", "ip", *programs]:
        if not shutil.which(program):
            sys.exit(f"{benchmark} cannot find the program {program}")
    # Ending through an exception removes the processes and cgroups.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    generator.build()


class Testbed(ExitStack):
    """Owns the namespaces, cgroups and processes of one system. The calling thread is in the clients' namespace until it exits."""

    def __init__(self, binary: Path, limits: Limits, has_tls: bool) -> None:
        super().__init__()
        self.binary, self.limits = binary, limits
        # For each limited resource, a function that returns how many seconds of its full use have been consumed.
        self.meters: list[Callable[[], float]] = []
        with ExitStack() as stack:
            self.network = stack.enter_context(Network())
            self.quotas = stack.enter_context(Quotas())
            self.machine = stack.enter_context(Machine(None))
            if has_tls:
                subprocess.run([binary, "certs", "init", "localhost"], cwd=self.machine.folder, check=True, stdout=subprocess.DEVNULL)
            self.push(stack.pop_all())
        certs = self.machine.folder / "certs"
        self.ca_file = certs / "ca.crt" if has_tls else None
        self.cert_file, self.key_file = certs / "localhost/tls.crt", certs / "localhost/tls.key"

    def ringhold(self, items: list[bytes], more: dict[str, str]) -> Server:
        """Starts nodes with two replicas and one router, and runs the Redis commands `items` before any quota applies."""
        machine, hosts = self.machine, [self.add_host() for _ in range(self.limits.nodes)]
        settings = {"CACHE_MAX_ITEMS": "0", "CACHE_MAX_MEMORY": "0", "CACHE_ACCESS_LOG_ENABLED": "false", "RINGHOLD_WORKERS": "1"} | more
        # An empty value stands for the default.
        settings = {name: value for name, value in settings.items() if value}
        addresses = [f"{host.address}:{machine.free_port()}" for host in hosts]
        nodes = System("Ringhold", [], [], seeds=",".join(addresses), settings=settings)
        for host, address in zip(hosts, addresses, strict=True):
            with host.entered():
                machine.add_node(nodes, self.binary, address)
        self.fill(nodes, items)
        of_router = {"HOST": "0.0.0.0", "RINGHOLD_WORKERS": str(self.limits.router_workers)}
        if self.ca_file:
            of_router |= {"TLS_CERT_FILE": str(self.cert_file), "TLS_KEY_FILE": str(self.key_file)}
        router, ports = self.start_router(nodes, of_router)
        wait_until("the router", Probe(self.network.home, ports["rest"], LIVEZ.replace(b"livez", b"readyz"), ca_file=self.ca_file).succeeds)
        for pid in (router, *nodes.pids):
            self.quotas.admit(pid)
        self.limit({"router": [router], "nodes": nodes.pids}.get(self.limits.bottleneck, []))
        for pid in nodes.pids if self.limits.bottleneck == "workers" else []:
            self.limit_workers(pid)
        of_nodes = [Probe(host, port) for host, port in zip(hosts, nodes.health_ports, strict=True)]
        return Server(LOOPBACK, ports, router, [Probe(self.network.home, ports["probes"], ca_file=self.ca_file), *of_nodes])

    def start_router(self, nodes: System, more: dict[str, str]) -> tuple[int, dict[str, int]]:
        """Returns the id and the ports of a new router, without waiting for it."""
        ports = {"rest": self.machine.free_port(), "redis": self.machine.free_port(), "probes": self.machine.free_port()}
        flags: list[str | int] = ["--nodes", nodes.seeds, "--port", ports["rest"], "--redis-port", ports["redis"]]
        settings = nodes.settings | more | {"RINGHOLD_PROBE_PORT": str(ports["probes"])}
        return self.machine.spawn(self.binary, "router", *flags, settings=settings), ports

    def fill(self, nodes: System, items: list[bytes]) -> None:
        """Waits for the cluster and stores the items, through a temporary router that has no TLS."""
        _, ports = self.start_router(nodes, {})
        wait_until("Ringhold", lambda: is_balanced(ports["rest"], self.limits.nodes))
        store(ports["redis"], items)
        router = self.machine.processes.pop()
        router.terminate()
        router.wait()

    def valkey(self, items: list[bytes]) -> Server:
        """Starts one Valkey without a replica. It has the quota of one limited process, or the link of one node."""
        host, tls_port = self.add_host(), self.machine.free_port()
        flags: list[str | int] = ["--bind", "0.0.0.0", "--protected-mode", "no"]
        if self.ca_file:
            flags += ["--tls-port", tls_port, "--tls-auth-clients", "no"]
            flags += ["--tls-cert-file", str(self.cert_file), "--tls-key-file", str(self.key_file)]
        with host.entered():
            system = self.machine.valkey(*flags)
            store(system.ports[0], items)
        pid, port, is_local = system.pids[0], tls_port if self.ca_file else system.ports[0], host is self.network.home
        self.quotas.admit(pid)
        self.limit([pid] if is_local else [])
        probe = Probe(host, port, encode("PING"), b"+PONG", self.ca_file)
        return Server(LOOPBACK if is_local else [host.address], {"redis": port}, pid, [probe])

    def valkey_cluster(self) -> System:
        """Starts a primary and a replica for each node, without a quota."""
        return self.machine.valkey_cluster(self.limits.nodes)

    def limit_pairs(self, cluster: System) -> None:
        """Gives each primary of Valkey Cluster one quota together with the next one's replica, as on a machine that holds both."""
        primaries, replicas = cluster.pids[: self.limits.nodes], cluster.pids[self.limits.nodes :]
        for primary, replica in zip(primaries, replicas[1:] + replicas[:1], strict=True):
            self.quotas.limit(primary, self.limits.cores, beside=replica)
            self.meters.append(self.cpu_meter(primary, replica))

    def add_host(self) -> Host:
        """Returns the namespace for a node. It has one of its own only if links are the bottleneck."""
        if self.limits.bottleneck != "links":
            return self.network.home
        host, bytes_per_second = self.network.add_host(self.limits.mbit, self.limits.queue_ms), self.limits.mbit * 125_000
        self.meters += [lambda: host.traffic_bytes()[0] / bytes_per_second, lambda: host.traffic_bytes()[1] / bytes_per_second]
        return host

    def limit(self, pids: list[int]) -> None:
        """Gives each process the CPU quota."""
        for pid in pids:
            self.quotas.limit(pid, self.limits.cores)
            self.meters.append(self.cpu_meter(pid))

    def limit_workers(self, pid: int) -> None:
        """Gives a node's worker threads the CPU quota."""
        threads = self.quotas.limit_threads(pid, self.limits.cores, "data-")
        self.meters.append(lambda: sum(int((each / "schedstat").read_text().split()[0]) for each in threads) / 1e9 / self.limits.cores)

    def cpu_meter(self, *pids: int) -> Callable[[], float]:
        """Returns the meter of the quota that these processes share."""
        return lambda: sum(map(cpu_seconds, pids)) / self.limits.cores

    def check_processes(self) -> None:
        """Raises `RuntimeError` if a server has ended."""
        for process in self.machine.processes:
            if process.poll() is not None:
                log = self.machine.logs[process.pid].read_text()
                raise RuntimeError(f"{process.args!r} has exited with {process.returncode}: {log[-2_000:]}")
