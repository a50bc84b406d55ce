"""A program for the Python client 0.2.0. It must keep working without any change."""

import asyncio
import logging
import os
import threading
import uuid
from dataclasses import dataclass

from ringhold_client import AsyncClient, Client, ConflictError, LocalCache, Transaction

URL, API_KEY = os.environ["RINGHOLD_URL"], os.environ["CACHE_API_KEY"]
NAMESPACE = uuid.uuid4().hex
cache = Client(URL, api_key=API_KEY, namespace=NAMESPACE, timeout=30)
prices = {7: 10}


@dataclass
class Shop:
    name: str

    def __post_init__(self) -> None:
        self.log, self.lock = logging.getLogger(self.name), threading.Lock()

    @cache.cached(ttl=600, tags=["prices"])
    def price(self, article: int) -> int:
        with self.lock:
            return prices[article]


async def read_async() -> object:
    async with AsyncClient([URL], api_key=API_KEY, namespace=NAMESPACE, local_cache=LocalCache()) as client:
        return await client.get("user:1")


with cache:
    version = cache.set("user:1", {"name": "Ann"}, ttl=600)
    cache.set("user:1", {"name": "Bob"}, if_version=version)
    try:
        cache.set("user:1", None, if_absent=True)
    except ConflictError:
        pass
    assert asyncio.run(read_async()) == {"name": "Bob"}
    assert list(cache.keys("user:*")) == ["user:1"]
    cache.set_many({"a": b"\xff", "b": (1, 2)})
    assert cache.get_many(["a", "b", "c"]) == {"a": b"\xff", "b": [1, 2]}
    assert cache.transact(Transaction().delete("a").incr("visits")) == [True, 1]
    cache.zadd("scores", {"ann": 12, "bob": 7})
    assert cache.zrange("scores", limit=1, reverse=True) == [("ann", 12)]

    assert Shop("north").price(7) == 10
    prices[7] = 12
    assert Shop("north").price(7) == 10
    assert Shop.price.invalidate(Shop("north"), 7)
    assert Shop("north").price(7) == 12
    assert cache.invalidate(tags=["prices"]) == 1
