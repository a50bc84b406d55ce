"""Statistics, configuration, warming and export."""

import json
from typing import Any

import pytest
from harness import Connect, api
from relay import Relay, response

from ringhold_client import (
    BatchError,
    Client,
    Config,
    Key,
    NodeStats,
    RawStats,
    RingholdError,
    Statistics,
    Stats,
    UnavailableError,
    WarmResult,
)


def test_the_statistics_have_the_fields_of_their_types(cache: Client) -> None:
    cache.set("k", 1, backend="file")
    stats = cache.stats(backend="file")
    assert (stats["statistics"]["total_items"], cache.stats()["statistics"]["total_items"]) == (1, 0)
    parts: dict[Any, Any] = {Stats: stats, Statistics: stats["statistics"], RawStats: stats["raw_stats"], NodeStats: stats["nodes"][0]}
    for kind, part in parts.items():
        assert kind.__required_keys__ <= part.keys() - {"success"} <= kind.__annotations__.keys()


def test_an_update_changes_only_the_given_fields(cache: Client) -> None:
    before, of_memory = cache.get_config(backend="file"), cache.get_config()
    assert before.keys() == Config.__annotations__.keys()
    cache.update_config(backend="file", default_ttl=77)
    assert cache.update_config(backend="file", strategy="fifo") == {**before, "default_ttl": 77, "strategy": "fifo"}
    assert cache.get_config() == of_memory
    assert cache.update_config(backend="file", unset=["default_ttl", "strategy"]) == before
    with pytest.raises(RingholdError, match="max_item"):
        cache.update_config(max_item=1)  # type: ignore[call-arg]


def test_what_was_warmed_is_exported(connect: Connect, library: dict[str, Any]) -> None:
    cache = connect(**library)
    values: dict[Key, object] = {f"k{number}": [number] for number in range(1100)}
    values |= {b"\xff\n": None, "ttl": {"success": False}, "long": "ü" * 200_000}
    assert cache.warm(values, ttl=0) == WarmResult(stored=len(values), skipped=0, evicted=0)
    assert {item.key: item.value for item in cache.export() if item.ttl is None} == values
    with pytest.raises(BatchError) as raised:
        cache.warm({"k" * 300: 1, "good": 1})
    assert list(raised.value.errors) == ["k" * 300]
    with pytest.raises(TypeError):
        cache.warm({"k": b"x"})


@pytest.mark.parametrize("tags", [[], ["t"]])
def test_a_warm_up_fails_for_exactly_the_items_that_do_not_fit(cache: Client, tags: list[str]) -> None:
    cache.update_config(max_items=1200)
    values = {f"k{number}": number for number in range(3000)}
    with pytest.raises(BatchError) as raised:
        cache.warm(values, tags=tags)
    assert set(raised.value.errors) == set(values) - {item.key for item in cache.export()}


def test_items_are_copied_between_backends_and_their_export_can_be_imported(cache: Client, namespace: str) -> None:
    cache.warm({"a1": 1, "b": 1}, backend="file")
    cache.set("a2", b"\xff", backend="file", tags=["t"])
    cache.set("a1", 0, backend="database")
    assert cache.warm_from("file", backend="database", pattern="a*", items_per_second=100) == WarmResult(stored=1, skipped=1, evicted=0)
    (item,) = cache.export("*2", backend="database")
    assert (item.key, item.value, item.tags, item.backend) == ("a2", b"\xff", ["t"], "database")
    cache.clear(backend="database")
    api("POST", "cache/import", [item.record], namespace)
    assert cache.get("a2", backend="database") == b"\xff"


@pytest.mark.parametrize("end", [b'{"succ', b'{"success":true,"complete":false}\n', b'{"success":false,"error":{"code":"unavailable"}}\n'])
def test_a_stream_that_is_not_complete_raises(connect: Connect, relay: Relay, end: bytes) -> None:
    cache, relay.respond = connect(relay.url), lambda _: response(200, end, Content_Type="application/x-ndjson")
    with pytest.raises(UnavailableError):
        list(cache.export())
    with pytest.raises(UnavailableError):
        cache.warm_from("file")


def test_a_warm_up_takes_tags_and_otherwise_keeps_those_of_an_item(cache: Client) -> None:
    cache.set_many({"kept": 0, "replaced": 0}, tags=["old"])
    assert cache.warm({"replaced": 1, "new": 1}, ttl=0, tags=iter(["new"])) == WarmResult(stored=2, skipped=0, evicted=0)
    assert cache.warm({"kept": 1, "plain": 1}, ttl=0) == WarmResult(stored=2, skipped=0, evicted=0)
    tags = {item.key: item.tags for item in cache.export() if (item.value, item.ttl) == (1, None)}
    assert tags == {"kept": ["old"], "replaced": ["new"], "new": ["new"], "plain": []}
    assert cache.invalidate(tags=["old", "new"]) == 3


def test_tagged_items_get_past_the_popular_ones_of_a_full_cache(cache: Client) -> None:
    cache.update_config(max_items=300, strategy="lfu")
    popular = [f"popular{number}" for number in range(900)]
    # One batch of all these items can leave a quarter of the cache empty, and the warm-up with nothing to evict.
    for start in range(0, len(popular), 30):
        cache.set_many(dict.fromkeys(popular[start : start + 30], 1))
    for _ in range(3):
        cache.get_many(popular)
    assert cache.warm({f"new{number}": 1 for number in range(100)}, ttl=0, tags=["t"]).evicted
    assert [(item.tags, item.ttl) for item in cache.export("new*")] == [(["t"], None)] * 100


def test_a_credential_that_may_only_write_can_warm(connect: Connect, namespace: str, caplog: pytest.LogCaptureFixture) -> None:
    cache = connect(api_key=api("POST", "keys", {"name": namespace, "scopes": ["write"]})["api_key"])
    assert cache.warm({"a": 1}, tags=["t"]) == WarmResult(stored=1, skipped=0, evicted=0) and not caplog.text
    assert cache.warm({"b": 1}).stored == 1 and "drops the tags" in caplog.text


def test_records_survive_json_dumps(connect: Connect, cache: Client, namespace: str) -> None:
    cache.set("number", {"id": 2**63 + 1, "price": 1.0}, tags=["t"])
    cache.set(b"\xff", b"\xfe")
    cache.set_raw("raw", b"\xff", content_type="image/png", ttl=0)
    cache.hset("hash", {b"\xff": b"\xfe"})
    cache.zadd("sorted", {"a": float("inf")})
    items, copy = list(cache.export()), connect(namespace=f"{namespace}-copy")
    assert [json.loads(item.line) for item in items] == [item.record for item in items]
    # `ringhold import` would take such a file for an export that lacks its summary.
    assert not any(text.startswith('{"key":"') for item in items for text in (item.line, json.dumps(item.record, separators=(",", ":"))))
    api("POST", "cache/import", json.loads(json.dumps([item.record for item in items])), f"{namespace}-copy")
    assert {item.key: repr((item.value, item.metadata)) for item in copy.export()} == {
        one.key: repr((one.value, one.metadata)) for one in items
    }
    raw = copy.get_raw("raw")
    assert raw and (raw.content, raw.content_type, copy.hgetall("hash")) == (b"\xff", "image/png", {b"\xff": b"\xfe"})
