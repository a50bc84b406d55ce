"""Runs benches/compression. Each set of records is loaded at full speed into empty clusters, and into an empty Valkey.

A file's records are repeated under new keys until they fill the nodes. Ringhold has three nodes and two replicas, and its memory is counted
for one replica.
"""

import argparse
import base64
import itertools
import json
import lzma
import os
import random
import re
import statistics
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from resp import encode, store
from rest_load import RestLoad, get, item, post
from servers import Machine, System, http, wait_until

CONFIGS: dict[str, dict[str, object]] = {
    "none": {"compression_enabled": False},
    "lz4": {"compression_enabled": True},
    "dictionary": {"compression_enabled": True, "compression_method": "dictionary"},
}
# The number of keys that the measured requests use.
REQUESTED_KEYS = 20_000
ROUNDS = 7
ROUND_SECONDS = 0.3
# The nodes repeat their pass over the records after two seconds.
QUIET_SECONDS = 2.5


@dataclass(frozen=True)
class Memory:
    """The bytes for one replica of all items."""

    # What counts against `max_memory` when the load ends, and once it no longer falls.
    at_once: int
    settled: int
    resident: float


def resident_bytes(pids: list[int]) -> int:
    return sum(int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) << 10 for pid in pids)


def charged_bytes(system: System) -> int:
    return int(json.loads(http(system.rest_port, "/api/cache/stats"))["statistics"]["total_memory_usage"])


def load_ringhold(system: System, commands: list[bytes]) -> Memory:
    nodes = system.pids[1:]
    empty = resident_bytes(nodes)
    store(system.ports[0], commands)
    figures = [charged_bytes(system)]

    def is_settled() -> bool:
        time.sleep(QUIET_SECONDS)
        figures.append(charged_bytes(system))
        return figures[-1] >= figures[-2]

    wait_until("the compression", is_settled)
    return Memory(figures[0], figures[-1], (resident_bytes(nodes) - empty) / system.counted_replicas)


def load_valkey(machine: Machine, commands: list[bytes]) -> int:
    valkey = machine.valkey()
    empty = resident_bytes(valkey.pids)
    store(valkey.ports[0], commands)
    return resident_bytes(valkey.pids) - empty


def cpu_ratio(requests: list[bytes], system: System, reference: System) -> float:
    """The median ratio of the CPU times, over rounds in which the systems take turns."""
    loads = RestLoad(requests, system), RestLoad(requests, reference)
    rounds = [[load.run(ROUND_SECONDS).cpu_us for load in loads] for _ in range(1 + ROUNDS)]
    return statistics.median(own / other for own, other in rounds[1:])


def rest_item(key: str, value: bytes) -> bytes:
    """Encodes a JSON record, or else random bytes."""
    if value.startswith(b"\xff"):
        return json.dumps({"key": key, "value": base64.b64encode(value).decode(), "data_type": "binary"}).encode()
    return item(key, value)


def compare(machine: Machine, binary: Path, records: list[bytes], megabytes: int) -> list[float]:
    """Returns the figures of one row."""
    mean = statistics.fmean(map(len, records))
    items = list(zip((f"item:{number:08}" for number in range(int(megabytes * 1e6 / (mean + 100)))), itertools.cycle(records)))
    commands = [encode("SET", key, value) for key, value in items]
    systems, memory = {}, {}
    for name, config in CONFIGS.items():
        systems[name] = machine.ringhold(name, binary)
        http(systems[name].rest_port, "/api/cache/config", "PATCH", config)
        memory[name] = load_ringhold(systems[name], commands)
    plain, best, valkey = memory["none"].settled, memory["dictionary"], load_valkey(machine, commands)
    requested = random.Random(1).sample(items, min(REQUESTED_KEYS, len(items)))
    pair = systems["dictionary"], systems["none"]
    sets = [post("set", rest_item(key, value)) for key, value in requested]
    # Values that the Redis port has stored are texts, so the reads follow REST writes of the same keys.
    for system in pair:
        RestLoad(sets, system).send_while(lambda sent: sent < len(sets))
    cpu = [cpu_ratio([get(key) for key, _ in requested], *pair), cpu_ratio(sets, *pair)]
    return [mean, plain / memory["lz4"].settled, plain / best.at_once, plain / best.settled, valkey / best.resident, *cpu]


def read_records(path: Path) -> list[bytes]:
    text = lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()
    if not (records := [line for line in text.splitlines() if line.strip()]):
        sys.exit(f"{path} has no records")
    return records


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("files", type=Path, nargs="+", metavar="FILE", help="one JSON record per line, optionally compressed with xz")
    parser.add_argument("--megabytes", type=int, default=200, help="the uncompressed memory that each set of records fills")
    arguments = parser.parse_args()
    sets = {path.name.partition(".")[0]: read_records(path) for path in arguments.files}
    chance = random.Random(1)
    if len(sets) > 1:
        mixed = list(itertools.chain(*sets.values()))
        sets["mixed"] = chance.sample(mixed, len(mixed))
    # The first byte keeps each value from being text.
    sets["random bytes"] = [b"\xff" + chance.randbytes(499) for _ in range(arguments.megabytes * 2_000)]
    cores = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, {cores[-1]})
    print("| records | mean bytes | `lz4` | `dictionary`, as the load ends | `dictionary` | resident, to Valkey | CPU: get | CPU: set |")
    print("| --- |" + " --: |" * 7)
    for name, records in sets.items():
        with Machine(cores[0]) as machine:
            mean, *ratios = compare(machine, arguments.binary.resolve(), records, arguments.megabytes)
        print(f"| {name} | {mean:,.0f} | {' | '.join(f'{ratio:.2f}' for ratio in ratios)} |", flush=True)


if __name__ == "__main__":
    main()
