"""What each HTTP library must do with connections, time limits and the responses of a proxy."""

import asyncio
import contextlib
import email.utils
import http.server
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx
import pytest
from harness import API_KEY, BINARY, PATIENCE, URL, Connect, fail, until
from relay import Relay, response

import ringhold_client
from ringhold_client import AsyncClient, Client, LocalCache, RingholdError, UnavailableError

Options = dict[str, Any]


def paths(relay: Relay) -> list[str]:
    return [request.partition("?")[0] for request in relay.requests]


def test_a_read_is_repeated_after_a_closed_connection(connect: Connect, relay: Relay, library: Options) -> None:
    cache = connect(relay.url, retries=0, **library)
    cache.set("k", 1)
    for _ in range(3):
        relay.lose.append("GET /api/cache/get/k")
        assert cache.get_or_load("k", fail, ttl=60) == cache.get_or_load("k", fail, ttl=60) == 1
    assert not relay.lose


def test_a_repeated_read_takes_a_new_connection(connect: Connect, relay: Relay, pool: ThreadPoolExecutor) -> None:
    cache, together = connect(relay.url, retries=0), threading.Barrier(4, timeout=PATIENCE)
    cache.set("k", 1)
    relay.respond = lambda request: None if "/other" not in request or together.wait() >= 0 else []
    assert list(pool.map(cache.get, ["other"] * 4)) == [None] * 4
    relay.forgotten = relay.connections.copy()
    assert cache.get("k") == 1


def test_a_write_is_not_repeated_after_a_closed_connection(connect: Connect, relay: Relay, library: Options) -> None:
    cache = connect(relay.url, **library)
    cache.set("k", 1)
    for method, write in (("POST /api/cache/incr", cache.incr), ("DELETE", cache.delete)):
        relay.lose.append(method)
        with pytest.raises(UnavailableError) as raised:
            write("n")
        assert (raised.value.outcome, relay.count(method), cache.get_or_load("k", fail, ttl=60)) == ("unknown", 1, 1)


def test_a_router_that_closes_every_connection_is_avoided(connect: Connect, relay: Relay, library: Options) -> None:
    relay.respond = lambda _: []
    cache = connect([relay.url, URL], **library)
    for _ in range(10):
        with contextlib.suppress(UnavailableError):
            cache.delete("k")
    assert relay.count("DELETE") == 2


def test_a_caller_does_not_wait_for_a_lease_whose_response_was_lost(connect: Connect, relay: Relay, library: Options) -> None:
    relay.lose.append("lease=")
    assert connect(relay.url, **library).get_or_load("k", lambda: 1, ttl=60, lease=10) == 1
    assert relay.count("lease=") == 2


def test_a_write_avoids_a_connection_that_was_closed_while_idle(namespace: str, relay: Relay, library: Options) -> None:
    options = {"api_key": API_KEY, "namespace": namespace, **library}

    async def main() -> None:
        async with AsyncClient(relay.url, **options) as cache:
            with Client(relay.url, **options) as blocking:
                assert (blocking.incr("n"), await cache.incr("n")) == (1, 2)
                # The event loop does not get to see this before the next request.
                relay.close_connections()
                until(lambda: not relay.connections)
                assert (blocking.incr("n"), await cache.incr("n")) == (3, 4)

    asyncio.run(main())


def test_the_timeout_covers_a_body_that_arrives_slowly(connect: Connect, relay: Relay, library: Options) -> None:
    def trickle(_: str) -> Iterator[bytes]:
        yield b'HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{"found": false}'
        for _byte in range(PATIENCE * 20):
            time.sleep(0.05)
            yield b" "

    relay.respond = trickle
    with pytest.raises(UnavailableError, match="unreachable"):
        connect(relay.url, timeout=0.5, retries=0, **library).get("k")


def test_retry_after_may_be_a_date(connect: Connect, relay: Relay) -> None:
    relay.respond = lambda _: response(429, Retry_After=email.utils.formatdate(time.time() + 3600, usegmt=True))
    with pytest.raises(UnavailableError) as raised:
        connect(relay.url).get("k")
    assert 3000 < raised.value.retry_after <= 3600 and len(relay.requests) == 1


def test_a_web_page_is_neither_a_value_nor_a_stream(connect: Connect, relay: Relay, library: Options) -> None:
    relay.respond = lambda _: response(200, b"<html>", Content_Type="text/html") if len(relay.requests) < 10 else response(401)
    cache = connect(relay.url, **library)
    with pytest.raises(RingholdError, match="not an event stream"):
        next(cache.events(reconnect=True))
    with pytest.raises(RingholdError, match="not JSON"):
        cache.get("k")
    assert cache.get_or_load("k", lambda: 1, ttl=60) == 1


