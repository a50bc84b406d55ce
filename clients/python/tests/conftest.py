import asyncio
import contextlib
import functools
import threading
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, cast

import httpx
import pytest
from harness import API_KEY, URL, AsyncBridge, Connect, Router, refusing_url
from relay import Relay

from ringhold_client import AsyncClient, Client


@pytest.fixture(scope="session")
def loop() -> Iterator[asyncio.AbstractEventLoop]:
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        loop.set_default_executor(ThreadPoolExecutor(32))
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        yield loop
        loop.call_soon_threadsafe(loop.stop)
        thread.join()


@pytest.fixture
def namespace() -> str:
    return uuid.uuid4().hex


@pytest.fixture(params=["blocking", "asyncio"])
def connect(request: pytest.FixtureRequest, namespace: str, loop: asyncio.AbstractEventLoop) -> Iterator[Connect]:
    def create(urls: str | list[str] = URL, hook: Callable[[httpx.Response], object] | None = None, **options: Any) -> Client:
        is_blocking = request.param == "blocking"
        # A probe of a router's readiness may come at any time, so the hooks do not see it.
        hooks = {"request": options.pop("before", None), "response": hook and (lambda one: one.url.path == "/readyz" or hook(one))}
        event_hooks = {name: [own if is_blocking else functools.partial(asyncio.to_thread, own)] for name, own in hooks.items() if own}
        # Loading the system's certificates would take most of a test's time.
        http_options = {"event_hooks": event_hooks, "verify": False} if event_hooks else None
        options = {"api_key": API_KEY, "namespace": namespace, "http_options": http_options} | options
        client = Client(urls, **options) if is_blocking else cast(Client, AsyncBridge(AsyncClient(urls, **options), loop))
        return stack.enter_context(contextlib.closing(client))

    with contextlib.ExitStack() as stack:
        yield create


@pytest.fixture
def cache(connect: Connect) -> Client:
    return connect()


@pytest.fixture
def blocking(namespace: str) -> Iterator[Client]:
    with Client(URL, api_key=API_KEY, namespace=namespace) as client:
        yield client


@pytest.fixture(params=["default", "httpx"])
def library(request: pytest.FixtureRequest) -> dict[str, Any]:
    """The options of a client that make it use each HTTP library."""
    return {"http_options": {"verify": False}} if request.param == "httpx" else {}


@pytest.fixture
def relay() -> Iterator[Relay]:
    with contextlib.closing(Relay(URL)) as relay:
        yield relay


@pytest.fixture
def routers() -> Iterator[list[Router]]:
    with contextlib.ExitStack() as stack:
        started = []
        for _ in range(2):
            started.append(Router())
            stack.callback(started[-1].kill)
        for router in started:
            router.wait_until_ready()
        yield started


@pytest.fixture
def dead_url() -> Iterator[str]:
    url, reserved = refusing_url()
    with reserved:
        yield url


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(16) as pool:
        yield pool
