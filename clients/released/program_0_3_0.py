"""A program for the Python client 0.3.0. It must keep working without any change."""

import datetime
import os
import pickle
import uuid
from dataclasses import InitVar, dataclass

from ringhold_client import Client

URL, API_KEY = os.environ["RINGHOLD_URL"], os.environ["CACHE_API_KEY"]
cache = Client(URL, api_key=API_KEY, namespace=uuid.uuid4().hex)
DAY = datetime.date(2020, 1, 2)
loads: list[str] = []


@dataclass
class Order:
    shop: str
    day: datetime.date


class Shop:
    def __init__(self, name: str) -> None:
        self.name = name

    def __cache_key__(self) -> str:
        return self.name

    @cache.cached(ttl=600)
    def orders(self, day: datetime.date) -> dict[int, Order]:
        loads.append(self.name)
        return {7: Order(self.name, day)}


@dataclass
class Query:
    text: InitVar[str]

    def __post_init__(self, text: str) -> None:
        self.words = text.split()


@cache.cached(ttl=600, serializer=pickle)
def search(query: Query) -> set[str]:
    loads.extend(query.words)
    return set(query.words)


with cache:
    for name in ["north", "south"] * 2:
        assert Shop(name).orders(DAY) == {7: Order(name, DAY)}
    for word in ["lamp", "desk"] * 2:
        assert search(Query(word)) == {word}
    assert Shop("north").orders.invalidate(DAY) and search.invalidate(Query("desk"))
    assert Shop("north").orders(DAY) and search(Query("desk"))
    assert loads == ["north", "south", "lamp", "desk", "north", "desk"]
