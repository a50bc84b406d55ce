"""Replays traces against Ringhold and Valkey with the same memory, and prints the hit ratios.

A trace has one key per line, and may be compressed with xz or gzip. The client reads 20 keys at a time and stores those that were
missing, with 16-byte keys and 200-byte values. Each server gets SHARE (0.1 by default) of the bytes of all distinct keys and values, in
addition to what it uses when empty. Ringhold runs as one node with one replica.
"""

import argparse
import gzip
import json
import lzma
import time
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from resp import call, connect, encode
from servers import Machine, wait_until

KEY_BYTES = 16
VALUE = b"v" * 200
BATCH = 20


@dataclass
class Trace:
    """The requested keys, and the memory that each server gets for them."""

    name: str
    keys: list[bytes]
    memory: int

    @staticmethod
    def read(argument: str) -> "Trace":
        """Reads a trace that is given as FILE or FILE:SHARE."""
        name, _, share = argument.partition(":")
        path = Path(name)
        data = path.read_bytes()
        data = lzma.decompress(data) if path.suffix == ".xz" else gzip.decompress(data) if path.suffix == ".gz" else data
        numbers: dict[bytes, int] = {}
        keys = [b"item:%011d" % numbers.setdefault(line, len(numbers)) for line in data.splitlines() if line]
        return Trace(path.name.split(".")[0], keys, int(len(numbers) * (KEY_BYTES + len(VALUE)) * float(share or 0.1)))

    def replay(self, port: int, seconds: float = 0) -> float:
        """Returns the hit ratio in percent. The replay takes at least this many seconds."""
        misses, start = 0, time.monotonic()
        with connect(port) as connection, connection.makefile("rb") as replies:
            for first in range(0, len(self.keys), BATCH):
                batch = self.keys[first : first + BATCH]
                connection.sendall(encode("MGET", *batch))
                if (header := replies.readline()) != b"*%d\r\n" % len(batch):
                    raise RuntimeError(f"MGET replied {header!r}")
                missing = dict.fromkeys(key for key in batch if replies.readline() == b"$-1\r\n" or not replies.readline())
                connection.sendall(b"".join(encode("SET", key, VALUE) for key in missing))
                if any(replies.readline() != b"+OK\r\n" for _ in missing):
                    raise RuntimeError("a SET has failed")
                misses += len(missing)
                time.sleep(max(0, start + seconds * first / len(self.keys) - time.monotonic()))
        return 100 - 100 * misses / len(self.keys)


def valkey(trace: Trace, policy: str, seconds: float) -> tuple[float, int]:
    """Returns Valkey's hit ratio and the number of items that it keeps."""
    with Machine(core=0) as machine:
        (port,) = machine.valkey("--maxmemory-policy", policy).ports
        # A first replay allocates the buffers that do not depend on the data.
        Trace("", trace.keys[:BATCH], 0).replay(port)
        call(port, "FLUSHALL", "SYNC")
        used = next(line for line in call(port, "INFO", "memory").splitlines() if line.startswith("used_memory:"))
        call(port, "CONFIG", "SET", "maxmemory", int(used.split(":")[1]) + trace.memory)
        return trace.replay(port, seconds), int(call(port, "DBSIZE")[1:])


def ringhold(binary: Path, trace: Trace, policy: str, factor: float = 1) -> tuple[float, int, Any]:
    """Returns Ringhold's hit ratio, the number of items that it keeps, and the adviser's predictions."""
    with Machine(core=0) as machine:
        rest, port = machine.free_port(), machine.free_port()
        limits = {"CACHE_MAX_ITEMS": "0", "CACHE_MAX_MEMORY": str(int(trace.memory * factor)), "CACHE_STRATEGY": policy}
        machine.spawn(binary, "dev", "--port", rest, "--redis-port", port, settings={"RINGHOLD_DEV_NODES": "1", **limits})
        wait_until("Ringhold", lambda: call(port, "DBSIZE") == ":0")
        hit_ratio = trace.replay(port)
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(f"http://127.0.0.1:{rest}/api/cache/analytics/advice", timeout=30) as response:
            return hit_ratio, int(call(port, "DBSIZE")[1:]), json.load(response)


def compare(binary: Path, traces: list[Trace], policies: list[str], seconds: float) -> None:
    """Prints the hit ratios, with the best of each row in bold."""
    columns = ["memory", "items: Valkey, Ringhold", "Valkey LRU", "Valkey LFU", *(f"`{policy}`" for policy in policies)]
    print(f"| trace | {' | '.join(columns)} |\n| --- |{' --: |' * len(columns)}")
    for trace in traces:
        theirs = [valkey(trace, policy, seconds) for policy in ("allkeys-lru", "allkeys-lfu")]
        ours = [ringhold(binary, trace, policy)[:2] for policy in policies]
        ratios = [round(ratio, 1) for ratio, _ in theirs + ours]
        cells = " | ".join(f"**{ratio}**" if ratio == max(ratios) else str(ratio) for ratio in ratios)
        print(f"| {trace.name} | {trace.memory / 2**20:.1f} MiB | {theirs[0][1]:,}, {ours[0][1]:,} | {cells} |", flush=True)


def check_predictions(binary: Path, traces: list[Trace]) -> None:
    """Prints by how many points each gain that the adviser predicts under `lru` differs from that of a real replay."""
    for trace in traces:
        real, items, advice = ringhold(binary, trace, "lru")
        errors = []
        for row in advice["policies"] + advice["sizes"]:
            policy, factor = row.get("strategy", "lru"), row.get("factor", 1)
            if (policy, factor) != ("lru", 1):
                error = row["hit_rate"] - advice["hit_rate"] - (ringhold(binary, trace, policy, factor)[0] - real)
                errors.append(f"{policy if factor == 1 else f'{factor} times'} {error:+.1f}")
        print(f"{trace.name}, {items:,} items: {', '.join(errors) or advice['advice'][0]['text']}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=lambda name: Path(name).resolve())
    parser.add_argument("traces", nargs="+", type=Trace.read, metavar="TRACE[:SHARE]")
    parser.add_argument("--policies", default="auto,lru,lfu,s3fifo,w_tinylfu,gdsf", help="Ringhold's strategies, separated by commas")
    parser.add_argument("--seconds", type=float, default=15, help="the shortest replay for Valkey, whose LRU clock counts whole seconds")
    parser.add_argument("--predictions", action="store_true", help="compare the adviser's predictions with real replays instead")
    arguments = parser.parse_args()
    if arguments.predictions:
        check_predictions(arguments.binary, arguments.traces)
    else:
        compare(arguments.binary, arguments.traces, arguments.policies.split(","), arguments.seconds)


if __name__ == "__main__":
    main()
