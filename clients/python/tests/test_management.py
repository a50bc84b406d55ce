"""Statistics, configuration, warming and export."""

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


def test_a_warm_up_fails_for_exactly_the_items_that_do_not_fit(cache: Client) -> None:
    cache.update_config(max_items=1200)
    values = {f"k{number}": number for number in range(3000)}
    with pytest.raises(BatchError) as raised:
        cache.warm(values)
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
