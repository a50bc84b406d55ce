"""The items of benches/full, and the clients that check them.

A value names its key and its version, and each key belongs to one client. So that client knows which values a read may return.
"""

import random
import socket
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import BinaryIO

from full_cluster import REPLICAS, SEEDS, Cluster
from resp import connect, encode, store
from servers import cpu_seconds

KEY_BYTES = 9
# The key, and a version of seven digits.
VALUE_BYTES_MIN = 16
# A block of the largest values must fit into one request.
VALUE_BYTES_MAX = 4096
BLOCK_KEYS = 1000
FILL_CONNECTIONS = 4
BLOCKS_PER_CONNECTION = 20
PACED_CLIENTS = 4
# One more client makes the bulk change during a pause.
CLIENTS = PACED_CLIENTS + 1
REQUEST_KEYS = 20
TURN_SECONDS = 0.04
WRITES_PER_SECOND = PACED_CLIENTS * (REQUEST_KEYS + 1) / TURN_SECONDS
# With this exponent, 84 % of the reads go to the keys that fit into the cache, and half of the reads to an eighth of those.
SKEW = 4


def key(number: int) -> bytes:
    return b"%0*d" % (KEY_BYTES, number)


class Items:
    """Fills the cluster with numbered keys, at version 0. Higher numbers are newer."""

    def __init__(self, cluster: Cluster, records: int, value_bytes: int) -> None:
        self.cluster, self.records, self.value_bytes = cluster, records, value_bytes
        # The load uses twice as many keys as fit, so the numbers leave room for keys that were never stored.
        self.end = (records * SEEDS // BLOCK_KEYS + 1) * BLOCK_KEYS
        # A block's command is one substitution in this template, so Python does no work per key.
        keys = [b"######%03d" % number for number in range(BLOCK_KEYS)]
        self.template = encode("MSET", *(word for name in keys for word in (name, self.value(name, 0))))
        self.append(BLOCK_KEYS)
        # The capacity at the last fill. The load keeps to it, so that a node that joins or leaves does not change the choice of keys.
        self.filled_capacity = 0
        cluster.set_limit(records * cluster.total("records_size_bytes") // cluster.total("records"))

    @property
    def capacity(self) -> int:
        """The number of items that fit into the cluster."""
        return self.records * len(self.cluster.nodes) // REPLICAS

    def value(self, name: bytes, version: int) -> bytes:
        return (b"%b%07d" % (name, version)).ljust(self.value_bytes, b"v")

    def fill(self) -> None:
        """Adds items until the cluster evicts."""
        evictions = self.cluster.total("evictions_total")
        while self.cluster.total("evictions_total") == evictions:
            self.append(max(self.capacity - self.cluster.total("records") // REPLICAS, BLOCK_KEYS))
        self.filled_capacity = self.capacity
        self.cluster.settle()

    def append(self, count: int) -> None:
        blocks = range(self.end // BLOCK_KEYS, (self.end + count) // BLOCK_KEYS)
        parts = [blocks[first : first + BLOCKS_PER_CONNECTION] for first in range(0, len(blocks), BLOCKS_PER_CONNECTION)]
        with ThreadPoolExecutor(FILL_CONNECTIONS) as pool:
            list(pool.map(self.store_blocks, parts))
        self.end = blocks.stop * BLOCK_KEYS

    def store_blocks(self, blocks: range) -> None:
        """Stores blocks of keys. Filling saturates the cluster and is not measured, so it retries after an error."""
        commands = [self.template.replace(b"######", b"%06d" % block) for block in blocks]

        def is_stored() -> bool:
            try:
                store(self.cluster.redis_port, commands)
            except RuntimeError as error:
                print(f"retrying: {error}", file=sys.stderr)
                return False
            return True

        self.cluster.wait("items to be stored", is_stored, stable_seconds=0)


@dataclass(order=True)
class Wait:
    """The duration of a request, and the most CPU time that any one node used meanwhile."""

    seconds: float
    cpu_seconds: float


@dataclass
class Tally:
    """What one client saw during one step."""

    waits: list[Wait] = field(default_factory=list)
    # The failed requests, by command and error.
    errors: Counter[str] = field(default_factory=Counter)
    wrong_values: list[str] = field(default_factory=list)
    reads: int = 0
    hits: int = 0
    written: list[bytes] = field(default_factory=list)


class Client:
    """Sends one request at a time, for the keys whose number leaves the remainder `index`."""

    def __init__(self, items: Items, index: int) -> None:
        self.items, self.index, self.random = items, index, random.Random(index)
        self.connection: socket.socket | None = None
        self.tally = Tally()
        self.version = 0
        # The last acknowledged version of each key that was changed, or `None` after a delete.
        self.acknowledged: dict[bytes, int | None] = {}
        # The versions of failed writes, which may take effect at any later time.
        self.uncertain: dict[bytes, list[int]] = {}

    def run(self, stop: threading.Event) -> None:
        """Reads, writes and deletes once per turn. The clients' turns are staggered, so that a short stall meets a request."""
        while not stop.wait((self.index * TURN_SECONDS / PACED_CLIENTS - time.monotonic()) % TURN_SECONDS):
            self.read(self.pick(REQUEST_KEYS, SKEW))
            # Half of the uniformly chosen keys are missing, so that nearly every write has to evict.
            self.write(self.pick(REQUEST_KEYS // 2, SKEW) + self.pick(REQUEST_KEYS // 2, 1))
            self.delete(self.pick(1, 1)[0])

    def pick(self, count: int, skew: int) -> list[bytes]:
        """Chooses among twice as many keys as fit. A skew above 1 prefers the keys that were filled in last."""
        span = 2 * self.items.filled_capacity // CLIENTS
        return [self.key_at(int(span * self.random.random() ** skew)) for _ in range(count)]

    def key_at(self, age: int) -> bytes:
        return key(self.items.end - CLIENTS * (age + 1) + self.index)

    def overwrite(self, count: int) -> None:
        """Writes this client's newest keys as fast as it can."""
        for first in range(0, count, BLOCK_KEYS):
            self.write([self.key_at(age) for age in range(first, min(count, first + BLOCK_KEYS))])

    def finish(self) -> Tally:
        """Reads back every key that the step has changed, and returns the step's tally without the waits and hits of those reads."""
        tally, changed = self.tally, list(dict.fromkeys(self.tally.written))
        self.tally = Tally(errors=tally.errors, wrong_values=tally.wrong_values)
        for first in range(0, len(changed), BLOCK_KEYS):
            self.read(changed[first : first + BLOCK_KEYS])
        self.tally = Tally()
        self.disconnect()
        return tally

    def read(self, keys: list[bytes]) -> None:
        if (values := self.request("MGET", keys)) is None:
            return
        self.tally.reads += len(keys)
        for name, value in zip(keys, values, strict=True):
            if value is None:
                continue
            self.tally.hits += 1
            versions = [version for version in (self.acknowledged.get(name, 0), *self.uncertain.get(name, [])) if version is not None]
            if all(value != self.items.value(name, version) for version in versions):
                self.tally.wrong_values.append(f"{name!r} has the value {value[:32]!r}, but its possible versions are {versions}")

    def write(self, keys: list[bytes]) -> None:
        self.version += 1
        self.tally.written += keys
        if self.request("MSET", [word for name in keys for word in (name, self.items.value(name, self.version))]):
            self.acknowledged.update(dict.fromkeys(keys, self.version))
        else:
            for name in keys:
                self.uncertain.setdefault(name, []).append(self.version)

    def delete(self, name: bytes) -> None:
        self.tally.written.append(name)
        if self.request("DEL", [name]):
            self.acknowledged[name] = None

    def request(self, command: str, arguments: list[bytes]) -> list[bytes | None] | None:
        """Returns the elements of the reply, or `None` if the request failed."""
        encoded = encode(command, *arguments)
        before, began = {pid: cpu_seconds(pid) for pid in self.items.cluster.node_pids}, time.monotonic()
        try:
            self.connection = self.connection or connect(self.items.cluster.redis_port)
            self.connection.sendall(encoded)
            with self.connection.makefile("rb") as replies:
                return read_reply(replies)
        except OSError as error:
            self.tally.errors[f"{command}: {error}"] += 1
            self.disconnect()
            return None
        finally:
            self.tally.waits.append(Wait(time.monotonic() - began, max(cpu_seconds(pid) - used for pid, used in before.items())))

    def disconnect(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None


def read_reply(replies: BinaryIO) -> list[bytes | None]:
    """Reads one reply as a flat list. Raises `OSError` for an error reply, as for a broken connection."""
    line = replies.readline()
    if not line.endswith(b"\r\n"):
        raise ConnectionError("the router closed the connection")
    kind, text = line[:1], line[1:-2]
    if kind == b"-":
        raise OSError(text.decode())
    if kind == b"*":
        return [element for _ in range(int(text)) for element in read_reply(replies)]
    if kind == b"$":
        return [None if text == b"-1" else replies.read(int(text) + 2)[:-2]]
    return [text]
