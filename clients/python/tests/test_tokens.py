"""A function in `api_key` returns the current token."""

import asyncio
import base64
import contextlib
import hmac
import json
import time
from collections.abc import Iterator
from typing import Any

import pytest
from harness import API_KEY, URL, Connect, Router, api, fail, until
from relay import Relay

from ringhold_client import AsyncClient, Client, LocalCache, RingholdError, UnavailableError

SECRET = "a secret that only these tests sign with"


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    router = Router(CACHE_JWT_SECRET=SECRET)
    try:
        router.wait_until_ready()
        yield router.url
    finally:
        router.kill()


def token(lifetime: int) -> str:
    def encode(data: bytes) -> bytes:
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    parts = ({"alg": "HS256"}, {"scopes": ["read", "write"], "exp": int(time.time()) + lifetime})
    content = b".".join(encode(json.dumps(part).encode()) for part in parts)
    return (content + b"." + encode(hmac.digest(SECRET.encode(), content, "sha256"))).decode()


class Rotating:
    """A credential that ends when the test says so, as a token does when it expires."""

    def __init__(self, name: str) -> None:
        self._name, self._count = name, 0
        self._current = self._create()

    def __call__(self) -> str:
        return str(self._current["api_key"])

    def rotate(self) -> None:
        earlier, self._current = self._current, self._create()
        api("DELETE", f"keys/{earlier['key']['id']}")

    def _create(self) -> Any:
        self._count += 1
        return api("POST", "keys", {"name": f"{self._name}-{self._count}", "scopes": ["read", "write"]})


def test_each_request_has_the_current_token(connect: Connect, url: str) -> None:
    current = [token(600) + "\n"]
    cache = connect(url, api_key=lambda: current[0])
    assert cache.get_or_load("k", lambda: 1, ttl=600) == 1
    current[0] = token(-600)
    with pytest.raises(RingholdError, match="unauthorized"):
        cache.get_or_load("k", lambda: 2, ttl=600)
    current[0] = token(700)
    assert cache.get_or_load("k", fail, ttl=600) == 1


def test_a_write_whose_token_has_expired_is_sent_with_the_next_one(connect: Connect, url: str) -> None:
    tokens = [token(600), token(-600)]
    assert connect(url, api_key=tokens.pop).incr("n") == 1


def test_a_refused_token_is_not_sent_again(connect: Connect, relay: Relay) -> None:
    with pytest.raises(RingholdError, match="unauthorized"):
        connect(relay.url, api_key=lambda: "wrong").get("k")
    assert relay.count("/get/") == 1


def test_an_event_stream_outlives_its_credential(connect: Connect, cache: Client, namespace: str, relay: Relay) -> None:
    credential = Rotating(namespace)
    with contextlib.closing(connect(relay.url, api_key=credential).events()) as events:
        assert next(events).kind == "ready"
        credential.rotate()
        until(lambda: not relay.connections)
        cache.set("k", 1)
        assert next(events).key == "k"


def test_the_in_process_cache_outlives_its_credential(connect: Connect, namespace: str, relay: Relay) -> None:
    def is_local() -> bool:
        before = relay.count("/get/")
        return cache.get("k") == 1 and relay.count("/get/") == before

    credential = Rotating(namespace)
    cache = connect(relay.url, api_key=credential, local_cache=LocalCache())
    cache.set("k", 1)
    until(is_local)
    streams = relay.count("/events")
    credential.rotate()
    until(lambda: relay.count("/events") > streams)
    until(is_local)


@pytest.mark.parametrize("function", [lambda: int("secret"), lambda: None, lambda: "secret\nsecret"], ids=range(3))
def test_the_loader_stands_in_while_there_is_no_token(connect: Connect, caplog: pytest.LogCaptureFixture, function: Any) -> None:
    cache = connect(api_key=function, retries=0)
    assert [cache.get_or_load("k", lambda: 1, ttl=60), cache.get_or_load("k", lambda: 2, ttl=60)] == [1, 2]
    assert caplog.text.count("api_key") == 1 and "secret" not in caplog.text
    with pytest.raises(UnavailableError) as raised:
        cache.incr("n")
    assert (raised.value.code, raised.value.outcome) == ("no_token", "not_applied")


def test_only_the_asyncio_client_takes_an_async_function(namespace: str) -> None:
    async def current() -> str:
        return API_KEY

    async def never() -> str:
        return await asyncio.Future[str]()

    async def main() -> None:
        async with AsyncClient(URL, api_key=current, namespace=namespace) as cache:
            assert await cache.incr("n") == 1
        async with AsyncClient(URL, api_key=never, timeout=0.1, retries=0) as cache:
            with pytest.raises(UnavailableError, match="TimeoutError"):
                await cache.get("n")

    asyncio.run(main())
    with pytest.raises(TypeError, match="AsyncClient"):
        Client(URL, api_key=current)
