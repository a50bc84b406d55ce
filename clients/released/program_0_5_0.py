"""A program for the Python client 0.5.0. It must keep working without any change."""

import logging
import os
import uuid

from ringhold_client import Client, Item, RawItem

logging.getLogger("ringhold_client").setLevel(logging.ERROR)
cache = Client(os.environ["RINGHOLD_URL"], api_key=lambda: os.environ["CACHE_API_KEY"], namespace=uuid.uuid4().hex)


@cache.cached(ttl=600)
def price(article: object) -> int:
    return 5


with cache:
    version = cache.set_raw("logo", b"\x89PNG", content_type="image/png", ttl=600, tags=["images"], if_absent=True)
    assert cache.get_raw("logo") == RawItem(b"\x89PNG", "image/png", version)
    assert cache.invalidate(tags=[*map(str, range(200)), "images"]) == 1 and cache.get_raw("logo") is None

    connection = object()
    assert cache.get_or_load("connection", lambda: connection, ttl=600) is connection and price(connection) == 5
    assert list(cache.keys()) == []

    version = cache.set(price.key(7), 6, ttl=0)
    assert price(7) == 6 and cache.get_item(price.key(7)) == Item(6, version, None, [])