def test_a_url_may_have_a_path_or_a_user_name(connect: Connect, relay: Relay) -> None:
    relay.respond = lambda _: response(200, b'{"found": false}')
    assert connect(f"{relay.url}/my cache/").get("k") is connect(relay.url.replace("//", "//ann:secret@")).get("k") is None
    assert paths(relay) == ["GET /my%20cache/api/cache/get/k", "GET /api/cache/get/k"]


def test_a_proxy_from_the_environment_is_used(connect: Connect, relay: Relay, monkeypatch: pytest.MonkeyPatch) -> None:
    relay.respond = lambda _: response(200, b'{"found": false}')
    monkeypatch.setenv("http_proxy", relay.url)
    for exempt in ("example.com", "example.com, 127.0.0.1"):
        monkeypatch.setenv("no_proxy", exempt)
        assert connect().get("k") is None
    assert paths(relay) == [f"GET {URL}/api/cache/get/k"]


@pytest.mark.parametrize("ipv6_range", ["", ",fd00::/8"])
def test_no_proxy_takes_address_ranges(
    connect: Connect, library: dict[str, Any], relay: Relay, monkeypatch: pytest.MonkeyPatch, ipv6_range: str
) -> None:
    relay.respond = lambda _: response(200, b'{"found": false}')
    monkeypatch.setenv("http_proxy", relay.url)
    monkeypatch.setenv("no_proxy", f"10.0.0.0/8, 127.0.0.0/8{ipv6_range}")
    assert connect(**library).get("k") is None and relay.requests == []
    by_name = URL.replace("127.0.0.1", "localhost")
    both = connect([URL, by_name], **library)
    assert both.get("k") is both.get("k") is None
    assert paths(relay) == [f"GET {by_name}/api/cache/get/k"]


def test_certificates_are_verified(connect: Connect, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    class Proxy(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_DELETE(self) -> None:
            ports.add(self.client_address)
            self.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Length: 14\r\n\r\n{"found":true}')

    subprocess.run([BINARY, "certs", "init", "127.0.0.1"], cwd=tmp_path, check=True, capture_output=True)
    context, ports = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH), set[object]()
    context.load_cert_chain(tmp_path / "certs/127.0.0.1/tls.crt", tmp_path / "certs/127.0.0.1/tls.key")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server, contextlib.ExitStack() as stack:
        server.socket, url = context.wrap_socket(server.socket, server_side=True), f"https://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        stack.callback(server.shutdown)
        with pytest.raises(UnavailableError, match="CERTIFICATE_VERIFY_FAILED") as raised:
            connect(url, retries=0).delete("k")
        assert raised.value.outcome == "not_applied"
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "certs/ca.crt"))
        with contextlib.closing(connect(url)) as cache:
            assert cache.delete("k") and cache.delete("k") and len(ports) == 1


def test_cancelled_calls_leave_no_connections_or_tasks(namespace: str, relay: Relay, library: Options) -> None:
    if library:
        library["http_options"]["limits"] = httpx.Limits(max_connections=5)
    slots = 5 if library else 100

    async def main() -> None:
        async with AsyncClient(relay.url, api_key=API_KEY, namespace=namespace, timeout=PATIENCE, combine="none", **library) as cache:
            # Calls are cancelled at each step of queueing, connecting and reading, while the next ones take over their connections.
            for steps in range(0, 24, 2):
                calls = [asyncio.create_task(cache.get("k")) for _ in range(slots + 10)]
                for part in (calls[:slots], calls[slots:]):
                    for _ in range(steps):
                        await asyncio.sleep(0)
                    for call in part:
                        call.cancel()
                await asyncio.wait(calls)
            # These requests get their responses only if all of them have a connection at the same time.
            together = threading.Barrier(slots, timeout=PATIENCE)
            relay.respond = lambda request: response(200, b'{"found": false}') if "last" in request and together.wait() >= 0 else None
            assert await asyncio.gather(*(cache.get("last") for _ in range(slots))) == [None] * slots
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())
    until(lambda: not relay.connections)


