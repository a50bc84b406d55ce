"""Bytes that are stored and read as they are."""

from typing import Any

import pytest
from harness import Connect, api, until
from relay import Relay, response

from ringhold_client import Client, ConflictError, LocalCache, RawItem, RingholdError, UnavailableError

PROGRESS = "application/vnd.ringhold.progress+ndjson"


def test_bytes_come_back_with_their_type(connect: Connect, library: dict[str, Any]) -> None:
    cache = connect(**library)
    cases: list[tuple[str | bytes, bytes, str]] = [
        ("images/../logo?.png", bytes(range(256)) * 4000, "image/png"),
        ("..", b"", "text/plain; charset=utf-8"),
        (b"\xff\n", b"{not JSON\n\n", "application/json"),
        ("progress", b"a\nb", PROGRESS),
    ]
    for key, content, content_type in cases:
        assert cache.get_raw(key) is None
        version = cache.set_raw(key, content, content_type=content_type)
        assert cache.get_raw(key) == RawItem(content, content_type, version)
        assert cache.delete(key)


def test_a_raw_value_is_an_ordinary_item(cache: Client) -> None:
    version = cache.set_raw("k", memoryview(b"text"), ttl=600, tags=["a&b=c", "ü +"])
    item = cache.get_item("k")
    assert item and (item.value, item.version, item.tags) == ("text", version, ["a&b=c", "ü +"]) and 500 < (item.ttl or 0) <= 600
    assert cache.invalidate(tags=["ü +"]) == 1
    version = cache.set("k", b"\xff", ttl=0)
    assert cache.get_raw("k") == RawItem(b"\xff", "application/octet-stream", version)


def test_conditions_and_limits_hold(cache: Client) -> None:
    first = cache.set_raw("k", b"1", if_absent=True)
    cache.set_raw("k", b"2", if_version=first)
    conditions: list[dict[str, Any]] = [{"if_absent": True}, {"if_version": first}]
    for condition in conditions:
        with pytest.raises(ConflictError):
            cache.set_raw("k", b"3", **condition)
    with pytest.raises(RingholdError, match="CACHE_MAX_VALUE_SIZE"):
        cache.set_raw("k", bytes(1_100_000))
    with pytest.raises(TypeError, match="bytes"):
        cache.set_raw("k", 3)  # type: ignore[arg-type]
    with pytest.raises(ValueError, match="content_type"):
        cache.set_raw("k", b"3", content_type="a/b\r\nX: y")
    assert cache.get("k") == "2"
    cache.sadd("set", "a")
    with pytest.raises(ConflictError, match="wrong_type"):
        cache.get_raw("set")


@pytest.mark.parametrize("name", [None, ".", ".."])
def test_a_raw_value_is_in_the_namespace_of_its_client(connect: Connect, cache: Client, namespace: str, name: str | None) -> None:
    connect(namespace=name).set_raw(namespace, b"text")
    assert api("GET", f"cache/get/{namespace}", namespace=name or "default")["found"] and cache.get_raw(namespace) is None


def test_raw_calls_follow_the_rules_for_retries(connect: Connect, relay: Relay, dead_url: str) -> None:
    cache = connect([dead_url, relay.url])
    for _ in range(2):
        cache.set_raw("k", b"1")
    relay.lose += ["PUT", "GET /api"]
    with pytest.raises(UnavailableError) as raised:
        cache.set_raw("k", b"2")
    assert (raised.value.outcome, relay.count("PUT")) == ("unknown", 3)
    assert (item := cache.get_raw("k")) and item.content == b"2" and not relay.lose


@pytest.mark.parametrize("status", [200, 404])
def test_the_page_of_another_server_is_neither_a_value_nor_a_miss(connect: Connect, relay: Relay, status: int) -> None:
    relay.respond = lambda _: response(status, b"<html>")
    with pytest.raises(RingholdError, match="http_error"):
        connect(relay.url).get_raw("k")


def test_the_in_process_cache_keeps_raw_values_until_they_change(connect: Connect, blocking: Client, relay: Relay) -> None:
    def is_local(key: str, content: bytes) -> bool:
        before, item = relay.count("GET /api/cache/raw"), cache.get_raw(key)
        return bool(item and item.content == content) and relay.count("GET /api/cache/raw") == before

    cache = connect(relay.url, local_cache=LocalCache())
    version = blocking.set_raw("k", b"a\nb", content_type="text/csv", ttl=0)
    until(lambda: is_local("k", b"a\nb"))
    assert (cache.get_raw("k"), cache.get("k")) == (RawItem(b"a\nb", "text/csv", version), "a\nb")
    assert cache.get_raw("k") == RawItem(b"a\nb", "text/csv", version)
    blocking.set_raw("k", b"")
    until(lambda: is_local("k", b""))
    cache.set_raw("k", b"own")
    assert (item := cache.get_raw("k")) and item.content == b"own"
    blocking.set_raw("brief", b"1", ttl=1)
    assert not any(is_local("brief", b"1") for _ in range(3))
