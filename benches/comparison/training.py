"""Runs a mixed load on an instrumented binary, for the profile-guided optimisation of `deploy/package --pgo`.

The compiler optimises code that never ran for size, so the load also covers the less common features. Its keys and sizes differ from those of
the benchmarks that judge the result.
"""

import argparse
import asyncio
import json
import secrets
import signal
import ssl
import subprocess
import sys
from collections import Counter
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from servers import SHARDS, Machine, System, http, is_balanced, wait_until
from training_client import Address, run_client
from training_mix import Mix

# A node holds fewer items than the load writes, so it evicts.
SETTINGS = {"CACHE_MAX_ITEMS": "24000", "CACHE_MAX_MEMORY": str(1 << 30), "RINGHOLD_WORKERS": "1"}
# A busy machine may shed or time out some requests. With more, the profile would describe the handling of errors.
UNAVAILABLE_SHARE_MAX = 0.05


@dataclass(frozen=True)
class Phase:
    """A part of the load, with the change of the cache configuration that precedes it."""

    requests: int
    clients: int = 32
    config: dict[str, object] = field(default_factory=dict)
    has_join: bool = False
    has_listeners: bool = False
    has_backend: bool = False


PLAIN = [
    Phase(100_000),
    Phase(20_000, clients=1),
    Phase(15_000, has_join=True),
    Phase(5_000, has_listeners=True),
    *(Phase(3_000, config={"strategy": name}) for name in ("lfu", "fifo", "ttl", "s3fifo", "w_tinylfu", "sieve", "gdsf", "auto")),
]
SECURE = [
    Phase(40_000),
    Phase(5_000, config={"compression_enabled": True}),
    Phase(8_000, config={"compression_method": "dictionary"}),
    Phase(5_000, config={"compression_enabled": False, "compression_method": "lz4", "encryption_enabled": True}),
    Phase(1_500, clients=8, has_backend=True, config={"encryption_enabled": False, "strategy": "write_through"}),
    Phase(1_500, clients=8, has_backend=True, config={"strategy": "write_behind"}),
]


def start_secure_router(machine: Machine, binary: Path, system: System) -> Address:
    """Adds a router with TLS, authentication and the access log."""
    subprocess.run([binary, "certs", "init", "127.0.0.1"], cwd=machine.folder, check=True, stdout=subprocess.DEVNULL)
    certs, api_key = machine.folder / "certs", secrets.token_hex(16)
    settings = system.settings | {
        "TLS_CERT_FILE": str(certs / "127.0.0.1/tls.crt"),
        "TLS_KEY_FILE": str(certs / "127.0.0.1/tls.key"),
        "CACHE_AUTH_ENABLED": "true",
        "CACHE_API_KEY": api_key,
        "CACHE_ACCESS_LOG_ENABLED": "true",
    }
    address = Address(machine.free_port(), machine.free_port(), ssl.create_default_context(cafile=certs / "ca.crt"), api_key)
    machine.spawn(binary, "router", "--nodes", system.seeds, "--port", address.rest, "--redis-port", address.redis, settings=settings)
    wait_until("the router with TLS", address.is_ready)
    return address


async def run_phase(address: Address, phase: Phase, number: int) -> Counter[str]:
    loads = [Mix(f"{number}.{at}").requests(phase.requests // phase.clients, phase.has_backend) for at in range(phase.clients)]
    clients = [run_client(address, load, is_listener=phase.has_listeners and at < 2) for at, load in enumerate(loads)]
    return sum(await asyncio.gather(*clients), Counter[str]())


def train(binary: Path, phases: list[Phase], is_secure: bool) -> None:
    with Machine(None) as machine:
        keys = {"RINGHOLD_CLUSTER_SECRET": f"rhs_{secrets.token_hex(32)}", "CACHE_ENCRYPTION_KEY": secrets.token_hex(32)}
        system = machine.ringhold("training", binary, more=SETTINGS | (keys if is_secure else {}))
        address = start_secure_router(machine, binary, system) if is_secure else Address(system.rest_port, system.ports[0])
        counts = Counter[str]()
        for number, phase in enumerate(phases):
            if phase.config:
                http(system.rest_port, "/api/cache/config", "PATCH", phase.config)
            if phase.has_join:
                machine.add_node(system, binary, f"127.0.0.1:{machine.free_port()}")
            counts += asyncio.run(run_phase(address, phase, number))
            if phase.has_join:
                wait_until("the join", partial(is_balanced, system.rest_port, SHARDS + 1))
        for path in ("/api/cache/export?format=ndjson", "/metrics"):
            http(system.rest_port, path)
        evictions = json.loads(http(system.rest_port, "/api/cache/stats"))["statistics"]["eviction_count"]
        print(f"{counts.total():,} responses, {counts['unavailable']:,} of them unavailable, and {evictions:,} evictions", flush=True)
        if not evictions or counts["unavailable"] > counts.total() * UNAVAILABLE_SHARE_MAX:
            sys.exit("the load must evict items, and nearly all of it must be served")
        # A process writes its profile when it exits.
        machine.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    binary = parser.parse_args().binary.resolve()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    train(binary, PLAIN, is_secure=False)
    train(binary, SECURE, is_secure=True)


if __name__ == "__main__":
    main()