def test_event_loops_may_share_a_client(namespace: str, cache: Client, relay: Relay, library: Options, pool: ThreadPoolExecutor) -> None:
    shared = AsyncClient(relay.url, api_key=API_KEY, namespace=namespace, **library)

    async def load() -> int:
        return await shared.incr("loads")

    assert [asyncio.run(shared.incr("n")) for _ in range(3)] == [1, 2, 3]
    assert list(pool.map(lambda _: asyncio.run(shared.get_or_load("k", load, ttl=60)), range(8))) == [1] * 8
    # Each event loop has closed its connections as it ended.
    until(lambda: not relay.connections)


def test_the_local_cache_moves_on_to_the_next_event_loop(namespace: str, cache: Client, relay: Relay) -> None:
    shared = AsyncClient(relay.url, api_key=API_KEY, namespace=namespace, local_cache=LocalCache())

    async def warm(value: int) -> None:
        async with asyncio.timeout(PATIENCE):
            reads = -1
            while reads != (reads := relay.count("/get/")):
                assert await shared.get("k") == value

    # The first event loop is only stopped, so its listener neither ends nor receives events.
    with asyncio.Runner() as first:
        for value, is_first in enumerate([True, False, False, True]):
            cache.set("k", value)
            if is_first:
                first.run(warm(value))
            else:
                asyncio.run(warm(value))


def test_a_client_that_is_never_closed_ends_silently(namespace: str) -> None:
    program = f"""
import asyncio, sys
sys.path.insert(0, {str(Path(ringhold_client.__file__).parent.parent)!r})
from ringhold_client import AsyncClient
cache = AsyncClient({URL!r}, api_key={API_KEY!r}, namespace={namespace!r})
print(asyncio.new_event_loop().run_until_complete(cache.incr("n")))
"""
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, timeout=PATIENCE)
    assert (result.stdout, result.stderr) == ("1\n", "")


def test_a_connection_that_opens_while_the_client_closes_is_closed_too() -> None:
    sockets = []

    def note(reply: httpx.Response) -> None:
        sockets.append(reply.extensions["network_stream"].get_extra_info("socket"))

    # A probe of a router runs on another thread, so it can be about to connect when the application closes the client.
    hooks = {"request": [lambda _: cache.close()], "response": [note]}
    cache: Client = Client(URL, api_key=API_KEY, retries=0, http_options={"event_hooks": hooks, "verify": False})
    with contextlib.suppress(RingholdError, RuntimeError):
        cache.get("k")
    assert [socket.fileno() for socket in sockets] == [-1]


def test_a_removal_is_awaited_while_it_reports_progress(connect: Connect, relay: Relay, library: Options) -> None:
    def invalidate(reports: int, end: bytes) -> int:
        def parts(_: str) -> Iterator[bytes]:
            yield b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: application/vnd.ringhold.progress+ndjson\r\n\r\n"
            for _report in range(reports):
                yield b'{"ranges":1,"ranges_total":4,"deleted_count":2}\n'
                time.sleep(0.1)
            yield end

        relay.respond = parts
        return connect(relay.url, timeout=1, retries=0, **library).invalidate(pattern="*:a")

    assert invalidate(12, b'{"status":200}\n{"deleted_count":7}\n') == 7
    failed = b'{"status":503}\n{"code":"incomplete","detail":"no","request_id":"1"}\n'
    for end, code in ((failed, "incomplete"), (b'{"status":200}\n', "unreachable")):
        with pytest.raises(RingholdError) as raised:
            invalidate(1, end)
        assert raised.value.code == code


def test_responses_may_be_chunked_follow_an_interim_one_or_end_with_the_connection(connect: Connect, relay: Relay) -> None:
    cache, item = connect(relay.url, retries=0), b'{"item":{"value":1}}'
    chunked = b"HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n14\r\n%b\r\n0\r\n\r\n" % item
    early_hints = [b"HTTP/1.1 103 Early Hints\r\nContent-Type: application/octet-stream\r\n\r\n", *response(200, item)]
    for parts in ([bytes([byte]) for byte in chunked], early_hints, [b"HTTP/1.0 200 OK\r\n\r\n", item]):
        relay.respond = lambda _, parts=parts: parts  # type: ignore[misc]
        assert cache.get("k") == 1
    for parts in ([chunked[:-5]], [response(200, item)[0][:-1]], [b"-ERR unknown command\r\n"]):
        relay.respond = lambda _, parts=parts: parts  # type: ignore[misc]
        with pytest.raises(UnavailableError, match="unreachable"):
            cache.get("k")


def test_a_header_cannot_end_the_head_early(connect: Connect, relay: Relay) -> None:
    with pytest.raises(ValueError, match="If-Match"):
        connect(relay.url).delete("k", if_version="1-1\r\nX-Cache-Namespace: other")
    assert not relay.requests
