"""A program for the Python client 0.4.0. It must keep working without any change."""

import datetime
import enum
import os
import uuid

from ringhold_client import Client

cache = Client(os.environ["RINGHOLD_URL"], api_key=os.environ["CACHE_API_KEY"], namespace=uuid.uuid4().hex)
DAY = datetime.date(2020, 1, 2)
loads: list[str] = []


class State(enum.Enum):
    OPEN = "open"


@cache.cached(ttl=600)
def holidays(shop: str) -> set[datetime.date]:
    loads.append("holidays")
    return {DAY}


@cache.cached(ttl=600)
def state(shop: str) -> State:
    loads.append("state")
    return State.OPEN


with cache:
    for _ in range(2):
        assert holidays("north") == {DAY} and state("north") is State.OPEN
    assert cache.delete(state.key("north")) and state("north") is State.OPEN
    assert loads == ["holidays", "state", "state"]
