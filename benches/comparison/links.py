"""Network namespaces, and links of limited bandwidth between them. It needs root, `ip` and `tc`.

    home (clients and routers) ─── switch ─┬─ limited link ─ host
                                           └─ limited link ─ host

Packets queue in the switch, where a full queue drops them. In the sender's own namespace it would only slow the socket down.
No namespace has a name or a route to the outside. Each ends with its last process, so nothing is left even after a crash.
"""

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

CLONE_NEWNET = 0x4000_0000
OWN_NAMESPACE = "/proc/thread-self/ns/net"
# Python has `os.unshare` and `os.setns` only from 3.12 on.
LIBC = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True)
class Host:
    """A network namespace."""

    descriptor: int
    address: str

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Moves the calling thread here. The sockets, threads and processes that it creates stay here."""
        with returning():
            check(LIBC.setns(self.descriptor, CLONE_NEWNET))
            yield

    def run(self, *commands: str) -> None:
        """Runs commands whose arguments contain no spaces."""
        with self.entered():
            for command in commands:
                subprocess.run(command.split(), check=True)

    def configure(self, setting: str, value: str) -> None:
        """Sets a kernel parameter below `net.ipv4` for this namespace."""
        with self.entered():
            Path("/proc/sys/net/ipv4", setting).write_text(value)

    def traffic_bytes(self) -> tuple[int, int]:
        """The bytes that its link has received and sent."""
        with self.entered():
            counters = Path("/proc/thread-self/net/dev").read_text().split("eth0:")[1].split()
        return int(counters[0]), int(counters[8])


class Network(ExitStack):
    """Keeps the calling thread in the namespace `home` until it exits."""

    def __init__(self) -> None:
        super().__init__()
        self.links = 0
        self.switch = self.create("")
        self.switch.configure("ip_forward", "1")
        self.home = self.add_host()
        # Clients that reconnect all the time would otherwise use up the local ports.
        self.home.configure("tcp_tw_reuse", "1")
        self.enter_context(self.home.entered())

    def create(self, address: str) -> Host:
        """Creates a namespace that has only a loopback interface."""
        with returning():
            check(LIBC.unshare(CLONE_NEWNET))
            host = Host(os.open(OWN_NAMESPACE, os.O_RDONLY), address)
        self.callback(os.close, host.descriptor)
        host.run("ip link set lo up")
        return host

    def add_host(self, mbit: float | None = None, queue_ms: int = 0) -> Host:
        """Connects a new host to the switch. The bandwidth and the queue apply to each direction."""
        self.links += 1
        port, gateway, host = f"port{self.links}", f"10.0.{self.links}.1", self.create(f"10.0.{self.links}.2")
        self.switch.run(f"ip link add name {port} type veth peer name eth0 netns /proc/{os.getpid()}/fd/{host.descriptor}")
        for side, device, address in ((self.switch, port, gateway), (host, "eth0", host.address)):
            # Without segmentation offload, a queue drops single packets, as that of a real switch does.
            side.run(f"ip address add {address}/24 dev {device}", f"ip link set {device} gso_max_segs 1 up")
            if mbit is not None:
                # The bucket holds the bytes of 4 ms, and at least ten packets.
                burst = max(15_140, round(mbit * 500))
                side.run(f"tc qdisc add dev {device} root tbf rate {mbit}mbit burst {burst} latency {queue_ms}ms")
        host.run(f"ip route add 10.0.0.0/16 via {gateway}")
        return host


@contextmanager
def returning() -> Iterator[None]:
    """Returns the calling thread to its current namespace afterwards."""
    with open(OWN_NAMESPACE, "rb") as previous:
        try:
            yield
        finally:
            check(LIBC.setns(previous.fileno(), CLONE_NEWNET))


def check(result: int) -> None:
    """Raises the error of a system call that has failed."""
    if result != 0:
        raise OSError(ctypes.get_errno(), f"cannot change the network namespace: {os.strerror(ctypes.get_errno())}")
