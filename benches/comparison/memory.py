"""Measures the resident memory of idle processes, of each item beside Valkey, and of full nodes. `benches/tables` runs this."""

import argparse
import random
import re
import time
from pathlib import Path

from compressed import QUIET_SECONDS, load_ringhold, load_valkey
from resp import encode, store
from servers import SHARDS, Machine

ITEMS, KEY_BYTES = 600_000, 16
VALUE_BYTES = range(20, 420)
MAX_MEMORY_MIB = 512


def mebibytes(pid: int, field: str) -> int:
    return int(re.findall(rf"{field}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) >> 10


def sets(first: int, sizes: list[int], *options: str) -> list[bytes]:
    return [encode("SET", f"{first + number:0{KEY_BYTES}}", b"x" * size, *options) for number, size in enumerate(sizes)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    binary, chance = parser.parse_args().binary.resolve(), random.Random(1)
    print("| resident memory | Ringhold | Valkey |\n| --- | --: | --: |")
    sizes = chance.choices(VALUE_BYTES, k=ITEMS)
    for name, options in [("without a TTL", ()), ("with a TTL", ("EX", "3600"))]:
        with Machine(None) as machine:
            commands = sets(0, sizes, *options)
            totals = load_ringhold(machine.ringhold(name, binary), commands).resident, load_valkey(machine, commands)
        own, valkey = ((total - sum(sizes)) / ITEMS - KEY_BYTES for total in totals)
        print(f"| a replica of an item {name}, beyond its key and value | {own:.0f} bytes | {valkey:.0f} bytes |", flush=True)
    with Machine(None) as machine:
        system = machine.ringhold("full", binary, more={"CACHE_MAX_MEMORY": str(MAX_MEMORY_MIB << 20)})
        time.sleep(QUIET_SECONDS)
        for name, pid in zip(("router", "node"), system.pids[:2], strict=True):
            print(f"| an idle {name} | {mebibytes(pid, 'VmRSS')} MiB, of which {mebibytes(pid, 'RssFile')} are mapped files | |")
        capacity, first = (MAX_MEMORY_MIB << 20) * SHARDS // system.counted_replicas, 0
        # Each round replaces all items with those of another size.
        for mean in (1_000, 8_000, 2_500):
            sizes = chance.choices(range(mean // 2, mean * 3 // 2), k=capacity // mean)
            store(system.ports[0], sets(first, sizes))
            first += len(sizes)
        peak = max(mebibytes(pid, "VmHWM") for pid in system.pids[1:])
        print(f"| the peak of a full node with a `max_memory` of {MAX_MEMORY_MIB} MiB | {peak} MiB | |")


if __name__ == "__main__":
    main()
