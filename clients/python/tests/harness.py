"""Routers, clients and helpers for the tests. `.ci/clients` starts the cluster that the environment names."""

import asyncio
import inspect
import json
import os
import re
import socket
import subprocess
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any, NoReturn, Protocol, TypeVar

import httpx

from ringhold_client import AsyncClient, Client

T = TypeVar("T")

URL, API_KEY, BINARY = os.environ["RINGHOLD_URL"], os.environ["CACHE_API_KEY"], os.environ["RINGHOLD_BINARY"]
PATIENCE = 30


class Connect(Protocol):
    """Creates a client in the test's namespace. `hook` sees each response and `before` each request; both may block or raise.

    A client with either of them sends its requests through httpx.
    """

    def __call__(self, urls: str | list[str] = URL, hook: Callable[[httpx.Response], object] | None = None, **options: Any) -> Client: ...


def api(method: str, path: str, body: object = None, namespace: str = "default") -> Any:
    """Calls the REST API without the client under test."""
    response = _http.request(method, f"{URL}/api/{path}", json=body, headers={"X-API-Key": API_KEY, "X-Cache-Namespace": namespace})
    return response.raise_for_status().json()


_http = httpx.Client(timeout=PATIENCE, limits=httpx.Limits(max_keepalive_connections=0))


def until(condition: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition did not come true in time"
        time.sleep(0.02)
    return result


def fail() -> NoReturn:
    raise LookupError("the loader has failed")


def refusing_url() -> tuple[str, socket.socket]:
    """A loopback address that refuses connections for as long as the socket is open."""
    reserved = socket.socket()
    reserved.bind(("127.0.0.1", 0))
    return f"http://127.0.0.1:{reserved.getsockname()[1]}", reserved


class Router:
    """One more router of the cluster, in a process of its own."""

    def __init__(self, nodes: str | None = None, **settings: str) -> None:
        nodes = nodes or ",".join(node["addresses"]["rpc"] for node in api("GET", "cluster")["nodes"])
        command = [BINARY, "router", "--port", "0", "--redis-port", "off", "--nodes", nodes]
        settings |= {"CACHE_AUTH_ENABLED": "true", "CACHE_API_KEY": API_KEY, "CACHE_ACCESS_LOG_ENABLED": "false"}
        self._folder = tempfile.TemporaryDirectory()
        log = Path(self._folder.name, "log")
        with log.open("w") as output:
            self.process = subprocess.Popen(command, env=settings, cwd=self._folder.name, stderr=output)
        line = until(lambda: next((line for line in log.read_text().split("\n")[:-1] if "serves the REST API" in line), None))
        self.url = f"http://{json.loads(line)['address']}"

    def is_ready(self) -> bool:
        return _http.get(f"{self.url}/readyz").is_success

    def wait_until_ready(self) -> None:
        until(self.is_ready)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self._folder.cleanup()


class LoneNode:
    """A cluster of one node, which a test may stop without harm to the other tests."""

    def __init__(self) -> None:
        self._folder = tempfile.TemporaryDirectory()
        banner = Path(self._folder.name, "banner")
        command = [BINARY, "dev", "--port", "0", "--redis-port", "off", "--data", "data"]
        settings = {"RINGHOLD_DEV_NODES": "1", "RINGHOLD_DEV_NODE_PORT": "0"}
        with banner.open("w") as output:
            self.process = subprocess.Popen(command, env=settings, cwd=self._folder.name, stdout=output, stderr=subprocess.DEVNULL)
        port = until(lambda: re.search(r"API +http://localhost:(\d+)\s", banner.read_text()))[1]
        (node,) = until(lambda: _http.get(f"http://127.0.0.1:{port}/api/cluster").json().get("nodes"))
        self.address: str = node["addresses"]["rpc"]

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        self._folder.cleanup()


class AsyncBridge:
    """Gives an `AsyncClient` the interface of a `Client`, so that the same tests run against both."""

    def __init__(self, client: AsyncClient, loop: asyncio.AbstractEventLoop) -> None:
        self._client, self._loop = client, loop

    def get_or_load(self, key: str, loader: Callable[[], object], **options: Any) -> Any:
        return self._run(self._client.get_or_load(key, lambda: asyncio.to_thread(loader), **options))

    def close(self) -> None:
        self._run(self._client.aclose())

    def __getattr__(self, name: str) -> Any:
        def call(*args: Any, **kwargs: Any) -> Any:
            result = getattr(self._client, name)(*args, **kwargs)
            return self._iterate(result) if inspect.isasyncgen(result) else self._run(result)

        return call

    def _iterate(self, items: Any) -> Iterator[Any]:
        try:
            while (item := self._run(anext(items, None))) is not None:
                yield item
        finally:
            self._run(items.aclose())

    def _run(self, work: Awaitable[T]) -> T:
        async def main() -> T:
            return await work

        return asyncio.run_coroutine_threadsafe(main(), self._loop).result(PATIENCE)
