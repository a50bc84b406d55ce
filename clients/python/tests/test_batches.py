"""Batches that fail in part, and requests that a proxy refuses."""

import json

import httpx
import pytest
from harness import Connect
from relay import Relay, response

from ringhold_client import BatchError, Client, RingholdError, UnavailableError


def test_a_read_that_fails_in_part_offers_the_other_values(cache: Client) -> None:
    cache.set_many({"a": b"\xff", "b": None})
    with pytest.raises(BatchError) as raised:
        cache.get_many(["a", "x" * 300, "b", "missing"])
    assert (raised.value.values, list(raised.value.errors)) == ({"a": b"\xff", "b": None}, ["x" * 300])


def test_a_read_whose_later_request_fails_offers_the_earlier_values(connect: Connect, cache: Client, relay: Relay) -> None:
    keys, relayed = [str(number) for number in range(2500)], connect(relay.url, retries=0)
    cache.set_many({"0": 0, "2000": 1})
    relay.respond = lambda _: response(503) if relay.count("get-batch") > 1 else None
    with pytest.raises(BatchError) as raised:
        relayed.get_many(keys)
    assert (raised.value.values, list(raised.value.errors)) == ({"0": 0}, keys[1000:])
    with pytest.raises(UnavailableError):
        relayed.get_many(keys)


def test_a_batch_is_split_to_fit_the_size_limit_of_a_proxy(connect: Connect, cache: Client, relay: Relay) -> None:
    sizes = list[int]()

    def before(request: httpx.Request) -> None:
        sizes.append(len(request.content))

    relay.respond = lambda _: response(413, b"<html>") if sizes[-1] > 1000 else None
    relayed, values = connect(relay.url, before=before), {str(number): "x" * 100 for number in range(30)}
    relayed.set_many(values)
    assert cache.get_many(values) == values
    with pytest.raises(RingholdError, match="A proxy.*413.*Raise its limit") as raised:
        relayed.set_many({"large": "x" * 1000})
    assert raised.value.outcome is None


@pytest.mark.parametrize("status", [302, 403, 407, 502])
def test_the_refusal_of_a_proxy_is_named(connect: Connect, relay: Relay, status: int) -> None:
    relay.respond = lambda _: response(status, b"<html>")
    with pytest.raises(RingholdError, match=f"A proxy.*HTTP {status}") as raised:
        connect(relay.url).set("k", 1)
    assert raised.value.outcome == ("unknown" if status == 502 else None) and "http_proxy" not in str(raised.value)


def test_the_refusal_of_a_router_names_no_proxy(connect: Connect) -> None:
    for cache, key in ((connect(api_key="wrong"), "k"), (connect(), "x" * 70_000)):
        with pytest.raises(RingholdError, match="^(?!.*proxy)"):
            cache.get(key)


def test_a_proxy_from_the_environment_is_named(connect: Connect, relay: Relay, dead_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    relay.respond = lambda _: response(403, b"<html>")
    monkeypatch.setenv("no_proxy", "example.com")
    for proxy in (relay.url, dead_url):
        monkeypatch.setenv("http_proxy", proxy.replace("//", "//ann:secret@"))
        with pytest.raises(RingholdError, match=f"the proxy {proxy.removeprefix('http://')} of http_proxy") as raised:
            connect(retries=0).get("k")
        assert "secret" not in str(raised.value)


def test_values_that_exceed_the_size_limit_of_a_response_are_read_again(connect: Connect, cache: Client, relay: Relay) -> None:
    cache.set_many({"a": 1, "b": 2})
    left_out = {"error": {"code": "too_large"}}
    first = response(200, json.dumps({"items": [left_out, None, left_out]}).encode())
    relay.respond = lambda _: first if relay.count("get-batch") == 1 else None
    assert connect(relay.url, retries=0).get_many(["a", "missing", "b"]) == {"a": 1, "b": 2}
