"""The requests of the training load, and how often each occurs."""

import json
import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from resp import Argument

Commands = Sequence[tuple[Argument, ...]]

GROUPS, GROUP_KEYS = 8_000, 4
STRUCTURES = 400
# A client repeats a kind of request this often, because a router reuses the headers of a connection's previous request.
RUN_LENGTH = 4
TEXT = " ".join(random.Random(0).choices(["lamp", "oak", "shelf", "in", "stock", "ships", "2041", "today", "blue", "XL"], k=40_000))
COUNTER_SCRIPT = "local n = redis.call('INCRBY', KEYS[1], ARGV[1]) if n < 9 then redis.call('PEXPIRE', KEYS[1], 9000) end return n"


@dataclass(frozen=True)
class Rest:
    """A request below `/api/cache/`."""

    method: str
    path: str
    body: bytes = b""
    may_miss: bool = False


# The weight of a kind of request, and the function that makes one.
Kind = tuple[int, Callable[[], Rest | Commands]]


class Mix:
    """Generates the requests of one client."""

    def __init__(self, seed: str) -> None:
        self.random = random.Random(seed)

    def requests(self, count: int, has_backend: bool) -> Iterator[Rest | Commands]:
        kinds = self.item_kinds() + ([] if has_backend else self.memory_kinds())
        for _, make in self.random.choices(kinds, [weight for weight, _ in kinds], k=count // RUN_LENGTH):
            yield from (make() for _ in range(RUN_LENGTH))

    def item_kinds(self) -> list[Kind]:
        return [
            (220, lambda: Rest("GET", f"get/{self.key('shop')}", may_miss=True)),
            (140, lambda: self.post("set", self.item())),
            (20, lambda: self.post("get-batch", self.keys("shop"))),
            (20, lambda: self.post("set-batch", [self.item() for _ in self.batch()])),
            (10, lambda: Rest("DELETE", f"delete/{self.key('shop')}", may_miss=True)),
            (1, lambda: self.post("delete-batch", self.keys("shop"))),
            (10, lambda: self.post(f"incr/{self.name('visits')}", {"by": 2, "ttl": 30})),
            (4, lambda: Rest("PUT", f"raw/default/{self.name('file')}", self.text(150_000).encode())),
            (6, lambda: Rest("GET", f"raw/default/{self.name('file')}", may_miss=True)),
            (8, lambda: self.post("invalidate", {"tags": [f"group-{self.group()}"]})),
            (4, lambda: self.post("invalidate", {"pattern": f"shop.{self.group()}.*"})),
            (3, lambda: Rest("GET", f"keys?pattern=shop.{self.group()}.*")),
            (200, lambda: [("GET", self.key("session"))]),
            (130, lambda: [self.set()]),
            (15, lambda: [("GET", key) for key in self.keys("session")]),
            (12, lambda: [self.set() for _ in self.batch()]),
            (15, lambda: [("MGET", *self.keys("session"))]),
        ]

    def memory_kinds(self) -> list[Kind]:
        """Returns the other requests. They include structures and transactions, which a namespace with a backend refuses."""
        return [
            (2, lambda: self.post("transaction", [{"op": "set", "key": self.name(kind), "value": 1} for kind in ("order", "stock")])),
            (8, lambda: [("MSET", *(part for key in self.keys("session") for part in (key, self.text())))]),
            (120, lambda: [self.other_command()]),
            (4, lambda: [self.other_command() for _ in self.batch()]),
            (8, lambda: [("MULTI",), ("INCR", key := self.name("rate")), ("EXPIRE", key, 20), ("EXEC",)]),
            (2, lambda: [("MULTI",), self.set(), self.set(), self.set(), ("EXEC",)]),
            (10, lambda: [("EVAL", COUNTER_SCRIPT, 1, self.name("quota"), 3)]),
            (5, lambda: [("PUBLISH", "news", self.text())]),
            (1, lambda: [("SCAN", 0, "MATCH", "*7*", "COUNT", 50)]),
        ]

    def other_command(self) -> tuple[Argument, ...]:
        number, member = self.random.randrange(STRUCTURES), f"m{self.random.randrange(25)}"
        commands: Commands = [
            ("HSET", f"cart.{number}", member, self.text(60)),
            ("HINCRBY", f"cart.{number}", "total", 1),
            ("HGET", f"cart.{number}", member),
            ("HGETALL", f"cart.{number}"),
            ("ZADD", f"rank.{number % 20}", self.random.randrange(10**6), f"{member}.{number}"),
            ("ZRANGE", f"rank.{number % 20}", 0, 7, "WITHSCORES"),
            ("SADD", f"seen.{number}", member),
            ("SISMEMBER", f"seen.{number}", member),
            ("RPUSH", f"jobs.{number % 20}", self.text(60)),
            ("LPOP", f"jobs.{number % 20}"),
            ("INCR", f"count.{number}"),
            ("SET", f"mutex.{number}", member, "NX", "PX", 500),
            ("EXPIRE", self.key("session"), 700),
            (self.random.choice(["DEL", "EXISTS", "TTL"]), self.key("session")),
        ]
        return self.random.choice(commands)

    def set(self) -> tuple[Argument, ...]:
        return ("SET", self.key("session"), self.text(), *(("EX", self.ttl()) if self.random.random() < 0.5 else ()))

    def item(self) -> dict[str, object]:
        key, roll = self.key("shop"), self.random.random
        record = {"id": self.group(), "title": self.text(), "price": 12.5, "sizes": ["S", "M"], "is_new": roll() < 0.5}
        if roll() < 0.2:
            record["maker"] = {"name": 'Café "Nord"\n', "country": None}
        item: dict[str, object] = {"key": key, "value": record if roll() < 0.8 else self.text()}
        options = {"ttl": self.ttl(), "data_type": "json", "metadata": {"tags": [f"group-{key.split('.')[1]}"]}}
        return item | {name: value for name, value in options.items() if roll() < 0.4}

    def post(self, path: str, body: object) -> Rest:
        return Rest("POST", path, json.dumps(body, separators=self.random.choice([(",", ":"), (", ", ": ")])).encode())

    def group(self) -> int:
        """Returns a random group of keys. Those with low numbers are more popular."""
        return int(GROUPS * self.random.random() ** 2)

    def key(self, kind: str) -> str:
        return f"{kind}.{self.group()}.{self.random.randrange(GROUP_KEYS)}"

    def keys(self, kind: str) -> list[str]:
        return [self.key(kind) for _ in self.batch()]

    def name(self, kind: str) -> str:
        return f"{kind}.{self.random.randrange(STRUCTURES)}"

    def batch(self) -> range:
        return range(self.random.choice([3, 8, 12, 25, 40, 130]))

    def ttl(self) -> int:
        return 2 if self.random.random() < 0.05 else self.random.randrange(300, 9_000)

    def text(self, bytes_max: int = 0) -> str:
        start = self.random.randrange(10_000)
        return TEXT[start : start + self.random.randrange(8, bytes_max or (6_000 if start % 20 == 0 else 300))]
